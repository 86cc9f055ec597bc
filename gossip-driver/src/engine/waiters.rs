//! The callers that wait until a node is ready, has passed a barrier, and votes.

use std::collections::BTreeMap;

use gossip_core::{Barrier, Instant, Readiness};

use crate::Node;
use crate::error::{NotReady, NotReadyCause};
use crate::trace::Entry;

/// What the log has said about a node that is not ready.
#[derive(Default)]
pub(super) struct CauseLog {
    /// When to log the cause, unless the node is ready by then.
    pub(super) due: Option<Instant>,
    pub(super) last: Option<NotReadyCause>,
    /// Whether the node has been unready for longer than a join takes.
    pub(super) is_overdue: bool,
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
    /// Set once the core is ready: an earlier barrier could be passed among newcomers that lack the keys.
    barrier: Option<Barrier>,
    /// Whether the wait has succeeded apart from the vote.
    has_succeeded: bool,
}

/// The waiters by ticket.
#[derive(Default)]
pub(crate) struct Waiters {
    has_had_peer: bool,
    vote: Vote,
    waiters: BTreeMap<u64, Waiter>,
    outcomes: BTreeMap<u64, Result<(), NotReady>>,
    next: u64,
    has_failed: bool,
}

impl Waiters {
    pub(super) fn has_had_peer(&self) -> bool {
        self.has_had_peer
    }

    pub(super) fn awaits_vote(&self) -> bool {
        matches!(self.vote, Vote::Awaited(_))
    }

    /// Returns whether [`set_vote`](Self::set_vote) must still be called.
    pub(super) fn follows_vote(&self) -> bool {
        self.vote != Vote::Waived
    }

    pub(super) fn set_vote(&mut self, is_awaited: bool, due: Option<Instant>) {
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

    /// Updates the waiters after an input. Returns whether it set a barrier, which gives the node something to send.
    ///
    /// `is_joining` is whether a join of the application is in progress.
    pub(super) fn advance(
        &mut self,
        now: Instant,
        node: &mut Node,
        is_running: bool,
        is_joining: bool,
        log: &mut Vec<Entry>,
    ) -> bool {
        let has_peer = node.live_peer_count() > 0;
        let is_ready = node.readiness() == Readiness::Ready;
        self.has_had_peer |= has_peer;
        let awaits_vote = self.awaits_vote();
        let mut new_barrier = None;
        self.waiters.retain(|&ticket, waiter| {
            if !(is_running && is_ready && has_peer) {
                waiter.barrier = None;
            } else if waiter.barrier.is_none() {
                waiter.barrier = Some(*new_barrier.get_or_insert_with(|| node.keys_barrier(now)));
            }
            let outcome =
                if is_running { waiter.outcome(node, is_joining) } else { Err(NotReady::Stopped) };
            waiter.has_succeeded = outcome.is_ok();
            let is_final = (outcome.is_ok() && !awaits_vote) || !is_running;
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
        if is_ready && self.has_had_peer && !self.awaits_vote() {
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
    fn outcome(&self, node: &Node, is_joining: bool) -> Result<(), NotReady> {
        match (node.readiness(), self.barrier) {
            (Readiness::Ready, _) if self.has_succeeded => Ok(()),
            (Readiness::Ready, None) if !is_joining => Ok(()),
            (Readiness::Ready, Some(barrier)) if has_exchanged_keys(node, barrier) => Ok(()),
            _ if node.live_peer_count() == 0 => Err(NotReady::NoMember),
            (Readiness::Searching(_), _) => Err(NotReady::MembersNotConverged),
            _ => Err(NotReady::KeysNotConverged),
        }
    }
}

/// Returns whether a barrier has passed. Readiness needs no copy of this node's writes, so it ignores dead members.
fn has_exchanged_keys(node: &Node, barrier: Barrier) -> bool {
    let own = node.local().id();
    let has_live_replica = || node.live_members().any(|it| it.id() != own && it.has_keys());
    node.keys().has_passed(barrier) || (!has_live_replica() && node.keys().is_caught_up())
}
