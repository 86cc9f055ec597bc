//! The traffic that messages to all members add.

use std::sync::{Arc, Mutex, PoisonError};

use crate::wire::{self, kind};
use gossip_sim::{PacketTap, Place, Sim};

/// Bytes of the headers of IPv4 and UDP.
const HEADERS: u64 = 28;

/// The traffic that messages to all members add.
///
/// A ping or an ack would be sent without them. So a datagram with one counts only by the bytes of
/// the summaries in it.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Cost {
    /// Copies sent.
    pub(super) copies: u64,
    /// Datagrams with copies, acknowledgements, names or requests, without pings and acks.
    pub(super) datagrams: u64,
    /// Their bytes, with the headers of IPv4 and UDP.
    pub(super) bytes: u64,
    /// Bytes of names on pings and acks.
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

/// The cost of all messages since the meter was set.
pub(super) struct Meter(Arc<Mutex<Cost>>);

impl Meter {
    pub(super) fn set(sim: &mut Sim) -> Self {
        let cost = Arc::new(Mutex::new(Cost::default()));
        let tap = Arc::clone(&cost);
        sim.tap(move |passing: PacketTap<'_>| {
            if passing.place == Place::Departure {
                tap.lock().unwrap_or_else(PoisonError::into_inner).add(passing.bytes);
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
