//! Flow control: when *pieces* (unfragmented messages and fragments) may leave this node's send buffer.
//!
//! Fragments need *credit*: the bytes of unconfirmed fragments must stay within this node's share of a receiver's
//! window, which here means `broadcast.window_bytes`. Receivers do not advertise a window, so the node assumes that
//! theirs equals its own, and divides half of it among the origins that it sees sending fragments. Each [stability
//! check](super::stability) returns credit. The payload whose turn it is may exceed the share, or none might complete.
//!
//! Fragments are also limited by congestion control, but one leaves at least every eighth of `broadcast.window`,
//! because members drop a payload that has stopped growing. They are limited to `repair.bytes_per_second` if that is
//! below 1 MiB/s.
//!
//! Small messages are limited by congestion control, and with a small window on a low-bandwidth link also by flow
//! control.

use core::time::Duration;

use super::{Broadcast, timeout};
use crate::congestion::{Class, Pacer};
use crate::journal::message::{Fragment, MAX_FRAGMENTS, MessageCopy};
use crate::journal::publisher::Room;
use crate::membership::context::Context;
use crate::signed::Signature;
use crate::wire::max_body;
use crate::{Address, Config, Instant};

/// Interval at which the credit is recomputed and a non-empty send buffer is retried. With less, the node wakes and
/// scans all origins more often. With more, it sends on a stale share for longer.
const TICK: Duration = Duration::from_millis(5);

/// A `repair.bytes_per_second` below this indicates a low-bandwidth link, and then also limits large payloads.
const SLOW_LINK_RATE: u32 = 1 << 20;

/// The bytes of unconfirmed small messages that flow control allows even with a tiny window: 32 messages at most.
const MIN_SMALL_CREDIT: usize = 3_584;

/// The largest window whose small messages all fit into the send buffer, where they can wait for credit.
const MAX_BUFFERED_WINDOW: usize = 64 << 10;

/// Payload size above which the first fragment is sent ahead of the rest. It tells other bulk publishers to reduce
/// their share of the window. The rest waits one timeout, so a lower threshold delays more payloads. With a higher one,
/// more bytes leave before the others have made room.
const EARLY_FRAGMENT_THRESHOLD: usize = 64 << 10;

/// How long after its last fragment an origin still counts as a bulk publisher. With less, a short pause costs an
/// origin its share. With more, an origin that has finished keeps its share for longer.
const STREAM_IDLE_TIMEOUT: Duration = Duration::from_millis(100);

/// Time for which this node yields to another origin that has stopped sending. With less, several origins take the turn
/// at once. With more, an origin that has crashed holds up the others for longer.
const STALL_TIMEOUT: Duration = Duration::from_millis(500);

/// The flow control state for outgoing messages.
#[derive(Clone, Debug, Default)]
pub(super) struct Flow {
    /// In bytes per second.
    pub(super) rate_limit: Option<u32>,
    pacer: Pacer,
    /// The credit: the maximum number of unconfirmed bytes in fragments. It is recomputed at `next_tick`.
    pub(super) in_flight_limit: usize,
    next_tick: Instant,
    /// When the last fragment left.
    sent_at: Option<Instant>,
    /// Maximum number of unconfirmed bytes in small messages, if they are limited.
    small_credit: Option<usize>,
}

impl Flow {
    /// Relays cannot queue a whole window of small messages, and leave the excess to anti-entropy. On a low-bandwidth
    /// link, that would take longer than the messages are retained, so a publisher holds most of them back.
    pub(super) fn new(config: &Config) -> Self {
        let window_bytes = config.broadcast.window_bytes;
        let is_limited =
            config.repair.bytes_per_second < SLOW_LINK_RATE && window_bytes <= MAX_BUFFERED_WINDOW;
        let small_credit = is_limited.then_some(MIN_SMALL_CREDIT.max(window_bytes / 4));
        Self { small_credit, ..Self::default() }
    }
}

/// Returns the bytes of a payload that fit into a datagram.
pub(super) fn fragment_size<A>(cx: &Context<'_, A>) -> usize {
    let signature = if cx.table.proofs.is_some() { size_of::<Signature>() } else { 0 };
    max_body(cx.config.datagram_budget) - MessageCopy::OVERHEAD - signature
}

/// Returns the rate limit for fragments in bytes per second. Only slow links need one.
pub(super) fn rate_limit<A>(cx: &Context<'_, A>) -> Option<u32> {
    let rate = cx.config.repair.bytes_per_second;
    (rate < SLOW_LINK_RATE).then_some(rate)
}

/// Returns the maximum payload size. Receivers limit both the number of fragments and the time that they may take.
pub(super) fn max_payload<A>(cx: &Context<'_, A>, rate_limit: Option<u32>) -> usize {
    let Config { broadcast, .. } = cx.config;
    let in_time = rate_limit.map_or(u64::MAX, |rate| u64::from(rate) * broadcast.window.as_secs());
    let in_time = usize::try_from(in_time).unwrap_or(usize::MAX);
    broadcast.max_payload.min(fragment_size(cx) * MAX_FRAGMENTS as usize).min(in_time)
}

impl Broadcast {
    /// Returns which pieces may be sent now. An overdue fragment bypasses flow control and congestion control.
    pub(super) fn room<A: Address>(&self, cx: &Context<'_, A>) -> Room {
        let window = cx.config.broadcast.window;
        // Small messages can overtake fragments only in the congestion controller's queues. Payloads that block them
        // move there early, unless they would then age for too long.
        let ahead = self.publisher.bytes_before_urgent();
        let has_room = self.sender.has_room(Class::Fragment)
            || ahead.is_some_and(|bytes| self.sender.can_send_within(bytes, window / 4));
        let has_credit = self.retention.fragment_bytes < self.flow.in_flight_limit;
        let is_due = self.publisher.large().is_some_and(|large| large.deadline(window) <= cx.now);
        let is_within_rate = self.flow.pacer.ready_at(Duration::ZERO) <= cx.now;
        Room {
            small: self.sender.room_for_small(cx.now).filter(|_| self.has_small_credit()),
            // A first fragment needs no credit, which is computed only for a payload in progress.
            first_fragment: has_room,
            next_fragment: ((has_room && has_credit) || is_due) && is_within_rate,
        }
    }

    /// Returns whether flow control allows another small message.
    pub(super) fn has_small_credit(&self) -> bool {
        self.flow.small_credit.is_none_or(|credit| self.retention.small_bytes() < credit)
    }

    /// Returns when to try the send buffer again. Polling for small credit could keep a device awake for minutes.
    pub(super) fn next_tick(&self) -> Option<Instant> {
        let awaits_credit = !self.has_small_credit() && !self.publisher.has_fragments();
        (!self.publisher.is_empty() && !awaits_credit).then_some(self.flow.next_tick)
    }

    /// Returns whether the send buffer holds more than flow control allows before the next stability check ends. The
    /// buffer then refuses large payloads, because one slow member could block the publisher for several checks in a
    /// row.
    pub(super) fn exceeds_credit<A: Address>(&self, cx: &Context<'_, A>) -> bool {
        let limit = match self.publisher.large() {
            Some(_) => self.in_flight_limit(cx),
            None if self.publisher.has_fragments() => cx.config.broadcast.window_bytes / 2,
            None => return false,
        };
        let unconfirmed = self.retention.fragment_bytes;
        // The first condition exempts the burst of an idle publisher, which has little in flight.
        unconfirmed > limit / 2 && unconfirmed + self.buffered_size() > limit
    }

    pub(super) fn update_flow_control<A: Address>(&mut self, cx: &Context<'_, A>) {
        if self.flow.next_tick <= cx.now {
            self.flow.in_flight_limit = self.in_flight_limit(cx);
            self.flow.next_tick = cx.now + TICK;
        }
    }

    /// Accounts for an outgoing fragment. If it starts a large payload after an idle period, the rest waits one
    /// timeout.
    pub(super) fn on_fragment<A: Address>(&mut self, cx: &Context<'_, A>, fragment: Fragment) {
        let flow = &mut self.flow;
        if fragment.index == 0
            && let Some(large) = self.publisher.large()
        {
            let is_known = flow.sent_at.is_some_and(|at| at + STREAM_IDLE_TIMEOUT > cx.now);
            let is_early = !is_known && large.len() > EARLY_FRAGMENT_THRESHOLD;
            flow.next_tick = if is_early { cx.now + timeout::for_any_member(cx) } else { cx.now };
            // The rest of the payload waits for the next tick, which computes its credit.
            flow.in_flight_limit = 0;
        }
        if let Some(rate) = flow.rate_limit {
            // Backdating preserves what the rate limit has allowed since the last tick.
            flow.pacer.spend(cx.now.saturating_sub(TICK), fragment_size(cx) as u64, rate.into());
        }
        flow.sent_at = Some(cx.now);
    }

    /// Returns the limit on unconfirmed fragment bytes: this node's share of half of a receiver's window. The payload
    /// whose turn it is may exceed that share, so that every payload eventually completes.
    fn in_flight_limit<A: Address>(&self, cx: &Context<'_, A>) -> usize {
        let Some(large) = self.publisher.large() else { return 0 };
        let own = cx.table.local().member.id;
        let mut streams = 1;
        let mut origins_ahead = 0;
        for other in self.journal.window.origins().iter().filter(|origin| origin.author.id != own) {
            let Some(last_fragment_at) = other.last_fragment_at else { continue };
            streams += usize::from(last_fragment_at + STREAM_IDLE_TIMEOUT > cx.now);
            let is_ahead =
                other.queue_position().is_some_and(|position| position < (large.base, own));
            origins_ahead += u32::from(is_ahead && last_fragment_at + STALL_TIMEOUT > cx.now);
        }
        // If all origins stall, they resume one at a time.
        let idle_time = cx.now.saturating_duration_since(self.flow.sent_at.unwrap_or(cx.now));
        let has_turn = idle_time >= STALL_TIMEOUT * origins_ahead;
        if has_turn && self.last_unconfirmed().is_none() {
            // Nothing can be confirmed until this payload is complete, so a limit would deadlock.
            return usize::MAX;
        }
        let share = cx.config.broadcast.window_bytes / 2 / streams;
        // Each fragment's overhead also uses credit, so the payload needs more than its length.
        share + if has_turn { large.len() * 2 } else { 0 }
    }
}
