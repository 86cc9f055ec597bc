//! Messages that wait for capacity to be published.

use gossip_core::{CommandError, Instant, Order, Topic};

use crate::wait::backlog::{Backlog, Blocked, Ticket, Timeout};
use crate::wait::notifier::Notifiers;
use crate::wait::outcome::Outcome;

/// The outcome of publishing: the sequence number.
pub(crate) type Published<E = CommandError> = Result<u64, E>;

/// A publish error that may be temporary.
pub(crate) trait Retryable {
    /// Returns whether the same message can be published later.
    fn is_temporary(&self) -> bool;
}

impl Retryable for CommandError {
    fn is_temporary(&self) -> bool {
        *self == Self::Busy
    }
}

#[derive(Debug)]
pub(crate) struct QueuedMessage<E> {
    order: Order,
    payload: Box<[u8]>,
    outcome: Outcome<Published<E>>,
}

/// The queued messages, with one lane per topic, so that a large payload delays only its own topic.
pub(crate) type Publishers<T = Topic, E = CommandError> = Backlog<T, QueuedMessage<E>>;

impl<T: Copy + Ord, E: Retryable + Send + 'static> Publishers<T, E> {
    /// Queues a message without a deadline.
    pub(crate) fn enqueue(
        &mut self,
        topic: T,
        order: Order,
        payload: &[u8],
    ) -> (Ticket<T>, Outcome<Published<E>>) {
        let outcome = Outcome::new();
        let message = QueuedMessage { order, payload: payload.into(), outcome: outcome.share() };
        (self.push(topic, Timeout::NONE, message), outcome)
    }

    /// Publishes messages until every topic is empty or blocked. Returns the callers to wake.
    pub(crate) fn serve(
        &mut self,
        mut publish: impl FnMut(T, Order, &[u8]) -> Published<E>,
    ) -> Notifiers {
        let mut due = Notifiers::new();
        // Without a timeout, the order does not depend on the time.
        while let Some(started) =
            self.start_next(Instant::ORIGIN, |topic, _, message| {
                match publish(topic, message.order, &message.payload) {
                    Err(error) if error.is_temporary() => Err(Blocked::UpTo(topic)),
                    published => Ok(published),
                }
            })
        {
            started.operation.outcome.set(started.outcome, &mut due);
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
    fn withdrawn_message_leaves_no_trace() {
        let mut waiters = Waiters::default();
        let tickets =
            [waiters.enqueue("a", "a1"), waiters.enqueue("a", "a2"), waiters.enqueue("b", "b1")];
        waiters.publishers.remove(tickets[0].0);
        waiters.publishers.remove(tickets[2].0);
        waiters.serve(9, "");
        assert_eq!(waiters.published, ["a2"]);
        waiters.publishers.remove(tickets[1].0);
        assert!(waiters.publishers.is_empty() && waiters.publishers.deadline().is_none());
    }
}
