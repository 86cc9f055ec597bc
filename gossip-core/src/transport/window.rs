//! Limits on concurrent operations that adapt to their callers' timeouts (AIMD).
//!
//! Operations that share a bottleneck time out together. So a flow's *window* halves or more when they *miss* their
//! timeouts, and only a miss takes it below its initial size. A smaller window cures neither packet loss nor a slow
//! handler, so a few late operations in a row are tolerated where these can explain them. Calls also get a
//! [grace period](Windows::with_grace_period), in case their member has only paused.
//!
//! A small window grows while one more operation would leave time to spare. A slow handler or a long path never leaves
//! any, so the window also *probes* for bandwidth: it grows until the next miss, and then backs off.
//!
//! A flow with a long timeout could fill a link, and starve the others. It therefore keeps a larger window only while
//! a standing queue causes less than half of its latency.

use alloc::vec::Vec;
use core::mem::take;
use core::ops::Range;
use core::time::Duration;

use crate::time::micros;
use crate::{Instant, NodeId};

/// Number of flows whose windows are remembered. Beyond it, the oldest returns to the initial window.
pub(crate) const MAX_FLOWS: usize = 64;

/// Concurrent operations from which a flow is remembered, to learn its latency before a queue builds up.
const MIN_BUSY: usize = 4;

/// The grace period in timeouts. After a pause, a callee needs up to one to receive its overdue calls, and one to respond.
const GRACE_IN_TIMEOUTS: u32 = 2;

/// Windows are fixed-point numbers with this unit.
const ONE: usize = 1 << 10;

/// The most late operations in a row that can be a coincidence.
pub(crate) const MAX_TOLERANCE: u32 = 12;

/// The delay of a probe in timeouts, indexed by the number of failed probes. The first starts at once, because the misses
/// may have come from a pause. Each failure costs about two timeouts of goodput.
const PROBE_DELAYS: [u32; 3] = [0, 8, 32];

/// Number of timeouts without a response after which a window is forgotten. Calls that wait for each other would
/// otherwise never get out of a window that is too small for them.
const TTL_IN_TIMEOUTS: u32 = 3;

/// Operations in which a window grows by one. Latency shows an excess only a round later, so a window that doubled
/// would overshoot, and lose a round of operations.
const OPERATIONS_PER_STEP: usize = 4;

/// Number of samples over which latencies are smoothed.
const SMOOTHING: u32 = 16;

/// Number of samples whose mean is the first base latency. A cache hit finishes first, and more samples would include the
/// queue of the first burst.
const FIRST_SAMPLES: u32 = 3;

/// A rise in latency that scheduling alone can explain.
const LATENCY_NOISE: Duration = Duration::from_millis(20);

/// A member, and the topic or class of the operations.
pub(crate) type Flow = (NodeId, u64);

/// An operation that counts towards a window.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Operation {
    pub(crate) flow: Flow,
    /// Number of operations in its flow at its start, including itself.
    pub(crate) concurrent: usize,
    /// The time from its start until its caller stops waiting.
    pub(crate) awaited: Range<Instant>,
}

impl Operation {
    pub(crate) fn timeout(&self) -> Duration {
        self.awaited.end.saturating_duration_since(self.awaited.start)
    }

    /// Returns how many late operations in a row packet loss can explain. A loss costs a few RTTs, so it rarely exceeds
    /// a timeout of many.
    pub(crate) fn tolerance(&self, rtt: Duration) -> u32 {
        let timeout = self.timeout();
        (micros(rtt.min(timeout) * MAX_TOLERANCE) / micros(timeout).max(1)) as u32
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Windows {
    initial: usize,
    max: usize,
    has_grace_period: bool,
    /// The end and the length of the last local pause.
    resumed_at: Instant,
    pause: Duration,
    /// The windows that are busy or differ from the initial one.
    windows: Vec<Window>,
}

#[derive(Clone, Copy, Debug)]
struct Window {
    flow: Flow,
    size: usize,
    created_at: Instant,
    /// When it last began to shrink after a miss, and its size before that.
    halved_at: Instant,
    halved_from: usize,
    /// Whether it has grown without headroom since the last miss.
    is_probing: bool,
    /// The position in [`PROBE_DELAYS`].
    failed_probes: usize,
    probe_at: Instant,
    late_in_a_row: u32,
    /// When the first of the late operations in a row ended.
    late_since: Instant,
    /// The duration of the last operation that was in time.
    last_in_time: Duration,
    expiry: Instant,
    latency: Latency,
}

/// What the durations of a flow's operations show. They include the handler's time, which varies too.
#[derive(Clone, Copy, Debug, Default)]
struct Latency {
    /// Number of samples, up to [`SMOOTHING`].
    samples: u32,
    smoothed: Duration,
    /// It falls at once and rises slowly, so neither random loss nor a few slow operations raise it.
    recent_min: Duration,
    /// The lowest smoothed latency. The fastest operation may have been a cache hit.
    base: Duration,
    /// The base latency for the window, which also rises slowly. A handler that has become slower would otherwise keep
    /// the window small indefinitely.
    expected: Duration,
}

impl Latency {
    /// Adds a sample. Only a modest window raises the expected latency, because a larger one may cause the queue itself.
    fn update(&mut self, sample: Duration, is_modest: bool) {
        self.samples = SMOOTHING.min(self.samples + 1);
        let smooth = |mean: Duration| (mean * (self.samples - 1) + sample) / self.samples;
        self.smoothed = smooth(self.smoothed);
        self.recent_min = smooth(self.recent_min).min(sample);
        if self.samples <= FIRST_SAMPLES {
            self.base = self.smoothed;
            self.expected = self.smoothed;
        }
        self.base = self.base.min(self.smoothed);
        self.expected = self.expected.min(self.smoothed);
        if is_modest {
            self.expected += self.excess() / 1_024;
        }
    }

    fn excess(&self) -> Duration {
        self.recent_min.saturating_sub(self.expected)
    }

    fn queueing_delay(&self) -> Duration {
        self.recent_min.saturating_sub(self.base)
    }
}

impl Window {
    fn on_miss(&mut self, now: Instant, operation: &Operation) {
        let start = operation.awaited.start;
        let timeout = operation.timeout();
        // It halves once per round.
        if start >= self.halved_at {
            self.halved_from = self.size;
            self.halved_at = now;
        }
        // A round can last many timeouts. It then falls at once to what would have been in time (Little's law).
        let round_time = now.saturating_duration_since(start).max(2 * timeout);
        let in_time = self.halved_from as u64 * micros(timeout) / micros(round_time);
        self.size = ONE.max(self.size.min(in_time as usize));
        if take(&mut self.is_probing) {
            self.failed_probes = (self.failed_probes + 1).min(PROBE_DELAYS.len() - 1);
        }
        self.probe_at = now + timeout * PROBE_DELAYS[self.failed_probes];
    }

    /// Returns whether the next larger window would take less than half the timeout, even if the link is already full.
    fn has_headroom(&self, operation: &Operation, elapsed: Duration) -> bool {
        // TCP shares a link unevenly, so one fast operation shows nothing.
        let per_operation = elapsed.max(self.latency.smoothed) / operation.concurrent as u32;
        per_operation * (self.size / ONE + 1) as u32 <= operation.timeout() / 2
    }
}

impl Windows {
    pub(crate) fn new(initial: usize, max: usize) -> Self {
        Self {
            initial: initial * ONE,
            max: max * ONE,
            has_grace_period: false,
            resumed_at: Instant::ORIGIN,
            pause: Duration::ZERO,
            windows: Vec::new(),
        }
    }

    /// Keeps at least the initial window until all operations have been late for a while, as in CoDel.
    ///
    /// A pause makes only one round late, and with a slow handler a window needs seconds to grow again.
    pub(crate) fn with_grace_period(self) -> Self {
        Self { has_grace_period: true, ..self }
    }

    pub(crate) fn size(&self, now: Instant, flow: Flow) -> usize {
        self.position(now, flow).map_or(self.initial, |index| self.windows[index].size) / ONE
    }

    /// Returns the latency that a standing queue adds to a flow.
    pub(crate) fn queueing_delay(&self, now: Instant, flow: Flow) -> Duration {
        self.position(now, flow)
            .map_or(Duration::ZERO, |index| self.windows[index].latency.queueing_delay())
    }

    /// Returns the lowest smoothed latency of a flow.
    pub(crate) fn base_latency(&self, now: Instant, flow: Flow) -> Option<Duration> {
        self.position(now, flow).map(|index| self.windows[index].latency.base)
    }

    fn position(&self, now: Instant, flow: Flow) -> Option<usize> {
        self.windows.iter().position(|window| window.flow == flow && now < window.expiry)
    }

    /// Handles a pause of this process. The operations that it has delayed show nothing about the link.
    pub(crate) fn on_pause(&mut self, now: Instant, pause: Duration) {
        self.resumed_at = now;
        self.pause = pause;
    }

    /// Handles a call that has timed out. Its handler may hold it on purpose, so that is no miss.
    pub(crate) fn on_unanswered(&mut self, now: Instant, flow: Flow) {
        if let Some(index) = self.position(now, flow) {
            let size = &mut self.windows[index].size;
            *size -= size.saturating_sub(self.initial).min(ONE);
        }
    }

    /// Adjusts a window to an operation that has ended. Up to `tolerance` late operations in a row are no misses.
    pub(crate) fn on_finished(&mut self, now: Instant, operation: &Operation, tolerance: u32) {
        let &Operation { flow, concurrent, awaited: Range { start, .. } } = operation;
        let timeout = operation.timeout();
        // A throttled process pauses briefly during every long operation, and must still adapt.
        if start < self.resumed_at && self.pause >= timeout / 4 {
            return;
        }
        let elapsed = now.saturating_duration_since(start);
        self.windows.retain(|window| now < window.expiry);
        let mut window = match self.position(now, flow) {
            Some(index) => self.windows.remove(index),
            None => Window {
                flow,
                size: self.initial,
                created_at: now,
                halved_at: Instant::ORIGIN,
                halved_from: self.initial,
                is_probing: false,
                failed_probes: 0,
                probe_at: now,
                late_in_a_row: 0,
                late_since: now,
                last_in_time: Duration::ZERO,
                expiry: now,
                latency: Latency::default(),
            },
        };
        let size = window.size;
        let is_small = size < self.initial;
        let is_late = elapsed >= timeout;
        window.expiry = window.expiry.max(now + timeout * TTL_IN_TIMEOUTS);
        window.latency.update(elapsed, size <= self.initial);
        if window.late_in_a_row == 0 {
            window.late_since = now;
        }
        window.late_in_a_row = if is_late { window.late_in_a_row.saturating_add(1) } else { 0 };
        if !is_late {
            window.last_in_time = elapsed;
        }
        let is_slow =
            elapsed >= timeout * 2 / 3 || window.latency.excess() > elapsed / 2 + LATENCY_NOISE;
        let has_grace_period = self.has_grace_period && !is_small;
        let may_be_pause =
            has_grace_period && now < window.late_since + timeout * GRACE_IN_TIMEOUTS;
        // A smaller window helps neither an outlier nor an operation that would also have been late alone.
        let is_miss = window.late_in_a_row > tolerance
            && window.latency.smoothed >= timeout / 2
            && elapsed < timeout * concurrent as u32;
        let has_headroom = window.has_headroom(operation, elapsed);
        let may_grow = if is_small {
            has_headroom || window.probe_at <= now
        } else {
            // The first round only measures the latency, and a window that is mostly unused shows nothing.
            start >= window.created_at && 2 * concurrent * ONE >= size
        };
        if !is_small {
            window.is_probing = false;
            window.failed_probes = 0;
        }
        if is_miss && !may_be_pause {
            if has_grace_period {
                // With the halving that the grace period has deferred, the window falls to a quarter.
                window.size /= 2;
            }
            // A probe at most doubles the latency of requests, so this was a pause. Retries of calls can add more.
            if !self.has_grace_period && elapsed > 3 * window.last_in_time {
                window.is_probing = false;
            }
            window.on_miss(now, operation);
        } else if is_slow && !is_small {
            window.size = self.initial.max(size - ONE);
        } else if may_grow && !is_late {
            window.size = self.max.min(size + ONE / OPERATIONS_PER_STEP);
            // An operation of the round that missed has not tried a larger window.
            window.is_probing |= !has_headroom && start >= window.halved_at;
        }
        if window.size != self.initial || concurrent >= MIN_BUSY || is_late {
            if self.windows.len() == MAX_FLOWS {
                self.windows.remove(0);
            }
            self.windows.push(window);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FLOW: Flow = (NodeId::from_u128(1), 0);

    struct Test {
        windows: Windows,
        now: Instant,
    }

    impl Test {
        fn new() -> Self {
            Self { windows: Windows::new(16, 48), now: Instant::ORIGIN }
        }

        /// Runs a full window of operations. Returns the new size.
        fn round(&mut self, timeout: u64, elapsed: u64) -> usize {
            let concurrent = self.windows.size(self.now, FLOW);
            let awaited = self.now..self.now + Duration::from_millis(timeout);
            let operation = Operation { flow: FLOW, concurrent, awaited };
            self.now = self.now + Duration::from_millis(elapsed);
            (0..concurrent).for_each(|_| self.windows.on_finished(self.now, &operation, 0));
            self.windows.size(self.now, FLOW)
        }
    }

    #[test]
    fn only_a_timeout_that_concurrency_explains_halves_the_window() {
        for (timeout, elapsed, size) in
            [(1_000, 999, 16), (0, 50, 16), (10, 500, 16), (1_000, 2_000, 8)]
        {
            assert_eq!(Test::new().round(timeout, elapsed), size);
        }
    }

    #[test]
    fn window_falls_at_once_to_what_would_have_been_in_time() {
        assert_eq!(Test::new().round(1_000, 5_000), 3);
    }

    #[test]
    fn slightly_late_burst_only_halves_the_window() {
        let mut windows = Windows::new(16, 48);
        let awaited = Instant::ORIGIN..Instant::from_micros(1_000);
        let now = Instant::from_micros(1_200);
        for concurrent in (1..=16).chain((1..=16).rev()) {
            let operation = Operation { flow: FLOW, concurrent, awaited: awaited.clone() };
            windows.on_finished(now, &operation, 0);
        }
        assert_eq!(windows.size(now, FLOW), 8);
    }

    #[test]
    fn first_sample_alone_does_not_set_the_base_latency() {
        let mut latency = Latency::default();
        latency.update(Duration::from_millis(2), true);
        (0..100).for_each(|_| latency.update(Duration::from_millis(100), true));
        assert!(latency.queueing_delay() < Duration::from_millis(50), "{latency:?}");
    }

    #[test]
    fn window_regrows_at_once_after_a_single_late_round() {
        let mut test = Test::new();
        let sizes = [10, 2_000, 900, 900, 900, 900, 900].map(|elapsed| test.round(1_000, elapsed));
        assert_eq!(sizes, [16, 8, 10, 12, 15, 16, 16], "a slow flow keeps only its initial window");
    }

    #[test]
    fn grace_period_ends_only_if_all_operations_stay_late() {
        for (rounds, sizes) in [
            ([9_000, 1_000, 1_000, 1_000], [16, 16, 4, 2]),
            ([9_000, 1_999, 900, 2_000], [16, 16, 16, 16]),
        ] {
            let mut test = Test::new();
            test.windows = test.windows.with_grace_period();
            assert_eq!(rounds.map(|elapsed| test.round(1_000, elapsed)), sizes);
        }
    }

    #[test]
    fn small_window_has_no_grace_period() {
        let mut test = Test::new();
        test.windows = test.windows.with_grace_period();
        let sizes = [2_000, 2_000, 900, 2_000].map(|elapsed| test.round(1_000, elapsed));
        assert_eq!(sizes, [16, 4, 5, 2]);
    }

    #[test]
    fn probes_back_off_while_misses_recur() {
        let mut test = Test::new();
        let mut size = 16;
        let sizes = [(); 200].map(|()| {
            size = test.round(1_000, 800 * size as u64);
            size
        });
        let probes = Vec::from_iter((0..200).filter(|&round| sizes[round] > 1));
        assert_eq!(probes, [3, 17, 61, 105, 149, 193]);
    }

    #[test]
    fn pause_is_no_failed_probe() {
        for (late, grows) in [(1_800, false), (1_801, true)] {
            let mut test = Test::new();
            let sizes = [2_000, 600, late, 600].map(|elapsed| test.round(1_000, elapsed));
            assert_eq!(sizes[3] > sizes[2], grows, "{sizes:?}");
        }
    }

    #[test]
    fn long_delay_is_no_failed_probe() {
        let mut test = Test::new();
        assert_eq!([1_050; 6].map(|late| test.round(1_000, late)), [8, 4, 2, 1, 1, 1]);
        assert!([300; 16].map(|elapsed| test.round(1_000, elapsed))[15] >= 16);
    }

    #[test]
    fn round_with_mixed_outcomes_is_no_failed_probe() {
        let mut test = Test::new();
        for (start, end) in [(0, 1_050), (150, 1_100), (100, 1_150)] {
            let at = |millis| Instant::ORIGIN + Duration::from_millis(millis);
            let awaited = at(start)..at(start + 1_000);
            test.now = at(end);
            test.windows.on_finished(
                test.now,
                &Operation { flow: FLOW, concurrent: 16, awaited },
                0,
            );
        }
        assert_eq!(test.round(1_000, 950), 10);
    }

    #[test]
    fn window_with_headroom_does_not_wait_for_a_probe() {
        for (elapsed, grows) in [(10, true), (400, false)] {
            let mut test = Test::new();
            // Two probes fail.
            let low = (0..19).fold(16, |size, _| test.round(1_000, 800 * size as u64));
            let sizes = [elapsed; 60].map(|elapsed| test.round(1_000, elapsed));
            assert_eq!(sizes[59] > low, grows, "{low}, then {sizes:?}");
        }
    }

    #[test]
    fn outlier_among_fast_operations_is_no_miss() {
        let mut test = Test::new();
        test.round(100, 2);
        let awaited = test.now..test.now + Duration::from_millis(100);
        let after_rto = test.now + Duration::from_millis(200);
        test.windows.on_finished(after_rto, &Operation { flow: FLOW, concurrent: 16, awaited }, 0);
        assert_eq!(test.windows.size(after_rto, FLOW), 16);
    }

    #[test]
    fn window_does_not_stay_large_if_that_only_adds_latency() {
        let mut test = Test::new();
        let mut size = 16;
        let sizes = [(); 20].map(|()| {
            size = test.round(30_000, 10 * size as u64);
            size
        });
        assert!(sizes.iter().sum::<usize>() / 20 <= 32, "{sizes:?}");
    }

    #[test]
    fn window_grows_again_after_its_handler_has_become_slower() {
        let mut test = Test::new();
        test.round(30_000, 10);
        let sizes = [100; 60].map(|elapsed| test.round(30_000, elapsed));
        assert_eq!((sizes[5], sizes[59]), (16, 48), "{sizes:?}");
        let delay = test.windows.queueing_delay(test.now, FLOW);
        assert_eq!(delay.as_millis(), 89, "it may be a queue, so retries still allow for it");
    }

    #[test]
    fn windows_are_bounded() {
        let mut windows = Windows::new(16, 48);
        let awaited = Instant::ORIGIN..Instant::from_micros(9);
        for topic in 0..1_000 {
            let operation =
                Operation { flow: (FLOW.0, topic), concurrent: 16, awaited: awaited.clone() };
            (0..4).for_each(|_| windows.on_finished(Instant::ORIGIN, &operation, 0));
        }
        assert_eq!(
            [0, 935, 936].map(|topic| windows.size(Instant::ORIGIN, (FLOW.0, topic))),
            [16, 16, 17]
        );
    }
}
