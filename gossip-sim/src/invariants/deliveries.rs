//! Tracks pending deliveries in order to detect lost messages.
//!
//! When a node publishes, a delivery to each subscriber is pending until that member reports the message. A gap does
//! not count as a delivery. A fault cancels the deliveries to the affected node, and the deliveries of its messages.

use std::collections::{BTreeMap, BTreeSet};

use gossip_core::{Instant, Topic};
use twox_hash::XxHash3_64;

use crate::report::notes::format_seconds;

/// A message, and the members that have not reported it.
pub(crate) struct Message {
    topic: Topic,
    /// A hash of the payload, which distinguishes it from an earlier generation's message with the same number.
    digest: u64,
    at: Instant,
    /// The members that must receive it, and whether each has reported a gap that covers its number. That gap may refer
    /// to an earlier generation, so it proves nothing.
    pending: BTreeMap<usize, bool>,
}

impl Message {
    pub(crate) fn new(
        topic: Topic,
        payload: &[u8],
        at: Instant,
        pending: impl Iterator<Item = usize>,
    ) -> Self {
        let pending = pending.map(|member| (member, false)).collect();
        Self { topic, digest: XxHash3_64::oneshot(payload), at, pending }
    }
}

/// All deliveries.
#[derive(Default)]
pub(crate) struct Deliveries {
    subscribers: BTreeSet<(Topic, usize)>,
    /// The messages by publisher and sequence number.
    messages: BTreeMap<(usize, u64), Message>,
    /// The number of completed deliveries.
    delivered: usize,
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

    /// Returns the number of completed deliveries, or describes the first one that is missing at a present member.
    pub(crate) fn check(&self, is_present: impl Fn(usize) -> bool) -> Result<usize, String> {
        let missing = self.messages.iter().filter_map(|(&(origin, sequence), message)| {
            let (&member, &has_gap) =
                message.pending.iter().find(|&(&member, _)| is_present(member))?;
            Some((message.at, origin, sequence, member, has_gap))
        });
        let Some((at, origin, sequence, member, has_gap)) = missing.min() else {
            return Ok(self.delivered);
        };
        let gap = if has_gap { "which reported a gap" } else { "which reported no gap" };
        let at = format_seconds(at);
        Err(format!(
            "message {sequence} of node {origin}, published at {at} s, is missing at node {member}, {gap}"
        ))
    }

    /// Cancels the deliveries for which `is_cancelled(origin, member)` returns `true`.
    pub(crate) fn cancel(&mut self, is_cancelled: impl Fn(usize, usize) -> bool) {
        for (&(origin, _), message) in &mut self.messages {
            message.pending.retain(|&member, _| !is_cancelled(origin, member));
        }
    }

    /// Cancels all deliveries to and from a node.
    pub(crate) fn cancel_node(&mut self, node: usize) {
        self.messages.retain(|&(origin, _), _| origin != node);
        self.cancel(|_, member| member == node);
    }

    /// Records that a node's process has ended. After a graceful leave, its messages are still expected.
    pub(crate) fn on_stop(&mut self, node: usize, has_left: bool) {
        self.subscribers.retain(|&(_, subscriber)| subscriber != node);
        if !has_left {
            self.cancel_node(node);
        }
    }

    pub(crate) fn on_message(
        &mut self,
        node: usize,
        topic: Topic,
        origin: usize,
        sequence: u64,
        payload: &[u8],
    ) {
        if let Some(message) = self.messages.get_mut(&(origin, sequence))
            && message.topic == topic
            && message.digest == XxHash3_64::oneshot(payload)
            && message.pending.remove(&node).is_some()
        {
            self.delivered += 1;
        }
    }

    pub(crate) fn on_gap(
        &mut self,
        node: usize,
        topic: Topic,
        origin: usize,
        first: u64,
        last: u64,
    ) {
        for (_, message) in self.messages.range_mut((origin, first)..=(origin, last)) {
            if message.topic == topic
                && let Some(has_gap) = message.pending.get_mut(&node)
            {
                *has_gap = true;
            }
        }
    }
}
