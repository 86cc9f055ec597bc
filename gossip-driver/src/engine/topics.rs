//! Publishes topic messages through the core.

use gossip_core::{CommandError, Instant, Order, Topic};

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
        self.node.publish(now, topic, payload, order)
    }
}
