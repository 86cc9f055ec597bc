//! Publishes messages, and tracks their deliveries.

use gossip_core::{CommandError, Event, MemberEvent, Order, Topic, TopicEvent};

use super::Sim;
use crate::invariants::deliveries::Message;
use crate::network::PacketKind;

/// Messages: publish to all members, and check the deliveries.
impl Sim {
    /// Lets a node report the messages on a topic, which [`check_deliveries`](Self::check_deliveries)
    /// then expects from it, unless it has no topics.
    pub fn subscribe(&mut self, index: usize, topic: Topic) {
        self.command(index, |node, _| node.subscribe(topic));
        if self.has_topics(index) {
            self.deliveries.subscribe(index, topic);
        }
    }

    /// Publishes a message to all members, and notes the members that have to report it, for
    /// [`check_deliveries`](Self::check_deliveries).
    ///
    /// # Errors
    ///
    /// Those of [`Node::publish`](gossip_core::Node::publish).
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

    /// Checks that each message of [`publish`](Self::publish) has reached all members that it had to
    /// reach. Returns their number, added up over all messages.
    ///
    /// Those are the members that subscribed with [`subscribe`](Self::subscribe), and ran and could
    /// reach the origin, from the publication until now. Neither may have been paused, cut off
    /// from the other or declared dead by it. An origin may have left. What applications publish, and their
    /// subscriptions, do not count.
    ///
    /// # Errors
    ///
    /// The first message that is missing, where, and whether a gap was reported.
    pub fn check_deliveries(&self) -> Result<usize, String> {
        self.deliveries.check(|member| self.is_present(member))
    }

    /// Checks the order on a topic, from now on: each node reports the messages of an origin on it in
    /// the order of their sequence numbers.
    ///
    /// It holds for topics on which all messages are published with
    /// [`Order::Fifo`](gossip_core::Order::Fifo). Without [`SimConfig::checks`](crate::SimConfig::checks)
    /// it has no effect. That a message is reported once, and each hole too, is checked on all topics.
    pub fn check_order(&mut self, topic: Topic) {
        if let Some(checks) = &mut self.checks {
            checks.topics.require_order(topic);
        }
    }

    /// Returns whether a member runs, and it and the origin can reach and know each other.
    fn is_reachable(&self, origin: usize, member: usize) -> bool {
        let is_connected = |one, other| self.knows(one, other) && !self.is_cut_off(one, other);
        self.is_running(member) && is_connected(origin, member) && is_connected(member, origin)
    }

    /// Returns whether a cut drops full datagrams.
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

    /// Notes the deliveries that a node reports.
    pub(super) fn track_delivery(&mut self, index: usize, event: &Event<u32>) {
        if self.deliveries.is_empty() {
            return;
        }
        let number = |id| self.nodes_by_id.get(id).map(|nodes| nodes.last);
        match event {
            Event::Topic(TopicEvent::Published { topic, origin, sequence, payload, .. }) => {
                let Some(origin) = number(origin) else { return };
                self.deliveries.on_message(index, *topic, origin, *sequence, payload);
            }
            Event::Topic(TopicEvent::Gap { topic, origin, first, last }) => {
                let Some(origin) = number(origin) else { return };
                self.deliveries.on_gap(index, *topic, origin, *first, *last);
            }
            Event::Member(MemberEvent::Failed { member, .. }) => {
                let Some(failed) = number(&member.id()) else { return };
                let pair = [(index, failed), (failed, index)];
                self.deliveries.cancel(|origin, member| pair.contains(&(origin, member)));
            }
            _ => {}
        }
    }
}
