//! A voter's decisions: which leases it has granted, to whom, and who is next.
//!
//! An item that asks for a lease passes these checks in turn. A renewal skips the first and the last.
//!
//! | Check | Decision if it fails | Needed for |
//! | --- | --- | --- |
//! | An `Enqueue` finds the lease free, and no waiter ahead. | `Queued` | Fairness |
//! | No other process has an unexpired grant. | `Refused` | Mutual exclusion |
//! | No later request of the same process has arrived. | `Refused` | Ignoring delayed releases |
//! | There is room for the grant, because none may be evicted early. | `Full` | Bounded memory |
//! | The term exceeds all that this voter may have granted. | `StaleTerm` | Fencing |
//!
//! A restarted voter relies on its wall clock to start above the fencing tokens that it has forgotten. A voter
//! therefore refuses an `Enqueue` whose token comes from a clock that is [far ahead](Timing::clock_tolerance) of its
//! own. This bound does not apply to a token that the voters have demanded, or at a voter without a wall clock.
//!
//! A free lease is offered to its first waiter, and [reserved](Timing::reservation) for it. An offer is not a grant: it
//! only makes the waiter ask.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use super::message::{Action, Decision, Item, NameHash, Request};
use super::queue::{Queues, Waiter};
use super::timing::{Timing, millis};
use super::{Clocks, Leases};
use crate::{Instant, NodeId};

/// The grants of one voter. It has no timer, because waiters ask again.
#[derive(Clone, Debug)]
pub(super) struct Grants {
    timing: Timing,
    /// The last grant of each lease. Expired grants stay until their space is needed.
    grants: BTreeMap<NameHash, Grant>,
    queues: Queues,
    /// When to evict the expired waiters.
    sweep_at: Instant,
    /// When all grants that this voter may have forgotten have expired. Their terms are below this wall clock.
    abstain_until: Clocks,
    /// An upper bound for the terms granted before this voter started, even if the clock has been set back since.
    start_term: u64,
    /// The greatest term of the evicted grants.
    evicted_term: u64,
    /// The offers to send, by member.
    pub(super) offers: BTreeMap<NodeId, Vec<Item>>,
}

#[derive(Clone, Copy, Debug)]
struct Grant {
    process: u64,
    /// The number of the last request of that process for this name.
    number: u64,
    /// The greatest term of this name, with and without this grant.
    term: u64,
    previous_term: u64,
    end: Instant,
    /// Whether the process has renewed the grant. Until then, it may lack a quorum and release the grant soon.
    is_renewed: bool,
}

impl Grants {
    pub(super) fn new(now: Clocks, timing: Timing) -> Self {
        let mut this = Self {
            timing,
            grants: BTreeMap::new(),
            queues: Queues::default(),
            sweep_at: now.monotonic,
            abstain_until: now,
            start_term: 0,
            evicted_term: 0,
            offers: BTreeMap::new(),
        };
        this.abstain(now);
        this.start_term = this.abstain_until.wall;
        this
    }

    /// Grants nothing for one duration, because the memory of this process may be out of date.
    pub(super) fn abstain(&mut self, now: Clocks) {
        let duration = self.timing.duration;
        let wall = now.wall.saturating_add(millis(duration).into());
        self.abstain_until = Clocks::new(now.monotonic + duration, wall);
    }

    pub(super) fn abstain_until(&self) -> Instant {
        self.abstain_until.monotonic
    }

    /// Decides on a request. Returns `None` if the candidate would hold a lease for longer than this voter keeps it.
    pub(super) fn decide(
        &mut self,
        now: Clocks,
        from: NodeId,
        request: &Request,
        items: &[Item],
    ) -> Option<Vec<Decision>> {
        if request.duration > millis(self.timing.duration) {
            return None;
        }
        if self.grants.len() + items.len() > Leases::MAX_GRANTS {
            self.evict_expired(now.monotonic);
        }
        if self.sweep_at <= now.monotonic {
            self.sweep_at = now.monotonic + self.timing.duration;
            self.queues.evict_expired(now.monotonic);
        }
        let decide = |&(name, action): &Item| {
            let decision = match action {
                Action::Renew { .. } => self.grant(now, request, name, action),
                Action::Enqueue { ticket, .. } => self
                    .enqueue(now.monotonic, from, request, name, ticket)
                    .unwrap_or_else(|| self.grant(now, request, name, action)),
                Action::Release | Action::Yield { .. } => {
                    self.release(now.monotonic, request, name, action)
                }
                // Only voters send offers, so the request is malformed.
                Action::Offer | Action::Reserved => return None,
            };
            self.offer(now.monotonic, name, from);
            Some(decision)
        };
        items.iter().map(decide).collect()
    }

    /// Lowers `start_term` if another member's request confirms the current wall clock. A start time that is later than
    /// now must then have been a wrong reading.
    pub(super) fn compare_clocks(&mut self, now: Clocks, items: &[Item]) {
        // Attempts follow the renewals in a request, and all take the same term from the clock, so one item will do.
        if let Some(&(_, Action::Enqueue { term, is_from_clock: true, .. })) = items.last()
            && term.abs_diff(now.wall) <= self.timing.clock_tolerance()
        {
            self.start_term = self.start_term.min(now.wall);
        }
    }

    /// Removes a member that has died or left from the queues. Its grants stay, because it may be alive.
    pub(super) fn on_member_departed(&mut self, now: Instant, member: NodeId) {
        for name in self.queues.remove_member(member) {
            self.offer(now, name, member);
        }
    }

    /// Queues a candidate. Returns the decision that it must wait, unless it is first and the lease is free.
    fn enqueue(
        &mut self,
        now: Instant,
        member: NodeId,
        request: &Request,
        name: NameHash,
        ticket: Option<u64>,
    ) -> Option<Decision> {
        let &Request { process, number, .. } = request;
        let ticket = ticket.unwrap_or_else(|| self.queues.next_ticket(now, name));
        let expiry = now + self.timing.waiter_grace();
        let waiter = Waiter { member, process, number, ticket, expiry, has_offer: false };
        let wait = self.wait_for_holder(now, name, process).or_else(|| {
            // The lease is free, but an earlier waiter has the first claim until its place expires.
            let first = self.queues.ahead_of(now, name, &waiter)?;
            Some(first.expiry.saturating_duration_since(now).min(self.timing.reservation()))
        });
        self.queues.insert(name, Waiter { expiry: expiry + wait.unwrap_or_default(), ..waiter });
        wait.map(|wait| Decision::Queued { wait: millis(wait), ticket })
    }

    /// Returns how long a process should wait, if another has the grant.
    fn wait_for_holder(&self, now: Instant, name: NameHash, process: u64) -> Option<Duration> {
        let grant = self.grants.get(&name).filter(|it| it.process != process && now < it.end)?;
        let left = grant.end.saturating_duration_since(now);
        Some(if grant.is_renewed { left } else { left.min(self.timing.split_vote_wait()) })
    }

    /// Grants or extends a lease, unless that is unsafe. The queue plays no part here.
    fn grant(
        &mut self,
        now: Clocks,
        request: &Request,
        name: NameHash,
        action: Action,
    ) -> Decision {
        let &Request { process, number, .. } = request;
        let last = self.grants.get(&name);
        if let Some(wait) = self.wait_for_holder(now.monotonic, name, process) {
            return Decision::Refused { wait: millis(wait) };
        }
        match last {
            // A later request has overtaken this one. Granting it would lower the grant's number, and a delayed release
            // could then end a grant that the candidate relies on.
            Some(last) if last.process == process && number < last.number => {
                return Decision::Refused { wait: 0 };
            }
            None if self.grants.len() >= Leases::MAX_GRANTS => return Decision::Full,
            _ => {}
        }
        // Without a grant, the lease's last term may have been evicted.
        let previous_term = last.map_or(self.evicted_term, |last| last.term);
        // The wall clock is behind the end of the abstention only if it was corrected since.
        let greatest =
            previous_term.max(self.start_term).max(self.abstain_until.wall.min(now.wall));
        if !self.accepts_term(now, action, greatest) {
            return Decision::StaleTerm { greatest };
        }
        let grant = Grant {
            process,
            number,
            // A renewal's term may be below one that this voter granted to a candidate without a quorum.
            term: action.term().unwrap_or(0).max(previous_term),
            previous_term,
            end: now.monotonic + self.timing.duration,
            is_renewed: matches!(action, Action::Renew { .. }),
        };
        self.grants.insert(name, grant);
        Decision::Granted
    }

    fn accepts_term(&self, now: Clocks, action: Action, greatest: u64) -> bool {
        match action {
            // A holder keeps its term, even with a voter that has restarted since.
            Action::Renew { .. } => true,
            // A term from a clock that is ahead would outlive the clock's correction, and later terms would fall once
            // the voters restart. A voter without a wall clock, which reads 0, cannot tell.
            Action::Enqueue { term, is_from_clock: true, .. } if now.wall > 0 => {
                let lead = term.saturating_sub(now.wall);
                term > greatest && lead <= self.timing.clock_tolerance()
            }
            _ => action.term() > Some(greatest),
        }
    }

    /// Ends a grant, unless it was made for a later request, which the candidate may rely on.
    fn release(
        &mut self,
        now: Instant,
        request: &Request,
        name: NameHash,
        action: Action,
    ) -> Decision {
        if action == Action::Release {
            self.queues.withdraw(now, name, request);
        }
        if let Some(grant) = self.grants.get_mut(&name)
            && grant.process == request.process
            && grant.number < request.number
        {
            // The grant missed the quorum, so nobody has used its term, which may come from a wrong clock.
            if action == (Action::Yield { number: grant.number }) {
                grant.term = grant.previous_term;
            }
            // The entry stays, with its term, and with a number that rejects the process's delayed requests.
            grant.number = request.number;
            grant.end = now;
        }
        Decision::Released
    }

    /// Offers a free lease to its first waiter. An offer to the `requester` would make it ask and yield in a loop while
    /// the other voters refuse.
    fn offer(&mut self, now: Instant, name: NameHash, requester: NodeId) {
        if self.grants.get(&name).is_none_or(|grant| grant.end <= now)
            && let Some(first) = self.queues.first_mut(now, name)
            && !first.has_offer
            && first.member != requester
        {
            first.has_offer = true;
            first.expiry = now + self.timing.reservation();
            self.offers.entry(first.member).or_default().push((name, Action::Offer));
        }
    }

    /// Frees the space of expired grants. One term stands in for all of theirs, so that no lease's term can fall.
    fn evict_expired(&mut self, now: Instant) {
        self.grants.retain(|_, grant| {
            if grant.end <= now {
                self.evicted_term = self.evicted_term.max(grant.term);
            }
            now < grant.end
        });
    }
}
