//! The state machine that decides whether a node has the cluster's keys. Readiness and barriers derive from it.
//!
//! A state is a [`Phase`], which follows the join, and a [`Freshness`], which follows the comparisons with peers. The
//! two advance concurrently, because a newcomer compares with random peers while it waits for its seed. A node starts
//! as `New` and `Stale`.
//!
//! | From | Event | To |
//! | --- | --- | --- |
//! | `New` | A seed is still joining, or a peer arrives before any seed. | `FindingSeed` |
//! | any phase | A seed lacks the key-value protocol. | `FindingSeed` |
//! | any phase | A fully joined seed reports that the cluster has keys. | `Fetching` |
//! | `New`, `FindingSeed` | A fully joined seed reports that it has none. | `Joined` |
//! | `FindingSeed` | All members are searching, or `join.timeout` has passed. | `Fetching` if one had keys, else `Joined` |
//! | `Fetching` | The seed has equal keys, was swept, is gone, or fails a round. | `Joined` |
//! | any freshness | A seed is accepted, or a dead member returns. | `Stale` |
//! | `Stale` | Three peers in a row have equal keys. | `Quiet` |
//! | `Quiet` | A key changes, or a peer differs. | `Busy` |
//! | any freshness | A round finishes with a confirmation. | `Busy` |
//! | any freshness | A round is due, but peers agree and no rumour is active. | `Quiet` |
//!
//! A node in `FindingSeed` or `Fetching` is not caught up, is not settled, and passes no barrier (except in `Fetching`
//! once it has no peer left). A search does not time out while a member lacks the key-value protocol.

use core::mem;

use super::seed::SeedSearch;
use crate::membership::join::message::JoinStatus;
use crate::{Instant, NodeId};

/// The progress of a join. `is_newcomer` is `false` for a node that has had the cluster's keys before, and rejoins.
#[derive(Clone, Debug)]
enum Phase {
    /// No seed has admitted the node. The first node of a cluster stays here.
    New,
    /// The node looks for a member that knows the cluster's keys. It may still be fetching from an earlier `seed`.
    FindingSeed { search: SeedSearch, seed: Option<NodeId>, is_newcomer: bool },
    /// The node waits for the keys of the member that admitted it, because all other peers may be new as well.
    Fetching { seed: NodeId, is_newcomer: bool },
    /// The node waits for no seed.
    Joined,
}

/// How far a node's keys can be trusted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Freshness {
    /// Peers may have many keys that this node lacks.
    Stale,
    /// The digests agreed, and nothing has happened since.
    Quiet,
    /// Keys are changing, so only rounds can show convergence.
    Busy {
        /// The node counts as caught up until then.
        trusted_until: Instant,
        /// Whether the last round delivered all of this node's writes to a peer, with no write since.
        is_delivered: bool,
    },
}

/// The synchronisation state of one node.
#[derive(Clone, Debug)]
pub(crate) struct SyncState {
    phase: Phase,
    freshness: Freshness,
    /// Whether this node's writes may have stamps below the cluster's hybrid clock, because it has received neither
    /// that clock nor the cluster's keys.
    needs_restamp: bool,
}

/// Queries.
impl SyncState {
    pub(super) const NEW: Self =
        Self { phase: Phase::New, freshness: Freshness::Stale, needs_restamp: true };

    /// Returns whether this node is searching for a seed or waiting for its keys.
    pub(super) fn is_joining(&self) -> bool {
        matches!(self.phase, Phase::FindingSeed { .. } | Phase::Fetching { .. })
    }

    pub(super) fn is_new(&self) -> bool {
        matches!(self.phase, Phase::New)
    }

    /// Returns the status for a welcome. A member that has had the cluster's keys before counts as joined.
    pub(super) fn join_status(&self) -> JoinStatus {
        match self.phase {
            Phase::FindingSeed { is_newcomer: true, .. } => JoinStatus::Searching,
            Phase::Fetching { is_newcomer: true, .. } => JoinStatus::Waiting,
            _ => JoinStatus::Joined,
        }
    }

    /// Returns whether the keys of this node may be only its own early writes.
    fn is_newcomer(&self) -> bool {
        self.needs_restamp || !self.join_status().is_joined()
    }

    /// Returns the seed whose keys this node waits for.
    pub(super) fn seed(&self) -> Option<NodeId> {
        match self.phase {
            Phase::FindingSeed { seed, .. } => seed,
            Phase::Fetching { seed, .. } => Some(seed),
            Phase::New | Phase::Joined => None,
        }
    }

    pub(super) fn search(&self) -> Option<&SeedSearch> {
        let Phase::FindingSeed { search, .. } = &self.phase else { return None };
        Some(search)
    }

    pub(super) fn search_mut(&mut self) -> Option<&mut SeedSearch> {
        let Phase::FindingSeed { search, .. } = &mut self.phase else { return None };
        Some(search)
    }

    pub(super) fn is_stale(&self) -> bool {
        self.freshness == Freshness::Stale
    }

    pub(super) fn is_catching_up(&self) -> bool {
        self.is_stale() || self.is_joining()
    }

    /// Returns whether this node has its peers' keys, or had them recently.
    pub(super) fn is_caught_up(&self, now: Instant, do_digests_agree: bool) -> bool {
        let is_trusted = match self.freshness {
            Freshness::Stale => false,
            Freshness::Quiet => true,
            Freshness::Busy { trusted_until, .. } => now < trusted_until,
        };
        !self.is_joining() && (is_trusted || do_digests_agree)
    }

    /// Returns whether this node is caught up, and its writes have reached a peer.
    pub(super) fn is_settled(&self, now: Instant, is_quiet: bool) -> bool {
        let is_delivered = matches!(self.freshness, Freshness::Busy { is_delivered: true, .. });
        self.is_caught_up(now, is_quiet) && (is_delivered || is_quiet)
    }
}

/// Transitions.
impl SyncState {
    pub(super) fn begin_search(&mut self, search: SeedSearch) {
        if self.search().is_none() {
            let is_newcomer = self.is_newcomer();
            self.phase = Phase::FindingSeed { search, seed: self.seed(), is_newcomer };
        }
    }

    /// Ends the search, if there is one, and waits for the keys of the seed that was `found`.
    pub(super) fn end_search(&mut self, found: Option<NodeId>) {
        let is_newcomer = self.is_newcomer();
        if found.is_some() && is_newcomer && self.search().is_some() {
            // Any earlier agreement or clock reading may have come from other newcomers.
            self.needs_restamp = true;
        }
        self.phase = match self.seed().or(found) {
            Some(seed) => Phase::Fetching { seed, is_newcomer },
            None => Phase::Joined,
        };
    }

    /// Stops waiting for a peer, if it is the seed.
    pub(super) fn release_seed(&mut self, peer: NodeId) {
        match &mut self.phase {
            Phase::FindingSeed { seed, .. } if *seed == Some(peer) => *seed = None,
            Phase::Fetching { seed, .. } if *seed == peer => self.phase = Phase::Joined,
            _ => {}
        }
    }

    pub(super) fn become_stale(&mut self) {
        self.freshness = Freshness::Stale;
    }

    pub(super) fn become_quiet(&mut self) {
        self.freshness = Freshness::Quiet;
    }

    /// Handles equal digests from the last few peers.
    pub(super) fn on_agreement(&mut self) {
        if self.seed().is_none() {
            self.needs_restamp = false;
        }
        if self.is_stale() {
            self.become_quiet();
        }
    }

    /// Handles a changed key, or a peer that differs.
    pub(super) fn on_divergence(&mut self, trusted_until: Instant) {
        if self.freshness == Freshness::Quiet {
            self.freshness = Freshness::Busy { trusted_until, is_delivered: false };
        }
    }

    /// Handles a write by the application.
    pub(super) fn on_write(&mut self) {
        if let Freshness::Busy { is_delivered, .. } = &mut self.freshness {
            *is_delivered = false;
        }
    }

    /// Handles one peer's confirmation in a round.
    pub(super) fn extend_trust(&mut self, until: Instant) {
        if let Freshness::Busy { trusted_until, .. } = &mut self.freshness {
            *trusted_until = until;
        }
    }

    pub(super) fn on_round_finished(&mut self, trusted_until: Instant, is_delivered: bool) {
        self.freshness = Freshness::Busy { trusted_until, is_delivered };
        self.needs_restamp = false;
    }

    /// Returns whether this node must restamp its writes, now that the cluster's clock has arrived.
    pub(crate) fn take_needs_restamp(&mut self) -> bool {
        mem::take(&mut self.needs_restamp)
    }
}
