//! Random churn, long partitions and busy writers together, in a small cluster whose members write keys.

mod counter;
mod recovery;

use std::time::Duration;

use gossip_core::{CommandError, Config, Local, Scope};

use super::mix::Mix;
use crate::random::Random;
use crate::{Cx, Fault, Network, Protocols, Sim, SimConfig};
use counter::Counter;

/// A random stream that no node uses.
const STREAM: u64 = u64::MAX - 5;

const SECOND: Duration = Duration::from_secs(1);

/// `members.retention` and `keys.grace`, scaled down so that minutes stand for hours.
const RETENTION: Duration = Duration::from_secs(60);
const GRACE: Duration = Duration::from_secs(40);

/// `keys.max`, scaled down so that busy writers reach the bounds that derive from it.
const MAX_KEYS: u32 = 128;

const EPISODES: usize = 2;

/// The length of a step. Each step may replace members.
const STEP: Duration = Duration::from_secs(5);
/// The possible numbers of steps in an episode.
const STEPS: [usize; 4] = [2, 6, 14, 20];

/// The key that has a TTL.
const EXPIRING_KEY: &[u8] = b"lease";

const SECONDS_PER_DAY: i64 = 86_400;

/// The keys, both shared and owned. Every write of a key has the same TTL, as the guarantees require.
const KEYS: [(&[u8], Option<Duration>); 6] = [
    (b"a", None),
    (b"b", None),
    (b"c", None),
    (b"d", None),
    (b"e", None),
    (EXPIRING_KEY, Some(Duration::from_secs(30))),
];

/// Members are assigned to these zones round-robin, if the run has zones.
const ZONES: [&str; 3] = ["eu/a", "eu/b", "us/a"];

/// The one-way delay between each pair of zones, in milliseconds.
const DISTANCES: [[u64; 3]; 3] = [[0, 1, 40], [1, 0, 40], [40, 40, 0]];

/// Runs a randomised test of convergence under churn, long partitions and heavy writes.
///
/// A cluster of four to seven nodes, with or without zones, goes through two episodes in about five minutes of virtual
/// time. In each episode, the cluster is partitioned or a member sleeps, sometimes for longer than the retention and
/// grace periods. Meanwhile, new members replace the oldest ones, some members write continuously, and all members set
/// and remove keys with and without TTLs. Before an episode, a wall clock may briefly be a day ahead. In some runs,
/// nodes have random subsets of the protocols.
///
/// `describe` returns the [`Local`] for a node index. Pass [`local`](crate::local), or a function that also sets a
/// signing identity or a keyring.
///
/// # Panics
///
/// Panics with the seed if an invariant is violated, or if any of the following happens after an episode:
///
/// - The members take more than a minute to reconnect.
/// - A member does not report that its keys have converged within 20 s, even while other members are writing.
/// - After the writers stop, fingerprints differ or a member reports that it has not converged, for 20 s without cause.
/// - A key does not reflect its [last write](Sim::check_writes).
pub fn random_churn(seed: u64, describe: fn(usize) -> Local<u32>) {
    let mut run = Run::new(seed, describe);
    for _ in 0..EPISODES {
        run.episode();
        if let Err(error) = run.recover() {
            panic!("seed {seed}, {} us: {error}", run.sim.now().as_micros());
        }
    }
}

/// A cluster and its randomness.
struct Run {
    sim: Sim,
    random: Random,
    mix: Mix,
    describe: fn(usize) -> Local<u32>,
    has_zones: bool,
    /// The running members, the oldest first.
    members: Vec<usize>,
    /// The nodes on one side of the partition.
    minority: Vec<usize>,
    /// The number of values written, which makes each new one unique.
    values: u64,
    /// Whether a member has written with a wall clock that was ahead.
    was_skewed: bool,
}

impl Run {
    fn new(seed: u64, describe: fn(usize) -> Local<u32>) -> Self {
        let mut random = Random::new(seed, STREAM);
        let network = Network::lan().loss([0.0, 0.02][random.below(2) as usize]);
        let sim_config = SimConfig::new(seed).network(network);
        let mut sim = Sim::with_apps(0, sim_config, &config(), |_| Counter::default());
        sim.enable_wall_clocks();
        sim.forbid_false_deaths();
        let has_zones = random.below(2) == 0;
        if has_zones {
            sim.set_distances(|from, to| Duration::from_millis(DISTANCES[from % 3][to % 3]));
        }
        let mut run = Self {
            sim,
            random,
            mix: Mix::new(seed),
            describe,
            has_zones,
            members: Vec::new(),
            minority: Vec::new(),
            values: 0,
            was_skewed: false,
        };
        for node in 0..4 + run.draw(4) {
            let protocols = run.mix.draw();
            run.add(if node < 2 { protocols.keys(true) } else { protocols });
        }
        run.update_seeds();
        run.sim.run_until_all_know_all(60 * SECOND);
        run
    }

    fn draw(&mut self, bound: usize) -> usize {
        self.random.below(bound as u64) as usize
    }

    fn one_in(&mut self, count: usize) -> bool {
        self.draw(count) == 0
    }

    fn any_member(&mut self) -> usize {
        let index = self.draw(self.members.len());
        self.members[index]
    }

    fn episode(&mut self) {
        if self.one_in(8) {
            self.skew_clock();
        }
        self.write(8);
        self.sim.run_for(STEP);
        self.disconnect();
        if self.one_in(3) {
            for _ in 0..2 {
                self.start_counter();
            }
        }
        self.write(3);
        // The odds against a replacement in a step: from rare to continuous churn.
        let odds = [8, 2, 1][self.draw(3)];
        for _ in 0..STEPS[self.draw(STEPS.len())] {
            if self.one_in(4) {
                self.write(1);
            }
            self.sim.run_for(STEP);
            if self.one_in(odds) {
                self.replace_oldest();
            }
        }
    }

    /// Ends the faults of an episode, and checks the outcome.
    fn recover(&mut self) -> Result<(), String> {
        self.minority.clear();
        self.sim.heal();
        self.sim.run_for(STEP);
        self.members = self.sim.present().collect();
        for &node in &self.members {
            self.sim.resume(node);
        }
        self.update_seeds();
        if self.sim.run_until(60 * SECOND, Sim::all_know_all).is_none() {
            return Err("the members did not reconnect within a minute".into());
        }
        recovery::check_keys_converge(&mut self.sim)?;
        for node in self.members.clone() {
            self.stop_counter(node);
        }
        recovery::check_stays_converged(&mut self.sim)
    }

    /// Writes a shared key on a member while its wall clock is a day ahead.
    fn skew_clock(&mut self) {
        let node = self.any_member();
        self.was_skewed = true;
        self.sim.apply(&Fault::WallClock { node, ahead: SECONDS_PER_DAY });
        self.sim.run_for(STEP);
        _ = self.with_cx(node, |cx| cx.set_key(Scope::Shared, b"skewed", b"", None));
        self.sim.apply(&Fault::WallClock { node, ahead: 0 });
        self.sim.run_for(STEP);
    }

    /// Partitions the cluster, or puts a member to sleep.
    fn disconnect(&mut self) {
        if self.one_in(3) {
            let node = self.any_member();
            if !self.members.iter().any(|&other| other != node && self.sim.has_keys(other)) {
                // The sleeper would have no way to learn which shared keys expired in the meantime.
                return;
            }
            self.members.retain(|&member| member != node);
            // TTLs stop with the clock, and an owner restores the keys that it still holds.
            _ = self.with_cx(node, |cx| cx.remove_key(Scope::Own, EXPIRING_KEY));
            self.sim.run_for(SECOND);
            self.sim.sleep(node);
        } else {
            let size = 1 + self.draw(self.members.len() / 2);
            self.minority = (0..size).map(|_| self.any_member()).collect();
            self.sim.apply(&Fault::Partition(self.minority.clone()));
        }
    }

    fn start_counter(&mut self) {
        let node = self.any_member();
        if self.sim.has_keys(node) {
            self.sim.call(node, |counter: &mut Counter, cx| counter.next = Some(cx.now()));
        }
    }

    fn stop_counter(&mut self, node: usize) {
        self.sim.call(node, |counter: &mut Counter, _| counter.next = None);
    }

    /// Replaces the one or two oldest members on one side of the partition.
    ///
    /// At least two members stay, and the shared keys of each replaced member must be on one of them. Otherwise the
    /// guarantees allow a loss.
    fn replace_oldest(&mut self) {
        let any = self.any_member();
        let is_minority = self.minority.contains(&any);
        let mut side = self.members.clone();
        side.retain(|node| self.minority.contains(node) == is_minority);
        let count = (1 + self.draw(2)).min(side.len().saturating_sub(2));
        let (going, staying) = side.split_at(count);
        let fingerprint = |node: usize| {
            self.sim.has_keys(node).then(|| self.sim.node(node).keys().shared_fingerprint())
        };
        let is_replicated = |node| {
            fingerprint(node).is_none()
                || staying.iter().any(|&other| fingerprint(other) == fingerprint(node))
        };
        if count == 0 || !going.iter().all(|&node| is_replicated(node)) {
            return;
        }
        // A newcomer on a side without keys would write without knowing the earlier writes.
        let has_keys = staying.iter().any(|&node| self.sim.has_keys(node));
        let mut fresh = Vec::new();
        for &node in going {
            fresh.push(self.replace(node, has_keys));
        }
        self.update_seeds();
        // An application that writes at startup first waits for a peer.
        let has_peer = |sim: &Sim| staying.iter().any(|&node| sim.knows(fresh[0], node));
        if self.one_in(3) && self.sim.run_until(STEP, has_peer).is_some() {
            self.write_at(fresh[0]);
        }
    }

    /// Crashes a member or makes it leave. Returns its replacement, which is on the same side of the partition.
    fn replace(&mut self, node: usize, may_have_keys: bool) -> usize {
        self.stop_counter(node);
        let fault = if self.one_in(2) { Fault::Crash(node) } else { Fault::Leave(node) };
        self.sim.apply(&fault);
        self.members.retain(|&member| member != node);
        let protocols = self.mix.draw();
        let fresh = self.add(if may_have_keys { protocols } else { protocols.keys(false) });
        if self.minority.contains(&node) {
            self.minority.push(fresh);
            self.sim.heal();
            self.sim.apply(&Fault::Partition(self.minority.clone()));
        }
        fresh
    }

    fn add(&mut self, protocols: Protocols) -> usize {
        let node = self.sim.len();
        let zone = self.has_zones.then_some(("zone", ZONES[node % 3]));
        self.members.push(node);
        // `describe` may set a keyring, which needs encryption.
        self.sim.add_with((self.describe)(node).tags(zone), config(), protocols.seal(true))
    }

    /// Makes the running members each other's seeds, as DNS would.
    fn update_seeds(&mut self) {
        for &node in &self.members {
            self.sim.set_seeds(node, self.members.iter().copied());
        }
    }

    /// Writes `count` times, each time on a random member.
    fn write(&mut self, count: usize) {
        for _ in 0..count {
            let node = self.any_member();
            self.write_at(node);
        }
    }

    /// Removes a key on a member, sets it to its current value, or sets it to one or two new values.
    fn write_at(&mut self, node: usize) {
        if !self.sim.has_keys(node) {
            return;
        }
        let scope = if self.one_in(4) { Scope::Own } else { Scope::Shared };
        let (key, ttl) = KEYS[self.draw(KEYS.len())];
        let keys = self.sim.node(node).keys();
        let held = match scope {
            Scope::Own => keys.get(&self.sim.id(node), key),
            _ => keys.get_shared(key),
        };
        let values = match (held.map(|held| held.value.to_vec()), self.draw(6)) {
            (Some(_), 0 | 1) => Vec::new(),
            (Some(held), 2) => vec![held],
            _ => (0..1 + self.draw(2)).map(|_| self.new_value()).collect(),
        };
        let written = self.with_cx(node, |cx| {
            if values.is_empty() {
                cx.remove_key(scope, key)?;
            }
            for value in &values {
                cx.set_key(scope, key, value, ttl)?;
            }
            Ok::<(), CommandError>(())
        });
        if let Err(error) = written {
            self.sim.fail(node, &format!("write failed: {error}"));
        }
        // Wall clocks order writes that are a millisecond apart. After a skew, the nodes' clocks run on from the skewed
        // timestamp, so they differ by the time that it took to spread.
        let min_pause = if self.was_skewed { 1_000 } else { 2 };
        let pause = min_pause + self.random.below(500);
        self.sim.run_for(Duration::from_millis(pause));
    }

    fn new_value(&mut self) -> Vec<u8> {
        self.values += 1;
        self.values.to_string().into_bytes()
    }

    fn with_cx<R>(&mut self, node: usize, action: impl FnOnce(&mut Cx<'_>) -> R) -> R {
        self.sim.call(node, |_: &mut Counter, cx| action(cx))
    }
}

fn config() -> Config {
    Config::lan().with(|config| {
        config.members.retention = RETENTION;
        config.keys.grace = GRACE;
        config.keys.max = MAX_KEYS;
    })
}
