//! Whether a node has joined, has converged and votes, and the callers that wait for that.

use std::collections::BTreeMap;

use gossip_core::{Barrier, Instant};

use crate::Node;
use crate::error::{NotReady, NotReadyCause};
use crate::trace::Entry;

/// The progress of a node in finding its cluster.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum JoinProgress {
    /// It has no live peer, and no seed but itself.
    Standalone,
    /// It has no live peer, and looks for one.
    Searching,
    /// It has no live peer, and a join of the application is in progress.
    Joining,
    /// It has a live peer, and still resolves the name of a seed or tries the backends of a load balancer.
    Resolving,
    Joined,
    /// It is leaving or has stopped.
    Stopped,
}

/// Whether readiness waits for a voter to vote.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Vote {
    #[default]
    NotAwaited,
    /// The voter abstains until this time, or until a seat conflict ends.
    Awaited(Option<Instant>),
    /// The node has been ready in a cluster, and stays ready if it abstains again.
    Waived,
}

struct Waiter {
    deadline: Instant,
    /// Set once the members have converged: an earlier barrier could be passed among newcomers that lack the keys.
    barrier: Option<Barrier>,
    /// Whether the wait has succeeded apart from the vote.
    has_succeeded: bool,
}

/// What the log has said about a node that is not ready.
#[derive(Default)]
pub(super) struct CauseLog {
    /// When to log the cause, unless the node is ready by then.
    pub(super) due: Option<Instant>,
    pub(super) last: Option<NotReadyCause>,
    /// Whether the node has been unready for longer than a join takes.
    pub(super) is_overdue: bool,
}

/// The readiness of a node, and its waiters by ticket.
#[derive(Default)]
pub(crate) struct Readiness {
    /// Stays set through changes of members and keys, so that a readiness probe does not flap.
    has_converged: bool,
    /// Whether the node has been part of a cluster, so that it stays ready without a peer.
    has_had_peer: bool,
    vote: Vote,
    waiters: BTreeMap<u64, Waiter>,
    outcomes: BTreeMap<u64, Result<(), NotReady>>,
    next: u64,
    has_failed: bool,
}

impl Readiness {
    pub(crate) fn is_ready(&self) -> bool {
        self.has_converged && !self.awaits_vote()
    }

    pub(super) fn has_converged(&self) -> bool {
        self.has_converged
    }

    pub(super) fn has_had_peer(&self) -> bool {
        self.has_had_peer
    }

    pub(crate) fn only_awaits_vote(&self) -> bool {
        self.has_converged && self.awaits_vote()
    }

    fn awaits_vote(&self) -> bool {
        matches!(self.vote, Vote::Awaited(_))
    }

    /// Returns whether [`set_vote`](Self::set_vote) must still be called.
    pub(crate) fn follows_vote(&self) -> bool {
        self.vote != Vote::Waived
    }

    pub(crate) fn set_vote(&mut self, is_awaited: bool, due: Option<Instant>) {
        self.vote = if is_awaited { Vote::Awaited(due) } else { Vote::NotAwaited };
    }

    /// Adds a waiter, and returns its ticket.
    pub(crate) fn begin(&mut self, deadline: Instant) -> u64 {
        self.next += 1;
        self.waiters.insert(self.next, Waiter { deadline, barrier: None, has_succeeded: false });
        self.next
    }

    /// Returns when the next waiter times out, or the node begins to vote.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let vote = if let Vote::Awaited(due) = self.vote { due } else { None };
        self.waiters.values().map(|waiter| waiter.deadline).chain(vote).min()
    }

    /// Updates the readiness after an input. Returns whether it set a barrier, which gives the node something to send.
    pub(crate) fn advance(
        &mut self,
        now: Instant,
        node: &mut Node,
        progress: JoinProgress,
        log: &mut Vec<Entry>,
    ) -> bool {
        self.has_had_peer |= node.live_peer_count() > 0;
        self.has_converged = match progress {
            JoinProgress::Standalone => true,
            JoinProgress::Stopped => false,
            JoinProgress::Searching | JoinProgress::Joining => {
                self.has_converged && self.has_had_peer
            }
            JoinProgress::Resolving => self.has_converged,
            JoinProgress::Joined => {
                self.has_converged || (node.is_settled() && node.keys().is_caught_up())
            }
        };
        let awaits_vote = self.awaits_vote();
        let mut new_barrier = None;
        self.waiters.retain(|&ticket, waiter| {
            if progress != JoinProgress::Joined {
                waiter.barrier = None;
            } else if waiter.barrier.is_none() && node.is_settled() {
                waiter.barrier = Some(*new_barrier.get_or_insert_with(|| node.keys_barrier(now)));
            }
            let outcome = waiter.outcome(node, progress, self.has_converged);
            waiter.has_succeeded = outcome.is_ok();
            self.has_converged |= outcome.is_ok();
            let is_final = (outcome.is_ok() && !awaits_vote) || outcome == Err(NotReady::Stopped);
            if !is_final && now < waiter.deadline {
                return true;
            }
            if outcome.is_ok() && awaits_vote {
                self.vote = Vote::Waived;
                log.push(Entry::ReadyWithoutVote);
            }
            self.has_failed |= outcome.is_err();
            self.outcomes.insert(ticket, outcome);
            false
        });
        if self.is_ready() && self.has_had_peer {
            self.vote = Vote::Waived;
        }
        new_barrier.is_some()
    }

    /// Returns whether a wait has failed since the last call.
    pub(super) fn take_failure(&mut self) -> bool {
        std::mem::take(&mut self.has_failed)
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
    fn outcome(
        &self,
        node: &Node,
        progress: JoinProgress,
        has_converged: bool,
    ) -> Result<(), NotReady> {
        match (progress, self.barrier) {
            (JoinProgress::Standalone, _) => Ok(()),
            (JoinProgress::Stopped, _) => Err(NotReady::Stopped),
            _ if self.has_succeeded => Ok(()),
            (JoinProgress::Searching, _) if has_converged => Ok(()),
            (JoinProgress::Searching | JoinProgress::Joining, _) => Err(NotReady::NoMember),
            (_, None) => Err(NotReady::MembersNotConverged),
            (_, Some(barrier)) if has_exchanged_keys(node, barrier) => Ok(()),
            _ if node.keys().joining_seed().is_some() => Err(NotReady::MembersNotConverged),
            (_, Some(_)) => Err(NotReady::KeysNotConverged),
        }
    }
}

/// Returns whether a barrier has passed. Readiness needs no copy of this node's writes, so it ignores dead members.
fn has_exchanged_keys(node: &Node, barrier: Barrier) -> bool {
    let own = node.local().id();
    let has_live_replica = || node.live_members().any(|it| it.id() != own && it.has_keys());
    node.keys().has_passed(barrier) || (!has_live_replica() && node.keys().is_caught_up())
}
