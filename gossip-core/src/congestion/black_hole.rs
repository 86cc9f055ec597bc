//! Black hole detection (RFC 8899): the peer is alive, but large packets exceed the path MTU and never reach it.

/// Number of consecutive large packets that a peer must miss, with a request before each to show that it is alive. With
/// fewer, random loss causes false reports. With more, the report comes later.
const LOSS_THRESHOLD: u8 = 16;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct BlackHoleDetector {
    losses: u8,
    /// The size of the largest lost packet. Only the ack of one as large resets the count.
    lost_bytes: u32,
    /// Whether the peer has sent a request since the last loss.
    has_requested: bool,
}

impl BlackHoleDetector {
    pub(super) fn on_request(&mut self) {
        self.has_requested = true;
    }

    pub(super) fn on_large_loss(&mut self, bytes: u32) {
        if core::mem::take(&mut self.has_requested) {
            self.lost_bytes = self.lost_bytes.max(bytes);
            self.losses = self.losses.saturating_add(1);
        }
    }

    pub(super) fn on_ack(&mut self, bytes: u32) {
        if bytes >= self.lost_bytes {
            self.losses = 0;
            self.lost_bytes = 0;
        }
    }

    pub(super) fn is_suspected(&self) -> bool {
        self.losses > 0
    }

    /// Returns `true` once per detected black hole.
    pub(super) fn take_detected(&mut self) -> bool {
        let is_detected = self.losses == LOSS_THRESHOLD;
        // Step past the threshold, so that the next call returns `false`.
        self.losses += u8::from(is_detected);
        is_detected
    }
}
