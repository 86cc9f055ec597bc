//! Joins and leaves of members with a key-value store, in a cluster where other members have none.

use std::time::Duration;

use gossip_core::{Config, Event, KeyEvent, Scope};
use gossip_sim::{Fault, Network, Sim, local};

use super::{
    FULL, LIGHT, MILLI, SECOND, assert_keys_converge, cluster, get, leave, mix, set, spread_key,
    with_keys,
};

const DAY: i64 = 86_400;

/// Lets a full node join through node 0, and runs until the seed has admitted it.
fn admit_newcomer(sim: &mut Sim) -> usize {
    let node = sim.add_with(local(sim.len()), Config::lan(), FULL);
    sim.join(node, [0]);
    sim.run_until(30 * SECOND, |sim| sim.node(node).live_peer_count() > 0).unwrap();
    node
}

#[test]
fn newcomer_whose_seed_has_no_keys_is_not_ready_before_it_has_the_keys() {
    const COUNT: usize = 200;
    for (seed, loss) in (0..48).zip([0.0, 0.1, 0.3].into_iter().cycle()) {
        let mut sim = cluster(seed, &mix(if seed % 2 == 0 { 3 } else { 60 }, 2));
        let writer = sim.len() - 1;
        (0..COUNT).for_each(|key| set(&mut sim, writer, &key.to_string(), ""));
        sim.run_until_converged(10 * SECOND);
        sim.set_network(Network::lan().loss(loss));
        // Newcomers that join together agree with each other, and that proves nothing.
        let newcomers = [(); 4].map(|()| sim.add_with(local(sim.len()), Config::lan(), FULL));
        if seed >= 24 {
            newcomers.iter().for_each(|&node| set(&mut sim, node, "early", ""));
        }
        newcomers.iter().for_each(|&node| _ = sim.join(node, [0]));
        let node = newcomers[0];
        sim.run_until(30 * SECOND, |sim| sim.knows(node, 0)).unwrap();
        let barrier = sim.command(node, |node, now| node.keys_barrier(now));
        let is_ready = |sim: &Sim| {
            let keys = sim.node(node).keys();
            let ready = [keys.is_caught_up(), keys.is_settled(), keys.has_passed(barrier)];
            let held = keys.records();
            assert!(held >= COUNT || ready == [false; 3], "{ready:?} with {held} keys");
            ready == [true; 3]
        };
        sim.run_until(60 * SECOND, is_ready).expect("it gets ready");
    }
}

#[test]
fn newcomer_that_misses_the_welcome_of_a_seed_without_keys_is_not_ready() {
    for seed in 0..40 {
        let mut sim = cluster(seed, &mix(8, 1));
        set(&mut sim, 8, "key", "");
        let node = sim.add_with(local(9), Config::lan(), FULL);
        sim.join(node, [0]);
        sim.set_node_loss(node, 1.0, 0.0);
        sim.run_for(4 * MILLI);
        sim.set_node_loss(node, 0.0, 0.0);
        let is_ready = |sim: &Sim| sim.knows(node, 0) && sim.node(node).keys().is_settled();
        sim.run_until(10 * SECOND, is_ready).unwrap();
        assert!(get(&sim, node, "key").is_some());
    }
}

#[test]
fn newcomer_whose_seed_has_no_keys_writes_after_the_clock_of_the_cluster() {
    for seed in 0..8 {
        let mut sim = cluster(seed, &mix(5, 3));
        (5..8).for_each(|node| sim.apply(&Fault::WallClock { node, ahead: DAY }));
        sim.run_for(5 * SECOND);
        set(&mut sim, 5, "key", "old");
        sim.run_for(5 * SECOND);
        let node = admit_newcomer(&mut sim);
        set(&mut sim, node, "key", "new");
        sim.run_until_converged(20 * SECOND);
        assert_eq!(get(&sim, 5, "key"), Some(&b"new"[..]));
    }
}

#[test]
fn newcomers_that_join_together_write_after_the_clock_of_the_cluster() {
    for seed in 0..16 {
        let mut sim = cluster(seed, &mix(60, 1));
        sim.apply(&Fault::WallClock { node: 60, ahead: DAY });
        sim.run_for(5 * SECOND);
        set(&mut sim, 60, "key", "old");
        sim.run_for(5 * SECOND);
        let newcomers = [(); 4].map(|()| sim.add_with(local(sim.len()), Config::lan(), FULL));
        set(&mut sim, newcomers[0], "key", "new");
        set(&mut sim, newcomers[1], "other", "");
        newcomers.iter().for_each(|&node| _ = sim.join(node, [0]));
        sim.run_until_converged(30 * SECOND);
        assert_eq!(get(&sim, 60, "key"), Some(&b"new"[..]));
    }
}

#[test]
fn removed_key_stays_removed_when_its_holder_rejoins_through_a_seed_without_keys() {
    for seed in 0..4 {
        let mut sim = cluster(seed, &mix(5, 3));
        sim.keep_keys_files();
        ["removed", "kept"].into_iter().for_each(|key| set(&mut sim, 5, key, ""));
        sim.run_for(10 * SECOND);
        sim.crash(7);
        sim.command(5, |node, now| node.remove_key(now, Scope::Shared, b"removed")).unwrap();
        let grace = Config::lan().keys.grace;
        sim.run_until(2 * grace, |sim| sim.node(5).keys().records() == 1).expect("it expires");
        sim.restart(7);
        assert!(get(&sim, 7, "removed").is_some(), "the keys file has it");
        sim.join(7, [0]);
        let stays_away = |sim: &Sim| match get(sim, 5, "removed").or(get(sim, 6, "removed")) {
            Some(_) => Err("the key is back".to_owned()),
            None => Ok(()),
        };
        sim.always(stays_away, Duration::ZERO);
        sim.run_until_converged(30 * SECOND);
        assert!(get(&sim, 7, "removed").is_none() && get(&sim, 7, "kept").is_some());
    }
}

#[test]
fn first_member_with_keys_gets_ready_and_serves_the_second() {
    let mut sim = cluster(1, &mix(10, 0));
    let first = admit_newcomer(&mut sim);
    // It founds the store, after the usual delay.
    sim.run_until(6 * SECOND, |sim| sim.node(first).keys().is_caught_up()).unwrap();
    set(&mut sim, first, "key", "");
    let second = admit_newcomer(&mut sim);
    sim.run_until(5 * SECOND, |sim| sim.node(second).keys().is_caught_up()).unwrap();
    assert!(get(&sim, second, "key").is_some());
    assert_keys_converge(&mut sim);
}

#[test]
fn only_member_with_keys_stays_ready_while_others_join() {
    let mut sim = cluster(1, &mix(5, 1));
    sim.add_with(local(6), Config::lan(), LIGHT);
    sim.join(6, [0]);
    let is_behind = |sim: &Sim| !sim.node(5).keys().is_caught_up();
    assert_eq!(sim.run_until(5 * SECOND, is_behind), None);
}

#[test]
fn leaving_member_hands_its_shared_keys_to_a_member_with_keys() {
    for seed in 0..8 {
        let mut sim = cluster(seed, &mix(20, 2));
        sim.record(|logged| logged.event == Event::Key(KeyEvent::NotHandedOver));
        // The rumour is lost.
        sim.set_link_loss(20, 21, 1.0);
        set(&mut sim, 20, "key", "");
        sim.run_for(900 * MILLI);
        sim.set_link_loss(20, 21, 0.0);
        assert!(leave(&mut sim, 20) < SECOND);
        assert!(get(&sim, 21, "key").is_some());
        // The last member with keys has nobody to wait for.
        assert!(leave(&mut sim, 21) < SECOND);
        assert_eq!(sim.log(), []);
    }
}

#[test]
fn leaving_member_warns_if_its_only_peer_with_keys_is_dead() {
    let mut sim = cluster(1, &mix(5, 2));
    sim.record(|logged| logged.event == Event::Key(KeyEvent::NotHandedOver));
    spread_key(&mut sim, 5);
    sim.crash_and_watch(6, 60 * SECOND);
    leave(&mut sim, 5);
    assert_eq!((sim.log().len(), with_keys(&sim)), (1, vec![]));
}
