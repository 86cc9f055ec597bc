//! Derives the inputs of [`Readiness`](super::readiness::Readiness) from the seeds, joins and leases, and explains
//! what the node waits for.

use std::mem::take;
use std::net::SocketAddr;

use gossip_core::{Instant, NodeId};

use super::State;
use super::readiness::JoinProgress;
use crate::NotReadyCause;
use crate::seeds::live_peers;
use crate::shared::DriverState;
use crate::trace::Entry;

impl State {
    /// Updates the readiness after an input. Returns whether the node has something new to send.
    pub(crate) fn advance_readiness(&mut self, now: Instant) -> bool {
        let progress = self.join_progress();
        if !self.readiness.is_ready() || self.node.live_peer_count() == 0 {
            self.node.expect_seeds(self.has_other_seeds());
        }
        if self.readiness.follows_vote() {
            let is_awaited = self.leases.is_abstaining(&self.node, now) && self.has_other_seeds();
            self.readiness.set_vote(is_awaited, self.leases.machine.votes_from(&self.node));
        }
        let has_barrier = self.readiness.advance(now, &mut self.node, progress, &mut self.log);
        self.report_cause(now, progress);
        if let Some(writer) = &mut self.snapshot_writer {
            writer.has_converged_with_peer |=
                progress == JoinProgress::Joined && self.readiness.has_converged();
        }
        has_barrier
    }

    /// Logs the cause after a failed wait, and while the node stays unready for longer than a join takes. Repeats are
    /// left out.
    fn report_cause(&mut self, now: Instant, progress: JoinProgress) {
        let period = self.node.config().join.timeout * 3 / 2;
        let is_due = self.readiness.report_at.take_if(|at| *at <= now).is_some();
        self.readiness.is_overdue |= is_due;
        if progress == JoinProgress::Stopped {
            return;
        }
        if (take(&mut self.readiness.has_failed) || is_due) && !self.readiness.only_awaits_vote() {
            let cause = self.cause();
            if self.readiness.reported.replace(cause.clone()).as_ref() != Some(&cause) {
                self.log.push(Entry::NotReady(cause));
            }
        }
        if self.readiness.is_ready() {
            self.readiness.report_at = None;
            self.readiness.reported = None;
        } else {
            self.readiness.report_at.get_or_insert(now + period);
        }
    }

    pub(crate) fn why_not_ready(&self) -> Option<NotReadyCause> {
        match self.join_progress() {
            JoinProgress::Stopped => Some(NotReadyCause::Stopped),
            _ if self.readiness.only_awaits_vote() => Some(NotReadyCause::Vote),
            _ => (!self.readiness.is_ready()).then(|| self.cause()),
        }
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
        if let Some(cause) = self.shared_address() {
            cause
        } else if keys.is_refusing() {
            NotReadyCause::KeyLimit
        } else if let Some(source) =
            member(keys.awaited_source()).filter(|it| !it.status().is_live())
        {
            NotReadyCause::DeadSource(source.id())
        } else if let Some(seed) = seed_probes.reachable.iter().find(is_blocked) {
            NotReadyCause::UdpBlocked(*seed)
        } else if node.live_peer_count() == 0 {
            NotReadyCause::NoMember(seeds)
        } else if !seeds.is_empty() {
            NotReadyCause::Seeds(seeds)
        } else if keys.awaited_source().is_some() {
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
        let is_lasting = self.readiness.is_overdue || self.node.is_isolated();
        (is_lasting && live_peers(&self.node).contains(&own))
            .then_some(NotReadyCause::SharedAddress(own))
    }

    fn join_progress(&self) -> JoinProgress {
        if self.driver != DriverState::Running || self.node.is_stopped() {
            return JoinProgress::Stopped;
        }
        match self.node.live_peer_count() {
            0 if !self.has_other_seeds() && !self.node.is_isolated() => JoinProgress::Standalone,
            0 if self.joins.is_resolving() || self.joins.own_seeds.is_asking() => {
                JoinProgress::Joining
            }
            0 => JoinProgress::Searching,
            _ if self.is_joining_or_stopped() || self.seed_probes.is_trying_backends() => {
                JoinProgress::Resolving
            }
            _ => JoinProgress::Joined,
        }
    }

    /// Iterates over the addresses of each configured seed, and of each saved member that readiness waits for.
    pub(super) fn awaited_addresses(&self) -> impl Iterator<Item = &[SocketAddr]> {
        let restored = self.seeds.restored().chunks(1).filter(|_| self.awaits_restored);
        self.seeds.address_lists().chain(restored)
    }

    /// Returns whether any seed, configured or of a join, may be another node.
    pub(super) fn has_other_seeds(&self) -> bool {
        let own_seeds = &self.joins.own_seeds;
        let advertised = *self.node.local().address();
        own_seeds.has_joined_others()
            || self.seed_probes.is_trying_backends()
            || self.awaited_addresses().any(|seed| !own_seeds.is_own(seed, advertised))
    }
}
