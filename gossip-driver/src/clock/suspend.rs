//! The time for which the machine was suspended, which the monotonic clock of Linux and macOS leaves out.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Microseconds for which a measurement is reused. A longer sleep outdates it.
const CACHE_MICROS: u64 = 10_000;

/// Measures sleep: the time that the boot clock has counted and [`Instant`] has not.
#[derive(Debug)]
pub(crate) struct Suspend {
    boot_clock: fn() -> Option<Duration>,
    /// Both clocks at the creation.
    start: Instant,
    boot_start: Option<Duration>,
    /// The microseconds slept, as last measured.
    slept: AtomicU64,
    /// The time of that measurement, in microseconds of the boot clock since the creation.
    measured: AtomicU64,
}

impl Suspend {
    pub(crate) fn new(boot_clock: fn() -> Option<Duration>) -> Self {
        // The boot clock is read last here and first in `suspended_micros`, so a delay between the reads never counts
        // as sleep.
        let start = Instant::now();
        let boot_start = boot_clock();
        Self {
            boot_clock,
            start,
            boot_start,
            slept: AtomicU64::new(0),
            measured: AtomicU64::new(0),
        }
    }

    /// Returns the microseconds slept since the creation, which never decrease. Most calls read only the boot clock.
    pub(crate) fn suspended_micros(&self) -> u64 {
        if let Some((start, now)) = self.boot_start.zip((self.boot_clock)()) {
            let passed = now.saturating_sub(start);
            let micros = passed.as_micros() as u64;
            if micros >= self.measured.load(Ordering::Acquire) + CACHE_MICROS {
                let slept = passed.saturating_sub(self.start.elapsed());
                self.slept.fetch_max(slept.as_micros() as u64, Ordering::Relaxed);
                self.measured.store(micros, Ordering::Release);
            }
        }
        self.cached_suspended_micros()
    }

    /// Returns the last result of [`suspended_micros`](Self::suspended_micros), without reading a clock.
    pub(crate) fn cached_suspended_micros(&self) -> u64 {
        self.slept.load(Ordering::Relaxed)
    }
}

/// Reads a clock that runs at the rate of [`Instant`] and also counts sleep.
#[cfg(any(target_os = "linux", target_os = "android", target_vendor = "apple"))]
pub(crate) fn boot_clock() -> Option<Duration> {
    use nix::time::ClockId;

    #[cfg(not(target_vendor = "apple"))]
    let clock = ClockId::CLOCK_BOOTTIME;
    // `Instant` is `CLOCK_UPTIME_RAW`. `CLOCK_MONOTONIC` counts sleep too, but NTP adjusts its rate.
    #[cfg(target_vendor = "apple")]
    let clock = ClockId::from_raw(nix::libc::CLOCK_MONOTONIC_RAW);
    clock.now().ok().map(Duration::from)
}

/// Other systems rely on [`Instant`], which counts sleep on Windows.
#[cfg(not(any(target_os = "linux", target_os = "android", target_vendor = "apple")))]
pub(crate) fn boot_clock() -> Option<Duration> {
    None
}
