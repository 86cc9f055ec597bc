//! Fragments leave in runs for one receiver, which GSO and GRO carry as one packet.

use std::time::Duration;

use gossip_core::swarm::{self, Swarm};
use gossip_core::{Config, Event, Instant, Node, Order, Topic, TopicEvent};
use testkit::swarm::security::Security;

const MEMBERS: usize = 21;
const MESSAGES: usize = 100;

/// It takes 19 fragments.
const PAYLOAD: &[u8] = &[7; 20_000];

/// A datagram with its receiver, or with its sender once it has arrived.
type Datagram = (u32, Vec<u8>);

trait Member {
    fn try_publish(&mut self, now: Instant) -> bool;

    /// Handles all input before it sends, as a driver does. Returns the output, and the number of deliveries.
    fn turn(&mut self, now: Instant, input: Vec<Datagram>) -> (Vec<Datagram>, usize);
}

impl Member for Node<u32> {
    fn try_publish(&mut self, now: Instant) -> bool {
        self.publish(now, Topic::new("large"), PAYLOAD, Order::Fifo).is_ok()
    }

    fn turn(&mut self, now: Instant, input: Vec<Datagram>) -> (Vec<Datagram>, usize) {
        for (from, mut bytes) in input {
            self.handle_datagram(now, &from, &mut bytes).unwrap();
        }
        self.handle_timeout(now);
        let poll = || self.poll_transmit(now, &mut [0; 1_200]).map(|it| (it.to, it.bytes.to_vec()));
        let output = std::iter::from_fn(poll).collect();
        let events = std::iter::from_fn(|| self.poll_event());
        (
            output,
            events.filter(|it| matches!(it, Event::Topic(TopicEvent::Published { .. }))).count(),
        )
    }
}

impl Member for Swarm<u32> {
    fn try_publish(&mut self, now: Instant) -> bool {
        self.publish(now, PAYLOAD, Order::Fifo).is_ok()
    }

    fn turn(&mut self, now: Instant, input: Vec<Datagram>) -> (Vec<Datagram>, usize) {
        for (from, mut bytes) in input {
            self.handle_datagram(now, &from, &mut bytes).unwrap();
        }
        self.handle_timeout(now);
        let poll = || self.poll_transmit(now, &mut [0; 1_200]).map(|it| (it.to, it.bytes.to_vec()));
        let output = std::iter::from_fn(poll).collect();
        let events = std::iter::from_fn(|| self.poll_event());
        (output, events.filter(|it| matches!(it, swarm::Event::Message(_))).count())
    }
}

/// Publishes as fast as possible. Returns the runs of fragments and the other datagrams, per delivery.
fn packets_per_delivery(mut members: Vec<impl Member>, mut now: Instant) -> (f64, f64) {
    let is_fragment = |datagram: &Datagram| datagram.1.len() > 900;
    let deadline = now + Duration::from_secs(60);
    let mut inputs = vec![Vec::new(); MEMBERS];
    let mut published = 0;
    let mut delivered = 0;
    let mut runs = 0;
    let mut others = 0;
    while delivered < MEMBERS * MESSAGES {
        now = now + Duration::from_millis(1);
        assert!(now < deadline, "{delivered} deliveries");
        while published < MESSAGES && members[0].try_publish(now) {
            published += 1;
        }
        for (index, member) in members.iter_mut().enumerate() {
            let (output, deliveries) = member.turn(now, std::mem::take(&mut inputs[index]));
            delivered += deliveries;
            runs += output
                .chunk_by(|a, b| a.0 == b.0)
                .filter(|run| run.iter().any(is_fragment))
                .count();
            others += output.iter().filter(|datagram| !is_fragment(datagram)).count();
            for (to, bytes) in output {
                inputs[to as usize].push((index as u32, bytes));
            }
        }
    }
    (runs as f64 / delivered as f64, others as f64 / delivered as f64)
}

#[test]
fn cluster_batches_fragments_and_acks() {
    let mut net = testkit::net::Net::joined(MEMBERS, &Config::lan());
    // The pings that verify members would count as other datagrams.
    net.run_for(Duration::from_secs(60), true);
    let mut nodes: Vec<_> = net.nodes().cloned().collect();
    for node in &mut nodes {
        node.subscribe(Topic::new("large"));
    }
    let (runs, others) = packets_per_delivery(nodes, net.now);
    assert!(runs < 1.3 && others < 1.0, "{runs} runs and {others} other datagrams");
}

#[test]
fn swarm_batches_fragments_and_acks() {
    let mut config = swarm::Config::default();
    config.bytes_per_second = 4 << 20;
    config.broadcast.window_bytes = 16 << 20;
    let net = testkit::swarm::Net::joined(MEMBERS as u8, Security::default(), &config);
    let (runs, others) = packets_per_delivery(net.members, net.now);
    // The rate limit releases three fragments per turn.
    assert!(runs < 7.0 && others < 9.0, "{runs} runs and {others} other datagrams");
}
