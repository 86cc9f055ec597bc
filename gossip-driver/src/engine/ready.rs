//! Derives the inputs of [`Readiness`](super::readiness::Readiness) from the seeds, joins and leases.

use std::net::SocketAddr;

use gossip_core::{Barrier, Instant};

use super::State;
use super::readiness::JoinProgress;
use crate::seeds::probes::is_balancer;
use crate::trace::Entry;

impl State {
    /// Updates the readiness after an input. Returns whether the node has something new to send.
    pub(crate) fn advance_readiness(&mut self, now: Instant) -> bool {
        if self.node.is_admitted() {
            self.seed_probes.on_admitted(now);
        } else {
            // A seed that is down delays the end of a join, which the other backends must not wait for.
            for (seed, id) in self.node.responsive_seeds() {
                if is_balancer(&self.node, *seed, id) {
                    self.seed_probes.add_balancer(now, *seed, true);
                }
            }
        }
        self.log.extend(self.seed_probes.take_failed().map(Entry::NoBackend));
        self.node.expect_backends(self.may_find_established_member());
        let progress = self.join_progress();
        if !self.readiness.is_ready() || self.node.live_peer_count() == 0 {
            self.node.expect_seeds(self.has_seeds_besides_hints());
        }
        if self.readiness.follows_vote() {
            let is_awaited = self.leases.is_abstaining(&self.node, now)
                && (self.has_other_seeds() || self.seeds.discovery.thread.is_some());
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
        if !self.is_running() {
            return JoinProgress::Stopped;
        }
        match self.node.live_peer_count() {
            0 if !self.has_other_seeds() && !self.node.is_isolated() => JoinProgress::Standalone,
            0 if self.joins.is_resolving() || self.joins.own_seeds.is_asking() => {
                JoinProgress::Joining
            }
            0 => JoinProgress::Searching,
            _ if self.is_joining_or_stopped() || self.may_find_established_member() => {
                JoinProgress::Resolving
            }
            _ => JoinProgress::Joined,
        }
    }

    /// Returns whether a barrier has passed. It needs a peer if a seed may lead to one, even if no member is listed.
    pub(crate) fn has_passed(&self, barrier: Barrier) -> bool {
        // Once the node has had a peer, the member list supersedes the saved members and a search for members.
        let is_searching = self.has_other_hints() || self.may_find_established_member();
        let may_find_peer = self.seeds.address_lists().any(|seed| self.is_other(seed))
            || self.joins.own_seeds.is_asking()
            || (!self.readiness.has_had_peer() && is_searching);
        let keys = self.node.keys();
        if may_find_peer { keys.is_confirmed(barrier) } else { keys.has_passed(barrier) }
    }

    /// Returns the saved members that readiness waits for.
    pub(super) fn awaited_hints(&self) -> &[SocketAddr] {
        if self.awaits_restored { self.seeds.restored() } else { &[] }
    }

    /// Returns whether any seed or awaited hint may be another node.
    pub(super) fn has_other_seeds(&self) -> bool {
        self.has_seeds_besides_hints() || self.has_other_hints()
    }

    fn has_other_hints(&self) -> bool {
        self.awaited_hints().chunks(1).any(|it| self.is_other(it))
    }

    /// Returns whether any seed, configured or of a join, may be another node.
    fn has_seeds_besides_hints(&self) -> bool {
        self.joins.own_seeds.has_joined_others()
            || self.may_find_established_member()
            || self.seeds.address_lists().any(|seed| self.is_other(seed))
    }

    /// Returns whether a load balancer or the LAN may still lead to the cluster, so that newcomers must not found one.
    fn may_find_established_member(&self) -> bool {
        self.seed_probes.awaited_balancer().is_some() || self.seeds.discovery.is_awaited(&self.node)
    }

    fn is_other(&self, seed: &[SocketAddr]) -> bool {
        !self.joins.own_seeds.is_own(seed, *self.node.local().address())
    }
}
