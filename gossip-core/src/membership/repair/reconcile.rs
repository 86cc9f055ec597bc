//! The reconciler: decides when this node compares its records with a peer's, and when it exchanges the differences.
//!
//! Every ping and ack carries a digest of the sender's whole member list, so every probe is a comparison (anti-entropy,
//! Demers et al., PODC 1987).
//!
//! - After a join, or when a dead member returns, the node *catches up*. It compares with random members at short
//!   intervals until three agree, and reconciles each difference immediately. If twelve or more of the sixteen roots
//!   differ, it exchanges the whole set over TCP. While that request is in progress, the next exchange uses datagrams,
//!   because the request may be waiting for a slow connection.
//! - Otherwise a difference may be a rumour in transit, so the node compares again after `repair.interval`, with
//!   another member. Waiting for the next probe instead would take 2.5 times as long to reach the last of 1,000 nodes
//!   at 30% loss.
//! - The node reconciles the subtrees that differ twice in a row and have no active rumour. A ping does not show where
//!   the difference is, so it counts for all subtrees. The node repeats this until the sets agree, because any datagram
//!   may be lost.

use alloc::vec::Vec;
use core::time::Duration;

use smallvec::SmallVec;

use crate::member::{Group, Slot};
use crate::membership::context::Context;
use crate::membership::effect::Effect;
use crate::replica::{Prefix, Set, View};
use crate::transport::draft::{Content, RepairDraft};
use crate::util::backoff::Backoff;
use crate::util::rng::Rng;
use crate::{Address, Instant, NodeId, time};

/// Number of members in a row that must agree for this node to be settled, that is, converged.
const AGREEMENTS_NEEDED: usize = 3;

/// Number of comparisons with members that have agreed already, after which an unconverged node asks another one. In a
/// small cluster, its probes may never involve that member.
const MAX_REPEATED_AGREEMENTS: u8 = 8;

/// A node that is catching up exchanges the whole set if at least this many of the sixteen roots differ.
const MIN_DIFFERING_ROOTS: u32 = 12;

/// Number of ineffective repairs after which a node switches to a stream. The path may drop large datagrams, or the
/// peer may see this node at another address.
const MAX_DATAGRAM_REPAIRS: u8 = 5;

/// Number of ineffective repairs after which they back off, up to 128-fold. The peer may be refusing the records.
const BACKOFF_AFTER: u8 = 10;
const MAX_DOUBLINGS: u8 = 7;

/// Maximum number of peers with which a node exchanges full records while its own set is unchanged.
const MAX_EXCHANGES: usize = 16;

/// Time after which that limit resets, because any datagram may be lost.
const EXCHANGE_WINDOW: Duration = Duration::from_secs(60);

/// The bitmap of all sixteen subtrees.
const ALL_DIGITS: u16 = u16::MAX;

/// A planned repair of some top-level subtrees.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Repair {
    pub(crate) digits: u16,
    pub(crate) method: Method,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Method {
    /// Descends the digest tree by datagram.
    Descent,
    /// Exchanges the whole set, over a stream if that is preferred or the set is large.
    Exchange { prefer_request: bool },
}

/// The reconciler of one node, for one set of records.
#[derive(Clone, Debug)]
pub(crate) struct Reconciler {
    set: Set,
    catches_up_on_difference: bool,
    rng: Rng,
    /// The next comparison while this node catches up.
    next_catch_up: Option<Instant>,
    /// The next comparison while this node differs from the members that it compares with.
    next_recheck: Option<Instant>,
    /// The earliest time of the next repair.
    next_repair: Instant,
    /// The distinct members whose digests have matched since the last mismatch or local change.
    agreed: SmallVec<NodeId, AGREEMENTS_NEEDED>,
    /// Number of further matches with those members since the last one was added.
    repeated_agreements: u8,
    /// The bitmap of subtrees that differed in the last comparison.
    differed: u16,
    /// Number of repairs at the current fingerprint since members last agreed.
    repairs: u8,
    repair_fingerprint: u64,
    /// The peers with which this node has exchanged full records. The list resets when the fingerprint differs from
    /// `exchange_fingerprint`, or at `exchanged_until`.
    exchanged: Vec<NodeId>,
    exchange_fingerprint: u64,
    exchanged_until: Instant,
}

impl Reconciler {
    pub(crate) fn new(entropy: &[u8; 32], set: Set) -> Self {
        let stream = match set {
            Set::Members => "reconcile",
            Set::Keys => "reconcile keys",
        };
        Self {
            set,
            catches_up_on_difference: false,
            rng: Rng::new(entropy, stream),
            next_catch_up: None,
            next_recheck: None,
            next_repair: Instant::ORIGIN,
            agreed: SmallVec::new(),
            repeated_agreements: 0,
            differed: 0,
            repairs: 0,
            repair_fingerprint: 0,
            exchanged: Vec::new(),
            exchange_fingerprint: 0,
            exchanged_until: Instant::ORIGIN,
        }
    }

    /// Returns whether the last members that this node compared with agreed with it.
    pub(crate) fn is_settled(&self, peers: usize) -> bool {
        self.next_catch_up.is_none() && self.agreed.len() >= peers.min(AGREEMENTS_NEEDED)
    }

    /// Returns whether the last member that this node compared with agreed with it.
    pub(crate) fn has_agreement(&self) -> bool {
        !self.agreed.is_empty()
    }

    /// Starts catching up. The first comparison is jittered, so that nodes that start together do not stay
    /// synchronised.
    pub(crate) fn catch_up<A: Address>(&mut self, cx: &Context<'_, A>) {
        self.agreed.clear();
        if self.next_catch_up.is_none() {
            let delay = self.rng.jitter(cx.timing.repair_interval());
            self.next_catch_up = Some(cx.now + delay);
        }
    }

    /// Starts catching up at the first mismatch, which never comes in a cluster without keys.
    pub(crate) fn catch_up_if_different(&mut self) {
        self.agreed.clear();
        self.catches_up_on_difference = true;
    }

    /// Stops catching up, because this node has the keys of the cluster.
    pub(crate) fn end_catch_up(&mut self) {
        self.next_catch_up = None;
        self.catches_up_on_difference = false;
    }

    /// Delays the next comparison, if one is scheduled.
    pub(crate) fn postpone(&mut self, until: Instant) {
        self.next_catch_up = self.next_catch_up.map(|at| at.max(until));
        self.next_recheck = self.next_recheck.map(|at| at.max(until));
    }

    /// Handles a change of this node's table. Members that agreed before may now differ.
    pub(crate) fn on_change(&mut self) {
        self.agreed.clear();
    }

    /// Handles a peer's digest. A mismatch schedules another comparison, unless rumours are `hot` and may resolve it.
    /// In an ack, a mismatching digest is followed by the peer's roots.
    pub(crate) fn on_digest<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        view: View<'_>,
        with: NodeId,
        digest: u32,
        hot: bool,
    ) {
        if digest == view.digest() {
            if self.agreed.len() < AGREEMENTS_NEEDED {
                self.on_agreement(cx, with);
            }
            if self.is_settled(cx.table.peer_count(Group::of(self.set))) {
                self.repairs = 0;
            }
            self.differed = 0;
            self.next_recheck = None;
        } else {
            self.agreed.clear();
            if core::mem::take(&mut self.catches_up_on_difference) {
                self.catch_up(cx);
            }
            if self.differed == 0 {
                // The difference may be anywhere.
                self.differed = ALL_DIGITS;
            }
            if !hot && !view.is_overflowing() {
                self.next_recheck.get_or_insert(cx.now + cx.timing.repair_interval());
            }
        }
    }

    fn on_agreement<A: Address>(&mut self, cx: &mut Context<'_, A>, with: NodeId) {
        debug_assert!(self.agreed.len() < AGREEMENTS_NEEDED, "the list stays inline");
        if !self.agreed.contains(&with) {
            self.agreed.push(with);
            self.repeated_agreements = 0;
            return;
        }
        self.repeated_agreements = (self.repeated_agreements + 1) % MAX_REPEATED_AGREEMENTS;
        if self.repeated_agreements == 0
            && self.agreed.len() < cx.table.peer_count(Group::of(self.set))
        {
            let is_missing = |slot: &Slot<A>| !self.agreed.contains(&slot.member.id);
            if let Some(&other) =
                cx.table.sample_of(Group::of(self.set), &mut self.rng, 1, &is_missing).first()
            {
                cx.compare_digests(other);
            }
        }
    }

    /// Handles a peer's roots. The bitmaps give the `differing` subtrees, and those with `hot` rumours, which may
    /// resolve a difference without a repair.
    pub(crate) fn on_roots<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        view: View<'_>,
        with: NodeId,
        differing: u16,
        hot: u16,
    ) {
        if let Some(repair) = self.plan_repair(cx, view, differing, hot) {
            self.begin_repair(cx, view, with, repair);
        }
    }

    /// Like [`on_roots`](Self::on_roots), but returns the repair that is due instead of starting it.
    pub(crate) fn plan_repair<A: Address>(
        &mut self,
        cx: &Context<'_, A>,
        view: View<'_>,
        differing: u16,
        hot: u16,
    ) -> Option<Repair> {
        let lacks_room = view.is_overflowing();
        let catching_up = self.next_catch_up.is_some();
        // The roots are truncated, so they can all match by chance. The difference may then be anywhere.
        let (differing, before) = match (differing, self.differed) {
            (0, 0) => (ALL_DIGITS, 0),
            (0, _) => (ALL_DIGITS, ALL_DIGITS),
            known => known,
        };
        let persistent = if catching_up { differing } else { differing & before & !hot };
        self.differed = differing;
        if differing & !hot != 0 && !lacks_room {
            self.next_recheck.get_or_insert(cx.now + cx.timing.repair_interval());
        }
        if persistent == 0 || cx.now < self.next_repair || self.is_paused(cx) {
            return None;
        }
        if self.repair_fingerprint != view.fingerprint() {
            self.repair_fingerprint = view.fingerprint();
            self.repairs = 0;
        }
        let method = if self.repairs >= MAX_DATAGRAM_REPAIRS {
            Method::Exchange { prefer_request: true }
        } else if catching_up && persistent.count_ones() >= MIN_DIFFERING_ROOTS {
            Method::Exchange { prefer_request: false }
        } else {
            Method::Descent
        };
        Some(Repair { digits: persistent, method })
    }

    pub(crate) fn begin_repair<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        view: View<'_>,
        with: NodeId,
        repair: Repair,
    ) {
        // An overflowing set never converges, but still needs updates to the records that it holds.
        let failed_repairs = if view.is_overflowing() { u8::MAX } else { self.repairs };
        let doublings = failed_repairs.saturating_sub(BACKOFF_AFTER).min(MAX_DOUBLINGS);
        let compared = view.order().len() * repair.digits.count_ones() as usize / 16;
        self.next_repair = cx.now + cx.timing.repair_pause(compared, Backoff::new(doublings));
        if self.set == Set::Keys {
            // A descent takes two RTTs. Another one meanwhile would transfer the same values.
            let rtt = cx.paths.rtt().timeout().unwrap_or_default();
            self.next_repair = self.next_repair.max(cx.now + rtt * 2);
        }
        self.repairs = self.repairs.saturating_add(1);
        match repair.method {
            Method::Exchange { prefer_request } => {
                cx.push(Effect::Exchange { set: self.set, with, prefer_request });
            }
            Method::Descent => {
                let content = Content::Descend(Prefix::ROOT.children(repair.digits));
                cx.send(with, RepairDraft { set: self.set, content });
                cx.stats.repair.syncs += 1;
            }
        }
    }

    /// Returns whether congestion rules out an exchange for now. Members come first, since keys need their owners.
    fn is_paused<A>(&self, cx: &Context<'_, A>) -> bool {
        let is_syncing = |set| cx.transport.requests.is_syncing(set);
        cx.timing.is_congested()
            && (cx.now < self.next_repair || is_syncing(Set::Members) || is_syncing(self.set))
    }

    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        time::earliest([self.next_catch_up, self.next_recheck])
    }

    pub(crate) fn on_timeout<A: Address>(&mut self, cx: &mut Context<'_, A>, view: View<'_>) {
        if self.next_timeout().is_none_or(|at| at > cx.now) {
            return;
        }
        let peers = cx.table.peer_count(Group::of(self.set));
        if self.agreed.len() >= peers.min(AGREEMENTS_NEEDED) {
            self.next_catch_up = None;
        }
        if view.is_overflowing() || peers == 0 {
            self.next_catch_up = None;
            self.next_recheck = None;
        }
        // One comparison serves both purposes.
        let mut next = cx.now + cx.timing.repair_interval();
        if self.set == Set::Keys && self.differed != 0 {
            // No earlier comparison could start a repair.
            next = next.max(self.next_repair);
        }
        self.next_catch_up = self.next_catch_up.map(|_| next);
        self.next_recheck = self.next_recheck.map(|_| next);
        if self.next_catch_up.or(self.next_recheck).is_some()
            && !self.is_paused(cx)
            && let Some(&with) =
                cx.table.sample_of(Group::of(self.set), &mut self.rng, 1, &|_| true).first()
        {
            cx.compare_digests(with);
        }
    }

    /// Handles a version list that does not explain why the digests differ. Returns whether to exchange its records in
    /// full.
    ///
    /// While the set is unchanged, this happens once per peer and minute, with a limited number of peers. During
    /// catch-up the first list after each change is ignored, because it may predate the change.
    pub(crate) fn begin_exchange<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        view: View<'_>,
        with: NodeId,
    ) -> bool {
        let fingerprint = view.fingerprint();
        let is_first = fingerprint != self.exchange_fingerprint || cx.now >= self.exchanged_until;
        if is_first {
            self.exchanged.clear();
            self.exchange_fingerprint = fingerprint;
            self.exchanged_until = cx.now + EXCHANGE_WINDOW;
        }
        let may_be_old = is_first && self.next_catch_up.is_some();
        let begins = !may_be_old
            && !view.is_overflowing()
            && self.exchanged.len() < MAX_EXCHANGES
            && !self.exchanged.contains(&with);
        if begins {
            self.exchanged.push(with);
            cx.stats.repair.exchanges += 1;
        }
        begins
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;
    use alloc::vec::Vec;

    use super::*;
    use crate::Config;
    use crate::membership::testing::{World, id};

    /// Returns the peer of a digest comparison, if that is the only effect.
    fn compared(world: &mut World) -> Option<NodeId> {
        match world.effects()[..] {
            [Effect::Ping { to, attach: Some(_), .. }] => Some(to),
            _ => None,
        }
    }

    fn descend(with: NodeId, digits: u16) -> Effect<u32> {
        let content = Content::Descend(Prefix::ROOT.children(digits));
        Effect::Send { to: with, draft: RepairDraft { set: Set::Members, content }.into() }
    }

    #[test]
    fn comparisons_repeat_until_a_member_agrees() {
        let mut world = World::new(Config::lan(), 9);
        let mut reconciler = Reconciler::new(&[1; 32], Set::Members);
        world.wait(10_000);
        let begin = world.now;
        world.with_members(|cx, view| reconciler.on_roots(cx, view, id(3), 0b0001, 0b0001));
        assert_eq!(reconciler.next_timeout(), None, "a rumour is under way");
        world.with_members(|cx, view| reconciler.on_roots(cx, view, id(3), 0b0010, 0b0001));
        for count in 1..=3 {
            assert_eq!(
                reconciler.next_timeout(),
                Some(begin + count * world.config.repair.interval)
            );
            assert_eq!(world.effects(), []);
            world.now = reconciler.next_timeout().unwrap();
            world.with_members(|cx, view| reconciler.on_timeout(cx, view));
            let with = compared(&mut world).unwrap();
            // The first answer is lost, and so is a part of the repair that the second begins.
            if count > 1 {
                world.with_members(|cx, view| reconciler.on_roots(cx, view, with, 0b0010, 0));
                assert_eq!(world.effects(), [descend(with, 0b0010)]);
            }
        }
        let digest = world.table.records.digest();
        world.with_members(|cx, view| reconciler.on_digest(cx, view, id(4), digest, false));
        assert_eq!(reconciler.next_timeout(), None);
    }

    #[test]
    fn differing_ping_starts_comparison_unless_rumours_are_hot() {
        let mut world = World::new(Config::lan(), 9);
        let mut reconciler = Reconciler::new(&[1; 32], Set::Members);
        world.with_members(|cx, view| reconciler.on_digest(cx, view, id(3), 1, true));
        assert_eq!(reconciler.next_timeout(), None);
        world.with_members(|cx, view| reconciler.on_digest(cx, view, id(3), 1, false));
        world.now = reconciler.next_timeout().unwrap();
        assert_eq!(world.now, Instant::ORIGIN + world.config.repair.interval);
        world.with_members(|cx, view| reconciler.on_timeout(cx, view));
        assert!(compared(&mut world).is_some());
    }

    #[test]
    fn lone_node_stops_comparing() {
        let mut world = World::new(Config::lan(), 0);
        let mut reconciler = Reconciler::new(&[1; 32], Set::Members);
        world.with_members(|cx, view| reconciler.on_digest(cx, view, id(3), 1, false));
        world.now = reconciler.next_timeout().unwrap();
        world.with_members(|cx, view| reconciler.on_timeout(cx, view));
        assert_eq!((world.effects(), reconciler.next_timeout()), ([].into(), None));
    }

    #[test]
    fn difference_seen_twice_is_repaired_at_intervals() {
        let mut world = World::new(Config::lan(), 9);
        let mut reconciler = Reconciler::new(&[1; 32], Set::Members);
        world.wait(10_000);
        let mut roots = |world: &mut World, differing, hot| {
            world.with_members(|cx, view| reconciler.on_roots(cx, view, id(3), differing, hot));
            world.effects()
        };
        let descend = |digits| [descend(id(3), digits)];
        assert_eq!(roots(&mut world, 0b0011, 0), []);
        assert_eq!(roots(&mut world, 0b0110, 0b0010), [], "a rumour is under way");
        assert_eq!(roots(&mut world, 0b1110, 0b0010), descend(0b0100));
        for _ in 0..10 {
            assert_eq!(roots(&mut world, 0b0100, 0), [], "repair has just begun");
        }
        world.wait(1_000);
        assert_eq!(roots(&mut world, 0b0100, 0), descend(0b0100));
    }

    #[test]
    fn differing_ping_counts_as_first_comparison() {
        let mut world = World::new(Config::lan(), 9);
        let mut reconciler = Reconciler::new(&[1; 32], Set::Members);
        world.wait(10_000);
        world.with_members(|cx, view| reconciler.on_digest(cx, view, id(3), 1, true));
        world.with_members(|cx, view| reconciler.on_roots(cx, view, id(3), 0b0100, 0));
        assert_eq!(world.effects(), [descend(id(3), 0b0100)]);
        // Roots that are equal by chance hide the difference, which may then be anywhere.
        world.wait(1_000);
        world.with_members(|cx, view| reconciler.on_digest(cx, view, id(3), 1, true));
        world.with_members(|cx, view| reconciler.on_roots(cx, view, id(3), 0, 0));
        assert_eq!(world.effects(), [descend(id(3), u16::MAX)]);
    }

    #[test]
    fn node_has_converged_after_three_members_agree() {
        let mut world = World::new(Config::lan(), 9);
        let mut reconciler = Reconciler::new(&[1; 32], Set::Members);
        let digest = world.table.records.digest();
        assert!(!reconciler.is_settled(9));
        for index in [1, 1, 2, 2, 3] {
            assert!(!reconciler.is_settled(9));
            world.with_members(|cx, view| reconciler.on_digest(cx, view, id(index), digest, false));
        }
        assert!(reconciler.is_settled(9));
        reconciler.on_change();
        assert!(!reconciler.is_settled(9));
        assert!(reconciler.is_settled(0), "there are no peers");
    }

    #[test]
    fn catch_up_ends_when_enough_members_agree() {
        let mut world = World::new(Config::lan(), 9);
        let mut reconciler = Reconciler::new(&[1; 32], Set::Members);
        reconciler.catch_up(&world.cx());
        let digest = world.table.records.digest();
        for index in 1..=3 {
            assert!(!reconciler.is_settled(9));
            world.now = reconciler.next_timeout().unwrap();
            world.with_members(|cx, view| reconciler.on_timeout(cx, view));
            assert!(compared(&mut world).is_some());
            world.with_members(|cx, view| reconciler.on_digest(cx, view, id(index), digest, false));
        }
        world.now = reconciler.next_timeout().unwrap();
        world.with_members(|cx, view| reconciler.on_timeout(cx, view));
        assert_eq!((world.effects(), reconciler.next_timeout()), (alloc::vec![], None));
        assert!(reconciler.is_settled(9));
    }

    #[test]
    fn ineffective_repairs_fall_back_to_a_stream() {
        let mut world = World::new(Config::lan(), 9);
        let mut reconciler = Reconciler::new(&[1; 32], Set::Members);
        world.with_members(|cx, view| reconciler.on_roots(cx, view, id(3), 1, 0));
        let mut done = Vec::new();
        for _ in 0..7 {
            world.wait(1_000);
            world.with_members(|cx, view| reconciler.on_roots(cx, view, id(3), 1, 0));
            done.extend(world.effects());
        }
        let descend = descend(id(3), 1);
        let request = Effect::Exchange { set: Set::Members, with: id(3), prefer_request: true };
        assert_eq!(done, [vec![descend.clone(); 5], vec![request; 2]].concat());
        // A change to the table resets the count.
        world.learn(3, 1);
        world.wait(1_000);
        world.with_members(|cx, view| reconciler.on_roots(cx, view, id(3), 1, 0));
        assert_eq!(world.effects(), [descend]);
    }

    #[test]
    fn ineffective_repairs_back_off() {
        let mut world = World::new(Config::lan(), 9);
        let mut reconciler = Reconciler::new(&[1; 32], Set::Members);
        let mut repairs_in_a_minute = || {
            let end = world.now + Duration::from_secs(60);
            let mut count = 0;
            while world.now < end {
                world.wait(100);
                world.with_members(|cx, view| reconciler.on_roots(cx, view, id(3), 1, 0));
                count += world.effects().len();
            }
            count
        };
        let first = repairs_in_a_minute();
        assert!((12..25).contains(&first), "{first}");
        let later = repairs_in_a_minute();
        assert!((2..6).contains(&later), "{later}");
    }

    #[test]
    fn congested_node_pauses_in_proportion_to_the_compared_records() {
        for (digits, pause) in [(1, 390), (ALL_DIGITS, 1_800)] {
            let mut world = World::new(Config::lan(), 149);
            world.back_off(1);
            let mut reconciler = Reconciler::new(&[1; 32], Set::Members);
            let repair = Repair { digits, method: Method::Descent };
            world.with_members(|cx, view| reconciler.begin_repair(cx, view, id(3), repair));
            world.effects();
            for (wait, compares) in [(pause - 1, false), (1, true)] {
                world.wait(wait);
                reconciler.next_recheck = Some(world.now);
                world.with_members(|cx, view| reconciler.on_timeout(cx, view));
                assert_eq!(compared(&mut world).is_some(), compares);
            }
        }
    }

    #[test]
    fn full_records_are_exchanged_once_per_peer_and_fingerprint() {
        let mut world = World::new(Config::lan(), 30);
        let mut reconciler = Reconciler::new(&[1; 32], Set::Members);
        let begun = |reconciler: &mut Reconciler, world: &mut World| -> Vec<u32> {
            let with = (1..=30).flat_map(|index| [index; 2]);
            with.filter(|&index| {
                world.with_members(|cx, view| reconciler.begin_exchange(cx, view, id(index)))
            })
            .collect()
        };
        let first: Vec<u32> = (1..=16).collect();
        assert_eq!(begun(&mut reconciler, &mut world), first);
        assert!(begun(&mut reconciler, &mut world).is_empty());
        world.learn(3, 1);
        assert_eq!(begun(&mut reconciler, &mut world), first);
        assert!(begun(&mut reconciler, &mut world).is_empty());
        world.wait(60_000);
        assert_eq!(begun(&mut reconciler, &mut world), first);
        assert_eq!(world.stats.repair.exchanges, 48);
        reconciler.catch_up(&world.cx());
        world.learn(3, 2);
        assert!(
            !world.with_members(|cx, view| reconciler.begin_exchange(cx, view, id(1))),
            "the list may predate the change"
        );
        assert!(world.with_members(|cx, view| reconciler.begin_exchange(cx, view, id(1))));
    }

    #[test]
    fn repairs_back_off_if_the_table_overflows_but_not_if_it_is_only_full() {
        for (newcomers, expected) in [(0, 12..25), (1, 2..4)] {
            let mut world = World::new(Config::lan().with(|config| config.members.max = 10), 9);
            let mut reconciler = Reconciler::new(&[1; 32], Set::Members);
            world.wait(10_000);
            (0..newcomers).for_each(|index| world.learn(10 + index, 0));
            let mut repairs = 0;
            for _ in 0..60 {
                world.wait(1_000);
                world.with_members(|cx, view| reconciler.on_roots(cx, view, id(3), 1, 0));
                repairs += world.effects().len();
            }
            assert!(expected.contains(&repairs), "{repairs}");
            assert_eq!(
                reconciler.next_timeout().is_none(),
                newcomers > 0,
                "overflow stops rechecks"
            );
        }
    }
}
