//! The queues of all subscribers to topics.

use std::collections::{BTreeMap, VecDeque};
use std::mem::take;
use std::ops::RangeInclusive;
use std::sync::Arc;

use gossip_core::{NodeId, Topic};

use crate::wait::{Notifier, Notifiers};

/// Bytes that an update takes besides its payload.
const OVERHEAD: usize = 128;

/// Number of publishers for which a full queue tracks separate gaps.
const MAX_ORIGINS: usize = 4_096;

/// The topic of a subscriber, and its number.
pub(crate) type SubscriberKey = (Topic, u64);

/// The updates of one subscriber. A full queue accepts nothing until the subscriber has emptied it, and then reports a
/// gap for each publisher.
#[derive(Default)]
struct Queue {
    updates: VecDeque<TopicUpdate>,
    /// Bytes of the updates.
    bytes: usize,
    /// Size at which the queue is full. An empty queue accepts a message of any size.
    capacity: usize,
    /// The first and last missed sequence number of each publisher. Empty if the queue is.
    missed: BTreeMap<NodeId, (u64, u64)>,
    /// Whether messages of other publishers may have been missed too.
    may_miss_any: bool,
    /// Notified when the queue is no longer empty: a subscriber waits at no other time.
    filled: Notifier,
}

impl Queue {
    /// Returns whether the subscriber misses updates.
    fn lags(&self) -> bool {
        self.may_miss_any || !self.missed.is_empty()
    }

    /// Queues an update, or records it as missed. Returns whether it was missed.
    fn push(&mut self, update: TopicUpdate, due: &mut Notifiers) -> bool {
        if self.updates.is_empty() {
            due.push(self.filled.clone());
        }
        let has_room =
            self.updates.is_empty() || self.bytes + size_in_queue(&update) <= self.capacity;
        if has_room && !self.lags() {
            self.append(update);
            return false;
        }
        match update {
            TopicUpdate::Message(Message { origin, sequence, .. }) => {
                self.miss(origin, sequence, sequence);
            }
            TopicUpdate::Gap { origin, first, last } => self.miss(origin, first, last),
            TopicUpdate::Lagged => self.may_miss_any = true,
        }
        true
    }

    fn append(&mut self, update: TopicUpdate) {
        self.bytes += size_in_queue(&update);
        self.updates.push_back(update);
    }

    fn miss(&mut self, origin: NodeId, first: u64, last: u64) {
        if self.missed.len() == MAX_ORIGINS && !self.missed.contains_key(&origin) {
            self.may_miss_any = true;
            return;
        }
        let missed = self.missed.entry(origin).or_insert((first, last));
        *missed = (missed.0.min(first), missed.1.max(last));
    }

    fn pop(&mut self) -> Option<TopicUpdate> {
        let update = self.updates.pop_front()?;
        self.bytes -= size_in_queue(&update);
        if self.updates.is_empty() {
            for (origin, (first, last)) in take(&mut self.missed) {
                self.append(TopicUpdate::Gap { origin, first, last });
            }
            if take(&mut self.may_miss_any) {
                self.append(TopicUpdate::Lagged);
            }
        }
        Some(update)
    }
}

fn size_in_queue(update: &TopicUpdate) -> usize {
    match update {
        TopicUpdate::Message(message) => OVERHEAD + message.payload.len(),
        TopicUpdate::Gap { .. } | TopicUpdate::Lagged => OVERHEAD,
    }
}

/// The queues of all subscribers, by topic and number.
#[derive(Default)]
pub(crate) struct TopicSubscribers {
    queues: BTreeMap<SubscriberKey, Queue>,
    next: u64,
    /// The notifiers of the subscribers that have something new to read.
    pub(crate) due: Notifiers,
}

impl TopicSubscribers {
    /// Adds a subscriber, which waits for `filled`.
    pub(crate) fn subscribe(
        &mut self,
        topic: Topic,
        capacity: usize,
        filled: Notifier,
    ) -> SubscriberKey {
        let key = (topic, self.next);
        self.next += 1;
        self.queues.insert(key, Queue { capacity, filled, ..Queue::default() });
        key
    }

    /// Removes a subscriber. Returns whether it was the last of its topic.
    pub(crate) fn unsubscribe(&mut self, key: SubscriberKey) -> bool {
        self.queues.remove(&key);
        self.queues.range(key_range(key.0)).next().is_none()
    }

    /// Passes an update on to the subscribers of a topic. Returns how many of them miss it.
    pub(crate) fn deliver(&mut self, topic: Topic, update: &TopicUpdate) -> u64 {
        let queues = self.queues.range_mut(key_range(topic));
        queues.map(|(_, queue)| u64::from(queue.push(update.clone(), &mut self.due))).sum()
    }

    /// Records that the node has lost events.
    pub(crate) fn lost(&mut self) {
        for queue in self.queues.values_mut() {
            if queue.updates.back() != Some(&TopicUpdate::Lagged) {
                queue.push(TopicUpdate::Lagged, &mut self.due);
            }
        }
    }

    /// Takes the next update of a subscriber.
    pub(crate) fn pop(&mut self, key: SubscriberKey) -> Option<TopicUpdate> {
        self.queues.get_mut(&key)?.pop()
    }

    /// Wakes all subscribers, because the node has stopped.
    pub(crate) fn end(&mut self) {
        self.due.extend(self.queues.values().map(|queue| queue.filled.clone()));
    }
}

/// Returns the keys of all subscribers to a topic.
fn key_range(topic: Topic) -> RangeInclusive<SubscriberKey> {
    (topic, 0)..=(topic, u64::MAX)
}

/// A message received on a topic.
///
/// `P` is the payload type: bytes shared between all subscribers, or a decoded value for a typed topic.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Message<P = Arc<[u8]>> {
    /// The publisher, which may be this node. Outside signed mode, another member could forge this id.
    pub origin: NodeId,
    /// The sequence number.
    ///
    /// One counter covers all of a publisher's topics and queries, so the numbers on one topic are not consecutive. It
    /// restarts with each generation of the publisher.
    pub sequence: u64,
    /// The number of hops from the publisher, or 0 for this node's own messages.
    pub hops: u8,
    /// The payload.
    pub payload: P,
}

/// An item yielded by [`Subscription`](crate::Subscription).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TopicUpdate<P = Arc<[u8]>> {
    /// A message.
    Message(Message<P>),
    /// The subscriber missed messages from one publisher, because they could not be recovered in time or the subscriber
    /// was too slow.
    ///
    /// A gap is final: the messages are dropped if they arrive later. The node also reports a gap when it cannot rule
    /// out a loss, so it is possible that nothing on this topic is missing.
    ///
    /// The length of the range is not a count of lost messages. It may include other topics, and numbers that did
    /// arrive, because they start again at 1 when the publisher restarts.
    Gap {
        /// The publisher.
        origin: NodeId,
        /// The first sequence number in the gap.
        first: u64,
        /// The last sequence number in the gap.
        last: u64,
    },
    /// The subscriber may have missed messages from any publisher.
    ///
    /// This happens when the node's event queue overflows (logged as "events lost"), or when the cluster has more
    /// publishers than [`max_origins`](gossip_core::config::BroadcastConfig::max_origins) and forgets some.
    Lagged,
}

impl<P> TopicUpdate<P> {
    /// Replaces the payload.
    pub(crate) fn map<Q>(self, convert: impl FnOnce(P) -> Q) -> TopicUpdate<Q> {
        match self {
            Self::Message(Message { origin, sequence, hops, payload }) => {
                let payload = convert(payload);
                TopicUpdate::Message(Message { origin, sequence, hops, payload })
            }
            Self::Gap { origin, first, last } => TopicUpdate::Gap { origin, first, last },
            Self::Lagged => TopicUpdate::Lagged,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    const DEPLOY: &str = "deploy";

    fn id(number: u128) -> NodeId {
        NodeId::from_u128(number)
    }

    impl TopicSubscribers {
        fn add(&mut self, topic: &str, capacity: usize) -> SubscriberKey {
            self.subscribe(Topic::new(topic), capacity, Notifier::default())
        }

        /// Delivers a message. Returns how many subscribers miss it.
        fn publish(&mut self, origin: u128, sequence: u64, len: usize) -> u64 {
            let message =
                Message { origin: id(origin), sequence, hops: 1, payload: vec![7; len].into() };
            self.deliver(Topic::new(DEPLOY), &TopicUpdate::Message(message))
        }
    }

    fn gap(origin: u128, first: u64, last: u64) -> TopicUpdate {
        TopicUpdate::Gap { origin: id(origin), first, last }
    }

    /// Describes the updates that wait: a message by its origin and number.
    fn drain(subscribers: &mut TopicSubscribers, key: SubscriberKey) -> Vec<String> {
        let text = |update: TopicUpdate| match update {
            TopicUpdate::Message(Message { origin, sequence, .. }) => {
                format!("{origin:.1}: {sequence}")
            }
            TopicUpdate::Gap { origin, first, last } => {
                format!("{origin:.1}: no {first} to {last}")
            }
            TopicUpdate::Lagged => "lagged".to_owned(),
        };
        std::iter::from_fn(|| subscribers.pop(key)).map(text).collect()
    }

    #[test]
    fn subscribers_of_a_topic_share_payloads() {
        let mut subscribers = TopicSubscribers::default();
        let keys = ["deploy", "deploy", "cache"].map(|topic| subscribers.add(topic, 1_000));
        subscribers.publish(1, 1, 100);
        let updates = keys.map(|key| subscribers.pop(key));
        let [Some(TopicUpdate::Message(one)), Some(TopicUpdate::Message(other)), None] = updates
        else {
            panic!("{updates:?}")
        };
        assert!(Arc::ptr_eq(&one.payload, &other.payload));
        assert_eq!((one.origin, one.sequence, one.hops, one.payload.len()), (id(1), 1, 1, 100));
    }

    #[test]
    fn slow_subscriber_gets_gap_per_origin() {
        let mut subscribers = TopicSubscribers::default();
        let slow = subscribers.add(DEPLOY, 2 * (OVERHEAD + 10));
        let quick = subscribers.add(DEPLOY, 1 << 20);
        let lagging: Vec<_> = [(1, 1), (1, 2), (1, 3), (2, 9), (1, 5)]
            .map(|(origin, sequence)| subscribers.publish(origin, sequence, 10))
            .into();
        assert_eq!(lagging, [0, 0, 1, 1, 1]);
        subscribers.deliver(Topic::new(DEPLOY), &gap(2, 4, 6));
        assert!(matches!(subscribers.pop(slow), Some(TopicUpdate::Message(_))));
        subscribers.publish(1, 6, 10);
        assert!(matches!(subscribers.pop(slow), Some(TopicUpdate::Message(_))));
        subscribers.publish(1, 7, 0);
        // There is no room beside two gaps and a message.
        subscribers.publish(1, 8, 0);
        let updates = drain(&mut subscribers, slow);
        assert_eq!(updates, ["1: no 3 to 6", "2: no 4 to 9", "1: no 7 to 8"]);
        assert_eq!(drain(&mut subscribers, quick).len(), 9, "each has a queue of its own");
        assert_eq!(subscribers.queues[&slow].bytes, 0);
    }

    #[test]
    fn empty_queue_accepts_a_message_of_any_size() {
        let mut subscribers = TopicSubscribers::default();
        let key = subscribers.add(DEPLOY, 0);
        for sequence in 1..=3 {
            subscribers.publish(1, sequence, 1 << 20);
        }
        assert_eq!(drain(&mut subscribers, key), ["1: 1", "1: no 2 to 3"]);
        subscribers.publish(1, 4, 1 << 20);
        assert_eq!(drain(&mut subscribers, key), ["1: 4"]);
    }

    #[test]
    fn loss_in_core_is_reported_once() {
        let mut subscribers = TopicSubscribers::default();
        let keys = [DEPLOY, "cache"].map(|topic| subscribers.add(topic, OVERHEAD));
        subscribers.lost();
        subscribers.lost();
        subscribers.publish(1, 1, 0);
        subscribers.lost();
        let updates = keys.map(|key| drain(&mut subscribers, key));
        assert_eq!(updates[0], ["lagged", "1: no 1 to 1"]);
        assert_eq!(updates[1], ["lagged"]);
        for key in keys {
            subscribers.publish(1, 2, 0);
            subscribers.lost();
            subscribers.lost();
            let lagged =
                drain(&mut subscribers, key).iter().filter(|text| *text == "lagged").count();
            assert_eq!(lagged, 1);
        }
    }

    #[test]
    fn missed_origins_are_bounded() {
        let mut subscribers = TopicSubscribers::default();
        let key = subscribers.add(DEPLOY, 0);
        let excess = 10;
        for origin in 0..=(MAX_ORIGINS + excess) as u128 {
            subscribers.publish(origin, 1, 0);
        }
        subscribers.publish(1, 2, 0);
        let updates: Vec<_> = std::iter::from_fn(|| subscribers.pop(key)).collect();
        assert_eq!(updates.len(), 1 + MAX_ORIGINS + 1);
        assert_eq!(updates[1], gap(1, 1, 2));
        assert_eq!(updates.last(), Some(&TopicUpdate::Lagged));
    }

    #[test]
    fn unsubscribe_reports_the_last_subscriber() {
        let mut subscribers = TopicSubscribers::default();
        let keys = [DEPLOY, DEPLOY, "cache"].map(|topic| subscribers.add(topic, 1));
        assert_eq!(keys.map(|key| subscribers.unsubscribe(key)), [false, true, true]);
        assert_eq!(subscribers.publish(1, 1, 0), 0);
    }
}
