//! Nodes are paused, or stalled while their timers keep firing.

use std::time::Duration;

use gossip_core::events::LocalEvent;
use gossip_core::{Config, Event, MemberEvent};
use gossip_sim::{Sim, SimConfig};

#[test]
fn resumed_node_suspects_no_peer() {
    for (seed, backlog) in [(17, 1_024), (18, 0)] {
        let setup = SimConfig { backlog, ..SimConfig::new(seed) };
        let mut sim = Sim::formed_cluster(20, setup, &Config::lan());
        sim.run_for(Duration::from_secs(5));
        sim.pause(6);
        sim.run_for(Duration::from_secs(30));
        sim.record(|logged| {
            logged.node == 6
                && matches!(
                    logged.event,
                    Event::Member(MemberEvent::Suspected { .. })
                        | Event::Member(MemberEvent::Failed { .. })
                )
        });
        let raised = sim.node(6).stats().detector.suspicions_raised;
        sim.resume(6);
        let returned = sim.run_until_all_know_all(Duration::from_secs(20));
        assert!(returned <= Duration::from_secs(5), "{returned:?}");
        sim.run_for(Duration::from_secs(60));

        assert!(sim.log().is_empty(), "backlog {backlog}: {:?}", sim.log());
        assert_eq!(sim.node(6).stats().detector.suspicions_raised, raised);
        assert!(sim.node(6).stats().traffic.pauses > 0);
        assert_eq!(sim.false_deaths(), 0);
        sim.assert_converged();
    }
}

#[test]
fn pause_of_all_nodes_causes_no_death() {
    let mut sim = Sim::formed_cluster(20, SimConfig::new(19), &Config::lan());
    sim.run_for(Duration::from_secs(5));
    sim.record(|logged| matches!(logged.event, Event::Member(MemberEvent::Failed { .. })));
    (0..20).for_each(|index| sim.pause(index));
    sim.run_for(Duration::from_mins(10));
    (0..20).for_each(|index| sim.resume(index));
    sim.run_for(Duration::from_secs(60));
    assert!(sim.log().is_empty(), "{:?}", sim.log());
    assert!(sim.all_know_all());
    sim.assert_converged();
}

#[test]
fn cluster_converges_soon_after_a_stall_of_any_length() {
    let mut sim = Sim::formed_cluster(20, SimConfig::new(20), &Config::lan());
    for seconds in [1, 5, 20, 60] {
        sim.run_for(Duration::from_secs(30));
        sim.stall(6);
        sim.run_for(Duration::from_secs(seconds));
        sim.resume(6);
        sim.run_for(Duration::from_millis(100));
        let took = sim.run_until_all_know_all(Duration::from_secs(60));
        assert!(took <= Duration::from_secs(15), "{seconds} s: {took:?}");
        sim.run_until_converged(Duration::from_secs(30));
    }
}

#[test]
fn one_second_stall_causes_no_death() {
    let mut sim = Sim::formed_cluster(20, SimConfig::new(21), &Config::lan());
    sim.record(|logged| matches!(logged.event, Event::Member(MemberEvent::Failed { .. })));
    for round in 0..10 {
        sim.stall(round);
        sim.run_for(Duration::from_secs(1));
        sim.resume(round);
        sim.run_for(Duration::from_secs(5));
    }
    assert!(sim.log().is_empty(), "{:?}", sim.log());
}

/// Returns the `Accused` events that node 1 of six reports after a pause.
fn accusations_after_pause(pause: Duration) -> Vec<bool> {
    let config = SimConfig { backlog: 0, ..SimConfig::new(71) };
    let mut sim = Sim::formed_cluster(6, config, &Config::lan());
    sim.run_for(Duration::from_secs(5));
    sim.record(|logged| matches!(logged.event, Event::Local(_)));
    sim.pause(1);
    sim.run_for(pause);
    sim.resume(1);
    sim.run_for(Duration::from_secs(30));
    assert!(sim.all_know_all());
    let accused = |event: &Event<u32>| match event {
        Event::Local(LocalEvent::Accused { dead }) => *dead,
        other => panic!("{other:?}"),
    };
    sim.log()
        .iter()
        .inspect(|logged| assert_eq!(logged.node, 1))
        .map(|logged| accused(&logged.event))
        .collect()
}

#[test]
fn resumed_node_learns_that_it_was_suspected_or_marked_as_dead() {
    assert_eq!(accusations_after_pause(Duration::from_millis(300)), []);
    assert_eq!(accusations_after_pause(Duration::from_secs(3)), [false]);
    assert_eq!(accusations_after_pause(Duration::from_secs(60)), [true]);
}
