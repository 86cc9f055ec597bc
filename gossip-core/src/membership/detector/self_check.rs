//! Self-checks: a node that reaches no member must not suspect others.
//!
//! A node starts a *self-check* after three different members in a row are silent (both peers, in a cluster of three),
//! or when relays are silent too. It defers the failed probes and pings the members that it heard from last. If one of
//! them responds, the probes count. Otherwise its local health drops. A member that has never responded may not exist,
//! so its silence counts only while at most three others have responded, as is the case right after a join.
//!
//! If silent members triggered a self-check that fails, the node starts a `search`.

use alloc::vec::Vec;
use core::time::Duration;

use smallvec::SmallVec;

use super::FailureDetector;
use super::probe::Probe;
use crate::membership::context::Context;
use crate::membership::timing::probe::ack_timeout;
use crate::util::rtt::Rtt;
use crate::{Address, ConnectionOutcome, Instant, NodeId};

/// Number of members in a row that must be silent before a self-check starts.
const SILENT_THRESHOLD: usize = 3;

/// Number of failed probes that a self-check defers.
const MAX_DEFERRED_PROBES: usize = 32;

/// The self-checks of one node.
#[derive(Clone, Debug, Default)]
pub(super) struct SelfChecks {
    /// The members that answered no probe since the last ack.
    silent: SmallVec<[NodeId; SILENT_THRESHOLD]>,
    running: Option<SelfCheck>,
}

/// A self-check in progress.
#[derive(Clone, Debug)]
struct SelfCheck {
    until: Instant,
    /// The failed probes, which count if a member answers.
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

    /// Records the failed probe of `target`, one of `peers` live members. Returns whether a self-check should start.
    fn on_silence(&mut self, target: NodeId, peers: usize) -> bool {
        if self.silent.contains(&target) || self.silent.len() == SILENT_THRESHOLD {
            return false;
        }
        self.silent.push(target);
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
        let peers = cx.table.live().len();
        let is_enough = is_current && self.self_checks.on_silence(probe.target.id, peers);
        if is_enough || probe.health_penalty > 0 && self.self_checks.running.is_none() {
            self.start_self_check(cx);
        }
        match &mut self.self_checks.running {
            Some(self_check) if self_check.probes.len() < MAX_DEFERRED_PROBES => {
                self_check.probes.push(probe.clone());
                true
            }
            Some(_) => {
                cx.stats.detector.accusations_withheld += 1;
                true
            }
            None => false,
        }
    }

    /// Pings the members that this node heard from last, even silent ones: a small cluster has no others.
    fn start_self_check<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        let live = |id: &NodeId| cx.table.get(id).is_some_and(|slot| slot.status().is_live());
        for to in self.quorum.recent_peers().filter(live) {
            cx.ping_once(to, None);
        }
        let until = cx.now + ack_timeout(cx, Rtt::UNKNOWN) * cx.timing.health_factor();
        let probes =
            self.self_checks.running.take().map_or(Vec::new(), |self_check| self_check.probes);
        self.self_checks.running = Some(SelfCheck { until, probes });
    }

    /// Ends a self-check that no member has answered.
    pub(super) fn on_self_check_timeout<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        if let Some(self_check) =
            self.self_checks.running.take_if(|self_check| self_check.until <= cx.now)
        {
            self.on_self_check_failed(cx, self_check);
        }
    }

    /// Concludes that this node is slow, and begins the search if enough members are silent.
    fn on_self_check_failed<A: Address>(&mut self, cx: &mut Context<'_, A>, self_check: SelfCheck) {
        if self.self_checks.are_enough_silent(cx.table.live().len()) {
            self.search.start(cx);
        }
        for probe in self_check.probes {
            // A refusal shows that this node's network works.
            if probe.connection != ConnectionOutcome::Refused {
                cx.timing.health.worsen(probe.health_penalty);
            }
            if self.search.is_searching() {
                cx.stats.detector.accusations_withheld += 1;
                self.keep_probing(cx, &probe.target.id, probe.connectivity_epoch);
            } else {
                self.on_confirmed_failure(cx, &probe);
            }
        }
    }

    /// Records that a member answered a ping of this node: this node is not cut off.
    pub(crate) fn on_reached<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        self.self_checks.silent.clear();
        if self.search.is_isolated() {
            // These probes failed for a reason.
            self.timed_out.clear();
        }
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
    fn all_peers_of_small_cluster_start_self_check_unless_there_is_one() {
        for (peers, expected) in [(1, None), (2, Some(2)), (3, Some(3))] {
            let mut checks = SelfChecks::default();
            let raised = (1..=peers).find(|&index| checks.on_silence(id(index), peers as usize));
            assert_eq!(raised, expected);
        }
    }
}
