//! A cluster that spreads rumours in its steady state allocates nothing during 100,000 datagrams, with or without keys.

use std::collections::VecDeque;
use std::time::Duration;

use gossip_core::{Config, Instant, Node, Scope};
use stats_alloc::Region;
use testkit::net::Net;

use crate::{HEAP, lock_heap};

/// The one-way latency of a datagram.
const LATENCY: Duration = Duration::from_millis(1);

/// The time between two changes of metadata.
const PAUSE: Duration = Duration::from_millis(250);

/// Number of keys of each node.
const KEYS: usize = 20;

#[test]
fn datagrams_in_steady_state_allocate_nothing() {
    let _guard = lock_heap();
    let mut cluster = Cluster::joined(16, &Config::lan());
    cluster.check();
    cluster.set_keys();
    cluster.check();
    assert!(cluster.nodes.iter().all(|node| node.keys().iter().count() == 16 * (KEYS + 1)));
}

/// Nodes by address on a network that allocates nothing itself.
struct Cluster {
    nodes: Vec<Node<u32>>,
    now: Instant,
    delivered: u64,
    /// Whether one datagram in 41 is lost.
    is_lossy: bool,
    /// The datagrams in flight: arrival, sender, receiver and contents.
    packets: VecDeque<(Instant, usize, usize, Vec<u8>)>,
    /// Buffers for contents.
    pool: Vec<Vec<u8>>,
    buf: Vec<u8>,
}

impl Cluster {
    fn joined(count: usize, config: &Config) -> Self {
        let mut net = Net::joined(count, config);
        net.run_until(10, |net| net.packets.is_empty() && net.requests.is_empty());
        Self {
            now: net.now,
            nodes: net.hosts.into_iter().map(|host| host.driven.node).collect(),
            delivered: 0,
            is_lossy: false,
            packets: VecDeque::with_capacity(1_000),
            pool: (0..1_000).map(|_| Vec::with_capacity(config.datagram_budget)).collect(),
            buf: vec![0; config.datagram_budget],
        }
    }

    /// Checks that further datagrams allocate nothing.
    fn check(&mut self) {
        // Buffers and queues grow to their final size, including those that only a missed push needs.
        self.is_lossy = true;
        self.gossip(28_000);
        self.is_lossy = false;
        self.gossip(2_000);

        let delivered = self.delivered;
        let learned = self.learned();
        let region = Region::new(HEAP);
        self.gossip(100_000);
        let stats = region.change();
        let delivered = self.delivered - delivered;
        let learned = self.learned() - learned;
        println!("{delivered} datagrams, {learned} records learnt");
        assert!(learned > 5_000, "too few rumours were spread");
        assert_eq!((stats.allocations, stats.reallocations), (0, 0));
    }

    /// Sets the keys of each node: its own, and a shared one with a TTL.
    fn set_keys(&mut self) {
        for host in 0..self.nodes.len() {
            for key in 0..KEYS as u8 {
                self.nodes[host].set_key(self.now, Scope::Own, &[key], &[7; 40], None).unwrap();
            }
            let ttl = Some(Duration::from_secs(1_000_000));
            self.nodes[host].set_key(self.now, Scope::Shared, &[host as u8], b"", ttl).unwrap();
            self.drain(host);
            // Setting the keys of all nodes at once would trigger a transfer by stream.
            self.gossip(1_000);
        }
    }

    /// Runs until `datagrams` more have arrived. After each pause another member changes its
    /// metadata.
    fn gossip(&mut self, datagrams: u64) {
        let end = self.delivered + datagrams;
        let mut turn = 0u32;
        while self.delivered < end {
            turn += 1;
            let writer = turn as usize % self.nodes.len();
            self.nodes[writer].set_meta(self.now, &turn.to_le_bytes()).unwrap();
            self.drain(writer);
            let pause = self.now + PAUSE;
            while self.now < pause {
                self.step();
            }
        }
    }

    /// Advances to the next event.
    fn step(&mut self) {
        let timeouts = self.nodes.iter().filter_map(Node::poll_timeout);
        let next = timeouts.chain(self.packets.front().map(|packet| packet.0)).min();
        self.now = self.now.max(next.expect("a running node has a deadline"));
        while let Some((_, from, to, mut bytes)) =
            self.packets.pop_front_if(|packet| packet.0 <= self.now)
        {
            if !(self.is_lossy && self.delivered.is_multiple_of(41)) {
                self.nodes[to].handle_datagram(self.now, &(from as u32), &mut bytes).unwrap();
                self.drain(to);
            }
            self.delivered += 1;
            self.pool.push(bytes);
        }
        for host in 0..self.nodes.len() {
            if self.nodes[host].poll_timeout().is_some_and(|due| due <= self.now) {
                self.nodes[host].handle_timeout(self.now);
                self.drain(host);
            }
        }
    }

    /// Sends the outputs of a node, and drops its events.
    fn drain(&mut self, host: usize) {
        let node = &mut self.nodes[host];
        while let Some(transmit) = node.poll_transmit(self.now, &mut self.buf) {
            let mut bytes = self.pool.pop().expect("a buffer for each datagram in flight");
            bytes.clear();
            bytes.extend_from_slice(transmit.bytes);
            self.packets.push_back((self.now + LATENCY, host, transmit.to as usize, bytes));
        }
        assert!(node.poll_request(self.now, &mut Vec::new()).is_none(), "no need for a request");
        while node.poll_event().is_some() {}
    }

    fn learned(&self) -> u64 {
        self.nodes.iter().map(|node| node.stats().members.records_learned).sum()
    }
}
