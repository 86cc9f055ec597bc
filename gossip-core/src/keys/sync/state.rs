//! The state machine that decides whether a node has the cluster's keys. Readiness and barriers derive from it.
//!
//! A state is a [`Phase`], which follows the join, and a [`Freshness`], which follows the comparisons with peers. The
//! two advance concurrently, because a newcomer compares with random peers while it waits for its seed.
//!
//! | From | Event | To |
//! | --- | --- | --- |
//! | `New` | A seed is still joining, or a peer arrives before any seed. | `FindingSeed` |
//! | any phase | A seed lacks the key-value protocol. | `FindingSeed` |
//! | any phase | A seed that has joined has keys. | `Fetching` |
//! | `New`, `FindingSeed` | A seed that has joined has none. | `Joined` |
//! | `FindingSeed` | All members are searching, or `join.timeout` has passed. | `Fetching` if one had keys, else `Joined` |
//! | `Fetching` | The seed has equal keys, was swept, or is gone. | `Joined` |
//! | any freshness | A welcome arrives, or a dead member returns. | `Stale` |
//! | `Stale` | Three peers in a row have equal keys. | `Quiet` |
//! | `Quiet` | A key changes, or a peer differs. | `Busy` |
//! | any freshness | A round finishes. | `Busy` |
//! | any freshness | A round is due, but peers agree and no rumour is active. | `Quiet` |
//!
//! A node in `FindingSeed` or `Fetching` is not caught up, is not settled, and passes no barrier.

use core::mem;

use super::seed::SeedSearch;
use crate::membership::join::message::JoinStatus;
use crate::{Instant, NodeId};

/// The progress of a join. `is_first` is whether the node is new to the cluster.
#[derive(Clone, Debug)]
enum Phase {
    /// No seed has admitted the node. The first node of a cluster stays here.
    New,
    /// The node looks for a member that knows the cluster's keys. It may still be fetching from an earlier `seed`.
    FindingSeed { search: SeedSearch, seed: Option<NodeId>, is_first: bool },
    /// The node waits for the keys of the member that admitted it, because all other peers may be new as well.
    Fetching { seed: NodeId, is_first: bool },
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
    /// Keys change. Peers had all writes of this node at the last round if it `is_confirmed`.
    Busy { trusted_until: Instant, is_confirmed: bool },
}

/// The synchronisation state of one node.
#[derive(Clone, Debug)]
pub(crate) struct SyncState {
    phase: Phase,
    freshness: Freshness,
    /// Whether the node has neither had the keys of a cluster nor received its hybrid clock.
    needs_restamp: bool,
}

/// Queries.
impl SyncState {
    pub(super) const NEW: Self =
        Self { phase: Phase::New, freshness: Freshness::Stale, needs_restamp: true };

    pub(super) fn has_joined(&self) -> bool {
        matches!(self.phase, Phase::New | Phase::Joined)
    }

    pub(super) fn is_new(&self) -> bool {
        matches!(self.phase, Phase::New)
    }

    /// Returns the status for a welcome. A member that has had the cluster's keys before counts as joined.
    pub(super) fn join_status(&self) -> JoinStatus {
        match self.phase {
            Phase::FindingSeed { is_first: true, .. } => JoinStatus::Searching,
            Phase::Fetching { is_first: true, .. } => JoinStatus::Waiting,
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
        self.is_stale() || !self.has_joined()
    }

    /// Returns whether this node had the keys of its peers recently.
    pub(super) fn is_caught_up(&self, now: Instant, do_digests_agree: bool) -> bool {
        let is_trusted = match self.freshness {
            Freshness::Stale => false,
            Freshness::Quiet => true,
            Freshness::Busy { trusted_until, .. } => now < trusted_until,
        };
        self.has_joined() && (is_trusted || do_digests_agree)
    }

    /// Returns whether, in addition, the peers have the writes of this node.
    pub(super) fn is_settled(&self, now: Instant, is_quiet: bool) -> bool {
        let is_confirmed = matches!(self.freshness, Freshness::Busy { is_confirmed: true, .. });
        self.is_caught_up(now, is_quiet) && (is_confirmed || is_quiet)
    }
}

/// Transitions.
impl SyncState {
    pub(super) fn begin_search(&mut self, search: SeedSearch) {
        if self.search().is_none() {
            let is_first = self.is_newcomer();
            self.phase = Phase::FindingSeed { search, seed: self.seed(), is_first };
        }
    }

    /// Ends the search, if there is one, and waits for the keys of the seed that was `found`.
    pub(super) fn end_search(&mut self, found: Option<NodeId>) {
        let is_first = self.is_newcomer();
        // During the search it may have agreed with other newcomers, and taken their clock.
        self.needs_restamp |= found.is_some() && is_first && self.search().is_some();
        self.phase = match self.seed().or(found) {
            Some(seed) => Phase::Fetching { seed, is_first },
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
        self.needs_restamp &= self.seed().is_some();
        if self.is_stale() {
            self.become_quiet();
        }
    }

    /// Handles a changed key, or a peer that differs.
    pub(super) fn on_divergence(&mut self, trusted_until: Instant) {
        if self.freshness == Freshness::Quiet {
            self.freshness = Freshness::Busy { trusted_until, is_confirmed: false };
        }
    }

    /// Handles a write of the application.
    pub(super) fn on_write(&mut self) {
        if let Freshness::Busy { is_confirmed, .. } = &mut self.freshness {
            *is_confirmed = false;
        }
    }

    /// Handles one peer's confirmation in a round.
    pub(super) fn extend_trust(&mut self, until: Instant) {
        if let Freshness::Busy { trusted_until, .. } = &mut self.freshness {
            *trusted_until = until;
        }
    }

    pub(super) fn on_round_finished(&mut self, trusted_until: Instant, is_confirmed: bool) {
        self.freshness = Freshness::Busy { trusted_until, is_confirmed };
        self.needs_restamp = false;
    }

    /// Handles the cluster's clock. Returns whether this node may have written without knowing it.
    pub(crate) fn on_clock_reading(&mut self) -> bool {
        mem::take(&mut self.needs_restamp)
    }
}
