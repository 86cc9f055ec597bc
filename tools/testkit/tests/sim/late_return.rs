//! A node that returns after the others have forgotten it joins at the first attempt.

use std::time::Duration;

use gossip_core::events::JoinEvent;
use gossip_core::{Config, Event, MemberEvent};
use gossip_sim::{Fault, Sim, SimConfig};

/// Partitions a node for its retention plus `longer`, and then joins it. Returns whether each seed admitted it.
fn outcomes(seed: u64, longer: Duration) -> Vec<bool> {
    let mut config = Config::lan();
    config.members.retention = Duration::from_mins(2);
    let mut sim = Sim::formed_cluster(8, SimConfig::new(seed), &config);
    sim.run_for(Duration::from_secs(5));
    sim.cut(|from, to| (from == 7) != (to == 7));
    let dead = sim.run_until(Duration::from_secs(60), |sim| sim.listed_by(7) == 0);
    dead.expect("declared dead");
    sim.run_for(config.members.retention + longer);
    assert!((0..7).all(|index| sim.node(index).member(&sim.id(7)).is_none()));
    sim.heal();
    sim.record(|logged| logged.node == 7 && matches!(logged.event, Event::Join(_)));
    sim.join(7, [0, 1, 2]);
    sim.run_for(config.join.timeout + Duration::from_secs(1));
    let [logged] = sim.log() else { panic!("{:?}", sim.log()) };
    let Event::Join(JoinEvent::Finished { outcomes, .. }) = &logged.event else { panic!() };
    outcomes.iter().map(|(_, outcome)| outcome.is_ok()).collect()
}

#[test]
fn join_between_retention_and_linger_is_admitted() {
    for seed in 50..55 {
        // The linger is an eighth of the retention.
        assert_eq!(outcomes(seed, Duration::from_secs(5)), [true; 3], "seed {seed}");
    }
}

/// The ways in which a node can be away.
#[derive(Clone, Copy, Debug)]
enum Absence {
    /// Its process is paused, and its clock keeps running.
    Paused,
    /// Its machine sleeps, and its clock as well.
    Asleep,
    CutOff,
}

/// Keeps node 7 away while another member departs and is forgotten. Returns the events about that member after node 7
/// has returned, each with the node that reported it.
fn reporters(seed: u64, absence: Absence, ends: impl Fn(&mut Sim)) -> Vec<(usize, String)> {
    const GONE: usize = 3;
    let config = Config::lan().with(|config| config.members.retention = Duration::from_mins(2));
    let mut sim = Sim::formed_cluster(8, SimConfig::new(seed), &config);
    sim.run_for(Duration::from_secs(5));
    match absence {
        Absence::Paused => sim.pause(7),
        Absence::Asleep => {
            sim.pause(7);
            sim.apply(&Fault::ClockRate { node: 7, rate: 1 });
        }
        Absence::CutOff => sim.cut(|from, to| (from == 7) != (to == 7)),
    }
    ends(&mut sim);
    sim.run_for(Duration::from_mins(20));
    let gone = sim.id(GONE);
    assert!(sim.present().all(|index| index == 7 || sim.node(index).member(&gone).is_none()));
    sim.record(move |logged| match &logged.event {
        Event::Member(MemberEvent::Up { member } | MemberEvent::Failed { member, .. }) => {
            member.id() == gone
        }
        _ => false,
    });
    sim.heal();
    sim.apply(&Fault::ClockRate { node: 7, rate: 1_000_000 });
    sim.apply(&Fault::Resume(7));
    sim.set_seeds(7, [0, 1]);
    sim.run_for(Duration::from_mins(5));
    assert!(sim.all_know_all(), "seed {seed}, {absence:?}");
    sim.log().iter().map(|logged| (logged.node, logged.event.to_string())).collect()
}

#[test]
fn returning_node_resurrects_no_forgotten_member() {
    for seed in 60..65 {
        for absence in [Absence::Paused, Absence::Asleep, Absence::CutOff] {
            let reports = reporters(seed, absence, |sim| sim.leave(3));
            assert!(reports.is_empty(), "seed {seed}, {absence:?}: {reports:?}");
            // Node 7 has missed the failure.
            let reports = reporters(seed, absence, |sim| sim.crash(3));
            assert!(
                reports.iter().all(|(node, _)| *node == 7),
                "seed {seed}, {absence:?}: {reports:?}"
            );
        }
    }
}
