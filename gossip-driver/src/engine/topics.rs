//! Publishes topic messages through the core.

use gossip_core::{CommandError, Instant, Order, Readiness, Topic};

use super::State;
use crate::queues::publishers::{Published, Publishers};
use crate::shared::publish::Publish;

impl Publish for State {
    type Topic = Topic;
    type Error = CommandError;

    fn publishers(&mut self) -> &mut Publishers {
        &mut self.publishers
    }

    fn try_publish(
        &mut self,
        now: Instant,
        topic: Topic,
        order: Order,
        payload: &[u8],
    ) -> Published {
        if self.publishers.has_waiting(topic) {
            return Err(CommandError::Busy);
        }
        self.driver.ensure_running()?;
        // A message would reach nobody, because there is no replay for members that turn up later.
        let is_searching =
            self.node.live_peer_count() == 0 && self.node.readiness() != Readiness::Ready;
        if is_searching && payload.len() <= self.node.config().broadcast.max_payload {
            return Err(CommandError::Busy);
        }
        self.node.publish(now, topic, payload, order)
    }
}
