//! A round: one request to all voters, and their responses so far.
//!
//! A request covers several leases, and each has a [`Tally`]. The tally succeeds once a quorum has granted. It also
//! notes a [`Condition`] for each voter that has decided, from which a failed attempt derives its [`Retry`] and its
//! ticket. Each is the least value that satisfies some quorum, so a minority delays the retry or raises the term only
//! if the other voters that have decided are no quorum.

use alloc::vec::Vec;
use core::time::Duration;

use super::message::{self, Action, Decision, NameHash, Reply};
use super::queue::FIRST_TICKET;
use super::seat::Votes;
use super::{Clocks, Seat};
use crate::{Instant, QueryId};

#[derive(Clone, Debug)]
pub(super) struct Round {
    /// `None` if the node has refused the query.
    pub(super) query: Option<QueryId>,
    /// The number of the request.
    pub(super) number: u64,
    /// When the request was sent. A tenure counts from then, because every grant begins later.
    pub(super) sent_at: Clocks,
    /// Whether it only renews leases whose last renewal has not succeeded in time. It then has a longer timeout.
    pub(super) is_overdue: bool,
    /// Number of voters that the request was sent to.
    pub(super) targets: usize,
    /// The voters that have replied, whatever they decided.
    pub(super) answered: Votes,
    /// The time until a quorum had answered.
    pub(super) rtt: Option<Duration>,
    /// When the open attempts fail without waiting for the remaining voters.
    pub(super) give_up_at: Option<Instant>,
    /// One for each item of the request.
    pub(super) tallies: Vec<Tally>,
}

/// The decisions on one lease.
#[derive(Clone, Debug)]
pub(super) struct Tally {
    pub(super) name: NameHash,
    pub(super) action: Action,
    /// Whether further decisions do not count: a majority has granted, the attempt has failed, or a later request
    /// releases the grants.
    pub(super) is_closed: bool,
    pub(super) granted: Votes,
    /// The voters that have granted or refused.
    pub(super) decided: Votes,
    /// What each of them needs to grant the next attempt.
    conditions: Vec<Condition>,
}

/// What one voter needs to grant the next attempt.
#[derive(Clone, Copy, Debug)]
struct Condition {
    /// When the lease may become free, or `None` if it is free now.
    free_at: Option<Instant>,
    /// The least acceptable term, if the voter has refused the proposed one.
    term: Option<u64>,
    /// The place that the voter proposes, which is the first if it has not queued the candidate.
    ticket: u64,
    seat: Seat,
}

/// When and with which term a quorum may grant the next attempt.
#[derive(Clone, Copy, Debug)]
pub(super) struct Retry {
    pub(super) at: Instant,
    pub(super) term: Option<u64>,
    /// Whether a whole quorum has refused the term.
    pub(super) is_stale_at_quorum: bool,
}

impl Tally {
    pub(super) fn new(name: NameHash, action: Action) -> Self {
        Self {
            name,
            action,
            // A release or a yield needs no quorum.
            is_closed: action.term().is_none(),
            granted: Votes::default(),
            decided: Votes::default(),
            conditions: Vec::new(),
        }
    }

    /// Returns what the next attempt needs, or `None` if no quorum has decided.
    pub(super) fn retry(&self, now: Instant) -> Option<Retry> {
        Some(Retry {
            at: self.least_for_quorum(|it| it.free_at)?.unwrap_or(now),
            term: self.least_for_quorum(|it| it.term)?,
            is_stale_at_quorum: self.has_quorum_with(|it| it.term.is_some()),
        })
    }

    /// Returns the least ticket that satisfies a quorum, or else the greatest proposal.
    ///
    /// A voter that got the request late has queued later candidates ahead of this one, and must not move it behind
    /// them.
    pub(super) fn ticket(&self) -> Option<u64> {
        let greatest = self.conditions.iter().map(|it| it.ticket).max();
        self.least_for_quorum(|it| it.ticket).or(greatest)
    }

    /// Returns the least value that meets the demands of a quorum.
    fn least_for_quorum<T: Ord>(&self, demand: fn(&Condition) -> T) -> Option<T> {
        let values = self.conditions.iter().map(demand);
        values.filter(|value| self.has_quorum_with(|it| demand(it) <= *value)).min()
    }

    fn has_quorum_with(&self, includes: impl Fn(&Condition) -> bool) -> bool {
        let mut votes = Votes::default();
        for condition in self.conditions.iter().filter(|it| includes(it)) {
            votes.insert(condition.seat);
        }
        votes.is_quorum()
    }

    /// Returns whether this is an attempt to acquire the lease that has neither succeeded nor failed.
    pub(super) fn is_open_attempt(&self) -> bool {
        !self.is_closed && matches!(self.action, Action::Enqueue { .. })
    }
}

impl Round {
    /// Closes the open attempts. Returns the round as it was before, from which the caller plans their retries.
    pub(super) fn give_up(&mut self) -> Self {
        let before = self.clone();
        self.give_up_at = None;
        for tally in &mut self.tallies {
            tally.is_closed |= tally.is_open_attempt();
        }
        before
    }

    /// Tallies a voter's response. Retry delays are capped at `max_wait`.
    pub(super) fn record_reply(&mut self, now: Instant, answer: &[u8], max_wait: Duration) {
        let Some((Reply { ordinal, count }, decisions)) = message::decode(answer) else {
            return;
        };
        let Ok(seat) = Seat::new(ordinal.into(), count.into()) else { return };
        self.answered.insert(seat);
        if self.answered.is_quorum() {
            self.rtt.get_or_insert(now.saturating_duration_since(self.sent_at.monotonic));
        }
        let after = |wait: u32| Some(now + Duration::from_millis(wait.into()).min(max_wait));
        for (tally, decision) in self.tallies.iter_mut().zip(decisions) {
            let mut condition = Condition { free_at: None, term: None, ticket: FIRST_TICKET, seat };
            match decision {
                Decision::Granted => tally.granted.insert(seat),
                Decision::Refused { wait } => condition.free_at = after(wait),
                Decision::Queued { wait, ticket } => {
                    condition.free_at = after(wait);
                    condition.ticket = ticket;
                }
                Decision::StaleTerm { greatest } => {
                    condition.term = Some(greatest.saturating_add(1));
                }
                // A full voter names no condition under which it would grant, so it counts as missing.
                Decision::Full | Decision::Released => continue,
            }
            tally.decided.insert(seat);
            tally.conditions.push(condition);
        }
    }
}
