//! A complete driver for a non-IP network: three nodes that gossip over channels between threads.
//!
//! `cargo run -p gossip-core --example channels`

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Instant as Clock;

use gossip_core::{Address, Config, Epoch, Instant, Local, Node, NodeId, SealKey, Suite};
use serde::{Deserialize, Serialize};

/// An address in this network: the index of a thread.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Port(u8);

impl Address for Port {}

/// A datagram and its sender.
type Packet = (Port, Vec<u8>);

/// Drives a node until every node knows every other. `ready` counts the nodes with a complete member list.
fn drive(port: u8, network: &[Sender<Packet>], inbox: Receiver<Packet>, ready: &AtomicUsize) {
    let origin = Clock::now();
    let now = || Instant::from_micros(origin.elapsed().as_micros() as u64);
    // In production, persist the id, increase the epoch on every start, pass fresh entropy, and use a random key.
    let key = SealKey::new(Suite::default(), [7; 32]);
    let id = NodeId::from_u128(u128::from(port) + 1);
    let local = Local::new(id, Epoch::new(1).unwrap(), Port(port)).cluster("threads").key_ring(key);
    let config = Config::local().with(|config| config.requests.enabled = false);
    // Membership and encryption only. The builder also attaches keys and topics.
    let mut node = Node::builder(local, config).seal().build(now(), [port; 32]).unwrap();
    node.set_seeds(now(), [Port(0)]); // retried until it responds

    let mut buf = [0; 65_535];
    let mut is_ready = false;
    while ready.load(Ordering::Relaxed) < network.len() {
        while let Some(transmit) = node.poll_transmit(now(), &mut buf) {
            // A send error is equivalent to packet loss.
            let _ = network[usize::from(transmit.to.0)].send((Port(port), transmit.bytes.to_vec()));
        }
        while let Some(event) = node.poll_event() {
            println!("{port}: {event}");
        }
        let deadline = node.poll_timeout().expect("a node that has not left has a deadline");
        if let Ok((from, mut bytes)) = inbox.recv_timeout(deadline.saturating_duration_since(now()))
        {
            let _ = node.handle_datagram(now(), &from, &mut bytes); // rejections are counted in `stats`
        }
        if deadline <= now() {
            node.handle_timeout(now());
        }
        if !is_ready && node.live_peer_count() + 1 == network.len() {
            is_ready = true;
            ready.fetch_add(1, Ordering::Relaxed);
        }
    }
}

fn main() {
    let ready = AtomicUsize::new(0);
    let (network, inboxes): (Vec<_>, Vec<_>) = (0..3).map(|_| channel()).unzip();
    std::thread::scope(|scope| {
        for (port, inbox) in inboxes.into_iter().enumerate() {
            let network = &network;
            let ready = &ready;
            scope.spawn(move || drive(port as u8, network, inbox, ready));
        }
    });
}

#[test]
fn all_nodes_find_each_other() {
    main();
}
