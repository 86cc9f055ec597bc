//! Two processes run with the same id. The one with the lower epoch reports the conflict, and stops if it is configured
//! to.

use std::time::Duration;

use gossip_core::config::OnConflict;
use gossip_core::events::LocalEvent;
use gossip_core::{Config, Epoch, Event, Local};
use gossip_sim::{Sim, SimConfig, local};

/// Nodes that stop after a conflict.
fn stopping() -> Config {
    Config::lan().with(|config| config.on_conflict = OnConflict::Stop)
}

/// Another process with the id of node 4.
fn twin(epoch: u64) -> Local<u32> {
    let mut twin = local(4);
    twin.epoch = Epoch::new(epoch).unwrap();
    twin.address = 100;
    twin
}

#[test]
fn process_with_the_lower_epoch_stops() {
    for requests in [true, false] {
        let mut config = stopping();
        config.requests.enabled = requests;
        let mut sim = Sim::formed_cluster(10, SimConfig::new(15), &config);
        sim.run_for(Duration::from_secs(5));
        sim.record(|logged| matches!(logged.event, Event::Local(LocalEvent::Conflict { .. })));

        let twin = twin(2);
        let twin = sim.add(twin, config);
        sim.join(twin, [0]);
        let silent = sim.run_until(Duration::from_secs(30), |sim| sim.node(4).is_stopped());
        assert!(silent.is_some(), "requests {requests}: the process with the lower epoch stops");
        sim.run_for(Duration::from_secs(60));

        assert_eq!(sim.log().len(), 1);
        assert_eq!(sim.log()[0].node, 4);
        assert_eq!(sim.log()[0].event, Event::Local(LocalEvent::Conflict { address: 100 }));
        assert!(!sim.node(twin).is_stopped());
        let before = sim.traffic(4);
        sim.run_for(Duration::from_secs(60));
        assert_eq!(sim.traffic(4), before, "it sends nothing more");
        for index in sim.present() {
            let member = sim.node(index).member(&sim.id(twin)).expect("known");
            assert_eq!((*member.address(), member.status().is_live()), (100, true));
        }
        sim.assert_converged();
    }
}

#[test]
fn newcomer_stops_if_its_epoch_is_lower() {
    let mut sim = Sim::formed_cluster(10, SimConfig::new(16), &stopping());
    sim.run_for(Duration::from_secs(5));
    sim.record(|logged| matches!(logged.event, Event::Local(LocalEvent::Conflict { .. })));
    let twin = twin(0);
    let twin = sim.add(twin, stopping());
    sim.join(twin, [0]);
    let silent = sim.run_until(Duration::from_secs(30), |sim| sim.node(twin).is_stopped());
    assert!(silent.is_some());
    sim.run_for(Duration::from_secs(10));
    assert_eq!(sim.log().len(), 1);
    assert_eq!(sim.log()[0].event, Event::Local(LocalEvent::Conflict { address: sim.address(4) }));
    assert!(!sim.node(4).is_stopped());
}

#[test]
fn conflicting_processes_raise_their_epochs_with_backoff() {
    for meet in [true, false] {
        let mut sim = Sim::formed_cluster(
            10,
            SimConfig { checks: false, ..SimConfig::new(15) },
            &Config::lan(),
        );
        sim.record(|logged| matches!(logged.event, Event::Local(LocalEvent::Conflict { .. })));
        let twin = sim.add(twin(2), Config::lan());
        if !meet {
            sim.cut(move |from, to| (from == 4 && to == twin) || (from == twin && to == 4));
        }
        sim.join(twin, [0]);
        sim.run_for(Duration::from_mins(10));
        assert!(!sim.node(4).is_stopped() && !sim.node(twin).is_stopped());
        let reporters: Vec<_> = sim.log().iter().map(|logged| logged.node).collect();
        assert!(reporters == [4, twin] || reporters == [twin, 4], "{reporters:?}");
        let epoch = sim.node(4).local().epoch().get();
        assert!(epoch < if meet { 30 } else { 130 }, "meet {meet}: epoch {epoch}");
    }
}
