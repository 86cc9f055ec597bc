//! The probe schedule: fixed monitors on `rings` by default, or SWIM's shuffled round-robin.

use alloc::boxed::Box;

use super::rings::Rings;
use super::target::ProbeTarget;
use crate::membership::context::Context;
use crate::membership::round_robin::RoundRobin;
use crate::util::rng::Rng;
use crate::{Address, Config, DetectorKind, Instant, NodeId};

/// The members that are probed, and their order.
#[derive(Clone, Debug)]
pub(super) enum Schedule {
    Shuffled(Shuffled),
    Rings(Box<Rings>),
}

impl Schedule {
    pub(super) fn new(now: Instant, config: &Config, rng: &mut Rng) -> Self {
        match config.detector.kind {
            DetectorKind::Swim => Self::Shuffled(Shuffled::new(now, config, rng)),
            DetectorKind::Rings => Self::Rings(Box::new(Rings::new(now, config, rng))),
        }
    }

    pub(super) fn rings(&self) -> Option<&Rings> {
        match self {
            Self::Shuffled(_) => None,
            Self::Rings(rings) => Some(rings),
        }
    }

    pub(super) fn rings_mut(&mut self) -> Option<&mut Rings> {
        match self {
            Self::Shuffled(_) => None,
            Self::Rings(rings) => Some(rings),
        }
    }

    pub(super) fn next_timeout(&self) -> Instant {
        match self {
            Self::Shuffled(shuffled) => shuffled.next,
            Self::Rings(rings) => rings.next_timeout(),
        }
    }

    /// Takes the next due target.
    pub(super) fn take<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        rng: &mut Rng,
    ) -> Option<ProbeTarget> {
        match self {
            Self::Shuffled(shuffled) => shuffled.take(cx, rng),
            Self::Rings(rings) => rings.take(cx),
        }
    }

    /// Decides whether a random target replaces the `due` one.
    pub(super) fn should_skip(&mut self, rng: &mut Rng, due: ProbeTarget) -> bool {
        match (self, due.ring) {
            (Self::Rings(rings), Some(ring)) => rings.should_skip(rng, ring),
            _ => false,
        }
    }

    /// Handles a change to a member's status.
    pub(super) fn on_change<A: Address>(
        &mut self,
        cx: &Context<'_, A>,
        rng: &mut Rng,
        id: NodeId,
        became_live: bool,
    ) {
        match self {
            Self::Shuffled(shuffled) if became_live => {
                shuffled.round.add(cx.table, cx.table.live_slots(), &id);
            }
            Self::Shuffled(_) => {}
            Self::Rings(rings) => match cx.table.get(&id) {
                Some(slot) if slot.status().is_healthy() => {
                    rings.consider_monitoring(cx, rng, slot);
                }
                _ => rings.replace(cx, rng, id),
            },
        }
    }

    /// Returns a member as the target of an unscheduled probe.
    pub(super) fn target(&self, id: NodeId) -> ProbeTarget {
        match self {
            Self::Shuffled(_) => ProbeTarget::unmonitored(id),
            Self::Rings(rings) => rings.target(id),
        }
    }
}

/// SWIM's schedule. Each round probes every live member once, so a crashed member is probed within two rounds.
#[derive(Clone, Debug)]
pub(super) struct Shuffled {
    next: Instant,
    round: RoundRobin,
}

impl Shuffled {
    fn new(now: Instant, config: &Config, rng: &mut Rng) -> Self {
        // Nodes that start together should not probe together.
        Self {
            next: now + rng.within(config.detector.probe_interval),
            round: RoundRobin::default(),
        }
    }

    fn take<A: Address>(&mut self, cx: &Context<'_, A>, rng: &mut Rng) -> Option<ProbeTarget> {
        if self.next > cx.now {
            return None;
        }
        // Lifeguard slows an unhealthy node's probes. Rings do not, because each target sets the schedule.
        self.next = cx.now + cx.config.detector.probe_interval * cx.timing.health_factor();
        let id = self
            .round
            .take(cx.table, cx.table.live_slots(), rng, |slot| slot.status().is_live())?;
        Some(ProbeTarget::unmonitored(id))
    }
}
