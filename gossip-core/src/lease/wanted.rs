//! A lease that this node wants or holds, and when to ask for it next.
//!
//! | State | `tenure` | `request_at` | Ends with |
//! | --- | --- | --- | --- |
//! | Waiting | `None` | The next attempt | [`Wanted::attempt`] |
//! | Attempting | `None` | `None` | [`Wanted::hold`], [`Wanted::on_refused`] or [`Wanted::on_no_quorum`] |
//! | Holding | `Some` | The next renewal | [`Wanted::lose`], which returns to waiting |
//!
//! A refused candidate waits until the refusals show that a quorum may grant, plus a jitter. The removal of the
//! holder's key ends the wait early, and so does an offer if the candidate has a ticket. The retries without an offer
//! let the voters skip a waiter that has crashed.

use alloc::boxed::Box;
use alloc::string::ToString;
use core::mem;
use core::time::Duration;

use super::message::Action;
use super::round::{Retry, Tally};
use super::timing::Timing;
use super::{Clocks, Context, LeaseEvent, Tenure, directory};
use crate::util::log::debug;
use crate::{Address, Instant, NodeId};

#[derive(Clone, Debug)]
pub(super) struct Wanted {
    pub(super) name: Box<str>,
    pub(super) tenure: Option<Tenure>,
    /// When to send the next request, never after the end of the tenure. `None` while an attempt to acquire is open.
    pub(super) request_at: Option<Instant>,
    /// When to warn unless a quorum decides before. `None` after the warning.
    pub(super) warn_at: Option<Instant>,
    /// The place in the voters' queues.
    ticket: Option<u64>,
    /// The term for the next attempt, if the voters have refused the wall clock's.
    next_term: Option<u64>,
    /// When a minority of the voters first demanded a term from the future.
    future_term_since: Option<Instant>,
    /// The member that has last announced the lease while this node was queued, until its key disappears.
    pub(super) holder: Option<NodeId>,
    /// When to retry regardless of the voters' delays, because a holder has given up the lease since the last request.
    vacancy_retry_at: Option<Instant>,
    /// Whether a voter has offered the lease since the last request.
    has_offer: bool,
    /// Whether the last attempt has missed the quorum.
    has_missed_quorum: bool,
}

impl Wanted {
    pub(super) fn new(now: Instant, name: &str, warn_at: Instant) -> Self {
        Self {
            name: name.into(),
            tenure: None,
            request_at: Some(now),
            warn_at: Some(warn_at),
            ticket: None,
            next_term: None,
            future_term_since: None,
            holder: None,
            vacancy_retry_at: None,
            has_offer: false,
            has_missed_quorum: false,
        }
    }

    pub(super) fn next_request(&self) -> Option<Instant> {
        let planned = self.request_at?;
        Some(self.vacancy_retry_at.map_or(planned, |at| at.min(planned)))
    }

    pub(super) fn is_due(&self, now: Instant) -> bool {
        self.next_request().is_some_and(|at| at <= now)
    }

    /// Handles the start of another member's tenure.
    pub(super) fn on_announced(&mut self, holder: NodeId) {
        // A waiter with a ticket can expect an offer, so a handover need not make it ask again. Without a ticket, no
        // offer may come, and a candidate gets its turn only by asking.
        self.holder = self.ticket.map(|_| holder);
        if self.ticket.is_some() {
            self.vacancy_retry_at = None;
        }
    }

    /// Handles the end of another member's tenure.
    pub(super) fn on_vacated(&mut self, request_at: Instant) {
        self.holder = None;
        self.vacancy_retry_at =
            Some(self.vacancy_retry_at.map_or(request_at, |at| at.min(request_at)));
    }

    pub(super) fn on_offer(&mut self, now: Instant) {
        self.has_offer = true;
        // Candidates without a quorum would take turns at the remaining voters in a busy loop.
        if self.ticket.is_some() {
            self.request_by(now);
        }
    }

    /// Brings the next attempt forward, unless one is open.
    fn request_by(&mut self, deadline: Instant) {
        self.request_at = self.request_at.map(|planned| planned.min(deadline));
    }

    /// Begins an attempt to acquire the lease.
    pub(super) fn attempt(&mut self, clock_term: u64) -> Action {
        self.request_at = None;
        self.vacancy_retry_at = None;
        self.has_offer = false;
        let is_from_clock = self.next_term.is_none();
        let term = self.next_term.take().unwrap_or(clock_term);
        Action::Enqueue { term, is_from_clock, ticket: self.ticket }
    }

    /// Drops a term from the future that only a minority demands, until the other voters have had time to restart.
    pub(super) fn defer_future_term(&mut self, now: Clocks, timing: Timing, retry: &mut Retry) {
        let is_future = retry.term > Some(now.wall.saturating_add(timing.clock_tolerance()));
        let has_wall_clock = now.wall > 0;
        // If a whole quorum demands more, waiting for the other voters cannot help.
        if !is_future || !has_wall_clock || retry.is_stale_at_quorum {
            return;
        }
        let since = *self.future_term_since.get_or_insert(now.monotonic);
        if now.monotonic < since + timing.future_term_delay() {
            retry.term = None;
            retry.at = retry.at.max(now.monotonic + timing.retry_backoff());
        }
    }

    /// Plans the next attempt after a quorum has decided against this one.
    pub(super) fn on_refused(
        &mut self,
        now: Instant,
        tally: &Tally,
        retry: Retry,
        jitter: Duration,
    ) {
        self.has_missed_quorum = false;
        self.next_term = retry.term;
        self.request_at = Some(retry.at.max(now) + jitter);
        let Action::Enqueue { is_from_clock, ticket, .. } = tally.action else { return };
        // A ticket is chosen once, so that the candidate keeps its place.
        self.ticket = ticket.or(tally.ticket());
        // The voters disagree on the order until they have seen the ticket.
        let is_split = ticket.is_none() && tally.granted.len() > 0;
        // The voters have named a term that they accept. If that one is stale too, the next retry waits.
        let has_better_term = is_from_clock && retry.term.is_some();
        if self.has_offer || is_split || has_better_term {
            self.request_by(now);
        }
    }

    /// Plans the next attempt after no quorum has decided.
    ///
    /// One miss is normal when the next voter of a rolling restart stops. After another, the candidate goes to the back
    /// of the queues, because it would block the voters that it reaches.
    pub(super) fn on_no_quorum(&mut self, now: Instant, tally: &Tally, backoff: Duration) {
        self.request_at = Some(now + backoff);
        if mem::replace(&mut self.has_missed_quorum, true) {
            self.ticket = None;
        } else if let Action::Enqueue { ticket, .. } = tally.action
            && let Some(proposed) = tally.ticket()
        {
            self.ticket = ticket.or(Some(proposed));
            self.request_by(now);
        }
    }

    /// Begins or extends the tenure.
    pub(super) fn hold<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        tenure: Tenure,
        renew_at: Instant,
    ) {
        // The answers to a later renewal came first.
        if self.tenure.is_some_and(|held| held.end() >= tenure.end()) {
            return;
        }
        let term = tenure.term();
        // The key quota may have refused the announcement, so each renewal checks it.
        if self.tenure.is_none() || !directory::is_announced(cx.node, &self.name) {
            directory::announce_holder(cx.node, cx.now.monotonic, &self.name, Some(term));
        }
        if self.tenure.is_none() {
            debug!(cx, "acquired lease {:?} with token {term}", self.name);
            cx.events.push_back(LeaseEvent::Acquired { name: self.name.to_string(), term });
        }
        self.tenure = Some(tenure);
        self.request_at = Some(renew_at);
        // After this tenure, the node goes to the back of the queues.
        self.ticket = None;
        self.holder = None;
        self.vacancy_retry_at = None;
        self.future_term_since = None;
        self.has_missed_quorum = false;
    }

    /// Ends the tenure, if there is one.
    pub(super) fn lose<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        if let Some(tenure) = self.tenure.take() {
            debug!(cx, "lost lease {:?} with token {}", self.name, tenure.term());
            directory::announce_holder(cx.node, cx.now.monotonic, &self.name, None);
            cx.events
                .push_back(LeaseEvent::Lost { name: self.name.to_string(), term: tenure.term() });
        }
    }
}
