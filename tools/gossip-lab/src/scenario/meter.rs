//! Measures broadcast traffic.

use std::sync::{Arc, Mutex, PoisonError};

use crate::wire::{self, kind};
use gossip_sim::{PacketTap, Place, Sim};

/// Bytes of the IPv4 and UDP headers.
const HEADERS: u64 = 28;

/// The traffic that broadcasts add.
///
/// Pings and acks would be sent anyway, so a datagram with one counts only with the bytes of its message summaries.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Cost {
    /// Copies sent.
    pub(super) copies: u64,
    /// Datagrams with copies, their acks, announcements or retransmission requests, excluding probes.
    pub(super) datagrams: u64,
    /// The bytes of those datagrams, including IPv4 and UDP headers.
    pub(super) bytes: u64,
    /// Bytes of the message summaries on probes.
    pub(super) summary_bytes: u64,
}

impl Cost {
    fn add(&mut self, datagram: &[u8]) {
        let mut is_probe = false;
        let mut broadcast_bytes = 0;
        for message in wire::messages(datagram) {
            match message.kind {
                kind::PING | kind::ACK => is_probe = true,
                kind::COPY | kind::RECEIVED | kind::HAVE | kind::ASK => {
                    self.copies += u64::from(message.kind == kind::COPY);
                    broadcast_bytes += message.bytes as u64;
                }
                _ => {}
            }
        }
        if is_probe {
            self.summary_bytes += broadcast_bytes;
        } else if broadcast_bytes > 0 {
            self.datagrams += 1;
            self.bytes += datagram.len() as u64 + HEADERS;
        }
    }
}

/// Adds up the cost of all messages since it was installed.
pub(super) struct Meter(Arc<Mutex<Cost>>);

impl Meter {
    pub(super) fn set(sim: &mut Sim) -> Self {
        let cost = Arc::new(Mutex::new(Cost::default()));
        let tap = Arc::clone(&cost);
        sim.tap(move |packet: PacketTap<'_>| {
            if packet.place == Place::Departure {
                tap.lock().unwrap_or_else(PoisonError::into_inner).add(packet.bytes);
            }
        });
        Self(cost)
    }

    /// Removes the meter, and returns the cost.
    pub(super) fn read(self, sim: &mut Sim) -> Cost {
        sim.untap();
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
