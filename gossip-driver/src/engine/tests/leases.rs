//! What a node reports about its leases.

use super::*;
use crate::lease::Lease;
use crate::queues::lease_status::LeaseLoss;

const DURATION: Duration = gossip_core::lease::Leases::DURATION;

/// Returns two voters, and a lease of the first.
fn holding() -> (Nodes, Lease) {
    let nodes = vec![
        start(SEED, |builder| builder.seat(0, 2)),
        start("127.0.0.2:7946", |builder| builder.seat(1, 2).seeds([SEED])),
    ];
    let pending = gossip(&nodes, 0).lease("job").acquire();
    run(&nodes, 2 * DURATION);
    let lease = pending.wait().unwrap();
    assert_eq!(lease.loss(), None);
    (nodes, lease)
}

#[test]
fn lost_quorum_is_named_and_counted() {
    let (nodes, lease) = holding();
    let holder = gossip(&nodes, 0);
    let _next = holder.lease("job").acquire();
    let metric = |name: &str| {
        let name = format!("gossip_leases_{name}");
        holder.metrics().iter().find(|metric| metric.name == name).unwrap().samples[0].value
    };
    assert_eq!(["held", "waiting", "acquired", "no_quorum"].map(metric), [1.0, 1.0, 1.0, 0.0]);
    assert_eq!(["voters", "seats"].map(metric), [2.0, 2.0]);
    run(&nodes[..1], DURATION);
    assert_eq!(lease.loss(), Some(LeaseLoss::NoQuorum));
    assert_eq!(holder.lease_status().missing_voters, Some(vec![1]));
    assert_eq!(["held", "no_quorum", "lost", "abstaining"].map(metric), [0.0, 1.0, 1.0, 0.0]);
}

#[test]
fn clock_step_is_distinguished_from_a_stall_before_the_next_input() {
    let (nodes, lease) = holding();
    gossip(&nodes, 0).engine().link.clock.advance_wall_clock(DURATION);
    assert_eq!(lease.loss(), Some(LeaseLoss::ClockStep));

    let (nodes, lease) = holding();
    gossip(&nodes, 0).engine().link.clock.advance(DURATION);
    assert_eq!(lease.loss(), Some(LeaseLoss::Expired));
}
