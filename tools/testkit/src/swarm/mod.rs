//! Members of a swarm on a test network, which checks their contract after every call.

pub mod forge;
pub mod security;

use std::collections::VecDeque;
use std::time::Duration;

use forge::{NEEDS, NatInfo, PLAIN, ack, ping, token};
use gossip_core::swarm::{Config, Event, Swarm};
use gossip_core::{Instant, Reject};
use security::Security;

use crate::forge::messages;

const SWARM: &str = "test";

/// Number of peers in one subtree: six, and 24 guests.
pub const PER_SUBTREE: usize = 30;

/// Number of datagrams at one instant that counts as an infinite exchange.
const STORM_THRESHOLD: usize = 100_000;

#[derive(Clone, Debug)]
pub struct Packet {
    pub from: u32,
    pub to: u32,
    pub bytes: Vec<u8>,
}

/// The name and the address that a test uses to talk to members.
#[derive(Clone, Copy, Debug)]
pub struct FakePeer {
    pub name: u64,
    pub address: u32,
}

pub struct Net {
    pub now: Instant,
    pub security: Security,
    /// The members, by address.
    pub members: Vec<Swarm<u32>>,
    /// The datagrams in flight to members.
    pub packets: VecDeque<Packet>,
    /// The datagrams to all other addresses.
    pub outside: Vec<Packet>,
    pub events: Vec<(usize, Event<u32>)>,
    /// A bit for each member that receives nothing.
    pub blackholed: u8,
    /// A bit for each of the next datagrams that is lost. The pattern repeats.
    pub loss_pattern: u32,
    forged: u64,
}

impl Net {
    /// Returns members that have joined the first one.
    pub fn joined(count: u8, security: Security, config: &Config) -> Self {
        let now = Instant::ORIGIN;
        let member = |number| Swarm::new(now, security.local(number), config.clone(), [number; 32]);
        let members = (0..count).map(|number| member(number).unwrap()).collect();
        let mut net = Self {
            now,
            security,
            members,
            packets: VecDeque::new(),
            outside: Vec::new(),
            events: Vec::new(),
            blackholed: 0,
            loss_pattern: 0,
            forged: 0,
        };
        for member in 0..count.into() {
            net.call(member, |swarm, now| swarm.set_seeds(now, [0]));
            net.deliver_all();
        }
        net
    }

    /// Calls a member, and drains it.
    pub fn call<T>(
        &mut self,
        member: usize,
        call: impl FnOnce(&mut Swarm<u32>, Instant) -> T,
    ) -> T {
        let count = self.members.len() as u32;
        let swarm = &mut self.members[member];
        let was_stopped = swarm.is_stopped();
        let gained = swarm.stats().contacts.gained;
        let result = call(swarm, self.now);
        let mut buf = [0; 2_048];
        while let Some(transmit) = swarm.poll_transmit(self.now, &mut buf) {
            assert!(!was_stopped, "a member sends after it has stopped");
            assert!(transmit.bytes.len() <= swarm.config().datagram_budget);
            let packet =
                Packet { from: member as u32, to: transmit.to, bytes: transmit.bytes.into() };
            if packet.to < count {
                self.packets.push_back(packet);
            } else {
                self.outside.push(packet);
            }
        }
        while let Some(event) = swarm.poll_event() {
            assert!(!was_stopped, "a member reports after it has stopped: {event}");
            self.events.push((member, event));
        }
        assert_eq!(swarm.poll_timeout().is_none(), swarm.is_stopped());
        if swarm.stats().contacts.gained > gained {
            check_peers(swarm);
        }
        result
    }

    pub fn receive(&mut self, mut packet: Packet) -> Result<(), Reject> {
        self.call(packet.to as usize, |swarm, now| {
            swarm.handle_datagram(now, &packet.from, &mut packet.bytes)
        })
    }

    /// Delivers or loses the next datagram. Returns whether there was one.
    pub fn step(&mut self) -> bool {
        let Some(packet) = self.packets.pop_front() else { return false };
        self.loss_pattern = self.loss_pattern.rotate_right(1);
        if self.loss_pattern & 1 == 0 && self.blackholed.unbounded_shr(packet.to) & 1 == 0 {
            let result = self.receive(packet);
            let is_read = matches!(result, Ok(()) | Err(Reject::Stopped | Reject::Replayed));
            assert!(is_read, "a member rejects a genuine datagram: {result:?}");
        }
        true
    }

    /// Delivers all datagrams, and the responses to them.
    pub fn deliver_all(&mut self) {
        for _ in 0..STORM_THRESHOLD {
            if !self.step() {
                return;
            }
        }
        panic!("the members never go silent");
    }

    pub fn wake(&mut self, member: usize) {
        self.call(member, Swarm::handle_timeout);
        let deadline = self.members[member].poll_timeout();
        assert!(deadline.is_none_or(|at| at > self.now), "the deadline is not in the future");
    }

    /// Lets time pass. Datagrams have no latency.
    pub fn run_for(&mut self, time: Duration) {
        let end = self.now + time;
        loop {
            self.deliver_all();
            let deadlines = self.members.iter().map(Swarm::poll_timeout).zip(0..);
            let next = deadlines.filter_map(|(at, member)| Some((at?, member))).min();
            let Some((at, member)) = next.filter(|(at, _)| *at <= end) else { break };
            self.now = self.now.max(at);
            self.wake(member);
        }
        self.now = end;
    }

    /// Returns a datagram with forged messages.
    pub fn packet(&mut self, fake_peer: FakePeer, member: usize, messages: &[u8]) -> Packet {
        self.forged += 1;
        let to = self.members[member].position();
        let bytes = self.security.datagram(fake_peer.name, to, self.forged, messages);
        Packet { from: fake_peer.address, to: member as u32, bytes }
    }

    pub fn inject(
        &mut self,
        fake_peer: FakePeer,
        member: usize,
        messages: &[u8],
    ) -> Result<(), Reject> {
        let packet = self.packet(fake_peer, member, messages);
        self.receive(packet)
    }

    /// Performs the handshake. Returns whether the member has accepted the fake peer.
    pub fn handshake(&mut self, fake_peer: FakePeer, member: usize) -> bool {
        self.handshake_with(fake_peer, member, PLAIN)
    }

    /// Like [`handshake`](Self::handshake), with this NAT info in the ping and the ack.
    pub fn handshake_with(&mut self, fake_peer: FakePeer, member: usize, nat: NatInfo) -> bool {
        let before = self.outside.len();
        let request = ping(fake_peer.name, NEEDS, false, u64::MAX, nat);
        let _ = self.inject(fake_peer, member, &request);
        let answer =
            self.outside.get(before).map(|packet| self.security.unseal(packet.bytes.clone()));
        if let Some(echo) = answer.and_then(|answer| messages(&answer).find_map(token)) {
            let response = ack(fake_peer.name, echo, NEEDS, false, false, nat);
            let _ = self.inject(fake_peer, member, &response);
        }
        self.members[member].contacts().any(|contact| *contact.address() == fake_peer.address)
    }
}

/// Asserts that each name and address has one peer at most, and that no subtree has too many.
fn check_peers(swarm: &Swarm<u32>) {
    let (names, mut addresses): (Vec<u64>, Vec<u32>) =
        swarm.contacts().map(|contact| (contact.position(), *contact.address())).unzip();
    addresses.sort_unstable();
    assert!(addresses.is_sorted_by(u32::lt), "two peers share an address");
    assert!(names.is_sorted_by(u64::lt) && !names.contains(&swarm.position()));
    let common_digits = |one: u64, other: u64| (one ^ other).leading_zeros() / 2;
    let (leaves, tree): (Vec<_>, Vec<_>) = swarm.contacts().partition(|contact| contact.is_leaf());
    assert!(leaves.len() <= swarm.config().max_leaves, "too many leaves");
    let names: Vec<u64> = tree.iter().map(|contact| contact.position()).collect();
    let mut subtrees = names
        .chunk_by(|one, other| common_digits(*one, *other) > common_digits(*one, swarm.position()));
    assert!(subtrees.all(|subtree| subtree.len() <= PER_SUBTREE), "too many peers in a subtree");
}
