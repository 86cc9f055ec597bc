//! Nodes whose clocks move only when a test advances them, so that the machine's load does not matter.

use std::cell::Cell;
use std::sync::LazyLock;
use std::time::{Duration, Instant, SystemTime};

use crate::clock::Clock;
use crate::{Builder, Options};

static START: LazyLock<Instant> = LazyLock::new(Instant::now);

thread_local!(static WALL: Cell<SystemTime> = Cell::new(SystemTime::now()));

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
        ..options.time(|| *START).pausable(|| true)
    })
}
