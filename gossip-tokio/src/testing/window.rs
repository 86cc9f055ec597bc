//! The congestion window of one direction of a connection: slow start and AIMD, as in NewReno.

/// The payload of a full segment.
pub(super) const MSS: usize = 1_460;

/// The limit on bytes in flight, which stands for the receiver's buffer.
const MAX: usize = 64 << 10;

const INITIAL: usize = 10 * MSS;
const MIN: usize = 2 * MSS;

/// Sizes are in bytes.
#[derive(Debug)]
pub(super) struct Window {
    size: usize,
    slow_start_threshold: usize,
    in_flight: usize,
    /// What is left of the bytes in flight at the last decrease. Their losses belong to the same congestion event.
    recovering: usize,
}

impl Window {
    pub(super) fn new() -> Self {
        Self { size: MAX, slow_start_threshold: MAX, in_flight: 0, recovering: 0 }
    }

    /// Begins slow start, as TCP does on a new or idle connection.
    pub(super) fn restart(&mut self) {
        self.size = self.size.min(INITIAL);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.in_flight == 0
    }

    pub(super) fn has_room(&self, len: usize) -> bool {
        self.in_flight + len <= self.size
    }

    pub(super) fn on_send(&mut self, len: usize) {
        self.in_flight += len;
    }

    pub(super) fn on_ack(&mut self, len: usize, was_retransmitted: bool) {
        if self.recovering == 0 && was_retransmitted {
            self.size = MIN.max(self.in_flight / 2);
            self.slow_start_threshold = self.size;
            self.recovering = self.in_flight;
        } else if self.recovering == 0 {
            let is_slow_start = self.size < self.slow_start_threshold;
            let growth = if is_slow_start { len } else { len * MSS / self.size };
            self.size = MAX.min(self.size + growth);
        }
        self.recovering = self.recovering.saturating_sub(len);
        self.in_flight -= len;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fills the window and acks all its segments, of which the first few were lost. Returns their number.
    fn round(window: &mut Window, lost: usize) -> usize {
        let mut segments = 0;
        while window.has_room(MSS) {
            window.on_send(MSS);
            segments += 1;
        }
        (0..segments).for_each(|segment| window.on_ack(MSS, segment < lost));
        segments
    }

    #[test]
    fn window_doubles_then_halves_once_per_round_and_grows_linearly() {
        let mut window = Window::new();
        window.restart();
        let rounds = [0, 0, 0, 3, 0, 0, 0, 0].map(|lost| round(&mut window, lost));
        assert_eq!(rounds, [10, 20, 40, 44, 22, 22, 23, 24]);
    }
}
