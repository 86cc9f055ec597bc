//! Compares the accepted messages with what each member has received.

use std::ops::Range;
use std::time::Duration;

use gossip_core::{CommandError, Instant, NodeId, Order};
use gossip_sim::Sim;

use super::copy_bytes;
use crate::scenario::Error;
use crate::scenario::listener::topic;
use crate::scenario::recovery::load::Symptom;
use crate::scenario::recovery::load::process::{Gap, Process, payload};

/// The time in which a steady message must reach every member.
const MAX_LATENCY: Duration = Duration::from_secs(5);

/// The default `broadcast.window`, after which a missing message must have become a gap.
const RETENTION: Duration = Duration::from_secs(30);

/// A member skips the messages from before its start, and that cutoff is approximate.
const START_MARGIN: Duration = Duration::from_secs(1);

struct Message {
    number: usize,
    publisher: usize,
    origin: NodeId,
    sequence: u64,
    len: usize,
    at: Instant,
}

impl Message {
    fn age(&self, sim: &Sim) -> Duration {
        sim.now().saturating_duration_since(self.at)
    }

    /// Returns the members that must report the message or a gap. There are none if it was lost with its publisher.
    fn subscribers<'a>(&self, sim: &'a Sim) -> impl Iterator<Item = (usize, &'a Process)> {
        let is_known = Process::running_since(sim, self.publisher, self.at).is_some()
            || sim.apps().any(|(_, process)| self.is_delivered(process));
        sim.apps::<Process>()
            .filter(move |(_, it)| is_known && it.started + START_MARGIN <= self.at)
    }

    fn is_delivered(&self, process: &Process) -> bool {
        process.delivered_at(self.number).is_some()
    }

    /// A gap does not name the publisher's generation, so any later gap with the sequence number counts.
    fn is_in_gap(&self, process: &Process) -> bool {
        let covers =
            |gap: &Gap| gap.origin == self.origin && gap.sequences.contains(&self.sequence);
        process.gaps.iter().filter(|gap| gap.at >= self.at).any(covers)
    }

    /// Returns the subscribers that have reported neither the message nor a gap.
    fn pending(&self, sim: &Sim) -> impl Iterator<Item = usize> {
        self.subscribers(sim)
            .filter(|(_, process)| !self.is_delivered(process) && !self.is_in_gap(process))
            .map(|(member, _)| member)
    }

    fn lateness(&self, sim: &Sim) -> Option<Symptom> {
        let is_late =
            |it: &Process| it.delivered_at(self.number).is_none_or(|at| at > self.at + MAX_LATENCY);
        let (member, _) = self.subscribers(sim).find(|(_, process)| is_late(process))?;
        let what = format!("{} is late on member {member}", self.describe());
        Some(Symptom { what, age: self.age(sim) })
    }

    fn describe(&self) -> String {
        format!("message {} of member {} ({} B)", self.sequence, self.publisher, self.len)
    }
}

/// All accepted messages, oldest first.
#[derive(Default)]
pub(super) struct Ledger {
    messages: Vec<Message>,
    /// The number of leading `messages` whose latency has been checked.
    sampled: usize,
    gaps_sampled_at: Option<Instant>,
}

impl Ledger {
    pub(super) fn publish(
        &mut self,
        sim: &mut Sim,
        publisher: usize,
        len: usize,
    ) -> Result<(), CommandError> {
        let number = self.messages.len();
        let payload = payload(number as u32, len);
        let sequence =
            sim.command(publisher, |node, now| node.publish(now, topic(), &payload, Order::Fifo))?;
        let origin = sim.id(publisher);
        self.messages.push(Message { number, publisher, origin, sequence, len, at: sim.now() });
        Ok(())
    }

    pub(super) fn accepted(&self) -> usize {
        self.messages.len()
    }

    /// Returns the number of messages for which a member has only a gap.
    pub(super) fn lost(&self, process: &Process) -> usize {
        let since_start = self.messages.iter().filter(|it| it.at >= process.started);
        since_start.filter(|it| !it.is_delivered(process) && it.is_in_gap(process)).count()
    }

    /// Reports a gap since the previous sample.
    pub(super) fn sample_gaps(&mut self, sim: &Sim) -> Option<Symptom> {
        let previous = self.gaps_sampled_at.replace(sim.now());
        let has_new_gap = |process: &Process| process.gaps.last().map(|gap| gap.at) > previous;
        let (member, _) = sim.apps().find(|(_, process)| has_new_gap(process))?;
        Some(Symptom::current(format!("member {member} reports a gap")))
    }

    /// Reports the newest message that has become late since the previous sample.
    pub(super) fn sample_latency(&mut self, sim: &Sim) -> Option<Symptom> {
        let due = self.messages.partition_point(|message| message.age(sim) >= MAX_LATENCY);
        let first = std::mem::replace(&mut self.sampled, due);
        self.messages[first..due].iter().rev().find_map(|message| message.lateness(sim))
    }

    /// Returns the bytes that can still be retransmitted to `site`, with at most `copies` of each message.
    pub(super) fn backlog(&self, sim: &Sim, site: &Range<usize>, copies: usize) -> usize {
        let is_bus = site.len() == sim.len();
        let bytes = |message: &Message| {
            let receivers = message.pending(sim).filter(|member| site.contains(member));
            receivers.take(copies).count() * copy_bytes(message.len)
        };
        let retained = self.messages.iter().filter(|message| message.age(sim) < RETENTION);
        retained.filter(|it| is_bus || !site.contains(&it.publisher)).map(bytes).sum()
    }

    /// Checks that every subscriber has reported each expired message, or a gap for it.
    pub(super) fn check(&self, sim: &Sim) -> Result<(), Error> {
        let expired = self.messages.iter().filter(|message| message.age(sim) > RETENTION);
        let mut missing = expired.filter_map(|it| Some((it, it.pending(sim).next()?)));
        let Some((oldest, member)) = missing.next() else { return Ok(()) };
        Err(format!(
            "{} messages are missing without a gap, first {} from {}s earlier on member {member}",
            1 + missing.count(),
            oldest.describe(),
            oldest.age(sim).as_secs(),
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::recovery::load::testing;

    fn publish_during_outage(outage: Duration) -> (Sim, Ledger) {
        let mut sim = testing::cluster();
        let mut ledger = Ledger::default();
        sim.cut(|_, _| true);
        ledger.publish(&mut sim, 0, 850).unwrap();
        sim.run_for(outage);
        sim.heal();
        (sim, ledger)
    }

    #[test]
    fn delayed_message_is_backlog_and_late() {
        let (mut sim, mut ledger) = publish_during_outage(MAX_LATENCY);
        assert_eq!(ledger.backlog(&sim, &(0..2), 2), 0);
        assert_eq!(ledger.backlog(&sim, &(2..4), 1), 1_000);
        assert_eq!(ledger.backlog(&sim, &(0..4), 4), 3_000);

        sim.run_for(RETENTION);
        assert_eq!(ledger.check(&sim), Ok(()));
        assert!(ledger.sample_latency(&sim).unwrap().what.contains("is late"));

        ledger.publish(&mut sim, 0, 850).unwrap();
        sim.run_for(MAX_LATENCY);
        assert_eq!(ledger.sample_latency(&sim), None);
    }

    #[test]
    fn lost_message_fails_the_check_until_it_is_a_gap() {
        let (mut sim, mut ledger) = publish_during_outage(2 * RETENTION);
        assert!(ledger.check(&sim).unwrap_err().contains("without a gap"));

        sim.run_for(3 * RETENTION);
        assert_eq!(ledger.check(&sim), Ok(()));
        assert_eq!(ledger.lost(sim.app(1).unwrap()), 1);
        assert!(ledger.sample_gaps(&sim).is_some());
        assert_eq!(ledger.sample_gaps(&sim), None);
    }

    #[test]
    fn message_that_only_its_publisher_knew_may_vanish() {
        let (mut sim, ledger) = publish_during_outage(2 * RETENTION);
        sim.crash(0);
        assert_eq!(ledger.check(&sim), Ok(()));
    }
}
