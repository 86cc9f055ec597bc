//! Time as supplied by the driver.
//!
//! Converting a `Duration` takes a few instructions on a 64-bit CPU but dozens on a microcontroller, so the conversions
//! are not inlined there.

use core::ops::Add;
use core::time::Duration;

/// A point in time, in microseconds since an origin chosen by the driver.
///
/// This crate never reads a clock. A driver derives these values from a monotonic clock that keeps counting during
/// system sleep, and a simulator advances them manually. All arithmetic saturates instead of panicking.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct Instant(u64);

impl Instant {
    /// The origin, at zero microseconds.
    pub const ORIGIN: Self = Self(0);

    /// The last instant of a node, 292,000 years after the origin: no deadline after it is ever due.
    pub(crate) const LAST: Self = Self(i64::MAX as u64);

    /// Returns the instant `micros` microseconds after the origin.
    #[must_use]
    pub const fn from_micros(micros: u64) -> Self {
        Self(micros)
    }

    /// Returns the number of microseconds since the origin.
    #[must_use]
    pub const fn as_micros(self) -> u64 {
        self.0
    }

    /// Returns the microseconds since the origin, in a type of which differences may be negative.
    pub(crate) fn as_signed_micros(self) -> i64 {
        i64::try_from(self.0).unwrap_or(i64::MAX)
    }

    /// Returns the time elapsed from `earlier` to `self`, or zero if `earlier` is later.
    #[must_use]
    #[cfg_attr(target_os = "none", inline(never))]
    pub const fn saturating_duration_since(self, earlier: Self) -> Duration {
        Duration::from_micros(self.0.saturating_sub(earlier.0))
    }

    /// Returns the instant `duration` before `self`, saturating at the origin.
    #[must_use]
    #[cfg_attr(target_os = "none", inline(never))]
    pub const fn saturating_sub(self, duration: Duration) -> Self {
        Self(self.0.saturating_sub(micros(duration)))
    }
}

impl Add<Duration> for Instant {
    type Output = Self;

    #[cfg_attr(target_os = "none", inline(never))]
    fn add(self, duration: Duration) -> Self {
        Self(self.0.saturating_add(micros(duration)))
    }
}

/// Returns the earliest of some times. One that has saturated counts as none, since it never comes. Written without
/// branches, since every input calls it.
pub(crate) fn earliest<const N: usize>(times: [Option<Instant>; N]) -> Option<Instant> {
    let first =
        times.iter().fold(u64::MAX, |first, time| first.min(time.map_or(u64::MAX, |time| time.0)));
    (first != u64::MAX).then_some(Instant(first))
}

/// Returns the whole microseconds in `duration`, saturating after 584,000 years.
#[cfg_attr(target_os = "none", inline(never))]
pub(crate) const fn micros(duration: Duration) -> u64 {
    // Without `u128`, which takes a microcontroller many instructions.
    duration.as_secs().saturating_mul(1_000_000).saturating_add(duration.subsec_micros() as u64)
}

/// Converts an age for the wire, saturating after 49 days.
pub(crate) fn millis(age: Duration) -> u32 {
    u32::try_from(age.as_millis()).unwrap_or(u32::MAX)
}

/// The wall clock as last set by the driver, stored as the Unix time in milliseconds at the origin of [`Instant`].
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct WallTime(Option<u64>);

impl WallTime {
    /// Returns the clock that shows these milliseconds since 1970 at `now`.
    pub(crate) fn at(now: Instant, unix_millis: u64) -> Self {
        Self(Some(unix_millis.saturating_sub(now.0 / 1_000)))
    }

    /// Returns the milliseconds since 1970, if they are known.
    pub(crate) fn get(self, now: Instant) -> Option<u64> {
        self.0.map(|origin| origin.saturating_add(now.0 / 1_000))
    }

    /// Sets the clock. Returns its step in milliseconds, which is zero the first time.
    pub(crate) fn set(&mut self, now: Instant, unix_millis: u64) -> i64 {
        let before = core::mem::replace(self, Self::at(now, unix_millis)).get(now);
        before.map_or(0, |before| difference(before, unix_millis))
    }
}

/// Returns the milliseconds by which `other` is ahead of `own`.
pub(crate) fn difference(own: u64, other: u64) -> i64 {
    i64::try_from(i128::from(other) - i128::from(own)).unwrap_or(i64::MAX)
}
