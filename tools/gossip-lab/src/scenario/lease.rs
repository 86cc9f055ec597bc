//! Lease failover time, availability, fairness and mutual exclusion.

use std::time::Duration;

use clap::{Args, value_parser};
use gossip_core::lease::{LeaseEvent, Leases};
use gossip_core::{Event, Instant};
use gossip_sim::raw::Random;
use gossip_sim::{App, Cx, Fault, Sim, random_lease_turns, random_leases};
use serde::Serialize;

use super::parallel::{CallOnDrop, in_parallel};
use super::soak::Failure;
use super::statistics::{mean, quantile};
use super::{Conditions, Curve, Error, Outcome, seconds_or_timeout};

const NODES: usize = 5;
const VOTERS: usize = 3;
const NAME: &str = "janitor";
const MINUTE: Duration = Duration::from_secs(60);

/// The random stream that chooses the times.
const STREAM: u64 = u64::MAX;

/// Measures five candidates, three of them voters, and runs [`random_leases`] and [`random_lease_turns`] per seed.
#[derive(Clone, Copy, Debug, Args)]
pub struct Lease {
    /// Number of runs with random faults, starting at --seed.
    #[arg(long, default_value_t = 100, value_parser = value_parser!(u64).range(..=1_000_000))]
    pub runs: u64,
    /// Number of samples for the failover, availability and traffic figures, starting at --seed.
    #[arg(long, default_value_t = 100, value_parser = value_parser!(u64).range(..=1_000_000))]
    pub samples: u64,
    /// The network for the samples. Each random run generates its own.
    #[command(flatten)]
    pub conditions: Conditions,
}

#[derive(Serialize)]
struct Figures {
    runs: u64,
    failures: usize,
    tenures: usize,
    resizes: usize,
    #[serde(flatten)]
    measured: Option<Measured>,
}

#[derive(Serialize)]
struct Measured {
    samples: usize,
    crash_s_median: f64,
    crash_s_max: f64,
    cut_s_median: f64,
    cut_s_max: f64,
    drop_s_median: f64,
    drop_s_max: f64,
    leave_s_median: f64,
    leave_s_max: f64,
    lost_before_s_min: f64,
    minority_s_max: f64,
    lost_by_restarts: usize,
    lost_by_loss: usize,
    bytes_per_node_s: f64,
    holder_bytes_per_s: f64,
}

/// The figures for one seed, each measured in a separate cluster.
struct Sample {
    /// Seconds until the next holder.
    crash: f64,
    cut: f64,
    drop: f64,
    leave: f64,
    /// Seconds from an isolated holder learning of its loss until the next holder acquires the lease.
    lost_before: f64,
    /// Seconds for which a partition with one voter has a holder.
    minority: f64,
    lost_by_restarts: usize,
    lost_by_loss: usize,
    bytes_per_node: f64,
    holder_bytes: f64,
}

impl Lease {
    /// Runs all seeds from `first` on in several threads. Calls `done` after each run and each sample.
    ///
    /// # Errors
    ///
    /// A sample finds no holder in time, or the figures cannot be serialised.
    pub fn run(
        &self,
        first: u64,
        threads: usize,
        done: impl Fn() + Sync,
    ) -> Result<(Outcome, Option<Failure>), Error> {
        let samples = in_parallel(self.samples, threads, |number| {
            let _done = CallOnDrop(&done);
            let seed = first.wrapping_add(number);
            self.sample(seed).map_err(|error| format!("seed {seed}: {error}"))
        });
        let samples = samples.into_iter().collect::<Result<Vec<_>, _>>()?;
        let results = in_parallel(self.runs, threads, |number| {
            let _done = CallOnDrop(&done);
            random_lease_turns(first.wrapping_add(number));
            Ok(random_leases(first.wrapping_add(number)))
        });
        let figures = Figures {
            runs: self.runs,
            failures: results.iter().filter(|result| result.is_err()).count(),
            tenures: results.iter().flatten().map(|counts| counts.tenures).sum(),
            resizes: results.iter().flatten().map(|counts| counts.resizes).sum(),
            measured: (!samples.is_empty()).then(|| Measured::new(&samples)),
        };
        let failure = (0..).zip(results).find_map(|(number, result)| {
            Some(Failure { seed: first.wrapping_add(number), what: result.err()? })
        });
        Ok((Outcome::new(figures, Curve::default())?, failure))
    }

    fn sample(&self, seed: u64) -> Result<Sample, Error> {
        let cluster = || Cluster::new(&self.conditions, seed);
        let release = |sim: &mut Sim, node| {
            sim.call(node, |_: &mut Candidate, cx| cx.release_lease(NAME));
        };
        let mut split = cluster()?;
        let cut = split.fail_over(|sim, node| sim.apply(&Fault::Partition(vec![node])))?;
        let (bytes_per_node, holder_bytes) = cluster()?.traffic();
        Ok(Sample {
            crash: cluster()?.fail_over(Sim::crash)?,
            cut,
            drop: cluster()?.fail_over(release)?,
            leave: cluster()?.fail_over(Sim::leave)?,
            lost_before: split.since_loss()?,
            minority: cluster()?.hold_in_minority(),
            lost_by_restarts: cluster()?.restart_voters(),
            lost_by_loss: cluster()?.lose_packets(),
            bytes_per_node,
            holder_bytes,
        })
    }
}

impl Measured {
    fn new(samples: &[Sample]) -> Self {
        let all = |figure: fn(&Sample) -> f64| samples.iter().map(figure).collect::<Vec<_>>();
        Self {
            samples: samples.len(),
            crash_s_median: quantile(&all(|it| it.crash), 0.5),
            crash_s_max: quantile(&all(|it| it.crash), 1.0),
            cut_s_median: quantile(&all(|it| it.cut), 0.5),
            cut_s_max: quantile(&all(|it| it.cut), 1.0),
            drop_s_median: quantile(&all(|it| it.drop), 0.5),
            drop_s_max: quantile(&all(|it| it.drop), 1.0),
            leave_s_median: quantile(&all(|it| it.leave), 0.5),
            leave_s_max: quantile(&all(|it| it.leave), 1.0),
            lost_before_s_min: quantile(&all(|it| it.lost_before), 0.0),
            minority_s_max: quantile(&all(|it| it.minority), 1.0),
            lost_by_restarts: samples.iter().map(|it| it.lost_by_restarts).sum(),
            lost_by_loss: samples.iter().map(|it| it.lost_by_loss).sum(),
            bytes_per_node_s: mean(&all(|it| it.bytes_per_node)),
            holder_bytes_per_s: mean(&all(|it| it.holder_bytes)),
        }
    }
}

/// Records when its node loses the lease.
#[derive(Default)]
struct Candidate {
    losses: Vec<Instant>,
}

impl App for Candidate {
    fn on_event(&mut self, _: &mut Cx<'_>, _: &Event<u32>) {}

    fn on_lease_event(&mut self, cx: &mut Cx<'_>, event: &LeaseEvent) {
        if matches!(event, LeaseEvent::Lost { .. }) {
            self.losses.push(cx.now());
        }
    }
}

/// A cluster in which all nodes want the lease, at a random moment of the first tenure.
struct Cluster {
    sim: Sim,
    holder: usize,
}

impl Cluster {
    fn new(conditions: &Conditions, seed: u64) -> Result<Self, Error> {
        let config = conditions.config();
        let mut sim = conditions.settled_apps(seed, NODES, &config, |_| Candidate::default())?;
        let mut random = Random::new(seed, STREAM);
        for node in 0..NODES {
            sim.set_seeds(node, 0..NODES);
        }
        sim.set_seats(0..VOTERS);
        for node in 0..NODES {
            sim.run_for(Duration::from_millis(random.below(500)));
            let wanted = sim.call(node, |_: &mut Candidate, cx| cx.acquire_lease(NAME));
            wanted.map_err(|error| error.to_string())?;
        }
        sim.run_for(Duration::from_millis(15_000 + random.below(4_000)));
        let (holder, _) = sim.lease_holder(NAME).ok_or("no node acquired the lease")?;
        Ok(Self { sim, holder })
    }

    /// Ends the tenure by `end`, and returns the seconds until another node holds the lease.
    fn fail_over(&mut self, end: impl FnOnce(&mut Sim, usize)) -> Result<f64, Error> {
        end(&mut self.sim, self.holder);
        let has_next = |sim: &Sim| sim.lease_holder(NAME).is_some_and(|(it, _)| it != self.holder);
        seconds_or_timeout(self.sim.run_until(MINUTE, has_next), "the next holder")
    }

    /// Returns the seconds since the first holder learnt that it lost the lease.
    fn since_loss(&self) -> Result<f64, Error> {
        let lost = self.sim.app::<Candidate>(self.holder).and_then(|app| app.losses.first());
        let lost = lost.ok_or("the next holder started before the old one learnt of its loss")?;
        Ok(self.sim.now().saturating_duration_since(*lost).as_secs_f64())
    }

    /// Partitions off the holder and one other candidate, so that their side has one voter, for a minute. Returns the
    /// seconds until that side last had a holder.
    fn hold_in_minority(mut self) -> f64 {
        let side = vec![self.holder, if self.holder < VOTERS { VOTERS } else { 0 }];
        self.sim.apply(&Fault::Partition(side.clone()));
        let begin = self.sim.now();
        let mut last = self.sim.now();
        while self.sim.now() < begin + MINUTE {
            let is_held = self.sim.lease_holder(NAME).is_some_and(|(it, _)| side.contains(&it));
            self.sim.run_for(Duration::from_millis(10));
            if is_held {
                last = self.sim.now();
            }
        }
        last.saturating_duration_since(begin).as_secs_f64()
    }

    /// Restarts each voter except the holder in turn. Returns the number of tenures lost.
    fn restart_voters(mut self) -> usize {
        for voter in (0..VOTERS).filter(|&voter| voter != self.holder) {
            self.sim.restart(voter);
            self.sim.run_for(3 * Leases::DURATION);
        }
        self.losses()
    }

    /// Drops 30% of the packets for 30 minutes. Returns the number of tenures lost.
    fn lose_packets(mut self) -> usize {
        self.sim.apply(&Fault::Loss(0.3));
        self.sim.run_for(30 * MINUTE);
        self.losses()
    }

    fn losses(&self) -> usize {
        self.sim.apps::<Candidate>().map(|(_, app)| app.losses.len()).sum()
    }

    /// Returns the bytes that the average node and the holder send per second.
    fn traffic(mut self) -> (f64, f64) {
        let all_before = self.sim.total_traffic();
        let holder_before = self.sim.traffic(self.holder);
        self.sim.run_for(MINUTE);
        let all = (self.sim.total_traffic() - all_before).bytes() as f64;
        let holder = (self.sim.traffic(self.holder) - holder_before).bytes() as f64;
        (all / NODES as f64 / MINUTE.as_secs_f64(), holder / MINUTE.as_secs_f64())
    }
}
