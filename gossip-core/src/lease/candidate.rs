//! The candidate's side: it requests the leases that it wants, and renews those that it holds.
//!
//! Each request is a [`Round`], and can cover many leases. An *attempt* is a request for a lease that the node does not
//! hold, and a *term* is a fencing token.
//!
//! 1. [`Candidate::on_timeout`] expires tenures, collects the releases, renewals and attempts that are due, and begins
//!    a round for each batch.
//! 2. [`Candidate::on_reply`] tallies each voter's decisions. As soon as a quorum has granted a lease, its tenure
//!    begins or is extended.
//! 3. An attempt fails when its query ends, or when the round gives up on the remaining voters.
//!    [`Candidate::plan_retries`] then gives its grants back, and lets [`Wanted`] choose when to try again. A failed
//!    renewal needs no handling, because the next one is scheduled when it is sent.
//!
//! A holder that loses or gives up its lease releases its grants too. A release cancels only the grants of earlier
//! requests, so a delayed release is harmless. From the moment that it queues a release, the candidate ignores the
//! grants of those earlier requests.
//!
//! [`Timing`] has the timeouts and delays.

use alloc::collections::BTreeMap;
use alloc::string::ToString;
use alloc::vec::Vec;
use core::mem;
use core::time::Duration;

use super::message::{self, Action, Item, NameHash, Request};
use super::round::{Round, Tally};
use super::seat::Votes;
use super::timing::Timing;
use super::wanted::Wanted;
use super::{Clocks, Context, LeaseError, LeaseEvent, LeaseWarning, Leases, Tenure, directory};
use crate::util::log::{debug, trace};
use crate::util::rng::Rng;
use crate::util::text::Count;
use crate::{Address, Instant, KeyEvent, Node, QueryId, Targets, Topic};

/// Numbers of unanswered rounds at which attempts and releases are held back, and so batched into fewer requests.
///
/// With higher limits, leases that are acquired or released one by one take more queries, which renewals need too. With
/// lower ones, they wait for earlier rounds more often.
const MAX_ROUNDS_TO_ATTEMPT: usize = 8;
const MAX_ROUNDS_TO_RELEASE: usize = 32;

/// Number of rounds that a quorum has answered, and that keep retransmitting to the other voters.
///
/// Each takes a query for as long as a voter is silent. With fewer, a voter that lost a request is less likely to get
/// it.
const MAX_ANSWERED_ROUNDS: usize = 32;

/// The time from learning of a term to proposing its successor.
///
/// Terms count milliseconds. With less, the terms of a busy lease outrun the clock, and fall when the voters restart.
/// With more, a lease sustains fewer than 1,000 turns per second.
const COOLDOWN: Duration = Duration::from_millis(1);

// A release that is sent after a later attempt would cancel that attempt's grants.
const _: () = assert!(MAX_ROUNDS_TO_ATTEMPT <= MAX_ROUNDS_TO_RELEASE);

#[derive(Clone, Debug)]
pub(super) struct Candidate {
    timing: Timing,
    rng: Rng,
    /// The random id under which voters know this process.
    process: u64,
    /// The number of the last request.
    number: u64,
    /// The greatest number of a request that a quorum has answered.
    last_answered: u64,
    /// The last term that a quorum has granted.
    last_term: u64,
    /// The end of each [`COOLDOWN`]. It outlasts a release, because the lease may be requested again immediately.
    cooldowns: BTreeMap<NameHash, Instant>,
    /// How long a quorum last took to respond.
    rtt: Duration,
    /// When a round last ended without a quorum, and who answered it, unless a quorum has answered since.
    missed_quorum: Option<(Instant, Votes)>,
    wanted: BTreeMap<NameHash, Wanted>,
    rounds: Vec<Round>,
    /// The leases whose grants the next request releases.
    releases: BTreeMap<NameHash, Action>,
    /// When to send `releases`.
    release_at: Option<Instant>,
}

impl Candidate {
    pub(super) fn new(timing: Timing, entropy: &[u8; 32]) -> Self {
        let mut rng = Rng::new(entropy, "lease");
        Self {
            timing,
            process: rng.next_u64(),
            rng,
            number: 0,
            last_answered: 0,
            last_term: 0,
            cooldowns: BTreeMap::new(),
            rtt: Duration::ZERO,
            missed_quorum: None,
            wanted: BTreeMap::new(),
            rounds: Vec::new(),
            releases: BTreeMap::new(),
            release_at: None,
        }
    }

    pub(super) fn acquire(&mut self, now: Instant, name: &str) -> Result<(), LeaseError> {
        let hash = NameHash::new(name);
        match self.wanted.get(&hash) {
            Some(wanted) if *wanted.name == *name => return Ok(()),
            // Voters cannot tell two names with one hash apart.
            Some(_) => return Err(LeaseError::Name),
            None if self.wanted.len() >= Leases::MAX_LEASES => return Err(LeaseError::TooMany),
            None => {}
        }
        self.wanted.insert(hash, Wanted::new(now, name, now + self.timing.warning_delay()));
        Ok(())
    }

    pub(super) fn release<A: Address>(&mut self, cx: &mut Context<'_, A>, name: &str) {
        let hash = NameHash::new(name);
        if self.wanted.get(&hash).is_some_and(|wanted| *wanted.name == *name) {
            debug!(cx, "releasing lease {name:?}");
            self.wanted.remove(&hash);
            directory::announce_holder(cx.node, cx.now.monotonic, name, None);
            self.release_grants(cx.now.monotonic, hash, Action::Release);
        }
    }

    pub(super) fn tenure(&self, name: &str) -> Option<Tenure> {
        self.wanted.get(&NameHash::new(name)).filter(|wanted| *wanted.name == *name)?.tenure
    }

    /// Picks a new process id. The old grants are left to expire, because a clone of this process may rely on them.
    pub(super) fn reseed<A: Address>(&mut self, cx: &mut Context<'_, A>, entropy: &[u8; 32]) {
        self.rng = Rng::new(entropy, "lease");
        self.process = self.rng.next_u64() ^ cx.now.wall;
        for tally in self.rounds.iter_mut().flat_map(|round| &mut round.tallies) {
            tally.is_closed = true;
        }
        for wanted in self.wanted.values_mut() {
            wanted.lose(cx);
            wanted.request_at = Some(cx.now.monotonic);
        }
    }

    /// Retries early for a lease that is left without a holder key, instead of waiting for its grants to expire.
    pub(super) fn on_key<A: Address>(&mut self, node: &Node<A>, now: Instant, event: &KeyEvent) {
        let removed = match event {
            KeyEvent::Changed { owner: Some(owner), key } => {
                if let Some(name) = directory::lease_of(key)
                    && let Some(wanted) = self.wanted.get_mut(&NameHash::new(name))
                {
                    wanted.on_announced(*owner);
                }
                return;
            }
            KeyEvent::Removed { owner: Some(owner), key } => match directory::lease_of(key) {
                Some(name) => Some((name, *owner)),
                None => return,
            },
            // The event does not say which keys the member had.
            KeyEvent::Voided { .. } => None,
            _ => return,
        };
        let request_at = now + self.jitter();
        for wanted in self.wanted.values_mut().filter(|wanted| wanted.tenure.is_none()) {
            let is_vacated = match removed {
                // The next holder's key can overtake the removal.
                Some((name, owner)) => {
                    *wanted.name == *name && wanted.holder.is_none_or(|it| it == owner)
                }
                None => directory::holder(node, &wanted.name).is_none(),
            };
            if is_vacated {
                wanted.on_vacated(request_at);
            }
        }
    }

    pub(super) fn on_offer(&mut self, now: Instant, name: NameHash) {
        if let Some(wanted) = self.wanted.get_mut(&name) {
            wanted.on_offer(now);
        }
        // The offer would expire while an earlier attempt waits for a silent voter.
        let timeout = self.timing.timeout_after_offer(self.rtt);
        for round in &mut self.rounds {
            if round.tallies.iter().any(|it| it.name == name && it.is_open_attempt()) {
                round.give_up_at.get_or_insert(round.sent_at.monotonic + timeout);
            }
        }
    }

    /// Returns the voters that answered the last round, if it is recent and missed the quorum.
    pub(super) fn missed_quorum(&self, now: Instant) -> Option<Votes> {
        let (at, answered) = self.missed_quorum?;
        (now < at + self.timing.duration).then_some(answered)
    }

    pub(super) fn next_timeout(&self) -> Option<Instant> {
        let requests = self.wanted.iter().filter_map(|(name, wanted)| {
            // An attempt that is held back needs no timer, because it waits for a round to be answered or to end.
            if wanted.tenure.is_none() && !self.may_attempt() {
                return None;
            }
            let at = wanted.next_request()?;
            Some(self.cooldowns.get(name).map_or(at, |&end| at.max(end)))
        });
        let rounds =
            self.rounds.iter().filter_map(|round| round.give_up_at.or(self.cancel_at(round)));
        let release = if self.may_release() { self.release_at } else { None };
        requests.chain(rounds).chain(release).min()
    }

    /// Returns the number of rounds that wait for a quorum. A round that only waits for a silent voter would delay a
    /// waiter past its offer, and an overdue renewal would hold attempts back for its long timeout, so neither counts.
    fn unanswered_rounds(&self) -> usize {
        self.rounds.iter().filter(|round| round.rtt.is_none() && !round.is_overdue).count()
    }

    fn may_attempt(&self) -> bool {
        self.unanswered_rounds() < MAX_ROUNDS_TO_ATTEMPT
    }

    fn may_release(&self) -> bool {
        self.unanswered_rounds() < MAX_ROUNDS_TO_RELEASE
    }

    pub(super) fn on_timeout<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        self.expire(cx);
        self.cancel_obsolete_rounds(cx);
        for index in 0..self.rounds.len() {
            let round = &mut self.rounds[index];
            if round.give_up_at.is_some_and(|at| at <= cx.now.monotonic) {
                let failed = round.give_up();
                self.plan_retries(cx, &failed);
            }
        }
        // Releases get their own request, so that its number is below that of a new attempt.
        let releases = self.take_releases();
        let items = [self.take_renewals(cx.now), self.take_attempts(cx)].concat();
        let config = cx.node.config();
        for items in message::batches(&releases, config).chain(message::batches(&items, config)) {
            self.begin_round(cx, items);
        }
    }

    /// Cancels the oldest rounds that only wait for a silent voter, and the overdue renewals that are obsolete.
    fn cancel_obsolete_rounds<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        while let Some(query) = self.obsolete_round(cx.now.monotonic) {
            cx.node.cancel_query(query);
            self.end_round(cx, query);
        }
    }

    fn obsolete_round(&self, now: Instant) -> Option<QueryId> {
        let is_answered =
            |round: &&Round| round.rtt.is_some() && round.tallies.iter().all(|it| it.is_closed);
        let is_due = |round: &&Round| self.cancel_at(round).is_some_and(|at| at <= now);
        let excess = self.rounds.iter().filter(is_answered).nth_back(MAX_ANSWERED_ROUNDS);
        excess.or_else(|| self.rounds.iter().find(is_due))?.query
    }

    /// Returns the usual deadline for an overdue renewal that is superseded. Its retries must not outlast a release.
    fn cancel_at(&self, round: &Round) -> Option<Instant> {
        let is_superseded =
            || round.number <= self.last_answered || round.tallies.iter().any(|it| it.is_closed);
        (round.is_overdue && is_superseded())
            .then(|| round.sent_at.monotonic + self.timing.request_timeout())
    }

    fn take_releases(&mut self) -> Vec<Item> {
        if !self.may_release() {
            return Vec::new();
        }
        self.release_at = None;
        mem::take(&mut self.releases).into_iter().collect()
    }

    /// Returns all renewals if one is due, so that they share a request.
    fn take_renewals(&mut self, now: Clocks) -> Vec<Item> {
        if !self.wanted.values().any(|it| it.tenure.is_some() && it.is_due(now.monotonic)) {
            return Vec::new();
        }
        let renew = |(&name, wanted): (&NameHash, &mut Wanted)| {
            let tenure = wanted.tenure?;
            // This applies unless the renewal succeeds. The timer also ends the tenure, so it must not fire later.
            let delay = tenure.remaining(now).min(self.timing.renewal_interval());
            wanted.request_at = Some(now.monotonic + delay);
            Some((name, Action::Renew { term: tenure.term() }))
        };
        self.wanted.iter_mut().filter_map(renew).collect()
    }

    /// Returns the attempts that are due. Includes those that are nearly due, so that leases come to share requests.
    fn take_attempts<A: Address>(&mut self, cx: &Context<'_, A>) -> Vec<Item> {
        let now = cx.now;
        self.cooldowns.retain(|_, end| now.monotonic < *end);
        let is_due = |name: &NameHash, wanted: &Wanted, at| {
            wanted.tenure.is_none() && wanted.is_due(at) && !self.cooldowns.contains_key(name)
        };
        if !self.may_attempt()
            || !self.wanted.iter().any(|(name, it)| is_due(name, it, now.monotonic))
        {
            return Vec::new();
        }
        // During a cooldown, other leases share the last term, or together they would outrun the clock.
        let step = u64::from(self.cooldowns.is_empty());
        let term = now.wall.max(self.last_term.saturating_add(step));
        let soon = now.monotonic + self.timing.batching_window();
        let attempt = |(&name, wanted): (&NameHash, &mut Wanted)| (name, wanted.attempt(term));
        self.wanted.iter_mut().filter(|(name, it)| is_due(name, it, soon)).map(attempt).collect()
    }

    /// Ends the tenures that were not renewed in time.
    fn expire<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        let mut expired = Vec::new();
        for (&name, wanted) in &mut self.wanted {
            if wanted.tenure.is_some_and(|tenure| !tenure.is_held(cx.now)) {
                wanted.lose(cx);
                expired.push(name);
            }
        }
        for name in expired {
            self.release_grants(cx.now.monotonic, name, Action::Release);
        }
    }

    /// Queues the release of a lease's grants, and ignores any that are still in flight.
    fn release_grants(&mut self, now: Instant, name: NameHash, action: Action) {
        for tally in self.rounds.iter_mut().flat_map(|round| &mut round.tallies) {
            if tally.name == name {
                tally.is_closed = true;
            }
        }
        self.releases.insert(name, action);
        self.release_at.get_or_insert(now);
    }

    fn begin_round<A: Address>(&mut self, cx: &mut Context<'_, A>, items: &[Item]) {
        self.number += 1;
        let Self { process, number, .. } = *self;
        let duration = self.timing.duration.as_millis() as u32;
        let request = message::encode(&Request { process, number, duration }, items);
        let voters: Vec<_> = cx.directory.seats(cx.node).map(|(member, _)| member).collect();
        let count = voters.len();
        trace!(cx, "sending lease request {number} to {}", Count(count as u64, "voter"));
        let voters = Targets::Members(voters);
        // Voters send their offers as queries.
        cx.node.accept_queries(Topic::LEASES);
        let is_overdue = items.iter().all(|(name, _)| {
            let tenure = self.wanted.get(name).and_then(|wanted| wanted.tenure);
            tenure.is_some_and(|tenure| tenure.remaining(cx.now) < self.timing.overdue_below())
        });
        let timeout =
            if is_overdue { self.timing.overdue_timeout() } else { self.timing.request_timeout() };
        let query = cx.node.query(cx.now.monotonic, Topic::LEASES, &request, &voters, timeout).ok();
        let round = Round {
            query,
            number,
            sent_at: cx.now,
            is_overdue,
            targets: if query.is_some() { count } else { 0 },
            answered: Votes::default(),
            rtt: None,
            give_up_at: None,
            tallies: items.iter().map(|&(name, action)| Tally::new(name, action)).collect(),
        };
        match query {
            Some(_) => self.rounds.push(round),
            // No event will end a query that the node has refused, so the round fails now.
            None => self.plan_retries(cx, &round),
        }
    }

    /// Handles a voter's response. Returns `false` if the query is not a round.
    pub(super) fn on_reply<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        query: QueryId,
        answer: &[u8],
    ) -> bool {
        let Some(index) = self.rounds.iter().position(|it| it.query == Some(query)) else {
            return false;
        };
        // A tenure that has lapsed must not resume: another member may have had a greater term since.
        self.expire(cx);
        let round = &mut self.rounds[index];
        round.record_reply(cx.now.monotonic, answer, self.timing.duration);
        if let Some(rtt) = round.rtt {
            self.rtt = rtt;
            self.last_answered = self.last_answered.max(round.number);
            self.missed_quorum = None;
        }
        let interval = self.timing.renewal_interval();
        let renew_at = round.sent_at.monotonic + interval + self.rng.within(interval);
        for tally in round.tallies.iter_mut().filter(|it| !it.is_closed && it.granted.is_quorum()) {
            let Some(term) = tally.action.term() else { continue };
            // The tenure counts from the request, so the grants may arrive after it has ended.
            let tenure = Tenure::new(term, round.sent_at, self.timing.duration);
            if tenure.is_held(cx.now)
                && let Some(wanted) = self.wanted.get_mut(&tally.name)
            {
                if wanted.tenure.is_none() {
                    self.cooldowns.insert(tally.name, cx.now.monotonic + COOLDOWN);
                }
                wanted.hold(cx, tenure, renew_at);
                wanted.warn_at = Some(cx.now.monotonic + self.timing.warning_delay());
                tally.is_closed = true;
                self.last_term = term;
            }
        }
        // A voter that has just crashed would otherwise delay the next attempt until the query times out.
        if round.tallies.iter().any(|it| it.is_open_attempt() && it.decided.is_quorum()) {
            round.give_up_at.get_or_insert(cx.now.monotonic + self.timing.straggler_timeout());
        }
        true
    }

    /// Handles the end of a query. Returns whether it was a round.
    pub(super) fn end_round<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        query: QueryId,
    ) -> bool {
        let Some(index) = self.rounds.iter().position(|it| it.query == Some(query)) else {
            return false;
        };
        let round = self.rounds.remove(index);
        // A round that ends after a later one has reached a quorum says nothing about the voters now.
        if round.number > self.last_answered {
            debug!(
                cx,
                "lease request {} missed the quorum: {} of {} voters answered",
                round.number,
                round.answered.len(),
                round.targets
            );
            self.missed_quorum = Some((cx.now.monotonic, round.answered));
        }
        self.plan_retries(cx, &round);
        true
    }

    /// Ends all rounds, because the events of their queries may be lost.
    pub(super) fn end_rounds<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        while let Some(query) = self.rounds.last().and_then(|round| round.query) {
            cx.node.cancel_query(query);
            self.end_round(cx, query);
        }
    }

    /// Plans the next attempt for each lease that a round has failed to acquire, and gives back its grants.
    fn plan_retries<A: Address>(&mut self, cx: &mut Context<'_, A>, round: &Round) {
        let now = cx.now.monotonic;
        let jitter = self.jitter();
        for tally in round.tallies.iter().filter(|tally| tally.is_open_attempt()) {
            let Some(wanted) = self.wanted.get_mut(&tally.name) else { continue };
            if let Some(mut retry) = tally.retry(now) {
                wanted.defer_future_term(cx.now, self.timing, &mut retry);
                if retry.term.is_some() {
                    self.cooldowns.insert(tally.name, now + COOLDOWN);
                }
                debug!(
                    cx,
                    "lease {:?} refused: {} of {} voters granted it",
                    wanted.name,
                    tally.granted.len(),
                    round.targets
                );
                wanted.on_refused(now, tally, retry, jitter);
                wanted.warn_at = Some(now + self.timing.warning_delay());
            } else {
                wanted.on_no_quorum(now, tally, self.timing.retry_backoff() + jitter);
                if wanted.warn_at.take_if(|at| *at <= now).is_some() {
                    let name = wanted.name.to_string();
                    let count = cx.directory.count(cx.node);
                    let missing = tally.decided.missing(count);
                    let warning = LeaseWarning::NoMajority { name, count, missing };
                    cx.events.push_back(LeaseEvent::Warning(warning));
                }
            }
            // A minority of grants is useless, but blocks the other candidates. A silent voter may have granted, too.
            let may_have_grants = tally.granted.len() > 0 || tally.decided.len() < round.targets;
            if may_have_grants {
                let action = match tally.action {
                    // A release would also give up the place in the queue.
                    Action::Enqueue { .. } => Action::Yield { number: round.number },
                    _ => Action::Release,
                };
                self.release_grants(now, tally.name, action);
            }
        }
    }

    /// Draws the random delay of a retry.
    fn jitter(&mut self) -> Duration {
        self.rng.within(self.timing.max_jitter(self.rtt))
    }
}
