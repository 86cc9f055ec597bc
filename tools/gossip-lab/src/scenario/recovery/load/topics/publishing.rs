//! Runs the publishers.

use std::ops::Range;
use std::time::Duration;

use gossip_core::CommandError;
use gossip_sim::Sim;

use super::Publisher;
use super::ledger::Ledger;
use crate::scenario::Error;
use crate::scenario::recovery::load::process::Process;
use crate::scenario::recovery::load::{Generator, Symptom};
use crate::scenario::statistics::quantile;

/// Publishes on schedule, and skips a message if its publisher is busy.
#[derive(Default)]
pub(super) struct Publishing {
    publishers: Vec<Publisher>,
    ledger: Ledger,
    rejected: usize,
    /// A member that has rejected a message since the last sample.
    busy: Option<usize>,
}

impl Publishing {
    pub(super) fn new(publishers: Vec<Publisher>) -> Self {
        Self { publishers, ..Self::default() }
    }
}

impl Generator for Publishing {
    fn label(&self) -> &'static str {
        "messages late"
    }

    fn tick(&mut self, sim: &mut Sim, elapsed: Duration) {
        for publisher in self.publishers.iter().filter(|it| it.is_due(elapsed)) {
            let next = sim.present().find(|&member| member >= publisher.member);
            let Some(member) = next.or_else(|| sim.present().next()) else { return };
            match self.ledger.publish(sim, member, publisher.len) {
                Ok(()) => {}
                Err(CommandError::Busy) => {
                    self.rejected += 1;
                    self.busy = Some(member);
                }
                Err(error) => panic!("member {member} failed to publish: {error}"),
            }
        }
    }

    fn sample(&mut self, sim: &Sim) -> Option<Symptom> {
        let busy =
            self.busy.take().map(|member| Symptom::current(format!("publisher {member} is busy")));
        let gap = self.ledger.sample_gaps(sim);
        let late = self.ledger.sample_latency(sim);
        gap.or(busy).or(late)
    }

    fn backlog(&self, sim: &Sim, site: &Range<usize>, copies: usize) -> usize {
        self.ledger.backlog(sim, site, copies)
    }

    fn check(&self, sim: &Sim) -> Result<(), Error> {
        self.ledger.check(sim)
    }

    fn details(&self, sim: &Sim) -> Option<String> {
        let per_member = |count: &dyn Fn(&Process) -> usize| {
            let counts: Vec<_> = sim.apps().map(|(_, process)| count(process) as f64).collect();
            format!("median {:.0}, max {:.0}", quantile(&counts, 0.5), quantile(&counts, 1.0))
        };
        Some(format!(
            "{} messages accepted, {} busy; gaps per member: {}; messages in gaps: {}",
            self.ledger.accepted(),
            self.rejected,
            per_member(&|process| process.gaps.len()),
            per_member(&|process| self.ledger.lost(process)),
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::recovery::load::{TICK, testing};

    #[test]
    fn busy_publisher_is_a_symptom() {
        let mut sim = testing::cluster();
        sim.cut(|_, _| true);
        let flood = Publisher { member: 1, len: 500_000, period: TICK, phase: Duration::ZERO };
        let symptom = testing::run(&mut Publishing::new(vec![flood]), &mut sim, 1);
        assert_eq!(symptom.unwrap().what, "publisher 1 is busy");
    }
}
