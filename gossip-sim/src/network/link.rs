//! One direction of a link: a rate, a queue, and what competes for them.

use std::time::Duration;

use super::micros;
use super::queue::Queue;
use super::tcp_flow::TcpFlow;
use crate::random::Random;

/// An uplink, downlink or [shared link](crate::SharedLink) with a fixed bandwidth and a drop-tail queue.
///
/// Packet sizes include the IPv4 and UDP or TCP headers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Link {
    bits_per_second: u64,
    queue: Duration,
    tcp_rtt: Option<Duration>,
}

impl Link {
    /// Creates a link with a bandwidth of `rate` Mbit/s and a 100 ms queue.
    ///
    /// # Panics
    ///
    /// Panics if the rate is below 1 bit/s.
    #[must_use]
    pub const fn mbit(rate: f64) -> Self {
        let bits_per_second = (rate * 1e6) as u64;
        assert!(bits_per_second > 0, "the link rate must be at least 1 bit/s");
        Self { bits_per_second, queue: Duration::from_millis(100), tcp_rtt: None }
    }

    /// Draws a link that a small cluster can fill: 0.25 to 8 Mbit/s, with a queue of 0.2 to 1 s.
    pub(crate) fn random_shared(random: &mut Random) -> Self {
        let link = Self::mbit([0.25, 1.0, 8.0][random.below(3) as usize]);
        link.queue(Duration::from_millis(200 + random.below(801)))
    }

    /// Sets the maximum queueing delay. The link drops any packet that would wait longer.
    #[must_use]
    pub const fn queue(self, queue: Duration) -> Self {
        Self { queue, ..self }
    }

    /// Adds a continuous TCP flow (NewReno) that competes for the link.
    ///
    /// `rtt` is the flow's RTT when the queue is empty. The flow loses packets only in this link's queue.
    #[must_use]
    pub const fn tcp_flow(self, rtt: Duration) -> Self {
        Self { tcp_rtt: Some(rtt), ..self }
    }
}

/// The counters of one direction of a link. A packet is counted when it enters the queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LinkStats {
    /// The nodes' datagrams and TCP segments accepted by the link.
    pub packets: u64,
    /// The total size of those packets, including headers.
    pub bytes: u64,
    /// The nodes' packets dropped because the queue was full.
    pub dropped: u64,
    /// The bytes accepted from the [competing flow](Link::tcp_flow), including headers.
    pub tcp_bytes: u64,
}

/// One direction of a running [`Link`], which is unlimited by default. Times are microseconds, and must not decrease.
#[derive(Clone, Debug, Default)]
pub struct LinkState {
    queue: Option<Queue>,
    tcp: Option<TcpFlow>,
    stats: LinkStats,
}

impl LinkState {
    /// Changes the link. Queued packets keep their departure times, and a competing flow continues unless its RTT
    /// changes.
    pub fn set(&mut self, now: u64, link: Option<Link>) {
        self.advance_tcp_flow(now);
        let earlier = self.queue.take();
        self.queue = link.map(|link| Queue::new(link.bits_per_second, micros(link.queue), earlier));
        let rtt = link.and_then(|link| link.tcp_rtt).map(micros);
        if rtt != self.tcp.as_ref().map(TcpFlow::rtt) {
            self.tcp = rtt.map(|rtt| TcpFlow::new(now, rtt));
        }
    }

    /// Offers a packet of `size` bytes. Returns when it has crossed the link, unless it is dropped.
    pub fn transmit(&mut self, now: u64, size: usize) -> Option<u64> {
        self.advance_tcp_flow(now);
        let crossed = match &mut self.queue {
            Some(queue) => queue.push(now, size),
            None => Some(now),
        };
        if crossed.is_some() {
            self.stats.packets += 1;
            self.stats.bytes += size as u64;
        } else {
            self.stats.dropped += 1;
        }
        crossed
    }

    pub(super) fn is_limited(&self) -> bool {
        self.queue.is_some()
    }

    pub(super) fn stats(&self, now: u64) -> LinkStats {
        let mut link = self.clone();
        link.advance_tcp_flow(now);
        link.stats
    }

    /// Advances the competing flow to `now`. Only the queue can affect it, so it needs no timers.
    fn advance_tcp_flow(&mut self, now: u64) {
        if let (Some(tcp), Some(queue)) = (&mut self.tcp, &mut self.queue) {
            self.stats.tcp_bytes += tcp.run_to(now, queue);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000;
    const RTT: Duration = Duration::from_millis(48);

    fn running(link: Link) -> LinkState {
        let mut state = LinkState::default();
        state.set(0, Some(link));
        state
    }

    /// Returns the share of 5 Mbit/s that these bytes take in a minute.
    fn share(bytes: u64) -> f64 {
        bytes as f64 * 8.0 / 60.0 / 5e6
    }

    #[test]
    fn new_rate_applies_behind_the_queued_packets() {
        let mut link = running(Link::mbit(1.0));
        assert_eq!(link.transmit(0, 1_250), Some(10_000));
        link.set(0, Some(Link::mbit(10.0)));
        assert_eq!(link.transmit(0, 1_250), Some(11_000));
        link.set(0, None);
        assert_eq!(link.transmit(0, 1_250), Some(0));
        assert_eq!(link.stats(0), LinkStats { packets: 3, bytes: 3_750, ..LinkStats::default() });
    }

    #[test]
    fn tcp_fills_an_idle_link_and_its_queue() {
        let mut link = running(Link::mbit(5.0).tcp_flow(RTT));
        let share = share(link.stats(60 * SECOND).tcp_bytes);
        assert!((0.97..1.01).contains(&share), "{share}");

        let times = (100..600).map(|tenth| tenth * SECOND / 10);
        let waits: Vec<u64> = times.filter_map(|now| Some(link.transmit(now, 28)? - now)).collect();
        let least = waits.iter().min().unwrap();
        let most = waits.iter().max().unwrap();
        assert!(*least < 40_000 && *most > 90_000, "a sawtooth from {least} to {most} us");
    }

    #[test]
    fn tcp_uses_the_bandwidth_that_a_constant_flow_leaves() {
        let mut link = running(Link::mbit(5.0).tcp_flow(RTT));
        for now in (0..60 * SECOND).step_by(5_000) {
            _ = link.transmit(now, 1_250);
        }
        let stats = link.stats(60 * SECOND);
        assert!((0.38..=0.4).contains(&share(stats.bytes)), "{stats:?}");
        assert!((0.57..0.63).contains(&share(stats.tcp_bytes)), "{stats:?}");
    }

    #[test]
    fn tcp_yields_to_a_flood() {
        let mut link = running(Link::mbit(5.0).tcp_flow(RTT));
        for now in (0..60 * SECOND).step_by(997) {
            _ = link.transmit(now, 1_250);
        }
        let stats = link.stats(60 * SECOND);
        assert!(share(stats.tcp_bytes) < 0.05, "{stats:?}");
    }
}
