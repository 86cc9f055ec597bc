//! The state machine that decides whether a node has its peers' keys. Barriers and convergence derive from it.
//!
//! A state is a [`Phase`], which follows the [fetch from a seed](super::seed), and a [`Freshness`], which follows the
//! comparisons with peers. The two advance concurrently, because a node compares with random peers while it waits for
//! its seed. A node starts as `Idle` and `Stale`.
//!
//! | From | Event | To |
//! | --- | --- | --- |
//! | any phase | A seed has keys. | `Fetching` |
//! | `Fetching` | The seed confirms. | `FetchingHistory` unless the node was ready, else `Idle` |
//! | `FetchingHistory` | The history has arrived, or exceeds this node's limits. | `Idle` |
//! | `Fetching`, `FetchingHistory` | The seed departs, restarts or keeps failing. | `Idle` |
//! | any freshness | A seed is accepted, or a dead member returns. | `Stale` |
//! | `Stale` | Three peers in a row have equal keys. | `Quiet` |
//! | `Quiet` | A key changes, or a peer differs. | `Busy` |
//! | any freshness | A round finishes with a confirmation. | `Busy` |
//! | any freshness | A round is due, but peers agree and no rumour is active. | `Quiet` |
//!
//! Only in `Idle` is a ready node caught up or settled, and only there does it pass a barrier.

use core::mem;

use crate::{Instant, NodeId};

/// The progress of a fetch from a seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Idle,
    /// The node waits for the keys of one member, because all other peers may be new as well.
    Fetching {
        seed: NodeId,
    },
    /// The node has the seed's keys, and waits for its history.
    FetchingHistory {
        seed: NodeId,
    },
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
    pub(super) phase: Phase,
    freshness: Freshness,
    /// Whether the node was not ready when the last fetch began. Otherwise it only rejoins.
    pub(super) is_newcomer: bool,
    /// Whether this node's writes may have stamps below the cluster's hybrid clock, because it has received neither
    /// that clock nor the cluster's keys.
    needs_restamp: bool,
}

/// Queries.
impl SyncState {
    pub(super) const NEW: Self = Self {
        phase: Phase::Idle,
        freshness: Freshness::Stale,
        is_newcomer: false,
        needs_restamp: true,
    };

    pub(super) fn is_fetching(&self) -> bool {
        self.phase != Phase::Idle
    }

    /// Returns the seed whose confirmation this node waits for.
    pub(super) fn seed(&self) -> Option<NodeId> {
        let Phase::Fetching { seed } = self.phase else { return None };
        Some(seed)
    }

    /// Returns the seed whose confirmation or history this node waits for.
    pub(super) fn awaited_seed(&self) -> Option<NodeId> {
        let Phase::FetchingHistory { seed } = self.phase else { return self.seed() };
        Some(seed)
    }

    pub(super) fn is_stale(&self) -> bool {
        self.freshness == Freshness::Stale
    }

    pub(super) fn is_catching_up(&self) -> bool {
        self.is_stale() || self.seed().is_some()
    }

    /// Returns whether this node has its peers' keys, or had them recently.
    pub(super) fn is_caught_up(&self, now: Instant, do_digests_agree: bool) -> bool {
        let is_trusted = match self.freshness {
            Freshness::Stale => false,
            Freshness::Quiet => true,
            Freshness::Busy { trusted_until, .. } => now < trusted_until,
        };
        !self.is_fetching() && (is_trusted || do_digests_agree)
    }

    /// Returns whether this node is caught up, and its writes have reached a peer.
    pub(super) fn is_settled(&self, now: Instant, is_quiet: bool) -> bool {
        let is_delivered = matches!(self.freshness, Freshness::Busy { is_delivered: true, .. });
        self.is_caught_up(now, is_quiet) && (is_delivered || is_quiet)
    }
}

/// Transitions.
impl SyncState {
    /// Waits for the keys of a seed, if it has any. A ready node finishes an earlier fetch instead.
    pub(super) fn fetch_from(&mut self, seed: Option<NodeId>, is_newcomer: bool) {
        if is_newcomer || !self.is_fetching() {
            self.is_newcomer = is_newcomer;
            // Any earlier agreement or clock reading may have come from other newcomers.
            self.needs_restamp |= is_newcomer;
            self.phase = seed.map_or(Phase::Idle, |seed| Phase::Fetching { seed });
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
