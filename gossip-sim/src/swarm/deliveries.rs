//! Tracks the outcome of each message at each member, and checks the delivery invariants.

use std::collections::BTreeMap;
use std::time::Duration;

use gossip_core::swarm::{Event, Message};
use gossip_core::{NodeId, Swarm};

/// Delivery statistics for the messages published so far.
///
/// A message is expected at every live, non-hostile member that had started when it was published, except its
/// publisher.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Reach {
    /// The latency of each delivery, in ascending order.
    pub delays: Vec<Duration>,
    /// The number of expected deliveries that were reported as a gap instead.
    pub gaps: usize,
    /// The number of expected deliveries that were reported neither as a message nor as a gap.
    pub missing: usize,
    /// The highest hop count of any delivery.
    pub last_hop: u8,
}

/// The outcome of a message at a member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Outcome {
    #[default]
    Missing,
    Delivered {
        micros: u32,
        hops: u8,
    },
    Gap,
    /// The application ignored or rejected it.
    Refused,
}

struct Publication {
    at: u64,
    by: usize,
    payload: Box<[u8]>,
    /// By member.
    outcomes: Vec<Outcome>,
}

/// The messages of one generation of an origin.
#[derive(Default)]
struct Stream {
    publications: BTreeMap<u64, Publication>,
    /// By member: the last message that it reported, or zero.
    last: Vec<u64>,
}

#[derive(Default)]
pub(super) struct Deliveries {
    streams: BTreeMap<(NodeId, u32), Stream>,
    /// By member: the time of its last gap from 0 to 0, which covers all earlier messages, or zero.
    horizons: Vec<u64>,
}

/// A violation, as the end of a sentence about a member.
type Violation = &'static str;

impl Deliveries {
    pub(super) fn on_published(
        &mut self,
        at: u64,
        by: usize,
        origin: (NodeId, u32),
        sequence: u64,
        payload: &[u8],
    ) {
        let publication = Publication { at, by, payload: payload.into(), outcomes: Vec::new() };
        self.streams.entry(origin).or_default().publications.insert(sequence, publication);
    }

    /// Forgets what the earlier generation of a member reported.
    pub(super) fn on_restart(&mut self, member: usize) {
        *entry_mut(&mut self.horizons, member) = 0;
        for stream in self.streams.values_mut() {
            *entry_mut(&mut stream.last, member) = 0;
            for publication in stream.publications.values_mut() {
                *entry_mut(&mut publication.outcomes, member) = Outcome::Missing;
            }
        }
    }

    pub(super) fn on_refused(&mut self, member: usize, message: &Message) {
        let stream = self.streams.get_mut(&(message.origin, message.life));
        if let Some(publication) =
            stream.and_then(|stream| stream.publications.get_mut(&message.sequence))
        {
            *entry_mut(&mut publication.outcomes, member) = Outcome::Refused;
        }
    }

    pub(super) fn on_event(
        &mut self,
        now: u64,
        member: usize,
        swarm: &Swarm<u32>,
        event: &Event<u32>,
    ) -> Result<(), Violation> {
        let horizon = entry_mut(&mut self.horizons, member);
        match *event {
            Event::Message(Message {
                origin,
                life: generation,
                sequence,
                hops,
                ref payload,
                ..
            }) => {
                let Some(stream) = self.streams.get_mut(&(origin, generation)) else {
                    return Ok(());
                };
                stream.on_message(now, (member, *horizon), (sequence, hops), payload)
            }
            Event::Gap { origin, first: 0, last: 0, .. } if origin == swarm.id() => {
                *horizon = now;
                Ok(())
            }
            Event::Gap { first: 0, .. } => Err("reports an invalid gap that starts at 0"),
            Event::Gap { origin, life: generation, first, last } => {
                let Some(stream) = self.streams.get_mut(&(origin, generation)) else {
                    return Ok(());
                };
                // A member that has evicted an origin does not know which of its messages it has reported.
                let is_forgotten = first == 1 && *horizon > 0;
                let first = if is_forgotten { stream.first_missing(member) } else { first };
                if first > last { Ok(()) } else { stream.on_gap(member, first, last) }
            }
            _ => Ok(()),
        }
    }

    /// Returns the statistics for these members, each with the time since which it must receive messages.
    pub(super) fn reach(&self, subscribers: &[(usize, u64)]) -> Reach {
        let mut reach = Reach::default();
        let publications = self.streams.values().flat_map(|stream| stream.publications.values());
        for Publication { at, by, outcomes, .. } in publications {
            let expected = subscribers.iter().filter(|(member, since)| member != by && since <= at);
            for (member, _) in expected {
                let is_forgotten = self.horizons.get(*member).is_some_and(|horizon| at < horizon);
                match outcomes.get(*member).copied().unwrap_or_default() {
                    Outcome::Missing if is_forgotten => reach.gaps += 1,
                    Outcome::Missing => reach.missing += 1,
                    Outcome::Gap => reach.gaps += 1,
                    Outcome::Refused => {}
                    Outcome::Delivered { micros, hops } => {
                        reach.delays.push(Duration::from_micros(micros.into()));
                        reach.last_hop = reach.last_hop.max(hops);
                    }
                }
            }
        }
        reach.delays.sort_unstable();
        reach
    }
}

impl Stream {
    fn on_message(
        &mut self,
        now: u64,
        (member, horizon): (usize, u64),
        (sequence, hops): (u64, u8),
        payload: &[u8],
    ) -> Result<(), Violation> {
        let Some(publication) = self.publications.get_mut(&sequence) else { return Ok(()) };
        if *publication.payload != *payload {
            return Err("reports a corrupted payload");
        }
        let micros = (now - publication.at).try_into().unwrap_or(u32::MAX);
        publication.set_outcome(member, Outcome::Delivered { micros, hops })?;
        let last = std::mem::replace(entry_mut(&mut self.last, member), sequence);
        if last > sequence {
            return Err("reports a message out of order");
        }
        let between = self.publications.range_mut(last + 1..sequence);
        let mut between = between.filter(|(_, other)| other.at >= horizon);
        if last > 0
            && between.any(|(_, other)| *entry_mut(&mut other.outcomes, member) == Outcome::Missing)
        {
            return Err("skips a message without a gap");
        }
        Ok(())
    }

    /// Returns the number after the last one that a member has reported.
    fn first_missing(&self, member: usize) -> u64 {
        let is_reported = |it: &Publication| {
            it.outcomes.get(member).is_some_and(|outcome| *outcome != Outcome::Missing)
        };
        self.publications.iter().rfind(|(_, it)| is_reported(it)).map_or(1, |(last, _)| last + 1)
    }

    fn on_gap(&mut self, member: usize, first: u64, last: u64) -> Result<(), Violation> {
        for (_, lost) in self.publications.range_mut(first..=last) {
            lost.set_outcome(member, Outcome::Gap)?;
        }
        Ok(())
    }
}

impl Publication {
    fn set_outcome(&mut self, member: usize, outcome: Outcome) -> Result<(), Violation> {
        let before = std::mem::replace(entry_mut(&mut self.outcomes, member), outcome);
        if before == Outcome::Missing { Ok(()) } else { Err("reports a sequence number twice") }
    }
}

/// Returns a member's entry, and grows the list if necessary.
fn entry_mut<T: Clone + Default>(values: &mut Vec<T>, member: usize) -> &mut T {
    values.resize(values.len().max(member + 1), T::default());
    &mut values[member]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks the reports of a member. A positive number is a message, and a negative number is a gap.
    fn check(reports: &[i8], payload: &[u8]) -> Result<(), Violation> {
        let mut deliveries = Deliveries::default();
        let origin = (NodeId::from_u128(0), 0);
        for sequence in 1..=4 {
            deliveries.on_published(0, 0, origin, sequence, b"true");
        }
        let stream = deliveries.streams.get_mut(&origin).unwrap();
        reports.iter().try_for_each(|report| match report.unsigned_abs().into() {
            number if *report < 0 => stream.on_gap(1, number, number),
            number => stream.on_message(0, (1, 0), (number, 1), payload),
        })
    }

    #[test]
    fn each_violation_is_found() {
        assert_eq!(check(&[2, -3, 4], b"true"), Ok(()));
        assert_eq!(check(&[1], b"false"), Err("reports a corrupted payload"));
        assert_eq!(check(&[1, 1], b"true"), Err("reports a sequence number twice"));
        assert_eq!(check(&[-1, 1], b"true"), Err("reports a sequence number twice"));
        assert_eq!(check(&[2, 1], b"true"), Err("reports a message out of order"));
        assert_eq!(check(&[1, 3], b"true"), Err("skips a message without a gap"));
    }

    #[test]
    fn own_gap_from_0_to_0_covers_earlier_messages() {
        const MINUTE: u64 = 60_000_000;
        let mut deliveries = Deliveries::default();
        let origin = (NodeId::from_u128(0), 0);
        deliveries.on_published(0, 0, origin, 1, b"old");
        deliveries.on_published(MINUTE, 0, origin, 2, b"later");
        let config = gossip_core::swarm::Config::default();
        let swarm =
            Swarm::new(Default::default(), crate::swarm::local(1), config, [1; 32]).unwrap();
        let gap = |origin| Event::Gap { origin, life: 0, first: 0, last: 0 };
        assert!(deliveries.on_event(MINUTE, 1, &swarm, &gap(origin.0)).is_err());
        assert_eq!(deliveries.on_event(MINUTE, 1, &swarm, &gap(swarm.id())), Ok(()));
        assert_eq!(deliveries.reach(&[(1, 0)]), Reach { gaps: 1, missing: 1, ..Reach::default() });
    }
}
