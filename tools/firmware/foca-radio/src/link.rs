//! The clock and the bus that all stations share.

use core::hash::Hasher;

use bus::{Bus, Frame};
use siphasher::sip::SipHasher13;

use crate::Switch;

pub(crate) struct Link {
    pub(crate) now: u64,
    /// The station that can neither send nor receive.
    pub(crate) isolated: Option<u16>,
    bus: Bus,
    trace: SipHasher13,
    switch: Switch,
}

impl Link {
    pub(crate) fn new(switch: Switch) -> Self {
        Self { now: 0, isolated: None, bus: Bus::new(1), trace: SipHasher13::new(), switch }
    }

    /// Runs code of a station, which is charged for its memory.
    pub(crate) fn on<T>(&mut self, station: u16, run: impl FnOnce(&mut Self) -> T) -> T {
        (self.switch)(Some(station));
        let result = run(self);
        (self.switch)(None);
        result
    }

    /// Sends a frame of the running station. As in `radio`, the station is not charged for frames on the bus.
    pub(crate) fn send(&mut self, from: u16, to: u16, bytes: &[u8]) {
        self.trace.write(&self.now.to_le_bytes());
        self.trace.write(&from.to_le_bytes());
        self.trace.write(&to.to_le_bytes());
        self.trace.write(bytes);
        (self.switch)(None);
        self.bus.send(self.now, Frame { from, to, bytes: bytes.to_vec() });
        (self.switch)(Some(from));
    }

    pub(crate) fn receive(&mut self) -> Option<Frame> {
        let frame = self.bus.receive(self.now)?;
        let is_cut = self.isolated == Some(frame.from) || self.isolated == Some(frame.to);
        if is_cut { None } else { Some(frame) }
    }

    pub(crate) fn next_arrival(&self) -> Option<u64> {
        self.bus.next_arrival()
    }

    /// Returns a hash of all frames so far.
    pub(crate) fn trace(&self) -> u64 {
        self.trace.finish()
    }
}
