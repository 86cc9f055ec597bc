//! Members leave, one or nearly all.

use std::time::Duration;

use gossip_core::events::LocalEvent;
use gossip_core::{Config, Event, MemberEvent, Order, Status, Topic, TopicEvent};
use gossip_sim::{Fault, Network, Sim, SimConfig};

fn leave(loss: f64) {
    let setup = SimConfig::new(11).network(Network::lan().loss(loss));
    let mut sim = Sim::formed_cluster(40, setup, &Config::lan());
    sim.run_for(Duration::from_secs(5));
    let leaver = sim.id(8);
    sim.record(move |logged| match &logged.event {
        Event::Local(LocalEvent::Left) => true,
        Event::Member(MemberEvent::Left { member })
        | Event::Member(MemberEvent::Failed { member, .. }) => member.id() == leaver,
        _ => false,
    });
    sim.leave(8);
    let noticed = sim.run_until(Duration::from_secs(10), |sim| {
        sim.listed_by(8) == 0 && sim.node(8).is_stopped()
    });
    assert!(noticed.is_some(), "loss {loss}: {} still list it", sim.listed_by(8));
    sim.run_for(Duration::from_secs(60));

    let log = sim.take_log();
    assert_eq!(
        log.iter().filter(|logged| logged.event == Event::Local(LocalEvent::Left)).count(),
        1
    );
    assert_eq!(
        log.iter()
            .filter(|logged| matches!(logged.event, Event::Member(MemberEvent::Left { .. })))
            .count(),
        39
    );
    assert!(
        !log.iter().any(|logged| matches!(logged.event, Event::Member(MemberEvent::Failed { .. })))
    );
    for index in sim.present() {
        let member = sim.node(index).member(&leaver).expect("remembered");
        assert_eq!(member.status(), Status::Left);
    }
    sim.assert_converged();

    let silent = sim.traffic(8);
    sim.run_for(Duration::from_secs(60));
    assert_eq!(sim.traffic(8), silent, "it sends nothing more");
}

#[test]
fn all_members_see_a_graceful_leave() {
    leave(0.0);
}

#[test]
fn all_members_see_a_graceful_leave_under_loss() {
    leave(0.2);
}

#[test]
fn member_that_left_can_rejoin_after_a_restart() {
    let mut sim = Sim::formed_cluster(10, SimConfig::new(12), &Config::lan());
    sim.leave(4);
    sim.run_until(Duration::from_secs(10), |sim| sim.listed_by(4) == 0).expect("seen to leave");
    sim.run_for(Duration::from_secs(10));
    sim.restart(4);
    sim.join(4, [0]);
    sim.run_until_all_know_all(Duration::from_secs(10));
}

/// Makes all but five nodes leave. Returns the number of stale entries on each of the five after 10 s.
fn leave_at_once(seed: u64, nodes: usize, loss: f64) -> Vec<usize> {
    let setup = SimConfig::new(seed).network(Network::lan().loss(loss));
    let mut sim = Sim::formed_cluster(nodes, setup, &Config::lan());
    sim.run_for(Duration::from_secs(10));
    sim.record(|logged| {
        let left = logged.event == Event::Local(LocalEvent::Left);
        left || matches!(logged.event, Event::Member(MemberEvent::Failed { .. }))
    });
    (5..nodes).for_each(|index| sim.leave(index));
    sim.run_for(Duration::from_secs(10));
    let left = sim.log().iter().filter(|logged| logged.event == Event::Local(LocalEvent::Left));
    assert_eq!(left.count(), nodes - 5);
    assert_eq!(sim.log().len(), nodes - 5, "leaving is no failure");
    (0..5).map(|index| sim.node(index).live_peer_count() - 4).collect()
}

#[test]
fn mass_leave_leaves_no_stale_members() {
    for seed in 1..=5 {
        assert_eq!(leave_at_once(seed, 200, 0.0), [0; 5], "seed {seed}");
    }
    assert_eq!(leave_at_once(6, 200, 0.1), [0; 5]);
    assert_eq!(leave_at_once(7, 20, 0.0), [0; 5]);
}

#[test]
fn all_can_leave_at_once() {
    let mut sim = Sim::formed_cluster(50, SimConfig::new(8), &Config::lan());
    sim.run_for(Duration::from_secs(5));
    (0..50).for_each(|index| sim.leave(index));
    let limit = Config::lan().leave_timeout + Duration::from_secs(1);
    sim.run_until(limit, |sim| sim.present().next().is_none()).expect("all have left");
}

/// Lets node 0 publish and leave while node 4 is cut off for this long. Returns the time that leaving took, and
/// whether node 4 received the message.
fn leave_during_outage(outage: Duration) -> (Duration, bool) {
    let config = Config::lan().with(|config| config.detector.suspicion_timeout = 10 * outage);
    let mut sim = Sim::formed_cluster(5, SimConfig::new(2), &config);
    sim.run_for(Duration::from_secs(12));
    let topic = Topic::new("news");
    sim.command(4, |node, _| node.subscribe(topic));
    sim.record(|logged| matches!(logged.event, Event::Topic(TopicEvent::Published { .. })));
    sim.apply(&Fault::Partition(vec![4]));
    sim.schedule(outage, Fault::Heal);
    sim.command(0, |node, now| node.publish(now, topic, &[7; 20_000], Order::Fifo)).unwrap();
    sim.leave(0);
    let took = sim.run_until(2 * config.leave_timeout, |sim| sim.node(0).is_stopped()).unwrap();
    assert_eq!(sim.node(1).member(&sim.id(0)).unwrap().status(), Status::Left);
    (took, sim.log().iter().any(|logged| logged.node == 4))
}

#[test]
fn leaving_member_waits_for_its_messages_for_most_of_the_timeout() {
    let timeout = Config::lan().leave_timeout;
    let (took, is_received) = leave_during_outage(timeout * 7 / 10);
    assert!(is_received && took <= timeout, "{took:?}");
    let (took, _) = leave_during_outage(2 * timeout);
    assert!((timeout * 92 / 100..=timeout).contains(&took), "{took:?}");
}
