//! How hosts are connected to the network: their links, path MTU and send buffer.

use std::time::Duration;

use super::link::{Link, LinkState, LinkStats};
use super::send_buffer::SendBuffer;
use super::{TCP_HEADERS, UDP_HEADERS};
use crate::random::Random;

/// Linux's default send buffer as this model counts it; see [`Access::send_buffer`].
const LINUX_SEND_BUFFER: usize = 106_000;

/// The limits of a host's network connection: bandwidth, path MTU and send buffer. The default is unlimited.
///
/// A datagram passes through the sender's send buffer and uplink, the [`Network`](crate::Network) with its latency and
/// loss, and the receiver's downlink. Streams share both links with datagrams.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
///
/// use gossip_core::Config;
/// use gossip_sim::{Access, Link, Sim, SimConfig};
///
/// let mut sim = Sim::formed_cluster(5, SimConfig::new(1), &Config::lan());
/// let uplink = Link::mbit(1.0).queue(Duration::from_millis(300));
/// sim.set_access(0, Access::default().uplink(uplink).downlink(Link::mbit(16.0)));
/// sim.run_for(Duration::from_secs(10));
///
/// let sent = sim.access_stats(0).uplink;
/// assert!(sent.packets > 0 && sent.dropped == 0);
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Access {
    uplink: Option<Link>,
    downlink: Option<Link>,
    mtu: Option<usize>,
    send_buffer: Option<usize>,
}

impl Access {
    /// Draws links of 2 to 50 Mbit/s with queues of 20 to 500 ms, and the send buffer of Linux.
    pub(crate) fn random(random: &mut Random) -> Self {
        let mut draw_link = || {
            let link = Link::mbit([2.0, 10.0, 50.0][random.below(3) as usize]);
            link.queue(Duration::from_millis(20 + random.below(481)))
        };
        let uplink = draw_link();
        let downlink = draw_link();
        Self::default().uplink(uplink).downlink(downlink).send_buffer(LINUX_SEND_BUFFER)
    }

    /// Limits the host's outgoing bandwidth.
    #[must_use]
    pub const fn uplink(self, link: Link) -> Self {
        Self { uplink: Some(link), ..self }
    }

    /// Limits the host's incoming bandwidth.
    #[must_use]
    pub const fn downlink(self, link: Link) -> Self {
        Self { downlink: Some(link), ..self }
    }

    /// Sets the MTU of all paths to and from the host.
    ///
    /// Larger datagrams, including 28 bytes of headers, are silently dropped. Streams are unaffected, as with MSS
    /// clamping.
    #[must_use]
    pub const fn mtu(self, bytes: usize) -> Self {
        Self { mtu: Some(bytes), ..self }
    }

    /// Gives the host's socket a send buffer of this size, and treats all other hosts as being on its local network.
    ///
    /// A datagram to a crashed or sleeping host then occupies the buffer for 3 s, as it does on Linux while ARP gets no
    /// response. While the buffer is full, all outgoing datagrams are dropped.
    ///
    /// Each datagram counts with its headers. Linux charges about twice that much against its default buffer of 212,992
    /// bytes.
    #[must_use]
    pub const fn send_buffer(self, bytes: usize) -> Self {
        Self { send_buffer: Some(bytes), ..self }
    }
}

/// A host's link counters since it was first given an [`Access`]. Unlimited directions are counted too.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct AccessStats {
    /// Traffic sent by the host.
    pub uplink: LinkStats,
    /// Traffic sent to the host, including while it was down.
    pub downlink: LinkStats,
    /// Datagrams to or from the host that exceeded its MTU.
    pub too_large: u64,
    /// Datagrams held in the send buffer because their destination was down.
    pub held: u64,
    /// Datagrams dropped because the send buffer was full.
    pub blocked: u64,
}

/// The access links of all hosts. Times are microseconds.
#[derive(Default)]
pub(crate) struct Accesses {
    /// By host. Empty until a host is given an access.
    hosts: Vec<Option<Box<AccessState>>>,
}

impl Accesses {
    pub(crate) fn set(&mut self, now: u64, host: usize, access: Access) {
        if self.hosts.len() <= host {
            self.hosts.resize_with(host + 1, || None);
        }
        self.hosts[host].get_or_insert_default().set(now, access);
    }

    /// Removes all limits, but keeps the counters.
    pub(crate) fn reset(&mut self, now: u64) {
        for state in self.hosts.iter_mut().flatten() {
            state.set(now, Access::default());
        }
    }

    pub(crate) fn stats(&self, now: u64, host: usize) -> AccessStats {
        let state = self.hosts.get(host).and_then(Option::as_ref);
        state.map(|state| state.stats(now)).unwrap_or_default()
    }

    pub(super) fn is_limited(&self, host: usize) -> bool {
        let state = self.hosts.get(host).and_then(Option::as_ref);
        state.is_some_and(|state| state.access != Access::default())
    }

    /// Sends a datagram from a host. Returns when it enters the network, unless it is dropped.
    #[inline]
    pub(crate) fn send(
        &mut self,
        now: u64,
        host: usize,
        len: usize,
        is_receiver_down: impl FnOnce() -> bool,
    ) -> Option<u64> {
        let Some(state) = self.get(host) else { return Some(now) };
        state.send(now, len + UDP_HEADERS, is_receiver_down())
    }

    /// Takes a datagram from the network. Returns when it reaches the host, unless it is dropped.
    #[inline]
    pub(crate) fn receive(&mut self, now: u64, host: usize, len: usize) -> Option<u64> {
        let Some(state) = self.get(host) else { return Some(now) };
        state.receive(now, len + UDP_HEADERS)
    }

    /// Passes a TCP segment through the sender's uplink and the receiver's downlink. Returns the
    /// delay that they add, unless a queue is full.
    ///
    /// The segment enters both queues now, so that a connection needs no timeline entry for each.
    pub(crate) fn transmit_segment(
        &mut self,
        now: u64,
        (from, to): (usize, usize),
        len: usize,
    ) -> Option<u64> {
        let size = len + TCP_HEADERS;
        let sent = match self.get(from) {
            Some(state) => state.uplink.transmit(now, size)?,
            None => now,
        };
        let received = match self.get(to) {
            Some(state) => state.downlink.transmit(now, size)?,
            None => now,
        };
        Some(sent.max(received) - now)
    }

    #[inline]
    fn get(&mut self, host: usize) -> Option<&mut AccessState> {
        self.hosts.get_mut(host)?.as_deref_mut()
    }
}

/// The state of one host's access link. Sizes include headers.
#[derive(Default)]
struct AccessState {
    access: Access,
    uplink: LinkState,
    downlink: LinkState,
    buffer: SendBuffer,
    too_large: u64,
    held: u64,
    blocked: u64,
}

impl AccessState {
    fn set(&mut self, now: u64, access: Access) {
        self.access = access;
        self.uplink.set(now, access.uplink);
        self.downlink.set(now, access.downlink);
    }

    fn send(&mut self, now: u64, size: usize, is_receiver_down: bool) -> Option<u64> {
        if let Some(capacity) = self.access.send_buffer {
            if self.buffer.occupied(now) >= capacity {
                self.blocked += 1;
                return None;
            }
            if is_receiver_down {
                self.buffer.hold(now, size);
                self.held += 1;
                return None;
            }
        }
        if self.drops_as_too_large(size) { None } else { self.uplink.transmit(now, size) }
    }

    fn receive(&mut self, now: u64, size: usize) -> Option<u64> {
        if self.drops_as_too_large(size) { None } else { self.downlink.transmit(now, size) }
    }

    fn drops_as_too_large(&mut self, size: usize) -> bool {
        let is_too_large = self.access.mtu.is_some_and(|mtu| size > mtu);
        if is_too_large {
            self.too_large += 1;
        }
        is_too_large
    }

    fn stats(&self, now: u64) -> AccessStats {
        let Self { too_large, held, blocked, .. } = *self;
        let uplink = self.uplink.stats(now);
        let downlink = self.downlink.stats(now);
        AccessStats { uplink, downlink, too_large, held, blocked }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(access: Access) -> Accesses {
        let mut accesses = Accesses::default();
        accesses.set(0, 1, access);
        accesses
    }

    #[test]
    fn datagrams_and_segments_share_a_link_and_count_with_headers() {
        let mut accesses = with(Access::default().uplink(Link::mbit(1.0)));
        assert_eq!(accesses.send(0, 1, 1_222, || false), Some(10_000));
        assert_eq!(accesses.transmit_segment(0, (1, 0), 1_210), Some(20_000));
        assert_eq!(accesses.receive(0, 1, 1_222), Some(0), "the downlink has no limit");
        assert_eq!(accesses.send(0, 0, 1_222, || false), Some(0), "nor has another host");
    }

    #[test]
    fn mtu_drops_larger_datagrams_in_both_directions() {
        let mut accesses = with(Access::default().mtu(1_028));
        for (len, outcome) in [(1_000, Some(0)), (1_001, None)] {
            assert_eq!(accesses.send(0, 1, len, || false), outcome);
            assert_eq!(accesses.receive(0, 1, len), outcome);
        }
        assert_eq!(accesses.transmit_segment(0, (1, 0), 1_400), Some(0));
        assert_eq!(accesses.stats(0, 1).too_large, 2);
    }

    #[test]
    fn unresponsive_neighbor_blocks_the_send_buffer_for_three_seconds() {
        let mut accesses = with(Access::default().send_buffer(2_000));
        assert_eq!(accesses.send(0, 1, 972, || true), None);
        assert_eq!(accesses.send(0, 1, 972, || false), Some(0));
        assert_eq!(accesses.send(1_000_000, 1, 972, || true), None);
        assert_eq!(accesses.send(2_999_999, 1, 10, || false), None);
        assert_eq!(accesses.send(3_000_000, 1, 10, || false), Some(3_000_000));
        let stats = accesses.stats(3_000_000, 1);
        assert_eq!((stats.held, stats.blocked, stats.uplink.packets), (2, 1, 2));
    }
}
