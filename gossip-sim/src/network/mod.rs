//! The network between the nodes: loss, duplication, delay, cuts and limited bandwidth.

mod access;
pub(crate) mod connection;
mod link;
pub(crate) mod packets;
mod queue;
mod send_buffer;
mod shared;
mod tcp_flow;
pub(crate) mod traffic;

use std::collections::BTreeMap;
use std::time::Duration;

use access::Accesses;
pub use access::{Access, AccessStats};
pub use link::{Link, LinkState, LinkStats};
use shared::SharedLinks;
pub use shared::{SharedLink, SharedLinkStats};

use crate::random::{Chance, Random};

/// The size of the IPv4 and UDP headers, in bytes.
pub(crate) const UDP_HEADERS: usize = 28;
/// The size of the IPv4 and TCP headers, in bytes.
const TCP_HEADERS: usize = 40;

/// A one-way latency distribution, sampled independently for each packet.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Latency {
    /// A constant latency.
    Constant(Duration),
    /// A uniform distribution between `min` and `max`.
    Uniform {
        /// The minimum.
        min: Duration,
        /// The maximum.
        max: Duration,
    },
    /// A log-normal distribution, whose long tail is typical of wide-area paths.
    LogNormal {
        /// The median.
        median: Duration,
        /// The standard deviation of the logarithm: about 0.25 for a stable path, and 1 for a very jittery path.
        sigma: f64,
    },
}

impl Latency {
    /// Samples a latency in microseconds. It is at least 1, so that virtual time always advances.
    fn draw(self, random: &mut Random) -> u64 {
        let micros = match self {
            Self::Constant(delay) => micros(delay),
            Self::Uniform { min, max } => {
                let min = micros(min);
                min + random.below(micros(max).saturating_sub(min) + 1)
            }
            // libm, since a platform's own `exp` may round differently.
            Self::LogNormal { median, sigma } => {
                (micros(median) as f64 * libm::exp(sigma * random.normal())) as u64
            }
        };
        micros.max(1)
    }
}

pub(crate) fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

/// Network-wide conditions. Probabilities range from 0 to 1.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Network {
    /// The one-way latency. Variable latency also reorders packets.
    pub latency: Latency,
    /// The probability that a packet is lost. On streams, loss causes retransmission delays, as in TCP.
    pub loss: f64,
    /// The probability that a datagram is duplicated. The duplicate has its own latency.
    pub duplicate: f64,
    /// The probability that a datagram gets an extra delay, so that later datagrams overtake it.
    pub reorder: f64,
    /// The maximum extra delay of a reordered datagram.
    pub reorder_delay: Duration,
}

impl Network {
    /// Returns a healthy LAN, with a one-way latency of 0.5 to 2 ms and no loss or duplication.
    #[must_use]
    pub const fn lan() -> Self {
        Self {
            latency: Latency::Uniform {
                min: Duration::from_micros(500),
                max: Duration::from_millis(2),
            },
            loss: 0.0,
            duplicate: 0.0,
            reorder: 0.0,
            reorder_delay: Duration::from_millis(50),
        }
    }

    /// Sets the packet loss probability.
    #[must_use]
    pub const fn loss(self, loss: f64) -> Self {
        Self { loss, ..self }
    }
}

impl Default for Network {
    /// Returns [`Network::lan`].
    fn default() -> Self {
        Self::lan()
    }
}

/// The kind of a packet, as the network sees it.
#[derive(Clone, Copy, Debug)]
pub(crate) enum PacketKind {
    /// A datagram of this many bytes.
    Datagram(usize),
    /// A segment of a request or a reply.
    Segment,
}

impl PacketKind {
    /// Returns the random stream. Datagrams and segments have separate streams, so an extra request does not change the
    /// loss or latency of any datagram.
    const fn stream(self) -> usize {
        match self {
            Self::Datagram(_) => 0,
            Self::Segment => 1,
        }
    }
}

/// A cut: whether the network drops a packet from one node to another.
pub(crate) type Cut = Box<dyn Fn(usize, usize, PacketKind) -> bool + Send>;

/// The one-way delay from one node to another, in addition to the network's latency.
pub(crate) type Distances = Box<dyn Fn(usize, usize) -> Duration + Send>;

/// The delays of a datagram that was not lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Passage {
    /// The latency, in microseconds.
    pub delay: u64,
    /// The latency of the duplicate, if there is one, in microseconds.
    pub double: Option<u64>,
}

/// The loss of one node's packets, in addition to the network-wide loss.
#[derive(Clone, Copy, Default)]
struct NodeLoss {
    inwards: Chance,
    outwards: Chance,
}

/// A simulated network, which decides the loss, duplication and latency of each packet.
pub struct Links {
    random: [Random; 2],
    network: Network,
    loss: Chance,
    duplicate: Chance,
    reorder: Chance,
    /// Extra loss by node. Empty until a node is given some.
    nodes: Vec<NodeLoss>,
    /// Extra loss by sender and receiver.
    links: BTreeMap<(usize, usize), Chance>,
    /// Extra latency in microseconds, by sender and receiver.
    slow: BTreeMap<(usize, usize), u64>,
    pub(crate) distances: Option<Distances>,
    cuts: Vec<Cut>,
    /// The nodes behind a firewall that refuses connections.
    pub(crate) rejecting: Vec<usize>,
    pub(crate) accesses: Accesses,
    pub(crate) shared: SharedLinks,
}

impl Links {
    /// Creates a network with the given conditions and seed.
    ///
    /// # Panics
    ///
    /// Panics if a probability is not between 0 and 1.
    #[must_use]
    pub fn new(network: Network, seed: u64) -> Self {
        let random = [Random::new(seed, 0), Random::new(seed, 1)];
        let mut links = Self {
            random,
            network,
            loss: Chance::default(),
            duplicate: Chance::default(),
            reorder: Chance::default(),
            nodes: Vec::new(),
            links: BTreeMap::new(),
            slow: BTreeMap::new(),
            distances: None,
            cuts: Vec::new(),
            rejecting: Vec::new(),
            accesses: Accesses::default(),
            shared: SharedLinks::default(),
        };
        links.set_network(network);
        links
    }

    pub(crate) fn network(&self) -> Network {
        self.network
    }

    pub(crate) fn set_network(&mut self, network: Network) {
        self.loss = Chance::new(network.loss);
        self.duplicate = Chance::new(network.duplicate);
        self.reorder = Chance::new(network.reorder);
        self.network = network;
    }

    pub(crate) fn set_node_loss(&mut self, node: usize, inwards: f64, outwards: f64) {
        if self.nodes.len() <= node {
            self.nodes.resize(node + 1, NodeLoss::default());
        }
        self.nodes[node] =
            NodeLoss { inwards: Chance::new(inwards), outwards: Chance::new(outwards) };
    }

    pub(crate) fn set_link_loss(&mut self, from: usize, to: usize, loss: f64) {
        self.links.insert((from, to), Chance::new(loss));
    }

    /// Delays all packets of one link in one direction.
    pub(crate) fn set_slow(&mut self, from: usize, to: usize, by: Duration) {
        self.slow.insert((from, to), micros(by));
    }

    /// Removes all overrides and cuts.
    pub(crate) fn reset(&mut self, network: Network) {
        self.nodes.clear();
        self.links.clear();
        self.slow.clear();
        self.end_cuts();
        self.set_network(network);
    }

    /// Adds a cut to the existing ones.
    pub(crate) fn add_cut(&mut self, cut: Cut) {
        self.cuts.push(cut);
    }

    pub(crate) fn end_cuts(&mut self) {
        self.cuts.clear();
        self.rejecting.clear();
    }

    /// Returns whether a firewall refuses connections between these two.
    pub(crate) fn rejects(&self, from: usize, to: usize) -> bool {
        self.rejecting.contains(&from) || self.rejecting.contains(&to)
    }

    /// Returns whether a cut drops this packet.
    pub(crate) fn is_cut(&self, from: usize, to: usize, kind: PacketKind) -> bool {
        self.cuts.iter().any(|cut| cut(from, to, kind))
    }

    /// Returns whether nothing drops or delays datagrams of `len` bytes from one node to another.
    pub(crate) fn is_clear(&self, from: usize, to: usize, len: usize) -> bool {
        let losses = [
            Some(self.loss),
            self.nodes.get(to).map(|loss| loss.inwards),
            self.nodes.get(from).map(|loss| loss.outwards),
            self.links.get(&(from, to)).copied(),
        ];
        losses.into_iter().flatten().all(|loss| loss == Chance::default())
            && self.slow.get(&(from, to)).is_none_or(|&delay| delay == 0)
            && !self.is_cut(from, to, PacketKind::Datagram(len))
            && !self.accesses.is_limited(from)
            && !self.accesses.is_limited(to)
            && !self.shared.is_limited(from, to)
    }

    /// Passes a TCP segment through all links on its path. Returns the delay that they add, unless a queue is full.
    fn transmit_segment(&mut self, now: u64, from: usize, to: usize, len: usize) -> Option<u64> {
        let delay = self.accesses.transmit_segment(now, (from, to), len)?;
        if self.is_cut(from, to, PacketKind::Segment) {
            return Some(delay);
        }
        let crossed = self.shared.transmit(now, from, to, len + TCP_HEADERS)?;
        Some(delay.max(crossed - now))
    }

    /// Draws whether a packet between these two is lost.
    pub(crate) fn draw_loss(&mut self, kind: PacketKind, from: usize, to: usize) -> bool {
        if self.is_cut(from, to, kind) {
            return true;
        }
        let random = &mut self.random[kind.stream()];
        let inwards = self.nodes.get(to).map_or(Chance::default(), |loss| loss.inwards);
        let outwards = self.nodes.get(from).map_or(Chance::default(), |loss| loss.outwards);
        random.happens(self.loss)
            || random.happens(inwards)
            || random.happens(outwards)
            || self.links.get(&(from, to)).is_some_and(|&loss| random.happens(loss))
    }

    /// Draws the latency of a packet, in microseconds.
    pub(crate) fn delay(&mut self, kind: PacketKind, from: usize, to: usize) -> u64 {
        let distance = self.distances.as_ref().map_or(0, |distance| micros(distance(from, to)));
        let more = self.slow.get(&(from, to)).copied().unwrap_or(0).saturating_add(distance);
        self.network.latency.draw(&mut self.random[kind.stream()]).saturating_add(more)
    }

    /// Samples the fate of a datagram of `len` bytes from one node to another. Returns `None` if it is lost.
    pub fn send(&mut self, from: usize, to: usize, len: usize) -> Option<Passage> {
        let kind = PacketKind::Datagram(len);
        if self.draw_loss(kind, from, to) {
            return None;
        }
        let is_duplicated = self.random[kind.stream()].happens(self.duplicate);
        let double = if is_duplicated { Some(self.datagram_delay(from, to)) } else { None };
        let delay = self.datagram_delay(from, to);
        Some(Passage { delay, double })
    }

    /// Draws the latency of a datagram, including the extra delay if it is reordered.
    fn datagram_delay(&mut self, from: usize, to: usize) -> u64 {
        let kind = PacketKind::Datagram(0);
        let delay = self.delay(kind, from, to);
        let random = &mut self.random[kind.stream()];
        if random.happens(self.reorder) {
            delay + random.below(micros(self.network.reorder_delay) + 1)
        } else {
            delay
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MILLI: Duration = Duration::from_millis(1);

    fn links(network: Network) -> Links {
        Links::new(network, 1)
    }

    fn lost(links: &mut Links, from: usize, to: usize) -> usize {
        (0..10_000).filter(|_| links.draw_loss(PacketKind::Datagram(100), from, to)).count()
    }

    #[test]
    fn latencies_follow_their_distribution() {
        let mut random = Random::new(1, 0);
        assert_eq!(Latency::Constant(Duration::ZERO).draw(&mut random), 1);
        let uniform = Latency::Uniform { min: MILLI, max: 2 * MILLI };
        let drawn: Vec<u64> = (0..10_000).map(|_| uniform.draw(&mut random)).collect();
        assert!(drawn.iter().all(|micros| (1_000..=2_000).contains(micros)));
        assert!((1_480..1_520).contains(&(drawn.iter().sum::<u64>() / 10_000)));

        let skewed = Latency::LogNormal { median: 50 * MILLI, sigma: 0.5 };
        let mut drawn: Vec<u64> = (0..10_001).map(|_| skewed.draw(&mut random)).collect();
        drawn.sort_unstable();
        assert!((49_000..51_000).contains(&drawn[5_000]), "median {}", drawn[5_000]);
        // exp(0.5) = 1.649 at one deviation.
        assert!((80_000..85_000).contains(&drawn[8_413]), "84% below {}", drawn[8_413]);
    }

    #[test]
    fn losses_add_up_by_node_and_by_link() {
        let mut links = links(Network::lan());
        assert_eq!(lost(&mut links, 0, 1), 0);
        links.set_node_loss(1, 0.5, 0.0);
        assert!((4_800..5_200).contains(&lost(&mut links, 0, 1)));
        assert_eq!(lost(&mut links, 1, 0), 0);
        links.set_node_loss(0, 0.0, 0.5);
        assert!((7_300..7_700).contains(&lost(&mut links, 0, 1)));
        links.set_link_loss(2, 3, 1.0);
        assert_eq!((lost(&mut links, 2, 3), lost(&mut links, 3, 2)), (10_000, 0));
    }

    #[test]
    fn a_cut_can_be_one_way_and_heals() {
        let mut links = links(Network::lan());
        links.add_cut(Box::new(|from, to, _| from == 0 && to == 1));
        assert_eq!((lost(&mut links, 0, 1), lost(&mut links, 1, 0)), (10_000, 0));
        links.end_cuts();
        assert_eq!(lost(&mut links, 0, 1), 0);
    }

    #[test]
    fn cuts_add_up_and_see_the_packet_kind() {
        let mut links = links(Network::lan());
        links.add_cut(Box::new(|_, _, kind| matches!(kind, PacketKind::Segment)));
        assert!(links.draw_loss(PacketKind::Segment, 0, 1) && links.send(0, 1, 1_200).is_some());
        links.add_cut(Box::new(|_, _, kind| matches!(kind, PacketKind::Datagram(1_001..))));
        assert!(links.draw_loss(PacketKind::Segment, 0, 1) && links.send(0, 1, 1_200).is_none());
        assert!(links.send(0, 1, 1_000).is_some());
    }

    #[test]
    fn a_slow_link_delays_one_direction() {
        let mut links = links(Network { latency: Latency::Constant(MILLI), ..Network::lan() });
        links.set_slow(0, 1, 9 * MILLI);
        let delay = |links: &mut Links, from, to| links.send(from, to, 100).unwrap().delay;
        assert_eq!((delay(&mut links, 0, 1), delay(&mut links, 1, 0)), (10_000, 1_000));
        links.reset(links.network());
        assert_eq!(delay(&mut links, 0, 1), 1_000);
    }

    #[test]
    fn reordering_follows_its_probability_and_maximum_delay() {
        let constant = Latency::Constant(MILLI);
        let network = Network { latency: constant, reorder: 0.25, ..Network::lan() };
        let mut links = links(network);
        let delays: Vec<u64> = (0..10_000).map(|_| links.datagram_delay(0, 1)).collect();
        let late = delays.iter().filter(|&&delay| delay > 1_000).count();
        assert!((2_300..2_700).contains(&late), "{late}");
        assert!(delays.iter().all(|delay| (1_000..=51_000).contains(delay)));
    }
}
