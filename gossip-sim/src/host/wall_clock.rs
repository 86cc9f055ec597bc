//! The wall clocks of hosts, and what drivers do about them.

use gossip_core::{Instant, Node};

use crate::random::Random;

/// The wall clock at the origin of virtual time, in milliseconds since 1970: in January 2027.
const ORIGIN: u64 = 1_800_000_000_000;

/// Milliseconds by which a wall clock may run apart from the node's own before the node is told.
const STEP: u64 = 50;

/// Milliseconds from which on such a step is a jump.
const JUMP: u64 = 1_000;

/// The wall clock of a host.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct WallClock {
    /// Seconds by which it is ahead.
    pub(crate) ahead: i64,
    /// The time that it showed at the origin of the node's own clock, as the node was last told.
    told: Option<u64>,
}

impl WallClock {
    /// Returns what the clock shows at a virtual time, in milliseconds since 1970.
    pub(crate) fn shows(&self, time: Instant) -> u64 {
        (ORIGIN + time.as_micros() / 1_000).saturating_add_signed(self.ahead.saturating_mul(1_000))
    }

    /// Forgets what an earlier life of the node was told.
    pub(crate) fn restart(&mut self) {
        self.told = None;
    }

    /// Gives a node the wall clock, unless the node has it. `now` is the node's own clock at the virtual `time`.
    /// After a jump the machine may have slept, or have gone back to an earlier image, so the node also gets new
    /// entropy.
    pub(crate) fn sync(
        &mut self,
        node: &mut Node<u32>,
        now: Instant,
        time: Instant,
        entropy: &mut Random,
    ) {
        let wall = self.shows(time);
        let origin = wall.saturating_sub(now.as_micros() / 1_000);
        let told = self.told;
        if told.is_some_and(|told| told.abs_diff(origin) <= STEP) {
            return;
        }
        self.told = Some(origin);
        node.set_wall_clock(now, wall);
        if told.is_some_and(|told| told.abs_diff(origin) > JUMP) {
            node.reseed(&entropy.bytes());
        }
    }
}
