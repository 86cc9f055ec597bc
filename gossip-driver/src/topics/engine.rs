//! Messages to all members: publishing, and the subscribers.

use std::sync::Arc;

use gossip_core::{CommandError, Instant, Order, Topic};

use crate::Pending;
use crate::node::engine::{Engine, State};
use crate::shared::DriverState;
use crate::topics::publishers::Published;
use crate::wait::notifier::Notifier;

impl State {
    /// Publishes a message, unless others wait on its topic.
    fn publish(&mut self, now: Instant, topic: Topic, order: Order, payload: &[u8]) -> Published {
        if self.publishers.waits(topic) {
            return Err(CommandError::Busy);
        }
        self.publish_now(now, topic, order, payload)
    }

    fn publish_now(
        &mut self,
        now: Instant,
        topic: Topic,
        order: Order,
        payload: &[u8],
    ) -> Published {
        match self.driver {
            DriverState::Running | DriverState::Leaving => {
                self.node.publish(now, topic, payload, order)
            }
            DriverState::Stopping | DriverState::Stopped => Err(CommandError::Stopped),
        }
    }

    /// Publishes the messages that have waited for room. Returns the notifiers to call.
    pub(crate) fn serve_publishers(&mut self, now: Instant) -> Vec<Notifier> {
        if self.publishers.is_empty() {
            return Vec::new();
        }
        let mut publishers = std::mem::take(&mut self.publishers);
        let served = publishers.serve(|topic, order, payload| {
            let published = self.publish_now(now, topic, order, payload);
            // Many messages in a row must not fill the queue of the node's events.
            self.drain_events(now);
            published
        });
        self.publishers = publishers;
        served
    }
}

impl Engine {
    pub(crate) fn try_publish(&self, topic: Topic, order: Order, payload: &[u8]) -> Published {
        self.shared.command(|state, now| state.publish(now, topic, order, payload))
    }

    /// Publishes a message. If there is no room, it waits for its turn.
    pub(crate) fn publish(
        self: &Arc<Self>,
        topic: Topic,
        order: Order,
        payload: &[u8],
    ) -> Pending<Published> {
        let published =
            self.shared.command(|state, now| match state.publish(now, topic, order, payload) {
                Err(CommandError::Busy) => Err(state.publishers.wait(topic, order, payload.into())),
                published => Ok(published),
            });
        match published {
            Ok(published) => Pending::ready(published),
            Err((ticket, done)) => {
                let waiting = Waiting { engine: Arc::clone(self), topic, ticket };
                Pending::new(&done, move || {
                    waiting.engine.shared.lock().publishers.take(waiting.ticket)
                })
            }
        }
    }
}

/// A caller that waits for room. Dropping it withdraws its message.
struct Waiting {
    engine: Arc<Engine>,
    topic: Topic,
    ticket: u64,
}

impl Drop for Waiting {
    fn drop(&mut self) {
        let Self { engine, topic, ticket } = self;
        engine.shared.lock().publishers.withdraw(*topic, *ticket);
    }
}
