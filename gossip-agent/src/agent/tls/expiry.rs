//! When a certificate chain expires, and when to warn about it.

use std::time::{Duration, SystemTime};

use rustls::pki_types::UnixTime;

/// The first second that X.509 cannot express, in Unix time.
const YEAR_10000: u64 = 253_402_300_800;

/// Longest time from the first warning to the expiry.
const MAX_NOTICE: Duration = Duration::from_hours(30 * 24);

/// Time between repeated warnings.
const WARNING_INTERVAL: Duration = Duration::from_hours(24);

/// The expiry of a certificate or one of its intermediates, whichever is first.
pub(super) struct Expiry {
    pub(super) time: SystemTime,
    /// When the expiry becomes a problem.
    pub(super) near_from: SystemTime,
    warn_after: SystemTime,
}

impl Expiry {
    /// Finds the expiry of a chain that is valid `now`. Asking the verifier, unlike reading dates, ignores
    /// certificates in the file that the chain does not need.
    pub(super) fn find(now: UnixTime, is_valid: impl Fn(UnixTime) -> bool) -> Self {
        let start = bisect(now.as_secs(), 0, &is_valid);
        let end = bisect(now.as_secs(), YEAR_10000, &is_valid);
        // A fixed notice would always warn about short-lived certificates.
        let notice = Duration::from_secs((end - start) / 10).min(MAX_NOTICE);
        let time = SystemTime::UNIX_EPOCH + Duration::from_secs(end);
        let near_from = time - notice;
        Self { time, near_from, warn_after: near_from }
    }

    /// Returns whether a warning is due, and if so schedules the next: in a day, or at the expiry if that is sooner.
    pub(super) fn should_warn(&mut self, now: SystemTime) -> bool {
        if now <= self.warn_after {
            return false;
        }
        let next = now + WARNING_INTERVAL;
        self.warn_after = if now > self.time { next } else { next.min(self.time) };
        true
    }
}

/// Returns the valid second that is closest to `invalid`.
fn bisect(mut valid: u64, mut invalid: u64, is_valid: impl Fn(UnixTime) -> bool) -> u64 {
    while valid.abs_diff(invalid) > 1 {
        let middle = valid.midpoint(invalid);
        if is_valid(UnixTime::since_unix_epoch(Duration::from_secs(middle))) {
            valid = middle;
        } else {
            invalid = middle;
        }
    }
    valid
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Polls just after each full hour of a certificate's validity and of the next day. Returns the hours with a
    /// warning.
    fn warnings(lifetime_hours: u64) -> Vec<u64> {
        let at = |hour: u64| Duration::from_secs(1_800_000_000 + hour * 3_600);
        let validity = at(0).as_secs()..=at(lifetime_hours).as_secs();
        let now = UnixTime::since_unix_epoch(at(1));
        let mut expiry = Expiry::find(now, |time| validity.contains(&time.as_secs()));
        assert_eq!(expiry.time, SystemTime::UNIX_EPOCH + at(lifetime_hours));
        let poll = |hour| SystemTime::UNIX_EPOCH + at(hour) + Duration::from_micros(hour);
        (1..=lifetime_hours + 24).filter(|&hour| expiry.should_warn(poll(hour))).collect()
    }

    #[test]
    fn warnings_start_in_the_last_tenth_and_repeat_daily_and_at_expiry() {
        assert_eq!(warnings(10), [9, 10, 34]);
        assert_eq!(warnings(500), [450, 474, 498, 500, 524]);
    }

    #[test]
    fn notice_is_at_most_30_days() {
        assert_eq!(warnings(1_000 * 24)[0], 970 * 24);
    }
}
