//! A simulated half-duplex bus at 38,400 baud with 5% loss. Stations take turns, without collisions.
//!
//! Times are in microseconds.

#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;

use alloc::vec::Vec;

use rand_core::{Rng, SeedableRng};
use rand_xoshiro::Xoshiro128PlusPlus;

/// A byte takes ten bits, with its start and stop bits.
const BYTES_PER_SECOND: u64 = 3_840;

/// Bytes that the link layer adds to each frame.
const LINK_HEADER: u64 = 8;

/// The capacity of a station's transmit queue, in frames.
const QUEUE: usize = 16;

/// The bus loses one frame in this many.
const LOSS: u32 = 20;

/// A frame from one station to another.
pub struct Frame {
    /// The sender.
    pub from: u16,
    /// The receiver.
    pub to: u16,
    /// The payload.
    pub bytes: Vec<u8>,
}

/// The bus, and the transmit queues of its stations.
pub struct Bus {
    /// The queued frames of all stations, oldest first.
    queued: Vec<Frame>,
    /// The frame that occupies the bus, and when it ends.
    current: Option<(u64, Frame)>,
    busy_time: u64,
    rng: Xoshiro128PlusPlus,
}

impl Bus {
    /// Creates an idle bus. `seed` determines which frames it loses.
    pub fn new(seed: u64) -> Self {
        let rng = Xoshiro128PlusPlus::seed_from_u64(seed);
        Self { queued: Vec::new(), current: None, busy_time: 0, rng }
    }

    /// Queues a frame, or drops it if its sender's queue is full.
    pub fn send(&mut self, now: u64, frame: Frame) {
        if self.current.is_none() {
            self.transmit(now, frame);
        } else if self.queued.iter().filter(|queued| queued.from == frame.from).count() < QUEUE {
            self.queued.push(frame);
        }
    }

    /// Returns when to call [`receive`](Self::receive), or `None` if the bus is idle.
    pub fn next_arrival(&self) -> Option<u64> {
        self.current.as_ref().map(|(end, _)| *end)
    }

    /// Returns the frame that has ended by `now`, unless it is lost, and gives the bus to the next station.
    pub fn receive(&mut self, now: u64) -> Option<Frame> {
        let (_, frame) = self.current.take_if(|(end, _)| *end <= now)?;
        let turn = |index: &usize| self.queued[*index].from.wrapping_sub(frame.from + 1);
        if let Some(index) = (0..self.queued.len()).min_by_key(turn) {
            let next = self.queued.remove(index);
            self.transmit(now, next);
        }
        let is_lost = self.rng.next_u32().is_multiple_of(LOSS);
        if is_lost { None } else { Some(frame) }
    }

    /// Returns for how long frames have occupied the bus.
    pub fn busy_time(&self) -> u64 {
        self.busy_time
    }

    fn transmit(&mut self, now: u64, frame: Frame) {
        let duration = (frame.bytes.len() as u64 + LINK_HEADER) * 1_000_000 / BYTES_PER_SECOND;
        self.busy_time += duration;
        self.current = Some((now + duration, frame));
    }
}
