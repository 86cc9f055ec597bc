//! Short turns, many waiters and full key quotas.

use std::time::Duration;

use gossip_core::lease::Leases;
use gossip_core::{CommandError, Config, Scope};
use gossip_sim::{Fault, Latency, Network, Sim, SimConfig};

use super::{Listener, NAME, T, acquire, cluster, cluster_in, holder, release, run_until_held_by};

/// Returns a cluster in which a turn could take far less than a millisecond.
fn fast_cluster() -> Sim {
    let latency = Latency::Constant(Duration::from_micros(20));
    let network = Network { latency, ..Network::lan() };
    cluster_in(SimConfig::new(1).network(network), &Config::lan(), 3)
}

/// Waits for a holder, and checks that its token is not ahead of node 0's clock.
#[track_caller]
fn next_holder(sim: &mut Sim, name: &str, limit: Duration) -> usize {
    sim.run_until(limit, |sim| holder(sim, name).is_some()).expect("a holder in time");
    let (node, term) = sim.lease_holder(name).unwrap();
    let wall = sim.call(0, |_: &mut Listener, cx| cx.clocks().wall);
    assert!(term <= wall, "the token is {} ms ahead", term - wall);
    node
}

#[test]
fn tokens_of_a_busy_lease_do_not_outrun_the_clock() {
    for (nodes, ahead) in [(4..5, 0), (0..5, 0), (3..5, -7_200), (3..5, 7_200)] {
        let mut sim = fast_cluster();
        sim.apply(&Fault::WallClock { node: 4, ahead });
        nodes.for_each(|node| acquire(&mut sim, node, NAME));
        for _ in 0..200 {
            let node = next_holder(&mut sim, NAME, Duration::from_millis(2));
            release(&mut sim, node, NAME);
            acquire(&mut sim, node, NAME);
        }
    }
}

#[test]
fn distinct_leases_neither_delay_each_other_nor_outrun_the_clock() {
    let mut sim = fast_cluster();
    for name in (0..200).map(|number| number.to_string()) {
        acquire(&mut sim, 3, &name);
        next_holder(&mut sim, &name, Duration::from_micros(100));
        release(&mut sim, 3, &name);
    }
}

#[test]
fn handover_does_not_make_the_other_waiters_ask_again() {
    const NODES: usize = 40;
    const TURNS: u64 = 80;
    let mut sim = Sim::with_apps(NODES, SimConfig::new(1), &Config::lan(), |_| Listener::default());
    (0..NODES).for_each(|node| sim.set_seeds(node, 0..3));
    sim.set_seats(0..3);
    sim.run_for(3 * T);
    (0..NODES).for_each(|node| acquire(&mut sim, node, NAME));
    sim.run_for(T);

    let before = sim.node(0).stats().query.questions;
    for _ in 0..TURNS {
        let node = next_holder(&mut sim, NAME, Duration::from_millis(10));
        sim.run_for(Duration::from_millis(100));
        release(&mut sim, node, NAME);
        acquire(&mut sim, node, NAME);
    }
    // A turn takes three requests, and the timers of a tenth of the waiters expire during it.
    let requests = (sim.node(0).stats().query.questions - before) / TURNS;
    assert!(requests <= 8, "{requests} requests per turn");
}

#[test]
fn crashed_waiter_is_skipped_after_a_turn_of_any_length() {
    for turn in [Duration::ZERO, T / 400, T / 8] {
        let mut sim = cluster(3);
        acquire(&mut sim, 0, NAME);
        sim.run_for(T);
        for node in [3, 4, 1] {
            acquire(&mut sim, node, NAME);
            sim.run_for(T / 100);
        }
        sim.crash(4);
        release(&mut sim, 0, NAME);
        run_until_held_by(&mut sim, 3, T / 100);
        sim.run_for(turn);
        release(&mut sim, 3, NAME);
        run_until_held_by(&mut sim, 1, T / 3);
    }
}

fn set_key(sim: &mut Sim, number: u32, value: &[u8]) -> Result<(), CommandError> {
    let key = format!("user/{number}");
    let limit = sim.node(3).keys().exceeded_limit(Scope::Own, key.as_bytes(), value);
    let result =
        sim.command(3, |node, now| node.set_key(now, Scope::Own, key.as_bytes(), value, None));
    assert_eq!(limit.is_some(), result.is_err());
    result
}

#[test]
fn full_key_quota_does_not_hide_the_holder() {
    let mut sim = cluster(3);
    let quota = Config::lan().keys.max_per_member;
    (0..quota).for_each(|number| set_key(&mut sim, number, b"").unwrap());
    let names: Vec<_> = (0..Leases::MAX_LEASES).map(|number| number.to_string()).collect();
    names.iter().for_each(|name| acquire(&mut sim, 3, name));
    sim.run_for(T);
    assert!(names.iter().all(|name| Leases::holder(sim.node(0), name).is_some()));
    assert_eq!(set_key(&mut sim, 0, b"longer"), Ok(()));
    assert_eq!(set_key(&mut sim, quota, b""), Err(CommandError::StoreFull));
    names.iter().for_each(|name| release(&mut sim, 3, name));
    assert_eq!(set_key(&mut sim, quota, b""), Err(CommandError::StoreFull));
}

#[test]
fn holder_keys_stay_within_what_peers_accept() {
    let config = Config::lan().with(|config| config.keys.max_per_member = 6);
    let mut sim = cluster_in(SimConfig::new(1), &config, 3);
    (0..20).for_each(|number| acquire(&mut sim, 3, &number.to_string()));
    sim.run_for(T);
    assert_eq!(sim.node(0).keys().of(&sim.id(3)).count(), 8);
    assert_eq!(set_key(&mut sim, 0, b""), Err(CommandError::StoreFull));
}

#[test]
fn renewal_announces_a_holder_that_the_quota_had_refused() {
    let config = Config::lan().with(|config| config.keys.max_per_member = 2);
    let mut sim = cluster_in(SimConfig::new(1), &config, 3);
    (0..2).for_each(|number| set_key(&mut sim, number, b"").unwrap());
    acquire(&mut sim, 3, NAME);
    run_until_held_by(&mut sim, 3, T);
    assert_eq!(Leases::holder(sim.node(3), NAME), None);
    sim.command(3, |node, now| node.remove_key(now, Scope::Own, b"user/0")).unwrap();
    sim.run_for(T);
    assert!(Leases::holder(sim.node(0), NAME).is_some());
}

#[test]
fn holder_keeps_its_lease_while_grants_take_a_third_of_the_duration() {
    let mut sim = cluster(3);
    acquire(&mut sim, 3, NAME);
    sim.run_for(T);
    let before = sim.lease_holder(NAME).unwrap();
    sim.set_distances(|_, _| T / 6);
    sim.run_for(10 * T);
    assert_eq!(sim.lease_holder(NAME), Some(before));
}

#[test]
fn overdue_renewal_is_not_retried_after_a_release() {
    for others in [None, Some("other")] {
        // No member dies during the outage.
        let config = Config::lan().with(|config| config.detector.probe_interval = T);
        let mut sim = cluster_in(SimConfig::new(1), &config, 3);
        others.into_iter().chain([NAME]).for_each(|name| acquire(&mut sim, 3, name));
        sim.run_for(T);
        sim.apply(&Fault::Loss(1.0));
        sim.run_for(T / 2);
        release(&mut sim, 3, NAME);
        sim.run_for(3 * T / 10);
        sim.apply(&Fault::Loss(0.0));
        sim.run_for(T / 2);
        acquire(&mut sim, 4, NAME);
        run_until_held_by(&mut sim, 4, T / 8);
    }
}
