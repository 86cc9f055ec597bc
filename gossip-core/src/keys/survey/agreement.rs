//! Detection of wrong `zone` tags, by comparing measured RTTs with the RTTs that the survey predicts.

use core::time::Duration;

/// Two RTTs agree if they differ by at most a factor of two, or by this much, which a busy machine can add.
const TOLERANCE: Duration = Duration::from_millis(20);

/// Fractions of disagreeing samples, in units of 2^-12, at which a node reports them, and below which it may report
/// again. One neighbour of eight with a wrong tag is not enough.
const REPORT_THRESHOLD: u16 = 1_700;
const RESET_THRESHOLD: u16 = 400;

/// Number of samples that the moving average spans, and the weight of each in units of 2^-12.
const WINDOW: u16 = 32;
const SAMPLE_WEIGHT: u16 = (1 << 12) / WINDOW;

/// The moving average of disagreements over the last few dozen RTTs.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Agreement {
    disagreed: u16,
    is_reported: bool,
}

impl Agreement {
    /// Adds an RTT sample. Returns `true` once when the disagreements reach the threshold.
    pub(crate) fn record_sample(&mut self, measured: Duration, expected: Duration) -> bool {
        let tolerance = measured.min(expected).max(TOLERANCE);
        self.disagreed -= self.disagreed / WINDOW;
        if measured.abs_diff(expected) > tolerance {
            self.disagreed += SAMPLE_WEIGHT;
        }
        let should_report = !self.is_reported && self.disagreed >= REPORT_THRESHOLD;
        self.is_reported = should_report || (self.is_reported && self.disagreed >= RESET_THRESHOLD);
        should_report
    }
}
