//! Checks that a deleted key stays deleted while replicas are replaced.

use std::collections::VecDeque;
use std::time::Duration;

use clap::Args;
use gossip_core::{Event, Instant, KeyEvent, NodeId, Scope};
use serde::Serialize;

use super::{Conditions, Curve, Error, Outcome};
use gossip_sim::{Sim, local};

/// Deletes a shared key and replaces one replica every five seconds. Two replicas miss the deletion: one is isolated
/// until a second before the grace period expires, and the other until a second after. The owner of some other keys
/// crashes at the time of the deletion.
#[derive(Clone, Copy, Debug, Args)]
pub struct Zombie {
    /// Number of replicas.
    #[arg(long, default_value_t = 50, value_parser = replicas)]
    pub replicas: usize,
    /// Time for which nodes keep the tombstone, in seconds. Member retention is twice as long, so that it outlasts the
    /// isolation of any replica.
    #[arg(long, default_value_t = 600, value_parser = clap::value_parser!(u64).range(30..=86_400))]
    pub grace: u64,
    /// The network after the cluster has converged.
    #[command(flatten)]
    pub conditions: Conditions,
}

const KEY: &[u8] = b"zombie";

/// Number of keys of the owner that crashes.
const OWNED: usize = 10;

/// Time between two replacements.
const CHURN_INTERVAL: Duration = Duration::from_secs(5);

/// The replicas that miss the removal.
const EARLY: usize = 0;
const LATE: usize = 1;
/// The owner that crashes.
const OWNER: usize = 2;

#[derive(Serialize)]
struct Figures {
    replicas: usize,
    replaced: usize,
    /// Seconds from the removal until no node has the key.
    gone_s_after_delete: f64,
    /// Number of times that the key reappeared on a node after its removal.
    returns: usize,
    /// The lowest percentage of the owner's keys that the nodes had, on average, while they remembered the owner.
    owner_keys_kept_percent: f64,
    /// Number of the owner's keys that nodes still had one linger period after they had forgotten it.
    owner_keys_left_after_forget: usize,
    /// Number of key records, including tombstones, that nodes held at the end.
    records_left: usize,
}

impl Zombie {
    pub(super) fn run(&self, seed: u64) -> Result<Outcome, Error> {
        let mut run = Run::new(self, seed)?;
        run.begin()?;
        while run.elapsed() < 2 * run.grace + 3 * run.linger() {
            run.step();
        }
        let Run { sim, zombie_time, kept, left, .. } = &mut run;
        let has_reappeared =
            |event: &Event<u32>| matches!(event, Event::Key(KeyEvent::Changed { owner: None, .. }));
        let log = sim.take_log();
        let figures = Figures {
            replicas: self.replicas,
            replaced: sim.len() - self.replicas,
            gone_s_after_delete: zombie_time.as_secs_f64(),
            returns: log.iter().filter(|logged| has_reappeared(&logged.event)).count(),
            owner_keys_kept_percent: *kept,
            owner_keys_left_after_forget: left.ok_or("a node never forgot the owner")?,
            records_left: sim.present().map(|node| sim.node(node).keys().records()).sum(),
        };
        Outcome::new(figures, Curve::default())
    }
}

/// A run and the figures so far.
struct Run {
    sim: Sim,
    config: gossip_core::Config,
    grace: Duration,
    owner: NodeId,
    /// The time of the removal.
    begin: Instant,
    /// The replicas that will be replaced, and the time at which each joined.
    replicas: VecDeque<(usize, Instant)>,
    next_replacement: Instant,
    /// Time from the removal until a node last had the key.
    zombie_time: Duration,
    kept: f64,
    /// When all nodes had forgotten the owner.
    forgotten: Option<Instant>,
    left: Option<usize>,
}

impl Run {
    fn new(zombie: &Zombie, seed: u64) -> Result<Self, Error> {
        let Zombie { replicas, grace, conditions } = *zombie;
        let grace = Duration::from_secs(grace);
        let config = conditions.config().with(|config| {
            config.keys.grace = grace;
            config.members.retention = 2 * grace;
        });
        let sim = conditions.settled_cluster(seed, replicas, &config)?;
        let now = sim.now();
        Ok(Self {
            owner: sim.id(OWNER),
            config,
            grace,
            begin: now,
            replicas: (OWNER + 1..replicas).map(|node| (node, now)).collect(),
            next_replacement: now,
            zombie_time: Duration::ZERO,
            kept: 100.0,
            forgotten: None,
            left: None,
            sim,
        })
    }

    /// Sets all keys. Then isolates the two replicas, crashes the owner, and removes the shared key.
    fn begin(&mut self) -> Result<(), Error> {
        let writer = self.replicas[0].0;
        let sim = &mut self.sim;
        let refused = |error: gossip_core::CommandError| error.to_string();
        sim.command(writer, |node, now| node.set_key(now, Scope::Shared, KEY, b"alive", None))
            .map_err(refused)?;
        for key in 0..OWNED {
            let key = format!("owned/{key}");
            sim.command(OWNER, |node, now| {
                node.set_key(now, Scope::Own, key.as_bytes(), b"value", None)
            })
            .map_err(refused)?;
        }
        sim.run_for(Duration::from_secs(10));
        isolate(sim, vec![EARLY, LATE]);
        sim.crash(OWNER);
        sim.record(|logged| matches!(logged.event, Event::Key(_)));
        sim.command(writer, |node, now| node.remove_key(now, Scope::Shared, KEY))
            .map_err(refused)?;
        self.begin = sim.now();
        self.next_replacement = self.begin + CHURN_INTERVAL;
        Ok(())
    }

    fn elapsed(&self) -> Duration {
        self.sim.now().saturating_duration_since(self.begin)
    }

    /// Returns the time for which nodes reject a departed member's record after it has expired.
    fn linger(&self) -> Duration {
        (self.grace / 4).min(Duration::from_secs(60))
    }

    /// Runs for a tenth of a second, and samples all nodes.
    fn step(&mut self) {
        const STEP: Duration = Duration::from_millis(100);
        let second = Duration::from_secs(1);
        for (node, returns, others) in
            [(EARLY, self.grace - second, vec![LATE]), (LATE, self.grace + second, vec![])]
        {
            if (returns..returns + STEP).contains(&self.elapsed()) {
                isolate(&mut self.sim, others);
                self.join(node);
            }
        }
        if self.sim.now() >= self.next_replacement {
            self.next_replacement = self.next_replacement + CHURN_INTERVAL;
            self.replace();
        }
        self.sim.run_for(STEP);
        self.observe_keys();
    }

    fn replace(&mut self) {
        let Some((oldest, _)) = self.replicas.pop_front() else { return };
        if oldest % 2 == 0 {
            self.sim.leave(oldest);
        } else {
            self.sim.crash(oldest);
        }
        let node = self.sim.add(local(self.sim.len()), self.config.clone());
        self.join(node);
        self.replicas.push_back((node, self.sim.now()));
    }

    /// Lets a node join through the two newest replicas.
    fn join(&mut self, node: usize) {
        let newest: Vec<usize> =
            self.replicas.iter().rev().take(2).map(|&(node, _)| node).collect();
        self.sim.join(node, newest);
    }

    /// Records whether any node has the removed key, and how many of the crashed owner's keys the nodes have.
    fn observe_keys(&mut self) {
        let sim = &self.sim;
        let now = self.sim.now();
        if sim.present().any(|node| sim.node(node).keys().get_shared(KEY).is_some()) {
            self.zombie_time = self.elapsed();
        }
        let owned = |node: usize| sim.node(node).keys().of(&self.owner).count();
        let remembers = |node: usize| sim.node(node).member(&self.owner).is_some();
        // A newcomer has to catch up first.
        let is_old = |&(_, joined): &(usize, Instant)| now >= joined + CHURN_INTERVAL;
        let old = self.replicas.iter().filter(|replica| is_old(replica)).map(|&(node, _)| node);
        let counts: Vec<usize> = old.filter(|&node| remembers(node)).map(owned).collect();
        if !counts.is_empty() {
            let share = counts.iter().sum::<usize>() as f64 / (counts.len() * OWNED) as f64;
            self.kept = self.kept.min(100.0 * share);
        }
        if self.forgotten.is_none()
            && self.elapsed() > 2 * self.grace
            && !sim.present().any(remembers)
        {
            self.forgotten = Some(now);
        }
        if self.left.is_none() && self.forgotten.is_some_and(|at| now >= at + self.linger()) {
            self.left = Some(sim.present().map(owned).sum());
        }
    }
}

/// Isolates these nodes, and reconnects all others.
fn isolate(sim: &mut Sim, nodes: Vec<usize>) {
    sim.cut(move |from, to| nodes.contains(&from) || nodes.contains(&to));
}

/// Parses a number of replicas: two that are isolated, the owner, and some others.
fn replicas(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(replicas @ 6..=1_000) => Ok(replicas),
        _ => Err("must be from 6 to 1,000".into()),
    }
}
