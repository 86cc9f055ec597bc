//! Messages that wait for capacity to be published.

use std::collections::{BTreeMap, BTreeSet};

use gossip_core::{CommandError, Order, Topic};

use crate::wait::{Notifiers, Outcome};

/// The topic of a queued message, and its number.
type Ticket<T> = (T, u64);

/// Number of the smallest messages that are offered out of turn. Some may wait for a payload on their own topic.
const MAX_OVERTAKING: usize = 4;

/// The outcome of publishing: the sequence number.
pub(crate) type Published<E = CommandError> = Result<u64, E>;

/// A publish error that may be temporary.
pub(crate) trait Retryable: Clone {
    /// Returns whether the same message can be published later.
    fn is_temporary(&self) -> bool;
}

impl Retryable for CommandError {
    fn is_temporary(&self) -> bool {
        *self == Self::Busy
    }
}

struct QueuedMessage<E> {
    /// Its place in the round robin, once it is the first on its topic.
    turn: u64,
    order: Order,
    payload: Box<[u8]>,
    outcome: Outcome<Published<E>>,
}

/// The queued messages. Topics take turns, and the core lets smaller messages fill up the turn of a larger one.
pub(crate) struct Publishers<T = Topic, E = CommandError> {
    waiting: BTreeMap<Ticket<T>, QueuedMessage<E>>,
    /// The first message of each topic, by turn and by size.
    by_turn: BTreeMap<u64, Ticket<T>>,
    by_size: BTreeSet<(usize, u64)>,
    /// The last number of a ticket or a turn.
    count: u64,
}

impl<T, E> Default for Publishers<T, E> {
    fn default() -> Self {
        Self {
            waiting: BTreeMap::new(),
            by_turn: BTreeMap::new(),
            by_size: BTreeSet::new(),
            count: 0,
        }
    }
}

impl<T: Copy + Ord, E: Retryable + Send + 'static> Publishers<T, E> {
    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(crate) fn has_waiting(&self, topic: T) -> bool {
        self.waiting.range((topic, 0)..=(topic, u64::MAX)).next().is_some()
    }

    /// Queues a message without a deadline.
    pub(crate) fn enqueue(
        &mut self,
        topic: T,
        order: Order,
        payload: &[u8],
    ) -> (Ticket<T>, Outcome<Published<E>>) {
        self.count += 1;
        let ticket = (topic, self.count);
        let outcome = Outcome::new();
        let message =
            QueuedMessage { turn: 0, order, payload: payload.into(), outcome: outcome.clone() };
        self.waiting.insert(ticket, message);
        self.schedule(topic);
        (ticket, outcome)
    }

    pub(crate) fn remove(&mut self, ticket: Ticket<T>) -> Option<Outcome<Published<E>>> {
        let message = self.waiting.remove(&ticket)?;
        self.by_turn.remove(&message.turn);
        self.by_size.remove(&(message.payload.len(), message.turn));
        self.schedule(ticket.0);
        Some(message.outcome)
    }

    /// Gives the first message of a topic the last turn, unless it has one.
    fn schedule(&mut self, topic: T) {
        let first = self.waiting.range_mut((topic, 0)..=(topic, u64::MAX)).next();
        if let Some((&ticket, message)) = first.filter(|(_, message)| message.turn == 0) {
            self.count += 1;
            message.turn = self.count;
            self.by_turn.insert(message.turn, ticket);
            self.by_size.insert((message.payload.len(), message.turn));
        }
    }

    /// Publishes messages until the core is busy. Returns the callers to wake.
    ///
    /// If the message whose turn it is and the smallest ones are refused, the rest must wait too. So the work does not
    /// grow with the number of blocked topics.
    pub(crate) fn serve(
        &mut self,
        mut publish: impl FnMut(T, Order, &[u8]) -> Published<E>,
    ) -> Notifiers {
        let mut due = Notifiers::new();
        while let Some(&next) = self.by_turn.keys().next() {
            let smallest = self.by_size.iter().map(|&(_, turn)| turn).filter(|&turn| turn != next);
            let served = [next].into_iter().chain(smallest.take(MAX_OVERTAKING)).find_map(|turn| {
                let ticket = self.by_turn[&turn];
                let message = &self.waiting[&ticket];
                let published = publish(ticket.0, message.order, &message.payload);
                (!published.as_ref().is_err_and(E::is_temporary)).then_some((ticket, published))
            });
            let Some((ticket, published)) = served else { break };
            self.remove(ticket).expect("the message is queued").set(published, &mut due);
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Publishers with messages that wait, and what they published.
    #[derive(Default)]
    struct Waiters {
        publishers: Publishers<&'static str>,
        published: Vec<String>,
    }

    impl Waiters {
        fn enqueue(
            &mut self,
            topic: &'static str,
            payload: &str,
        ) -> (Ticket<&'static str>, Outcome<Published>) {
            self.publishers.enqueue(topic, Order::Fifo, payload.as_bytes())
        }

        /// Publishes at most `room` messages, and none on a topic that is blocked. Returns the number
        /// of signals.
        fn serve(&mut self, room: usize, blocked: &str) -> usize {
            let (limit, published) = (self.published.len() + room, &mut self.published);
            let signals = self.publishers.serve(|topic, _, payload| {
                if published.len() == limit || topic == blocked {
                    return Err(CommandError::Busy);
                }
                published.push(String::from_utf8(payload.to_vec()).unwrap());
                Ok(published.len() as u64)
            });
            signals.len()
        }
    }

    #[test]
    fn topics_take_turns_in_order() {
        let mut waiters = Waiters::default();
        for payload in ["a1", "a2", "a3", "b1", "b2", "c1"] {
            waiters.enqueue(&payload[..1], payload);
        }
        assert_eq!([waiters.serve(0, ""), waiters.serve(2, ""), waiters.serve(3, "")], [0, 2, 3]);
        assert_eq!(waiters.published, ["a1", "b1", "c1", "a2", "b2"]);
        assert_eq!(waiters.serve(9, ""), 1);
        assert!(waiters.publishers.is_empty());
    }

    #[test]
    fn blocked_topic_delays_no_other() {
        let mut waiters = Waiters::default();
        for payload in ["a1", "b1", "b2", "a2"] {
            waiters.enqueue(&payload[..1], payload);
        }
        assert_eq!(waiters.serve(9, "a"), 2);
        assert_eq!(waiters.published, ["b1", "b2"]);
        assert!(waiters.publishers.has_waiting("a"));
        assert!(!waiters.publishers.has_waiting("b"));
    }

    #[test]
    fn small_message_passes_any_number_of_blocked_topics_in_a_few_offers() {
        let mut publishers = Publishers::default();
        (0..1_000).for_each(|topic| _ = publishers.enqueue(topic, Order::Fifo, b"large"));
        let (_, small) = publishers.enqueue(1_000, Order::Fifo, b"");
        let mut offers = 0;
        publishers.serve(|_, _, payload| {
            offers += 1;
            payload.is_empty().then_some(1).ok_or(CommandError::Busy)
        });
        assert_eq!((small.take(), offers), (Some(Ok(1)), 7));
    }

    #[test]
    fn outcome_is_taken_once() {
        let mut waiters = Waiters::default();
        let [first, second] = ["a1", "a2"].map(|payload| waiters.enqueue("a", payload).1);
        assert_eq!(first.take(), None);
        waiters.serve(1, "");
        assert_eq!(first.take(), Some(Ok(1)));
        assert_eq!(first.take(), None);
        let signals = waiters.publishers.serve(|_, _, _| Err(CommandError::Stopped));
        assert_eq!(signals.len(), 1);
        assert_eq!(second.take(), Some(Err(CommandError::Stopped)));
    }

    #[test]
    fn cancelled_message_is_removed_completely() {
        let mut waiters = Waiters::default();
        let tickets =
            [waiters.enqueue("a", "a1"), waiters.enqueue("a", "a2"), waiters.enqueue("b", "b1")];
        waiters.publishers.remove(tickets[0].0);
        waiters.publishers.remove(tickets[2].0);
        waiters.serve(9, "");
        assert_eq!(waiters.published, ["a2"]);
        waiters.publishers.remove(tickets[1].0);
        let Publishers { waiting, by_turn, by_size, .. } = waiters.publishers;
        assert_eq!([waiting.len(), by_turn.len(), by_size.len()], [0; 3]);
    }
}
