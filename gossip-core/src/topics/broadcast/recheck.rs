//! Retries of a comparison of heads during a backoff.
//!
//! Probes normally repeat a lost comparison. A node that backs off may see no sum for so long that the messages expire,
//! so it pings the last member that differed. It does so only while no sum arrives, and at half the rate of idle
//! probes.

use crate::membership::context::Context;
use crate::{Address, Instant, NodeId};

/// Probe intervals without a sum before each ping.
const INTERVALS: u32 = 2;

const MAX_PINGS: u8 = 3;

/// The pings that follow a differing sum.
#[derive(Clone, Copy, Debug)]
pub(super) struct Recheck {
    pub(super) due: Instant,
    with: NodeId,
    pings_left: u8,
}

impl Recheck {
    pub(super) fn new<A>(cx: &Context<'_, A>, with: NodeId) -> Self {
        Self {
            due: cx.now + cx.config.detector.probe_interval * INTERVALS,
            with,
            pings_left: MAX_PINGS,
        }
    }

    /// Sends a ping, and returns the next state if more pings remain.
    pub(super) fn ping<A: Address>(self, cx: &mut Context<'_, A>) -> Option<Self> {
        cx.ping_once(self.with, None);
        let pings_left = self.pings_left - 1;
        (pings_left > 0).then(|| Self { pings_left, ..Self::new(cx, self.with) })
    }
}
