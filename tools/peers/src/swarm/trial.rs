//! A swarm of either system under measurement: its time, its messages, and their reach.

use std::ops::Range;
use std::time::Duration;

use serde::Serialize;

use super::members::{Members, TICK};
use crate::Error;
use crate::broadcast::{Report, payload};

/// Time within which the members join. It is the period of iroh-gossip's shuffles, so that these
/// fall evenly on each later window.
const JOINING: Duration = Duration::from_secs(60);

/// Time from the last join to the measurement.
const CONVERGENCE: Duration = Duration::from_mins(3);

/// How many of the other live members a message reached, and when. A time is infinite if it never arrived.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(super) struct Reach {
    /// The share that has it.
    pub(super) share: f64,
    /// Seconds until 99 % had it, until all had it, and until it last reached anybody.
    pub(super) p99_s: f64,
    pub(super) all_s: f64,
    pub(super) last_s: f64,
}

/// A swarm, and the record of its messages.
pub(super) struct Trial<M> {
    pub(super) members: M,
    /// Number of payloads that arrived, repeated ones included.
    pub(super) copies: u64,
    now: Duration,
    messages: Vec<Message>,
}

struct Message {
    published: Duration,
    /// For each member that has it the time that it took, ascending.
    delays: Vec<Duration>,
}

impl<M: Members> Trial<M> {
    /// Lets `size` members join an empty swarm and converge.
    pub(super) fn form(mut members: M, size: u32) -> Self {
        let pause = Duration::from_micros((JOINING / size).as_micros() as u64);
        for _ in 0..size {
            members.join();
            members.run_for(pause);
        }
        members.run_for(CONVERGENCE);
        Self { members, copies: 0, now: pause * size + CONVERGENCE, messages: Vec::new() }
    }

    /// Runs for this time and records what arrives.
    pub(super) fn wait(&mut self, duration: Duration) {
        self.members.run_for(duration);
        self.now += duration;
        let received = self.members.take_received();
        self.copies += received.copies;
        for Report { number, at } in received.reports {
            let Message { published, delays } = &mut self.messages[number as usize];
            let ticks = (u128::from(at) - published.as_micros()).div_ceil(TICK.as_micros());
            delays.push(TICK * ticks as u32);
        }
    }

    /// Lets each of these members publish, and waits after each. Returns the numbers of the messages.
    pub(super) fn publish(
        &mut self,
        publishers: &[u32],
        interval: Duration,
    ) -> Result<Range<usize>, Error> {
        let first = self.messages.len();
        for publisher in publishers {
            self.members.publish(*publisher, &payload(self.messages.len() as u32))?;
            self.messages.push(Message { published: self.now, delays: Vec::new() });
            self.wait(interval);
        }
        Ok(first..self.messages.len())
    }

    /// Returns the reach of each of these messages in a swarm of `live` members.
    pub(super) fn reach(&self, numbers: Range<usize>, live: usize) -> Vec<Reach> {
        self.messages[numbers].iter().map(|message| Reach::new(&message.delays, live - 1)).collect()
    }
}

impl Reach {
    fn new(delays: &[Duration], expected: usize) -> Self {
        let seconds = |delay: Option<&Duration>| delay.map_or(f64::INFINITY, Duration::as_secs_f64);
        let until = |percent: usize| seconds(delays.get((expected * percent).div_ceil(100) - 1));
        let share = delays.len() as f64 / expected as f64;
        Self { share, p99_s: until(99), all_s: until(100), last_s: seconds(delays.last()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unreached_members_count_in_percentiles() {
        let delays: Vec<_> = (1..=199).map(Duration::from_secs).collect();
        let reach = Reach { share: 0.995, p99_s: 198.0, all_s: f64::INFINITY, last_s: 199.0 };
        assert_eq!(Reach::new(&delays, 200), reach);
    }
}
