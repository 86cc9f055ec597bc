//! Isolation: a node that reaches no member must not judge others.
//!
//! A node doubts itself after three silent members in a row, or where relays are silent as well. It
//! sets the failed probes aside and pings the members that it heard last. If one of them answers, the
//! probes count. If none does, its local health falls, and after three silent members it is isolated. An isolated node goes through its list: it pings all members in turn, some per interval.

use alloc::vec::Vec;
use core::time::Duration;

use smallvec::SmallVec;

use super::FailureDetector;
use super::probe::Probe;
use super::timing::ack_timeout;
use crate::context::Context;
use crate::member::Slot;
use crate::node::effect::Effect;
use crate::rtt::Rtt;
use crate::{Address, DetectorEvent, Instant, NodeId};

/// Number of members in a row that must be silent before a node doubts itself.
const SILENT: usize = 3;

/// Number of failed probes that wait while a node doubts itself.
const MAX_WAITING: usize = 32;

/// Number of members that an isolated node pings per interval.
const SEARCHED: usize = 8;

/// The reach of one node.
#[derive(Clone, Debug, Default)]
pub(super) struct Isolation {
    /// The members that answered no probe since the last ack.
    silent: SmallVec<[NodeId; SILENT]>,
    doubt: Option<Doubt>,
    isolated: bool,
    /// The connectivity epoch: the number of isolations that ended.
    connectivity: u32,
    /// The place of the search in the list of live members.
    place: usize,
    /// When this node last pinged a member back.
    pinged_back: Option<Instant>,
}

/// The time in which a node doubts itself.
#[derive(Clone, Debug)]
struct Doubt {
    until: Instant,
    /// The failed probes, which count if a member answers.
    probes: Vec<Probe>,
}

impl Isolation {
    pub(super) fn is_isolated(&self) -> bool {
        self.isolated
    }

    /// Returns the connectivity epoch. A probe that began in an earlier one may have failed because
    /// this node was cut off.
    pub(super) fn connectivity(&self) -> u32 {
        self.connectivity
    }

    pub(super) fn next_timeout(&self) -> Option<Instant> {
        self.doubt.as_ref().map(|doubt| doubt.until)
    }

    pub(super) fn postpone(&mut self, pause: Duration) {
        if let Some(doubt) = &mut self.doubt {
            doubt.until = doubt.until + pause;
        }
    }

    /// Notes the failed probe of `target`, one of `peers` live members that have answered before.
    /// Returns whether the node begins to doubt itself.
    fn on_silence(&mut self, target: NodeId, peers: usize) -> bool {
        if peers <= SILENT || self.silent.contains(&target) || self.silent.len() == SILENT {
            return false;
        }
        self.silent.push(target);
        self.silent.len() == SILENT
    }
}

impl FailureDetector {
    /// Sets the failure of a full probe aside if this node is isolated or doubts itself. Returns
    /// whether it did.
    pub(super) fn set_aside<A: Address>(&mut self, cx: &mut Context<'_, A>, probe: &Probe) -> bool {
        let target = cx.table.get(&probe.target.id);
        // A member that has never answered proves nothing.
        let is_proof = target.is_some_and(Slot::is_verified);
        if !is_proof {
            return false;
        }
        if self.isolation.isolated {
            cx.stats.detector.accusations_withheld += 1;
            return true;
        }
        let is_current = probe.connectivity == self.isolation.connectivity;
        let peers = || cx.table.live().filter(|slot| slot.is_verified()).take(SILENT + 1).count();
        let is_third = is_current && self.isolation.on_silence(probe.target.id, peers());
        if is_third || probe.doubt > 0 && self.isolation.doubt.is_none() {
            self.doubt(cx);
        }
        match &mut self.isolation.doubt {
            Some(doubt) if doubt.probes.len() < MAX_WAITING => {
                doubt.probes.push(probe.clone());
                true
            }
            Some(_) => {
                cx.stats.detector.accusations_withheld += 1;
                true
            }
            None => self.isolation.isolated,
        }
    }

    /// Pings the members that this node heard last.
    fn doubt<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        let silent = &self.isolation.silent;
        let contacts = self.quorum.contacts().filter(|id| !silent.contains(id));
        let live =
            |id: &NodeId| cx.table.get(id).is_some_and(|slot| slot.member.status().is_live());
        let contacts: SmallVec<[NodeId; 4]> = contacts.filter(live).collect();
        for to in contacts {
            cx.greet(to, None);
        }
        let until = cx.now + self.health.stretch(ack_timeout(cx, Rtt::UNKNOWN));
        let probes = self.isolation.doubt.take().map_or(Vec::new(), |doubt| doubt.probes);
        self.isolation.doubt = Some(Doubt { until, probes });
    }

    /// Ends a doubt that no answer has ended: this node is slow, and isolated if it was the third
    /// silent member.
    pub(super) fn on_isolation_timeout<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        let Some(doubt) = self.isolation.doubt.take_if(|doubt| doubt.until <= cx.now) else {
            return;
        };
        self.isolation.isolated = self.isolation.silent.len() == SILENT;
        if self.isolation.isolated {
            cx.push(Effect::Report(DetectorEvent::Isolated));
        }
        for probe in doubt.probes {
            self.health.worsen(probe.doubt);
            if self.isolation.isolated {
                cx.stats.detector.accusations_withheld += 1;
                self.keep_probing(cx, &probe.target.id, probe.connectivity);
            } else {
                self.on_proven_failure(cx, &probe);
            }
        }
        self.search(cx);
    }

    /// Notes that a member answered a ping of this node: this node is not cut off.
    pub(crate) fn on_reached<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        self.isolation.silent.clear();
        if core::mem::take(&mut self.isolation.isolated) {
            self.isolation.connectivity = self.isolation.connectivity.wrapping_add(1);
            cx.push(Effect::Report(DetectorEvent::Reconnected));
        }
        if let Some(doubt) = self.isolation.doubt.take() {
            for probe in doubt.probes {
                self.on_proven_failure(cx, &probe);
            }
        }
    }

    /// Notes a packet of a verified member. An isolated node pings the member back.
    pub(crate) fn on_heard<A: Address>(&mut self, cx: &mut Context<'_, A>, id: NodeId) {
        self.quorum.on_heard(cx.now, id);
        let recent = |at| cx.now.saturating_duration_since(at) < cx.config.detector.probe_timeout;
        if self.isolation.isolated && !self.isolation.pinged_back.is_some_and(recent) {
            self.isolation.pinged_back = Some(cx.now);
            cx.greet(id, None);
        }
    }

    /// Pings the next members of the list while this node is isolated.
    pub(super) fn search<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        if !self.isolation.isolated {
            return;
        }
        let slots = cx.table.live_slots();
        for _ in 0..SEARCHED.min(slots.len()) {
            self.isolation.place = (self.isolation.place + 1) % slots.len();
            if let Some(slot) = cx.table.records.get(slots[self.isolation.place]) {
                cx.greet(slot.member.id, None);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::id;

    #[test]
    fn three_silent_members_raise_doubt_once() {
        let mut isolation = Isolation::default();
        let told = [1, 2, 2, 1, 3, 4].map(|index| isolation.on_silence(id(index), 50));
        assert_eq!(told, [false, false, false, false, true, false]);
        // Among four nodes three can be dead.
        let mut isolation = Isolation::default();
        assert!(!(1..=3).any(|index| isolation.on_silence(id(index), 3)));
    }
}
