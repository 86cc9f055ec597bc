//! An endless TCP transfer that competes for a link, with the congestion control of NewReno.
//!
//! It has slow start, additive increase, and halves its congestion window once for each window with
//! a loss. It notices a loss when the ack is due, so it needs no retransmission timeout.

use std::collections::VecDeque;

use super::queue::Queue;

/// Bytes of a packet, with headers.
const PACKET: usize = 1_500;
/// The initial and the minimum congestion window, in packets.
const INITIAL_WINDOW: f64 = 10.0;
const MIN_WINDOW: f64 = 2.0;

#[derive(Clone, Copy, Debug)]
struct Packet {
    /// When the sender learns the outcome.
    due: u64,
    is_lost: bool,
}

/// The sender of the transfer. Times are microseconds.
#[derive(Clone, Debug)]
pub(super) struct TcpFlow {
    rtt: u64,
    /// The time up to which the flow has run.
    now: u64,
    window: f64,
    slow_start_threshold: f64,
    in_flight: VecDeque<Packet>,
    /// Number of packets in flight that were sent before the last reduction of the window.
    recovering: usize,
}

impl TcpFlow {
    pub(super) fn new(now: u64, rtt: u64) -> Self {
        Self {
            rtt,
            now,
            window: INITIAL_WINDOW,
            slow_start_threshold: f64::INFINITY,
            in_flight: VecDeque::new(),
            recovering: 0,
        }
    }

    pub(super) fn rtt(&self) -> u64 {
        self.rtt
    }

    /// Runs the flow up to `end`. Returns the bytes that the queue accepted.
    pub(super) fn run_to(&mut self, end: u64, queue: &mut Queue) -> u64 {
        let mut accepted = self.fill_window(queue);
        while let Some(packet) = self.in_flight.pop_front_if(|packet| packet.due <= end) {
            self.now = self.now.max(packet.due);
            self.adjust_window(packet);
            accepted += self.fill_window(queue);
        }
        accepted
    }

    fn fill_window(&mut self, queue: &mut Queue) -> u64 {
        let mut accepted = 0;
        while self.in_flight.len() < self.window as usize {
            let departure = queue.push(self.now, PACKET);
            if departure.is_some() {
                accepted += PACKET as u64;
            }
            // A lost packet takes time too, or a full queue would stop the clock.
            let due = departure.unwrap_or(self.now + 1).saturating_add(self.rtt);
            self.in_flight.push_back(Packet { due, is_lost: departure.is_none() });
        }
        accepted
    }

    fn adjust_window(&mut self, packet: Packet) {
        if self.recovering > 0 {
            self.recovering -= 1;
        } else if packet.is_lost {
            self.window = (self.window / 2.0).max(MIN_WINDOW);
            self.slow_start_threshold = self.window;
            self.recovering = self.in_flight.len();
        } else if self.window < self.slow_start_threshold {
            self.window += 1.0;
        } else {
            self.window += 1.0 / self.window;
        }
    }
}
