//! Clocks: the core's monotonic time (including suspend), the wall clock, and the epoch of a new generation.

mod suspend;

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime};

use gossip_core::Epoch;

use self::suspend::{Suspend, boot_clock};

/// A deadline that never passes.
pub(crate) const NEVER: gossip_core::Instant = gossip_core::Instant::from_micros(u64::MAX);

/// A clock that starts at its creation, and counts the time for which the machine sleeps.
#[derive(Debug)]
pub(crate) struct Clock {
    /// The time of the runtime. In tests it may stand still, or run ahead of the system's.
    time: fn() -> Instant,
    is_paused: fn() -> bool,
    start: Instant,
    suspend: Suspend,
    /// The wall clock at `start`, if it replaces the system's.
    wall_start: Option<SystemTime>,
    /// The latest time of the runtime, in microseconds. Threads outside of the runtime see the system's time.
    latest: AtomicU64,
    /// Microseconds by which a test has advanced the clock.
    #[cfg(test)]
    ahead: AtomicU64,
    /// Milliseconds by which a test has set the wall clock forward.
    #[cfg(test)]
    wall_ahead: AtomicU64,
}

impl Clock {
    pub(crate) fn new(time: fn() -> Instant) -> Self {
        Self {
            time,
            is_paused: || false,
            start: time(),
            suspend: Suspend::new(boot_clock),
            wall_start: None,
            latest: AtomicU64::new(0),
            #[cfg(test)]
            ahead: AtomicU64::new(0),
            #[cfg(test)]
            wall_ahead: AtomicU64::new(0),
        }
    }

    /// Creates a clock that depends only on the runtime's time.
    pub(crate) fn starting_at(time: fn() -> Instant, wall: SystemTime) -> Self {
        Self { wall_start: Some(wall), suspend: Suspend::new(|| None), ..Self::new(time) }
    }

    pub(crate) fn pausable(self, is_paused: fn() -> bool) -> Self {
        Self { is_paused, ..self }
    }

    /// Returns whether a test has paused the runtime's time, which then does not wait for other threads.
    pub(crate) fn is_paused(&self) -> bool {
        (self.is_paused)()
    }

    /// Returns the time of the node, which never goes back.
    pub(crate) fn now(&self) -> gossip_core::Instant {
        gossip_core::Instant::from_micros(self.monotonic_micros() + self.suspend.suspended_micros())
    }

    /// Returns the microseconds that the runtime has counted, which never decrease.
    fn monotonic_micros(&self) -> u64 {
        let now = (self.time)().saturating_duration_since(self.start);
        let now = now.as_micros() as u64 + self.ahead();
        now.max(self.latest.fetch_max(now, Ordering::Relaxed))
    }

    /// Returns the same time as an instant of the runtime.
    pub(crate) fn instant(&self) -> Instant {
        self.start + Duration::from_micros(self.monotonic_micros())
    }

    /// Returns the wall clock in milliseconds since 1970, or `None` if it is not set. It moves with the time of
    /// the runtime.
    pub(crate) fn wall(&self) -> Option<u64> {
        let wall = match self.wall_start {
            Some(start) => millis_if_set(start + Duration::from_micros(self.monotonic_micros()))?,
            None => self.system_wall()?,
        };
        #[cfg(test)]
        let wall = wall + self.wall_ahead.load(Ordering::Relaxed);
        Some(wall)
    }

    /// Returns the system's wall clock, shifted by as much as the runtime's time differs from the system's.
    fn system_wall(&self) -> Option<u64> {
        let wall = millis_if_set(SystemTime::now())?;
        let runtime = self.instant();
        let system = Instant::now();
        let ahead = runtime.saturating_duration_since(system).as_millis() as u64;
        let behind = system.saturating_duration_since(runtime).as_millis() as u64;
        Some((wall + ahead).saturating_sub(behind))
    }

    /// Returns whether the runtime's clock differs from the system's.
    pub(crate) fn is_simulated(&self) -> bool {
        let before = Instant::now();
        let runtime = (self.time)();
        let after = Instant::now();
        // A thread may pause between two reads.
        let apart =
            before.saturating_duration_since(runtime).max(runtime.saturating_duration_since(after));
        apart > Duration::from_millis(1) || self.is_paused()
    }

    #[cfg(test)]
    pub(crate) fn advance(&self, by: Duration) {
        self.ahead.fetch_add(by.as_micros() as u64, Ordering::Relaxed);
    }

    #[cfg(test)]
    pub(crate) fn advance_wall_clock(&self, by: Duration) {
        self.wall_ahead.fetch_add(by.as_millis() as u64, Ordering::Relaxed);
    }

    /// Returns the microseconds by which a test has advanced the clock.
    fn ahead(&self) -> u64 {
        #[cfg(test)]
        return self.ahead.load(Ordering::Relaxed);
        #[cfg(not(test))]
        0
    }

    /// Converts an instant of the core, at most a day ahead, to one of the runtime.
    pub(crate) fn to_runtime_instant(&self, instant: gossip_core::Instant) -> Instant {
        const DAY: u64 = 86_400_000_000;
        let awake = instant.as_micros().saturating_sub(self.suspend.suspended_micros());
        self.start + Duration::from_micros(awake.min(self.monotonic_micros() + DAY))
    }
}

/// Interval at which the core is given the wall clock again.
const SYNC_INTERVAL: Duration = Duration::from_secs(60);

/// Drift in milliseconds at which the core is given the wall clock immediately. If the monotonic clock misses a
/// suspend, this is how the node learns its real age.
const STEP_MILLIS: u64 = 50;

/// Drift in milliseconds above which a step counts as a jump.
const JUMP_MILLIS: u64 = 1_000;

/// Follows the wall clock, and notices its jumps. A sleep counts as one: a hibernated machine may resume from the
/// same image twice.
pub(crate) struct WallClockMonitor {
    /// When to pass the wall clock to the core again.
    due: gossip_core::Instant,
    /// The wall clock at the origin of the node's time, in milliseconds, as of the last report.
    origin: Option<u64>,
    /// The microseconds that the machine had slept by then.
    slept: u64,
    /// The wall clock at the last poll, or 0 if it was not set.
    last_reading: u64,
}

impl WallClockMonitor {
    pub(crate) fn new(clock: &Clock) -> Self {
        let now = clock.now();
        let wall = clock.wall();
        let slept = clock.suspend.suspended_micros();
        let origin = wall.map(|wall| wall_origin(now, wall));
        Self { due: now + SYNC_INTERVAL, origin, slept, last_reading: wall.unwrap_or(0) }
    }

    pub(crate) fn last_reading(&self) -> u64 {
        self.last_reading
    }

    /// Returns the wall clock and whether it has jumped: immediately after a step, and otherwise periodically.
    pub(crate) fn poll_change(
        &mut self,
        now: gossip_core::Instant,
        clock: &Clock,
    ) -> Option<(u64, bool)> {
        let wall = clock.wall()?;
        self.last_reading = wall;
        let origin = wall_origin(now, wall);
        let slept = clock.suspend.cached_suspended_micros();
        let has_slept = slept - self.slept > JUMP_MILLIS * 1_000;
        let step = self.origin.map_or(u64::MAX, |known| known.abs_diff(origin));
        let has_jumped = has_slept || step > JUMP_MILLIS;
        if !has_jumped && step <= STEP_MILLIS && now < self.due {
            return None;
        }
        self.due = now + SYNC_INTERVAL;
        self.origin = Some(origin);
        self.slept = slept;
        Some((wall, has_jumped))
    }
}

/// Returns the wall clock at the origin of the node's time, in milliseconds.
fn wall_origin(now: gossip_core::Instant, wall: u64) -> u64 {
    wall.saturating_sub(now.as_micros() / 1_000)
}

/// Milliseconds by which a plausible epoch in a snapshot may exceed the wall clock: two years.
const MAX_EPOCH_SKEW: u64 = 2 * 365 * 86_400_000;

/// 1 January 2026. An earlier wall clock counts as unset, and cannot be used to validate an epoch.
const MIN_VALID_WALL_CLOCK: u64 = 1_767_225_600_000;

/// Returns the milliseconds since 1970 as an epoch.
pub(crate) fn epoch_at(wall: SystemTime) -> Epoch {
    let since = wall.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).ok().and_then(Epoch::new).unwrap_or(Epoch::MAX)
}

/// Returns the milliseconds since 1970, or `None` if the clock is not set.
fn millis_if_set(wall: SystemTime) -> Option<u64> {
    Some(epoch_at(wall).get()).filter(|&wall| wall >= MIN_VALID_WALL_CLOCK)
}

/// Returns the epoch of a new generation: `given` or else the wall clock, but always greater than `before`.
pub(crate) fn choose_epoch(wall: Epoch, given: Option<Epoch>, before: Option<Epoch>) -> Epoch {
    given.unwrap_or(wall).max(before.map_or(Epoch::default(), next))
}

/// Returns the epoch to which an epoch in a snapshot is reduced, if it is implausible: a damaged or
/// forged file would otherwise use up the epochs of the node's id.
pub(crate) fn clamp_epoch(wall: Epoch, given: Option<Epoch>, before: Epoch) -> Option<Epoch> {
    let expected = given.map_or(wall, |given| given.max(wall));
    let ahead = before.get().saturating_sub(expected.get());
    (wall.get() >= MIN_VALID_WALL_CLOCK && ahead > MAX_EPOCH_SKEW).then_some(expected)
}

/// Returns the next epoch, saturating at the maximum.
fn next(epoch: Epoch) -> Epoch {
    Epoch::new(epoch.get() + 1).unwrap_or(Epoch::MAX)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::sync::LazyLock;

    use super::*;

    const HOUR: Duration = Duration::from_hours(1);

    static START: LazyLock<Instant> = LazyLock::new(Instant::now);

    thread_local!(static SLEPT: Cell<Duration> = const { Cell::new(Duration::ZERO) });

    fn wall_clock() -> Epoch {
        epoch_at(SystemTime::now())
    }

    /// Returns a clock on a machine that a test can suspend.
    fn suspendable() -> Clock {
        Clock {
            suspend: Suspend::new(|| Some(START.elapsed() + SLEPT.get())),
            ..Clock::new(Instant::now)
        }
    }

    /// Suspends the machine: only the boot clock and the wall clock go on.
    fn suspend(clock: &Clock, time: Duration) {
        SLEPT.set(SLEPT.get() + time);
        clock.advance_wall_clock(time);
    }

    #[test]
    fn sleep_counts_for_the_core_and_not_for_the_runtime() {
        let clock = suspendable();
        let deadline = clock.now() + HOUR / 2;
        suspend(&clock, HOUR);
        let now = clock.now();
        assert!(now > deadline && now < deadline + HOUR);
        assert!(clock.to_runtime_instant(deadline) <= Instant::now(), "it passed during the sleep");
        assert!(clock.instant() <= Instant::now());
        let wait = clock.to_runtime_instant(now + HOUR) - clock.instant();
        assert!(wait > HOUR / 2 && wait <= HOUR, "{wait:?}");
        let ahead = Duration::from_millis(clock.wall().unwrap() - wall_clock().get());
        assert!(ahead.abs_diff(HOUR) < HOUR / 2, "the wall clock counts it once");
        assert!(!clock.is_simulated());
    }

    #[test]
    fn paused_runtime_does_not_count_as_sleep() {
        let clock = Clock::new(|| *START);
        let begin = Instant::now();
        // Long enough for several measurements.
        while begin.elapsed() < Duration::from_millis(30) {
            assert_eq!(clock.now(), gossip_core::Instant::ORIGIN);
        }
        assert_eq!(clock.to_runtime_instant(clock.now() + HOUR), *START + HOUR);
    }

    #[test]
    fn sleep_is_reported_once_as_a_jump() {
        // All clocks stand still, so that a stall between two readings cannot look like a jump.
        let clock = Clock {
            suspend: Suspend::new(|| Some(SLEPT.get())),
            ..Clock::starting_at(|| *START, SystemTime::now())
        };
        let mut watch = WallClockMonitor::new(&clock);
        let mut has_jumped =
            || watch.poll_change(clock.now(), &clock).is_some_and(|(_, jumped)| jumped);
        assert!(!has_jumped());
        suspend(&clock, HOUR);
        assert_eq!([has_jumped(), has_jumped()], [true, false]);
    }

    #[test]
    fn short_step_is_reported_immediately_but_not_as_a_jump() {
        let clock = Clock::starting_at(|| *START, SystemTime::now());
        let mut watch = WallClockMonitor::new(&clock);
        clock.advance_wall_clock(Duration::from_millis(JUMP_MILLIS / 2));
        assert_eq!(watch.poll_change(clock.now(), &clock).map(|(_, jumped)| jumped), Some(false));
    }

    #[test]
    fn instants_convert_both_ways_without_overflow() {
        let clock = Clock::new(Instant::now);
        let before = Instant::now();
        let now = clock.now();
        assert!(clock.to_runtime_instant(now) <= Instant::now());
        // The core counts whole microseconds.
        assert!(clock.to_runtime_instant(now) + Duration::from_micros(1) >= before);
        assert!(clock.to_runtime_instant(gossip_core::Instant::from_micros(u64::MAX)) > before);
    }

    #[test]
    fn time_never_goes_back() {
        static AHEAD: AtomicU64 = AtomicU64::new(60);
        let clock =
            Clock::new(|| Instant::now() + Duration::from_secs(AHEAD.load(Ordering::Relaxed)));
        AHEAD.store(3_660, Ordering::Relaxed);
        let (wall, now) = (clock.wall().unwrap(), clock.now());
        assert!(now >= gossip_core::Instant::ORIGIN + Duration::from_hours(1));
        assert!(wall.abs_diff(wall_clock().get()) >= 3_600_000, "it moves as well");
        assert!(clock.is_simulated());
        AHEAD.store(0, Ordering::Relaxed);
        assert_eq!((clock.now(), clock.is_simulated()), (now, false));
    }

    fn epoch(number: u64) -> Epoch {
        Epoch::new(number).unwrap()
    }

    #[test]
    fn epoch_exceeds_the_previous_one() {
        let wall = epoch(1_000);
        assert_eq!(choose_epoch(wall, None, None), wall);
        assert_eq!(choose_epoch(wall, None, Some(epoch(10))), wall);
        assert_eq!(choose_epoch(wall, None, Some(wall)), epoch(1_001));
        assert_eq!(choose_epoch(wall, Some(epoch(1)), Some(epoch(10))), epoch(11));
        assert_eq!(choose_epoch(wall, Some(epoch(20)), Some(epoch(10))), epoch(20));
        assert_eq!(choose_epoch(wall, None, Some(Epoch::MAX)), Epoch::MAX);
    }

    #[test]
    fn epoch_years_ahead_is_reduced() {
        let wall = epoch(MIN_VALID_WALL_CLOCK);
        let limit = epoch(MIN_VALID_WALL_CLOCK + MAX_EPOCH_SKEW);
        assert_eq!(clamp_epoch(wall, None, limit), None);
        assert_eq!(clamp_epoch(wall, None, next(limit)), Some(wall));
        assert_eq!(clamp_epoch(wall, Some(epoch(1)), Epoch::MAX), Some(wall));
        assert_eq!(clamp_epoch(wall, Some(limit), next(limit)), None, "such epochs are given");
        let unset = epoch(MIN_VALID_WALL_CLOCK - 1);
        assert_eq!(clamp_epoch(unset, None, next(limit)), None, "the clock may be years behind");
    }

    #[test]
    fn wall_clock_is_set() {
        let year_2020 = 1_577_836_800_000;
        assert!(wall_clock().get() > year_2020);
    }
}
