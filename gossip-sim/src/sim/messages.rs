//! Publishes messages, and tracks their deliveries.

use gossip_core::{CommandError, Event, MemberEvent, Order, Topic, TopicEvent};

use super::Sim;
use crate::invariants::deliveries::Message;
use crate::network::PacketKind;

/// Publish/subscribe: publish messages, and check that they are delivered.
impl Sim {
    /// Subscribes a node to a topic.
    ///
    /// [`check_deliveries`](Self::check_deliveries) then expects the node to receive the topic's messages, unless it
    /// was built without topics.
    pub fn subscribe(&mut self, index: usize, topic: Topic) {
        self.command(index, |node, _| node.subscribe(topic));
        if self.has_topics(index) {
            self.deliveries.subscribe(index, topic);
        }
    }

    /// Publishes a message, and records which subscribers must receive it for
    /// [`check_deliveries`](Self::check_deliveries).
    ///
    /// # Errors
    ///
    /// Returns the errors of [`Node::publish`](gossip_core::Node::publish).
    pub fn publish(
        &mut self,
        index: usize,
        topic: Topic,
        payload: &[u8],
        order: Order,
    ) -> Result<u64, CommandError> {
        let sequence = self.command(index, |node, now| node.publish(now, topic, payload, order))?;
        let subscribers = self.deliveries.subscribers(topic);
        let pending = subscribers.filter(|&member| self.is_reachable(index, member));
        let message = Message::new(topic, payload, self.now, pending);
        self.deliveries.add(index, sequence, message);
        Ok(sequence)
    }

    /// Checks that every message sent with [`publish`](Self::publish) has reached every member that should have
    /// received it. Returns the total number of deliveries.
    ///
    /// A member should receive a message if it subscribed with [`subscribe`](Self::subscribe), and has been running and
    /// connected to the publisher ever since the message was published. It is exempt if either node was paused, or was
    /// partitioned from the other or marked as dead by it. A graceful leave by the publisher is not an exemption.
    /// Messages and subscriptions made by an [`App`](crate::App) are not tracked.
    ///
    /// # Errors
    ///
    /// Returns a description of the first missing delivery, including whether the subscriber reported a gap.
    pub fn check_deliveries(&self) -> Result<usize, String> {
        self.deliveries.check(|member| self.is_present(member))
    }

    /// Checks from now on that every node delivers each publisher's messages on `topic` in sequence order.
    ///
    /// Use this only for topics on which every message is published with [`Order::Fifo`](gossip_core::Order::Fifo). It
    /// has no effect unless [`SimConfig::checks`](crate::SimConfig::checks) is on. Duplicate messages and gaps are
    /// detected on all topics regardless.
    pub fn check_order(&mut self, topic: Topic) {
        if let Some(checks) = &mut self.checks {
            checks.topics.require_order(topic);
        }
    }

    /// Returns whether a member is running, and it and the publisher know and can reach each other.
    fn is_reachable(&self, origin: usize, member: usize) -> bool {
        let is_connected = |one, other| self.knows(one, other) && !self.is_cut_off(one, other);
        self.is_running(member) && is_connected(origin, member) && is_connected(member, origin)
    }

    /// Returns whether a cut drops full-size datagrams.
    fn is_cut_off(&self, from: usize, to: usize) -> bool {
        let budget = self.hosts[from].config.datagram_budget;
        self.links.is_cut(from, to, PacketKind::Datagram(budget))
    }

    /// Cancels the deliveries between nodes that a new cut separates.
    pub(super) fn cancel_partitioned_deliveries(&mut self) {
        let mut deliveries = std::mem::take(&mut self.deliveries);
        deliveries.cancel(|one, other| self.is_cut_off(one, other) || self.is_cut_off(other, one));
        self.deliveries = deliveries;
    }

    /// Records the deliveries that a node reports.
    pub(super) fn track_delivery(&mut self, index: usize, event: &Event<u32>) {
        if self.deliveries.is_empty() {
            return;
        }
        let index_of = |id| self.nodes_by_id.get(id).map(|nodes| nodes.last);
        match event {
            Event::Topic(TopicEvent::Published { topic, origin, sequence, payload, .. }) => {
                let Some(origin) = index_of(origin) else { return };
                self.deliveries.on_message(index, *topic, origin, *sequence, payload);
            }
            Event::Topic(TopicEvent::Gap { topic, origin, first, last }) => {
                let Some(origin) = index_of(origin) else { return };
                self.deliveries.on_gap(index, *topic, origin, *first, *last);
            }
            Event::Member(MemberEvent::Failed { member, .. }) => {
                let Some(failed) = index_of(&member.id()) else { return };
                let pair = [(index, failed), (failed, index)];
                self.deliveries.cancel(|origin, member| pair.contains(&(origin, member)));
            }
            _ => {}
        }
    }
}
