//! Tells the core's [readiness](gossip_core::Readiness) what only the driver knows, and acts on the result.

use std::net::SocketAddr;

use gossip_core::{Barrier, Instant, Readiness};

use super::State;
use crate::files::snapshot::Standing;
use crate::seeds::family::{is_one_node, unused_family};
use crate::seeds::probes::is_balancer;
use crate::trace::Entry;

impl State {
    /// Gives the core its seeds, and what the files say about the last run.
    pub(super) fn start_join(&mut self, now: Instant, last_run: &LastRun) {
        let saved_peers = if last_run.was_last { &[] } else { self.seeds.restored() };
        let known = self.seeds.address_lists().flatten().chain(saved_peers).copied().collect();
        self.node.expect_backends(self.is_searching());
        self.apply_seeds(now, known);
        if last_run.standing == Standing::Ready {
            self.node.restore_readiness(now, last_run.was_last);
        }
    }

    /// Updates the readiness after an input. Returns whether the node has something new to send.
    pub(crate) fn advance_readiness(&mut self, now: Instant) -> bool {
        let deadline = self.node.poll_timeout();
        self.review_seeds(now);
        let is_ready = self.node.readiness() == Readiness::Ready;
        let has_changed = std::mem::replace(&mut self.is_joined, is_ready) != is_ready;
        if has_changed && is_ready {
            self.on_ready(now);
        }
        if is_ready {
            self.joins.forget_unresolved();
        }
        self.save_readiness(now);
        if self.waiters.follows_vote() {
            let is_awaited = self.leases.is_abstaining(&self.node, now)
                && (self.has_other_seeds() || self.seeds.discovery.thread.is_some());
            self.waiters.set_vote(is_awaited, self.leases.machine.votes_from(&self.node));
        }
        let is_running = self.is_running();
        let is_joining = self.joins.is_pending(&self.node);
        let has_barrier =
            self.waiters.advance(now, &mut self.node, is_running, is_joining, &mut self.log);
        self.report_cause(now);
        let needs_lookup = self.seeds.follow_calls(now, &mut self.node);
        has_barrier || has_changed || needs_lookup || deadline != self.node.poll_timeout()
    }

    /// Updates which seeds the core waits for.
    fn review_seeds(&mut self, now: Instant) {
        let is_ready = self.node.readiness() == Readiness::Ready;
        if is_ready || self.node.is_admitted() {
            self.seed_probes.end_tries(now);
        } else {
            for (seed, id) in self.node.responsive_seeds() {
                if is_balancer(&self.node, *seed, id) && !self.is_peer_address(*seed) {
                    self.seed_probes.add_balancer(now, *seed, true);
                }
            }
            // A seed that responds to a probe may turn out to be a member only later. It gets no further probes.
            while let Some(seed) = self.seed_probes.awaited_balancer()
                && self.is_peer_address(seed)
            {
                self.seed_probes.forget_balancer(&seed);
            }
            let own = self.node.local().address();
            if self.seeds.drop_unused_families(&self.node) || self.seeds.has_old_address(own) {
                self.apply_seeds(now, Vec::new());
            }
        }
        self.node.expect_backends(self.is_searching());
        self.expected_seeds = self.count_unknown_seeds(now);
        self.node.expect_seed_count(self.expected_seeds);
    }

    /// Returns the number of silent seeds that the core cannot see.
    pub(super) fn count_unknown_seeds(&self, now: Instant) -> usize {
        let may_be_partial =
            self.restart_delay.is_some_and(|until| now < until) && self.may_hide_seeds();
        let flags = [may_be_partial, self.lacks_saved_keys];
        self.unresolved_seeds().count() + flags.into_iter().filter(|flag| *flag).count()
    }

    /// Returns whether a seed that leads to this node may soon lead to others too: a name, or a load balancer as the
    /// only seed. A restart has no founding delay that would cover that.
    fn may_hide_seeds(&self) -> bool {
        let may_be_balancer =
            |seed: &SocketAddr| seed != self.node.local().address() && !seed.ip().is_loopback();
        let mut lists = self.seeds.address_lists();
        self.seeds.resolved_names().any(|seed| !self.is_other(seed))
            || matches!((lists.next(), lists.next()), (Some([seed]), None) if may_be_balancer(seed))
    }

    /// Returns whether mDNS or a load balancer may still lead to the cluster.
    pub(super) fn is_searching(&self) -> bool {
        self.seeds.discovery.is_searching || self.seed_probes.awaited_balancer().is_some()
    }

    pub(super) fn unresolved_seeds(&self) -> impl Iterator<Item = &str> {
        self.seeds.unresolved().chain(self.joins.unresolved())
    }

    fn on_ready(&mut self, now: Instant) {
        let is_discovering = self.seeds.discovery.thread.is_some();
        self.log.push(if self.node.is_admitted() {
            Entry::Joined
        } else {
            Entry::Founded { is_discovering }
        });
        // Key watches wait for this.
        self.has_published = true;
        self.lacks_saved_keys = false;
        self.restart_delay = None;
        self.ready_flush = self.keys_writer.as_mut().map(|writer| writer.begin_flush(&self.node));
        if self.seeds.restore_families() {
            self.apply_seeds(now, Vec::new());
        }
    }

    /// Records the readiness in the snapshot, once the keys that it vouches for are on disk.
    fn save_readiness(&mut self, now: Instant) {
        let keys = self.keys_writer.as_ref().zip(self.ready_flush);
        if self.is_joined
            && keys.is_none_or(|(writer, flush)| writer.is_saved(flush))
            && let Some(writer) = &mut self.snapshot_writer
        {
            writer.on_ready(now);
        }
    }

    /// Returns whether the node is running and ready, and votes if it must.
    pub(crate) fn is_ready(&self) -> bool {
        self.is_running() && self.is_joined && !self.waiters.awaits_vote()
    }

    pub(crate) fn only_awaits_vote(&self) -> bool {
        self.is_running() && self.is_joined && self.waiters.awaits_vote()
    }

    /// Returns whether a barrier has passed. Once the node has had a peer, it needs one if a seed may lead to one.
    pub(crate) fn has_passed(&self, barrier: Barrier) -> bool {
        let may_find_peer = self.joins.is_pending(&self.node)
            || (self.waiters.has_had_peer() && self.has_other_configured_seeds());
        let keys = self.node.keys();
        if may_find_peer { keys.is_confirmed(barrier) } else { keys.has_passed(barrier) }
    }

    /// Returns whether any seed or awaited saved peer may be another node.
    pub(super) fn has_other_seeds(&self) -> bool {
        self.has_other_configured_seeds()
            || self.joins.has_begun()
            || (self.awaits_restored && !self.seeds.restored().is_empty())
    }

    fn has_other_configured_seeds(&self) -> bool {
        self.seeds.address_lists().any(|seed| self.is_other(seed))
    }

    /// Returns whether a seed with these addresses may be another node. A name that has not resolved may.
    fn is_other(&self, seed: &[SocketAddr]) -> bool {
        let local = self.node.local();
        let is_alias =
            |address| self.node.responsive_seeds().any(|it| it == (&address, local.id()));
        !is_one_node(seed, |address| address == local.address() || is_alias(*address))
    }

    /// Returns the configured seeds that have been silent for longer than a join or a restart takes.
    pub(super) fn failed_seeds(&self) -> Vec<SocketAddr> {
        let Self { node, seeds, .. } = self;
        if node.has_pending_join() {
            return Vec::new();
        }
        let silent = [node.awaited_seeds(), seeds.spare.clone()].concat();
        let has_just_departed = |seed: &SocketAddr| {
            let members = node.members().filter(|member| member.address() == seed);
            let mut absences = members.filter_map(|member| node.absence(&member.id()));
            absences.any(|absence| absence < node.config().join.timeout * 3)
        };
        let failed = |seed: &[SocketAddr]| {
            let unused = unused_family(seed, &silent);
            Vec::from_iter(seed.iter().copied().filter(|address| {
                silent.contains(address) && !unused.contains(address) && !has_just_departed(address)
            }))
        };
        seeds.address_lists().flat_map(failed).collect()
    }
}

/// What a node's files say about the run that wrote them.
pub(crate) struct LastRun {
    /// This is never [`Unknown`](Standing::Unknown).
    pub(crate) standing: Standing,
    pub(crate) was_last: bool,
}
