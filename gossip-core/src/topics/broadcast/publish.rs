//! Publishing: from the application into the [send buffer](crate::journal::publisher), and from there to the ring.

use alloc::boxed::Box;
use core::time::Duration;

use super::flow::{fragment_size, max_payload, rate_limit};
use super::{Broadcast, Outcome, delegate, ring};
use crate::congestion::Class;
use crate::events::topic::TopicEvent;
use crate::journal::kept::{DatedSequence, ForwardState, published_at};
use crate::journal::message::{MAX_SEQUENCE, OriginName, Part};
use crate::journal::publisher::{Offer, Piece};
use crate::journal::seen::Seen;
use crate::journal::topic::{Order, Topic};
use crate::member::Group;
use crate::membership::context::Context;
use crate::signed::Statement;
use crate::{Address, CommandError, Event, Instant, Member};

/// The send buffer's [headroom](Offer::headroom) for each relay that a burst can reach, and the number of those.
///
/// The headroom grows with the cluster, from 32 to 384 KiB, as the guarantees promise. With more, a burst delays
/// the publisher's other topics for longer.
const HEADROOM_PER_RELAY: usize = 32 << 10;
const MAX_HEADROOM_RELAYS: usize = 12;

/// Time within which a [short](Offer::is_buffer_short) send buffer drains.
const SHORT_BUFFER: Duration = Duration::from_millis(200);

impl Broadcast {
    /// Publishes a message to all members, and returns its message number.
    pub(crate) fn publish<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        topic: Topic,
        payload: &[u8],
        order: Order,
    ) -> Result<u64, CommandError> {
        let is_large = payload.len() > fragment_size(cx);
        let rate_limit = if is_large { rate_limit(cx) } else { None };
        let limit = max_payload(cx, rate_limit);
        if payload.len() > limit {
            return Err(CommandError::TooLarge { limit });
        }
        self.sync_generation(cx);
        let peers = cx.table.peer_count(Group::Topics);
        let offer = Offer {
            topic,
            order,
            payload,
            fragment_size: fragment_size(cx),
            // Without credit, a burst of large payloads gets no buffer. With a rate limit, it gets one second's worth.
            max_buffered: if is_large && self.exceeds_credit(cx) { Some(0) } else { rate_limit },
            headroom: HEADROOM_PER_RELAY * (peers / 3).clamp(1, MAX_HEADROOM_RELAYS),
            is_buffer_short: self.sender.can_send_within(self.publisher.bytes, SHORT_BUFFER),
        };
        // Unconfirmed messages cannot be dropped, so a slow member blocks the publisher here.
        if !self.can_retain(cx, offer.pieces()) {
            self.publisher.is_blocked = true;
            return Err(CommandError::Busy);
        }
        let room = self.room(cx);
        // A query waits in the buffer only as part of a burst, because it has a timeout and can fall back to unicast.
        let max_delay = cx.config.detector.probe_timeout;
        let is_slow = || {
            self.publisher.has_queue()
                && !self.sender.can_send_within(self.publisher.bytes, max_delay)
        };
        // Only a short burst counts: small messages within the least headroom, while the sender takes packets.
        let is_burst = !self.publisher.has_fragments()
            && self.publisher.bytes < HEADROOM_PER_RELAY
            && self.sender.has_capacity();
        if topic == Topic::QUERIES && !is_burst && (room.small.is_none() || is_slow()) {
            return Err(CommandError::Busy);
        }
        let is_idle = !self.sender.has_own();
        let number = self.publisher.push(cx.now, offer, room, is_idle).ok_or(CommandError::Busy)?;
        cx.stats.broadcast.published += 1;
        if peers > 0 {
            self.retention.owed_through =
                self.publisher.numbering.last + self.publisher.pieces as u64;
        }
        if is_large {
            self.flow.rate_limit = rate_limit;
        }
        self.send_buffered(cx);
        Ok(number)
    }

    /// Drains the send buffer as far as flow control and congestion control allow.
    pub(super) fn send_buffered<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        let mut has_finished_message = false;
        while !self.publisher.is_empty() {
            self.sync_generation(cx);
            self.update_flow_control(cx);
            let Some(piece) = self.publisher.poll(cx.now, self.room(cx)) else { break };
            has_finished_message |= piece.fragment.is_none() || self.publisher.large().is_none();
            if let Some(fragment) = piece.fragment {
                self.on_fragment(cx, fragment);
            }
            self.send_piece(cx, piece);
        }
        if has_finished_message {
            self.start_check(cx);
        }
    }

    /// Sends a message or a fragment to all members, this node included.
    fn send_piece<A: Address>(&mut self, cx: &mut Context<'_, A>, piece: Piece) {
        let id = cx.table.local().member.id;
        let name = self.journal.window.own;
        self.origin_or_insert(cx, name);
        let Some(origin) = self.journal.window.get_mut(&name) else { return };
        let mut kept = self.publisher.numbering.number(cx.now, Instant::ORIGIN, origin, piece);
        if let Some(proofs) = &cx.table.proofs {
            // Dead members count too, because they may only be cut off.
            kept.is_check_signed = kept.topic.check != 0
                && self.knows_members
                && cx.table.members().all(Member::verifies_topic_checks);
            let copy = kept.copy(name, cx.now, Part::Leaf);
            kept.signature =
                Some(Box::new(proofs.sign(Statement::Copy, &copy.signed(), copy.payload)));
        }
        if kept.sequence > self.retention.owed_through {
            // No ack is missing, so the message does not count as unsent.
            kept.forward_state = ForwardState::Forwarded;
        }
        self.retention.on_sent(&kept);
        let mut packet = delegate::packet(cx.now, id, name, &kept, Part::Leaf);
        packet.is_own = true;
        self.journal.keep(cx, name, kept, None);
        let parts = if self.sender.prefers_one_relay(cx.now, &packet) { 1 } else { ring::FANOUT };
        self.forward(cx, packet, ring::full_span(cx.table), parts);
        if cx.table.peer_count(Group::Topics) > 0 {
            self.sender.on_published(cx.now, &packet);
        }
    }

    /// Restarts numbering if this node has begun a new generation since the last call.
    fn sync_generation<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        let former = self.journal.window.own;
        let generation_tag = cx.table.local_tag();
        if former.generation_tag != generation_tag {
            cx.stats.broadcast.unsent += self.publisher.count_unacked(self.journal.window.own());
            let is_buffer_owed = self.retention.owed_through > self.publisher.numbering.last;
            self.publisher.restart();
            self.retention.restart();
            if is_buffer_owed {
                self.retention.owed_through = self.publisher.pieces as u64;
            }
            self.checks.remove(&former);
            self.journal
                .window
                .set_own(OriginName { short: cx.table.local().short, generation_tag });
        }
    }

    /// Returns whether a name refers to this node's current generation.
    pub(super) fn is_own<A: Address>(&mut self, cx: &mut Context<'_, A>, name: OriginName) -> bool {
        self.sync_generation(cx);
        name == self.journal.window.own
    }

    /// Handles a copy, have or head that names this node as its origin. If the sequence number was forged, numbering
    /// continues above it, because members would ignore lower numbers.
    pub(super) fn on_own<A: Address>(&mut self, cx: &mut Context<'_, A>, sequence: u64) -> Outcome {
        if sequence <= self.publisher.numbering.last {
            return Outcome::Accepted;
        }
        cx.stats.broadcast.forged += 1;
        if sequence >= MAX_SEQUENCE / 2 {
            return Outcome::NeedsNewGeneration;
        }
        self.publisher.skip_to(sequence);
        let own = self.journal.window.own;
        let continuation_count = self.publisher.numbering.continuation_count;
        self.origin_or_insert(cx, own);
        if let Some(origin) = self.journal.window.get_mut(&own) {
            // Mark the skipped numbers as expired, so that no member waits for them.
            let published = published_at(cx.now, cx.config.broadcast.window.as_millis() as u64);
            origin.seen = Seen::above(sequence, continuation_count);
            origin.last_evicted = DatedSequence { sequence, continuation_count, published };
        }
        Outcome::Accepted
    }

    /// Emits `Ready` once a blocked application may publish again, unless this node is leaving. The event does not say
    /// for which message, so there must be room for both a small one and a fragmented one.
    pub(super) fn report_ready<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        if self.publisher.awaits_room()
            && !self.retention.is_leaving
            && self.can_retain(cx, 2)
            && self.sender.has_room(Class::Fragment)
            && self.sender.room_for_small(cx.now).is_some()
            && self.has_small_credit()
        {
            self.publisher.on_ready(cx.now);
            cx.emit(Event::Topic(TopicEvent::Ready));
        }
    }
}
