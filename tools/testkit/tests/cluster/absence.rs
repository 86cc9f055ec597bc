//! Keys that were removed while a member was away, and the wall clocks of members.

use std::time::Duration;

use gossip_core::events::DetectorEvent;
use gossip_core::{Config, Event, Scope};
use testkit::driven::Input;
use testkit::net::{Net, id};

const GRACE: Duration = Duration::from_secs(60);

/// Milliseconds since 1970 at the start of a test.
const WALL: u64 = 1_800_000_000_000;

fn config() -> Config {
    Config::lan().with(|config| config.keys.grace = GRACE)
}

fn set(key: &str) -> Input {
    Input::SetKey { scope: Scope::Shared, key: key.into(), value: b"old".to_vec(), ttl: None }
}

fn remove(key: &str) -> Input {
    Input::RemoveKey { scope: Scope::Shared, key: key.into() }
}

fn has_converged(net: &Net) -> bool {
    let mut fingerprints = net.nodes().map(|node| node.keys().fingerprint());
    let first = fingerprints.next();
    fingerprints.all(|other| Some(other) == first)
}

fn has_key(net: &Net, host: usize, key: &str) -> bool {
    net.hosts[host].driven.node.keys().get_shared(key.as_bytes()).is_some()
}

#[test]
fn removed_key_stays_removed_after_all_witnesses_restart() {
    const AWAY: usize = 4;
    let mut net = Net::joined(5, &config());
    net.apply(1, &set("removed"));
    net.apply(1, &set("kept"));
    net.run_until(5, has_converged);
    net.isolate(AWAY);
    net.apply(2, &remove("removed"));
    net.run_for(2 * GRACE, true);
    for host in 0..AWAY {
        net.restart(host, host as u32);
        net.apply(host, &Input::Join { seeds: (0..AWAY as u32).collect() });
        net.run_until(30, |net| (0..AWAY).all(|host| has_key(net, host, "kept")));
        net.run_for(Duration::from_secs(15), true);
    }
    net.isolated.clear();
    net.run_until(120, |net| net.all_see(AWAY) && has_converged(net));
    for host in 0..=AWAY {
        assert_eq!((has_key(&net, host, "removed"), has_key(&net, host, "kept")), (false, true));
    }
}

#[test]
fn writes_during_a_long_isolation_survive_the_return() {
    let mut net = Net::joined(3, &config());
    net.isolate(2);
    for round in 0..20 {
        net.apply(2, &set(&format!("away {round}")));
        net.apply(0, &set(&format!("here {round}")));
        net.apply(0, &remove(&format!("here {round}")));
        net.run_for(GRACE / 8, true);
    }
    net.isolated.clear();
    net.run_until(60, |net| net.all_see(2) && has_converged(net));
    assert!((0..20).all(|round| has_key(&net, 0, &format!("away {round}"))));
    assert!((0..20).all(|round| !has_key(&net, 2, &format!("here {round}"))));
}

/// Sets a host's wall clock this many seconds ahead of the true time.
fn set_clock(net: &mut Net, host: usize, ahead: u64) {
    let now = net.now;
    let wall = WALL + now.as_micros() / 1_000 + 1_000 * ahead;
    net.hosts[host].driven.node.set_wall_clock(now, wall);
    net.apply(host, &Input::Timeout);
}

/// Takes a host's detector events, which report clock differences.
fn reports(net: &mut Net, host: usize) -> Vec<DetectorEvent> {
    let events = std::mem::take(&mut net.hosts[host].events);
    let report = |event| match event {
        Event::Detector(event) => Some(event),
        _ => None,
    };
    events.into_iter().filter_map(report).collect()
}

#[test]
fn both_sides_report_clock_skew_until_it_is_corrected() {
    let mut net = Net::joined(3, &config());
    for host in 0..3 {
        set_clock(&mut net, host, if host == 2 { 300 } else { 0 });
    }
    net.apply(2, &set("early"));
    net.run_for(Duration::from_secs(90), true);
    assert!(net.nodes().all(|node| node.keys().get_shared(b"early").is_some()));
    let node = |net: &Net, host: usize| net.hosts[host].driven.node.clone();
    let ahead = |events: &[DetectorEvent]| match events {
        [DetectorEvent::ClockDiffers { id, ahead }] => (*id, (ahead + 500) / 1_000),
        other => panic!("{other:?}"),
    };
    for host in 0..2 {
        assert_eq!(ahead(&reports(&mut net, host)), (id(2), 300));
        assert!(node(&net, host).is_settled());
    }
    assert_eq!(reports(&mut net, 2).len(), 2);
    assert_eq!(node(&net, 2).clock_differences().count(), 2);
    assert!(node(&net, 2).is_settled());

    set_clock(&mut net, 2, 0);
    net.apply(2, &set("late"));
    net.run_until(5, |net| net.nodes().all(|node| node.keys().get_shared(b"late").is_some()));
    for host in 0..2 {
        assert_eq!(reports(&mut net, host), [DetectorEvent::ClockAgrees { id: id(2) }]);
    }
    assert!(node(&net, 2).is_settled() && node(&net, 2).clock_differences().count() == 0);
}
