//! Rumours: the records that this node is spreading, and their progress.
//!
//! A rumour holds only a record's id. The node reads the record when a datagram is sent. The rumour's age determines
//! how it spreads:
//!
//! - *Push*: below age T = floor(log4 n) + 1, a node pushes the whole record to three random members for each of the
//!   ages a, a + 1, ..., T - 1. The number of informed members grows fourfold with each age, so after T hops further
//!   pushes would mostly be duplicates. A node sends all its pushes immediately, because one round per interval would
//!   send as many and take a second longer.
//! - *Advertise*: pushes miss about one node in five. From age T on, a node sends only an advert, the record's short id
//!   and version: to twice `rumors.fanout` members in the first two rounds, then to `rumors.fanout`, and on pings and
//!   acks. A member that is missing the record requests it. This is the push-pull scheme of Karp et al. (FOCS 2000).
//!
//! Each request extends the advertising, up to a limit, so a rumour lasts longer under packet loss without the loss
//! rate being known. With a fixed number of rounds, 25 times as many of 10,000 nodes miss an update at 30% loss.
//!
//! A node spreads at most 48 member rumours and 190 key rumours at a time. It leaves the rest to anti-entropy, which is
//! cheaper at that volume. Under congestion it pushes only its own changes, and advertises nothing.

pub(crate) mod encode;
pub(crate) mod message;

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use message::write_advert_list;
use smallvec::SmallVec;

use super::context::Context;
use crate::id::{ShortId, ShortIds};
use crate::member::{Group, Slot};
use crate::replica::{Advert, Set, View};
use crate::transport::draft::RumorDraft;
use crate::util::rng::Rng;
use crate::wire::Writer;
use crate::{Address, Instant, NodeId, time};

/// Maximum number of rumours of members, about as many as two datagrams hold. Beyond it
/// reconciliation is cheaper.
const MAX_HOT: usize = 48;

/// Maximum number of rumours of keys, as many as one datagram advertises. Keys change more often.
const MAX_HOT_KEYS: usize = 190;

/// Number of rounds without a request after which a node stops advertising a rumour.
const UNREQUESTED_ROUNDS: u8 = 3;

/// Number of these rounds in which a node advertises to twice as many members. One member in five
/// has not learned of the rumour then.
const DOUBLED_ROUNDS: u8 = 2;

/// Maximum number of rounds in which a node advertises a rumour.
const MAX_ROUNDS: u8 = 16;

/// Maximum number of requests in progress, for members and for keys.
const MAX_REQUESTS: usize = 64;
const MAX_KEY_REQUESTS: usize = MAX_HOT_KEYS;

/// Maximum number of fallback members for each request.
const MAX_FALLBACKS: usize = 3;

/// Number of members that a node keeps as receivers while most unverified members are silent, and number of rounds
/// after which it draws others.
const MAX_VERIFIED: usize = 32;
const RESAMPLE_ROUNDS: u32 = 10;

/// A rumour: one hot record.
#[derive(Clone, Debug)]
struct Rumor {
    short: ShortId,
    /// The slot of the record in its set.
    slot: u32,
    /// The age at which the rumour arrived. Once it is old, its present age.
    age: u8,
    /// The member that sent it, and so knows it.
    from: Option<NodeId>,
    stage: Stage,
    /// When this node last pushed a version of the record.
    pushed_at: Option<Instant>,
    /// Number of rounds of advertising since the last request.
    unrequested_rounds: u8,
}

impl Rumor {
    /// Returns whether the set still holds the record.
    fn is_in(&self, view: View<'_>) -> bool {
        view.short(self.slot) == Some(self.short)
    }
}

/// A request for an advertised record.
#[derive(Clone, Debug)]
struct Request {
    advert: Advert,
    /// When this node asks another member.
    retry_at: Instant,
    /// Other members that advertised the record, and that this node has not asked.
    fallbacks: SmallVec<[NodeId; MAX_FALLBACKS]>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The node has still to push the rumour.
    Fresh,
    /// The datagrams that leave now push the rumour.
    Pushed,
    /// The node only advertises the rumour.
    Old,
}

/// The rumours of one node, for one set of records.
#[derive(Clone, Debug)]
pub(crate) struct Rumors {
    set: Set,
    rng: Rng,
    hot: Vec<Rumor>,
    next_push: Option<Instant>,
    next_round: Option<Instant>,
    /// The requests in progress, the earliest first.
    requests: VecDeque<Request>,
    /// Members that have answered this node, and when it draws others. It needs them only while most unverified members
    /// are silent.
    verified: Vec<NodeId>,
    resample_at: Option<Instant>,
}

impl Rumors {
    pub(crate) fn new(entropy: &[u8; 32], set: Set) -> Self {
        let stream = match set {
            Set::Members => "rumor",
            Set::Keys => "rumor of a key",
        };
        Self {
            set,
            rng: Rng::new(entropy, stream),
            hot: Vec::new(),
            next_push: None,
            next_round: None,
            requests: VecDeque::new(),
            verified: Vec::new(),
            resample_at: None,
        }
    }

    /// Returns whether this node spreads no rumour.
    pub(crate) fn is_idle(&self) -> bool {
        self.hot.is_empty()
    }

    /// Spreads a record that is new to this node. The age is zero if this node made the change.
    pub(crate) fn spread<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        view: View<'_>,
        slot: u32,
        age: u8,
        from: Option<NodeId>,
    ) {
        if cx.timing.is_congested() && age > 0 {
            return;
        }
        let Some(short) = view.short(slot) else { return };
        let (stage, pushed_at, unrequested_rounds) = (Stage::Old, None, 0);
        let mut update = Rumor { short, slot, age, from, stage, pushed_at, unrequested_rounds };
        let is_same = |rumor: &Rumor| (rumor.short, rumor.slot) == (short, slot);
        if let Some(index) = self.hot.iter().position(is_same) {
            let known = self.hot.remove(index);
            update.pushed_at = known.pushed_at;
            if known.stage == Stage::Fresh {
                // The pushes that were due stay due, now with the new record, and to all members.
                update.age = age.min(known.age);
                update.from = from.filter(|_| known.from == from);
            }
        } else if self.hot.len() >= self.max_hot() {
            let oldest = (0..self.hot.len()).max_by_key(|&index| self.hot[index].age);
            self.hot.remove(oldest.unwrap_or(0));
            cx.stats.rumors.dropped += 1;
        }
        if update.age < push_age_limit(cx.table.peer_count(Group::of(self.set)))
            && !self.is_too_frequent(cx, &update)
        {
            update.stage = Stage::Fresh;
            let delay = cx.config.rumors.coalesce_delay.max(Duration::from_micros(1));
            self.next_push.get_or_insert(cx.now + delay);
        }
        self.hot.push(update);
        self.next_round.get_or_insert(cx.now + cx.timing.rumor_interval());
    }

    /// Returns whether a key changes again within a round of its last push. This node then only
    /// advertises it: a key that changes all the time costs no more than one push per round.
    fn is_too_frequent<A>(&self, cx: &Context<'_, A>, update: &Rumor) -> bool {
        let interval = cx.timing.rumor_interval();
        self.set == Set::Keys && update.pushed_at.is_some_and(|at| cx.now < at + interval)
    }

    fn max_requests(&self) -> usize {
        match self.set {
            Set::Members => MAX_REQUESTS,
            Set::Keys => MAX_KEY_REQUESTS,
        }
    }

    fn max_hot(&self) -> usize {
        match self.set {
            Set::Members => MAX_HOT,
            Set::Keys => MAX_HOT_KEYS,
        }
    }

    /// Returns when there is something to do, once the driver can send.
    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        let retry = self.requests.front().map(|request| request.retry_at);
        time::earliest([self.next_push, self.next_round, retry])
    }

    pub(crate) fn on_timeout<A: Address>(&mut self, cx: &mut Context<'_, A>, view: View<'_>) {
        if self.next_push.is_some_and(|at| at <= cx.now) {
            self.next_push = None;
            self.push(cx);
        }
        if self.next_round.is_some_and(|at| at <= cx.now) {
            self.next_round = None;
            self.advertise(cx);
        }
        self.retry(cx, view);
    }

    /// Pushes the fresh rumours: at each remaining age to a few members.
    fn push<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        let push_age_limit = push_age_limit(cx.table.peer_count(Group::of(self.set)));
        self.retire(cx, push_age_limit);
        let fresh = || self.hot.iter().filter(|rumor| rumor.stage == Stage::Fresh);
        let Some(youngest) = fresh().map(|rumor| rumor.age).min() else { return };
        // A member that sent all of them does not need them back.
        let mut sources = fresh().map(|rumor| rumor.from);
        let first = sources.next().flatten();
        let source = first.filter(|_| sources.all(|other| other == first));
        for rumor in &mut self.hot {
            if rumor.stage == Stage::Fresh {
                rumor.stage = Stage::Pushed;
                rumor.pushed_at = Some(cx.now);
            }
        }
        let count = cx.timing.fanout(cx.config.rumors.fanout);
        for hops in 0..push_age_limit.saturating_sub(youngest) {
            for to in self.sample_receivers(cx, count, source) {
                cx.send(to, RumorDraft::Push { set: self.set, hops, first: 0 });
            }
        }
    }

    /// Draws live members other than `source`. If many members may not exist, all but one of these have
    /// answered this node, as far as it knows as many.
    fn sample_receivers<A: Address>(
        &mut self,
        cx: &Context<'_, A>,
        count: usize,
        source: Option<NodeId>,
    ) -> SmallVec<[NodeId; 8]> {
        let mut drawn = SmallVec::<[NodeId; 8]>::new();
        if cx.paths.unverified_are_silent() {
            self.resample_verified(cx);
            for _ in 1..count {
                let known = self.verified.get(self.rng.below(self.verified.len())).copied();
                drawn.extend(known.filter(|id| Some(*id) != source && !drawn.contains(id)));
            }
        }
        let fits =
            |slot: &Slot<A>| Some(slot.member.id) != source && !drawn.contains(&slot.member.id);
        let rest =
            cx.table.sample_of(Group::of(self.set), &mut self.rng, count - drawn.len(), &fits);
        drawn.extend(rest);
        drawn
    }

    /// Draws members that have answered this node, once in a while: that reads the whole table.
    fn resample_verified<A: Address>(&mut self, cx: &Context<'_, A>) {
        if self.resample_at.is_none_or(|at| at <= cx.now) {
            self.resample_at = Some(cx.now + cx.timing.rumor_interval() * RESAMPLE_ROUNDS);
            self.verified =
                cx.table.sample_verified(Group::of(self.set), &mut self.rng, MAX_VERIFIED);
        }
    }

    /// Makes the pushed rumours old. Under congestion they end instead.
    fn retire<A>(&mut self, cx: &Context<'_, A>, push_age_limit: u8) {
        if cx.timing.is_congested() {
            self.hot.retain(|rumor| rumor.stage == Stage::Fresh);
        }
        for rumor in self.hot.iter_mut().filter(|rumor| rumor.stage == Stage::Pushed) {
            rumor.stage = Stage::Old;
            rumor.age = rumor.age.max(push_age_limit);
        }
    }

    /// Advertises the old rumours to a few members, and drops those that have been advertised enough.
    fn advertise<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        let push_age_limit = push_age_limit(cx.table.peer_count(Group::of(self.set)));
        self.retire(cx, push_age_limit);
        self.hot.retain(|rumor| {
            let is_wanted = rumor.unrequested_rounds < UNREQUESTED_ROUNDS;
            rumor.stage == Stage::Fresh || is_wanted && rumor.age < push_age_limit + MAX_ROUNDS
        });
        if self.hot.is_empty() {
            return;
        }
        self.next_round = Some(cx.now + cx.timing.rumor_interval());
        let old = || self.hot.iter().filter(|rumor| rumor.stage == Stage::Old);
        if let Some(min) = old().map(|rumor| rumor.unrequested_rounds).min() {
            let times = if min < DOUBLED_ROUNDS { 2 } else { 1 };
            let count = times * usize::from(cx.config.rumors.fanout);
            for to in self.sample_receivers(cx, count, None) {
                cx.send(to, RumorDraft::Adverts(self.set));
            }
        }
        for rumor in self.hot.iter_mut().filter(|rumor| rumor.stage == Stage::Old) {
            rumor.age += 1;
            rumor.unrequested_rounds += 1;
        }
    }

    /// Returns the age to send with a requested record if it is hot. The receiver counts one hop
    /// more and so arrives at the age of this node. Other members may lack the record too, so the
    /// request also restarts its rounds.
    pub(crate) fn age_for_reply(&mut self, peers: usize, slot: u32) -> Option<u8> {
        let rumor = self.hot.iter_mut().find(|rumor| rumor.slot == slot)?;
        rumor.unrequested_rounds = 0;
        Some(rumor.age.saturating_sub(1).max(push_age_limit(peers)))
    }

    /// Returns the first digits of the short ids of hot records, one bit for each digit. Rumours will resolve
    /// differences there.
    pub(crate) fn hot_digits(&self, view: View<'_>) -> u16 {
        let kept = self.hot.iter().filter(|rumor| rumor.is_in(view));
        kept.fold(0, |digits, rumor| digits | 1 << (rumor.short.0 >> 28))
    }

    /// Writes the pushed rumours to a datagram for `to`, `hops` ages older than they arrived,
    /// starting at index `first`. Returns the index for the next datagram if one is needed.
    pub(crate) fn write_pushes<A: Address>(
        &self,
        cx: &mut Context<'_, A>,
        view: View<'_>,
        to: NodeId,
        hops: u8,
        first: u8,
        writer: &mut Writer<'_>,
    ) -> Option<u8> {
        let push_age_limit = push_age_limit(cx.table.peer_count(Group::of(self.set)));
        let subject = cx.table.short(&to);
        for (index, rumor) in (0..).zip(&self.hot).skip(first.into()) {
            let age = rumor.age.saturating_add(hops);
            // The subject of a record knows it.
            let wanted = rumor.from != Some(to) && rumor.short != subject;
            if rumor.stage != Stage::Pushed
                || age >= push_age_limit
                || !wanted
                || !rumor.is_in(view)
            {
                continue;
            }
            if view.write(writer, rumor.slot, age, cx.now) {
                continue;
            }
            if !writer.is_empty() {
                return Some(index);
            }
            if !view.write_without_value(writer, rumor.slot, age, cx.now) {
                // The record does not even fit alone.
                cx.stats.members.records_oversize += 1;
            }
        }
        None
    }

    /// Appends the adverts of the old rumours.
    pub(crate) fn write_adverts(
        &self,
        view: View<'_>,
        writer: &mut Writer<'_>,
        scratch: &mut Vec<u8>,
    ) {
        let old = self.hot.iter().filter(|rumor| rumor.stage == Stage::Old);
        // If a slot was reused, its present record is advertised just as truly.
        scratch.clear();
        for advert in old.filter_map(|rumor| view.advert(rumor.slot)) {
            scratch.extend_from_slice(&advert.to_bytes());
        }
        write_advert_list(writer, self.set, scratch);
    }

    /// Handles adverts and returns the records to request from the sender now. If this node has
    /// already requested all that it lacks, it remembers `from` for the retry of one of them.
    pub(crate) fn on_advert<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        view: View<'_>,
        from: Option<NodeId>,
        adverts: impl Iterator<Item = Advert>,
    ) -> ShortIds {
        let mut wanted = SmallVec::new();
        // Of the requests in progress, the first one with the fewest members to retry.
        let mut fewest_fallbacks = None;
        for advert in adverts.filter(|advert| lacks(view, *advert)) {
            let known = |request: &Request| request.advert.short == advert.short;
            if let Some(index) = self.requests.iter().position(known) {
                let fallbacks = |index: &usize| self.requests[*index].fallbacks.len();
                fewest_fallbacks =
                    fewest_fallbacks.into_iter().chain([index]).min_by_key(fallbacks);
            } else if self.requests.len() < self.max_requests() {
                wanted.push(advert.short);
                self.note_request(cx, advert, SmallVec::new());
            } else {
                cx.stats.rumors.wants_dropped += 1;
            }
        }
        if let Some((from, index)) = from.zip(fewest_fallbacks).filter(|_| wanted.is_empty()) {
            let fallbacks = &mut self.requests[index].fallbacks;
            if fallbacks.len() < MAX_FALLBACKS && !fallbacks.contains(&from) {
                fallbacks.push(from);
            }
        }
        wanted
    }

    /// Remembers a request. The answer comes within milliseconds, or is lost.
    fn note_request<A>(
        &mut self,
        cx: &Context<'_, A>,
        advert: Advert,
        fallbacks: SmallVec<[NodeId; MAX_FALLBACKS]>,
    ) {
        let retry_at = cx.now + cx.timing.rumor_interval() / 4;
        self.requests.push_back(Request { advert, retry_at, fallbacks });
    }

    /// Requests missing records from other members.
    fn retry<A: Address>(&mut self, cx: &mut Context<'_, A>, view: View<'_>) {
        while self.requests.front().is_some_and(|request| request.retry_at <= cx.now) {
            let Some(Request { advert, mut fallbacks, .. }) = self.requests.pop_front() else {
                return;
            };
            if !lacks(view, advert) {
                continue;
            }
            // Without fallbacks, this node requests the record from the next member that advertises it.
            if let Some(from) = fallbacks.pop() {
                cx.send(from, RumorDraft::want(self.set, advert.short));
                self.note_request(cx, advert, fallbacks);
            }
        }
    }
}

/// Returns whether this node lacks an advertised record, or its version, and has room for it.
fn lacks(view: View<'_>, advert: Advert) -> bool {
    match view.advert_of(advert.short) {
        Some(known) => known != advert,
        None => !view.is_full(),
    }
}

/// Returns the age from which on a rumour is not pushed: floor(log4 n) + 1.
fn push_age_limit(peers: usize) -> u8 {
    ((peers + 1).ilog2() / 2 + 1) as u8
}

#[cfg(test)]
mod tests;
