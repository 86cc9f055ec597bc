//! Rumours: the records that this node is spreading, and their progress.
//!
//! A rumour holds only a record's id. The node reads the record when a datagram is sent. The rumour's age determines
//! how it spreads:
//!
//! - *Push*: short ids, read in base 4, form a tree with T = floor(log4 n) + 1 levels. A node that holds a rumour at
//!   age a covers the members that share its first a digits. It pushes the whole record to one member in each of the
//!   three other branches at that level, and repeats this within its own branch for the ages up to T - 1. Every member
//!   gets one copy. Branches do not depend on the member list or on the root, so a rumour may have several roots, and
//!   lists may differ as long as T is the same. A node sends all its pushes immediately.
//! - *Advertise*: a lost push, or a member that does not forward, cuts off a branch. So from age T on, a node sends an
//!   advert, the record's short id and version, to random members and on pings and acks. A member that is missing the
//!   record requests it. This is the push-pull scheme of Karp et al. (FOCS 2000).
//!
//! The number of adverts halves in each round. It starts at half of `rumors.fanout`, and after a request at four times
//! that setting on both nodes. A rumour thus costs more under packet loss, without the loss rate being known.
//!
//! A node spreads at most 48 member rumours and 190 key rumours at a time. It leaves the rest to anti-entropy, which is
//! cheaper at that volume. Under congestion it sends no rounds of adverts.
//!
//! Keys are larger and change more often, so their rumours differ in two ways:
//!
//! - *Zones*: the writer pushes to the gateway of each other zone. Each is then the *root* of a rumour that stays in
//!   its zone. Only writers and gateways advertise across zones, and only to gateways.
//! - *Direct pushes*: among at most 64 members, the root pushes to all, which takes one hop. A rate limit protects the
//!   root's uplink. Beyond it, and for values that exceed a datagram, the tree shares the work.

mod advertise;
pub(crate) mod encode;
pub(crate) mod message;
mod push;
mod receivers;
mod topology;
mod want;

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use advertise::first_fanout;
use push::Route;
use topology::{GATEWAYS, Topology};
use want::Request;

use super::context::Context;
use crate::id::ShortId;
use crate::member::Group;
use crate::member::zone::label::Zone;
use crate::replica::{Set, View, grow};
use crate::util::rng::Rng;
use crate::{Address, Instant, NodeId, time};

/// Maximum number of member rumours, about as many as two datagrams hold. Beyond that, anti-entropy is cheaper.
const MAX_HOT: usize = 48;

/// Maximum number of key rumours, as many as one datagram can advertise. Keys change more often than members.
const MAX_HOT_KEYS: usize = 190;

/// A *hot* record: one that this node is spreading.
#[derive(Clone, Debug)]
struct Rumor {
    short: ShortId,
    /// The slot of the record in its set.
    slot: u32,
    /// The hop count on arrival. It grows by one with each round of adverts.
    age: u8,
    /// The sender's zone, if it is remote.
    from_zone: Option<Zone>,
    /// Whether this node starts the rumour in its zone, as its writer or a gateway.
    is_root: bool,
    stage: Stage,
    /// The routes in the two tiers, while the rumour is pushed.
    local: Route,
    remote: Route,
    /// When this node last pushed a version of the record.
    pushed_at: Option<Instant>,
    /// The earliest time of an advert. One that overtakes the pushes causes a request, and cuts off a branch.
    advertise_at: Instant,
    /// Number of members that get an advert in the next round.
    fanout: u8,
}

impl Rumor {
    /// Returns whether the rumour is waiting to be pushed.
    fn is_pending(&self) -> bool {
        matches!(self.stage, Stage::Deferred | Stage::Fresh)
    }

    fn is_advertised(&self, now: Instant) -> bool {
        self.stage == Stage::Old && self.advertise_at <= now
    }

    /// Returns whether the rumour came from this other zone.
    fn came_from(&self, zone: Option<Zone>) -> bool {
        zone.is_some() && self.from_zone == zone
    }

    /// Returns whether the set still holds the record.
    fn is_in(&self, view: View<'_>) -> bool {
        view.short(self.slot) == Some(self.short)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The node has just pushed its previous write of the key, and pushes this one in the next round.
    Deferred,
    /// The rumour is waiting for the next push.
    Fresh,
    /// The pushes are queued, and read the rumour when they are encoded.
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
    /// Number of rounds of adverts since this node was last idle.
    round: usize,
    /// When the token bucket of direct pushes is full again.
    refilled_at: Instant,
    /// The requests in progress, the earliest first.
    requests: VecDeque<Request>,
    /// A periodically refreshed sample of verified members. It is used only while most unverified members are silent.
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
            round: 0,
            refilled_at: Instant::ORIGIN,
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
        let topology = Topology::new(cx.table, self.set);
        let from_zone = topology.remote_zone(from);
        // The writer's choice of a gateway holds even if its member list differs from this node's.
        let is_root =
            age == 0 || (from_zone.is_some() && (age == 1 || topology.is_gateway(GATEWAYS)));
        let Some(short) = view.short(slot) else { return };
        let is_lossy = age >= self.requested_age(cx) || cx.paths.unverified_are_silent();
        let interval = cx.timing.rumor_interval();
        let mut update = Rumor {
            short,
            slot,
            age,
            from_zone,
            is_root,
            stage: Stage::Old,
            local: Route::NONE,
            remote: Route::NONE,
            pushed_at: None,
            advertise_at: cx.now + interval / 2,
            fanout: first_fanout(cx, is_lossy),
        };
        let is_same = |rumor: &Rumor| (rumor.short, rumor.slot) == (short, slot);
        if let Some(index) = self.hot.iter().position(is_same) {
            let known = self.hot.remove(index);
            update.pushed_at = known.pushed_at;
            if known.is_pending() {
                // The new version inherits the pending pushes.
                update.age = age.min(known.age);
                update.is_root |= known.is_root;
                update.from_zone = from_zone.filter(|_| known.from_zone == from_zone);
            }
        } else if self.hot.len() >= self.max_hot() {
            let oldest = (0..self.hot.len()).max_by_key(|&index| self.hot[index].age);
            self.hot.remove(oldest.unwrap_or(0));
            cx.stats.rumors.dropped += 1;
        }
        let is_frequent = update.pushed_at.is_some_and(|at| cx.now < at + interval);
        if is_frequent && update.age == 0 && self.set == Set::Keys {
            // A key that changes all the time costs one push per round.
            update.stage = Stage::Deferred;
        } else if update.is_root || update.age < self.age_limit(cx) {
            update.stage = Stage::Fresh;
            let delay = cx.config.rumors.coalesce_delay.max(Duration::from_micros(1));
            self.next_push.get_or_insert(cx.now + delay);
        }
        grow(&mut self.hot);
        self.hot.push(update);
        debug_assert!(self.hot.len() <= self.max_hot(), "a push draft indexes rumours with a u8");
        self.next_round.get_or_insert(cx.now + interval);
    }

    /// Returns the age limit of pushes in this cluster.
    fn age_limit<A: Address>(&self, cx: &Context<'_, A>) -> u8 {
        push_age_limit(cx.table.peer_count(Group::of(self.set)))
    }

    /// Returns the lowest age of a record that this node had to request. Direct pushes of keys take up one more age.
    fn requested_age<A: Address>(&self, cx: &Context<'_, A>) -> u8 {
        self.age_limit(cx) + 1 + u8::from(self.set == Set::Keys)
    }

    /// Returns the limit on hot rumours, and on requests in progress.
    fn max_hot(&self) -> usize {
        match self.set {
            Set::Members => MAX_HOT,
            Set::Keys => MAX_HOT_KEYS,
        }
    }

    /// Returns the next deadline, which applies only while the driver can send.
    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        let retry = self.requests.front().map(|request| request.retry_at);
        time::earliest([self.next_push, self.next_round, retry])
    }

    pub(crate) fn on_timeout<A: Address>(&mut self, cx: &mut Context<'_, A>, view: View<'_>) {
        if self.next_round.is_some_and(|at| at <= cx.now) {
            self.next_round = None;
            self.advertise(cx);
            for rumor in self.hot.iter_mut().filter(|rumor| rumor.stage == Stage::Deferred) {
                rumor.stage = Stage::Fresh;
                self.next_push = Some(cx.now);
            }
        }
        // Push after the round, which would otherwise retire the rumours before their pushes are encoded.
        if self.next_push.is_some_and(|at| at <= cx.now) {
            self.next_push = None;
            self.push(cx, view);
        }
        self.retry(cx, view);
    }

    /// Moves pushed rumours on to advertising. Under congestion it drops them, because adverts and requests keep a
    /// link full for half as long again.
    fn retire<A: Address>(&mut self, cx: &Context<'_, A>) {
        let push_age_limit = self.age_limit(cx);
        if cx.timing.is_congested() {
            self.hot.retain(Rumor::is_pending);
        }
        for rumor in self.hot.iter_mut().filter(|rumor| rumor.stage == Stage::Pushed) {
            rumor.stage = Stage::Old;
            rumor.age = rumor.age.max(push_age_limit);
        }
    }

    /// Returns the bitmap of top-level subtrees that have hot records.
    pub(crate) fn hot_digits(&self, view: View<'_>) -> u16 {
        let kept = self.hot.iter().filter(|rumor| rumor.is_in(view));
        kept.fold(0, |digits, rumor| digits | 1 << (rumor.short.0 >> 28))
    }
}

/// Returns the age at which pushing stops: floor(log4 n) + 1.
fn push_age_limit(peers: usize) -> u8 {
    ((peers + 1).ilog2() / 2 + 1) as u8
}

#[cfg(test)]
mod tests;
