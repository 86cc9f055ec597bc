//! The simulator finds a message that did not arrive, and excuses members with faults.

use std::time::Duration;

use gossip_core::{Config, Order, Topic};
use gossip_sim::{Fault, Sim, SimConfig};

const SECOND: Duration = Duration::from_secs(1);

fn topic() -> Topic {
    Topic::new("news")
}

/// Returns five nodes, of which all but the first subscribe.
fn cluster() -> Sim {
    let mut sim = Sim::formed_cluster(5, SimConfig::new(1), &Config::lan());
    (1..5).for_each(|node| sim.subscribe(node, topic()));
    sim
}

/// Publishes a message that node 3 does not report, applies a fault, and checks the deliveries.
fn check_after(fault: Option<Fault>) -> Result<usize, String> {
    let mut sim = cluster();
    sim.command(3, |node, _| node.unsubscribe(topic()));
    sim.publish(0, topic(), b"one", Order::Fifo).unwrap();
    sim.run_for(SECOND);
    if let Some(fault) = fault {
        sim.apply(&fault);
    }
    sim.check_deliveries()
}

#[test]
fn check_describes_a_missing_message() {
    let missing = check_after(None).unwrap_err();
    assert!(missing.starts_with("message 1 of node 0, published at "), "{missing}");
    assert!(missing.ends_with(" s, is missing at node 3, which reported no gap"), "{missing}");
}

#[test]
fn member_with_a_fault_is_excused() {
    for fault in [
        Fault::Crash(3),
        Fault::Restart(3),
        Fault::Pause(3),
        Fault::Partition(vec![0, 1]),
        Fault::CutLarger(1_000),
        Fault::Crash(0),
    ] {
        assert_eq!(check_after(Some(fault.clone())), Ok(3), "{fault:?}");
    }
    for fault in [Fault::Crash(1), Fault::Partition(vec![1]), Fault::Leave(0)] {
        assert!(check_after(Some(fault.clone())).is_err(), "{fault:?}");
    }
}

#[test]
fn no_delivery_is_expected_at_paused_or_partitioned_members() {
    let mut sim = cluster();
    sim.pause(1);
    sim.apply(&Fault::Partition(vec![2]));
    sim.publish(0, topic(), b"one", Order::Fifo).unwrap();
    sim.run_for(SECOND);
    assert_eq!(sim.check_deliveries(), Ok(2));
}

#[test]
fn gap_does_not_count_as_a_delivery() {
    let config = Config::lan().with(|config| {
        config.broadcast.window = SECOND;
        config.broadcast.hold = SECOND;
        config.detector.suspicion_timeout = 10 * SECOND;
    });
    let mut sim = Sim::formed_cluster(5, SimConfig::new(1), &config);
    (1..5).for_each(|node| sim.subscribe(node, topic()));
    sim.publish(0, topic(), b"one", Order::Fifo).unwrap();
    sim.run_for(SECOND);
    // Node 3 receives nothing, but no fault excuses that.
    sim.set_node_loss(3, 1.0, 0.0);
    sim.publish(0, topic(), b"two", Order::Fifo).unwrap();
    sim.run_for(3 * SECOND);
    sim.set_node_loss(3, 0.0, 0.0);
    sim.publish(0, topic(), b"three", Order::Fifo).unwrap();
    sim.run_for(5 * SECOND);
    let missing = sim.check_deliveries().unwrap_err();
    assert!(missing.contains("message 2 of node 0"), "{missing}");
    assert!(missing.ends_with("is missing at node 3, which reported a gap"), "{missing}");
}
