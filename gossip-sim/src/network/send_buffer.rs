//! The part of a socket's send buffer that holds datagrams to unresponsive neighbours.

use std::collections::VecDeque;

/// Microseconds for which a datagram waits for address resolution: Linux sends three ARP requests,
/// a second apart.
const ARP_TIMEOUT: u64 = 3_000_000;

/// The datagrams that wait for an ARP reply.
#[derive(Default)]
pub(super) struct SendBuffer {
    /// The expiry and the size of each, oldest first.
    held: VecDeque<(u64, usize)>,
    bytes: usize,
}

impl SendBuffer {
    /// Returns the bytes that are still held.
    pub(super) fn occupied(&mut self, now: u64) -> usize {
        while let Some((_, size)) = self.held.pop_front_if(|(expiry, _)| *expiry <= now) {
            self.bytes -= size;
        }
        self.bytes
    }

    pub(super) fn hold(&mut self, now: u64, size: usize) {
        self.held.push_back((now + ARP_TIMEOUT, size));
        self.bytes += size;
    }
}
