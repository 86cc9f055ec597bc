//! Nodes restart: as the same members, at another address, with a clock that went back, or with new ids.

use std::time::Duration;

use gossip_core::events::LocalEvent;
use gossip_core::{Config, Epoch, Event, MemberEvent};
use gossip_sim::{Sim, SimConfig, local};

#[test]
fn address_change_spreads_without_a_false_death() {
    let mut sim = Sim::formed_cluster(30, SimConfig::new(13), &Config::lan());
    sim.run_for(Duration::from_secs(5));
    sim.record(|logged| {
        matches!(
            logged.event,
            Event::Member(MemberEvent::Failed { .. }) | Event::Member(MemberEvent::Left { .. })
        )
    });
    sim.relocate(6, 500);
    sim.command(6, |node, now| node.set_address(now, 500)).unwrap();
    sim.run_for(Duration::from_secs(60));

    assert!(sim.log().is_empty(), "{:?}", sim.log());
    let id = sim.id(6);
    for index in sim.present() {
        let member = sim.node(index).member(&id).expect("known");
        assert_eq!(*member.address(), 500);
    }
    sim.assert_converged();
}

#[test]
fn restart_at_another_address_is_the_same_member() {
    let mut sim = Sim::formed_cluster(20, SimConfig::new(14), &Config::lan());
    sim.crash(6);
    sim.relocate(6, 500);
    sim.restart(6);
    sim.join(6, [0]);
    sim.run_until_all_know_all(Duration::from_secs(10));
    sim.run_for(Duration::from_secs(20));
    assert_eq!(*sim.node(3).member(&sim.id(6)).unwrap().address(), 500);
    assert_eq!(sim.node(3).live_peer_count(), 19);
}

#[test]
fn mass_restart_converges_and_no_old_generation_returns_within_an_hour() {
    // The checks of the simulation panic when a record goes back to an earlier generation.
    let mut sim = Sim::formed_cluster(100, SimConfig::new(5), &Config::lan());
    sim.run_for(Duration::from_secs(10));
    for index in 50..100 {
        sim.restart(index);
        sim.join(index, [index - 50]);
    }
    let took =
        sim.run_until(Duration::from_secs(20), |sim| sim.all_know_all() && sim.all_settled());
    let took = took.expect("the cluster converges");
    assert!(took <= Duration::from_secs(10), "{took:?}");
    sim.assert_converged();

    sim.run_for(Duration::from_hours(1));
    sim.assert_converged();
    assert_eq!(sim.false_deaths(), 0);
    for index in 50..100 {
        let epochs = sim.present().map(|other| sim.node(other).member(&sim.id(index)));
        assert!(epochs.flatten().all(|member| member.epoch() == Epoch::new(2).unwrap()));
    }
}

#[test]
fn node_restarted_with_a_lower_epoch_supersedes_its_previous_generation() {
    for (requests, crash) in [(true, 0), (false, 0), (true, 60)] {
        let mut config = Config::lan();
        config.requests.enabled = requests;
        let mut sim = Sim::new(SimConfig::new(26));
        for index in 0..10 {
            let mut local = local(index);
            local.epoch = Epoch::new(1_000).unwrap();
            sim.add(local, config.clone());
        }
        sim.join_all(Duration::ZERO);
        sim.run_for(Duration::from_secs(10));
        sim.record(|logged| matches!(logged.event, Event::Local(LocalEvent::Conflict { .. })));

        sim.crash(4);
        sim.run_for(Duration::from_secs(crash));
        sim.restart_with(4, Epoch::new(10).unwrap());
        sim.join(4, [0]);
        let back = sim.run_until(Duration::from_secs(30), |sim| {
            sim.node(4).local().epoch() > Epoch::new(1_000).unwrap() && sim.listed_by(4) == 9
        });
        assert!(back.is_some(), "requests {requests}, dead for {crash} s: it recovers");
        sim.run_until_converged(Duration::from_secs(30));
        assert!(sim.log().is_empty(), "no id conflict is reported");
    }
}

/// Restarts a node of ten with a new id every second. Returns how long its last old id stays live.
fn restart_with_new_ids(seed: u64, times: usize) -> Duration {
    let mut sim = Sim::formed_cluster(10, SimConfig::new(seed), &Config::lan());
    sim.run_for(Duration::from_secs(5));
    sim.record(|logged| matches!(logged.event, Event::Member(MemberEvent::Failed { .. })));
    let mut process = 9;
    for place in 0..times {
        sim.exit(process);
        sim.relocate(process, 1_000 + place as u32);
        let mut next = local(10 + place);
        next.address = 9;
        process = sim.add(next, Config::lan());
        sim.join(process, [0, 1, 2]);
        sim.run_for(Duration::from_secs(1));
    }
    let gone = sim.run_until(Duration::from_secs(60), Sim::all_know_all);
    let wrong = sim.log().iter().filter(|logged| {
        logged.failed().is_some_and(|who| sim.present().any(|index| sim.id(index) == who.id()))
    });
    assert_eq!(wrong.count(), 0, "no running node is marked as dead");
    gone.unwrap_or(Duration::MAX)
}

#[test]
fn old_ids_are_dead_soon_after_last_restart() {
    let gone: Vec<_> = (60..70).map(|seed| restart_with_new_ids(seed, 30)).collect();
    let limit = Duration::from_secs(5);
    assert!(gone.iter().all(|gone| *gone < limit), "{gone:?}");
}
