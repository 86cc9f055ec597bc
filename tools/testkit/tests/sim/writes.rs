//! An accepted write of a shared key wins over all earlier ones.

use std::time::Duration;

use gossip_core::{Config, Event, KeyEvent, Scope};
use gossip_sim::{Fault, Sim, SimConfig, local};

const KEY: &[u8] = b"mode";

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn set(sim: &mut Sim, node: usize, value: &[u8]) {
    sim.command(node, |node, now| node.set_key(now, Scope::Shared, KEY, value, None)).unwrap();
}

/// Returns five members that hold the value `on`, written by a clock that was some seconds `ahead` for a moment.
fn cluster(ahead: i64) -> Sim {
    let mut sim = Sim::formed_cluster(5, SimConfig::new(1), &Config::lan());
    sim.keep_keys_files();
    sim.apply(&Fault::WallClock { node: 4, ahead });
    sim.run_for(seconds(3));
    set(&mut sim, 4, b"on");
    sim.apply(&Fault::WallClock { node: 4, ahead: 0 });
    sim.run_for(seconds(20));
    sim
}

#[track_caller]
fn assert_ends_as(sim: &mut Sim, value: &[u8]) {
    sim.run_for(seconds(30));
    for node in sim.present() {
        assert_eq!(sim.node(node).keys().get_shared(KEY).map(|key| key.value), Some(value));
    }
}

#[test]
fn value_that_was_removed_during_a_restart_can_be_set_again() {
    let mut sim = cluster(0);
    sim.exit(0);
    sim.command(1, |node, now| node.remove_key(now, Scope::Shared, KEY)).unwrap();
    sim.run_for(seconds(60));
    sim.restart(0);
    set(&mut sim, 0, b"on");
    sim.join(0, [1]);
    assert_ends_as(&mut sim, b"on");
}

#[test]
fn later_write_in_a_partition_wins_even_if_it_repeats_the_old_value() {
    for ahead in [0, 86_400] {
        let mut sim = cluster(ahead);
        sim.apply(&Fault::Partition(vec![0, 2]));
        (0..9).for_each(|_| set(&mut sim, 1, b"off"));
        sim.run_for(seconds(20));
        set(&mut sim, 0, b"on");
        sim.heal();
        assert_ends_as(&mut sim, b"on");
    }
}

#[test]
fn setting_the_same_value_causes_no_event() {
    let mut sim = cluster(0);
    sim.record(|logged| matches!(logged.event, Event::Key(_)));
    set(&mut sim, 0, b"on");
    assert_ends_as(&mut sim, b"on");
    assert!(sim.log().is_empty());
}

#[test]
fn newcomer_wins_after_a_clock_was_far_ahead() {
    for waits_for_a_peer in [true, false] {
        let mut sim = cluster(86_400);
        set(&mut sim, 1, b"old");
        sim.run_for(seconds(60));
        let newcomer = sim.add(local(5), Config::lan());
        sim.join(newcomer, [0]);
        if waits_for_a_peer {
            sim.run_until(seconds(1), |sim| sim.node(newcomer).live_peer_count() > 0).unwrap();
        }
        set(&mut sim, newcomer, b"new");
        assert_ends_as(&mut sim, b"new");
    }
}

#[test]
fn timestamps_ahead_of_all_clocks_are_reported_once() {
    let mut sim = Sim::formed_cluster(3, SimConfig::new(1), &Config::lan());
    sim.record(|logged| matches!(logged.event, Event::Key(KeyEvent::StampsAhead { .. })));
    sim.apply(&Fault::WallClock { node: 2, ahead: 86_400 });
    sim.run_for(seconds(3));
    set(&mut sim, 2, b"on");
    sim.apply(&Fault::WallClock { node: 2, ahead: 0 });
    sim.run_for(seconds(600));
    assert_eq!(sim.log().len(), 3);
}

#[test]
fn removal_wins_over_an_unseen_earlier_write_after_its_tombstone_has_expired() {
    let config = Config::lan().with(|config| config.keys.grace = seconds(10));
    let mut sim = Sim::formed_cluster(5, SimConfig::new(1), &config);
    set(&mut sim, 0, b"on");
    sim.run_for(seconds(5));
    sim.apply(&Fault::Partition(vec![0, 2]));
    sim.apply(&Fault::WallClock { node: 0, ahead: 0 });
    set(&mut sim, 0, b"off");
    sim.run_for(seconds(1));
    sim.command(1, |node, now| node.remove_key(now, Scope::Shared, KEY)).unwrap();
    sim.run_for(seconds(60));
    sim.heal();
    sim.run_for(seconds(60));
    assert!(sim.present().all(|node| sim.node(node).keys().get_shared(KEY).is_none()));
    set(&mut sim, 0, b"again");
    assert_ends_as(&mut sim, b"again");
}

#[test]
fn newcomer_sets_a_key_that_was_removed_long_ago_before_it_joins() {
    // Nodes have no wall clock until a `Fault::WallClock` is applied.
    for ahead in [None, Some(86_400)] {
        let config = Config::lan().with(|config| config.keys.grace = seconds(10));
        let mut sim = Sim::formed_cluster(3, SimConfig::new(1), &config);
        if let Some(ahead) = ahead {
            sim.apply(&Fault::WallClock { node: 0, ahead });
        }
        sim.run_for(seconds(3));
        set(&mut sim, 0, b"on");
        sim.command(0, |node, now| node.remove_key(now, Scope::Shared, KEY)).unwrap();
        sim.run_for(seconds(60));
        let newcomer = sim.add(local(3), config);
        set(&mut sim, newcomer, b"new");
        sim.join(newcomer, [1]);
        assert_ends_as(&mut sim, b"new");
    }
}

#[test]
fn first_peer_overwrites_what_it_has_read_although_its_clock_is_ahead() {
    let mut sim = Sim::formed_cluster(1, SimConfig::new(1), &Config::lan());
    let peer = sim.add(local(1), Config::lan());
    sim.apply(&Fault::WallClock { node: peer, ahead: 120 });
    set(&mut sim, 0, b"1");
    sim.join(peer, [0]);
    sim.run_until(seconds(5), |sim| sim.node(peer).keys().get_shared(KEY).is_some()).unwrap();
    set(&mut sim, peer, b"2");
    assert_ends_as(&mut sim, b"2");
}
