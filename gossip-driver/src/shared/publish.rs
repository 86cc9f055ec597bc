//! Publishing with backpressure: a message waits for its turn while the core is busy.

use std::sync::Arc;

use gossip_core::{Instant, Order};

use super::{Protocol, Shared};
use crate::queues::publishers::{Published, Publishers, Retryable};
use crate::wait::{Notifiers, Pending};

/// A protocol that publishes messages.
pub(crate) trait Publish: Protocol {
    type Topic: Copy + Ord + Send;
    type Error: Retryable + Send;

    fn publishers(&mut self) -> &mut Publishers<Self::Topic, Self::Error>;

    /// Publishes a message, unless others wait on its topic.
    fn try_publish(
        &mut self,
        now: Instant,
        topic: Self::Topic,
        order: Order,
        payload: &[u8],
    ) -> Published<Self::Error>;

    /// Publishes the queued messages that fit. Returns the callers to wake.
    ///
    /// `drain_events` runs after each message, so that a burst cannot overflow the core's event queue.
    fn serve_publishers(
        &mut self,
        now: Instant,
        drain_events: fn(&mut Self, Instant),
    ) -> Notifiers {
        if self.publishers().is_empty() {
            return Notifiers::new();
        }
        // With the backlog taken, `try_publish` sees no message ahead of this one.
        let mut publishers = std::mem::take(self.publishers());
        let served = publishers.serve(|topic, order, payload| {
            let published = self.try_publish(now, topic, order, payload);
            drain_events(self, now);
            published
        });
        *self.publishers() = publishers;
        served
    }
}

impl<S: Publish> Shared<S> {
    /// Publishes a message. After a temporary error it waits for its turn.
    pub(crate) fn publish(
        self: &Arc<Self>,
        topic: S::Topic,
        order: Order,
        payload: &[u8],
    ) -> Pending<Published<S::Error>> {
        let published =
            self.command(|state, now| match state.try_publish(now, topic, order, payload) {
                Err(error) if error.is_temporary() => {
                    Err(state.publishers().enqueue(topic, order, payload))
                }
                published => Ok(published),
            });
        let pending = match published {
            Ok(published) => Pending::ready(published),
            Err((ticket, outcome)) => {
                let shared = Arc::clone(self);
                // A command serves the backlog, whose next message may be small enough to fit.
                outcome.pending(move || {
                    shared.command(|state, _| state.publishers().remove(ticket));
                })
            }
        };
        self.link.cooperative(pending)
    }
}
