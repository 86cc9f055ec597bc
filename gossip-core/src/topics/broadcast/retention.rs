//! The retransmit buffer for this node's own messages.
//!
//! The node retains them for `broadcast.window`, and stops publishing when the buffer is full. It drops a
//! message earlier only to make room, and only after a [stability check](super::stability) has covered it. Delivery
//! therefore depends on no other node's buffer.
//!
//! A message is *confirmed* once this node no longer waits for any member to get it: its check has succeeded or timed
//! out, or the message has expired. A member may therefore lack a confirmed message.

use alloc::vec::Vec;

use super::Broadcast;
use crate::id::ShortIds;
use crate::journal::kept::{KEPT_OVERHEAD, KeptMessage};
use crate::membership::context::Context;
use crate::{Address, Instant, NodeId};

/// Maximum number of unconfirmed own messages. A `Have` can count at most 65,535.
const MAX_UNCONFIRMED: usize = 60_000;

/// Which own messages the members may lack, and for which members this node waits.
#[derive(Clone, Debug, Default)]
pub(super) struct Retention {
    /// The number up to which every message is confirmed.
    confirmed: u64,
    /// The number of messages above `confirmed`.
    unconfirmed: usize,
    unconfirmed_bytes: usize,
    /// The unconfirmed bytes in fragments. Small messages do not count, because they would take all the credit.
    pub(super) fragment_bytes: usize,
    /// The members that still lacked messages when the last stability check ended.
    pub(super) late: ShortIds,
    /// One window after the last check ended. A check that starts later waits for `late` and `silent` members again.
    pub(super) exempt_until: Instant,
    /// The members that ignored a stability check of this node, and have not responded since.
    pub(super) silent: Vec<NodeId>,
    /// The end of the last message that was accepted while this node had peers.
    pub(super) owed_through: u64,
    /// Whether this node is about to leave.
    pub(super) is_leaving: bool,
    /// The end of the last burst before the leave began. Each ack up to this number restarts `leave_timeout`.
    pub(super) drains_through: u64,
}

impl Retention {
    /// Counts an own message or fragment that leaves the send buffer.
    pub(super) fn on_sent(&mut self, kept: &KeptMessage) {
        self.unconfirmed += 1;
        self.unconfirmed_bytes += kept.memory_size();
        if kept.fragment.is_some() {
            self.fragment_bytes += kept.memory_size();
        }
    }

    fn on_confirmed(&mut self, kept: &KeptMessage) {
        self.unconfirmed -= 1;
        self.unconfirmed_bytes -= kept.memory_size();
        if kept.fragment.is_some() {
            self.fragment_bytes -= kept.memory_size();
        }
    }

    /// Returns the unconfirmed bytes in unfragmented messages.
    pub(super) fn small_bytes(&self) -> usize {
        self.unconfirmed_bytes - self.fragment_bytes
    }

    /// Records that a member responds, so stability checks wait for it. They also wait for the other silent members
    /// again, because one partition may have cut off all of them.
    pub(super) fn on_response(&mut self, member: NodeId) {
        if self.silent.contains(&member) {
            self.silent.clear();
        }
    }

    /// Forgets the messages of the former generation.
    pub(super) fn restart(&mut self) {
        *self = Self { is_leaving: self.is_leaving, ..Self::default() };
    }
}

impl Broadcast {
    /// Returns whether the retransmit buffer has room for the send buffer plus a message of `pieces` datagrams. A
    /// quarter of it is reserved for unfragmented messages.
    pub(super) fn can_retain<A>(&self, cx: &Context<'_, A>, pieces: usize) -> bool {
        let window_bytes = cx.config.broadcast.window_bytes;
        let limit = if pieces > 1 { window_bytes / 4 * 3 } else { window_bytes };
        // A payload in progress must not keep small messages out.
        let buffered =
            if self.publisher.has_queue() || pieces > 1 { self.buffered_size() } else { 0 };
        self.retention.unconfirmed + self.publisher.pieces + pieces <= MAX_UNCONFIRMED
            && self.retention.unconfirmed_bytes + buffered < limit
    }

    /// Returns the bytes that the send buffer's messages will take in the retransmit buffer.
    pub(super) fn buffered_size(&self) -> usize {
        self.publisher.bytes + self.publisher.pieces * KEPT_OVERHEAD
    }

    /// Returns this node's unconfirmed messages.
    fn pending(&self) -> impl DoubleEndedIterator<Item = &KeptMessage> {
        let first = self.retention.confirmed + 1;
        self.journal.window.own().into_iter().flat_map(move |own| own.kept.tail(first))
    }

    /// Handles the end of a stability check for the messages up to `high`. They count as confirmed even if it timed
    /// out, so that a slow member cannot block this node indefinitely.
    pub(super) fn confirm<A: Address>(&mut self, cx: &mut Context<'_, A>, high: u64) {
        self.advance_confirmed(high);
        self.drop_own(cx);
        self.send_buffered(cx);
        self.start_check(cx);
        self.report_ready(cx);
    }

    /// Marks the messages up to `high` as confirmed.
    fn advance_confirmed(&mut self, high: u64) {
        if let Some(own) = self.journal.window.own() {
            let pending = own.kept.tail(self.retention.confirmed + 1);
            for kept in pending.take_while(|kept| kept.sequence <= high) {
                self.retention.on_confirmed(kept);
            }
        }
        self.retention.confirmed = high;
    }

    /// Drops confirmed own messages that have expired or exceed the byte limit. Expired messages count as confirmed
    /// without a stability check.
    pub(super) fn drop_own<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        let own = self.journal.window.own;
        let window = cx.config.broadcast.window;
        let max = cx.config.broadcast.window_bytes;
        let high = if self.has_open_check() { 0 } else { self.last_unconfirmed().unwrap_or(0) };
        let is_old =
            |kept: &&KeptMessage| kept.received + window <= cx.now && kept.sequence <= high;
        if let Some(last) = self.pending().take_while(is_old).last().map(|kept| kept.sequence) {
            self.advance_confirmed(last);
        }
        while let Some(origin) = self.journal.window.get(&own)
            && let Some(first) = origin.kept.front()
            && first.sequence <= self.retention.confirmed
            && (origin.bytes > max || first.received + window <= cx.now)
        {
            let sequence = first.sequence;
            cx.stats.broadcast.unsent += self.publisher.count_unsent(first);
            self.journal.window.drop(&own, sequence);
        }
    }

    /// Returns the highest unconfirmed number that a stability check can cover, which excludes a partly sent payload.
    pub(super) fn last_unconfirmed(&self) -> Option<u64> {
        let last = self.pending().next_back()?.sequence;
        let high = self.publisher.large().map_or(last, |large| last.min(large.base - 1));
        (high > self.retention.confirmed).then_some(high)
    }

    /// Returns whether a stability check is due, because this node is leaving or needs the space.
    pub(super) fn needs_stability_check<A>(&self, cx: &Context<'_, A>) -> bool {
        let Retention { unconfirmed_bytes, is_leaving, .. } = self.retention;
        let in_flight = self.publisher.large().map_or(usize::MAX, |_| self.flow.in_flight_limit);
        let room = cx.config.broadcast.window_bytes.min(in_flight);
        // A check starts when an eighth of a limit is used, so that it can end before the publisher has to wait.
        is_leaving
            || unconfirmed_bytes > room / 8
            || self.retention.unconfirmed > MAX_UNCONFIRMED / 8
    }

    /// Returns whether this node's own stability check is in progress.
    pub(super) fn has_open_check(&self) -> bool {
        self.checks.get(&self.journal.window.own).is_some_and(|check| check.is_open)
    }

    /// Returns when own messages next expire.
    pub(super) fn own_timeout(&self) -> Option<Instant> {
        let first = self.journal.window.own()?.kept.front()?;
        let unchecked = if self.has_open_check() { None } else { self.last_unconfirmed() };
        let high = unchecked.unwrap_or(self.retention.confirmed);
        (first.sequence <= high).then_some(first.received + self.journal.window.retention)
    }

    /// Starts a stability check immediately, because this node is about to leave.
    pub(crate) fn leave<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        if !core::mem::replace(&mut self.retention.is_leaving, true) {
            self.retention.drains_through = self.publisher.burst_end;
        }
        self.start_check(cx);
    }

    /// Counts the messages that this node abandons as it stops.
    pub(crate) fn stop<A>(&mut self, cx: &mut Context<'_, A>) {
        cx.stats.broadcast.unsent += self.publisher.count_abandoned(self.journal.window.own());
    }

    /// Returns whether all of this node's messages are sent and confirmed.
    pub(crate) fn is_all_confirmed(&self) -> bool {
        self.publisher.is_empty() && self.pending().next().is_none()
    }
}
