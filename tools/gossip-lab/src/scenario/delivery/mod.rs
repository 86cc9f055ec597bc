//! The cost of reliable broadcast, and the time to recover missed messages.

mod members;
mod run;

use std::ops::Range;
use std::time::Duration;

use clap::{Args, ValueEnum, value_parser};
use gossip_sim::raw::Random;
use members::Members;
use run::Run;
use serde_json::{Value, json};

use super::statistics::quantile;
use super::{Conditions, Curve, Error, Outcome, nodes, object, seconds_or_timeout};

/// Forms a cluster or a swarm, lets it idle, then publishes ordered messages on a topic that all members subscribe to.
#[derive(Clone, Copy, Debug, Args)]
pub struct Delivery {
    /// What to measure.
    #[arg(value_enum)]
    pub case: Case,
    /// Run a swarm instead of a cluster. --preset and --requests are then ignored.
    #[arg(long)]
    pub swarm: bool,
    /// Number of members.
    #[arg(long, default_value_t = 50, value_parser = nodes)]
    pub nodes: usize,
    /// Number of messages. Ignored by `outage`.
    #[arg(long, default_value_t = 120, value_parser = value_parser!(u32).range(1..))]
    pub messages: u32,
    /// Messages per second. Ignored by `outage`.
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u32).range(1..))]
    pub rate: u32,
    /// Payload size in bytes.
    #[arg(long, default_value_t = 50, value_parser = value_parser!(u32).range(..=1 << 20))]
    pub bytes: u32,
    /// The network after the members have converged.
    #[command(flatten)]
    pub conditions: Conditions,
}

/// A measurement of [`Delivery`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Case {
    /// Random members publish. `datagrams` and `bytes` are per message and member. They exclude idle traffic and are
    /// counted until 30 s after the last message. Idle bytes are per member and second, measured before the messages
    /// and from 90 s after them. UDP headers are excluded.
    Cost,
    /// The members are partitioned in half for 100 s, and publish during at most the first 50 s. `gaps_s` is the time
    /// from reconnection until every member has reported every message or a gap.
    Split,
    /// One member is isolated while another publishes. `fetch_s` is the time from the first to the last message that it
    /// recovers.
    Fetch,
    /// Every member publishes twice, 40 s apart. The second round takes one second, during which 5% of the members are
    /// isolated.
    Outage,
}

/// The random stream that chooses publishers.
const STREAM: u64 = u64::MAX;

const SECOND: Duration = Duration::from_secs(1);

/// The time for which members retain a message, and may send traffic for it.
const WINDOW: Duration = Duration::from_secs(30);

/// The time after which members have nothing more to report.
const QUIET_PERIOD: Duration = Duration::from_secs(90);

const SPLIT: Duration = Duration::from_secs(100);

impl Delivery {
    pub(super) fn run(&self, seed: u64) -> Result<Outcome, Error> {
        let form = if self.swarm { Members::swarm } else { Members::cluster };
        let members = form(self.conditions, seed, self.nodes)?;
        let mut run = Run::new(members, self.nodes, self.bytes as usize);
        let mut random = Random::new(seed, STREAM);
        run.run_for(30 * SECOND);
        let figures = match self.case {
            Case::Cost => self.cost(&mut run, &mut random),
            Case::Split => self.split(&mut run, &mut random)?,
            Case::Fetch => self.fetch(&mut run, &mut random),
            Case::Outage => self.outage(&mut run),
        };
        if run.outcomes.messages == 0 {
            return Err("no member can publish: lower --bytes".into());
        }
        let mut all = object(figures)?;
        all.extend(object(run.outcomes)?);
        Outcome::new(all, Curve::default())
    }

    /// Publishes at the configured rate, each message from a random member in `publishers`.
    fn stream(&self, run: &mut Run, random: &mut Random, publishers: Range<usize>, messages: u32) {
        let begin = run.now;
        for number in 1..=messages {
            run.publish(publishers.start + random.below(publishers.len() as u64) as usize);
            run.run_for((begin + SECOND * number / self.rate).saturating_sub(run.now));
        }
    }

    fn cost(&self, run: &mut Run, random: &mut Random) -> Value {
        let idle = |run: &mut Run| run.traffic(|run| run.run_for(60 * SECOND));
        let [idle_datagrams, idle_bytes] = idle(run);
        let begin = run.now;
        let [datagrams, bytes] = run.traffic(|run| {
            self.stream(run, random, 0..self.nodes, self.messages);
            run.run_for(WINDOW);
        });
        let period = (run.now - begin).as_secs_f64() / run.outcomes.messages as f64;
        run.run_for(QUIET_PERIOD - WINDOW);
        let [_, idle_bytes_after] = idle(run);
        json!({
            "datagrams": (datagrams - idle_datagrams) * period,
            "bytes": (bytes - idle_bytes) * period,
            "idle_bytes_before": idle_bytes,
            "idle_bytes_after": idle_bytes_after,
            "delay_s_p99": quantile(&run.delays, 0.99),
            "delay_s_max": quantile(&run.delays, 1.0),
        })
    }

    fn split(&self, run: &mut Run, random: &mut Random) -> Result<Value, Error> {
        let half = self.nodes / 2;
        let end = run.now + SPLIT;
        run.members.cut(0..half);
        let max_messages = self.rate.saturating_mul(SPLIT.as_secs() as u32 / 2);
        self.stream(run, random, 0..self.nodes, self.messages.min(max_messages));
        run.run_for(end - run.now);
        run.members.heal();
        let met = run.run_until(600 * SECOND, |run| run.members.are_sides_connected(half));
        let met_s = seconds_or_timeout(met, "the halves meet")?;
        let gaps = run.run_until(QUIET_PERIOD, |run| run.outcomes.silent == 0);
        Ok(json!({ "met_s": met_s, "gaps_s": gaps.map(|took| took.as_secs_f64()) }))
    }

    fn fetch(&self, run: &mut Run, random: &mut Random) -> Value {
        run.members.cut(0..1);
        // Let the publisher give up on that member, or it would be busy waiting for its acks.
        run.run_for(15 * SECOND);
        self.stream(run, random, 1..2, self.messages);
        run.members.heal();
        run.run_until(QUIET_PERIOD, |run| run.outcomes.silent == 0);
        json!({ "fetch_s": run.arrivals.map(|(first, last)| (last - first).as_secs_f64()) })
    }

    fn outage(&self, run: &mut Run) -> Value {
        let all_publish = |run: &mut Run, span: Duration| {
            let begin = run.now;
            for member in 0..self.nodes {
                run.publish(member);
                let due = begin + span * (member as u32 + 1) / self.nodes as u32;
                run.run_for(due.saturating_sub(run.now));
            }
        };
        all_publish(run, 10 * SECOND);
        run.run_for(30 * SECOND);
        let away = (0..self.nodes).step_by(20);
        for member in away.clone() {
            run.members.cut(member..member + 1);
        }
        all_publish(run, SECOND);
        run.members.heal();
        let recovered = run.run_until(QUIET_PERIOD, |run| run.outcomes.silent == 0);
        json!({ "away": away.len(), "recovered_s": recovered.map(|took| took.as_secs_f64()) })
    }
}
