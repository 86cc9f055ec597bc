//! The RTT to a member, and the part of it that is no queue.
//!
//! The base RTT falls at once. A higher RTT may be a queue of the members, a queue of foreign traffic or a longer path.
//! A *drain* removes the first: all flows pause briefly, as in BBR's ProbeRTT, and the base rises if most remains.
//! A windowed minimum would creep up with the queue that the members themselves keep.
//!
//! One member's pause hardly shortens a queue that many share. Drains therefore begin at fixed times of the wall clock.

use core::mem::replace;
use core::ops::Range;

/// A time or a duration in microseconds.
pub(super) type Micros = u64;

/// The queueing delay at which the window aims.
pub(super) const TARGET: Micros = 20_000;

/// The time between drains, and the least time for which a queue must stand before one.
const DRAIN_PERIOD: Micros = 5_000_000;
const MIN_STANDING: Micros = 1_000_000;

const MAX_DRAIN_TIME: Micros = 500_000;

/// All estimates are zero until the first ack.
#[derive(Clone, Debug, Default)]
pub(super) struct Rtt {
    /// The least RTT ever. A full queue can pass for a longer path, and its losses must still count.
    min: Micros,
    pub(super) base: Micros,
    pub(super) latest: Micros,
    /// The lesser of the last two samples, because a busy host delays a single one.
    pub(super) current: Micros,
    drain: Option<Drain>,
}

/// A pause of all flows, which is planned or has yet to show its effect.
#[derive(Clone, Debug)]
struct Drain {
    pause: Range<Micros>,
    /// The least RTT since it was planned.
    least: Micros,
    /// The RTT just before the pause.
    before: Micros,
}

impl Drain {
    /// Returns when the queue should be empty. Members with shorter pauses have not resumed yet.
    fn probe_at(&self) -> Micros {
        self.pause.end - (self.pause.end - self.pause.start) / 4
    }
}

impl Rtt {
    pub(super) fn queueing_delay(&self) -> Micros {
        self.current.saturating_sub(self.base)
    }

    /// Returns the RTT at which the window aims. Foreign TCP flows keep a queue that varies, and the base is only its
    /// low point. Without a margin, they would take the whole link.
    pub(super) fn target(&self) -> Micros {
        self.base + TARGET + (self.base - self.min) / 4
    }

    /// Returns whether a queue can explain a loss.
    pub(super) fn may_be_queued(&self) -> bool {
        self.latest >= self.min + TARGET / 4
    }

    /// Returns the end of a pause that has begun.
    pub(super) fn paused_until(&self, now: Micros) -> Option<Micros> {
        self.drain.as_ref().filter(|it| it.pause.contains(&now)).map(|it| it.pause.end)
    }

    /// Returns when a ping should measure the effect of a drain.
    pub(super) fn probe_at(&self) -> Option<Micros> {
        self.drain.as_ref().map(Drain::probe_at)
    }

    /// Sets the base unless there is one. The first ping may already meet the queue of other members.
    pub(super) fn assume_base(&mut self, rtt: Micros) {
        if self.base == 0 {
            self.min = rtt;
            self.base = rtt;
        }
    }

    pub(super) fn forget_queue(&mut self) {
        self.latest = self.min;
        self.current = self.min;
    }

    /// Adds a sample that may be only a lower bound.
    pub(super) fn add(&mut self, sample: Micros) {
        let previous = replace(&mut self.latest, sample);
        self.current = if previous == 0 { sample } else { sample.min(previous) };
    }

    /// Adds the sample of an ack, and ends the drain that it measures.
    pub(super) fn on_ack(&mut self, now: Micros, sample: Micros) {
        self.add(sample);
        self.assume_base(sample);
        self.min = self.min.min(sample);
        self.base = self.base.min(sample);
        let Some(drain) = &mut self.drain else { return };
        drain.least = drain.least.min(sample);
        if now - sample >= drain.probe_at() {
            // A ping that is much later, because the probe was lost, meets the new queue.
            let is_probe = now - sample < drain.pause.end;
            // Pauses differ a little in length, so a small remainder is the members' own queue too.
            let has_drained = 2 * (sample - self.base) < drain.before.saturating_sub(self.base);
            if is_probe && !has_drained {
                self.base = drain.least;
            }
            self.drain = None;
        } else if now < drain.pause.start {
            drain.before = self.current;
            // The base may include a queue that an earlier drain has missed.
            let time = (self.current - self.min) * 3 / 2 + TARGET;
            drain.pause.end = drain.pause.start + time.min(MAX_DRAIN_TIME);
        }
    }

    /// Plans a drain while a queue limits the flows, and otherwise drops one that has not begun.
    pub(super) fn plan_drain(&mut self, now: Micros, wall_millis: u64, is_limited: bool) {
        if !is_limited || self.latest < self.base + TARGET / 2 {
            self.drain.take_if(|drain| now < drain.pause.start);
        } else if self.drain.is_none() {
            let phase = wall_millis % (DRAIN_PERIOD / 1_000) * 1_000;
            let start = now + (phase + MIN_STANDING).next_multiple_of(DRAIN_PERIOD) - phase;
            self.drain = Some(Drain {
                pause: start..start + TARGET,
                least: self.latest,
                before: self.current,
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Micros = 1_000;

    /// Returns an estimate whose RTT has risen from 20 to 120 ms.
    fn risen(now: Micros, wall_millis: u64) -> Rtt {
        let mut rtt = Rtt::default();
        for sample in [20, 120, 120] {
            rtt.on_ack(now, sample * MS);
            rtt.plan_drain(now, wall_millis, true);
        }
        rtt.on_ack(now, 120 * MS);
        rtt
    }

    #[test]
    fn members_drain_at_the_same_time_of_the_wall_clock() {
        for (now, wall_millis, wait) in
            [(700, 61_000, 4_000), (9_000, 63_500, 1_500), (700, 64_500, 5_500)]
        {
            let rtt = risen(now * MS, wall_millis);
            let start = (now + wait) * MS;
            assert_eq!(
                [start - 1, start].map(|at| rtt.paused_until(at)),
                [None, Some(start + 170 * MS)]
            );
        }
    }

    #[test]
    fn base_rises_only_to_what_a_drain_leaves() {
        for (delay, sample, base) in
            [(0, 20, 20), (0, 60, 20), (0, 90, 90), (0, 200, 120), (50, 120, 20)]
        {
            let mut rtt = risen(1_000 * MS, 1_000);
            let sent_at = rtt.probe_at().unwrap() + delay * MS;
            rtt.on_ack(sent_at + sample * MS, sample * MS);
            assert_eq!((rtt.base, rtt.probe_at()), (base * MS, None));
        }
    }

    #[test]
    fn drain_needs_a_standing_queue_that_limits_a_flow() {
        for (sample, is_limited, drains) in
            [(120, true, true), (120, false, false), (25, true, false)]
        {
            let mut rtt = risen(1_000 * MS, 1_000);
            rtt.on_ack(2_000 * MS, sample * MS);
            rtt.plan_drain(2_000 * MS, 2_000, is_limited);
            assert_eq!(rtt.probe_at().is_some(), drains);
        }
    }
}
