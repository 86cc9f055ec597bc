//! Whether a node has joined and converged, and the callers that wait for that.

use std::collections::BTreeMap;

use gossip_core::{Barrier, Instant};

use crate::{Node, NotReady};

/// The progress of a node in finding its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum JoinProgress {
    /// It has no live peer, and no seed but itself.
    Standalone,
    /// It has no live peer, and looks for one.
    Searching,
    /// It has no live peer, and a join of the application is in progress.
    Joining,
    /// It has a live peer, and still resolves the name of a seed.
    Resolving,
    Joined,
    /// It is leaving or has stopped.
    Stopped,
}

#[derive(Debug)]
struct Waiter {
    deadline: Instant,
    /// Set once the members have converged: an earlier barrier could be passed among newcomers that lack the keys.
    barrier: Option<Barrier>,
}

/// The readiness of a node, and its waiters by ticket.
#[derive(Debug, Default)]
pub(crate) struct Readiness {
    /// Stays set through changes of members and keys, so that a readiness probe does not flap.
    is_ready: bool,
    /// Whether the node has been part of a cluster, so that it stays ready without a peer.
    has_had_peer: bool,
    waiters: BTreeMap<u64, Waiter>,
    outcomes: BTreeMap<u64, Result<(), NotReady>>,
    next: u64,
}

impl Readiness {
    pub(crate) fn is_ready(&self) -> bool {
        self.is_ready
    }

    /// Adds a waiter, and returns its ticket.
    pub(crate) fn begin(&mut self, deadline: Instant) -> u64 {
        self.next += 1;
        self.waiters.insert(self.next, Waiter { deadline, barrier: None });
        self.next
    }

    /// Returns when the next waiter times out.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.waiters.values().map(|waiter| waiter.deadline).min()
    }

    /// Follows the node after an input. Returns whether it has set a barrier, so the node has something to send.
    pub(crate) fn advance(
        &mut self,
        now: Instant,
        node: &mut Node,
        progress: JoinProgress,
    ) -> bool {
        self.has_had_peer |= node.live_peer_count() > 0;
        self.is_ready = match progress {
            JoinProgress::Standalone => true,
            JoinProgress::Stopped => false,
            JoinProgress::Searching | JoinProgress::Joining => self.is_ready && self.has_had_peer,
            JoinProgress::Resolving => self.is_ready,
            JoinProgress::Joined => {
                self.is_ready || (node.is_settled() && node.keys().is_caught_up())
            }
        };
        let mut new_barrier = None;
        self.waiters.retain(|&ticket, waiter| {
            if progress != JoinProgress::Joined {
                waiter.barrier = None;
            } else if waiter.barrier.is_none() && node.is_settled() {
                waiter.barrier = Some(*new_barrier.get_or_insert_with(|| node.keys_barrier(now)));
            }
            let outcome = waiter.outcome(node, progress, self.is_ready);
            let is_over =
                matches!(outcome, Ok(()) | Err(NotReady::Stopped)) || waiter.deadline <= now;
            if is_over {
                self.is_ready |= outcome.is_ok();
                self.outcomes.insert(ticket, outcome);
            }
            !is_over
        });
        new_barrier.is_some()
    }

    /// Takes the outcome of a waiter, once it has one.
    pub(crate) fn take(&mut self, ticket: u64) -> Option<Result<(), NotReady>> {
        self.outcomes.remove(&ticket)
    }

    /// Drops a waiter after its caller has stopped waiting.
    pub(crate) fn forget(&mut self, ticket: u64) {
        self.waiters.remove(&ticket);
        self.outcomes.remove(&ticket);
    }
}

impl Waiter {
    /// Returns the outcome if the wait ended now.
    fn outcome(&self, node: &Node, progress: JoinProgress, is_ready: bool) -> Result<(), NotReady> {
        match (progress, self.barrier) {
            (JoinProgress::Standalone, _) => Ok(()),
            (JoinProgress::Stopped, _) => Err(NotReady::Stopped),
            (JoinProgress::Searching, _) if is_ready => Ok(()),
            (JoinProgress::Searching | JoinProgress::Joining, _) => Err(NotReady::NoMember),
            (_, None) => Err(NotReady::MembersNotConverged),
            (_, Some(barrier)) if node.keys().has_passed(barrier) => Ok(()),
            (_, Some(_)) => Err(NotReady::KeysNotConverged),
        }
    }
}
