//! Anti-entropy for heads.
//!
//! Pings and acks carry the *sum*, the XOR of the hashes of all heads. A member whose sum differs sends a hash for each
//! bucket, padded to 160 bytes, and receives up to 64 kB of heads from the buckets that differ. All members therefore
//! converge on the same heads, and every loss becomes a known hole. A member pulls all of this, so it need not be
//! reachable.
//!
//! The sum accompanies every ping and ack for one window after it changes, after a different sum arrives, and after a
//! member comes up. Otherwise it accompanies one in eight, and a member without any head sends none. A difference that
//! has outlasted 16 comparisons is compared only every sixteenth time.

use alloc::collections::BinaryHeap;
use alloc::vec::Vec;
use core::time::Duration;

use super::age_report::AgeReport;
use super::draft::{JournalDraft, MAX_RESPONSE_BYTES};
use super::kept::{DatedSequence, age_of, published_at};
use super::message::OriginName as Name;
use super::message::heads::{Head, HeadsMessage, MAX_BUCKETS};
use super::origin::Origin;
use super::{Host, Journal, Sender};
use crate::Instant;
use crate::util::hash::HashKey;
use crate::wire::{Items, Writer};

/// Once all peers have agreed on the sum for a window, only one in this many pings and acks carries it. A lower value
/// adds idle traffic, and a higher one delays finding a loss that no member has noticed.
const IDLE_SUM_INTERVAL: u64 = 8;

/// A difference that survives this many comparisons is compared only at that interval from then on. Permanent
/// differences arise where members accept different messages. With fewer, a difference that takes several responses is
/// resolved slowly. With more, a permanent one costs more traffic.
const COMPARISONS_BEFORE_BACKOFF: u8 = 16;

/// Number of distinct differences that are counted. A forgotten one is compared at the full rate again.
const MAX_DIFFERENCES: usize = 16;

/// Timeouts between two comparisons. With fewer, a member fetches the same heads again while they are in flight.
const COMPARISON_INTERVAL: u32 = 4;

/// The age, in reorder delays, from which a head's message is requested immediately. A younger one may be in flight.
const OVERDUE_DELAYS: u32 = 4;

/// Approximate size of a head, excluding its credentials and proof.
const HEAD_BYTES: usize = 48;

/// Approximate size of a head's proof.
const PROOF_BYTES: usize = 128;

/// When a member announces its sum, and when it compares.
#[derive(Clone, Debug, Default)]
pub(super) struct Schedule {
    random_counter: u64,
    /// The sum as of the last ping or ack.
    announced: u64,
    /// Until then each ping and ack carries the sum.
    eager_until: Instant,
    next_comparison: Instant,
    /// Recent XOR differences between this member's sum and a peer's, newest first, and how often each was seen.
    differences: Vec<(u32, u8)>,
}

impl Schedule {
    /// Counts a difference. Returns whether it is worth a comparison.
    fn count_difference(&mut self, difference: u32) -> bool {
        let known = self.differences.iter().position(|(known, _)| *known == difference);
        let count = known.map_or(0, |position| self.differences.remove(position).1);
        self.differences.truncate(MAX_DIFFERENCES - 1);
        // The count wraps to the threshold, so that the backoff continues.
        let next_count = count.checked_add(1).unwrap_or(COMPARISONS_BEFORE_BACKOFF);
        self.differences.insert(0, (difference, next_count));
        count < COMPARISONS_BEFORE_BACKOFF || count.is_multiple_of(COMPARISONS_BEFORE_BACKOFF)
    }
}

impl<P: Copy + Eq> Journal<P> {
    /// Returns a pseudorandom number, which differs between members.
    pub(super) fn next_random(&mut self) -> u64 {
        self.schedule.random_counter += 1;
        hash(self.window.own, self.schedule.random_counter, 0)
    }

    /// Attaches the sum to every ping and ack for one window, because a peer may have different heads.
    pub(crate) fn expect_differences(&mut self, now: Instant) {
        self.schedule.eager_until = now + self.window.retention;
    }

    /// Returns whether a peer that has just sent its sum may lack this member's sum or horizon.
    pub(crate) fn may_peer_need_sum(&self, now: Instant) -> bool {
        now < self.schedule.eager_until || self.horizon.age(now) > 0
    }

    /// Adds the sum to a ping or ack, if it `is_needed` or its turn has come.
    pub(crate) fn write_sum(&mut self, now: Instant, is_needed: bool, writer: &mut Writer<'_>) {
        let sum = self.window.sum;
        if core::mem::replace(&mut self.schedule.announced, sum) != sum {
            self.expect_differences(now);
        }
        if is_needed
            || now < self.schedule.eager_until
            || self.next_random().is_multiple_of(IDLE_SUM_INTERVAL)
        {
            let sum = sum.to_le_bytes();
            let horizon = self.horizon.age(now);
            writer.put(self.format.heads_kind, &HeadsMessage::Sum { sum, horizon });
        }
    }

    /// Handles an anti-entropy message, and returns the reply. Heads go to [`on_head`](Self::on_head) instead, because
    /// the host must authenticate them first.
    ///
    /// A differing sum starts a comparison only if `may_compare` is set. Only one message per datagram may trigger a
    /// larger reply, and calling `may_answer` uses up that allowance.
    pub(crate) fn on_message(
        &mut self,
        host: &mut impl Host,
        message: HeadsMessage<'_>,
        may_compare: bool,
        may_answer: impl FnOnce() -> bool,
    ) -> Option<JournalDraft> {
        if let HeadsMessage::Sum { horizon, .. } | HeadsMessage::Buckets { horizon, .. } = message {
            self.adopt_horizon(host, horizon);
        }
        match message {
            HeadsMessage::Sum { sum, .. } => self.on_sum(host, sum, may_compare),
            _ if !may_answer() => None,
            HeadsMessage::Buckets { salt, max_age, hashes, .. } => {
                self.on_buckets(salt, max_age, hashes)
            }
            HeadsMessage::Next { origin, sequence } => self.on_next(host, origin, sequence),
            HeadsMessage::Head(_) => None,
        }
    }

    /// Returns whether a peer with this sum has different heads.
    pub(crate) fn differs_from(&self, sum: [u8; 8]) -> bool {
        u64::from_le_bytes(sum) != self.window.sum
    }

    fn on_sum(
        &mut self,
        host: &impl Host,
        sum: [u8; 8],
        may_compare: bool,
    ) -> Option<JournalDraft> {
        let now = host.now();
        let difference = u64::from_le_bytes(sum) ^ self.window.sum;
        if difference == 0 {
            return None;
        }
        self.expect_differences(now);
        if !may_compare
            || now < self.schedule.next_comparison
            || !self.schedule.count_difference(difference as u32)
        {
            return None;
        }
        self.schedule.next_comparison = now + COMPARISON_INTERVAL * host.timeout();
        Some(JournalDraft::Buckets { salt: self.next_random() as u8, max_age: self.max_age(host) })
    }

    fn origins_in_sum(&self) -> impl Iterator<Item = &Origin> {
        self.window.origins().iter().filter(|origin| origin.head_in_sum() > 0)
    }

    /// XORs the hash of each head into its bucket.
    fn fill_buckets(&self, salt: u8, buckets: &mut [[u8; 2]]) {
        for origin in self.origins_in_sum() {
            let bucket = &mut buckets[bucket_of(origin.name, buckets.len())];
            let hash = hash(origin.name, origin.head_in_sum(), salt) as u16;
            *bucket = (u16::from_le_bytes(*bucket) ^ hash).to_le_bytes();
        }
    }

    pub(super) fn write_buckets(
        &self,
        now: Instant,
        salt: u8,
        max_age: u32,
        writer: &mut Writer<'_>,
    ) {
        /// Bytes that are reserved for the message's header and its other fields.
        const OVERHEAD: usize = 24;
        let count = self.origins_in_sum().count().min(writer.room().saturating_sub(OVERHEAD) / 2);
        let buckets = &mut [[0; 2]; MAX_BUCKETS][..count.clamp(1, MAX_BUCKETS)];
        self.fill_buckets(salt, buckets);
        let horizon = self.horizon.age(now);
        let hashes = Items(buckets.as_flattened());
        writer
            .put(self.format.heads_kind, &HeadsMessage::Buckets { salt, horizon, max_age, hashes });
    }

    /// Returns as many heads from the differing buckets as fit in a response. Origins with retained messages go first.
    fn on_buckets(&self, salt: u8, max_age: u32, hashes: Items<'_, 2>) -> Option<JournalDraft> {
        let buckets = &mut [[0; 2]; MAX_BUCKETS][..hashes.0.len() / 2];
        // XORing this member's hashes into the peer's leaves zero in each bucket that agrees.
        for (bucket, theirs) in buckets.iter_mut().zip(hashes.iter()) {
            *bucket = theirs;
        }
        self.fill_buckets(salt, buckets);
        let differs = |origin: &&Origin| buckets[bucket_of(origin.name, buckets.len())] != [0; 2];
        // A truncated response covers consecutive buckets, and the salt varies where they start.
        let position =
            |origin: &Origin| origin.name.generation_tag.wrapping_sub(u32::from(salt) << 24);
        let mut differing = self.origins_in_sum().filter(differs).peekable();
        let credentials = differing.peek()?.author.credentials.len();
        let size = HEAD_BYTES + credentials + if credentials > 0 { PROOF_BYTES } else { 0 };
        // Heapsort needs far less flash than `sort`.
        let rank = |origin: &Origin| (origin.kept.is_empty(), position(origin), origin.name);
        let ranked = BinaryHeap::from(differing.map(rank).collect::<Vec<_>>()).into_sorted_vec();
        let origins = ranked.iter().take(MAX_RESPONSE_BYTES / size).rev().map(|(.., name)| *name);
        Some(JournalDraft::Heads { origins: origins.collect(), max_age })
    }

    /// Writes the head of an origin, if it has one. Returns `false` if it does not fit.
    pub(super) fn write_head(
        &self,
        now: Instant,
        name: Name,
        max_age: u32,
        writer: &mut Writer<'_>,
    ) -> bool {
        let Some(origin) = self.window.get(&name).filter(|origin| origin.head.sequence > 0) else {
            return true;
        };
        // After a restart, peers would mistake the messages that this member lacks for messages that it has dropped.
        let is_former_self = name.short == self.window.own.short && name != self.window.own;
        let old = if is_former_self {
            DatedSequence::default()
        } else {
            origin.last_too_old(now, max_age)
        };
        let head = Head {
            author: origin.author.to_ref(),
            last: origin.head.aged(now),
            old: old.aged(now),
            is_dropped: old.sequence <= origin.last_evicted.sequence,
            proof: &origin.head_proof(),
        };
        writer.put(self.format.heads_kind, &HeadsMessage::Head(head))
    }

    /// Returns whether a head announces a new number. If so, the host must verify it before [`on_head`](Self::on_head).
    pub(crate) fn is_new_head(&self, name: Name, head: &Head<'_>) -> bool {
        self.window.get(&name).is_none_or(|origin| origin.is_new_head(head.last.sequence))
    }

    /// Handles a peer's head. If `may_ask` is set, it may return a request to send to that peer.
    ///
    /// A head carries two numbers. `last` reveals a hole if this member lacks it. `old` is the highest number that the
    /// peer will not serve, and its age decides whether the holes up to it are history, lost, or still worth
    /// requesting.
    pub(crate) fn on_head(
        &mut self,
        host: &mut impl Host,
        name: Name,
        head: &Head<'_>,
        from: Sender<P>,
        may_ask: bool,
    ) -> Option<JournalDraft> {
        let now = host.now();
        let last = DatedSequence::read(now, head.last);
        let old = DatedSequence::read(now, head.old);
        let is_within_horizon = !self.horizon.excludes(last.published);
        if self.window.get(&name).is_none()
            && is_within_horizon
            && self.make_room_for_origin(host, false)
        {
            self.window.insert(Origin::new(now, name, head.author.into_owned()));
        }
        let (floor, highest) = self.window.update(&name, |origin| {
            // A head within the horizon's margin stays in the sum if any member keeps it there, so that sums converge.
            origin.is_in_sum |= is_within_horizon && origin.head.sequence == last.sequence;
            origin.record_head(now, last, head.proof);
            // A relay's eviction proves nothing, because the origin retains its messages separately. Without the flag,
            // `old` only exceeds a request's maximum age, which may be stale.
            if from.is_origin && head.is_dropped {
                origin.dropped_by_origin = origin.dropped_by_origin.max(old.sequence);
            }
            (origin.seen.floor(), origin.seen.highest())
        })?;
        // If `last` is too old, it covers `old` as well.
        let report = [last, old].into_iter().find_map(|dated| self.age_report(now, dated, floor));
        let is_age_confirmed =
            report.is_none_or(|report| self.on_age_report(host, name, report, from));
        // Closing the holes may have adopted the head, but a retired head must stay out of the sum.
        if !is_within_horizon {
            self.window
                .update(&name, |origin| origin.is_in_sum &= origin.head.sequence != last.sequence);
        }
        if is_age_confirmed && old.sequence > 0 {
            // Any history has been skipped by now, so the remaining holes are real losses.
            self.give_up_dropped(host, name);
        }
        let is_overdue =
            Duration::from_millis(head.last.age) >= OVERDUE_DELAYS * host.reorder_delay();
        let wait = if !is_age_confirmed {
            self.confirmation_delay(host)
        } else if is_overdue && may_ask {
            Duration::ZERO
        } else {
            host.reorder_delay()
        };
        // Whether the peer can serve a number above all that this member has received.
        let has_more = last.sequence > highest.max(old.sequence);
        let floor = self.window.get(&name)?.seen.floor();
        if let Some(want) = self.wants.get_mut(&name) {
            let has_evicted = may_ask && old.sequence > floor;
            want.on_head(from.peer, has_more, has_evicted);
        }
        let source = if has_more { from.peer } else { None };
        self.request_missing(host, name, source, wait)
    }

    /// Returns a report if `upto` is above `floor`, and has either expired or predates this member's start.
    fn age_report(&self, now: Instant, upto: DatedSequence, floor: u64) -> Option<AgeReport> {
        let age = age_of(now, upto.published);
        // Allow for 0.1% of clock drift, which must not make a message seem older than this member.
        let predates_start = published_at(now, age - age / 1_024) < self.horizon.deliver_since;
        let is_expired = Duration::from_millis(age) >= self.window.retention;
        (upto.sequence > floor && (predates_start || is_expired))
            .then_some(AgeReport { upto, predates_start })
    }
}

/// Returns the hash of a head. The sum uses a salt of zero.
pub(crate) fn hash(name: Name, sequence: u64, salt: u8) -> u64 {
    HashKey::new(name.position(), sequence).hash(&[salt])
}

/// Returns the bucket of an origin. The mapping preserves the order of generation tags for any `count`.
fn bucket_of(name: Name, count: usize) -> usize {
    ((u64::from(name.generation_tag) * count as u64) >> 32) as usize
}
