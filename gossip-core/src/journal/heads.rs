//! Anti-entropy for heads.
//!
//! Pings and acks carry the *sum*, a checksum of all heads. A member whose sum differs sends a hash for each bucket,
//! padded to 160 bytes, and receives up to 64 kB of heads from the buckets that differ. All members therefore converge
//! on the same heads, and every loss becomes a known hole. A member pulls all of this, so it need not be reachable.
//!
//! The sum accompanies every ping and ack for one window after it changes, after a different sum arrives, and after a
//! member comes up. Otherwise it accompanies one in eight, and a member without any head sends none. A difference that
//! has outlasted 16 comparisons is compared only every sixteenth time.

use alloc::collections::BinaryHeap;
use alloc::vec::Vec;
use core::time::Duration;

use super::age_report::AgeReport;
use super::draft::{ANSWER_BYTES, JournalDraft};
use super::kept::{DatedSequence, age_of, published_at};
use super::message::OriginName as Name;
use super::message::heads::{Head, HeadsMessage, MAX_BUCKETS};
use super::origin::Origin;
use super::{Host, Journal, Sender};
use crate::Instant;
use crate::util::hash::HashKey;
use crate::wire::{Items, Writer};

/// A sum on which all have agreed for a window travels with one in this many pings and acks.
const IDLE_SUM_INTERVAL: u64 = 8;

/// A difference that has outlasted this many comparisons is compared only once in as many times. Such differences arise
/// where members accept different messages.
const COMPARISONS_BEFORE_BACKOFF: u8 = 16;

/// Approximate bytes of a head, without the credentials and the proof; and of a proof.
const HEAD_BYTES: usize = 48;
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
    /// The last differences of sums, the latest first, each with the number of times that it was seen.
    differences: Vec<(u32, u8)>,
}

impl Schedule {
    /// Counts a difference. Returns whether it is worth a comparison.
    fn count_difference(&mut self, difference: u32) -> bool {
        let known = self.differences.iter().position(|(known, _)| *known == difference);
        let count = known.map_or(0, |position| self.differences.remove(position).1);
        self.differences.truncate(usize::from(COMPARISONS_BEFORE_BACKOFF) - 1);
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

    /// Lets all pings and acks carry the sum for a window, because a member may have other heads.
    pub(crate) fn expect_differences(&mut self, now: Instant) {
        self.schedule.eager_until = now + self.window.time;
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

    /// Handles a message other than a head, which its host has to check first. Returns what to send to its sender.
    ///
    /// A sum leads to buckets only if `may_compare` is set. Only one message of a datagram may bring more than buckets,
    /// and `may_answer` takes that right.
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

    /// Returns whether a peer with this sum has other heads.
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
        self.schedule.next_comparison = now + 4 * host.timeout();
        Some(JournalDraft::Buckets { salt: self.next_random() as u8, max_age: self.max_age(host) })
    }

    fn origins_in_sum(&self) -> impl Iterator<Item = &Origin> {
        self.window.origins().iter().filter(|origin| origin.head_in_sum() > 0)
    }

    /// Adds the hashes of all heads to those of their buckets.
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
        const OVERHEAD: usize = 24;
        let count = self.origins_in_sum().count().min(writer.room().saturating_sub(OVERHEAD) / 2);
        let buckets = &mut [[0; 2]; MAX_BUCKETS][..count.clamp(1, MAX_BUCKETS)];
        self.fill_buckets(salt, buckets);
        let horizon = self.horizon.age(now);
        let hashes = Items(buckets.as_flattened());
        writer
            .put(self.format.heads_kind, &HeadsMessage::Buckets { salt, horizon, max_age, hashes });
    }

    /// Returns the heads in the buckets that differ, as far as an answer has space: first those with messages to fetch.
    fn on_buckets(&self, salt: u8, max_age: u32, hashes: Items<'_, 2>) -> Option<JournalDraft> {
        let buckets = &mut [[0; 2]; MAX_BUCKETS][..hashes.0.len() / 2];
        for (bucket, theirs) in buckets.iter_mut().zip(hashes.iter()) {
            *bucket = theirs;
        }
        self.fill_buckets(salt, buckets);
        let differs = |origin: &&Origin| buckets[bucket_of(origin.name, buckets.len())] != [0; 2];
        // Each answer completes a run of buckets, from another offset.
        let position =
            |origin: &Origin| origin.name.generation_tag.wrapping_sub(u32::from(salt) << 24);
        let mut differing = self.origins_in_sum().filter(differs).peekable();
        let credentials = differing.peek()?.author.credentials.len();
        let size = HEAD_BYTES + credentials + if credentials > 0 { PROOF_BYTES } else { 0 };
        // A heap sorts with far less code, which counts on a microcontroller.
        let rank = |origin: &Origin| (origin.kept.is_empty(), position(origin), origin.name);
        let ranked = BinaryHeap::from(differing.map(rank).collect::<Vec<_>>()).into_sorted_vec();
        let origins = ranked.iter().take(ANSWER_BYTES / size).rev().map(|(.., name)| *name);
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

    /// Returns whether a head needs a proof before [`on_head`](Self::on_head): it would announce a new number.
    pub(crate) fn is_news(&self, name: Name, head: &Head<'_>) -> bool {
        self.window.get(&name).is_none_or(|origin| origin.is_news(head.last.sequence))
    }

    /// Handles the head of a peer. Returns the request to send there, if the host `may_ask` that peer.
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
        let is_remembered = !self.horizon.excludes(last.published);
        if self.window.get(&name).is_none()
            && is_remembered
            && self.make_room_for_origin(host, false)
        {
            self.window.insert(Origin::new(now, name, head.author.into_owned()));
        }
        let (floor, highest) = self.window.change(&name, |origin| {
            origin.is_in_sum |= is_remembered && origin.head.sequence == last.sequence;
            origin.note_head(now, last, head.proof);
            if from.is_origin && head.is_dropped {
                origin.dropped_by_origin = origin.dropped_by_origin.max(old.sequence);
            }
            (origin.seen.floor(), origin.seen.highest())
        })?;
        let report = [last, old].into_iter().find_map(|dated| self.age_report(now, dated, floor));
        let is_accepted = report.is_none_or(|report| self.on_age_report(host, name, report, from));
        if !is_remembered {
            self.window
                .change(&name, |origin| origin.is_in_sum &= origin.head.sequence != last.sequence);
        }
        if is_accepted && old.sequence > 0 {
            // The numbers that are still missing are not from before this member's start.
            self.give_up_dropped(host, name);
        }
        // A recent message may still be in flight.
        let is_overdue = Duration::from_millis(head.last.age) >= 4 * host.reorder_delay();
        let wait = if !is_accepted {
            self.confirmation_delay(host)
        } else if is_overdue && may_ask {
            Duration::ZERO
        } else {
            host.reorder_delay()
        };
        let has_more = last.sequence > highest.max(old.sequence);
        let floor = self.window.get(&name)?.seen.floor();
        if let Some(want) = self.wants.get_mut(&name) {
            want.on_head(from.peer, has_more, may_ask && old.sequence > floor);
        }
        let source = if has_more { from.peer } else { None };
        self.request_missing(host, name, source, wait)
    }

    /// Returns what the age of a number above the floor means for those up to it, if anything.
    fn age_report(&self, now: Instant, upto: DatedSequence, floor: u64) -> Option<AgeReport> {
        let age = age_of(now, upto.published);
        // Clocks drift apart, which must not make a message seem older than this member.
        let predates_start = published_at(now, age - age / 1_024) < self.horizon.deliver_since;
        let is_expired = Duration::from_millis(age) >= self.window.time;
        (upto.sequence > floor && (predates_start || is_expired))
            .then_some(AgeReport { upto, predates_start })
    }
}

/// Returns the hash of a head. The sum has the salt zero.
pub(crate) fn hash(name: Name, sequence: u64, salt: u8) -> u64 {
    HashKey::new(name.position(), sequence).hash(&[salt])
}

/// Returns the bucket of an origin. Its place among the others is the same for each number of buckets.
fn bucket_of(name: Name, count: usize) -> usize {
    ((u64::from(name.generation_tag) * count as u64) >> 32) as usize
}
