//! The limits on the leases that a node may request, and that a voter may grant.

use std::time::Duration;

use gossip_core::lease::{LeaseError, LeaseEvent, Leases};
use gossip_core::{Targets, Topic};
use gossip_sim::Sim;

use super::{Listener, T, acquire, cluster, events, holder, release};

fn names(group: usize) -> impl Iterator<Item = String> {
    (0..Leases::MAX_LEASES).map(move |number| format!("{group}/{number}"))
}

/// Acts on each name at a different time, so that the state machine cannot batch them.
fn one_by_one(sim: &mut Sim, node: usize, group: usize, act: fn(&mut Sim, usize, &str)) {
    for name in names(group) {
        act(sim, node, &name);
        sim.run_for(Duration::from_micros(100));
    }
}

fn held_by(sim: &Sim, node: usize, group: usize) -> usize {
    names(group).filter(|name| holder(sim, name) == Some(node)).count()
}

fn has_lost(sim: &Sim, node: usize) -> bool {
    events(sim, node).iter().any(|event| matches!(event, LeaseEvent::Lost { .. }))
}

#[test]
fn a_node_holds_256_leases_and_hands_them_over() {
    let mut sim = cluster(3);
    one_by_one(&mut sim, 3, 0, acquire);
    let one_more = sim.call(3, |_: &mut Listener, cx| cx.acquire_lease("one more"));
    assert_eq!(one_more, Err(LeaseError::TooMany));
    sim.run_for(T / 8);
    one_by_one(&mut sim, 4, 0, acquire);
    sim.run_for(2 * T);

    let before = [3, 4].map(|node| sim.traffic(node));
    sim.run_for(5 * T);
    for (node, before) in [3, 4].into_iter().zip(before) {
        let datagrams = (sim.traffic(node) - before).datagrams;
        assert!(datagrams < 20 * 40, "node {node} has sent {datagrams} datagrams in 20 s");
    }
    assert_eq!((held_by(&sim, 3, 0), has_lost(&sim, 3)), (256, false));

    sim.leave(3);
    sim.run_for(Duration::from_millis(1_500));
    assert_eq!(held_by(&sim, 4, 0), 256);
}

#[test]
fn burst_of_requests_to_a_crashed_voter_does_not_block_application_queries() {
    let mut sim = cluster(3);
    sim.crash(2);
    for (act, held) in [(acquire as fn(&mut Sim, usize, &str), 256), (release, 0)] {
        one_by_one(&mut sim, 3, 0, act);
        let ask = |node: &mut gossip_core::Node<u32>, now| {
            node.query(now, Topic::new("other"), b"", &Targets::All, T / 4)
        };
        sim.command(3, ask).unwrap();
        sim.run_for(Duration::from_millis(1_100));
        assert_eq!(held_by(&sim, 3, 0), held);
    }
    one_by_one(&mut sim, 4, 0, acquire);
    sim.run_for(Duration::from_millis(1_100));
    assert_eq!(held_by(&sim, 4, 0), 256, "no release is lost");
}

#[test]
fn full_voter_keeps_its_1024_grants_and_refuses_others() {
    let mut sim = cluster(3);
    for node in 0..5 {
        one_by_one(&mut sim, node, node, acquire);
        sim.run_for(T / 8);
    }
    sim.run_for(2 * T);
    assert_eq!([0, 1, 2, 3, 4].map(|node| held_by(&sim, node, node)), [256, 256, 256, 256, 0]);
    assert!((0..5).all(|node| !has_lost(&sim, node)));

    one_by_one(&mut sim, 3, 3, release);
    sim.run_for(T / 2);
    assert_eq!(held_by(&sim, 4, 4), 256);
}
