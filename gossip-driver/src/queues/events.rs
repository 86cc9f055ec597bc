//! The buffers of event subscriptions, for nodes and swarms.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::{self, Display};
use std::sync::Arc;

use gossip_core::{Instant, MessageEvent};

use crate::{Event, Member, Warning};

/// The default capacity. An application chooses a lower one for backpressure, so reliable payloads do not exceed that.
pub(crate) const DEFAULT_CAPACITY: usize = 1_024;

/// Bytes of payloads that a subscriber may leave unread. One payload may be larger.
const MAX_BYTES: usize = 16 << 20;

/// Bytes that each update counts as, besides its payload, in a queue that reliable payloads fill beyond its capacity.
const OVERHEAD: usize = 128;

/// An item yielded by [`Events`](crate::Events).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Update {
    /// The full member list, including this node and departed members.
    ///
    /// This is the first update, and is repeated after each lag. The events that follow are changes to it.
    Snapshot(Vec<Member>),
    /// An event. Topic messages go to a [`Subscription`](crate::Subscription) instead.
    Event(Event),
    /// A warning, which the node also logs.
    Warning(Warning),
    /// The subscriber fell behind and missed events. A new snapshot follows.
    Lagged {
        /// The number of events missed.
        lost: u64,
    },
}

/// Formats an event as one line, and a snapshot as one line per member.
impl Display for Update {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Snapshot(members) => {
                for (index, member) in members.iter().enumerate() {
                    let separator = if index == 0 { "" } else { "\n" };
                    write!(f, "{separator}{member}")?;
                }
                Ok(())
            }
            Self::Event(event) => Display::fmt(event, f),
            &Self::Lagged { lost } => Display::fmt(&Event::Lagged { lost }, f),
            Self::Warning(warning) => Display::fmt(warning, f),
        }
    }
}

struct Entry<U> {
    update: Arc<U>,
    is_reliable: bool,
}

/// The unread updates of one subscriber. A full queue drops new updates, and reports their number in place of the
/// first one. Until then it accepts only reliable payloads.
struct Queue<U> {
    updates: VecDeque<Entry<U>>,
    /// Maximum number of updates, excluding reliable payloads.
    capacity: usize,
    /// Number of reliable payloads in the queue.
    reliable: usize,
    /// Bytes of the payloads in the queue.
    bytes: usize,
    lost: u64,
    /// Number of updates queued since the first unreported loss.
    after_loss: usize,
    /// When the subscriber last asked for an update.
    read_at: Instant,
    /// Whether capacity is reserved for the next payload, because the node is about to acknowledge it.
    is_reserved: bool,
}

impl<U: HasPayload> Queue<U> {
    fn fits(&self, bytes: usize) -> bool {
        bytes == 0 || self.bytes == 0 || self.bytes + bytes <= MAX_BYTES
    }

    fn has_room(&self, bytes: usize) -> bool {
        self.lost == 0 && self.updates.len() - self.reliable < self.capacity && self.fits(bytes)
    }

    fn has_room_for_reliable(&self, bytes: usize) -> bool {
        if self.updates.len() < self.capacity {
            return self.fits(bytes);
        }
        self.capacity >= DEFAULT_CAPACITY
            && self.bytes + bytes + OVERHEAD * self.updates.len() <= MAX_BYTES
    }

    fn push(&mut self, update: Arc<U>, is_reliable: bool) {
        self.bytes += update.payload_len().unwrap_or(0);
        self.reliable += usize::from(is_reliable);
        self.after_loss += usize::from(self.lost > 0);
        self.updates.push_back(Entry { update, is_reliable });
    }

    fn pop(&mut self) -> Option<Result<U, u64>> {
        if self.lost > 0 && self.updates.len() == self.after_loss {
            self.after_loss = 0;
            return Some(Err(std::mem::take(&mut self.lost)));
        }
        let Entry { update, is_reliable } = self.updates.pop_front()?;
        self.bytes -= update.payload_len().unwrap_or(0);
        self.reliable -= usize::from(is_reliable);
        Some(Ok(Arc::unwrap_or_clone(update)))
    }
}

/// An update that may carry a payload.
pub(crate) trait HasPayload: Clone {
    fn payload_len(&self) -> Option<usize>;
}

impl HasPayload for Update {
    fn payload_len(&self) -> Option<usize> {
        match self {
            Self::Event(Event::Message(MessageEvent::Received { payload, .. })) => {
                Some(payload.len())
            }
            _ => None,
        }
    }
}

/// The queues of all subscribers, by key.
pub(crate) struct Subscribers<U = Update> {
    queues: BTreeMap<u64, Queue<U>>,
    next: u64,
    /// The number of updates that full queues have dropped, until the owner takes it.
    pub(crate) dropped: u64,
}

impl<U> Default for Subscribers<U> {
    fn default() -> Self {
        Self { queues: BTreeMap::new(), next: 0, dropped: 0 }
    }
}

impl<U: HasPayload> Subscribers<U> {
    /// Adds an empty queue. Returns its key.
    pub(crate) fn add(&mut self, capacity: usize) -> u64 {
        let key = self.next;
        self.next += 1;
        let queue = Queue {
            updates: VecDeque::new(),
            capacity,
            reliable: 0,
            bytes: 0,
            lost: 0,
            after_loss: 0,
            read_at: Instant::ORIGIN,
            is_reserved: false,
        };
        self.queues.insert(key, queue);
        key
    }

    pub(crate) fn unsubscribe(&mut self, key: u64) {
        self.queues.remove(&key);
    }

    pub(crate) fn publish(&mut self, update: &Arc<U>) {
        let payload_len = update.payload_len();
        let bytes = payload_len.unwrap_or(0);
        for queue in self.queues.values_mut() {
            let is_reserved = payload_len.is_some() && std::mem::take(&mut queue.is_reserved);
            if is_reserved || queue.has_room(bytes) {
                queue.push(Arc::clone(update), is_reserved);
            } else {
                queue.lost += 1;
                self.dropped += 1;
            }
        }
    }

    /// Counts events that the core itself dropped.
    pub(crate) fn lost(&mut self, lost: u64) {
        for queue in self.queues.values_mut() {
            queue.lost += lost;
        }
    }

    /// Takes a subscriber's next update, or the number of updates that it lost at this position.
    pub(crate) fn take(&mut self, key: u64) -> Option<Result<U, u64>> {
        self.queues.get_mut(&key)?.pop()
    }
}

/// The subscribers of a node begin with a snapshot, and get another one after each lag.
impl Subscribers {
    pub(crate) fn subscribe(&mut self, capacity: usize, members: Vec<Member>) -> u64 {
        let key = self.add(capacity);
        self.prepend_snapshot(key, members);
        key
    }

    /// Queues warnings that were raised before the subscriber arrived.
    pub(crate) fn replay(&mut self, key: u64, warnings: &[Warning]) {
        if let Some(queue) = self.queues.get_mut(&key) {
            for warning in warnings {
                queue.push(Arc::new(Update::Warning(warning.clone())), false);
            }
        }
    }

    /// Takes a subscriber's next update. After a lag, `members` supplies the new snapshot.
    pub(crate) fn pop(
        &mut self,
        key: u64,
        members: impl FnOnce() -> Vec<Member>,
    ) -> Option<Update> {
        Some(self.take(key)?.unwrap_or_else(|lost| {
            self.prepend_snapshot(key, members());
            Update::Lagged { lost }
        }))
    }

    pub(crate) fn note_read(&mut self, key: u64, now: Instant) {
        self.queues.entry(key).and_modify(|queue| queue.read_at = now);
    }

    /// Reserves capacity for a reliable payload of up to `bytes`. Returns whether the node may acknowledge it: at least
    /// one subscriber has capacity, and so does every subscriber that was read since `read_since`. Ignoring the rest
    /// keeps an abandoned subscription from blocking all payloads.
    pub(crate) fn reserve(&mut self, bytes: usize, read_since: Instant) -> bool {
        let is_blocking = |queue: &Queue<Update>| {
            !queue.has_room_for_reliable(bytes) && queue.read_at >= read_since
        };
        let is_blocked = self.queues.values().any(is_blocking);
        for queue in self.queues.values_mut() {
            queue.is_reserved = !is_blocked && queue.has_room_for_reliable(bytes);
        }
        self.queues.values().any(|queue| queue.is_reserved)
    }

    /// Releases the reservation, in case the request carried no payload.
    pub(crate) fn cancel_reservation(&mut self) {
        self.queues.values_mut().for_each(|queue| queue.is_reserved = false);
    }

    fn prepend_snapshot(&mut self, key: u64, members: Vec<Member>) {
        if let Some(queue) = self.queues.get_mut(&key) {
            let update = Arc::new(Update::Snapshot(members));
            queue.updates.push_front(Entry { update, is_reliable: false });
        }
    }
}

#[cfg(test)]
mod tests {
    use gossip_core::{Config, Epoch, Instant, Local, NodeId};

    use super::*;
    use crate::{MemberEvent, Node};

    fn forgotten(id: u128) -> Update {
        Update::Event(Event::Member(MemberEvent::Forgotten { id: NodeId::from_u128(id) }))
    }

    fn received(bytes: usize) -> Arc<Update> {
        let event = MessageEvent::Received { from: NodeId::from_u128(7), payload: vec![7; bytes] };
        Arc::new(Update::Event(Event::Message(event)))
    }

    /// Offers a reliable payload. Returns whether it is accepted.
    fn offer(subscribers: &mut Subscribers, bytes: usize) -> bool {
        let is_accepted = subscribers.reserve(bytes, Instant::ORIGIN);
        if is_accepted {
            subscribers.publish(&received(bytes));
        }
        is_accepted
    }

    fn drained(subscribers: &mut Subscribers, key: u64) -> Vec<Update> {
        std::iter::from_fn(|| subscribers.pop(key, Vec::new)).collect()
    }

    #[test]
    fn update_is_displayed_with_one_line_per_item() {
        let id = NodeId::from_u128(7);
        let local = Local::new(id, Epoch::default(), "10.0.0.1:7946".parse().unwrap());
        let local = local.tags([("zone", "a\n")]);
        let node = Node::new(Instant::ORIGIN, local, Config::lan(), [0; 32]).unwrap();
        let member = node.local().clone();
        let line = r#"00000007 is up, at 10.0.0.1:7946, zone="a\n""#;
        let snapshot = Update::Snapshot(vec![member.clone(), member]);
        assert_eq!(snapshot.to_string(), format!("{line}\n{line}"));
        assert_eq!(forgotten(7).to_string(), "00000007 is forgotten");
        assert_eq!(Update::Lagged { lost: 3 }.to_string(), "3 events lost");
    }

    #[test]
    fn subscription_begins_with_snapshot() {
        let mut subscribers = Subscribers::default();
        subscribers.publish(&Arc::new(forgotten(1)));
        let key = subscribers.subscribe(8, Vec::new());
        subscribers.publish(&Arc::new(forgotten(2)));
        assert_eq!(drained(&mut subscribers, key), [Update::Snapshot(Vec::new()), forgotten(2)]);
    }

    #[test]
    fn lagging_subscriber_gets_new_snapshot() {
        let mut subscribers = Subscribers::default();
        let (slow, quick) =
            (subscribers.subscribe(2, Vec::new()), subscribers.subscribe(8, Vec::new()));
        for id in 0..4 {
            subscribers.publish(&Arc::new(forgotten(id)));
        }
        assert_eq!(
            drained(&mut subscribers, slow),
            [
                Update::Snapshot(Vec::new()),
                forgotten(0),
                Update::Lagged { lost: 3 },
                Update::Snapshot(Vec::new()),
            ]
        );
        assert_eq!(drained(&mut subscribers, quick).len(), 5, "each has a queue of its own");
        subscribers.publish(&Arc::new(forgotten(4)));
        assert_eq!(drained(&mut subscribers, slow), [forgotten(4)]);
    }

    #[test]
    fn payload_needs_room_with_each_active_subscriber() {
        let at = Instant::from_micros;
        let mut subscribers = Subscribers::default();
        assert!(!subscribers.reserve(1, at(0)), "nobody has subscribed");
        let [full, last_place] = [1, 2].map(|capacity| subscribers.subscribe(capacity, Vec::new()));
        subscribers.note_read(full, at(5));
        assert!(!subscribers.reserve(1, at(5)));
        assert!(subscribers.reserve(1, at(6)));

        // Another event of the same request takes the last place.
        subscribers.publish(&Arc::new(forgotten(1)));
        subscribers.publish(&received(1));
        assert!(!subscribers.reserve(1, at(6)));
        let payload = Arc::unwrap_or_clone(received(1));
        assert_eq!(drained(&mut subscribers, last_place)[1..], [forgotten(1), payload]);
    }

    #[test]
    fn reliable_payloads_are_bounded_in_bytes() {
        // The snapshot counts as one update. There is no overhead within the capacity.
        for (bytes, limit) in [(0, MAX_BYTES / OVERHEAD), (1 << 20, 16)] {
            let mut subscribers = Subscribers::default();
            subscribers.subscribe(1_024, Vec::new());
            assert!((0..limit).all(|_| offer(&mut subscribers, bytes)));
            assert!(!offer(&mut subscribers, bytes));
        }
    }

    #[test]
    fn lagging_subscriber_accepts_reliable_payloads_in_order() {
        let mut subscribers = Subscribers::default();
        let key = subscribers.subscribe(8, Vec::new());
        for bytes in [1, 2] {
            assert!(offer(&mut subscribers, bytes));
            subscribers.lost(1);
        }
        let [first, second] = [1, 2].map(received).map(Arc::unwrap_or_clone);
        assert_eq!(
            drained(&mut subscribers, key)[1..],
            [first, Update::Lagged { lost: 2 }, Update::Snapshot(Vec::new()), second]
        );
        subscribers.lost(1);
        assert_eq!(subscribers.pop(key, Vec::new), Some(Update::Lagged { lost: 1 }));
    }

    #[test]
    fn loss_in_core_counts_as_lag() {
        let mut subscribers = Subscribers::default();
        let key = subscribers.subscribe(8, Vec::new());
        subscribers.lost(7);
        assert_eq!(
            drained(&mut subscribers, key),
            [
                Update::Snapshot(Vec::new()),
                Update::Lagged { lost: 7 },
                Update::Snapshot(Vec::new()),
            ]
        );
    }
    #[test]
    fn unread_payloads_are_bounded_in_bytes() {
        let mut subscribers = Subscribers::default();
        let key = subscribers.subscribe(1_000, Vec::new());
        let sizes = [MAX_BYTES + 1, 0, 1, 0].map(received);
        sizes.iter().for_each(|update| subscribers.publish(update));
        let [larger, empty, ..] = sizes.map(Arc::unwrap_or_clone);
        assert_eq!(
            drained(&mut subscribers, key),
            [
                Update::Snapshot(Vec::new()),
                larger,
                empty,
                Update::Lagged { lost: 2 },
                Update::Snapshot(Vec::new()),
            ]
        );
        (0..20).for_each(|_| subscribers.publish(&received(1 << 20)));
        assert_eq!(subscribers.pop(key, Vec::new), Some(Arc::unwrap_or_clone(received(1 << 20))));
        assert_eq!(subscribers.queues[&key].bytes, 15 << 20);
    }
}
