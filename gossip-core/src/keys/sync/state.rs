//! The state machine that decides whether a node has the cluster's keys. Readiness and barriers derive from it.
//!
//! A node has the cluster's keys once an *established* member, which has them, has confirmed, and that member's history
//! has arrived. Until then it is a *newcomer*.
//!
//! A state is a [`Phase`], which follows the join, and a [`Freshness`], which follows the comparisons with peers. The
//! two advance concurrently, because a newcomer compares with random peers while it waits for its seed. A node starts
//! as `New` and `Stale`.
//!
//! | From | Event | To |
//! | --- | --- | --- |
//! | `New` | A seed is still joining, or a peer arrives before any welcome. | `FindingSeed` |
//! | `New`, `Joined` | A seed lacks the key-value protocol. | `FindingSeed` |
//! | `New`, `FindingSeed`, `Joined` | An established member reports that the cluster has keys. | `Fetching` |
//! | `New`, `FindingSeed` | An established member reports that it has none. | `Joined` |
//! | `FindingSeed` | The [search](super::seed) finds only newcomers. | `Fetching` if one had keys, else `Joined` |
//! | `Fetching` | The seed confirms. | `FetchingHistory` for a newcomer whose seed can send one, else `Joined` |
//! | `FetchingHistory` | The history has arrived, or exceeds this node's limits. | `Joined` |
//! | `Fetching`, `FetchingHistory` | The seed departs, restarts or keeps failing. | `FindingSeed` if it is the `source`, else `Joined` |
//! | any freshness | A seed is accepted, or a dead member returns. | `Stale` |
//! | `Stale` | Three peers in a row have equal keys. | `Quiet` |
//! | `Quiet` | A key changes, or a peer differs. | `Busy` |
//! | any freshness | A round finishes with a confirmation. | `Busy` |
//! | any freshness | A round is due, but peers agree and no rumour is active. | `Quiet` |
//!
//! Only in `New` and `Joined` is a node caught up or settled, and only there does it pass a barrier.

use alloc::boxed::Box;
use core::mem;

use super::search::SeedSearch;
use crate::id::ShortId;
use crate::{Instant, NodeId};

/// The progress of a join.
#[derive(Clone, Debug)]
pub(super) enum Phase {
    /// No seed has admitted the node. The first node of a cluster stays here.
    New,
    /// The node looks for an established member.
    FindingSeed(Box<SeedSearch>),
    /// The node waits for the keys of the member that admitted it, because all other peers may be new as well.
    Fetching { seed: NodeId },
    /// The node has the seed's keys, and waits for its history.
    FetchingHistory { seed: NodeId },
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
    pub(super) phase: Phase,
    freshness: Freshness,
    /// Whether the node had never had the cluster's keys when it began to join. Otherwise it only rejoins.
    pub(super) is_newcomer: bool,
    /// The established member whose keys this newcomer is known to lack. It may have departed since.
    pub(super) source: Option<ShortId>,
    /// Whether this node's writes may have stamps below the cluster's hybrid clock, because it has received neither
    /// that clock nor the cluster's keys.
    needs_restamp: bool,
}

/// Queries.
impl SyncState {
    pub(super) const NEW: Self = Self {
        phase: Phase::New,
        freshness: Freshness::Stale,
        is_newcomer: false,
        source: None,
        needs_restamp: true,
    };

    /// Returns whether this node is searching for a seed, or waiting for its keys or history.
    pub(super) fn is_joining(&self) -> bool {
        !matches!(self.phase, Phase::New | Phase::Joined)
    }

    /// Returns whether the keys of this node may be only its own early writes.
    pub(super) fn may_lack_keys(&self) -> bool {
        self.is_newcomer || self.needs_restamp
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

    pub(super) fn search(&self) -> Option<&SeedSearch> {
        let Phase::FindingSeed(search) = &self.phase else { return None };
        Some(search)
    }

    pub(super) fn is_stale(&self) -> bool {
        self.freshness == Freshness::Stale
    }

    pub(super) fn is_catching_up(&self) -> bool {
        self.is_stale() || self.search().is_some() || self.seed().is_some()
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
    /// Starts a search, unless the node is already joining.
    pub(super) fn begin_search(&mut self, search: SeedSearch) {
        if !self.is_joining() {
            self.is_newcomer = self.may_lack_keys();
            self.phase = Phase::FindingSeed(Box::new(search));
        }
    }

    /// Ends the search, if there is one, and waits for the keys of a seed. `source` is its short id if it is
    /// established. An earlier seed stays, unless only the new one is established.
    pub(super) fn fetch_from(&mut self, seed: NodeId, source: Option<ShortId>) {
        self.is_newcomer = self.may_lack_keys();
        let source = source.filter(|_| self.is_newcomer);
        if self.awaited_seed().is_some() && (self.source.is_some() || source.is_none()) {
            return;
        }
        // Any earlier agreement or clock reading may have come from other newcomers.
        self.needs_restamp = self.is_newcomer;
        self.source = source;
        self.phase = Phase::Fetching { seed };
    }

    /// Stops waiting for any seed. A node that no established member has confirmed stays a newcomer for now, because
    /// one of its other seeds may yet turn out to be established.
    pub(super) fn finish_join(&mut self) {
        self.is_newcomer &= self.source.take().is_none();
        self.phase = Phase::Joined;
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
