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

mod advertise;
pub(crate) mod encode;
pub(crate) mod message;
mod push;
mod receivers;
mod want;

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use want::Request;

use super::context::Context;
use crate::id::ShortId;
use crate::member::Group;
use crate::replica::{Set, View};
use crate::util::rng::Rng;
use crate::{Address, Instant, NodeId, time};

/// Maximum number of rumours of members, about as many as two datagrams hold. Beyond it
/// reconciliation is cheaper.
const MAX_HOT: usize = 48;

/// Maximum number of rumours of keys, as many as one datagram advertises. Keys change more often.
const MAX_HOT_KEYS: usize = 190;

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
        if self.next_round.is_some_and(|at| at <= cx.now) {
            self.next_round = None;
            self.advertise(cx);
        }
        // After the round, which would retire the rumours before their pushes are encoded.
        if self.next_push.is_some_and(|at| at <= cx.now) {
            self.next_push = None;
            self.push(cx);
        }
        self.retry(cx, view);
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

    /// Returns the first digits of the short ids of hot records, one bit for each digit. Rumours will resolve
    /// differences there.
    pub(crate) fn hot_digits(&self, view: View<'_>) -> u16 {
        let kept = self.hot.iter().filter(|rumor| rumor.is_in(view));
        kept.fold(0, |digits, rumor| digits | 1 << (rumor.short.0 >> 28))
    }
}

/// Returns the age from which on a rumour is not pushed: floor(log4 n) + 1.
fn push_age_limit(peers: usize) -> u8 {
    ((peers + 1).ilog2() / 2 + 1) as u8
}

#[cfg(test)]
mod tests;
