//! Broadcasts in small clusters: cost, latency, order and gaps.

use gossip_lab::scenario::delivery::{Case, Delivery};
use gossip_lab::scenario::{Conditions, Outcome, Scenario, broadcast::Broadcast};

use crate::figure;

/// Asserts that figures do not exceed their limits, and that some are above zero, because a cluster that delivers
/// nothing would meet all limits.
fn at_most(outcome: &Outcome, limits: &[(&str, f64)]) {
    for &(name, _) in limits.iter().filter(|(name, _)| ["all_s", "copies"].contains(name)) {
        assert!(figure(outcome, name) > 0.0, "{name}: {:?}", outcome.figures);
    }
    for &(name, limit) in limits {
        assert!(figure(outcome, name) <= limit, "{name} of at most {limit}: {:?}", outcome.figures);
    }
}

#[test]
fn message_costs_two_datagrams_per_node() {
    let conditions = Conditions::lan(0.0);
    let broadcast = Broadcast { nodes: 200, messages: 10, crash: 0.0, join: 0, conditions };
    let outcome = Scenario::Broadcast(broadcast).run(1).unwrap();
    at_most(&outcome, &[("copies", 1.01), ("datagrams", 2.1), ("bytes", 190.0)]);
    at_most(&outcome, &[("last_hop_max", 5.0), ("all_s", 0.02), ("missed", 0.0)]);
}

#[test]
fn message_reaches_survivors_and_joiners() {
    let conditions = Conditions::lan(0.0);
    let broadcast = Broadcast { nodes: 100, messages: 1, crash: 0.5, join: 0, conditions };
    let crash = Scenario::Broadcast(broadcast).run(1).unwrap();
    at_most(&crash, &[("all_s", 1.0), ("missed", 0.0)]);
    let joining = Broadcast { crash: 0.0, join: 10, ..broadcast };
    let joining = Scenario::Broadcast(joining).run(1).unwrap();
    at_most(&joining, &[("all_s", 2.0), ("missed", 0.0)]);
}

#[test]
fn isolated_member_recovers_all_messages() {
    for swarm in [false, true] {
        let case = Case::Fetch;
        let conditions = Conditions::lan(0.0);
        let fetch =
            Delivery { case, swarm, nodes: 4, messages: 200, rate: 100, bytes: 50, conditions };
        let outcome = Scenario::Delivery(fetch).run(1).unwrap();
        assert_eq!(figure(&outcome, "delivered"), 600.0, "{:?}", outcome.figures);
        at_most(&outcome, &[("in_gaps", 0.0), ("silent", 0.0)]);
    }
}
