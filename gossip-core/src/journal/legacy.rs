//! Support for members without heads: nodes of minor versions 0 and 1, and the swarm members of those releases.
//!
//! They learn of missing messages from summaries on pings and acks. A node's summary is a have for the newest message
//! of up to 16 origins, and a swarm member's is a salted filter, in which an empty filter is missing everything. They
//! cannot tell a newcomer which numbers predate it. If a swarm member has such peers and knows of none with heads, it
//! silently skips the numbers that an origin had dropped before its first copy arrived.
//!
//! This file can be removed when support for those releases ends.

use core::time::Duration;

use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use super::draft::JournalDraft;
use super::heads::hash;
use super::message::{Have, OriginName as Name, write_items};
use super::origin::Origin;
use super::{Host, Journal};
use crate::Instant;
use crate::util::small_vec;
use crate::wire::Writer;
use crate::wire::kind::HAVE;

/// Maximum number of origins in a node's summary. With fewer, a lost message takes more pings to find. More make each
/// ping larger.
const MAX_HAVES: usize = 16;

/// Number of recent arrivals whose origins are considered first for that summary. It bounds the work for each ping.
const MAX_RECENT: usize = 64;

/// Number of held messages and fragments that a member skips to find one to announce. With fewer, a run of unvalidated
/// messages hides the accepted ones before it.
const MAX_SKIPPED_HELD: usize = 1_024;

/// Filter size per origin, which gives one false positive in sixteen.
const BYTES_PER_ORIGIN: usize = 2;

/// Maximum size of the filter. With more origins, false positives delay the discovery of a loss.
const MAX_FILTER_BYTES: usize = 512;

/// Number of messages before its first received one that a new member requests at a time. With more, it fetches more
/// history that it never delivers. With fewer, catching up takes more requests.
const MAX_BACKLOG: u64 = 32;

/// A swarm member's summary: the newest message of each recent origin, as a Bloom filter with one hash. Each summary
/// has a new salt, so false positives do not repeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Summary<'a> {
    /// Age in milliseconds beyond which the sender wants no message.
    pub(crate) max_age: u32,
    pub(crate) salt: u8,
    #[serde(serialize_with = "crate::wire::serialize_bytes")]
    pub(crate) bits: &'a [u8],
}

impl Summary<'_> {
    /// Returns the byte index and bit mask of a message in a filter of `len` bytes, or `None` if `len` is zero.
    pub(crate) fn filter_bit(
        origin: Name,
        sequence: u64,
        salt: u8,
        len: usize,
    ) -> Option<(usize, u8)> {
        let hash = hash(origin, sequence, salt);
        Some(((hash >> 3).checked_rem(len as u64)? as usize, 1 << (hash & 7)))
    }
}

impl<P: Copy + Eq> Journal<P> {
    /// Returns a random index into the origins, unless no message is kept.
    fn random_origin_index(&mut self) -> Option<usize> {
        (!self.window.is_empty())
            .then(|| (self.next_random() % self.window.origins().len() as u64) as usize)
    }

    /// Returns the [`Have`] for an origin's newest message that is no longer in flight, and has not expired.
    fn newest(&self, host: &impl Host, origin: &Origin) -> Option<Have> {
        let old =
            origin.kept.last_where(&|kept| kept.received + host.reorder_delay() <= host.now())?;
        let candidates = origin.kept.range(0..old.sequence + 1).rev();
        let kept = candidates.take(MAX_SKIPPED_HELD).find(|kept| !kept.is_held())?;
        let have = kept.have(origin.name, host.now());
        (Duration::from_millis(have.age.into()) < self.window.retention).then_some(have)
    }

    /// Writes a node's summary: first the most recently active origins, then others from a random offset.
    pub(crate) fn write_haves(&mut self, host: &impl Host, writer: &mut Writer<'_>) {
        let Some(start) = self.random_origin_index() else { return };
        let mut haves = SmallVec::<Have, MAX_HAVES>::new();
        // Returns whether the limit is reached, which stops `any`.
        let mut add_have = |origin: &Origin, limit: usize| {
            if haves.iter().all(|have| have.origin != origin.name) {
                haves.extend(self.newest(host, origin));
            }
            haves.len() >= limit
        };
        let arrived = self.window.arrived_before(host.now().saturating_sub(host.reorder_delay()));
        let mut recent = self.window.own().into_iter().chain(arrived).take(MAX_RECENT);
        recent.any(|origin| add_have(origin, MAX_HAVES / 2));
        let (before, after) = self.window.origins().split_at(start);
        after.iter().chain(before).any(|origin| add_have(origin, MAX_HAVES));
        let items: SmallVec<_, MAX_HAVES> =
            small_vec::collect(haves.into_iter().map(Have::to_bytes));
        write_items(writer, HAVE, &items);
    }

    /// Writes the summary of a swarm member.
    pub(crate) fn write_filter(&mut self, host: &impl Host, kind: u8, writer: &mut Writer<'_>) {
        let salt = self.next_random() as u8;
        let window = &self.window;
        let origins = if window.is_empty() { &[] } else { window.origins() };
        let recent =
            origins.iter().filter(|origin| origin.last_active + window.retention > host.now());
        let room = MAX_FILTER_BYTES.min(writer.room() / 2);
        let bits =
            &mut [0; MAX_FILTER_BYTES][..room.min(BYTES_PER_ORIGIN * recent.clone().count())];
        let len = bits.len();
        for (byte, bit) in recent.filter_map(|origin| filter_bit_of(origin, salt, len)) {
            bits[byte] |= bit;
        }
        writer.put(kind, &Summary { max_age: self.max_age(host), salt, bits });
    }

    /// Handles a swarm member's summary, and returns haves for at most `max` messages that its sender lacks. The sender
    /// counts as a legacy member unless it is known to support heads.
    pub(crate) fn on_filter(
        &mut self,
        host: &impl Host,
        supports_heads: &mut Option<bool>,
        Summary { max_age, salt, bits }: Summary<'_>,
        max: usize,
    ) -> SmallVec<Have, MAX_HAVES> {
        if *supports_heads.get_or_insert(false) {
            // The peer has not seen this member's sum yet.
            self.expect_differences(host.now());
            return SmallVec::new();
        }
        let Some(start) = self.random_origin_index() else { return SmallVec::new() };
        let (before, after) = self.window.origins().split_at(start);
        let lacked = after.iter().chain(before).filter(move |origin| {
            !origin.kept.is_empty()
                && filter_bit_of(origin, salt, bits.len())
                    .is_none_or(|(byte, bit)| bits[byte] & bit == 0)
        });
        lacked
            .filter_map(|origin| self.newest(host, origin))
            .filter(move |have| have.age <= max_age)
            .take(max)
            .collect()
    }

    /// Skips the messages that an origin had dropped before its first received copy, if `is_legacy_cluster`. Legacy
    /// members send no head that would show the age of these messages.
    pub(crate) fn skip_dropped(
        &mut self,
        host: &mut impl Host,
        name: Name,
        is_legacy_cluster: impl FnOnce() -> bool,
    ) {
        let origin = self.window.get(&name).filter(|origin| origin.seen.floor() == 0);
        let Some(first) = origin.and_then(|origin| origin.kept.front()) else { return };
        let dropped = first.sequence - first.recent - 1;
        if dropped > 0 && is_legacy_cluster() {
            let continuation_count =
                first.continuation_count.total.saturating_sub(first.continuation_count.recent);
            self.skip_history(host, name, dropped, continuation_count);
            self.on_response(host, name);
            self.on_arrival(host, name, None);
        }
    }

    /// Narrows a new member's request to the end of its first hole. A legacy peer would start with the oldest message,
    /// although one message that predates the new member closes all holes below it.
    pub(crate) fn limit_backlog(&self, now: Instant, request: &mut JournalDraft) {
        let JournalDraft::Request { origin, spans, .. } = request else { return };
        let is_newcomer = now < self.started + self.window.retention;
        if is_newcomer
            && let Some(origin) = self.window.get(origin)
            && let Some(span) = spans.first_mut()
            && span.first < origin.deliver_from
        {
            span.first = span.first.max(span.last.saturating_sub(MAX_BACKLOG - 1));
        }
    }
}

/// Returns the [`Summary::filter_bit`] of an origin's newest message.
fn filter_bit_of(origin: &Origin, salt: u8, len: usize) -> Option<(usize, u8)> {
    Summary::filter_bit(origin.name, origin.seen.highest(), salt, len)
}
