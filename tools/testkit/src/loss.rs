//! Random loss of datagrams.

/// A rate of loss, and the state of its random numbers.
#[derive(Clone, Copy, Debug)]
pub struct Loss {
    percent: u8,
    state: u64,
}

impl Loss {
    pub fn new(percent: u8, seed: u32) -> Self {
        Self { percent, state: u64::from(seed) << 1 | 1 }
    }

    /// Returns whether the next datagram is lost.
    pub(crate) fn happens(&mut self) -> bool {
        // A step of a linear congruential generator (Knuth, MMIX).
        const FACTOR: u64 = 6_364_136_223_846_793_005;
        self.state = self.state.wrapping_mul(FACTOR).wrapping_add(1_442_695_040_888_963_407);
        (self.state >> 33) % 100 < self.percent.into()
    }
}
