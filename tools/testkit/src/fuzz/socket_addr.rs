//! A fuzz target for a node on an IP network: datagrams and requests of any length, with addresses of all forms.

use std::net::{Ipv4Addr, SocketAddr, SocketAddrV6};
use std::sync::LazyLock;
use std::time::Duration;

use arbitrary::Arbitrary;
use gossip_core::{
    Address, Config, Epoch, Instant, Local, MAX_ADDRESS, MAX_META, Member, Node, NodeId,
};

use super::bounds;
use super::record::Record;
use crate::driven::{Driven, Input, Outputs};
use crate::forge::{ENVELOPE, Forge, kind};
use crate::net::CLUSTER;

/// The time at which a run begins.
const START: Instant = Instant::from_micros(1_000_000_000);

/// Number of prepared nodes. The first is under test, and the last reads all that it sends.
const NODES: usize = 3;

/// Maximum number of packets of a run, and of timeouts before each.
const MAX_PACKETS: usize = 12;
const MAX_TIMEOUTS: u8 = 8;

/// Number of members that records are about, besides the prepared nodes.
const MEMBERS: u8 = 32;

/// Maximum length of metadata, more than a node accepts.
const MAX_METADATA: usize = MAX_META + 8;

/// Length of the longest datagram that a node reads.
const MAX_DATAGRAM: usize = 65_535;

/// The plan of a run.
#[derive(Arbitrary, Clone, Debug)]
pub struct Plan {
    packets: Vec<Packet>,
}

#[derive(Arbitrary, Clone, Debug)]
struct Packet {
    timeouts: u8,
    from: AddressForm,
    /// The prepared node in the envelope.
    sender: u8,
    by_request: bool,
    contents: Vec<Content>,
    length: Length,
}

/// An address in one of its forms.
#[derive(Arbitrary, Clone, Copy, Debug)]
enum AddressForm {
    V4 { ip: [u8; 4], port: u16 },
    V6 { ip: [u8; 16], port: u16, flow: u32, scope: u32 },
    Mapped { ip: [u8; 4], port: u16 },
    Node { number: u8, mapped: bool },
}

#[derive(Arbitrary, Clone, Debug)]
enum Content {
    Record {
        record: Record,
        place: AddressForm,
    },
    /// A record with these bytes in place of its address.
    RawAddress {
        record: Record,
        address: Vec<u8>,
    },
    Raw {
        bytes: Vec<u8>,
    },
}

/// The length of a packet.
#[derive(Arbitrary, Clone, Copy, Debug)]
enum Length {
    Whole,
    Truncated {
        len: u16,
    },
    /// Padding extends it to this length or slightly more.
    Padded {
        len: u16,
    },
}

/// The outcome of a run.
#[derive(Default)]
pub struct Run {
    pub accepted: u32,
    pub refused: u32,
    /// The number of new members, by the form of the address in their record.
    pub v4: u32,
    pub v6: u32,
    pub mapped: u32,
    /// Length of the longest packet.
    pub longest: usize,
}

/// Runs the target: a node and its twin receive each packet from two forms of one address, and a
/// reader receives all that the node sends.
pub fn socket_addr(plan: &Plan) -> Run {
    let Prepared { nodes: [mut node, _, mut reader], envelopes } = PREPARED.clone();
    let mut now = START + Duration::from_secs(10);
    let mut run = Run::default();
    for packet in plan.packets.iter().take(MAX_PACKETS) {
        for _ in 0..packet.timeouts % MAX_TIMEOUTS {
            let Some(due) = node.node.poll_timeout() else { break };
            now = now.max(due);
            let outputs = bounds::apply(&mut node, now, &Input::Timeout);
            read(&mut reader, now, &outputs);
        }
        let bytes = packet.encode(&envelopes);
        run.longest = run.longest.max(bytes.len());
        let from = packet.from.address();
        let input = |from| {
            if packet.by_request {
                Input::Request { from, frame: bytes.clone() }
            } else {
                Input::Datagram { from, bytes: bytes.clone() }
            }
        };
        let before = node.clone();
        let outputs = bounds::apply(&mut node, now, &input(from));
        check_twin(before.clone(), now, &input(mapped(from.canonical())), &outputs);
        check_addresses(&node.node);
        if outputs.result.is_ok() {
            run.accepted += 1;
            packet.check_record(&before.node, &node.node, &mut run);
        } else {
            run.refused += 1;
        }
        read(&mut reader, now, &outputs);
    }
    bounds::check_drained(&node);
    check_equal(&node.node, &reader.node);
    run
}

/// Nodes that know each other, and the envelopes of their datagrams.
#[derive(Clone)]
struct Prepared {
    nodes: [Driven<SocketAddr>; NODES],
    envelopes: [Vec<u8>; NODES],
}

static PREPARED: LazyLock<Prepared> = LazyLock::new(|| {
    let mut nodes = std::array::from_fn(new_node);
    let mut queue = Vec::new();
    let envelopes = std::array::from_fn(|index| {
        let seed = place((index + 1) % NODES);
        let joining = nodes[index].apply(START, &Input::Join { seeds: vec![seed] });
        let envelope = joining.transmits[0].1[..ENVELOPE].to_vec();
        queue.extend(joining.transmits.into_iter().map(|(to, bytes)| (place(index), to, bytes)));
        envelope
    });
    for millis in 0..10_000 {
        let now = START + Duration::from_millis(millis);
        for (from, to, bytes) in core::mem::take(&mut queue) {
            let Some(index) = (0..NODES).find(|&index| place(index) == to) else { continue };
            let outputs = nodes[index].apply(now, &Input::Datagram { from, bytes });
            queue.extend(outputs.transmits.into_iter().map(|(next, bytes)| (to, next, bytes)));
        }
        for (index, node) in nodes.iter_mut().enumerate() {
            if node.node.poll_timeout().is_some_and(|due| due <= now) {
                let outputs = node.apply(now, &Input::Timeout);
                queue.extend(
                    outputs.transmits.into_iter().map(|(to, bytes)| (place(index), to, bytes)),
                );
            }
        }
    }
    assert!(nodes.iter().all(|node| node.node.live_peer_count() == NODES - 1));
    Prepared { nodes, envelopes }
});

fn new_node(index: usize) -> Driven<SocketAddr> {
    let mut config = Config::lan();
    config.datagram_budget = 400;
    config.members.max = u32::from(MEMBERS);
    config.members.retention = Duration::from_secs(30);
    config.repair.bytes_per_second = 1 << 16;
    config.requests.max_frame = 4_096;
    config.requests.max_in_flight = 4;
    let local = Local::new(id(index), Epoch::new(1).unwrap(), place(index)).cluster("fuzz");
    Driven::new(START, Node::new(START, local, config, [index as u8; 32]).unwrap())
}

fn id(index: usize) -> NodeId {
    NodeId::from_u128(index as u128 + 1)
}

/// Returns the canonical address of a prepared node: IPv4, IPv6, and again IPv4.
fn place(index: usize) -> SocketAddr {
    let port = 7_000 + index as u16;
    match index {
        1 => ([0xfd, 0, 0, 0, 0, 0, 0, 1], port).into(),
        _ => ([10, 0, 0, index as u8], port).into(),
    }
}

/// Returns the IPv4-mapped form of an IPv4 address, or the same IPv6 address with a scope.
fn mapped(address: SocketAddr) -> SocketAddr {
    match address {
        SocketAddr::V4(address) => (address.ip().to_ipv6_mapped(), address.port()).into(),
        SocketAddr::V6(address) => SocketAddrV6::new(*address.ip(), address.port(), 1, 2).into(),
    }
}

impl AddressForm {
    fn address(self) -> SocketAddr {
        match self {
            Self::V4 { ip, port } => (ip, port).into(),
            Self::V6 { ip, port, flow, scope } => {
                SocketAddrV6::new(ip.into(), port, flow, scope).into()
            }
            Self::Mapped { ip, port } => (Ipv4Addr::from(ip).to_ipv6_mapped(), port).into(),
            Self::Node { number, mapped: false } => place(usize::from(number) % NODES),
            Self::Node { number, mapped: true } => mapped(place(usize::from(number) % NODES)),
        }
    }
}

impl Packet {
    fn encode(&self, envelopes: &[Vec<u8>; NODES]) -> Vec<u8> {
        let mut bytes = envelopes[usize::from(self.sender) % NODES].clone();
        for content in &self.contents {
            bytes.extend(content.encode());
        }
        match self.length {
            Length::Whole => {}
            Length::Truncated { len } => bytes.truncate(len.into()),
            Length::Padded { len } => {
                let missing = usize::from(len).saturating_sub(bytes.len());
                // The length is a three-byte varint.
                let header = [kind::PADDING, missing as u8 | 0x80, (missing >> 7) as u8 | 0x80];
                bytes.extend(header.into_iter().chain([(missing >> 14) as u8]));
                bytes.resize(bytes.len() + missing, 0);
            }
        }
        if bytes.len() >= ENVELOPE {
            bytes = Forge::new(CLUSTER).checked(bytes);
        }
        bytes.truncate(MAX_DATAGRAM + 1);
        bytes
    }

    /// Checks that the address in a packet's only record enters the member list in its canonical form.
    fn check_record(&self, before: &Node, after: &Node, run: &mut Run) {
        let [Content::Record { record, place }] = self.contents[..] else { return };
        let id = record_id(&record);
        if before.member(&id).is_some() {
            return;
        }
        let Some(member) = after.member(&id) else { return };
        let address = place.address();
        assert_eq!(*member.address(), address.canonical());
        match address {
            SocketAddr::V4(_) => run.v4 += 1,
            SocketAddr::V6(_) if member.address().is_ipv4() => run.mapped += 1,
            SocketAddr::V6(_) => run.v6 += 1,
        }
    }
}

impl Content {
    fn encode(&self) -> Vec<u8> {
        match self {
            Self::Record { record, place } => {
                record.encode_at(record_id(record), &encode(place.address()), MAX_METADATA)
            }
            Self::RawAddress { record, address } => {
                record.encode_at(record_id(record), address, MAX_METADATA)
            }
            Self::Raw { bytes } => bytes.clone(),
        }
    }
}

fn record_id(record: &Record) -> NodeId {
    id(usize::from(record.member % (MEMBERS + NODES as u8)))
}

/// Encodes an address. Checks that it can be decoded, and that a canonical one does not change.
fn encode(address: SocketAddr) -> Vec<u8> {
    let mut buf = [0; MAX_ADDRESS];
    let bytes = postcard::to_slice(&address, &mut buf).expect("an address fits");
    let decoded: SocketAddr = postcard::from_bytes(bytes).unwrap();
    assert_eq!(decoded.canonical(), address.canonical());
    assert_eq!(address.canonical().canonical(), address.canonical());
    assert_eq!(mapped(address.canonical()).canonical(), address.canonical());
    bytes.to_vec()
}

/// Checks that an input from another form of an address has the same outputs.
fn check_twin(
    mut twin: Driven<SocketAddr>,
    now: Instant,
    input: &Input<SocketAddr>,
    outputs: &Outputs<SocketAddr>,
) {
    let others = twin.apply_unchecked(now, input);
    assert_eq!(others.result, outputs.result);
    assert_eq!(others.reply, outputs.reply);
    assert_eq!(others.transmits, outputs.transmits);
    assert_eq!(others.requests, outputs.requests);
    assert_eq!(others.events, outputs.events);
}

fn check_addresses(node: &Node) {
    let mut addresses = node.members().map(Member::address);
    assert!(addresses.all(|address| address.canonical() == *address && address.is_assignable()));
}

/// Lets the reader receive all datagrams and requests of the node, and checks that it accepts them.
fn read(reader: &mut Driven<SocketAddr>, now: Instant, outputs: &Outputs<SocketAddr>) {
    for (_, bytes) in &outputs.transmits {
        let input = Input::Datagram { from: place(0), bytes: bytes.clone() };
        let read = reader.apply(now, &input);
        assert!(read.result.is_ok() || reader.node.is_stopped(), "{:?}", read.result);
    }
    for (_, frame) in &outputs.requests {
        let input = Input::Request { from: place(0), frame: frame.clone() };
        let read = reader.apply(now, &input);
        assert!(read.result.is_ok() || reader.node.is_stopped(), "{:?}", read.result);
    }
}

/// Checks that equal fingerprints mean equal member lists.
fn check_equal(one: &Node, other: &Node) {
    if one.fingerprint() != other.fingerprint() {
        return;
    }
    for member in one.members() {
        let known = other.member(&member.id()).map(|known| (known.address(), known.meta()));
        assert_eq!(known, Some((member.address(), member.meta())));
    }
}
