//! The deliveries that are owed: the bookkeeping that finds a lost message.
//!
//! When a node publishes, a delivery to each subscriber is owed until that member reports the message. A gap
//! does not replace it. A fault cancels the deliveries to its node, and those of the messages of this node.

use std::collections::{BTreeMap, BTreeSet};

use gossip_core::{CommandError, Event, Instant, MemberEvent, Order, Topic, TopicEvent};
use twox_hash::XxHash3_64;

use crate::Sim;
use crate::network::Parcel;
use crate::report::notes::seconds;

/// A message, and the members that have not reported it.
pub(crate) struct Message {
    topic: Topic,
    /// A hash of the payload, which tells it from a late message of an earlier generation with its number.
    digest: u64,
    at: Instant,
    /// The members to which it has to be delivered, and whether each has reported a gap with its number. That gap
    /// may be of an earlier generation, so it settles nothing.
    owed: BTreeMap<usize, bool>,
}

impl Message {
    pub(crate) fn new(
        topic: Topic,
        payload: &[u8],
        at: Instant,
        owed: impl Iterator<Item = usize>,
    ) -> Self {
        let owed = owed.map(|member| (member, false)).collect();
        Self { topic, digest: XxHash3_64::oneshot(payload), at, owed }
    }
}

/// All deliveries.
#[derive(Default)]
pub(crate) struct Deliveries {
    subscribers: BTreeSet<(Topic, usize)>,
    /// The messages by origin and sequence number.
    messages: BTreeMap<(usize, u64), Message>,
    /// The number of those that were made.
    made: usize,
}

impl Deliveries {
    pub(crate) fn subscribe(&mut self, node: usize, topic: Topic) {
        self.subscribers.insert((topic, node));
    }

    pub(crate) fn subscribers(&self, topic: Topic) -> impl Iterator<Item = usize> {
        self.subscribers.range((topic, 0)..=(topic, usize::MAX)).map(|&(_, member)| member)
    }

    pub(crate) fn add(&mut self, origin: usize, sequence: u64, message: Message) {
        self.messages.insert((origin, sequence), message);
    }

    /// Returns whether no message is tracked.
    pub(crate) fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    /// Returns the number of deliveries made, or describes the first one that a present member lacks.
    pub(crate) fn check(&self, is_present: impl Fn(usize) -> bool) -> Result<usize, String> {
        let missing = self.messages.iter().filter_map(|(&(origin, sequence), message)| {
            let mut owed = message.owed.iter().filter(|&(&member, _)| is_present(member));
            owed.next().map(|(&member, &is_told)| (message.at, origin, sequence, member, is_told))
        });
        let Some((at, origin, sequence, member, is_told)) = missing.min() else {
            return Ok(self.made);
        };
        let gap = if is_told { "which reported a gap" } else { "which reported no gap" };
        let at = seconds(at);
        Err(format!(
            "message {sequence} of node {origin}, of {at} s, is missing at node {member}, {gap}"
        ))
    }

    /// Cancels the deliveries for which this holds, by origin and member.
    pub(crate) fn cancel(&mut self, is_void: impl Fn(usize, usize) -> bool) {
        for (&(origin, _), message) in &mut self.messages {
            message.owed.retain(|&member, _| !is_void(origin, member));
        }
    }

    /// Cancels the deliveries to a node, and those of its messages.
    pub(crate) fn excuse(&mut self, node: usize) {
        self.messages.retain(|&(origin, _), _| origin != node);
        self.cancel(|_, member| member == node);
    }

    /// Notes that the process of a node has ended. What it published before it left is still owed.
    pub(crate) fn end(&mut self, node: usize, has_left: bool) {
        self.subscribers.retain(|&(_, subscriber)| subscriber != node);
        if !has_left {
            self.excuse(node);
        }
    }

    pub(crate) fn report(
        &mut self,
        node: usize,
        topic: Topic,
        origin: usize,
        sequence: u64,
        payload: &[u8],
    ) {
        if let Some(message) = self.messages.get_mut(&(origin, sequence))
            && (message.topic, message.digest) == (topic, XxHash3_64::oneshot(payload))
        {
            self.made += usize::from(message.owed.remove(&node).is_some());
        }
    }

    pub(crate) fn report_gap(
        &mut self,
        node: usize,
        topic: Topic,
        origin: usize,
        first: u64,
        last: u64,
    ) {
        for (_, message) in self.messages.range_mut((origin, first)..=(origin, last)) {
            if message.topic == topic
                && let Some(is_told) = message.owed.get_mut(&node)
            {
                *is_told = true;
            }
        }
    }
}

impl Sim {
    /// Lets a node report the messages on a topic, which [`check_deliveries`](Self::check_deliveries)
    /// then expects from it.
    pub fn subscribe(&mut self, index: usize, topic: Topic) {
        self.command(index, |node, _| node.subscribe(topic));
        self.deliveries.subscribe(index, topic);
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
        let owed = subscribers.filter(|&member| self.can_hear(index, member));
        let message = Message::new(topic, payload, self.now, owed);
        self.deliveries.add(index, sequence, message);
        Ok(sequence)
    }

    /// Checks that each message of [`publish`](Self::publish) has reached all members that it had to
    /// reach. Returns their number, added up over all messages.
    ///
    /// Those are the members that subscribed with [`subscribe`](Self::subscribe), and ran and were in
    /// touch with the origin, from the publication until now. Neither may have been paused, cut off
    /// from the other or declared dead by it. An origin may have left. What applications publish, and their
    /// subscriptions, do not count.
    ///
    /// # Errors
    ///
    /// The first message that is missing, where, and whether a gap was reported.
    pub fn check_deliveries(&self) -> Result<usize, String> {
        self.deliveries.check(|member| self.is_present(member))
    }

    /// Returns whether a member runs, and it and the origin can reach and know each other.
    fn can_hear(&self, origin: usize, member: usize) -> bool {
        let in_touch = |one, other| self.knows(one, other) && !self.is_cut_off(one, other);
        self.is_running(member) && in_touch(origin, member) && in_touch(member, origin)
    }

    /// Returns whether a cut drops full datagrams.
    fn is_cut_off(&self, from: usize, to: usize) -> bool {
        let budget = self.hosts[from].config.datagram_budget;
        self.links.is_cut(from, to, Parcel::Datagram(budget))
    }

    /// Cancels the deliveries between nodes that a new cut separates.
    pub(crate) fn excuse_the_cut_off(&mut self) {
        let mut deliveries = std::mem::take(&mut self.deliveries);
        deliveries.cancel(|one, other| self.is_cut_off(one, other) || self.is_cut_off(other, one));
        self.deliveries = deliveries;
    }

    /// Notes the deliveries that a node reports.
    pub(crate) fn note_delivery(&mut self, index: usize, event: &Event<u32>) {
        if self.deliveries.is_empty() {
            return;
        }
        let number = |id| self.bearers.get(id).map(|bearers| bearers.last);
        match event {
            Event::Topic(TopicEvent::Published { topic, origin, sequence, payload, .. }) => {
                let Some(origin) = number(origin) else { return };
                self.deliveries.report(index, *topic, origin, *sequence, payload);
            }
            Event::Topic(TopicEvent::Gap { topic, origin, first, last }) => {
                let Some(origin) = number(origin) else { return };
                self.deliveries.report_gap(index, *topic, origin, *first, *last);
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
