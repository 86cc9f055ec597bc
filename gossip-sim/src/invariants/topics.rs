//! The publish/subscribe invariants, checked at every event.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use gossip_core::{Event, Node, NodeId, Topic, TopicEvent};

use crate::invariants::Violation;

/// The sequence numbers of one origin that an observer reported on a topic, as messages or as gaps.
///
/// Events do not identify the origin's generation, and the reports of several generations may interleave. So each
/// generation allows one more report of each number, and one more restart of the sequence.
#[derive(Default)]
struct Reported {
    /// Run-length encoded counts, ascending: the first number of a run, and how often each of its numbers was reported.
    steps: Vec<(u64, u32)>,
    /// The sequence number of the last message.
    last: u64,
    /// The number of messages that were not above the one before, while order was checked.
    reorderings: u32,
}

impl Reported {
    /// Adds a range. Returns how often its most frequent number has now been reported.
    fn add(&mut self, first: u64, last: u64) -> u32 {
        let begin = self.step_at(first);
        let end = self.step_at(last.saturating_add(1));
        for (_, times) in &mut self.steps[begin..end] {
            *times += 1;
        }
        let most = self.steps[begin..end].iter().map(|&(_, times)| times).max();
        self.steps.dedup_by_key(|(_, times)| *times);
        most.unwrap_or(0)
    }

    /// Returns the index of the run that begins at `number`, splitting a run if necessary.
    fn step_at(&mut self, number: u64) -> usize {
        match self.steps.binary_search_by_key(&number, |&(from, _)| from) {
            Ok(index) => index,
            Err(index) => {
                let times = index.checked_sub(1).map_or(0, |before| self.steps[before].1);
                self.steps.insert(index, (number, times));
                index
            }
        }
    }
}

/// The messages and gaps that all observers reported.
#[derive(Default)]
pub(crate) struct TopicChecks {
    observers: BTreeMap<usize, HashMap<(NodeId, Topic), Reported>>,
    /// The observers that have evicted publishers. Their gaps from 1 may cover messages that they already reported.
    with_evictions: BTreeSet<usize>,
    /// The topics on which all messages are published in order.
    ordered: BTreeSet<Topic>,
    /// The number of processes that have started with each id.
    generations: HashMap<NodeId, u32>,
}

impl TopicChecks {
    /// Resets an observer that begins a new generation, or has incomplete events.
    pub(crate) fn reset(&mut self, observer: usize) {
        self.observers.remove(&observer);
        self.with_evictions.remove(&observer);
    }

    pub(crate) fn require_order(&mut self, topic: Topic) {
        self.ordered.insert(topic);
    }

    /// Records that a process has started with an id.
    pub(crate) fn on_start(&mut self, id: NodeId) {
        *self.generations.entry(id).or_default() += 1;
    }

    /// Checks an event of an observer: a number is reported once for each generation of its origin, as a
    /// message or in a gap.
    pub(crate) fn check_event(
        &mut self,
        observer: usize,
        node: &Node<u32>,
        event: &Event<u32>,
    ) -> Result<(), Violation> {
        let Event::Topic(event) = event else { return Ok(()) };
        let (topic, origin, first, last, is_message) = match *event {
            TopicEvent::Published { topic, origin, sequence, .. } => {
                (topic, origin, sequence, sequence, true)
            }
            // A gap from 0 to 0 with the node's own id reports that it has evicted publishers.
            TopicEvent::Gap { origin, first: 0, last: 0, .. } if origin == node.local().id() => {
                self.with_evictions.insert(observer);
                return Ok(());
            }
            TopicEvent::Gap { first: 1, .. } if self.with_evictions.contains(&observer) => {
                return Ok(());
            }
            TopicEvent::Gap { topic, origin, first, last } => (topic, origin, first, last, false),
            _ => return Ok(()),
        };
        if !(1..=last).contains(&first) {
            return Err(format!("invalid sequence range: {event:?}"));
        }
        let generations = self.generations.get(&origin).copied().unwrap_or(1);
        let reported = self.observers.entry(observer).or_default();
        let reported = reported.entry((origin, topic)).or_default();
        let before = reported.last;
        if is_message {
            if first <= before && self.ordered.contains(&topic) {
                reported.reorderings += 1;
            }
            reported.last = first;
        }
        let times_reported = reported.add(first, last);
        if times_reported > generations || reported.reorderings >= generations {
            return Err(format!(
                "duplicate or out-of-order report after message {before}: {event:?}, from a publisher with \
                 {generations} generations"
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use gossip_core::{Config, Instant};

    use super::*;
    use crate::local;

    const OBSERVER: usize = 3;

    fn topic() -> Topic {
        Topic::new("deploy")
    }

    fn message(sequence: u64) -> Event<u32> {
        let topic = topic();
        let origin = local(0).id;
        Event::Topic(TopicEvent::Published {
            topic,
            origin,
            sequence,
            hops: 0,
            payload: Vec::new(),
        })
    }

    fn gap(first: u64, last: u64) -> Event<u32> {
        Event::Topic(TopicEvent::Gap { topic: topic(), origin: local(0).id, first, last })
    }

    /// Checks the events of a publisher with some generations, which receives its own messages.
    fn check(generations: u32, is_ordered: bool, events: &[Event<u32>]) -> Result<(), Violation> {
        let node = Node::builder(local(0), Config::lan()).build(Instant::ORIGIN, [1; 32]).unwrap();
        let mut checks = TopicChecks::default();
        for _ in 0..generations {
            checks.on_start(local(0).id);
        }
        if is_ordered {
            checks.ordered.insert(topic());
        }
        events.iter().try_for_each(|event| checks.check_event(OBSERVER, &node, event))
    }

    fn in_one_generation(is_ordered: bool, events: Vec<Event<u32>>) -> Result<(), Violation> {
        check(1, is_ordered, &events)
    }

    #[test]
    fn second_report_is_a_violation() {
        assert_eq!(in_one_generation(true, vec![message(4), gap(5, 6), message(7)]), Ok(()));
        assert!(in_one_generation(false, vec![message(4), message(5), message(4)]).is_err());
        assert!(in_one_generation(false, vec![gap(2, 6), message(4)]).is_err());
        assert!(in_one_generation(false, vec![message(4), gap(2, 6)]).is_err());
        assert!(in_one_generation(false, vec![gap(2, 6), message(7), gap(6, 6)]).is_err());
        assert!(in_one_generation(false, vec![gap(2, 1)]).is_err());
    }

    #[test]
    fn order_is_checked_only_on_ordered_topics() {
        assert_eq!(in_one_generation(false, vec![message(5), message(4)]), Ok(()));
        assert!(in_one_generation(true, vec![message(5), message(4)]).is_err());
    }

    #[test]
    fn each_generation_restarts_the_sequence_and_its_gaps_may_be_late() {
        let events = [message(1), message(2), message(1), gap(3, 5), message(2), message(3)];
        assert_eq!(check(2, true, &events), Ok(()));
        assert!(check(2, false, &[message(1), gap(1, 2), message(1)]).is_err());
        assert!(check(2, true, &[message(3), message(2), message(1)]).is_err());
    }

    #[test]
    fn own_gap_from_0_to_0_may_repeat() {
        assert_eq!(in_one_generation(true, vec![gap(0, 0), message(1), gap(0, 0)]), Ok(()));
        assert!(in_one_generation(true, vec![gap(0, 1)]).is_err());
        let foreign = TopicEvent::Gap { topic: topic(), origin: local(1).id, first: 0, last: 0 };
        assert!(in_one_generation(true, vec![Event::Topic(foreign)]).is_err());
    }
}
