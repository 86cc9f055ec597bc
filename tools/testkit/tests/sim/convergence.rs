//! Barriers, key convergence, handover and removal histories under continuous writes.

use std::collections::VecDeque;
use std::time::Duration;

use gossip_core::{Config, Event, KeyEvent, NodeId, Scope};
use gossip_sim::{Access, Fault, Link, Network, Sim, SimConfig, local};

fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

fn cluster(seed: u64, nodes: usize, config: &Config) -> Sim {
    let mut sim = Sim::formed_cluster(nodes, SimConfig::new(seed), config);
    sim.run_for(ms(12_000));
    sim
}

fn set(sim: &mut Sim, node: usize, key: &str, value: &[u8]) {
    sim.command(node, |node, now| node.set_key(now, Scope::Shared, key.as_bytes(), value, None))
        .unwrap();
}

fn has(sim: &Sim, node: usize, key: &str) -> bool {
    sim.node(node).keys().get_shared(key.as_bytes()).is_some()
}

fn add(sim: &mut Sim, seed: usize) -> usize {
    let node = sim.add(local(sim.len()), sim.node(seed).config().clone());
    sim.join(node, [seed]);
    node
}

/// Members that take turns to increment a node-owned key and a shared key each.
struct Writers {
    nodes: VecDeque<usize>,
    pause: Duration,
    count: u64,
}

impl Writers {
    fn new(nodes: impl IntoIterator<Item = usize>, pause: Duration) -> Self {
        Self { nodes: nodes.into_iter().collect(), pause, count: 0 }
    }

    /// Writes until a condition holds, and returns how long that took.
    fn until(
        &mut self,
        sim: &mut Sim,
        limit: Duration,
        done: impl Fn(&Sim) -> bool,
    ) -> Option<Duration> {
        let begin = sim.now();
        while sim.now() < begin + limit {
            self.count += 1;
            let writer = self.nodes[self.count as usize / 2 % self.nodes.len()];
            let count = self.count;
            let scope = if count.is_multiple_of(2) { Scope::Own } else { Scope::Shared };
            let key = format!("counter {writer}");
            sim.command(writer, |node, now| {
                node.set_key(now, scope, key.as_bytes(), &count.to_le_bytes(), None).unwrap();
            });
            if sim.run_until(self.pause, &done).is_some() {
                return Some(sim.now().saturating_duration_since(begin));
            }
        }
        None
    }

    fn run_for(&mut self, sim: &mut Sim, time: Duration) {
        self.until(sim, time, |_| false);
    }

    fn pass_barrier(&mut self, sim: &mut Sim, node: usize, limit: Duration) {
        let barrier = sim.command(node, |node, now| node.keys_barrier(now));
        let passed = self.until(sim, limit, |sim| sim.node(node).keys().has_passed(barrier));
        assert!(passed.is_some(), "node {node} has not passed after {limit:?}");
    }
}

#[test]
fn barrier_passes_within_two_seconds_at_a_hundred_writes_a_second() {
    let mut sim = cluster(1, 20, &Config::lan());
    sim.apply(&Fault::Loss(0.01));
    let mut writers = Writers::new(0..20, ms(10));
    writers.run_for(&mut sim, ms(2_000));
    for node in 0..20 {
        let key = format!("limit {node}");
        set(&mut sim, node, &key, b"100");
        writers.pass_barrier(&mut sim, node, ms(2_000));
        assert!((0..20).filter(|&node| has(&sim, node, &key)).count() > 3);
    }
}

#[test]
fn barrier_syncs_missed_updates_despite_busy_writers() {
    for seed in 0..8_u64 {
        let config = Config::lan().with(|config| config.requests.enabled = seed.is_multiple_of(2));
        let network = Network { duplicate: 0.05, reorder: 0.05, ..Network::lan() };
        let mut sim =
            Sim::formed_cluster(4, SimConfig { network, ..SimConfig::new(seed) }, &config);
        sim.run_for(ms(5_000));
        let mut writers = Writers::new(0..4, ms(1));
        sim.apply(&Fault::Partition(vec![0]));
        let large = if config.requests.enabled { 3_000 } else { 1_000 };
        let keys: Vec<String> = (0..400).map(|key| format!("key {key}")).collect();
        for (index, key) in keys.iter().enumerate() {
            set(&mut sim, index % 4, key, &vec![7; if index % 99 == 0 { large } else { 9 }]);
        }
        writers.run_for(&mut sim, ms(900));
        sim.heal();
        sim.apply(&Fault::Loss(0.05));
        writers.pass_barrier(&mut sim, 0, ms(20_000));
        assert!(keys.iter().all(|key| has(&sim, 0, key)), "seed {seed}");
        let mut own = keys.iter().step_by(4);
        assert!(own.all(|key| (1..4).all(|node| has(&sim, node, key))), "seed {seed}");
    }
}

#[test]
fn barrier_passes_behind_a_nat() {
    let mut sim = cluster(1, 4, &Config::lan());
    (0..200).for_each(|key| set(&mut sim, 1, &format!("key {key}"), b"1"));
    sim.apply(&Fault::Translate { node: 0, source: 99 });
    let mut writers = Writers::new(1..4, ms(2));
    writers.run_for(&mut sim, ms(2_000));
    writers.pass_barrier(&mut sim, 0, ms(10_000));
}

#[test]
fn barrier_skips_an_unreachable_live_peer() {
    let mut sim = cluster(1, 4, &Config::lan());
    sim.apply(&Fault::OneWay { from: vec![0], to: vec![3] });
    let mut writers = Writers::new(1..3, ms(10));
    writers.pass_barrier(&mut sim, 0, ms(6_000));
    let is_behind = |sim: &Sim| !sim.node(0).keys().is_caught_up();
    assert_eq!(writers.until(&mut sim, ms(30_000), is_behind), None);
}

#[test]
fn push_barrier_waits_for_one_peer_beside_a_crashed_one_and_a_waiting_barrier() {
    let mut sim = cluster(1, 3, &Config::lan());
    sim.crash(2);
    let two_way = sim.command(0, |node, now| node.keys_barrier(now));
    for key in ["a", "b", "c"] {
        set(&mut sim, 0, key, b"value");
        let barrier = sim.command(0, |node, now| node.push_barrier(now));
        assert!(sim.run_until(ms(50), |sim| sim.node(0).keys().has_passed(barrier)).is_some());
        assert!(has(&sim, 1, key));
    }
    assert!(!sim.node(0).keys().has_passed(two_way));
}

#[test]
fn push_of_a_large_value_needs_no_retransmission_timeout() {
    let mut sim = cluster(1, 2, &Config::lan());
    for len in [2_000, 100_000] {
        set(&mut sim, 0, "a", &vec![7; len]);
        let barrier = sim.command(0, |node, now| node.push_barrier(now));
        assert!(sim.run_until(ms(100), |sim| sim.node(0).keys().has_passed(barrier)).is_some());
        assert_eq!(sim.node(1).keys().get_shared(b"a").unwrap().value.len(), len);
    }
}

#[test]
fn download_that_a_local_write_has_overtaken_does_not_block_a_later_version() {
    // Some of these delays put the local write between two parts of the download.
    for delay in 0..20 {
        let mut sim = cluster(1, 2, &Config::lan());
        set(&mut sim, 1, "a", &vec![1; 200_000]);
        sim.run_for(ms(delay));
        set(&mut sim, 0, "a", b"second");
        sim.run_for(ms(1));
        set(&mut sim, 1, "a", &vec![3; 200_000]);
        let agree =
            |sim: &Sim| sim.node(0).keys().fingerprint() == sim.node(1).keys().fingerprint();
        assert!(sim.run_until(ms(60_000), agree).is_some(), "after {delay} ms");
    }
}

#[test]
fn push_barrier_resumes_when_a_peer_returns() {
    let mut sim = cluster(1, 2, &Config::lan());
    sim.crash(1);
    sim.run_for(ms(30_000));
    set(&mut sim, 0, "a", b"value");
    let barrier = sim.command(0, |node, now| node.push_barrier(now));
    let has_passed = |sim: &Sim| sim.node(0).keys().has_passed(barrier);
    assert_eq!(sim.run_until(ms(30_000), has_passed), None);
    let newcomer = add(&mut sim, 0);
    assert!(sim.run_until(ms(3_000), has_passed).is_some());
    assert!(has(&sim, newcomer, "a"));
}

/// Writes a value on node 0, and returns the number of peers that have it when a barrier passes.
fn copies_at_barrier(sim: &mut Sim, len: usize) -> usize {
    set(sim, 0, "mine", &vec![0; len]);
    let barrier = sim.command(0, |node, now| node.keys_barrier(now));
    sim.run_until(ms(300_000), |sim| sim.node(0).keys().has_passed(barrier)).unwrap();
    (1..sim.len()).filter(|&node| has(sim, node, "mine")).count()
}

/// Rumours and anti-entropy rarely reach these peers, because most of them are in other zones.
#[test]
fn barrier_finds_all_three_peers_on_the_small_side_of_a_partition() {
    for seed in 0..24 {
        let mut sim = Sim::new(SimConfig::new(seed));
        for node in 0..30 {
            sim.add(local(node).tags([("zone", ["a", "b", "c"][node % 3])]), Config::lan());
        }
        (1..30).for_each(|node| _ = sim.join(node, [0]));
        sim.run_for(ms(30_000));
        sim.apply(&Fault::Partition(vec![0, 1, 2, 4]));
        assert_eq!(copies_at_barrier(&mut sim, 100), 3, "{seed}");
    }
}

#[test]
fn barrier_does_not_count_an_outage_against_the_peers() {
    let mut sim = cluster(1, 4, &Config::lan());
    sim.apply(&Fault::Partition(vec![0]));
    sim.schedule(ms(6_000), Fault::Heal);
    // Peer 1 confirms long before the others can.
    sim.set_distances(|from, to| ms(if from.max(to) > 1 { 100 } else { 1 }));
    assert_eq!(copies_at_barrier(&mut sim, 100), 3);
}

#[test]
fn barrier_waits_for_a_slow_download_beside_a_full_peer() {
    for seed in 1..=4 {
        let mut sim = cluster(seed, 3, &Config::lan());
        let full =
            sim.add(local(3), Config::lan().with(|config| config.requests.max_frame = 4_096));
        sim.join(full, [0]);
        sim.run_for(ms(5_000));
        sim.set_access(2, Access::default().downlink(Link::mbit(0.1)));
        assert_eq!(copies_at_barrier(&mut sim, 1_000_000), 2);
    }
}

#[test]
fn barrier_skips_a_peer_whose_store_is_full() {
    let mut sim = cluster(1, 2, &Config::lan());
    let full = sim.add(local(2), Config::lan().with(|config| config.keys.max = 32));
    sim.join(full, [0]);
    sim.run_for(ms(5_000));
    (0..100).for_each(|key| set(&mut sim, 0, &format!("key {key}"), b"1"));
    let barrier = sim.command(0, |node, now| node.keys_barrier(now));
    sim.run_until(ms(15_000), |sim| sim.node(0).keys().has_passed(barrier)).unwrap();
    assert_eq!(sim.node(1).keys().iter().count(), 100);
}

#[test]
fn barrier_passes_if_only_streams_get_through() {
    let mut sim = cluster(1, 5, &Config::lan());
    sim.apply(&Fault::CutLarger(0));
    set(&mut sim, 0, "mine", b"1");
    let barrier = sim.command(0, |node, now| node.keys_barrier(now));
    sim.run_until(ms(30_000), |sim| sim.node(0).keys().has_passed(barrier)).unwrap();
    assert!((1..5).any(|node| has(&sim, node, "mine")));
}

#[test]
fn barrier_waits_while_the_node_is_cut_off() {
    let mut sim = cluster(1, 5, &Config::lan());
    sim.apply(&Fault::Partition(vec![0]));
    set(&mut sim, 0, "mine", b"1");
    let barrier = sim.command(0, |node, now| node.keys_barrier(now));
    let has_passed = |sim: &Sim| sim.node(0).keys().has_passed(barrier);
    assert_eq!(sim.run_until(ms(30_000), has_passed), None);
    assert!(!sim.node(0).keys().is_caught_up());
    sim.heal();
    sim.run_until(ms(15_000), has_passed).unwrap();
    assert!((1..5).filter(|&node| has(&sim, node, "mine")).count() >= 3);
}

#[test]
fn keys_converge_and_stay_converged_despite_busy_writers() {
    let mut sim = cluster(1, 5, &Config::lan());
    let mut writers = Writers::new(1..5, ms(10));
    set(&mut sim, 0, "limit", b"100");
    assert!(!sim.node(0).keys().is_settled());
    let newcomer = add(&mut sim, 1);
    let is_fine = |sim: &Sim| {
        let is_joined = sim.node(newcomer).live_peer_count() > 0;
        let are_settled = [0, newcomer].iter().all(|&node| sim.node(node).keys().is_settled());
        is_joined && are_settled && sim.present().all(|node| sim.node(node).keys().is_caught_up())
    };
    writers.until(&mut sim, ms(6_000), is_fine).unwrap();
    assert!(has(&sim, newcomer, "limit"));
    assert_eq!(writers.until(&mut sim, ms(20_000), |sim| !is_fine(sim)), None);
}

#[test]
fn newcomers_that_agree_with_each_other_wait_for_the_keys_of_their_seed() {
    let mut sim = cluster(1, 1, &Config::lan());
    (0..300).for_each(|key| set(&mut sim, 0, &format!("key {key}"), &[7; 4_000]));
    let newcomers: Vec<usize> = (0..8).map(|_| add(&mut sim, 0)).collect();
    let is_ready = |sim: &Sim, node| {
        let node = sim.node(node);
        let keys = node.keys();
        let is_ready = node.live_peer_count() > 0 && (keys.is_caught_up() || keys.is_settled());
        assert!(!is_ready || keys.iter().count() == 300, "{} keys", keys.iter().count());
        is_ready
    };
    sim.run_until(ms(20), |sim| newcomers.iter().all(|&node| sim.knows(node, 0))).unwrap();
    sim.apply(&Fault::Partition(vec![0]));
    let ready = |sim: &Sim| newcomers.iter().filter(|&&node| is_ready(sim, node)).count();
    assert_eq!(sim.run_until(ms(1_500), |sim| ready(sim) > 0), None);
    sim.heal();
    sim.run_until(ms(30_000), |sim| ready(sim) == newcomers.len()).unwrap();
}

#[test]
fn node_is_not_caught_up_after_a_partition_until_it_has_the_keys_of_the_other_side() {
    let config = Config::lan().with(|config| config.requests.enabled = false);
    for seed in 0..4 {
        let mut sim = cluster(seed, 4, &config);
        sim.apply(&Fault::Partition(vec![0, 1]));
        sim.run_for(ms(30_000));
        (0..2_000).for_each(|key| set(&mut sim, key % 4, &format!("key {key}"), &[7; 900]));
        sim.run_for(ms(30_000));
        sim.heal();
        for (from, to) in [(2, 0), (2, 1), (3, 0), (3, 1)] {
            sim.apply(&Fault::Slow { from, to, by: ms(300) });
        }
        sim.run_until(ms(60_000), |sim| sim.node(0).live_peer_count() == 3).unwrap();
        sim.run_until(ms(120_000), |sim| sim.node(0).keys().is_caught_up()).unwrap();
        assert_eq!(sim.node(0).keys().iter().count(), 2_000, "seed {seed}");
    }
}

#[test]
fn cluster_of_four_converges_even_if_two_members_never_probe_each_other() {
    for first_id in 1..300 {
        let mut sim = Sim::cluster(0, SimConfig::new(1), &Config::lan());
        for node in 0..4 {
            let mut local = local(node);
            local.id = NodeId::from_u128(first_id + node as u128);
            sim.add(local, Config::lan());
        }
        sim.join_all(Duration::ZERO);
        sim.run_for(ms(10_000));
        sim.command(2, |node, now| node.set_meta(now, b"changed")).unwrap();
        sim.run_for(ms(1_000));
        let is_settled = |sim: &Sim| (0..4).all(|node| sim.node(node).is_settled());
        assert!(sim.run_until(ms(15_000), is_settled).is_some(), "ids from {first_id}");
    }
}

/// Lets a node leave. Returns whether it warned.
fn leave(sim: &mut Sim, node: usize) -> bool {
    sim.record(|logged| logged.event == Event::Key(KeyEvent::NotHandedOver));
    sim.leave(node);
    sim.run_for(ms(5_100));
    !sim.take_log().is_empty()
}

#[test]
fn leaving_member_hands_its_shared_keys_to_a_newcomer() {
    let mut sim = cluster(1, 1, &Config::lan());
    (0..1_000).for_each(|key| set(&mut sim, 0, &format!("key {key}"), &[7; 4_000]));
    for old in 0..3 {
        let new = add(&mut sim, old);
        sim.run_until(ms(100), |sim| sim.knows(old, new)).unwrap();
        assert!(!leave(&mut sim, old));
        assert_eq!(sim.node(new).keys().iter().count(), 1_000);
    }
    assert!(!leave(&mut sim, 3), "the last member has nobody to wait for");
}

#[test]
fn leaving_member_warns_if_it_reaches_no_peer() {
    let mut sim = cluster(1, 3, &Config::lan());
    sim.apply(&Fault::Partition(vec![0]));
    set(&mut sim, 0, "mine", b"1");
    assert!(leave(&mut sim, 0));
}

/// Removes a key while member 0 is cut off, replaces all others several times, and lets member 0 return.
fn check_removed_key_after_churn(seed: u64, pause: Option<Duration>) {
    let config = Config::lan().with(|config| config.keys.grace = ms(20_000));
    let mut sim = cluster(seed, 5, &config);
    set(&mut sim, 1, "zombie", b"alive");
    sim.run_for(ms(3_000));
    sim.cut(|from, to| from == 0 || to == 0);
    sim.command(2, |node, now| node.remove_key(now, Scope::Shared, b"zombie")).unwrap();
    let mut members = Writers::new(1..5, pause.unwrap_or_default());
    for _ in 0..20 {
        let new = add(&mut sim, members.nodes[3]);
        sim.leave(members.nodes.pop_front().unwrap());
        members.nodes.push_back(new);
        match pause {
            Some(_) => members.run_for(&mut sim, ms(3_000)),
            None => sim.run_for(ms(3_000)),
        }
    }
    sim.heal();
    sim.join(0, [members.nodes[0]]);
    sim.run_for(ms(10_000));
    assert!(sim.present().all(|node| !has(&sim, node, "zombie")), "seed {seed}");
}

#[test]
fn removed_key_stays_removed_under_churn() {
    (0..24).for_each(|seed| check_removed_key_after_churn(seed, None));
}

#[test]
fn removed_key_stays_removed_under_churn_and_heavy_writes() {
    (0..2).for_each(|seed| check_removed_key_after_churn(seed, Some(ms(5))));
}

#[test]
fn busy_counters_do_not_push_a_removal_out_of_the_history() {
    for scope in [Scope::Own, Scope::Shared] {
        let config = Config::lan().with(|config| {
            config.keys.max = 256;
            config.keys.max_per_member = 32;
            config.keys.grace = ms(10_000);
        });
        let mut sim = cluster(1, 4, &config);
        set(&mut sim, 0, "zombie", b"alive");
        sim.run_for(ms(3_000));
        sim.sleep(3);
        sim.command(0, |node, now| node.remove_key(now, Scope::Shared, b"zombie")).unwrap();
        for round in 0..60_u8 {
            for (writer, count) in (0..3).flat_map(|writer| (0..32).map(move |it| (writer, it))) {
                let key = [writer as u8, count / 2];
                let value = [round, count];
                sim.command(writer, |node, now| node.set_key(now, scope, &key, &value, None))
                    .unwrap();
            }
            sim.run_for(ms(250));
        }
        sim.run_for(ms(30_000));
        sim.restart(0);
        sim.join(0, [1]);
        sim.resume(3);
        sim.run_for(ms(30_000));
        assert!((0..4).all(|node| !has(&sim, node, "zombie")), "{scope:?}");
    }
}
