//! Whether the RTTs that a node measures agree with those of the zones. Wrong tags give wrong distances.

use core::time::Duration;

/// Difference up to which two RTTs agree in any case. A busy machine adds as much. Beyond it, one may be twice the
/// other.
const TOLERANCE: Duration = Duration::from_millis(20);

/// Fractions of disagreeing samples, in units of 2^-12, at which a node reports them, and below which it may report
/// again. One neighbour of eight with a wrong tag is not enough.
const REPORT_THRESHOLD: u16 = 1_700;
const RESET_THRESHOLD: u16 = 400;

/// The moving average of disagreements over the last few dozen RTTs.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Agreement {
    disagreed: u16,
    is_reported: bool,
}

impl Agreement {
    /// Compares an RTT with that of the zones. Returns whether to report it, as one of many that disagree.
    pub(crate) fn record_sample(&mut self, measured: Duration, expected: Duration) -> bool {
        let (shorter, longer) = (measured.min(expected), measured.max(expected));
        let disagrees = longer > shorter + shorter.max(TOLERANCE);
        self.disagreed = self.disagreed - self.disagreed / 32 + if disagrees { 128 } else { 0 };
        let should_report = !self.is_reported && self.disagreed >= REPORT_THRESHOLD;
        self.is_reported = should_report || self.is_reported && self.disagreed >= RESET_THRESHOLD;
        should_report
    }
}
