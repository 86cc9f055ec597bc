//! The topics workload: a few steady publishers, to which all members subscribe.

mod ledger;
mod publishing;

use std::fmt::{self, Display, Formatter};
use std::time::Duration;

use gossip_sim::raw::Random;

use super::{Crossing, Generator, TICK, Workload};
use crate::scenario::statistics::log_uniform;
use publishing::Publishing;

/// The payload bytes that surely fit in a datagram.
const FRAGMENT: usize = 1_100;

/// The allowance for the headers and the ack of one fragment, in bytes.
const OVERHEAD: usize = 150;

/// The most fragments that all members together receive per second. It bounds the cost of a run.
const MAX_FRAGMENT_RATE: usize = 600;

/// The times between two messages of a publisher. Each divides the time over which traffic is measured.
const PERIODS_MS: [usize; 6] = [100, 200, 500, 1_000, 2_000, MAX_PERIOD_MS];
const MAX_PERIOD_MS: usize = 3_000;

#[derive(Clone, Copy, Debug)]
struct Publisher {
    /// While this member is down, the next running member publishes instead.
    member: usize,
    len: usize,
    period: Duration,
    /// The time of the message within each period.
    phase: Duration,
}

impl Publisher {
    /// Draws a publisher that gets one of `shares` equal shares of [`MAX_FRAGMENT_RATE`].
    fn draw(random: &mut Random, members: usize, shares: usize) -> Self {
        let max_len =
            |period_ms| MAX_FRAGMENT_RATE * period_ms / (1_000 * members * shares) * FRAGMENT;
        let (shortest, longest) = if random.below(2) == 0 { (16.0, 1e3) } else { (1e3, 20e3) };
        let len = (log_uniform(random, shortest, longest) as usize).min(max_len(MAX_PERIOD_MS));
        let periods = &PERIODS_MS[PERIODS_MS.partition_point(|&period| max_len(period) < len)..];
        let period_ms = periods[random.below(periods.len() as u64) as usize] as u64;
        Self {
            member: random.below(members as u64) as usize,
            len,
            period: Duration::from_millis(period_ms),
            phase: TICK * random.below(period_ms / TICK.as_millis() as u64) as u32,
        }
    }

    fn is_due(&self, elapsed: Duration) -> bool {
        elapsed.as_millis() % self.period.as_millis() == self.phase.as_millis()
    }
}

/// What the members publish.
#[derive(Debug)]
pub(super) struct Topics {
    publishers: Vec<Publisher>,
}

impl Topics {
    pub(super) fn draw(random: &mut Random, members: usize) -> Self {
        let count = 2 + random.below(4) as usize;
        Self { publishers: (0..count).map(|_| Publisher::draw(random, members, count)).collect() }
    }
}

impl Workload for Topics {
    fn budget(&self, crossing: Crossing) -> f64 {
        let rate = |it: &Publisher| copy_bytes(it.len) as f64 / it.period.as_secs_f64();
        self.publishers.iter().map(rate).sum::<f64>() * crossing.copies as f64
    }

    fn start(&self, _seed: u64) -> Box<dyn Generator> {
        Box::new(Publishing::new(self.publishers.clone()))
    }
}

impl Display for Topics {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let describe = |it: &Publisher| format!("{}: {} B/{:?}", it.member, it.len, it.period);
        let publishers: Vec<_> = self.publishers.iter().map(describe).collect();
        write!(f, "publishers [{}]", publishers.join(", "))
    }
}

/// Returns the budget for one copy of a message and its acks.
const fn copy_bytes(len: usize) -> usize {
    len + len.div_ceil(FRAGMENT) * OVERHEAD
}
