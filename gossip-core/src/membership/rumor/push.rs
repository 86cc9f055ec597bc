//! Pushes of fresh rumours.
//!
//! The age on the wire tells the receiver of a key what to do. With T as the age limit of pushes:
//!
//! | Tier | Route | Age sent | The receiver |
//! | --- | --- | --- | --- |
//! | Remote | Direct | 0 | starts the rumour in its zone. |
//! | Remote | Tree | 1 to the depth of the tree | does the same, and pushes to other gateways. |
//! | Local | Direct | T | only advertises. |
//! | Local | Tree | 0 to T - 1 | pushes at the remaining ages. |

use super::topology::{Tier, Topology};
use super::{Rumor, Rumors, Stage, push_age_limit};
use crate::membership::context::Context;
use crate::replica::{Set, View};
use crate::transport::draft::RumorDraft;
use crate::wire::{CHECKSUM, ENVELOPE, Writer};
use crate::{Address, NodeId};

/// Capacity and refill time of the token bucket for the extra bytes that direct pushes cost compared with a tree. With
/// the LAN preset, the rate is less than half of a 1 Mbit/s uplink.
const DIRECT_BYTES: u32 = 16 * 1_024;
const REFILL_ROUNDS: u32 = 3;

/// How this node pushes a rumour in one tier.
#[derive(Clone, Copy, Debug)]
pub(super) enum Route {
    /// To every peer, at this age.
    Direct { age: u8 },
    /// To a few peers for each age in `first..end`.
    Tree { first: u8, end: u8 },
}

impl Route {
    pub(super) const NONE: Self = Self::Tree { first: 0, end: 0 };

    /// Returns the rumour's age in the [`RumorDraft::Push`] for a `tree_age`, if it belongs in that push.
    fn age(self, tree_age: Option<u8>) -> Option<u8> {
        match self {
            Self::Direct { age } => tree_age.is_none().then_some(age),
            Self::Tree { first, end } => tree_age.filter(|age| (first..end).contains(age)),
        }
    }
}

impl Rumor {
    fn route(&self, tier: Tier) -> Route {
        match tier {
            _ if self.stage != Stage::Pushed => Route::NONE,
            Tier::Local => self.local,
            Tier::Remote => self.remote,
        }
    }
}

impl Rumors {
    /// Pushes the fresh rumours.
    pub(super) fn push<A: Address>(&mut self, cx: &mut Context<'_, A>, view: View<'_>) {
        self.retire(cx);
        let end = self.age_limit(cx);
        for rumor in self.hot.iter_mut().filter(|rumor| rumor.stage == Stage::Fresh) {
            rumor.stage = Stage::Pushed;
            rumor.pushed_at = Some(cx.now);
            rumor.local = Route::Tree { first: if rumor.is_root { 0 } else { rumor.age }, end };
        }
        // Other zones come first, since more members depend on each of those datagrams.
        for tier in [Tier::Remote, Tier::Local] {
            if self.set == Set::Keys {
                self.plan(cx, view, tier);
            }
            self.push_to_tree(cx, tier);
            self.push_directly(cx, tier);
        }
    }

    /// Chooses the routes of the pushed keys in a tier.
    fn plan<A: Address>(&mut self, cx: &Context<'_, A>, view: View<'_>, tier: Tier) {
        let topology = Topology::new(cx.table, self.set);
        let limit = self.age_limit(cx);
        let peers = topology.small(tier).map(|peers| peers.len());
        let depth = push_age_limit(topology.size(tier) - 1).min(limit);
        let room =
            cx.config.datagram_budget.saturating_sub(cx.transport.overhead + ENVELOPE + CHECKSUM);
        let may_be_direct = |rumor: &Rumor| match tier {
            // Each receiver of a larger value downloads it from the sender.
            Tier::Local => rumor.is_root && view.max_len(rumor.slot) <= room,
            Tier::Remote => rumor.age == 0,
        };
        // The eligible rumours share datagrams, so either all or none are pushed directly.
        let direct =
            self.hot.iter().filter(|rumor| rumor.stage == Stage::Pushed && may_be_direct(rumor));
        let len = direct.map(|rumor| view.max_len(rumor.slot)).fold(0, usize::saturating_add);
        let is_affordable = peers.is_some_and(|peers| self.take_budget(cx, peers, len));
        for rumor in self.hot.iter_mut().filter(|rumor| rumor.stage == Stage::Pushed) {
            let Rumor { age, is_root, .. } = *rumor;
            let is_direct = is_affordable && may_be_direct(rumor);
            // Pushes between zones are random, so most that a gateway forwards would be duplicates on a full link.
            let forwards = age == 0 || (is_root && age > 1 && !cx.timing.is_congested());
            match tier {
                Tier::Local if is_direct => rumor.local = Route::Direct { age: limit },
                Tier::Remote if is_direct => rumor.remote = Route::Direct { age: 0 },
                Tier::Remote if forwards => {
                    rumor.remote = Route::Tree { first: age.max(1), end: depth + 1 }
                }
                _ => {}
            }
        }
    }

    /// Returns whether this node can afford to push `len` bytes to that many peers, and charges them if so.
    fn take_budget<A: Address>(&mut self, cx: &Context<'_, A>, peers: usize, len: usize) -> bool {
        let in_tree = cx.timing.fanout(cx.config.rumors.fanout) * usize::from(self.age_limit(cx));
        if peers <= in_tree {
            return true;
        }
        let extra = u32::try_from(len.saturating_mul(peers - in_tree)).unwrap_or(u32::MAX);
        let refill = cx.config.rumors.interval * REFILL_ROUNDS;
        let refilled_at = self.refilled_at.max(cx.now) + refill * extra / DIRECT_BYTES;
        let is_affordable = refilled_at <= cx.now + refill
            && !cx.timing.is_congested()
            && !cx.paths.unverified_are_silent();
        if is_affordable {
            self.refilled_at = refilled_at;
        }
        is_affordable
    }

    fn has_pushes(&self, tier: Tier, tree_age: Option<u8>) -> bool {
        self.hot.iter().any(|rumor| rumor.route(tier).age(tree_age).is_some())
    }

    /// Pushes to a few peers at each remaining age. They are random if many members may be fake, because a fake one
    /// would cut off its whole branch.
    fn push_to_tree<A: Address>(&mut self, cx: &mut Context<'_, A>, tier: Tier) {
        for age in 0..=self.age_limit(cx) {
            if !self.has_pushes(tier, Some(age)) {
                continue;
            }
            let receivers = if tier == Tier::Remote || cx.paths.unverified_are_silent() {
                self.sample_receivers(cx, tier, cx.timing.fanout(cx.config.rumors.fanout))
            } else {
                self.children(cx, age)
            };
            for to in receivers {
                cx.send(to, RumorDraft::Push { set: self.set, tree_age: Some(age), first: 0 });
            }
        }
    }

    /// Pushes to every peer. The order is random, so that a full queue does not always drop the same copies.
    fn push_directly<A: Address>(&mut self, cx: &mut Context<'_, A>, tier: Tier) {
        if !self.has_pushes(tier, None) {
            return;
        }
        let mut peers = Topology::new(cx.table, self.set).small(tier).unwrap_or_default();
        while let Some(to) = self.take_random(&mut peers) {
            // Bypass the effect queue, which this many effects would enlarge permanently.
            cx.enqueue_to(to, RumorDraft::Push { set: self.set, tree_age: None, first: 0 }.into());
        }
    }

    /// Writes the rumours of a [`RumorDraft::Push`] to a datagram for `to`, starting at index `first`. Returns the
    /// index for the next datagram if one is needed.
    pub(crate) fn write_pushes<A: Address>(
        &self,
        cx: &mut Context<'_, A>,
        view: View<'_>,
        to: NodeId,
        tree_age: Option<u8>,
        first: u8,
        writer: &mut Writer<'_>,
    ) -> Option<u8> {
        let zone = Topology::new(cx.table, self.set).remote_zone(Some(to));
        let tier = if zone.is_some() { Tier::Remote } else { Tier::Local };
        for (index, rumor) in (0..).zip(&self.hot).skip(first.into()) {
            let Some(age) = rumor.route(tier).age(tree_age) else { continue };
            if rumor.came_from(zone) || !rumor.is_in(view) {
                continue;
            }
            if view.write(writer, rumor.slot, age, cx.now) {
                continue;
            }
            if !writer.is_empty() {
                return Some(index);
            }
            if !view.write_without_value(writer, rumor.slot, age, cx.now) {
                // The record does not fit even in an empty datagram.
                cx.stats.members.records_oversize += 1;
            }
        }
        None
    }
}
