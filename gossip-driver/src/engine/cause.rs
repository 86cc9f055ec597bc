//! Finds out what is wrong with a node: what it waits for if it is not ready, and which warnings still apply.

use std::net::SocketAddr;

use gossip_core::{Instant, NodeId};

use super::State;
use super::readiness::JoinProgress;
use crate::Warning;
use crate::error::NotReadyCause;
use crate::seeds::live_peers;
use crate::trace::Entry;

impl State {
    /// Logs the cause after a failed wait, and while the node stays unready for longer than a join takes. Repeats are
    /// left out.
    pub(super) fn report_cause(&mut self, now: Instant, progress: JoinProgress) {
        let period = self.node.config().join.timeout * 3 / 2;
        let is_due = self.cause_log.due.take_if(|at| *at <= now).is_some();
        self.cause_log.is_overdue |= is_due;
        if progress == JoinProgress::Stopped {
            return;
        }
        if (self.readiness.take_failure() || is_due) && !self.readiness.only_awaits_vote() {
            let cause = self.cause();
            if self.cause_log.last.replace(cause.clone()).as_ref() != Some(&cause) {
                self.log.push(Entry::NotReady(cause));
            }
        }
        if self.readiness.is_ready() {
            self.cause_log.due = None;
            self.log.extend(self.cause_log.last.take().map(|_| Entry::ReadyLate));
        } else {
            self.cause_log.due.get_or_insert(now + period);
        }
    }

    pub(crate) fn why_not_ready(&self) -> Option<NotReadyCause> {
        match self.join_progress() {
            JoinProgress::Stopped => Some(NotReadyCause::Stopped),
            _ if self.readiness.only_awaits_vote() => Some(NotReadyCause::Vote),
            _ => (!self.readiness.is_ready()).then(|| self.cause()),
        }
    }

    /// Returns the warnings about the network and dropped data that still apply.
    pub(crate) fn current_warnings(&self, now: Instant) -> Vec<Warning> {
        let filter = &self.warning_filter;
        let mut warnings = filter.recent(now, self.node.config().join.timeout * 3);
        // The filter also remembers seeds that were removed, or were only used for one join.
        warnings.extend(self.seeds.unresolved(true).filter_map(|name| filter.lookup_failure(name)));
        if self.node.live_peer_count() == 0 && self.has_other_seeds() {
            warnings.extend(filter.join_failures(&Vec::from_iter(self.seeds.addresses())));
        }
        warnings.extend(filter.discovery_failure.clone());
        warnings.extend(self.node.members().find_map(Warning::of_member));
        warnings
    }

    /// Returns the most specific reason why the members or keys have not converged.
    fn cause(&self) -> NotReadyCause {
        let Self { node, seed_probes, .. } = self;
        let keys = node.keys();
        let member = |id: Option<NodeId>| node.member(&id?);
        let is_blocked = |seed: &&SocketAddr| {
            self.local_address.sends_udp && self.warning_filter.has_timed_out(seed)
        };
        let addresses = node.awaited_seeds().into_iter().map(|seed| seed.to_string());
        let names = self.seeds.unresolved(!node.is_admitted());
        let seeds = Vec::from_iter(names.map(str::to_owned).chain(addresses));
        let own = node.local().address();
        let source = member(keys.awaited_source());
        if let Some(cause) = self.shared_address() {
            cause
        } else if source.is_some_and(|source| source.address() == own) {
            // It only seems dead, because this node's packets for it come back.
            NotReadyCause::SharedAddress(*own)
        } else if keys.is_refusing() {
            NotReadyCause::KeyLimit
        } else if let Some(source) = source.filter(|it| !it.status().is_live()) {
            NotReadyCause::DeadSource(source.id())
        } else if let Some(seed) = seed_probes.reachable.iter().find(is_blocked) {
            NotReadyCause::UdpBlocked(*seed)
        } else if let Some(seed) = seed_probes.awaited_balancer() {
            NotReadyCause::LoadBalancer(seed)
        } else if node.live_peer_count() == 0 {
            NotReadyCause::NoMember(seeds)
        } else if !seeds.is_empty() {
            NotReadyCause::Seeds(seeds)
        } else if source.is_some() {
            NotReadyCause::Keys
        } else if let Some(seed) = member(keys.joining_seed()) {
            NotReadyCause::JoiningSeed(*seed.address())
        } else if !node.is_settled() {
            NotReadyCause::Members
        } else {
            NotReadyCause::Keys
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
