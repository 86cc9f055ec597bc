//! Finds out what is wrong with a node: what it waits for if it is not ready, and which warnings still apply.

use std::net::SocketAddr;

use gossip_core::events::JoinError;
use gossip_core::{Instant, NodeId, Readiness, SearchCause};

use super::State;
use crate::Warning;
use crate::error::NotReadyCause;
use crate::seeds::live_peers;
use crate::trace::Entry;

impl State {
    /// Logs the cause after a failed wait, and while the node stays unready for longer than a join takes. Repeats are
    /// left out.
    pub(super) fn report_cause(&mut self, now: Instant) {
        let period = self.node.config().join.timeout * 3 / 2;
        let is_due = self.cause_log.due.take_if(|at| *at <= now).is_some();
        self.cause_log.is_overdue |= is_due;
        if !self.is_running() {
            return;
        }
        if (self.waiters.take_failure() || is_due) && !self.only_awaits_vote() {
            let cause = self.cause();
            if self.cause_log.last.replace(cause.clone()).as_ref() != Some(&cause) {
                self.log.push(Entry::NotReady(cause));
            }
        }
        if self.is_ready() {
            self.cause_log.due = None;
            self.log.extend(self.cause_log.last.take().map(|_| Entry::ReadyLate));
        } else {
            self.cause_log.due.get_or_insert(now + period);
        }
    }

    pub(crate) fn why_not_ready(&self) -> Option<NotReadyCause> {
        if !self.is_running() {
            Some(NotReadyCause::Stopped)
        } else if self.only_awaits_vote() {
            Some(NotReadyCause::Vote)
        } else {
            (!self.is_ready()).then(|| self.cause())
        }
    }

    /// Returns the warnings about the network and dropped data that still apply.
    pub(crate) fn current_warnings(&self, now: Instant) -> Vec<Warning> {
        let filter = &self.warning_filter;
        let mut warnings = filter.recent(now, self.node.config().join.timeout * 3);
        // The filter also remembers seeds that were removed, or were only used for one join.
        warnings.extend(self.seeds.unresolved().filter_map(|name| filter.lookup_failure(name)));
        if self.node.live_peer_count() > 0 {
            let failed = self.failed_seeds().into_iter().map(|seed| (seed, JoinError::NoAnswer));
            let seeds = Vec::from_iter(failed);
            warnings.extend((!seeds.is_empty()).then_some(Warning::NoSeed { seeds }));
        } else if self.has_other_seeds() {
            warnings.extend(filter.join_failures(&Vec::from_iter(self.seeds.addresses())));
        }
        warnings.extend(filter.discovery_failure.clone());
        warnings.extend(self.node.members().find_map(Warning::of_member));
        warnings
    }

    /// Returns the most specific reason why the node is not ready, or its barrier has not passed.
    fn cause(&self) -> NotReadyCause {
        let own = *self.node.local().address();
        let address = |id: NodeId| self.node.member(&id).map_or(own, |member| *member.address());
        if let Some(cause) = self.shared_address() {
            return cause;
        }
        let cause = match self.node.readiness() {
            _ if self.node.keys().is_refusing() => return NotReadyCause::KeyLimit,
            Readiness::Searching(cause) => cause,
            Readiness::Ready if self.node.live_peer_count() == 0 => SearchCause::SilentSeeds,
            Readiness::Syncing | Readiness::Ready => return NotReadyCause::Keys,
        };
        match cause {
            // It only seems dead, because this node's packets for it come back.
            SearchCause::Source(id) | SearchCause::DeadSource(id) if address(id) == own => {
                NotReadyCause::SharedAddress(own)
            }
            SearchCause::DeadSource(id) => NotReadyCause::DeadSource(id),
            SearchCause::WaitingMember(id) => NotReadyCause::JoiningSeed(address(id)),
            SearchCause::Member(id) => NotReadyCause::Newcomer(address(id)),
            SearchCause::FoundingDelay => NotReadyCause::FoundingDelay,
            SearchCause::SilentSeeds => self.silent_seeds(),
            _ => NotReadyCause::Members,
        }
    }

    fn silent_seeds(&self) -> NotReadyCause {
        let is_blocked = |seed: &&SocketAddr| {
            self.local_address.sends_udp && self.warning_filter.has_timed_out(seed)
        };
        let addresses = self.node.awaited_seeds().into_iter().map(|seed| seed.to_string());
        let names =
            self.unresolved_seeds().chain(self.seeds.discovery.is_searching.then_some("mDNS"));
        let seeds = Vec::from_iter(names.map(str::to_owned).chain(addresses));
        if let Some(seed) = self.seed_probes.reachable.iter().find(is_blocked) {
            NotReadyCause::UdpBlocked(*seed)
        } else if let Some(seed) = self.seed_probes.awaited_balancer() {
            NotReadyCause::LoadBalancer(seed)
        } else if self.lacks_saved_keys {
            NotReadyCause::DamagedKeys
        } else if seeds.is_empty() {
            // A name lists only this node so far.
            NotReadyCause::FoundingDelay
        } else if self.node.live_peer_count() == 0 {
            NotReadyCause::NoMember(seeds)
        } else {
            NotReadyCause::Seeds(seeds)
        }
    }

    /// Detects a live peer at this node's address, as when containers on several hosts advertise their private one.
    pub(super) fn shared_address(&self) -> Option<NotReadyCause> {
        let own = *self.node.local().address();
        // After a restart with a new id, the predecessor is listed there for a few seconds.
        let is_lasting = self.cause_log.is_overdue || self.node.is_isolated();
        (is_lasting && live_peers(&self.node).contains(&own))
            .then_some(NotReadyCause::SharedAddress(own))
    }
}
