//! The calls workload: steady calls between random members.

use std::collections::VecDeque;
use std::fmt::{self, Display, Formatter};
use std::time::Duration;

use gossip_core::{CommandError, Instant};
use gossip_sim::Sim;
use gossip_sim::raw::Random;

use super::process::{Process, payload};
use super::{Crossing, Generator, Symptom, Workload, draw_member};
use crate::scenario::listener::{draw_other, topic};
use crate::scenario::statistics::log_uniform;

/// A random stream that no node, plan or other workload uses.
const STREAM: u64 = u64::MAX - 10;

const TIMEOUT: Duration = Duration::from_secs(5);

/// The allowance for the headers of a call or a response, in bytes.
const OVERHEAD: usize = 100;

#[derive(Clone, Copy, Debug)]
pub(super) struct Calls {
    /// The length of each call and each response.
    len: usize,
    period: Duration,
}

impl Calls {
    pub(super) fn draw(random: &mut Random) -> Self {
        Self {
            len: log_uniform(random, 16.0, 4_000.0) as usize,
            period: Duration::from_millis([300, 600, 1_200][random.below(3) as usize]),
        }
    }
}

impl Workload for Calls {
    fn budget(&self, _: Crossing) -> f64 {
        // A bus carries both the call and its response.
        (2 * (self.len + OVERHEAD)) as f64 / self.period.as_secs_f64()
    }

    fn start(&self, seed: u64) -> Box<dyn Generator> {
        let random = Random::new(seed, STREAM);
        Box::new(Calling { workload: *self, random, open: VecDeque::new(), made: 0, failed: 0 })
    }
}

impl Display for Calls {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "calls of {} B/{:?}", self.len, self.period)
    }
}

struct Call {
    number: u32,
    caller: usize,
    callee: usize,
    at: Instant,
    rejection: Option<CommandError>,
}

impl Call {
    fn failure(&self, sim: &Sim) -> Option<Symptom> {
        let Self { caller, callee, .. } = *self;
        if Process::running_since(sim, caller, self.at)?.responses.contains(&self.number) {
            return None;
        }
        let reason = self.rejection.as_ref().map_or("no response".into(), ToString::to_string);
        let what = format!("a call from member {caller} to {callee} fails ({reason})");
        Some(Symptom { what, age: sim.now().saturating_duration_since(self.at) })
    }
}

struct Calling {
    workload: Calls,
    random: Random,
    /// The calls whose result has not been checked, oldest first.
    open: VecDeque<Call>,
    made: u32,
    failed: usize,
}

impl Generator for Calling {
    fn label(&self) -> &'static str {
        "calls failing"
    }

    fn tick(&mut self, sim: &mut Sim, elapsed: Duration) {
        let is_due = elapsed.as_millis().is_multiple_of(self.workload.period.as_millis());
        if !is_due || sim.present().count() < 2 {
            return;
        }
        let Some(caller) = draw_member(sim, &mut self.random) else { return };
        let callee = draw_other(sim, caller, &mut self.random);
        let to = sim.id(callee);
        let payload = payload(self.made, self.workload.len);
        let rejection =
            sim.command(caller, |node, now| node.call(now, to, topic(), &payload, TIMEOUT)).err();
        self.open.push_back(Call { number: self.made, caller, callee, at: sim.now(), rejection });
        self.made += 1;
    }

    fn sample(&mut self, sim: &Sim) -> Option<Symptom> {
        let due = self.open.partition_point(|call| call.at + TIMEOUT <= sim.now());
        let mut failures: Vec<_> =
            self.open.drain(..due).filter_map(|it| it.failure(sim)).collect();
        self.failed += failures.len();
        failures.pop()
    }

    fn details(&self, _: &Sim) -> Option<String> {
        Some(format!("{} of {} calls failed", self.failed, self.made))
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing;
    use super::*;

    #[test]
    fn failed_call_is_a_symptom() {
        let mut sim = testing::cluster();
        let mut calls = Calls::draw(&mut Random::new(1, 0)).start(1);
        assert_eq!(testing::run(&mut *calls, &mut sim, 10), None);

        sim.cut(|_, _| true);
        assert!(testing::run(&mut *calls, &mut sim, 10).is_some());
    }
}
