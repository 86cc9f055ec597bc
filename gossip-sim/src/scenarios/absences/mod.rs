//! Random absences from a small cluster whose members set and remove shared keys.

mod history;

use std::time::Duration;

use gossip_core::{Config, Instant, Scope};
use history::{History, Known, Op, Outcome};

use super::mix::{Mix, formed_cluster};
use crate::random::Random;
use crate::{Fault, KeysFile, Network, Protocols, Sim, SimConfig, local};

/// A random stream that no node uses.
const STREAM: u64 = u64::MAX - 3;

/// Number of different shared keys. The first always has a TTL.
const KEYS: usize = 6;

/// The grace period for which tombstones are kept, in seconds.
const GRACE: u64 = 20;

/// Possible lengths of an absence or a cut, in seconds: up to nine times the grace period.
const FAULT_DURATIONS: [u64; 5] = [2, 10, GRACE, 3 * GRACE, 9 * GRACE];

/// Seconds by which a wall clock may be wrong: up to five years.
const CLOCK_SKEWS: [i64; 5] = [5, 300, 7_200, 30 * 86_400, 5 * 365 * 86_400];

/// Number of machines that may be replaced.
const MAX_REPLACEMENTS: usize = 5;

/// Number of attempts to inject a fault.
const FAULTS: usize = 30;

const SECOND: Duration = Duration::from_secs(1);

/// Runs a randomised test that removed shared keys stay removed and that no key is lost.
///
/// A cluster of three to seven nodes sets and removes keys for about 15 minutes of virtual time. Hosts sleep, stop,
/// lose their keys files or revert to older ones, are replaced, are partitioned, and all go down together. Their wall
/// clocks are off by up to five years. In some runs, nodes have random subsets of the protocols, which change on
/// restart. At the end, every host that was not replaced comes back.
///
/// Returns the number of keys that legitimately reappeared because every member that knew they were obsolete is gone.
///
/// # Panics
///
/// Panics with the seed if any other removed or expired key reappears, if a key is lost, if the members do not
/// converge, or if any other invariant is violated.
#[must_use]
pub fn random_absences(seed: u64) -> usize {
    let mut scenario = Scenario::new(seed);
    for _ in 0..FAULTS {
        scenario.inject_fault();
        for _ in 0..scenario.draw(1..40) {
            scenario.run();
            scenario.write();
        }
    }
    scenario.end();
    let outcomes = (0..KEYS).map(|key| scenario.outcome(key));
    outcomes.filter(|outcome| *outcome == Outcome::Forgotten).count()
}

/// A machine, and what its node knows.
#[derive(Default)]
struct Machine {
    known: Known<KEYS>,
    /// What it knew at earlier times, by its own clock. A keys file holds no more than was known when it was written.
    past: Vec<(Instant, Known<KEYS>)>,
    backup: Option<KeysFile>,
    /// The end of its absence.
    back_at: Option<Instant>,
    /// Whether another machine has replaced it permanently.
    is_replaced: bool,
}

impl Machine {
    /// Returns what a node knows that starts with this file.
    fn known_to(&self, file: Option<&KeysFile>) -> Known<KEYS> {
        let before = |(at, _): &&(Instant, _)| file.is_some_and(|file| *at < file.at);
        self.past.iter().rev().find(before).map_or_else(Known::default, |(_, known)| *known)
    }
}

struct Scenario {
    sim: Sim,
    config: Config,
    random: Random,
    mix: Mix,
    history: History<KEYS>,
    machines: Vec<Machine>,
    heals_at: Option<Instant>,
    /// Mean number of seconds between two writes of a node.
    write_interval: usize,
}

impl Scenario {
    fn new(seed: u64) -> Self {
        let mut random = Random::new(seed, STREAM);
        let mut config = Config::lan();
        config.requests.enabled = random.below(2) == 0;
        config.keys.grace = Duration::from_secs(GRACE);
        let nodes = 3 + random.below(5) as usize;
        let mut mix = Mix::new(seed);
        let mut sim = formed_cluster((0..nodes).map(|_| mix.draw()), SimConfig::new(seed), &config);
        sim.set_network(Network { duplicate: 0.05, reorder: 0.05, ..Network::lan().loss(0.05) });
        sim.keep_keys_files();
        let machines = (0..nodes).map(|_| Machine::default()).collect();
        let write_interval = [15, 40, 100, 300][random.below(4) as usize];
        let history = History::new();
        let mut scenario =
            Self { sim, config, random, mix, history, machines, heals_at: None, write_interval };
        scenario.update_seeds();
        scenario
    }

    fn draw(&mut self, range: std::ops::Range<usize>) -> usize {
        range.start + self.random.below(range.len() as u64) as usize
    }

    fn one_of<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.draw(0..choices.len())]
    }

    /// Draws the time at which a fault that begins now ends.
    fn draw_end(&mut self) -> Instant {
        self.sim.now() + Duration::from_secs(self.one_of(&FAULT_DURATIONS))
    }

    /// Injects a fault that disconnects nodes or skews a clock.
    fn inject_fault(&mut self) {
        let node = self.draw(0..self.machines.len());
        if !self.sim.is_running(node) {
            return;
        }
        match self.draw(0..20) {
            0..=3 => self.suspend(Fault::Sleep(node), node),
            4 => self.suspend(Fault::Pause(node), node),
            5..=7 => {
                let back_at = self.draw_end();
                self.crash(node, back_at);
            }
            8 | 9 => self.replace(node),
            10..=13 => self.cut(),
            14 => self.crash_all(),
            15 => self.machines[node].backup = self.sim.keys_file(node).cloned(),
            16 | 17 => {
                let skew = self.one_of(&CLOCK_SKEWS);
                let ahead = skew * self.one_of(&[1, -1]);
                self.sim.apply(&Fault::WallClock { node, ahead });
            }
            _ => self.sim.apply(&Fault::WallClock { node, ahead: 0 }),
        }
    }

    fn suspend(&mut self, fault: Fault, node: usize) {
        self.sim.apply(&fault);
        self.machines[node].back_at = Some(self.draw_end());
    }

    /// Takes a machine down. Its next generation has the last keys file, an older one, or none.
    fn crash(&mut self, node: usize, back_at: Instant) {
        self.sim.apply(&Fault::Crash(node));
        match self.draw(0..20) {
            0 => self.sim.set_keys_file(node, None),
            1..=3 => self.sim.set_keys_file(node, self.machines[node].backup.clone()),
            _ => {}
        }
        let machine = &mut self.machines[node];
        machine.known = machine.known_to(self.sim.keys_file(node));
        machine.back_at = Some(back_at);
        self.record_known(node);
    }

    /// Takes all machines down together. Wall clocks without a battery are behind when they come back.
    fn crash_all(&mut self) {
        for node in 0..self.machines.len() {
            if self.machines[node].is_replaced {
                continue;
            }
            let back_at = self.sim.now() + Duration::from_secs(self.draw(1..60) as u64);
            self.crash(node, back_at);
            let ahead = -(self.draw(0..3_600) as i64);
            self.sim.apply(&Fault::WallClock { node, ahead });
        }
    }

    /// Replaces a machine by a new one, unless too few would be left.
    fn replace(&mut self, node: usize) {
        let replaced = self.machines.iter().filter(|machine| machine.is_replaced).count();
        let with_keys = self.sim.present().filter(|&node| self.sim.has_keys(node));
        if replaced == MAX_REPLACEMENTS || with_keys.count() <= 2 {
            return;
        }
        self.sim.apply(&Fault::Crash(node));
        self.machines[node].is_replaced = true;
        self.machines.push(Machine::default());
        self.sim.add_with(local(self.sim.len()), self.config.clone(), self.mix.draw());
        self.update_seeds();
    }

    fn cut(&mut self) {
        let nodes = self.machines.len();
        let (one, other): (Vec<_>, Vec<_>) = (0..nodes).partition(|_| self.random.below(2) == 0);
        let fault = match self.draw(0..4) {
            0 => Fault::OneWay { from: one, to: other },
            _ => Fault::Partition(one),
        };
        self.sim.apply(&fault);
        self.heals_at = Some(self.draw_end());
    }

    /// Gives all running nodes the current list of hosts as seeds, as DNS would.
    fn update_seeds(&mut self) {
        let is_in_service = |node: &usize| !self.machines[*node].is_replaced;
        let all: Vec<usize> = (0..self.machines.len()).filter(is_in_service).collect();
        for &node in &all {
            if self.sim.is_running(node) || !self.sim.has_process(node) {
                self.sim.set_seeds(node, all.iter().copied());
            }
        }
    }

    /// Runs for a second.
    fn run(&mut self) {
        self.sim.run_for(SECOND);
        self.end_absences(self.sim.now());
        self.observe();
    }

    /// Ends the absences and cuts that last until this time.
    fn end_absences(&mut self, until: Instant) {
        if self.heals_at.take_if(|at| *at <= until).is_some() {
            self.sim.heal();
        }
        for node in 0..self.machines.len() {
            if self.machines[node].back_at.take_if(|at| *at <= until).is_none() {
                continue;
            }
            if self.sim.has_process(node) {
                self.sim.resume(node);
            } else {
                let protocols = self.mix.draw();
                self.restart(node, protocols);
            }
            self.update_seeds();
        }
    }

    /// Restarts a node. If it has no key-value store now, its keys file is kept for a later generation.
    fn restart(&mut self, node: usize, protocols: Protocols) {
        self.sim.set_protocols(node, protocols);
        self.sim.restart(node);
    }

    /// Returns whether a node is running and has a key-value store.
    fn can_write(&self, node: usize) -> bool {
        self.sim.is_running(node) && self.sim.has_keys(node)
    }

    /// Records which writes the nodes have accepted.
    fn observe(&mut self) {
        let running: Vec<usize> =
            (0..self.machines.len()).filter(|&node| self.can_write(node)).collect();
        for &node in &running {
            for key in 0..KEYS {
                if let Some(write) = self.visible_write(node, key) {
                    self.history.accept(&mut self.machines[node].known, key, write);
                }
            }
        }
        let now = self.sim.now();
        let age = Duration::from_secs(GRACE / 2);
        let fingerprint = |node: usize| self.sim.node(node).keys().shared_fingerprint();
        let fingerprints: Vec<u64> = running.iter().map(|&node| fingerprint(node)).collect();
        for (index, &other) in running.iter().enumerate() {
            for (before, &one) in running[..index].iter().enumerate() {
                if fingerprints[before] == fingerprints[index]
                    && let Ok([one, other]) = self.machines.get_disjoint_mut([one, other])
                {
                    self.history.share_tombstones(&mut one.known, &mut other.known, now, age);
                }
            }
        }
        for node in running {
            self.record_known(node);
        }
    }

    fn record_known(&mut self, node: usize) {
        let machine = &mut self.machines[node];
        if machine.past.last().is_none_or(|(_, known)| *known != machine.known) {
            machine.past.push((self.sim.clock(node), machine.known));
        }
    }

    /// Returns which write of a key is visible on a node. Each write stores its own number as the value.
    fn visible_write(&self, node: usize, key: usize) -> Option<u8> {
        self.sim.node(node).keys().get_shared(&[key as u8])?.value.first().copied()
    }

    /// Sets or removes a key on some of the nodes.
    fn write(&mut self) {
        for node in 0..self.machines.len() {
            if !self.can_write(node) || self.draw(0..self.write_interval) != 0 {
                continue;
            }
            match self.draw(0..4) {
                0 => self.write_own(node),
                _ => self.write_shared(node),
            }
        }
    }

    /// Sets or removes a node-owned key. The invariants that are checked at every event cover it.
    fn write_own(&mut self, node: usize) {
        let key = [self.draw(0..2) as u8];
        let value = [self.draw(0..256) as u8];
        let removes = self.draw(0..2) == 0;
        // The store has room for these few keys.
        self.sim.command(node, |node, now| {
            if removes {
                _ = node.remove_key(now, Scope::Own, &key);
            } else {
                _ = node.set_key(now, Scope::Own, &key, &value, None);
            }
        });
    }

    /// Sets or removes a shared key on a node, and adds the write to the history.
    fn write_shared(&mut self, node: usize) {
        let key = self.draw(0..KEYS);
        let removes = self.draw(0..20) < 9;
        let Some(number) = self.history.next(key) else { return };
        let ttl =
            if key == 0 { Some(Duration::from_secs(10 + self.random.below(GRACE))) } else { None };
        let op = if removes {
            Op::Remove
        } else if ttl.is_some() {
            Op::SetWithTtl
        } else {
            Op::Set
        };
        let name = [key as u8];
        let written = self.sim.command(node, |node, now| {
            if removes {
                node.remove_key(now, Scope::Shared, &name)
            } else {
                node.set_key(now, Scope::Shared, &name, &[number], ttl).map(|()| true)
            }
        });
        if written == Ok(true) {
            let known = &mut self.machines[node].known;
            self.history.write(known, key, op, self.sim.now());
            self.record_known(node);
        }
    }

    /// Ends all faults, and runs until the cluster has converged and the last TTL has expired.
    fn end(&mut self) {
        for node in 0..self.machines.len() {
            self.sim.apply(&Fault::WallClock { node, ahead: 0 });
        }
        self.end_absences(Instant::from_micros(u64::MAX));
        for node in self.sim.present().collect::<Vec<_>>() {
            if !self.sim.has_keys(node) && self.sim.keys_file(node).is_some() {
                self.restart(node, Protocols::ALL);
            }
        }
        self.sim.run_until_all_know_all(Duration::from_mins(2));
        self.sim.run_until_converged(Duration::from_secs(60));
        for _ in 0..2 * GRACE {
            self.run();
        }
        self.sim.assert_converged();
    }

    /// Classifies a key at the end.
    fn outcome(&self, key: usize) -> Outcome {
        let present: Vec<usize> = self.sim.present().filter(|&it| self.sim.has_keys(it)).collect();
        let Some(&first) = present.first() else { return Outcome::Correct };
        let mut known = Known::default();
        for machine in present.iter().map(|&node| &self.machines[node]) {
            for (all, one) in known.iter_mut().zip(machine.known) {
                *all |= one;
            }
        }
        let outcome = self.history.classify(&known, key, self.visible_write(first, key));
        assert!(
            !matches!(outcome, Outcome::Returned | Outcome::Lost),
            "seed {}: shared key {key} is {outcome:?}",
            self.sim.config().seed
        );
        outcome
    }
}
