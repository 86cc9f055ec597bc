//! The congestion window of one member. It follows the queueing delay, as in FAST TCP.
//!
//! Each flow may use the whole window, which settles where the queue holds [`TARGET`] plus an *allowance* of bytes per
//! flow. Flows that see the same delay thus get the same rate, without a scheduler and also across nodes.

use core::mem::take;
use core::ops::Range;

use super::rtt::{Micros, Rtt, TARGET};

const MIN_SIZE: u64 = 1_000;
const INITIAL_SIZE: u64 = 36_000;
const MAX_SIZE: u64 = 64 << 20;

/// The usual allowance, and the largest for large requests.
const ALLOWANCE: u64 = 2_400;
const MAX_BURST: u64 = 32_000;

/// Samples without a queue after which slow start resumes.
const CALM_SAMPLES: u8 = 8;

#[derive(Clone, Debug)]
pub(super) struct Window {
    pub(super) size: u64,
    /// Whether a flow has used half of the window since the last sample.
    pub(super) is_limited: bool,
    /// The bytes by which it may grow. A connection that waits for a retransmission leaves the queue empty, too.
    pub(super) delivered: u64,
    /// Half the size of recent requests. TCP sends each as a burst, which the queue must be allowed to hold.
    pub(super) burst: u64,
    until_slow_start: u8,
    halved_at: Micros,
}

impl Window {
    pub(super) fn new() -> Self {
        Self {
            size: INITIAL_SIZE,
            is_limited: false,
            delivered: 0,
            burst: 0,
            until_slow_start: 0,
            halved_at: 0,
        }
    }

    /// Returns whether each sample doubles the window.
    pub(super) fn is_growing(&self) -> bool {
        self.is_limited && self.until_slow_start == 0 && self.delivered > 0
    }

    /// Resizes the window after a sample of the RTT. `is_dropped` means that a full queue has lost the ping.
    pub(super) fn on_sample(&mut self, rtt: &Rtt, is_dropped: bool) {
        let is_calm = rtt.queueing_delay() < TARGET / 2 && !is_dropped;
        self.until_slow_start =
            if is_calm { self.until_slow_start.saturating_sub(1) } else { CALM_SAMPLES };
        // With many flows, the usual allowances alone would fill a slow link's queue.
        let allowance = ALLOWANCE.min(self.size / 2 + MIN_SIZE / 5).max(self.burst);
        let ideal = self.size * rtt.target() / rtt.current.max(1) + allowance;
        let size = match (self.size + ideal) / 2 {
            size if is_dropped => size.min(self.size * 7 / 10),
            _ if self.until_slow_start == 0 => MAX_SIZE,
            size => size,
        };
        let delivered = take(&mut self.delivered);
        let may_grow = self.is_limited && rtt.latest < rtt.current + TARGET;
        let growth = if may_grow { delivered } else { 0 };
        self.size = size.min(self.size + growth).clamp(MIN_SIZE, MAX_SIZE);
    }

    pub(super) fn on_request(&mut self, len: u64) {
        self.burst = (self.burst - self.burst / 16).max(MAX_BURST.min(len / 2));
    }

    /// Halves the window if a request took half of the time for which it was `awaited`. Its flow had `used` bytes.
    pub(super) fn on_request_ended(
        &mut self,
        now: Micros,
        rtt: &Rtt,
        awaited: Range<Micros>,
        used: u64,
    ) {
        let timeout = awaited.end.saturating_sub(awaited.start);
        let is_slow = 2 * (now - awaited.start) > timeout;
        // A short queue drops packets before it shows much delay. On a long path, random loss looks the same.
        let may_be_queue = self.until_slow_start > 0 || (1..timeout / 12).contains(&rtt.base);
        if is_slow && may_be_queue && awaited.start >= self.halved_at {
            self.size = MIN_SIZE.max(self.size.min(used) / 2);
            self.halved_at = now;
            self.until_slow_start = CALM_SAMPLES;
        }
    }
}
