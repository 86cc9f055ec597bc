//! The lease workload: several candidates for one lease. The simulator itself fails a run with two holders.

use std::fmt::{self, Display, Formatter};
use std::time::Duration;

use gossip_core::lease::Seat;
use gossip_sim::Sim;
use gossip_sim::raw::Random;

use super::process::Process;
use super::{Crossing, Generator, Symptom, Workload};
use crate::scenario::statistics::all_but;

const NAME: &str = "load";

/// The allowance for one candidate's queries to one voter and their responses, in bytes per second.
const PAIR_BUDGET: f64 = 200.0;

#[derive(Clone, Debug)]
pub(super) struct Lease {
    voters: Vec<usize>,
    candidates: Vec<usize>,
}

impl Lease {
    pub(super) fn draw(random: &mut Random, members: usize) -> Self {
        let voters = [3, 5][random.below(2) as usize];
        let candidates = 2 + random.below(3) as usize;
        Self {
            voters: all_but(random, members, members - voters),
            candidates: all_but(random, members, members - candidates),
        }
    }

    fn can_be_held(&self, sim: &Sim) -> bool {
        let running = |members: &[usize]| members.iter().filter(|&&it| is_running(sim, it)).count();
        running(&self.candidates) > 0 && 2 * running(&self.voters) > self.voters.len()
    }
}

impl Workload for Lease {
    fn budget(&self, _: Crossing) -> f64 {
        (self.voters.len() * self.candidates.len()) as f64 * PAIR_BUDGET
    }

    fn start(&self, _seed: u64) -> Box<dyn Generator> {
        Box::new(self.clone())
    }
}

impl Display for Lease {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "voters {:?}, candidates {:?}", self.voters, self.candidates)
    }
}

impl Generator for Lease {
    fn label(&self) -> &'static str {
        "lease vacant"
    }

    /// Gives the members that have just started their roles.
    fn tick(&mut self, sim: &mut Sim, _elapsed: Duration) {
        for (ordinal, &voter) in self.voters.iter().enumerate() {
            if is_running(sim, voter) && sim.seat(voter).is_none() {
                sim.set_seat(voter, Seat::new(ordinal, self.voters.len()).ok());
            }
        }
        for &member in &self.candidates {
            if is_running(sim, member)
                && sim.app::<Process>(member).is_some_and(|it| !it.is_candidate)
            {
                let result = sim.call(member, |process: &mut Process, cx| {
                    process.is_candidate = true;
                    cx.acquire_lease(NAME)
                });
                result.unwrap_or_else(|error| {
                    panic!("member {member} cannot be a candidate: {error}")
                });
            }
        }
    }

    fn sample(&mut self, sim: &Sim) -> Option<Symptom> {
        let is_vacant = self.can_be_held(sim) && sim.lease_holder(NAME).is_none();
        is_vacant.then(|| Symptom::current("the lease has no holder"))
    }

    fn details(&self, sim: &Sim) -> Option<String> {
        (!self.can_be_held(sim)).then(|| "the lease has lost its quorum or all candidates".into())
    }
}

/// Also accepts a member of a site that has yet to join.
fn is_running(sim: &Sim, member: usize) -> bool {
    member < sim.len() && sim.is_running(member)
}

#[cfg(test)]
mod tests {
    use super::super::testing;
    use super::*;

    #[test]
    fn vacant_lease_is_a_symptom_while_a_quorum_runs() {
        let mut sim = testing::cluster();
        let mut lease = Lease { voters: vec![0, 1, 2], candidates: vec![2, 3] };
        assert_eq!(testing::run(&mut lease, &mut sim, 10), None);

        sim.cut(|_, _| true);
        sim.crash(0);
        assert!(testing::run(&mut lease, &mut sim, 10).is_some());

        sim.crash(1);
        assert_eq!(lease.sample(&sim), None);
    }
}
