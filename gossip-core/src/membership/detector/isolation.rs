//! Isolation: a node that reaches no member must not suspect others.
//!
//! A node starts a *self-check* after three different members in a row are silent (both peers, in a cluster of three),
//! or when relays are silent too. It defers the failed probes and pings the members that it heard from last. If one of
//! them responds, the probes count. Otherwise its local health drops. A member that has never responded may not exist,
//! so its silence counts only while at most three others have responded, as is the case right after a join.
//!
//! If silent members triggered the self-check, the node then *searches*: it suspects no member and pings all of them in
//! turn. If it probed only the members that it monitors, two survivors of a mass crash might never find each other. It
//! reports isolation after three unanswered rounds of eight pings. An earlier report would be wrong whenever only its
//! recent peers have crashed.
//!
//! A probe that started before the search ended is no evidence of death, but its target is probed again.

use alloc::vec::Vec;
use core::time::Duration;

use smallvec::SmallVec;

use super::FailureDetector;
use super::probe::Probe;
use crate::membership::context::Context;
use crate::membership::effect::Effect;
use crate::membership::timing::probe::ack_timeout;
use crate::util::rtt::Rtt;
use crate::{Address, ConnectionOutcome, DetectorEvent, Instant, NodeId};

/// Number of members in a row that must be silent before a self-check starts.
const SILENT_THRESHOLD: usize = 3;

/// Number of failed probes that a self-check defers.
const MAX_DEFERRED_PROBES: usize = 32;

/// Number of members that a searching node pings per round.
const PINGS_PER_ROUND: usize = 8;

/// Number of unanswered search rounds after which a node is isolated. A node whose recent peers have crashed, or whose
/// pings were lost, finds another member in these.
const CONFIRMING_ROUNDS: u8 = 3;

/// The isolation detector of one node.
#[derive(Clone, Debug, Default)]
pub(super) struct Isolation {
    /// The members that answered no probe since the last ack.
    silent: SmallVec<[NodeId; SILENT_THRESHOLD]>,
    self_check: Option<SelfCheck>,
    state: Connectivity,
    /// The connectivity epoch: the number of searches that ended.
    connectivity_epoch: u32,
    /// The position of the search in the list of live members.
    cursor: usize,
    /// When this node last pinged a member back.
    pinged_back: Option<Instant>,
}

/// Whether members answer a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Connectivity {
    #[default]
    Connected,
    /// The node has begun `rounds` search rounds, and waits for an answer to the last one.
    Unconfirmed {
        rounds: u8,
        until: Instant,
    },
    Isolated,
}

/// A self-check in progress.
#[derive(Clone, Debug)]
struct SelfCheck {
    until: Instant,
    /// The failed probes, which count if a member answers.
    probes: Vec<Probe>,
}

impl Isolation {
    pub(super) fn is_isolated(&self) -> bool {
        self.state == Connectivity::Isolated
    }

    /// Returns whether this node is isolated, or about to confirm that.
    pub(super) fn is_searching(&self) -> bool {
        self.state != Connectivity::Connected
    }

    /// Returns the connectivity epoch. A probe that began in an earlier one may have failed because
    /// this node was cut off.
    pub(super) fn connectivity_epoch(&self) -> u32 {
        self.connectivity_epoch
    }

    /// Returns the failed probe of a member, if it waits for a self-check.
    pub(super) fn deferred(&mut self, id: &NodeId) -> Option<&mut Probe> {
        self.self_check.as_mut()?.probes.iter_mut().find(|probe| probe.target.id == *id)
    }

    pub(super) fn next_timeout(&self) -> Option<Instant> {
        match self.state {
            Connectivity::Unconfirmed { until, .. } => Some(until),
            _ => self.self_check.as_ref().map(|self_check| self_check.until),
        }
    }

    pub(super) fn postpone(&mut self, pause: Duration) {
        if let Some(self_check) = &mut self.self_check {
            self_check.until = self_check.until + pause;
        }
        if let Connectivity::Unconfirmed { until, .. } = &mut self.state {
            *until = *until + pause;
        }
    }

    /// Notes the failed probe of `target`, one of `peers` live members. Returns whether a self-check should start.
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
        if self.isolation.is_searching() {
            cx.stats.detector.accusations_withheld += 1;
            return true;
        }
        let is_current = probe.connectivity_epoch == self.isolation.connectivity_epoch;
        let peers = cx.table.live().len();
        let is_enough = is_current && self.isolation.on_silence(probe.target.id, peers);
        if is_enough || probe.health_penalty > 0 && self.isolation.self_check.is_none() {
            self.start_self_check(cx);
        }
        match &mut self.isolation.self_check {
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
        let recent_peers: SmallVec<[NodeId; 8]> = self.quorum.recent_peers().filter(live).collect();
        for to in recent_peers {
            cx.ping_once(to, None);
        }
        let until = cx.now + ack_timeout(cx, Rtt::UNKNOWN) * cx.timing.health_factor();
        let probes =
            self.isolation.self_check.take().map_or(Vec::new(), |self_check| self_check.probes);
        self.isolation.self_check = Some(SelfCheck { until, probes });
    }

    /// Ends a self-check or a search round that no member has answered.
    pub(super) fn on_isolation_timeout<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        if let Some(self_check) =
            self.isolation.self_check.take_if(|self_check| self_check.until <= cx.now)
        {
            self.on_self_check_failed(cx, self_check);
        } else if let Connectivity::Unconfirmed { rounds, until } = self.isolation.state
            && until <= cx.now
        {
            self.confirm_isolation(cx, rounds);
        }
    }

    /// Concludes that this node is slow, and begins the search if enough members are silent.
    fn on_self_check_failed<A: Address>(&mut self, cx: &mut Context<'_, A>, self_check: SelfCheck) {
        if self.isolation.are_enough_silent(cx.table.live().len()) {
            self.confirm_isolation(cx, 0);
        }
        for probe in self_check.probes {
            // A refusal shows that this node's network works.
            if probe.connection != ConnectionOutcome::Refused {
                cx.timing.health.worsen(probe.health_penalty);
            }
            if self.isolation.is_searching() {
                cx.stats.detector.accusations_withheld += 1;
                self.keep_probing(cx, &probe.target.id, probe.connectivity_epoch);
            } else {
                self.on_confirmed_failure(cx, &probe);
            }
        }
    }

    /// Begins the next search round after `rounds` unanswered ones, or reports the isolation.
    fn confirm_isolation<A: Address>(&mut self, cx: &mut Context<'_, A>, rounds: u8) {
        if rounds < CONFIRMING_ROUNDS {
            let until = cx.now + ack_timeout(cx, Rtt::UNKNOWN);
            self.isolation.state = Connectivity::Unconfirmed { rounds: rounds + 1, until };
            self.ping_search_round(cx);
        } else {
            self.isolation.state = Connectivity::Isolated;
            cx.push(Effect::Report(DetectorEvent::Isolated));
        }
    }

    /// Notes that a member answered a ping of this node: this node is not cut off.
    pub(crate) fn on_reached<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        self.isolation.silent.clear();
        if self.isolation.is_searching() {
            if self.isolation.is_isolated() {
                cx.push(Effect::Report(DetectorEvent::Reconnected));
            }
            self.isolation.state = Connectivity::Connected;
            self.isolation.connectivity_epoch = self.isolation.connectivity_epoch.wrapping_add(1);
        }
        if let Some(self_check) = self.isolation.self_check.take() {
            for probe in self_check.probes {
                self.on_confirmed_failure(cx, &probe);
            }
        }
    }

    /// Notes a packet of a verified member. A searching node pings the member back.
    pub(crate) fn on_heard<A: Address>(&mut self, cx: &mut Context<'_, A>, id: NodeId) {
        self.quorum.on_heard(cx.now, id);
        let recent = |at| cx.now.saturating_duration_since(at) < cx.timing.probe_timeout();
        if self.isolation.is_searching() && !self.isolation.pinged_back.is_some_and(recent) {
            self.isolation.pinged_back = Some(cx.now);
            cx.ping_once(id, None);
        }
    }

    /// Pings the next members of the list while this node searches.
    pub(super) fn ping_search_round<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        if !self.isolation.is_searching() {
            return;
        }
        let slots = cx.table.live_slots();
        for _ in 0..PINGS_PER_ROUND.min(slots.len()) {
            self.isolation.cursor = (self.isolation.cursor + 1) % slots.len();
            if let Some(slot) = cx.table.records.get(slots[self.isolation.cursor]) {
                cx.ping_once(slot.member.id, None);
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
        let mut isolation = Isolation::default();
        let results = [1, 2, 2, 1, 3, 4].map(|index| isolation.on_silence(id(index), 50));
        assert_eq!(results, [false, false, false, false, true, false]);
    }

    #[test]
    fn all_peers_of_small_cluster_start_self_check_unless_there_is_one() {
        for (peers, expected) in [(1, None), (2, Some(2)), (3, Some(3))] {
            let mut isolation = Isolation::default();
            let raised = (1..=peers).find(|&index| isolation.on_silence(id(index), peers as usize));
            assert_eq!(raised, expected);
        }
    }
}
