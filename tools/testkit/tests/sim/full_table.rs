//! A full member list refuses newcomers, and reports it.

use std::time::Duration;

use gossip_core::events::JoinEvent;
use gossip_core::{Config, Event, MemberEvent};
use gossip_sim::{Sim, SimConfig, local};

#[test]
fn full_member_list_refuses_newcomers_and_reports_it() {
    let mut config = Config::lan();
    config.members.max = 10;
    let mut sim = Sim::formed_cluster(10, SimConfig::new(24), &config);
    sim.run_for(Duration::from_secs(5));
    sim.record(|logged| {
        matches!(
            logged.event,
            Event::Member(MemberEvent::TableFull) | Event::Join(JoinEvent::Finished { .. })
        )
    });
    for index in 10..13 {
        sim.add(local(index), config.clone());
        sim.join(index, [0]);
    }
    sim.run_for(Duration::from_secs(30));

    assert!(
        sim.log()
            .iter()
            .any(|logged| logged.node == 0 && logged.event == Event::Member(MemberEvent::TableFull))
    );
    for index in 0..10 {
        assert_eq!(sim.node(index).members().count(), 10);
        assert_eq!(sim.node(index).live_peer_count(), 9, "node {index} keeps its peers");
    }
    assert!(sim.node(0).stats().members.refused > 0);
}

#[test]
fn longest_dead_member_makes_room() {
    let config = Config::lan().with(|config| config.members.max = 8);
    let mut sim = Sim::formed_cluster(4, SimConfig::new(3), &config);
    sim.run_for(Duration::from_secs(5));
    for node in 4..20 {
        sim.add(local(node), config.clone());
        sim.join(node, [0]);
        sim.run_for(Duration::from_secs(5));
        for index in 0..4 {
            assert!(sim.knows(index, node), "node {index} knows the newcomer {node}");
        }
        sim.crash_and_watch(node, Duration::from_secs(60)).last.expect("detected");
    }
    assert!((0..4).all(|index| sim.node(index).live_peer_count() == 3));
}

#[test]
fn anti_entropy_continues_with_a_full_member_list() {
    let config = Config::lan().with(|config| config.members.max = 8);
    let mut sim = Sim::formed_cluster(5, SimConfig::new(1), &config);
    for node in 5..9 {
        sim.add(local(node), config.clone());
        sim.join(node, [0]);
        sim.run_for(Duration::from_secs(10));
        sim.crash(node);
        sim.run_for(Duration::from_secs(30));
    }
    sim.cut(|from, to| from == 1 || to == 1);
    sim.command(0, |node, now| node.set_meta(now, b"new")).unwrap();
    // Long enough for the rumour to end, and too short for a death.
    sim.run_for(Duration::from_millis(1_900));
    sim.heal();
    let repaired = |sim: &Sim| sim.node(1).member(&sim.id(0)).unwrap().meta() == b"new";
    assert!(!repaired(&sim));
    sim.run_until(Duration::from_mins(5), repaired).expect("repaired");
}
