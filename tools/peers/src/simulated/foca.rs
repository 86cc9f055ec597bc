//! foca's nodes in the simulated network.

use std::time::Duration;

use foca::{BroadcastHandler, Notification, PostcardCodec, Runtime, Timer};
use gossip_sim::{Network, Traffic};
use rand::SeedableRng;
use rand::rngs::SmallRng;

use super::{Net, Nodes};
use crate::foca_node::{self, Foca};

/// Time between two announcements while a node has no peer.
const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(1);

/// The identity of a node. Its address is its number, as for gossip's simulated nodes.
pub(crate) type Id = foca_node::Id<u32>;

/// A cluster of foca nodes, which join through node 0.
pub(crate) struct FocaNodes<B: BroadcastHandler<Id>> {
    nodes: Vec<Node<B>>,
    port: Port,
}

struct Node<B: BroadcastHandler<Id>> {
    foca: Foca<u32, B>,
    /// Whether the node's next announcement is in the timeline.
    will_announce: bool,
}

/// A step, and its node.
enum Entry {
    /// The node announces itself, if it has no peer.
    Announce(u32),
    Timer(u32, Timer<Id>),
    Datagram(u32, Vec<u8>),
}

impl<B: BroadcastHandler<Id>> FocaNodes<B> {
    /// Creates the nodes, each with a handler of custom broadcasts.
    pub(crate) fn new(
        size: u32,
        network: Network,
        seed: u64,
        mut handler: impl FnMut(u32) -> B,
    ) -> Self {
        let config = foca_node::lan_config(size);
        let mut seeds = SmallRng::seed_from_u64(seed);
        let node = |number| {
            let id = id(number);
            let rng = SmallRng::from_rng(&mut seeds);
            let config = config.clone();
            let handler = handler(number);
            let foca = Foca::with_custom_broadcast(id, config, rng, PostcardCodec, handler);
            Node { foca, will_announce: false }
        };
        let nodes: Vec<Node<B>> = (0..size).map(node).collect();
        let port = Port { net: Net::new(size, network, seed), sender: 0, spare: Vec::new() };
        let mut this = Self { nodes, port };
        for number in 1..size {
            this.announce_later(number, Duration::ZERO);
        }
        this
    }

    /// Returns the microseconds since time zero.
    pub(crate) const fn now(&self) -> u64 {
        self.port.net.now()
    }

    /// Runs for this time, and calls `watch` after each step.
    pub(crate) fn run_with(&mut self, duration: Duration, mut watch: impl FnMut(&mut Self)) {
        let end = self.port.net.after(duration);
        while self.step(end) {
            watch(self);
        }
    }

    /// Calls a node, as its user would.
    pub(crate) fn call<R>(
        &mut self,
        number: u32,
        call: impl FnOnce(&mut Foca<u32, B>, &mut Port) -> R,
    ) -> R {
        self.port.sender = number;
        call(&mut self.nodes[number as usize].foca, &mut self.port)
    }

    /// Runs the next step, unless it is later than `limit`.
    fn step(&mut self, limit: u64) -> bool {
        let Some(entry) = self.port.net.next(limit) else { return false };
        let (number, announce_after) = match entry {
            Entry::Announce(number) => (number, ANNOUNCE_INTERVAL),
            Entry::Timer(number, _) | Entry::Datagram(number, _) => (number, Duration::ZERO),
        };
        // A rejected input is like a lost packet.
        let _ = self.handle(number, entry);
        let is_alone = self.nodes[number as usize].foca.num_members() == 0;
        if is_alone && number > 0 {
            self.announce_later(number, announce_after);
        }
        true
    }

    fn handle(&mut self, number: u32, entry: Entry) -> Result<(), foca::Error> {
        let Node { foca, will_announce } = &mut self.nodes[number as usize];
        self.port.sender = number;
        match entry {
            Entry::Announce(_) => {
                *will_announce = false;
                let alone = foca.num_members() == 0;
                if alone { foca.announce(id(0), &mut self.port) } else { Ok(()) }
            }
            Entry::Timer(_, timer) => foca.handle_timer(timer, &mut self.port),
            Entry::Datagram(_, bytes) => {
                let result = foca.handle_data(&bytes, &mut self.port);
                self.port.spare.push(bytes);
                result
            }
        }
    }

    /// Lets a node announce itself after this time, unless an announcement is scheduled.
    fn announce_later(&mut self, number: u32, after: Duration) {
        let will_announce = &mut self.nodes[number as usize].will_announce;
        if !*will_announce {
            *will_announce = true;
            self.port.net.schedule(self.port.net.after(after), Entry::Announce(number));
        }
    }
}

impl<B: BroadcastHandler<Id>> Nodes for FocaNodes<B> {
    fn run_for(&mut self, duration: Duration) {
        self.run_with(duration, |_| ());
    }

    fn traffic(&self, number: usize) -> Traffic {
        self.port.net.traffic(number)
    }
}

/// Returns the identity of a node's first generation.
fn id(number: u32) -> Id {
    Id { addr: number, bump: 1 }
}

/// The runtime that foca calls while it handles an input.
pub(crate) struct Port {
    net: Net<Entry>,
    /// The calling node.
    sender: u32,
    /// Buffers of datagrams that have been read, for reuse.
    spare: Vec<Vec<u8>>,
}

impl Port {
    fn carry(&mut self, to: u32, data: &[u8], delay: u64) {
        let mut bytes = self.spare.pop().unwrap_or_default();
        bytes.clear();
        bytes.extend_from_slice(data);
        self.net.schedule(self.net.now() + delay, Entry::Datagram(to, bytes));
    }
}

impl Runtime<Id> for Port {
    fn notify(&mut self, _: Notification<'_, Id>) {}

    fn send_to(&mut self, to: Id, data: &[u8]) {
        let Some(passage) = self.net.send(self.sender, to.addr, data.len()) else { return };
        if let Some(delay) = passage.double {
            self.carry(to.addr, data, delay);
        }
        self.carry(to.addr, data, passage.delay);
    }

    fn submit_after(&mut self, event: Timer<Id>, after: Duration) {
        self.net.schedule(self.net.after(after), Entry::Timer(self.sender, event));
    }
}
