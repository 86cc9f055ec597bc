//! Exponential backoff after spurious timeouts.
//!
//! A full queue delays acks beyond the end of their probes. Each failed probe then costs more pings, a suspicion and a
//! refutation, which keep the queue full. A node that learns that timeouts were wrong therefore slows down. Real
//! failures give no such signal, so they do not slow detection.
//!
//! A short partition causes the same signals without any queue. So a run of *prompt* acks, which are about as fast as
//! before the timeouts, ends the backoff at once. Otherwise the level decays, unless slow acks show that a queue
//! remains.
//!
//! All time constants in this file are in probe intervals.

use core::time::Duration;

use crate::Instant;
use crate::id::ShortId;
use crate::util::backoff::Backoff;

/// Each level doubles the timeouts.
const MAX_LEVEL: u8 = 4;

/// Window in which three signals start a backoff. During a backoff, two signals raise the level, because the node
/// probes less. Consecutive signals about one member count once, since that member may be at fault.
const SIGNAL_WINDOW: u32 = 8;

/// How long weak signals count after a strong signal.
const ALERT_WINDOW: u32 = 60;

/// The level falls by one after this long without a raise or a slow ack.
const DECAY: u32 = 15;

/// Number of consecutive prompt acks that end a backoff.
const PROMPT_ACKS: u8 = 8;

/// How long prompt acks do not count after a slow one. That ack proves a queue, which only the backoff may have drained.
const QUEUE_WINDOW: u32 = 30;

/// Evidence that a timeout was spurious.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Signal {
    /// A member sent a datagram after its probe failed, or refuted its death.
    Strong,
    /// A suspect has refuted, or a probe needed relays during a backoff. Random loss causes that too.
    Weak,
}

/// The node-wide backoff level, which spurious timeouts raise, and prompt acks or time lower.
#[derive(Clone, Debug, Default)]
pub(crate) struct CongestionBackoff {
    level: u8,
    started_at: Instant,
    raised_at: Instant,
    decays_at: Instant,
    alert_until: Instant,
    /// The expiry of the last two signals, newest first. They are about different members.
    recent: [Instant; 2],
    /// The member of the last signal.
    signaller: ShortId,
    /// The longest RTT of a prompt ack.
    pub(crate) prompt_rtt: Duration,
    /// The delay that an ack may have on any path without showing a queue.
    jitter: Duration,
    /// Number of consecutive prompt acks at this level.
    prompt_acks: u8,
    queued_until: Instant,
    interval: Duration,
}

impl CongestionBackoff {
    pub(super) fn new(interval: Duration, probe_timeout: Duration) -> Self {
        let jitter = probe_timeout / 10;
        // A backoff may start before any RTT is known. Acks within the jitter are prompt on every path.
        Self { interval, jitter, prompt_rtt: jitter, ..Self::default() }
    }

    /// Sets the longest RTT that the node sees without a queue.
    pub(crate) fn set_usual_rtt(&mut self, rtt: Duration) {
        self.prompt_rtt = rtt * 3 / 2 + self.jitter;
    }

    pub(crate) fn level(&self) -> u8 {
        self.level
    }

    pub(crate) fn factor(&self) -> u32 {
        Backoff::new(self.level).factor()
    }

    /// Returns whether a timeout recently proved spurious, or a partition recently healed.
    pub(crate) fn is_alert(&self, now: Instant) -> bool {
        self.level > 0 || now < self.alert_until
    }

    /// Makes weak signals count for the next [`ALERT_WINDOW`].
    pub(crate) fn alert(&mut self, now: Instant) {
        self.alert_until = now + self.interval * ALERT_WINDOW;
    }

    pub(crate) fn on_signal(&mut self, now: Instant, about: ShortId, signal: Signal) {
        if signal == Signal::Strong {
            self.alert(now);
        } else if self.alert_until <= now {
            return;
        }
        let [last, second_last] = self.recent;
        if about == self.signaller && (now < last || self.level > 0) {
            return;
        }
        self.signaller = about;
        self.recent = [now + self.interval * SIGNAL_WINDOW, last];
        let oldest_needed = if self.level > 0 { last } else { second_last };
        if now < oldest_needed {
            self.raise(now);
        }
    }

    /// Raises the level if there is a recent signal, without waiting for more.
    pub(crate) fn raise_early(&mut self, now: Instant) {
        if now < self.recent[0] {
            self.raise(now);
        }
    }

    /// Handles the RTT of a first ping. Returns whether it is prompt, and no other has recently shown a queue.
    pub(crate) fn on_rtt(&mut self, now: Instant, rtt: Duration) -> bool {
        // An earlier ping may have waited on a stream for a partition to end.
        if rtt > self.prompt_rtt && self.level > 0 && self.started_at + rtt <= now {
            self.queued_until = now + self.interval * QUEUE_WINDOW;
            // A lower level would restart the failures. The limit is for a path that has become longer for good.
            if now < self.alert_until + self.interval * ALERT_WINDOW {
                self.decays_at = now + self.interval * DECAY;
            }
        }
        rtt <= self.prompt_rtt && self.queued_until <= now
    }

    /// Counts a probe towards the end of a backoff, or restarts the count. Returns whether that needs another ack now.
    pub(crate) fn on_probe(&mut self, is_prompt: bool) -> bool {
        self.prompt_acks = if is_prompt && self.level > 0 { self.prompt_acks + 1 } else { 0 };
        if self.prompt_acks == PROMPT_ACKS {
            self.level = 0;
            self.recent = [Instant::ORIGIN; 2];
        }
        is_prompt && self.level > 0
    }

    /// Raises the level, at most once per interval, so that one burst of signals counts once.
    fn raise(&mut self, now: Instant) {
        self.recent = [Instant::ORIGIN; 2];
        if self.level == 0 {
            self.started_at = now;
        }
        if self.level == 0 || self.raised_at + self.interval <= now {
            self.level = MAX_LEVEL.min(self.level + 1);
            self.raised_at = now;
            self.decays_at = now + self.interval * DECAY;
            self.prompt_acks = 0;
        }
    }

    /// Lowers the level if that is due. It needs no timer, because probes wake the node often enough.
    pub(crate) fn decay(&mut self, now: Instant) {
        while self.level > 0 && self.decays_at <= now {
            self.level -= 1;
            self.decays_at = self.decays_at + self.interval * DECAY;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Signal::{Strong, Weak};
    use super::*;

    fn at(second: u32) -> Instant {
        Instant::ORIGIN + Duration::from_secs(second.into())
    }

    /// Returns the backoff after a sequence of `(second, member, signal)`.
    fn after(signals: impl IntoIterator<Item = (u32, u32, Signal)>) -> CongestionBackoff {
        let mut backoff =
            CongestionBackoff::new(Duration::from_secs(1), Duration::from_millis(500));
        for (second, member, signal) in signals {
            backoff.on_signal(at(second), ShortId(member), signal);
        }
        backoff
    }

    #[test]
    fn raise_needs_three_signals_about_several_members_within_eight_intervals() {
        assert_eq!(after([(0, 1, Strong), (1, 2, Strong), (7, 3, Strong)]).level, 1);
        assert_eq!(after([(0, 1, Strong), (1, 2, Strong), (8, 3, Strong)]).level, 0);
        assert_eq!(after((0..20).map(|index| (0, index / 10, Strong))).level, 0);
        assert_eq!(after([(0, 1, Strong), (1, 2, Strong), (2, 1, Strong)]).level, 1);
    }

    #[test]
    fn weak_signals_count_only_soon_after_a_strong_one() {
        let weak = |second| (1..=3).map(move |member| (second, member, Weak));
        assert_eq!(after(weak(0)).level, 0);
        assert_eq!(after([(0, 9, Strong)].into_iter().chain(weak(59))).level, 1);
        assert_eq!(after([(0, 9, Strong)].into_iter().chain(weak(60))).level, 0);
    }

    #[test]
    fn one_member_raises_the_level_early_only_once() {
        let mut backoff = after([]);
        for (second, member, level) in [(0, 1, 1), (1, 1, 1), (2, 2, 2)] {
            backoff.on_signal(at(second), ShortId(member), Strong);
            backoff.raise_early(at(second));
            assert_eq!(backoff.level, level);
        }
    }

    /// Returns a backoff that has started at second 0, and takes 50 ms as prompt.
    fn started() -> CongestionBackoff {
        after((1..=3).map(|member| (0, member, Strong)))
    }

    /// Returns the level after acks with these RTTs in milliseconds.
    fn level_after(backoff: &mut CongestionBackoff, second: u32, rtts: &[u64]) -> u8 {
        for &rtt in rtts {
            let is_prompt = backoff.on_rtt(at(second), Duration::from_millis(rtt));
            backoff.on_probe(is_prompt);
        }
        backoff.level
    }

    #[test]
    fn eight_prompt_acks_in_a_row_end_a_backoff() {
        let mut backoff = started();
        assert_eq!(level_after(&mut backoff, 2, &[50; 7]), 1);
        backoff.on_probe(false);
        assert_eq!(level_after(&mut backoff, 2, &[50; 7]), 1);
        assert_eq!(level_after(&mut backoff, 2, &[50]), 0);
    }

    #[test]
    fn prompt_acks_do_not_count_soon_after_a_slow_one() {
        let mut backoff = started();
        assert_eq!(level_after(&mut backoff, 1, &[51]), 1);
        assert_eq!(level_after(&mut backoff, 30, &[1; 20]), 1);
        assert_eq!(level_after(&mut backoff, 31, &[1; 8]), 0);
    }

    #[test]
    fn ping_from_before_the_backoff_shows_no_queue() {
        let mut backoff = started();
        assert_eq!(level_after(&mut backoff, 1, &[1_001]), 1);
        assert_eq!(level_after(&mut backoff, 1, &[1; 8]), 0);
        backoff.raise(at(9));
        assert_eq!(level_after(&mut backoff, 10, &[1_001]), 1);
        assert_eq!(level_after(&mut backoff, 10, &[1; 8]), 0);
    }

    #[test]
    fn ping_from_before_a_further_raise_shows_a_queue() {
        let mut backoff = started();
        backoff.raise(at(2));
        assert_eq!(level_after(&mut backoff, 3, &[2_000]), 2);
        assert_eq!(level_after(&mut backoff, 3, &[1; 8]), 2);
    }

    #[test]
    fn slow_acks_hold_the_level_for_two_minutes() {
        let mut backoff = started();
        let end = (1..).find(|&second| {
            backoff.decay(at(second));
            level_after(&mut backoff, second, &[51]) == 0
        });
        assert_eq!(end, Some(119 + DECAY));
    }

    #[test]
    fn level_rises_once_per_interval_and_decays_within_a_minute() {
        let storm = |last: u32| after((0..9 * (last + 1)).map(|index| (index / 9, index, Strong)));
        assert_eq!([0, 1, 2, 3, 99].map(|last| storm(last).level), [1, 2, 3, 4, 4]);
        let mut backoff = storm(7);
        for (second, level) in [(21, 4), (22, 3), (66, 1), (67, 0)] {
            backoff.decay(at(second));
            assert_eq!(backoff.level, level);
        }
    }
}
