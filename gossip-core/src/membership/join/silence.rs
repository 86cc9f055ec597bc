//! Which seeds are silent, and the calls that let a seed without data find its cluster.

use alloc::vec::Vec;
use core::time::Duration;

use super::{MAX_RETRIED, Seeds, join_effect};
use crate::member::{Slot, Table};
use crate::membership::context::Context;
use crate::{Address, Config, NodeId, Status};

/// Number of seeds that can have another address than the member behind them.
const MAX_ALIASES: usize = 64;

/// Mean number of members that call a seed in each interval, in a cluster that has more.
pub(super) const CALLERS: usize = 8;

/// Returns the time between two calls of a member that has lost a seed. Five fit into the founding delay.
pub(crate) fn call_interval(config: &Config) -> Duration {
    config.join.timeout / 10
}

impl<A: Address> Seeds<A> {
    /// Iterates over the seeds and hints, which may repeat.
    pub(super) fn addresses(&self) -> impl Iterator<Item = &A> {
        let asked = self.joins.iter().flat_map(|join| &join.seeds);
        let asked = asked.filter(|seed| !seed.is_forgotten).map(|seed| &seed.address);
        self.configured.iter().chain(&self.remembered).chain(asked)
    }

    /// Returns the first match among the [`addresses`](Self::addresses). All searches share this loop, to save flash.
    pub(super) fn find(&self, is_match: &dyn Fn(&A) -> bool) -> Option<&A> {
        self.addresses().find(|seed| is_match(seed))
    }

    fn is_hint(&self, seed: &A) -> bool {
        self.hints.contains(seed)
    }

    fn is_awaited(&self, table: &Table<A>, seed: &A) -> bool {
        // If a peer lists a saved peer as departed, it has outlasted it, and would know if that member had been ready.
        !self.is_hint(seed) || (self.awaits_hints && table.at_address(seed).next().is_none())
    }

    /// Returns whether the driver knows of seeds that it cannot name yet.
    pub(crate) fn are_expected(&self) -> bool {
        self.unresolved > 0 || self.expects_backends
    }

    /// Returns whether this node has no seed, not even itself, and waits for no saved peer.
    pub(crate) fn is_empty(&self, table: &Table<A>) -> bool {
        let is_seed =
            |seed: &A| !self.is_hint(seed) || (self.awaits_hints && !self.is_own(table, seed));
        !self.are_expected() && self.find(&is_seed).is_none()
    }

    /// Iterates over the awaited seeds behind which no member is live. They may repeat.
    pub(crate) fn silent<'a>(&'a self, table: &'a Table<A>) -> impl Iterator<Item = &'a A> {
        self.addresses().filter(|seed| self.is_awaited(table, seed) && self.is_silent(table, seed))
    }

    pub(super) fn is_silent(&self, table: &Table<A>, seed: &A) -> bool {
        !self.leads_to(table, seed, &|slot| slot.member.status().is_live())
    }

    fn is_own(&self, table: &Table<A>, seed: &A) -> bool {
        self.leads_to(table, seed, &|_| false)
    }

    /// Returns whether a seed is this node, or a member that matches.
    fn leads_to(&self, table: &Table<A>, seed: &A, is_match: &dyn Fn(&Slot<A>) -> bool) -> bool {
        let alias = self.aliases.iter().find(|(alias, _)| alias == seed).map(|(_, id)| id);
        *seed == table.local_claim().address
            || alias == Some(&table.local_id())
            || table.at_address(seed).chain(alias.and_then(|id| table.get(id))).any(is_match)
    }

    /// Returns whether this node is its own seed, or has none.
    pub(crate) fn include_this_node(&self, table: &Table<A>) -> bool {
        self.find(&|seed| !self.is_hint(seed) && self.is_own(table, seed)).is_some()
            || (!self.are_expected() && self.find(&|seed| !self.is_hint(seed)).is_none())
    }

    /// Returns whether this node is its own seed, and has heard from most of its configured seeds and from all others.
    pub(crate) fn has_majority(&self, table: &Table<A>) -> bool {
        let is_voter = |seed: &A| !self.is_hint(seed) && self.configured.contains(seed);
        let voters = || self.configured.iter().filter(|seed| !self.is_hint(seed));
        let silent = voters().filter(|seed| self.is_silent(table, seed)).count() + self.unresolved;
        self.include_this_node(table)
            && !self.expects_backends
            && (silent == 0 || 2 * silent < voters().count() + self.unresolved)
            && self.silent(table).all(is_voter)
    }

    /// Returns the number of configured seeds that are live members with a lower id than this node.
    pub(crate) fn rank(&self, table: &Table<A>) -> u32 {
        let is_lower =
            |slot: &Slot<A>| slot.member.status().is_live() && slot.member.id < table.local_id();
        let seeds = self.callable(table).filter(|seed| !self.is_own(table, seed));
        seeds.filter(|seed| self.leads_to(table, seed, &is_lower)).count() as u32
    }

    /// Records which member has responded at a seed's address.
    pub(super) fn add_alias(&mut self, seed: A, id: NodeId) {
        self.aliases.retain(|(alias, _)| *alias != seed);
        self.aliases.truncate(MAX_ALIASES);
        self.aliases.insert(0, (seed, id));
    }

    /// Drops the aliases that are just their member's address, which only its record shows.
    pub(crate) fn prune_aliases(&mut self, table: &Table<A>) {
        self.aliases.retain(|(alias, id)| !table.is_live_at(id, alias));
    }

    /// Drops the seeds that were only kept in case they fell silent.
    pub(crate) fn on_ready(&mut self, table: &Table<A>) {
        self.is_ready = true;
        let mut remembered = core::mem::take(&mut self.remembered);
        remembered.retain(|seed| self.is_silent(table, seed));
        self.remembered = remembered;
    }

    pub(crate) fn on_unready(&mut self) {
        self.is_ready = false;
    }

    /// Iterates over the seeds that this node may call. A node without configured seeds falls back on that of its last
    /// join, for as long as it lists the member there.
    fn callable<'a>(&'a self, table: &'a Table<A>) -> impl Iterator<Item = &'a A> {
        let configured = self.configured.iter().filter(|seed| !self.is_hint(seed));
        let is_needed = |seed: &&A| configured.clone().next().is_none() && is_listed(table, seed);
        let joined = self.joined.as_ref().filter(is_needed);
        configured.chain(joined)
    }

    /// Returns the seeds that this node calls.
    ///
    /// A healthy seed does not make the calls to a lost one redundant, because that may not name it in turn. Nor does
    /// it matter whether a member was ever seen there, because this node may be younger than the loss.
    pub(crate) fn lost(&self, table: &Table<A>) -> Vec<A> {
        if !self.is_ready {
            return Vec::new();
        }
        let is_healthy = |seed| self.leads_to(table, seed, &|slot| slot.status() == Status::Up);
        self.callable(table).filter(|seed| !is_healthy(seed)).cloned().collect()
    }

    /// Contacts the next lost seeds, if this node is in the sample that does. A seed that has restarted without its
    /// data would otherwise found a second cluster. Returns whether any is lost, or has yet to resolve.
    pub(super) fn call(&mut self, cx: &mut Context<'_, A>) -> bool {
        let lost = self.lost(cx.table);
        if !self.is_ready || (lost.is_empty() && self.unresolved == 0) {
            return false;
        }
        if self.rng.below(cx.table.live_count() + 1) >= CALLERS {
            return true;
        }
        // Up to 16 seeds each get two calls in the founding delay, even if the others are gone for good.
        let count = lost.len().div_ceil(2).min(MAX_RETRIED);
        // A member of a large cluster rarely calls twice, so they must not all begin with the same seeds.
        let round = self.calls.wrapping_add(self.nonce) as usize;
        for offset in 0..count {
            let index = round % lost.len() * count + offset;
            // The seed may only be suspect, so its welcome must not start a catch-up.
            cx.push(join_effect(&lost[index % lost.len()], self.poll_nonce()));
        }
        self.calls = self.calls.wrapping_add(1);
        true
    }
}

/// Returns whether the table lists a member at an address, in any status.
fn is_listed<A: Address>(table: &Table<A>, address: &A) -> bool {
    table.at_address(address).any(|slot| !slot.is_hidden())
}
