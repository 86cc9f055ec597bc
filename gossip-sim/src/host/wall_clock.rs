//! Host wall clocks, and how a driver passes them to its node.

use gossip_core::{Instant, Node};

/// The wall clock at the origin of virtual time, in milliseconds since 1970: in January 2027.
const ORIGIN: u64 = 1_800_000_000_000;

/// The drift from the monotonic clock, in milliseconds, above which the node is given the wall clock again.
const MAX_DRIFT: u64 = 50;

/// The wall clock of a host.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct WallClock {
    /// Seconds by which it is ahead.
    pub(crate) ahead: i64,
    /// The wall time at the origin of the node's monotonic clock, as of the last sync.
    synced: Option<u64>,
}

impl WallClock {
    /// Reads the clock at a virtual time, in milliseconds since 1970.
    pub(crate) fn read(&self, time: Instant) -> u64 {
        (ORIGIN + time.as_micros() / 1_000).saturating_add_signed(self.ahead.saturating_mul(1_000))
    }

    /// Forgets the last sync, so that the node's next generation is given the wall clock.
    pub(crate) fn restart(&mut self) {
        self.synced = None;
    }

    /// Gives a node the wall clock, unless it is in sync.
    ///
    /// Returns the step in milliseconds, or `None` if the node is in sync or had no wall clock yet. `now` is the node's
    /// own clock at the virtual `time`.
    pub(crate) fn sync(
        &mut self,
        node: &mut Node<u32>,
        now: Instant,
        time: Instant,
    ) -> Option<u64> {
        let wall = self.read(time);
        let origin = wall.saturating_sub(now.as_micros() / 1_000);
        let step = self.synced.map(|synced| synced.abs_diff(origin));
        if step.is_some_and(|step| step <= MAX_DRIFT) {
            return None;
        }
        self.synced = Some(origin);
        node.set_wall_clock(now, wall);
        step
    }
}
