//! Joins in progress, with one outcome per seed.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use gossip_core::events::{JoinError, JoinId};
use gossip_core::{Instant, NodeId};

use crate::error::SeedError;
use crate::resolver::parse_seed;
use crate::{Node, Report};

/// The longest time between two lookups of a name that has failed in a join, in join timeouts.
const MAX_RETRY_FACTOR: u32 = 4;

/// The outcome of joining through one seed, returned by [`Gossip::join`](crate::Gossip::join).
#[derive(Debug)]
#[non_exhaustive]
pub struct SeedOutcome {
    /// The seed, as given.
    pub seed: String,
    /// The id of the node that responded, or the reason for the failure.
    ///
    /// If the seed is this node's own address, the id is this node's.
    pub result: Result<NodeId, SeedError>,
}

impl Display for SeedOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.result {
            Ok(id) => write!(f, "joined through {id:.8} at {}", self.seed),
            Err(error) => write!(f, "cannot join through {}: {}", self.seed, Report(error)),
        }
    }
}

/// The position of one seed of one join.
#[derive(Clone, Copy)]
pub(crate) struct SeedSlot {
    pub(crate) ticket: u64,
    pub(crate) index: usize,
    /// Whether to forget the seed if it fails.
    pub(crate) is_once: bool,
}

/// The progress of one seed. It is done once nothing is pending.
struct Progress {
    /// The deadline of the resolution, while it is pending.
    resolving: Option<Instant>,
    /// The core's pending joins with their deadlines. A service has several if its hosts resolve at different times.
    asked: Vec<(JoinId, Instant)>,
    /// The most informative result so far.
    result: Option<Result<NodeId, SeedError>>,
}

impl Progress {
    fn deadline(&self) -> Option<Instant> {
        self.asked.iter().map(|(_, deadline)| *deadline).chain(self.resolving).min()
    }

    /// Keeps a result if it is more informative than the current one.
    fn record(&mut self, result: Result<NodeId, SeedError>) {
        let rank = |result: &Result<NodeId, SeedError>| match result {
            Err(SeedError::Resolve(_)) => 0,
            Err(SeedError::Join(JoinError::NoAnswer)) => 1,
            Err(_) => 2,
            Ok(_) => 3,
        };
        if self.result.as_ref().is_none_or(|known| rank(known) < rank(&result)) {
            self.result = Some(result);
        }
    }

    /// Ends with this result, whatever is pending.
    fn end(&mut self, result: Result<NodeId, SeedError>) {
        *self = Self { resolving: None, asked: Vec::new(), result: Some(result) };
    }
}

/// The joins in progress, by ticket. An entry lives until the caller takes its outcomes or stops
/// waiting.
pub(crate) struct Joins {
    in_progress: BTreeMap<u64, Vec<(String, Progress)>>,
    next: u64,
    /// Time for the resolution of names. The core has the same timeout for the seeds.
    timeout: Duration,
    /// This node's id.
    pub(crate) own: NodeId,
    /// The core's joins in progress, each with whether to forget the seeds that fail. They outlast a dropped ticket.
    asked: Vec<(JoinId, bool)>,
    /// The seeds that have not resolved, although this node's readiness depends on them.
    unresolved: BTreeSet<String>,
    /// When to resolve those again.
    retry_at: Instant,
    /// The time from the last attempt to that retry.
    retry_delay: Duration,
}

impl Joins {
    pub(crate) fn new(own: NodeId, timeout: Duration) -> Self {
        Self {
            in_progress: BTreeMap::new(),
            next: 0,
            timeout,
            own,
            asked: Vec::new(),
            unresolved: BTreeSet::new(),
            retry_at: Instant::ORIGIN,
            retry_delay: timeout,
        }
    }

    /// Begins a join through `seeds`. Returns its ticket.
    pub(crate) fn begin(
        &mut self,
        now: Instant,
        seeds: impl IntoIterator<Item = String>,
        is_once: bool,
    ) -> u64 {
        let ticket = self.next;
        self.next += 1;
        let resolving = Some(now + self.timeout);
        let progress = || Progress { resolving, asked: Vec::new(), result: None };
        let seeds: Vec<_> = seeds.into_iter().map(|seed| (seed, progress())).collect();
        if self.unresolved.is_empty() {
            self.retry_delay = self.timeout;
            self.retry_at = now + self.timeout;
        }
        self.unresolved.extend(seeds.iter().filter(|_| !is_once).map(|(seed, _)| seed.clone()));
        self.in_progress.insert(ticket, seeds);
        ticket
    }

    fn resolving(&mut self, slot: SeedSlot) -> Option<&mut Progress> {
        let (_, progress) = self.in_progress.get_mut(&slot.ticket)?.get_mut(slot.index)?;
        progress.resolving.is_some().then_some(progress)
    }

    /// Records that the core has started join `id` through some of a seed's addresses.
    pub(crate) fn asked(&mut self, now: Instant, slot: SeedSlot, id: JoinId) {
        self.asked.push((id, slot.is_once));
        // The core answers within the timeout. Twice that covers an answer lost to a full queue.
        let deadline = now + 2 * self.timeout;
        if let Some(progress) = self.resolving(slot) {
            progress.asked.push((id, deadline));
        }
    }

    /// Records that all addresses of a seed have been asked.
    pub(crate) fn resolved(&mut self, slot: SeedSlot, seed: &str) {
        // The caller may have left out the default port.
        self.unresolved.retain(|other| parse_seed(other).ok().as_deref() != Some(seed));
        if let Some(progress) = self.resolving(slot) {
            progress.resolving = None;
        }
    }

    /// Records that a seed has no address to ask.
    pub(crate) fn failed(&mut self, slot: SeedSlot, error: SeedError) {
        if let Some(progress) = self.resolving(slot) {
            progress.end(Err(error));
        }
    }

    /// Records the outcomes of the core's join `id`. A seed succeeds as soon as another node responds at any of its
    /// addresses. Returns the addresses to forget.
    pub(crate) fn finished(
        &mut self,
        id: JoinId,
        outcomes: &[(SocketAddr, Result<NodeId, JoinError>)],
    ) -> Vec<SocketAddr> {
        self.record(id, outcomes);
        let is_once = self.asked.contains(&(id, true));
        self.asked.retain(|(asked, _)| *asked != id);
        let failed = outcomes.iter().filter(|(_, result)| is_once && result.is_err());
        failed.map(|(seed, _)| *seed).collect()
    }

    fn record(&mut self, id: JoinId, outcomes: &[(SocketAddr, Result<NodeId, JoinError>)]) {
        let mut seeds = self.in_progress.values_mut().flatten().map(|(_, progress)| progress);
        let Some(progress) = seeds.find(|seed| seed.asked.iter().any(|(asked, _)| *asked == id))
        else {
            return;
        };
        progress.asked.retain(|(asked, _)| *asked != id);
        for &(_, result) in outcomes {
            match result {
                Ok(other) if other != self.own => return progress.end(Ok(other)),
                result => progress.record(result.map_err(SeedError::from)),
            }
        }
    }

    /// Returns whether a name is being resolved.
    pub(crate) fn is_resolving(&self) -> bool {
        self.in_progress.values().flatten().any(|(_, progress)| progress.resolving.is_some())
    }

    /// Returns whether a name is being resolved, or a seed may still respond.
    pub(crate) fn is_pending(&self, node: &Node) -> bool {
        // The end of a join can be lost to a full event queue.
        self.is_resolving() || (!self.asked.is_empty() && node.has_pending_join())
    }

    pub(crate) fn has_begun(&self) -> bool {
        self.next > 0
    }

    /// Iterates over the seeds that are being resolved, or have failed to.
    pub(crate) fn unresolved(&self) -> impl Iterator<Item = &str> {
        let seeds = self.in_progress.values().flatten();
        let resolving = seeds.filter(|(seed, progress)| {
            progress.resolving.is_some() && !self.unresolved.contains(seed)
        });
        resolving.map(|(seed, _)| seed).chain(&self.unresolved).map(String::as_str)
    }

    /// Forgets the seeds that have not resolved, because the node is ready.
    pub(crate) fn forget_unresolved(&mut self) {
        self.unresolved.clear();
    }

    /// Takes the seeds to join through again, because they have not resolved, and would block readiness for good.
    pub(crate) fn take_retries(&mut self, now: Instant) -> Vec<String> {
        if now < self.retry_at {
            return Vec::new();
        }
        self.retry_delay = (2 * self.retry_delay).min(MAX_RETRY_FACTOR * self.timeout);
        self.retry_at = now + self.retry_delay;
        self.unresolved.iter().cloned().collect()
    }

    /// Returns when to call [`expire`](Self::expire) and [`take_retries`](Self::take_retries).
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let seeds = self.in_progress.values().flatten();
        let retry = (!self.unresolved.is_empty()).then_some(self.retry_at);
        seeds.filter_map(|(_, progress)| progress.deadline()).chain(retry).min()
    }

    /// Fails the lookups and joins that have timed out.
    pub(crate) fn expire(&mut self, now: Instant) {
        for (_, progress) in self.in_progress.values_mut().flatten() {
            if progress.resolving.take_if(|deadline| *deadline <= now).is_some() {
                let error = io::Error::new(io::ErrorKind::TimedOut, "the lookup timed out");
                progress.record(Err(SeedError::Resolve(error)));
            }
            if progress.asked.extract_if(.., |(_, deadline)| *deadline <= now).count() > 0 {
                progress.record(Err(JoinError::NoAnswer.into()));
            }
        }
    }

    /// Ends all joins: the node is leaving or has stopped.
    pub(crate) fn stop(&mut self) {
        for (_, progress) in self.in_progress.values_mut().flatten() {
            if progress.deadline().is_some() {
                progress.end(Err(SeedError::Stopped));
            }
        }
    }

    /// Takes the outcomes in the order of the seeds, once all are there.
    pub(crate) fn take(&mut self, ticket: u64) -> Option<Vec<SeedOutcome>> {
        let seeds = self.in_progress.get(&ticket)?;
        if seeds.iter().any(|(_, progress)| progress.deadline().is_some()) {
            return None;
        }
        let outcome = |(seed, Progress { result, .. })| SeedOutcome {
            seed,
            result: result.unwrap_or(Err(JoinError::NoAnswer.into())),
        };
        Some(self.in_progress.remove(&ticket)?.into_iter().map(outcome).collect())
    }

    /// Drops a join after its caller has stopped waiting.
    pub(crate) fn forget(&mut self, ticket: u64) {
        self.in_progress.remove(&ticket);
    }
}

#[cfg(test)]
mod tests {
    use gossip_core::{Config, Epoch, Local};

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(3);

    fn joins(seeds: &[&str]) -> (Joins, u64) {
        let mut joins = Joins::new(NodeId::from_u128(1), TIMEOUT);
        let ticket = joins.begin(Instant::ORIGIN, seeds.iter().map(ToString::to_string), false);
        (joins, ticket)
    }

    fn slot(ticket: u64, index: usize) -> SeedSlot {
        SeedSlot { ticket, index, is_once: false }
    }

    fn unresolved(reason: &str) -> SeedError {
        SeedError::Resolve(io::Error::other(reason))
    }

    fn results(joins: &mut Joins, ticket: u64) -> Vec<String> {
        let outcomes = joins.take(ticket).expect("all outcomes are there");
        outcomes
            .into_iter()
            .map(|SeedOutcome { seed, result }| match result {
                Ok(id) => format!("{seed}: {id:.4}"),
                Err(error) => format!("{seed}: {}", Report(&error)),
            })
            .collect()
    }

    #[test]
    fn join_without_seeds_is_done() {
        let (mut joins, ticket) = joins(&[]);
        assert!(joins.take(ticket).unwrap().is_empty());
    }

    #[test]
    fn outcomes_are_returned_together_in_order() {
        let (mut joins, ticket) = joins(&["a:1", "b:1"]);
        joins.failed(slot(ticket, 1), unresolved("no such name"));
        assert!(joins.take(ticket).is_none(), "a is still missing");
        joins.failed(slot(ticket, 0), unresolved("nor this"));
        assert_eq!(
            results(&mut joins, ticket),
            [
                "a:1: cannot resolve the name: nor this",
                "b:1: cannot resolve the name: no such name"
            ]
        );
        assert!(joins.take(ticket).is_none(), "taken");
    }

    #[test]
    fn join_ends_at_timeout() {
        let (mut joins, ticket) = joins(&["a:1"]);
        assert_eq!(joins.deadline(), Some(Instant::ORIGIN + TIMEOUT));
        joins.expire(Instant::from_micros(2_999_999));
        assert!(joins.take(ticket).is_none());
        joins.expire(Instant::from_micros(3_000_000));
        // The caller no longer waits for the name, which now fails to resolve.
        joins.failed(slot(ticket, 0), unresolved("late"));
        assert_eq!(
            results(&mut joins, ticket),
            ["a:1: cannot resolve the name: the lookup timed out"]
        );
    }

    #[test]
    fn retries_of_a_name_back_off_until_it_resolves() {
        let (mut joins, ticket) = joins(&["a:1"]);
        joins.forget(ticket);
        let mut now = Instant::ORIGIN;
        for factor in [1, 2, 4, 4] {
            now = now + factor * TIMEOUT;
            assert_eq!(joins.deadline(), Some(now));
            let retries = joins.take_retries(now);
            let ticket = joins.begin(now, retries, false);
            joins.forget(ticket);
        }
        joins.resolved(slot(ticket, 0), "a:1");
        let ticket = joins.begin(now, ["b:1".to_owned()], false);
        joins.forget(ticket);
        assert_eq!(joins.deadline(), Some(now + TIMEOUT));
        assert_eq!(joins.take_retries(now + TIMEOUT), ["b:1"]);
        assert_eq!(joins.deadline(), Some(now + 3 * TIMEOUT));
    }

    /// Begins a join through a service, and finishes one join of the core for each of these results.
    fn service(parts: &[Result<u128, JoinError>]) -> (Joins, SeedSlot) {
        let (mut joins, ticket) = joins(&["_a._tcp.b"]);
        let (slot, address) = (slot(ticket, 0), ([10, 0, 0, 1], 1).into());
        let local = Local::new(NodeId::from_u128(1), Epoch::default(), address);
        let mut node = Node::new(Instant::ORIGIN, local, Config::lan(), [0; 32]).unwrap();
        for result in parts {
            let id = node.join(Instant::ORIGIN, []);
            joins.asked(Instant::ORIGIN, slot, id);
            joins.finished(id, &[(address, result.map(NodeId::from_u128))]);
        }
        (joins, slot)
    }

    #[test]
    fn response_from_one_host_ends_the_wait_for_the_rest() {
        let (mut joins, slot) = service(&[Ok(1), Err(JoinError::NoAnswer), Ok(2)]);
        assert!(!joins.is_resolving());
        let outcomes = joins.take(slot.ticket).unwrap();
        assert!(matches!(outcomes[0].result, Ok(id) if id == NodeId::from_u128(2)));
    }

    #[test]
    fn service_fails_after_its_last_host_with_the_most_specific_error() {
        use JoinError::{NoAnswer, Refused};
        let (mut joins, slot) = service(&[Err(NoAnswer), Err(Refused), Err(NoAnswer)]);
        assert!(joins.take(slot.ticket).is_none(), "another host may resolve");
        joins.expire(Instant::ORIGIN + TIMEOUT);
        assert_eq!(results(&mut joins, slot.ticket), ["_a._tcp.b: the seed refused the join"]);
    }

    #[test]
    fn service_is_unresolved_until_its_last_host() {
        let (mut joins, slot) = service(&[Ok(1)]);
        assert!(joins.unresolved().eq(["_a._tcp.b"]));
        joins.resolved(slot, &parse_seed("_a._tcp.b").unwrap());
        assert_eq!(joins.unresolved().count(), 0);
        assert!(joins.take(slot.ticket).unwrap()[0].result.is_ok());
    }

    #[test]
    fn stop_ends_all_joins() {
        let (mut joins, ticket) = joins(&["a:1"]);
        joins.stop();
        assert_eq!(results(&mut joins, ticket), ["a:1: this node is leaving or has stopped"]);
    }

    #[test]
    fn cancelled_join_leaves_no_entry() {
        let (mut joins, ticket) = joins(&["a:1"]);
        joins.forget(ticket);
        joins.failed(slot(ticket, 0), unresolved("late"));
        joins.forget_unresolved();
        assert_eq!((joins.deadline(), joins.in_progress.len()), (None, 0));
    }
}
