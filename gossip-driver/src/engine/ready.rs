//! Derives the inputs of [`Readiness`](super::readiness::Readiness) from the seeds, joins and leases.

use std::net::SocketAddr;

use gossip_core::Instant;

use super::State;
use super::readiness::JoinProgress;
use crate::shared::DriverState;

impl State {
    /// Updates the readiness after an input. Returns whether the node has something new to send.
    pub(crate) fn advance_readiness(&mut self, now: Instant) -> bool {
        if self.node.is_admitted() {
            self.seed_probes.on_admitted(now);
        }
        self.node.expect_backends(self.seed_probes.awaited_balancer().is_some());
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

    pub(super) fn join_progress(&self) -> JoinProgress {
        if self.driver != DriverState::Running || self.node.is_stopped() {
            return JoinProgress::Stopped;
        }
        match self.node.live_peer_count() {
            0 if !self.has_other_seeds() && !self.node.is_isolated() => JoinProgress::Standalone,
            0 if self.joins.is_resolving() || self.joins.own_seeds.is_asking() => {
                JoinProgress::Joining
            }
            0 => JoinProgress::Searching,
            _ if self.is_joining_or_stopped() || self.seed_probes.awaited_balancer().is_some() => {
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
            || self.seed_probes.awaited_balancer().is_some()
            || self.awaited_addresses().any(|seed| !own_seeds.is_own(seed, advertised))
    }
}
