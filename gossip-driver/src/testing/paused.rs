//! Nodes whose clocks move only when a test advances them, so that the machine's load does not matter.
//!
//! Their random choices are seeded too, so that each run of a test is the same.

use std::cell::Cell;
use std::sync::LazyLock;
use std::time::{Duration, Instant, SystemTime};

use crate::clock::Clock;
use crate::{Builder, Options};

static START: LazyLock<Instant> = LazyLock::new(Instant::now);

thread_local! {
    static WALL: Cell<SystemTime> = Cell::new(SystemTime::now());
    /// Each node of a test, and each restart, needs its own seed.
    static NEXT_RNG_SEED: Cell<u64> = const { Cell::new(0) };
}

/// Returns a wall clock that is a millisecond later with each call, so that a later node has a later epoch.
fn next_wall_clock() -> SystemTime {
    WALL.replace(WALL.get() + Duration::from_millis(1))
}

pub(crate) fn clock() -> Clock {
    Clock::starting_at(|| *START, next_wall_clock())
}

/// Returns a builder for a node on a free port.
pub(crate) fn builder() -> Builder<Options> {
    Builder::new("127.0.0.1:0", |options| Options {
        wall_clock: Some(next_wall_clock()),
        rng_seed: Some(NEXT_RNG_SEED.replace(NEXT_RNG_SEED.get() + 1)),
        ..options.time(|| *START).pausable(|| true)
    })
}
