//! foca's nodes, which spread messages as custom broadcasts.

use std::collections::HashSet;
use std::convert::Infallible;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use foca::{BroadcastHandler, Invalidates};
use gossip_sim::{Network, Traffic};

use super::run::{Broadcaster, Received, Report, number};
use crate::Error;
use crate::simulated::{FocaNodes, Id, Nodes};

/// A cluster of foca nodes with readers.
pub(super) struct FocaCluster {
    nodes: FocaNodes<Reader>,
    copies: Receiver<Copy>,
    received: Received,
    /// Whether a node forwards a new message immediately instead of piggybacking it on its next packets.
    at_once: bool,
}

impl FocaCluster {
    /// Starts a cluster that begins to join.
    pub(super) fn start(size: u32, network: Network, seed: u64, at_once: bool) -> Self {
        let (sender, copies) = channel();
        let reader = |node| Reader { node, seen: HashSet::new(), copies: sender.clone() };
        let nodes = FocaNodes::new(size, network, seed, reader);
        Self { nodes, copies, received: Received::default(), at_once }
    }
}

impl Nodes for FocaCluster {
    fn run_for(&mut self, duration: Duration) {
        let Self { nodes, copies, received, at_once } = self;
        nodes.run_with(duration, |nodes| {
            for Copy { node, number, is_new } in copies.try_iter() {
                received.copies += 1;
                if is_new {
                    received.reports.push(Report { number, at: nodes.now() });
                    if *at_once {
                        send_now(nodes, node);
                    }
                }
            }
        });
    }

    fn traffic(&self, number: usize) -> Traffic {
        self.nodes.traffic(number)
    }
}

impl Broadcaster for FocaCluster {
    fn publish(&mut self, sender: u32, payload: &[u8]) -> Result<(), Error> {
        self.nodes.call(sender, |foca, _| foca.add_broadcast(payload))?;
        if self.at_once {
            send_now(&mut self.nodes, sender);
        }
        Ok(())
    }

    fn received(self) -> Received {
        self.received
    }
}

/// Sends the messages that a node holds to three members, as many as a gossip round has.
fn send_now(nodes: &mut FocaNodes<Reader>, node: u32) {
    nodes.call(node, |foca, port| foca.broadcast(port)).expect("foca encodes its own packets");
}

/// The arrival of a copy at a node.
struct Copy {
    node: u32,
    number: u32,
    is_new: bool,
}

/// The handler of a node, which forwards each message once.
struct Reader {
    node: u32,
    seen: HashSet<u32>,
    copies: Sender<Copy>,
}

/// The number of a message. It replaces no other.
struct Number(u32);

impl Invalidates for Number {
    fn invalidates(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl BroadcastHandler<Id> for Reader {
    type Key = Number;
    type Error = Infallible;

    fn receive_item(
        &mut self,
        data: &[u8],
        sender: Option<&Id>,
    ) -> Result<Option<Number>, Infallible> {
        let Some(number) = number(data) else { return Ok(None) };
        let is_new = self.seen.insert(number);
        if sender.is_some() {
            // The cluster drops its nodes before the receiver.
            drop(self.copies.send(Copy { node: self.node, number, is_new }));
        }
        Ok(is_new.then_some(Number(number)))
    }
}
