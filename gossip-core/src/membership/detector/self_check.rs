//! Self-checks: a node that reaches no member must not suspect others.
//!
//! A node starts a *self-check* after probes of three different members fail in a row (both peers, in a cluster of
//! three), or when a failed probe also lacks nacks. It defers the failed probes, pings the members that it heard from
//! last, and waits for one ack timeout, scaled by local health.
//!
//! - If any member acks, the deferred probes count immediately.
//! - Otherwise local health worsens. If enough members are silent, the node drops the probes and starts a `search`. If
//!   not, the probes count after all.

use alloc::vec::Vec;
use core::time::Duration;

use smallvec::SmallVec;

use super::FailureDetector;
use super::probe::{Probe, worsen_health};
use crate::membership::context::Context;
use crate::membership::timing::probe::ack_timeout;
use crate::util::log::debug;
use crate::util::rtt::Rtt;
use crate::{Address, ConnectionOutcome, Instant, NodeId};

/// Number of members in a row that must be silent before a self-check starts.
const SILENT_THRESHOLD: usize = 3;

/// Maximum number of failed probes that a self-check defers.
const MAX_DEFERRED_PROBES: usize = 32;

/// The self-checks of one node.
#[derive(Clone, Debug, Default)]
pub(super) struct SelfChecks {
    /// The members whose probes have failed since the last ack from any member.
    silent: SmallVec<NodeId, SILENT_THRESHOLD>,
    running: Option<SelfCheck>,
}

/// A self-check in progress.
#[derive(Clone, Debug, Default)]
struct SelfCheck {
    until: Instant,
    /// The deferred probes.
    probes: Vec<Probe>,
}

impl SelfChecks {
    /// Returns the failed probe of a member, if it waits for a self-check.
    pub(super) fn deferred(&mut self, id: &NodeId) -> Option<&mut Probe> {
        self.running.as_mut()?.probes.iter_mut().find(|probe| probe.target.id == *id)
    }

    /// Drops the failed probes of a member that has answered after all.
    pub(super) fn drop_deferred(&mut self, id: &NodeId) {
        if let Some(self_check) = &mut self.running {
            self_check.probes.retain(|probe| probe.target.id != *id);
        }
    }

    pub(super) fn next_timeout(&self) -> Option<Instant> {
        self.running.as_ref().map(|self_check| self_check.until)
    }

    pub(super) fn postpone(&mut self, pause: Duration) {
        if let Some(self_check) = &mut self.running {
            self_check.until = self_check.until + pause;
        }
    }

    /// Records a failed probe of `target`, one of `peers` live members. Returns whether to start a self-check.
    fn on_silence(&mut self, target: NodeId, peers: usize) -> bool {
        if self.silent.contains(&target) || self.silent.len() == SILENT_THRESHOLD {
            return false;
        }
        self.silent.push(target);
        debug_assert!(self.silent.len() <= SILENT_THRESHOLD, "the list stays inline");
        self.are_enough_silent(peers)
    }

    /// Returns whether three of `peers` live members are silent, or both of two. The silence of a single peer is
    /// taken for its crash, or the survivor of two nodes could never take over.
    fn are_enough_silent(&self, peers: usize) -> bool {
        peers > 1 && self.silent.len() >= peers.min(SILENT_THRESHOLD)
    }
}

impl FailureDetector {
    /// Defers the failure of a full probe during a search or self-check. Returns whether it did.
    pub(super) fn defer_failure<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        probe: &Probe,
    ) -> bool {
        // A member that has never answered may not exist. Its silence counts only if too few others have answered,
        // as right after a join.
        let verified = || cx.table.live().filter(|slot| slot.is_verified());
        if !cx.table.is_verified(&probe.target.id) && verified().nth(SILENT_THRESHOLD).is_some() {
            return false;
        }
        if self.search.is_searching() {
            cx.stats.detector.accusations_withheld += 1;
            return true;
        }
        let is_current = probe.connectivity_epoch == self.search.connectivity_epoch();
        let peers = cx.table.live_count();
        let are_enough_silent = is_current && self.self_checks.on_silence(probe.target.id, peers);
        let lacks_nacks = probe.health_penalty > 0;
        if are_enough_silent || (lacks_nacks && self.self_checks.running.is_none()) {
            self.start_self_check(cx);
        }
        let Some(self_check) = &mut self.self_checks.running else { return false };
        if self_check.probes.len() < MAX_DEFERRED_PROBES {
            self_check.probes.push(probe.clone());
        } else {
            cx.stats.detector.accusations_withheld += 1;
        }
        true
    }

    /// Pings the members that this node heard from last, even silent ones: a small cluster has no others.
    fn start_self_check<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        debug!(cx, "checking own connectivity before counting failed probes");
        for to in self.quorum.recent_peers().filter(|id| cx.table.is_live(id)) {
            cx.ping_once(to, None);
        }
        let until = cx.now + ack_timeout(cx, Rtt::UNKNOWN) * cx.timing.health_factor();
        self.self_checks.running.get_or_insert_default().until = until;
    }

    /// Fails an expired self-check: worsens local health, and starts a search if enough members are silent.
    pub(super) fn on_self_check_timeout<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        let expired = self.self_checks.running.take_if(|self_check| self_check.until <= cx.now);
        let Some(self_check) = expired else { return };
        if self.self_checks.are_enough_silent(cx.table.live_count()) {
            self.search.start(cx);
        }
        for probe in self_check.probes {
            // A refusal shows that this node's network works.
            if probe.connection != ConnectionOutcome::Refused {
                worsen_health(cx, probe.health_penalty);
            }
            if self.search.is_searching() {
                cx.stats.detector.accusations_withheld += 1;
                self.keep_probing(cx, &probe.target.id, probe.connectivity_epoch);
            } else {
                self.on_confirmed_failure(cx, &probe);
            }
        }
    }

    /// Handles an ack from any member, which ends a self-check or search.
    pub(crate) fn on_reached<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        self.self_checks.silent.clear();
        self.search.on_reached(cx);
        if let Some(self_check) = self.self_checks.running.take() {
            for probe in self_check.probes {
                self.on_confirmed_failure(cx, &probe);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::testing::id;

    #[test]
    fn three_silent_members_start_one_self_check() {
        let mut checks = SelfChecks::default();
        let results = [1, 2, 2, 1, 3, 4].map(|index| checks.on_silence(id(index), 50));
        assert_eq!(results, [false, false, false, false, true, false]);
    }

    #[test]
    fn small_cluster_starts_self_check_when_all_of_several_peers_are_silent() {
        for (peers, expected) in [(1, None), (2, Some(2)), (3, Some(3))] {
            let mut checks = SelfChecks::default();
            let raised = (1..=peers).find(|&index| checks.on_silence(id(index), peers as usize));
            assert_eq!(raised, expected);
        }
    }
}
