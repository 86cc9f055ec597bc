//! A newcomer is ready once a ready member has confirmed its keys, and that member's history has arrived.

use std::ops::Range;
use std::time::Duration;

use gossip_core::{Config, Readiness, Scope, SearchCause};
use gossip_sim::{Fault, Link, SharedLink, Sim, SimConfig, local};

const SECOND: Duration = Duration::from_secs(1);
const MILLI: Duration = Duration::from_millis(1);

/// An established cluster, and a site of nodes that have not joined, behind one link.
struct Sites {
    sim: Sim,
    newcomers: Range<usize>,
    keys: usize,
}

impl Sites {
    fn new(seed: u64, established: usize, newcomers: usize, mbit: f64) -> Self {
        let newcomers = established..established + newcomers;
        let mut sim = Sim::new(SimConfig::new(seed));
        for node in 0..newcomers.end {
            let zone = ("zone", if node < established { "east" } else { "west" });
            sim.add(local(node).tags(seed.is_multiple_of(2).then_some(zone)), Config::lan());
        }
        let is_remote = move |from, to| (from < established) != (to < established);
        sim.set_distances(move |from, to| 40 * MILLI * u32::from(is_remote(from, to)));
        let link = SharedLink::between(0..established, newcomers.clone());
        sim.set_shared_link(&link, Some(Link::mbit(mbit)));
        (0..established).for_each(|node| sim.set_seeds(node, [0]));
        sim.bootstrap(0);
        sim.run_for(5 * SECOND);
        Self { sim, newcomers, keys: 0 }
    }

    fn with_keys(mut self, keys: usize, len: usize) -> Self {
        (0..keys).for_each(|key| set(&mut self.sim, &format!("key/{key}"), &vec![0; len]));
        self.sim.run_for(10 * SECOND);
        Self { keys, ..self }
    }

    fn join(&mut self, seeds: Range<usize>) {
        self.newcomers.clone().for_each(|node| _ = self.sim.join(node, seeds.clone()));
    }

    fn forget_seed(&mut self, seed: u32) {
        self.newcomers
            .clone()
            .for_each(|node| self.sim.command(node, |node, _| node.forget_seed(seed)));
    }

    fn cut_link(&mut self) {
        self.sim.apply(&Fault::Partition(self.newcomers.clone().collect()));
    }

    /// Returns the time until all newcomers are ready. Each must have all keys from the moment that it is.
    #[track_caller]
    fn run_until_ready(&mut self, limit: Duration) -> Option<Duration> {
        self.sim.run_until(limit, |sim| {
            let ready = self.newcomers.clone().filter(|&node| is_ready(sim, node));
            let check = |node: &usize| {
                assert_eq!(
                    sim.node(*node).keys().with_prefix(b"key/").count(),
                    self.keys,
                    "{node}"
                );
            };
            ready.inspect(check).count() == self.newcomers.len()
        })
    }

    #[track_caller]
    fn assert_none_is_ready_for(&mut self, time: Duration) {
        let is_any_ready = |sim: &Sim| self.newcomers.clone().any(|node| is_ready(sim, node));
        assert_eq!(self.sim.run_until(time, is_any_ready), None);
    }
}

fn is_ready(sim: &Sim, node: usize) -> bool {
    sim.node(node).readiness() == Readiness::Ready
}

fn set(sim: &mut Sim, key: &str, value: &[u8]) {
    sim.command(0, |node, now| node.set_key(now, Scope::Shared, key.as_bytes(), value, None))
        .unwrap();
}

fn remove(sim: &mut Sim, key: &str) {
    sim.command(0, |node, now| node.remove_key(now, Scope::Shared, key.as_bytes())).unwrap();
}

#[test]
fn newcomers_find_another_member_if_their_seed_stops() {
    for (seed, fault) in (0..)
        .zip([Fault::Leave(1), Fault::Crash(1), Fault::Restart(1)].iter().flat_map(|it| [it, it]))
    {
        let mut sites = Sites::new(seed, 3, 8, 10.0).with_keys(100, 15_000);
        sites.join(1..2);
        sites.sim.run_for(500 * MILLI);
        sites.sim.apply(fault);
        if matches!(fault, Fault::Restart(_)) {
            sites.sim.join(1, [0]);
        }
        sites.run_until_ready(90 * SECOND).unwrap();
    }
}

#[test]
fn newcomers_and_their_joiners_are_not_ready_during_an_outage() {
    for seed in 0..2 {
        let mut sites = Sites::new(seed, 3, 6, 10.0).with_keys(100, 15_000);
        sites.sim.command(8, |node, _| node.expect_seeds(true));
        (3..8).for_each(|node| _ = sites.sim.join(node, 0..3));
        sites.sim.run_for(500 * MILLI);
        sites.cut_link();
        sites.assert_none_is_ready_for(20 * SECOND);
        sites.sim.join(8, [3]);
        sites.sim.command(8, |node, _| node.expect_seeds(false));
        sites.assert_none_is_ready_for(40 * SECOND);
        sites.sim.heal();
        sites.run_until_ready(90 * SECOND).unwrap();
    }
}

#[test]
fn dead_source_blocks_readiness_until_it_is_forgotten() {
    let mut sites = Sites::new(1, 1, 4, 10.0).with_keys(100, 15_000);
    sites.join(0..1);
    sites.sim.run_for(500 * MILLI);
    sites.sim.crash(0);
    sites.assert_none_is_ready_for(60 * SECOND);
    let source = sites.sim.id(0);
    assert_eq!(
        sites.sim.node(1).readiness(),
        Readiness::Searching(SearchCause::DeadSource(source))
    );
    sites.sim.command(1, |node, now| node.forget(now, source)).unwrap();
    sites.assert_none_is_ready_for(20 * SECOND);
    // It was their seed too.
    sites.forget_seed(0);
    sites.sim.run_until(20 * SECOND, |sim| (1..5).all(|node| is_ready(sim, node))).unwrap();
}

#[test]
fn bootstrap_during_a_transfer_does_not_override_a_later_death_of_the_source() {
    let mut sites = Sites::new(1, 1, 2, 10.0).with_keys(100, 15_000);
    sites.join(0..1);
    sites.sim.run_for(500 * MILLI);
    sites.sim.bootstrap(1);
    sites.sim.crash(0);
    sites.assert_none_is_ready_for(60 * SECOND);
    sites.sim.bootstrap(1);
    sites.sim.run_until(10 * SECOND, |sim| is_ready(sim, 1)).unwrap();
}

#[test]
fn newcomers_take_over_from_a_source_that_leaves() {
    let mut sites = Sites::new(1, 1, 4, 10.0).with_keys(100, 15_000);
    sites.join(0..1);
    sites.sim.run_for(500 * MILLI);
    sites.sim.leave(0);
    sites.forget_seed(0);
    sites.sim.run_until(20 * SECOND, |sim| (1..5).all(|node| is_ready(sim, node))).unwrap();
}

#[test]
fn slow_link_does_not_make_newcomers_vouch_for_each_other() {
    for seed in 0..2 {
        let mut sites = Sites::new(seed, 3, 4, 0.25).with_keys(500, 1_000);
        sites.join(0..3);
        sites.run_until_ready(300 * SECOND).unwrap();
    }
}

#[test]
fn node_whose_welcome_is_lost_does_not_pose_as_established() {
    for uses_join in [false, true] {
        let mut sites = Sites::new(1, 3, 5, 10.0).with_keys(100, 15_000);
        // The welcome is lost, and the seed then introduces itself by a ping.
        sites.sim.apply(&Fault::OneWay { from: vec![0], to: vec![3] });
        if uses_join {
            sites.sim.join(3, [0]);
        } else {
            sites.sim.set_seeds(3, [0]);
        }
        sites.sim.run_for(60 * MILLI);
        sites.sim.heal();
        sites.sim.run_until(SECOND, |sim| sim.knows(3, 0)).unwrap();
        (4..8).for_each(|node| _ = sites.sim.join(node, [3]));
        sites.run_until_ready(60 * SECOND).unwrap();
    }
}

#[test]
fn large_site_waits_for_the_end_of_its_chain_of_seeds() {
    let mut sites = Sites::new(1, 1, 60, 100.0).with_keys(10, 100);
    sites.cut_link();
    sites.sim.join(1, [0]);
    sites.sim.join(2, [1]);
    (3..61).for_each(|node| _ = sites.sim.join(node, [2]));
    sites.assert_none_is_ready_for(60 * SECOND);
    sites.sim.heal();
    sites.run_until_ready(20 * SECOND).unwrap();
}

/// Returns three members that have removed many keys long ago, and one newcomer. Member 2 has crashed with the first
/// 500 keys in its file.
fn after_removals(removals: usize) -> Sites {
    let mut sites = Sites::new(1, 3, 1, 100.0).with_keys(1, 1);
    let sim = &mut sites.sim;
    for batch in 0..removals / 500 {
        let keys = Vec::from_iter((0..500).map(|key| format!("job/{batch}/{key}")));
        keys.iter().for_each(|key| set(sim, key, b"1"));
        if batch == 0 {
            sim.keep_keys_files();
            sim.run_for(20 * SECOND);
            sim.crash(2);
        }
        keys.iter().for_each(|key| remove(sim, key));
    }
    sim.run_for(Config::lan().keys.grace + 100 * SECOND);
    sites
}

/// Replaces the old members with the newcomer, and lets the member with the old keys file return.
#[track_caller]
fn assert_removed_keys_stay_removed(sim: &mut Sim) {
    (0..2).for_each(|node| sim.crash(node));
    sim.restart(2);
    sim.join(2, [3]);
    sim.run_for(60 * SECOND);
    assert_eq!(sim.node(3).keys().with_prefix(b"job/").count(), 0);
}

#[test]
fn long_history_arrives_within_three_seconds_and_before_a_barrier_passes() {
    let Sites { mut sim, .. } = after_removals(15_000);
    sim.join(3, [0]);
    sim.run_for(100 * MILLI);
    let barrier = sim.command(3, |node, now| node.keys_barrier(now));
    sim.run_until(2_900 * MILLI, |sim| sim.node(3).keys().has_passed(barrier)).unwrap();
    assert!(is_ready(&sim, 3));
    assert_removed_keys_stay_removed(&mut sim);
}

#[test]
fn history_arrives_by_lossy_datagrams_if_streams_fail() {
    let mut sites = after_removals(5_000);
    sites.sim.apply(&Fault::RejectRequests(vec![0, 1, 3]));
    sites.sim.set_node_loss(3, 0.25, 0.25);
    sites.join(0..1);
    sites.run_until_ready(150 * SECOND).unwrap();
    sites.sim.set_node_loss(3, 0.0, 0.0);
    assert_removed_keys_stay_removed(&mut sites.sim);
}

#[test]
fn history_above_the_limits_of_a_newcomer_does_not_block_it() {
    let Sites { mut sim, .. } = after_removals(5_000);
    let small = sim.add(local(4), Config::lan().with(|config| config.keys.max = 100));
    sim.join(small, [0]);
    sim.run_until(10 * SECOND, |sim| is_ready(sim, small)).unwrap();
}

#[test]
fn newcomer_that_cannot_reach_the_source_follows_one_that_can() {
    let mut sites = Sites::new(1, 1, 4, 0.5).with_keys(100, 15_000);
    sites.sim.cut(|from, to| from + to == 4 && from.min(to) == 0);
    (1..4).for_each(|node| _ = sites.sim.join(node, [0]));
    sites.sim.join(4, [1]);
    assert!(sites.run_until_ready(200 * SECOND).unwrap() > 20 * SECOND);
}

#[test]
fn saved_peer_that_is_a_newcomer_does_not_end_the_wait_for_a_seed() {
    let mut sites = Sites::new(1, 1, 2, 10.0).with_keys(10, 100);
    sites.cut_link();
    sites.sim.command(1, |node, _| node.set_hints([2]));
    sites.sim.join(1, [0, 2]);
    sites.sim.join(2, [1]);
    sites.assert_none_is_ready_for(60 * SECOND);
    sites.sim.heal();
    sites.run_until_ready(20 * SECOND).unwrap();
}

#[test]
fn saved_peer_that_is_a_newcomer_does_not_end_the_wait_for_an_unresolved_seed() {
    let mut sites = Sites::new(1, 1, 2, 10.0).with_keys(10, 100);
    sites.sim.command(1, |node, _| node.set_hints([2]));
    sites.sim.command(1, |node, _| node.expect_seeds(true));
    sites.sim.join(1, [2]);
    sites.sim.join(2, [1]);
    sites.assert_none_is_ready_for(60 * SECOND);
    sites.sim.join(1, [0]);
    sites.run_until_ready(20 * SECOND).unwrap();
}

#[test]
fn node_that_joins_only_through_saved_peers_does_not_pose_as_established() {
    let mut sites = Sites::new(1, 1, 2, 10.0).with_keys(10, 100);
    sites.cut_link();
    sites.sim.restart(1);
    sites.sim.command(1, |node, _| node.set_hints([0]));
    sites.sim.join(1, [0]);
    sites.sim.join(2, [1]);
    sites.assert_none_is_ready_for(10 * SECOND);
    sites.sim.heal();
    sites.run_until_ready(20 * SECOND).unwrap();
}

#[test]
fn ready_member_without_keys_replaces_a_dead_source() {
    let mut sites = Sites::new(1, 2, 2, 1.0);
    sites.sim.cut(|from, to| from == 1 || to == 1);
    set(&mut sites.sim, "large", &vec![0; 800_000]);
    sites.join(0..1);
    sites.sim.run_for(500 * MILLI);
    sites.sim.crash(0);
    sites.sim.heal();
    sites.run_until_ready(30 * SECOND).unwrap();
}

/// Returns the longest time in which newcomers join 30 members that hold keys, and change a tag each second.
fn slowest_join(seed: u64, seeds: &[usize]) -> Duration {
    let mut sim = Sim::formed_cluster(31, SimConfig::new(seed), &Config::lan());
    (0..100).for_each(|key| set(&mut sim, &format!("key/{key}"), &[0; 100]));
    sim.crash(30);
    sim.run_for(20 * SECOND);
    let mut turn = 0;
    let mut change_tag = |sim: &mut Sim| {
        turn += 1;
        let load = turn.to_string();
        sim.command(turn % 30, |node, now| node.set_tag(now, "load", &load)).unwrap();
        sim.run_for(SECOND / 30);
    };
    (0..100).for_each(|_| change_tag(&mut sim));
    let mut join = |index| {
        let newcomer = sim.add(local(index), Config::lan());
        sim.set_seeds(newcomer, seeds.iter().copied());
        let ticks = (1..1_000).find(|_| {
            change_tag(&mut sim);
            is_ready(&sim, newcomer)
        });
        assert_eq!(sim.node(newcomer).live_peer_count(), index - 1);
        assert_eq!(sim.node(newcomer).keys().iter().count(), 100);
        SECOND * ticks.unwrap() / 30
    };
    (31..36).map(&mut join).max().unwrap()
}

#[test]
fn join_takes_under_a_second_despite_a_dead_seed_and_changing_tags() {
    for seed in 0..4 {
        let time = slowest_join(seed, &[30, 0]);
        assert!(time < SECOND, "{seed}: {time:?}");
    }
}
