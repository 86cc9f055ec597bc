//! A network of a few driven nodes, with the datagrams and requests in flight.

use std::collections::VecDeque;
use std::time::Duration;

use gossip_core::events::ConnectionOutcome;
use gossip_core::{
    Config, Epoch, Event, Instant, KeyRing, Local, Member, Node, NodeId, Request, Status,
};

use super::driven::{Driven, Input, MIN_ENCRYPTED_MTU, Outputs};
use crate::forge::Forge;
use crate::loss::Loss;
use crate::tamper::Tamper;

/// The name of the cluster. The stored inputs contain its tag.
pub const CLUSTER: &str = "fuzz";

/// Number of datagrams per second that counts as a storm. Marking a crowd as dead takes up to half as many.
const STORM_THRESHOLD: u32 = 45_000;

/// The one-way latency of a datagram.
const LATENCY: Duration = Duration::from_millis(1);

/// The RTT of a request.
const REQUEST_RTT: Duration = Duration::from_millis(300);

/// Maximum number of datagrams in flight, and of requests. Beyond it, the network drops the oldest.
const MAX_IN_FLIGHT: usize = 256;

/// The smallest MTU for keys and topics.
const MIN_FULL_MTU: usize = 244;

/// A host: a node in the network.
#[derive(Clone)]
pub struct Host {
    pub driven: Driven,
    /// Set if the host runs.
    pub up: bool,
    /// The events of all its generations, if the network keeps them.
    pub events: Vec<Event<u32>>,
    generation: u32,
    epoch: u64,
}

/// A datagram in flight.
#[derive(Clone, Debug)]
pub struct Packet {
    due: Instant,
    pub from: u32,
    pub to: u32,
    pub bytes: Vec<u8>,
}

/// A request in flight.
#[derive(Clone)]
pub struct PendingRequest {
    due: Instant,
    host: usize,
    /// The generation of the host that sent the request.
    generation: u32,
    request: Request<u32>,
    frame: Vec<u8>,
}

impl PendingRequest {
    /// Returns the address to which the request goes.
    pub fn to(&self) -> u32 {
        self.request.to
    }
}

/// The network: the hosts, the time, and everything in flight.
#[derive(Clone)]
pub struct Net {
    pub hosts: Vec<Host>,
    pub now: Instant,
    pub packets: VecDeque<Packet>,
    pub requests: VecDeque<PendingRequest>,
    /// Pairs of addresses that cannot reach each other by datagram.
    pub cut: Vec<(u32, u32)>,
    /// Addresses that can reach no other by datagram or request.
    pub isolated: Vec<u32>,
    pub loss: Loss,
    /// The datagrams that were sent. Set it to `Some` to enable recording.
    pub tapped: Option<Vec<Packet>>,
    /// Set if the driver checks all invariants of the nodes.
    pub checked: bool,
    /// Set if the hosts keep their events.
    pub keeps_events: bool,
    /// Rewrites each datagram and frame in transit. Its first argument is the sender's address.
    pub rewrite: fn(u32, &mut Vec<u8>),
    /// The edits that wait for a message of their kind.
    pub tampers: Vec<Tamper>,
    /// The kinds of the messages that were edited.
    pub edited: Vec<u8>,
    /// How connections to an unreachable node end, if the drivers report connections. An accepted one hangs.
    pub unreachable: Option<ConnectionOutcome>,
    /// The hosts that have neither keys nor topics from their next restart on.
    pub light: Vec<usize>,
    /// The start of the current second, and the number of datagrams sent in it.
    sent: (Instant, u32),
    /// The configuration of hosts that restart.
    pub config: Config,
    keyring: KeyRing,
}

/// Returns the id of a host.
pub fn id(host: usize) -> NodeId {
    NodeId::from_u128(host as u128 + 1)
}

/// Returns a new node, which is identical in all runs of a target.
pub fn node(now: Instant, id: NodeId, epoch: u64, address: u32, config: &Config) -> Driven {
    node_with_keyring(now, id, epoch, address, (config, &KeyRing::default()), false)
}

fn node_with_keyring(
    now: Instant,
    id: NodeId,
    epoch: u64,
    address: u32,
    (config, keyring): (&Config, &KeyRing),
    is_light: bool,
) -> Driven {
    let local = Local::new(id, Epoch::new(epoch).unwrap(), address).cluster(CLUSTER);
    let local = local.key_ring(keyring.clone());
    let mut seed = [epoch as u8; 32];
    seed[..4].copy_from_slice(&address.to_le_bytes());
    let mut builder = Node::builder(local, config.clone());
    if config.datagram_budget >= MIN_ENCRYPTED_MTU {
        builder = builder.seal();
    }
    if config.datagram_budget >= MIN_FULL_MTU && !is_light {
        builder = builder.keys().topics();
    }
    Driven::new(now, builder.build(now, seed).unwrap())
}

impl Net {
    /// Returns a network of hosts with these ids, at the addresses 0, 1, 2 and so on.
    pub fn new(ids: &[NodeId], epoch: u64, config: &Config) -> Self {
        Self::sealed(ids, epoch, config, KeyRing::default())
    }

    /// Like [`new`](Self::new), but with encryption.
    pub fn sealed(ids: &[NodeId], epoch: u64, config: &Config, keyring: KeyRing) -> Self {
        let now = Instant::from_micros(1_000_000_000);
        let hosts = ids.iter().zip(0..).map(|(&id, address)| Host {
            driven: node_with_keyring(now, id, epoch, address, (config, &keyring), false),
            up: true,
            events: Vec::new(),
            generation: 0,
            epoch,
        });
        Self {
            hosts: hosts.collect(),
            now,
            packets: VecDeque::new(),
            requests: VecDeque::new(),
            cut: Vec::new(),
            isolated: Vec::new(),
            loss: Loss::new(0, 0),
            tapped: None,
            checked: true,
            keeps_events: false,
            rewrite: |_, _| (),
            tampers: Vec::new(),
            edited: Vec::new(),
            unreachable: None,
            light: Vec::new(),
            sent: (now, 0),
            config: config.clone(),
            keyring,
        }
    }

    /// Returns a network of `count` hosts that know each other, and keep their events.
    pub fn joined(count: usize, config: &Config) -> Self {
        let ids: Vec<_> = (0..count).map(id).collect();
        let mut net = Self::new(&ids, 1, config);
        net.keeps_events = true;
        net.join_all();
        net
    }

    /// Makes all nodes join through the first, and runs until they know each other.
    pub fn join_all(&mut self) {
        self.command(0, Node::bootstrap);
        for host in 0..self.hosts.len() {
            self.apply(host, &Input::Join { seeds: vec![0] });
        }
        self.run_until(60, |net| net.nodes().all(Node::is_settled));
        assert!(self.all_see(self.hosts.len() - 1), "a converged node misses a member");
    }

    /// Returns the nodes of all running hosts.
    pub fn nodes(&self) -> impl Iterator<Item = &Node<u32>> {
        self.hosts.iter().filter(|host| host.up).map(|host| &host.driven.node)
    }

    /// Returns whether every running node has converged and lists `peers` live peers.
    pub fn all_see(&self, peers: usize) -> bool {
        self.nodes().all(|node| node.is_settled() && node.live_peer_count() == peers)
    }

    /// Returns whether all other running nodes know that a host has this status.
    pub fn all_know(&self, host: usize, status: Status) -> bool {
        let id = self.hosts[host].driven.node.local().id();
        let others = self.nodes().filter(|node| node.local().id() != id);
        let known = |node: &Node<u32>| node.member(&id).map(Member::status);
        others.map(known).all(|known| known == Some(status))
    }

    /// Calls the node of a host and sends its outputs.
    pub fn apply(&mut self, host: usize, input: &Input) -> Option<Outputs> {
        let at = &mut self.hosts[host];
        if !at.up {
            return None;
        }
        let from = *at.driven.node.local().address();
        let mut outputs = if self.checked {
            at.driven.apply(self.now, input)
        } else {
            at.driven.apply_unchecked(self.now, input)
        };
        if self.keeps_events {
            at.events.append(&mut outputs.events);
        }
        let due = self.now + REQUEST_RTT;
        let generation = at.generation;
        for (to, mut bytes) in outputs.transmits.drain(..) {
            self.edit(from, &mut bytes);
            self.send(from, to, bytes);
        }
        for (request, mut frame) in outputs.requests.drain(..) {
            self.edit(from, &mut frame);
            self.requests.push_back(PendingRequest { due, host, generation, request, frame });
        }
        self.packets.drain(..self.packets.len().saturating_sub(MAX_IN_FLIGHT));
        self.requests.drain(..self.requests.len().saturating_sub(MAX_IN_FLIGHT));
        Some(outputs)
    }

    /// Runs a command on the node of a host and sends its outputs. Returns `None` if the host is down.
    pub fn command<R>(
        &mut self,
        host: usize,
        command: impl FnOnce(&mut Node<u32>, Instant) -> R,
    ) -> Option<R> {
        if !self.hosts[host].up {
            return None;
        }
        let result = command(&mut self.hosts[host].driven.node, self.now);
        self.apply(host, &Input::Drain);
        Some(result)
    }

    /// Applies the rewrite and the matching edits to a datagram or frame.
    fn edit(&mut self, from: u32, packet: &mut Vec<u8>) {
        (self.rewrite)(from, packet);
        self.tampers.retain(|tamper| {
            let Some(edited) = tamper.apply(Forge::new(CLUSTER), packet) else { return true };
            *packet = edited;
            self.edited.push(tamper.kind);
            false
        });
    }

    /// Sends a datagram.
    pub fn send(&mut self, from: u32, to: u32, bytes: Vec<u8>) {
        let packet = Packet { due: self.now + LATENCY, from, to, bytes };
        if self.now.saturating_duration_since(self.sent.0) > Duration::from_secs(1) {
            self.sent = (self.now, 0);
        }
        self.sent.1 += 1;
        assert!(self.sent.1 < STORM_THRESHOLD, "a storm of datagrams from {from} to {to}");
        if let Some(tapped) = &mut self.tapped {
            tapped.push(packet.clone());
        }
        if !self.loss.happens() {
            self.packets.push_back(packet);
        }
    }

    /// Makes the same call several times before any output leaves the host.
    pub fn burst(&mut self, host: usize, input: &Input, times: u8) {
        let at = &mut self.hosts[host];
        for _ in 0..times {
            if at.up {
                at.driven.hold(self.now, input);
            }
        }
        self.apply(host, input);
    }

    /// Restarts a host in a new generation, which keeps only the id.
    pub fn restart(&mut self, host: usize, address: u32) {
        let at = &mut self.hosts[host];
        at.generation += 1;
        at.epoch = (at.epoch + 1).min(Epoch::MAX.get());
        at.up = true;
        let id = at.driven.node.local().id();
        at.driven = node_with_keyring(
            self.now,
            id,
            at.epoch,
            address,
            (&self.config, &self.keyring),
            self.light.contains(&host),
        );
    }

    /// Isolates a host from all others.
    pub fn isolate(&mut self, host: usize) {
        self.isolated.push(*self.hosts[host].driven.node.local().address());
    }

    /// Runs until `done`. Panics if that takes more than `seconds`.
    pub fn run_until(&mut self, seconds: u64, done: impl Fn(&Self) -> bool) {
        let end = self.now + Duration::from_secs(seconds);
        while !done(self) {
            let next = self.next(true);
            assert!(next.is_some_and(|next| next <= end), "not done after {seconds} s");
            self.step(true);
        }
    }

    /// Advances the time, and handles every timeout when it is due.
    pub fn run_for(&mut self, time: Duration, deliver: bool) {
        let end = self.now + time;
        while self.next(deliver).is_some_and(|next| next <= end) {
            self.step(deliver);
        }
        self.now = end;
    }

    /// Returns the time of the next timeout or, if `deliver` is set, arrival.
    pub fn next(&self, deliver: bool) -> Option<Instant> {
        let up = self.hosts.iter().filter(|host| host.up);
        let timeouts = up.filter_map(|host| host.driven.node.poll_timeout());
        if !deliver {
            return timeouts.min();
        }
        let packets = self.packets.iter().map(|packet| packet.due);
        let requests = self.requests.iter().map(|pending| pending.due);
        timeouts.chain(packets).chain(requests).min()
    }

    /// Advances to the next event.
    pub fn step(&mut self, deliver: bool) {
        let Some(next) = self.next(deliver) else { return };
        self.now = self.now.max(next);
        if deliver {
            self.deliver_due();
        }
        for host in 0..self.hosts.len() {
            let due = self.hosts[host].driven.node.poll_timeout();
            if due.is_some_and(|due| due <= self.now) {
                self.apply(host, &Input::Timeout);
            }
        }
    }

    fn deliver_due(&mut self) {
        while let Some(index) = self.packets.iter().position(|packet| packet.due <= self.now) {
            if let Some(packet) = self.packets.remove(index) {
                self.deliver(packet);
            }
        }
        while let Some(index) = self.requests.iter().position(|pending| pending.due <= self.now) {
            if let Some(pending) = self.requests.remove(index) {
                self.deliver_request(pending);
            }
        }
    }

    /// Delivers a datagram twice.
    pub fn deliver_twice(&mut self, packet: Packet) {
        self.deliver(packet.clone());
        self.deliver(packet);
    }

    pub fn deliver(&mut self, Packet { from, to, bytes, .. }: Packet) {
        let is_cut = self.cut.contains(&(from, to)) || self.cut.contains(&(to, from));
        if is_cut || self.is_isolated(from, to) {
            return;
        }
        if let Some(host) = self.host_at(to) {
            self.apply(host, &Input::Datagram { from, bytes });
        }
    }

    /// Delivers a request and its reply.
    pub fn deliver_request(
        &mut self,
        PendingRequest { host, generation, request, frame, .. }: PendingRequest,
    ) {
        if self.hosts[host].generation != generation {
            return;
        }
        let from = *self.hosts[host].driven.node.local().address();
        let Request { id, to, .. } = request;
        let receiver = if self.is_isolated(from, to) { None } else { self.host_at(to) };
        if let Some(unreachable) = self.unreachable {
            let outcome =
                if receiver.is_some() { ConnectionOutcome::Accepted } else { unreachable };
            self.apply(host, &Input::Connection { id, outcome });
            if receiver.is_none() && outcome == ConnectionOutcome::Accepted {
                return;
            }
        }
        let answer = match receiver {
            Some(receiver) => self.apply(receiver, &Input::Request { from, frame }),
            None => None,
        };
        let input = match answer.filter(|answer| answer.result.is_ok()) {
            Some(Outputs { reply: mut frame, .. }) => {
                self.edit(to, &mut frame);
                Input::Reply { id, frame }
            }
            None => Input::Failed { id },
        };
        self.apply(host, &input);
    }

    /// Replies to a request in place of its receiver.
    pub fn reply(
        &mut self,
        PendingRequest { host, generation, request, .. }: PendingRequest,
        frame: Vec<u8>,
    ) {
        if self.hosts[host].generation == generation {
            self.apply(host, &Input::Reply { id: request.id, frame });
        }
    }

    pub fn fail(&mut self, PendingRequest { host, generation, request, .. }: PendingRequest) {
        if self.hosts[host].generation == generation {
            self.apply(host, &Input::Failed { id: request.id });
        }
    }

    /// Breaks the connection of a host's oldest request, and lets the node retry.
    ///
    /// After [`Closed`](ConnectionOutcome::Closed) the frame has been written, so it still arrives.
    pub fn break_connection(&mut self, host: usize, outcome: ConnectionOutcome) {
        let generation = self.hosts[host].generation;
        let in_flight = &self.hosts[host].driven.in_flight;
        let is_open = |it: &PendingRequest| {
            it.host == host && it.generation == generation && in_flight.contains(&it.request.id)
        };
        let Some(index) = self.requests.iter().position(is_open) else { return };
        let id = self.requests[index].request.id;
        if outcome != ConnectionOutcome::Closed {
            self.requests.remove(index);
        }
        if outcome != ConnectionOutcome::Closed {
            self.apply(host, &Input::Connection { id, outcome });
        }
        self.apply(host, &Input::Failed { id });
    }

    /// Makes a host join through a load balancer, which passes the connection to the address `backend`.
    pub fn join_through(&mut self, host: usize, balancer: u32, backend: u32) {
        let from = *self.hosts[host].driven.node.local().address();
        let Some(request) = self.command(host, |node, _| node.join_frame()) else { return };
        let Some(receiver) = self.host_at(backend) else { return };
        if self.is_isolated(from, backend) {
            return;
        }
        let mut frame = request.clone();
        self.edit(from, &mut frame);
        let answer = self.apply(receiver, &Input::Request { from: balancer, frame });
        if let Some(Outputs { result: Ok(()), reply: mut frame, .. }) = answer {
            self.edit(backend, &mut frame);
            self.apply(host, &Input::JoinReply { from: balancer, request, frame });
        }
    }

    /// Returns whether either address is isolated.
    fn is_isolated(&self, from: u32, to: u32) -> bool {
        [from, to].iter().any(|address| self.isolated.contains(address))
    }

    /// Returns the running host at an address.
    fn host_at(&self, address: u32) -> Option<usize> {
        let here = |host: &Host| host.up && *host.driven.node.local().address() == address;
        self.hosts.iter().position(here)
    }
}
