//! When nodes without a ready member found a cluster, and when they must not.

use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use gossip_core::{Config, Readiness, Scope, SearchCause};
use gossip_sim::{Fault, Latency, Network, Place, Sim, SimConfig};

const SECOND: Duration = Duration::from_secs(1);
const DELAY: Duration = Duration::from_secs(5);
const LONG: Duration = Duration::from_secs(90);

fn nodes(count: usize, seed: u64) -> Sim {
    Sim::cluster(count, SimConfig::new(seed), &Config::lan())
}

fn set(sim: &mut Sim, node: usize, key: &str) {
    sim.command(node, |node, now| node.set_key(now, Scope::Shared, key.as_bytes(), b"1", None))
        .unwrap();
}

fn is_ready(sim: &Sim, node: usize) -> bool {
    sim.node(node).readiness() == Readiness::Ready
}

/// Returns the time until these nodes are ready. Each must have `keys` keys from the moment that it is.
#[track_caller]
fn time_to_ready(sim: &mut Sim, nodes: Range<usize>, keys: usize) -> Duration {
    let has_keys = |sim: &Sim, node| sim.node(node).keys().iter().count() == keys;
    let are_ready = |sim: &Sim| {
        let ready = nodes.clone().filter(|&node| is_ready(sim, node));
        ready.inspect(|&node| assert!(has_keys(sim, node), "{node}")).count() == nodes.len()
    };
    sim.run_until(LONG, are_ready).unwrap()
}

#[track_caller]
fn assert_all_wait(sim: &mut Sim, nodes: Range<usize>) {
    assert_eq!(sim.run_until(LONG, |sim| nodes.clone().any(|node| is_ready(sim, node))), None);
}

#[test]
fn first_start_takes_the_delay_and_merges_all_keys_in_each_layout() {
    let layouts: [fn(usize) -> Vec<usize>; 5] = [
        |_| vec![0],
        |_| vec![7, 8, 9],
        |_| (0..30).collect(),
        |node| vec![(node + 1) % 30],
        |node| Vec::from_iter(node.checked_sub(1)),
    ];
    for (seed, layout) in (0..).zip(layouts) {
        for writers in [0, 3] {
            let mut sim = nodes(30, seed);
            (0..writers).for_each(|node| set(&mut sim, 29 - node, &format!("key/{node}")));
            (0..30).for_each(|node| sim.set_seeds(node, layout(node)));
            assert_eq!(
                sim.run_until(DELAY - SECOND / 100, |sim| (0..30).any(|node| is_ready(sim, node))),
                None
            );
            let time = time_to_ready(&mut sim, 0..30, writers);
            assert!(time < SECOND, "layout {seed}: {time:?}");
        }
    }
}

#[test]
fn founder_fetches_keys_that_anti_entropy_has_not_brought() {
    let mut sim = nodes(4, 1);
    (0..4).for_each(|node| sim.set_seeds(node, [0]));
    sim.run_for(DELAY - SECOND / 1_000);
    for node in 1..4 {
        let key = format!("large/{node}");
        let value = vec![0; 500_000];
        sim.command(node, |node, now| {
            node.set_key(now, Scope::Shared, key.as_bytes(), &value, None)
        })
        .unwrap();
    }
    time_to_ready(&mut sim, 0..4, 3);
}

#[test]
fn chain_of_seeds_waits_for_the_cluster() {
    for seed in 0..24 {
        let latency = Latency::Constant(Duration::from_millis(1 + seed % 4 * 50));
        let config = SimConfig::new(seed).network(Network { latency, ..Network::lan() });
        let mut sim = Sim::cluster(4, config, &Config::lan());
        set(&mut sim, 0, "limit");
        sim.bootstrap(0);
        sim.apply(&Fault::Partition(vec![0]));
        sim.schedule(20 * SECOND * (seed % 3) as u32, Fault::Heal);
        (1..4).for_each(|node| sim.set_seeds(node, [node - 1]));
        time_to_ready(&mut sim, 1..4, 1);
    }
}

#[test]
fn unresolved_seed_of_any_member_blocks_founding() {
    let mut sim = nodes(4, 1);
    set(&mut sim, 0, "limit");
    sim.command(3, |node, _| node.expect_seeds(true));
    (1..4).for_each(|node| sim.set_seeds(node, [1]));
    assert_all_wait(&mut sim, 1..4);
    let cause = SearchCause::WaitingMember(sim.id(3));
    assert_eq!(sim.node(1).readiness(), Readiness::Searching(cause));
    sim.join(3, [0]);
    time_to_ready(&mut sim, 1..4, 1);
}

#[test]
fn dead_seed_blocks_founding_until_any_node_is_bootstrapped() {
    let mut sim = nodes(4, 1);
    sim.crash(0);
    set(&mut sim, 1, "limit");
    (1..4).for_each(|node| sim.set_seeds(node, [0, 1]));
    assert_all_wait(&mut sim, 1..4);
    assert_eq!(sim.node(3).readiness(), Readiness::Searching(SearchCause::SilentSeeds));
    assert_eq!(sim.node(3).awaited_seeds(), [0]);
    sim.bootstrap(3);
    assert!(time_to_ready(&mut sim, 1..4, 1) < SECOND);
}

#[test]
fn bootstrap_overrides_a_member_that_is_out_of_reach() {
    let mut sim = nodes(3, 1);
    (0..3).for_each(|node| sim.set_seeds(node, [1]));
    sim.cut(|from, to| from + to == 2 && from != to);
    assert_all_wait(&mut sim, 0..3);
    assert_eq!(sim.node(0).readiness(), Readiness::Searching(SearchCause::Member(sim.id(2))));
    sim.bootstrap(0);
    assert!(time_to_ready(&mut sim, 0..3, 0) < 2 * DELAY);
}

#[test]
fn delay_counts_from_the_last_seed() {
    let mut sim = nodes(3, 1);
    sim.crash(2);
    sim.set_seeds(2, []);
    (0..2).for_each(|node| sim.set_seeds(node, 0..3));
    assert_all_wait(&mut sim, 0..2);
    sim.restart(2);
    sim.set_seeds(2, [0]);
    let time = time_to_ready(&mut sim, 0..3, 0);
    assert!((DELAY..DELAY + SECOND).contains(&time), "{time:?}");
}

#[test]
fn seed_that_stops_before_founding_is_silent_again() {
    for (uses_join, fault) in
        [(false, Fault::Leave(1)), (true, Fault::Leave(1)), (true, Fault::Crash(1))]
    {
        let mut sim = nodes(4, 1);
        sim.crash(0);
        sim.set_seeds(1, [0]);
        for node in 2..4 {
            if uses_join {
                sim.join(node, [1]);
            } else {
                sim.set_seeds(node, [1]);
            }
        }
        sim.run_for(SECOND);
        sim.apply(&fault);
        assert_all_wait(&mut sim, 2..4);
    }
}

#[test]
fn dead_newcomer_does_not_block_founding_even_with_the_lowest_id() {
    for dead in [0, 3] {
        let mut sim = nodes(4, 1);
        (0..4).for_each(|node| sim.set_seeds(node, [1]));
        sim.run_for(SECOND);
        sim.crash(dead);
        assert!(time_to_ready(&mut sim, 1..3, 0) < 3 * DELAY);
    }
}

#[test]
fn dead_newcomer_does_not_block_founding_as_a_saved_peer() {
    let mut sim = nodes(4, 1);
    (0..4).for_each(|node| sim.set_seeds(node, [0]));
    sim.run_for(SECOND / 2);
    sim.leave(3);
    sim.run_for(SECOND);
    sim.crash(1);
    sim.set_seeds(1, [0, 2, 3]);
    sim.restart(1);
    sim.command(1, |node, _| node.set_hints([2, 3]));
    assert!(time_to_ready(&mut sim, 0..3, 0) < DELAY);
}

#[test]
fn newcomer_that_keeps_restarting_does_not_block_founding() {
    let mut sim = nodes(3, 1);
    (0..3).for_each(|node| sim.set_seeds(node, [0]));
    (1..30).for_each(|turn| sim.schedule(3 * SECOND * turn, Fault::Restart(2)));
    assert!(time_to_ready(&mut sim, 0..2, 0) < DELAY + SECOND);
}

/// Returns the time until the only seed of a cluster is ready, after a restart without its keys.
fn time_of_emptied_seed(config: &Config, members: usize, seed: u64, absence: Duration) -> Duration {
    let mut sim = Sim::cluster(members, SimConfig::new(seed), config);
    (0..members).for_each(|node| sim.set_seeds(node, [0]));
    sim.bootstrap(0);
    set(&mut sim, 0, "limit");
    sim.run_for(LONG + seed as u32 * SECOND / 7);
    sim.apply(&if seed.is_multiple_of(2) { Fault::Crash(0) } else { Fault::Leave(0) });
    sim.run_for(absence);
    sim.crash(0);
    sim.restart(0);
    time_to_ready(&mut sim, 0..1, 1)
}

#[test]
fn cluster_finds_its_emptied_seed_within_the_delay_in_each_preset() {
    for config in [Config::lan(), Config::wan(), Config::local()] {
        for (seed, members) in (0..).zip([2, 2, 3, 3, 5, 5, 30, 30]) {
            for absence in [Duration::ZERO, SECOND, 3 * LONG] {
                let time = time_of_emptied_seed(&config, members, seed, absence);
                assert!(time < config.join.timeout / 2, "{members} members, {absence:?}: {time:?}");
            }
        }
    }
}

#[test]
fn members_call_the_seed_of_their_join_if_they_have_no_other() {
    for seed in 0..8 {
        let mut sim = Sim::formed_cluster(3, SimConfig::new(seed), &Config::lan());
        set(&mut sim, 0, "limit");
        sim.run_for(SECOND);
        sim.leave(0);
        sim.run_for(LONG);
        sim.crash(0);
        sim.restart(0);
        assert!(time_to_ready(&mut sim, 0..1, 1) < DELAY / 2);
    }
}

#[test]
fn members_with_a_healthy_seed_call_one_that_names_nobody() {
    for seed in 0..16 {
        let mut sim = nodes(3, seed);
        (1..3).for_each(|node| sim.set_seeds(node, 0..3));
        sim.bootstrap(0);
        set(&mut sim, 0, "limit");
        sim.run_for(DELAY);
        sim.crash(0);
        sim.run_for(LONG + seed as u32 * SECOND);
        sim.restart(0);
        assert!(time_to_ready(&mut sim, 0..1, 1) < DELAY / 2, "{seed}");
    }
}

#[test]
fn members_call_a_seed_that_they_no_longer_list_or_never_have() {
    for are_restarted in [false, true] {
        let mut sim = nodes(3, 1);
        (1..3).for_each(|node| sim.set_seeds(node, 0..3));
        sim.bootstrap(0);
        set(&mut sim, 0, "limit");
        sim.run_for(DELAY);
        sim.crash(0);
        sim.run_for(Config::lan().members.retention + LONG);
        for node in (1..3).filter(|_| are_restarted) {
            sim.restart(node);
            time_to_ready(&mut sim, node..node + 1, 1);
            sim.run_for(LONG);
        }
        sim.restart(0);
        assert!(time_to_ready(&mut sim, 0..1, 1) < DELAY / 2, "{are_restarted}");
    }
}

#[test]
fn seeds_that_are_gone_for_good_do_not_crowd_out_the_calls_to_another() {
    for phase in 0..16 {
        let mut sim = nodes(17, 1);
        (2..17).for_each(|node| sim.crash(node));
        sim.set_seeds(1, 0..17);
        sim.bootstrap(0);
        set(&mut sim, 0, "limit");
        time_to_ready(&mut sim, 1..2, 1);
        sim.crash(0);
        sim.run_for(LONG + phase * SECOND);
        sim.restart(0);
        assert!(time_to_ready(&mut sim, 0..1, 1) < DELAY / 2, "{phase}");
    }
}

#[test]
fn first_calls_of_the_members_go_to_different_seeds() {
    for lost in 0..2 {
        let mut sim = nodes(60, 1);
        (0..2).for_each(|node| sim.crash(node));
        (2..60).for_each(|node| sim.set_seeds(node, [2]));
        time_to_ready(&mut sim, 2..60, 0);
        sim.restart(lost);
        (2..60).for_each(|node| sim.set_seeds(node, 0..3));
        let is_found = |sim: &Sim| sim.node(lost).live_peer_count() > 0;
        sim.run_until(DELAY / 2, is_found).unwrap();
        assert!((2..60).all(|node| sim.node(node).seed_calls() <= 1), "{lost}");
    }
}

#[test]
fn members_with_a_healthy_seed_resolve_a_name_that_has_no_address() {
    let mut sim = nodes(2, 1);
    (0..2).for_each(|node| sim.set_seeds(node, [0]));
    time_to_ready(&mut sim, 0..2, 0);
    sim.command(1, |node, _| node.expect_seeds(true));
    sim.run_for(DELAY);
    assert!((4..=5).contains(&sim.node(1).seed_calls()));
}

#[test]
fn members_do_not_call_hints() {
    let mut sim = nodes(3, 1);
    sim.crash(2);
    let hint = sim.address(2);
    for node in 0..2 {
        sim.command(node, |node, _| node.set_hints([hint]));
        sim.set_seeds(node, 0..3);
    }
    time_to_ready(&mut sim, 0..2, 0);
    sim.run_for(LONG);
    assert_eq!([0, 1].map(|node| sim.node(node).seed_calls()), [0, 0]);
}

#[test]
fn late_name_restarts_the_delay() {
    let mut sim = nodes(1, 1);
    sim.command(0, |node, _| node.expect_seeds(true));
    sim.run_for(DELAY - SECOND);
    sim.set_seeds(0, [0]);
    sim.command(0, |node, _| node.expect_seeds(false));
    assert!(time_to_ready(&mut sim, 0..1, 0) >= DELAY);
}

#[test]
fn readiness_without_seeds_does_not_count_as_a_restart() {
    let mut sim = nodes(3, 1);
    sim.crash(2);
    time_to_ready(&mut sim, 0..2, 0);
    (0..2).for_each(|node| sim.set_seeds(node, 0..3));
    assert_all_wait(&mut sim, 0..2);
}

#[test]
fn pause_does_not_use_up_the_delay() {
    let mut sim = nodes(1, 1);
    sim.run_for(SECOND);
    sim.pause(0);
    sim.run_for(LONG);
    sim.resume(0);
    assert!(time_to_ready(&mut sim, 0..1, 0) > DELAY / 2);
}

#[test]
fn only_a_few_members_of_a_large_cluster_call_a_dead_seed() {
    let mut sim = nodes(100, 1);
    (0..100).for_each(|node| sim.set_seeds(node, [0]));
    sim.run_for(2 * DELAY);
    let calls = |sim: &Sim| (1..100).map(|node| sim.node(node).seed_calls()).sum::<u32>();
    assert_eq!(calls(&sim), 0);
    sim.crash(0);
    sim.run_for(60 * SECOND);
    assert!((6 * 60..10 * 60).contains(&calls(&sim)), "{}", calls(&sim));
}

#[test]
fn large_group_shares_its_retries_but_reaches_each_dead_seed_within_the_delay() {
    let mut sim = nodes(82, 1);
    (0..2).for_each(|node| sim.crash(node));
    (2..82).for_each(|node| sim.set_seeds(node, 0..3));
    sim.run_for(2 * DELAY);
    let retries = Arc::new(Mutex::new(Vec::new()));
    let recorded = Arc::clone(&retries);
    sim.tap(move |packet| {
        if packet.place == Place::NobodyThere {
            recorded.lock().unwrap().push(packet.node);
        }
    });
    for _ in 0..10 {
        sim.run_for(DELAY - SECOND);
        let retries = std::mem::take(&mut *retries.lock().unwrap());
        assert!(retries.len() < 64 && retries.contains(&0) && retries.contains(&1), "{retries:?}");
    }
}

#[test]
fn one_seed_polls_the_others_after_a_full_restart() {
    for without_files in [0, 2] {
        let mut sim = nodes(60, 1);
        for node in 0..60 {
            sim.set_seeds(node, 0..60);
        }
        for node in without_files..60 {
            sim.command(node, |node, now| node.restore_readiness(now, false));
        }
        let first_contacts = 60 * 59;
        assert!(time_to_ready(&mut sim, 0..60, 0) < DELAY);
        let joins = (0..60).map(|node| sim.node(node).stats().sent.join.join);
        let polls = joins.sum::<u64>() - first_contacts;
        assert!(polls < 60 * 15, "{polls}");
    }
}

/// Returns five nodes with the seeds 0 to 2 and a key each, as after a restart from files. Only `running` are up.
fn restarted(running: &[usize]) -> Sim {
    let mut sim = nodes(5, 1);
    (0..5).filter(|node| !running.contains(node)).for_each(|node| sim.crash(node));
    for &node in running {
        set(&mut sim, node, &format!("key/{node}"));
        sim.command(node, |node, _| node.set_hints([3, 4]));
        sim.set_seeds(node, 0..5);
        sim.command(node, |node, now| node.restore_readiness(now, false));
    }
    sim
}

#[test]
fn full_restart_needs_no_delay() {
    assert!(time_to_ready(&mut restarted(&[0, 1, 2, 3, 4]), 0..5, 5) < 2 * SECOND);
}

#[test]
fn restart_needs_a_majority_of_the_seeds_and_waits_for_saved_peers_for_a_while() {
    let time = time_to_ready(&mut restarted(&[1, 2, 3]), 1..4, 3);
    assert!((2 * DELAY..2 * DELAY + SECOND).contains(&time), "{time:?}");
    assert_all_wait(&mut restarted(&[2, 3, 4]), 2..5);
}

#[test]
fn restarted_own_seed_waits_for_its_saved_peers_unless_it_was_the_last() {
    for was_last in [false, true] {
        let mut sim = nodes(2, 1);
        sim.crash(1);
        sim.command(0, |node, _| node.set_hints([1]));
        sim.set_seeds(0, 0..2);
        sim.command(0, |node, now| node.restore_readiness(now, was_last));
        assert_eq!(is_ready(&sim, 0), was_last);
        sim.run_for(LONG);
        assert_eq!(is_ready(&sim, 0), was_last);
    }
}

#[test]
fn readiness_ends_only_if_a_node_without_seeds_gets_one_before_its_first_peer() {
    let mut sim = nodes(5, 1);
    sim.crash(4);
    sim.set_seeds(1, [1]);
    sim.set_seeds(3, [2]);
    time_to_ready(&mut sim, 0..4, 0);
    (0..4).for_each(|node| _ = sim.join(node, [4]));
    sim.run_for(LONG);
    assert_eq!([0, 1, 2, 3].map(|node| is_ready(&sim, node)), [false, true, true, true]);
    sim.command(0, |node, _| node.forget_seed(4));
    assert!(is_ready(&sim, 0));
}

#[test]
fn default_of_a_wrongly_founded_cluster_loses_to_values_and_removals() {
    let mut sim = nodes(2, 1);
    ["kept", "removed", "forgotten"].into_iter().for_each(|key| set(&mut sim, 0, key));
    let remove = |sim: &mut Sim, key: &[u8]| {
        sim.command(0, |node, now| node.remove_key(now, Scope::Shared, key))
    };
    remove(&mut sim, b"forgotten").unwrap();
    sim.run_for(Config::lan().keys.grace + LONG);
    remove(&mut sim, b"removed").unwrap();
    let keys = ["kept", "removed", "forgotten", "new"];
    let set_defaults = |sim: &mut Sim| {
        keys.map(|key| {
            sim.command(1, |node, now| node.set_default(now, key.as_bytes(), b"0")).unwrap()
        })
    };
    let values = |sim: &mut Sim| {
        sim.run_for(LONG);
        sim.assert_converged();
        keys.map(|key| sim.node(0).keys().get_shared(key.as_bytes()).map(|it| it.value[0]))
    };
    assert_eq!(set_defaults(&mut sim), [true; 4]);
    sim.join(1, [0]);
    assert_eq!(values(&mut sim), [Some(b'1'), None, None, Some(b'0')]);
    // The node now knows of the removals.
    assert_eq!(set_defaults(&mut sim), [false, true, true, false]);
    assert_eq!(values(&mut sim), [Some(b'1'), Some(b'0'), Some(b'0'), Some(b'0')]);
}

#[test]
fn default_follows_an_expiry_but_not_the_write_right_after_a_removal() {
    let mut sim = Sim::formed_cluster(2, SimConfig::new(1), &Config::lan());
    sim.command(0, |node, now| node.set_key(now, Scope::Shared, b"expired", b"1", Some(SECOND)))
        .unwrap();
    set(&mut sim, 0, "raced");
    sim.command(0, |node, now| node.remove_key(now, Scope::Shared, b"raced")).unwrap();
    sim.run_for(DELAY);
    set(&mut sim, 0, "raced");
    for key in [&b"expired"[..], b"raced"] {
        assert_eq!(sim.command(1, |node, now| node.set_default(now, key, b"0")), Ok(true));
    }
    sim.run_for(LONG);
    sim.assert_converged();
    let value = |key: &[u8]| sim.node(0).keys().get_shared(key).unwrap().value;
    assert_eq!([value(b"expired"), value(b"raced")], [b"0", b"1"]);
}
