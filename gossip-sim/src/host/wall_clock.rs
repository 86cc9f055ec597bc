//! Host wall clocks, and how a driver passes them to its node.

use gossip_core::{Instant, Node};

use crate::random::Random;

/// The wall clock at the origin of virtual time, in milliseconds since 1970: in January 2027.
const ORIGIN: u64 = 1_800_000_000_000;

/// The drift from the monotonic clock, in milliseconds, above which the node is given the wall clock again.
const MAX_DRIFT: u64 = 50;

/// The step, in milliseconds, above which a change counts as a jump.
const MIN_JUMP: u64 = 1_000;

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

    /// Gives a node the wall clock, unless it is in sync. Returns whether the clock has jumped.
    ///
    /// `now` is the node's own clock at the virtual `time`. A jump can mean that the machine has slept or was restored
    /// from an image, so the node also gets new entropy.
    pub(crate) fn sync(
        &mut self,
        node: &mut Node<u32>,
        now: Instant,
        time: Instant,
        entropy: &mut Random,
    ) -> bool {
        let wall = self.read(time);
        let origin = wall.saturating_sub(now.as_micros() / 1_000);
        let synced = self.synced;
        if synced.is_some_and(|synced| synced.abs_diff(origin) <= MAX_DRIFT) {
            return false;
        }
        self.synced = Some(origin);
        node.set_wall_clock(now, wall);
        let has_jumped = synced.is_some_and(|synced| synced.abs_diff(origin) > MIN_JUMP);
        if has_jumped {
            node.reseed(&entropy.bytes());
        }
        has_jumped
    }
}
