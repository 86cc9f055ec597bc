//! Forged datagrams, encoded as specified in `docs/protocol.md` and `docs/protocol/`.

use gossip_core::{Incarnation, NodeId};
use siphasher::sip::SipHasher13;

/// Number of bytes before the messages of a datagram or frame.
pub const ENVELOPE: usize = 9;

/// Length of the checksum that follows the messages.
pub const CHECK: usize = 4;

/// The version and the flags in an envelope.
const VERSION: u8 = 0x10;

/// The round of a record that is not spread as a rumour.
pub const NOT_A_RUMOR: u8 = u8::MAX;

/// The kinds of messages.
pub mod kind {
    pub const PADDING: u8 = 0x00;
    pub const PING: u8 = 0x10;
    pub const ACK: u8 = 0x11;
    pub const PING_REQUEST: u8 = 0x12;
    pub const INDIRECT_ACK: u8 = 0x13;
    pub const NACK: u8 = 0x14;
    pub const RECORD: u8 = 0x20;
    pub const WANT: u8 = 0x21;
    pub const ADVERTS: u8 = 0x30;
    pub const SYNC: u8 = 0x40;
    pub const SYNC_END: u8 = 0x41;
    pub const ROOTS: u8 = 0x42;
    pub const DIGESTS: u8 = 0x43;
    pub const JOIN: u8 = 0x50;
    pub const WELCOME: u8 = 0x51;
    pub const PAYLOAD: u8 = 0x60;
    pub const SEQUENCED_PAYLOAD: u8 = 0x61;
    pub const STANDING: u8 = 0x70;
    pub const KEY: u8 = 0x80;
    pub const KEY_WANT: u8 = 0x81;
    pub const PIECE_WANT: u8 = 0x84;
    pub const PIECE: u8 = 0x85;
    pub const IMPORT: u8 = 0x86;
    pub const IMPORT_STATUS: u8 = 0x87;
    pub const COPY: u8 = 0x90;
    pub const RECEIVED: u8 = 0x91;
    pub const HAVE: u8 = 0x92;
    pub const STABILITY_CHECK: u8 = 0x94;
    pub const STABILITY_ANSWER: u8 = 0x95;
    pub const ASK: u8 = 0x93;
    pub const HEADS: u8 = 0x96;
    pub const QUESTION: u8 = 0xa0;
    pub const ANSWER: u8 = 0xa1;
}

/// The flag of a copy that marks it as batched.
pub const BATCHED: u8 = 128;

/// The phases of a member's claim about itself.
pub const UP: u8 = 0;
pub const LEFT: u8 = 2;

/// Builds packets and hashes for one cluster, with the hash keys that its name determines.
#[derive(Clone, Copy, Debug)]
pub struct Forge {
    pub keys: (u64, u64),
}

impl Forge {
    pub fn new(cluster: &str) -> Self {
        let key = |half| SipHasher13::new_with_keys(0, half).hash(cluster.as_bytes());
        Self { keys: (key(0), key(1)) }
    }

    fn hash(self, bytes: &[u8]) -> u64 {
        SipHasher13::new_with_keys(self.keys.0, self.keys.1).hash(bytes)
    }

    /// Returns the short id of a node.
    pub fn short(self, id: NodeId) -> u32 {
        self.hash(&id.0) as u32
    }

    /// Returns one of the slots that a node may use for its sequenced payloads.
    pub fn slot(self, id: NodeId, number: u32) -> u64 {
        self.hash(&id.0) & !u64::from(u32::MAX) | u64::from(number)
    }

    /// Returns the target tag, which identifies one generation of a member.
    pub fn target_tag(self, id: NodeId, point: Point) -> u32 {
        let generation = [&id.0[..], &point.epoch.to_le_bytes(), &point.nonce.to_le_bytes()];
        self.hash(&generation.concat()) as u32
    }

    /// Returns a complete datagram or frame: the sender's envelope, the messages and the checksum.
    pub fn datagram(self, sender: u32, messages: &[u8]) -> Vec<u8> {
        let tag = self.hash(b"gossip") as u32;
        let bytes = [&[VERSION][..], &tag.to_le_bytes(), &sender.to_le_bytes(), messages].concat();
        self.checked(bytes)
    }

    /// Appends the checksum to a datagram or frame.
    pub fn checked(self, mut bytes: Vec<u8>) -> Vec<u8> {
        let key = [&b"check 0"[..], b"check 1"].map(|half| self.hash(half));
        let check = SipHasher13::new_with_keys(key[0], key[1]).hash(&bytes) as u32;
        bytes.extend(check.to_le_bytes());
        bytes
    }
}

/// An incarnation whose fields may be out of range.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Point {
    pub epoch: u64,
    pub nonce: u32,
    pub number: u32,
}

impl From<Incarnation> for Point {
    fn from(incarnation: Incarnation) -> Self {
        let Incarnation { epoch, nonce, number } = incarnation;
        Self { epoch: epoch.get(), nonce, number }
    }
}

impl Point {
    pub fn put(self, body: &mut Vec<u8>) {
        put_varint(body, self.epoch);
        body.extend(self.nonce.to_le_bytes());
        put_varint(body, self.number.into());
    }
}

/// A member record whose address is a number.
#[derive(Clone, Debug)]
pub struct Record {
    pub round: u8,
    pub age: u32,
    pub id: NodeId,
    pub point: Point,
    pub phase: u8,
    pub versions: [u8; 2],
    pub address: u32,
    pub meta: Vec<u8>,
    pub accusation: Option<Accusation>,
}

/// A suspicion or a death in a record.
#[derive(Clone, Debug)]
pub struct Accusation {
    pub point: Point,
    pub level: u8,
    /// The accusers' short ids in ascending order.
    pub accusers: Vec<u32>,
}

impl Record {
    /// Returns the record of a member in its first generation, without metadata.
    pub fn new(id: NodeId, address: u32) -> Self {
        Self {
            round: 0,
            age: 0,
            id,
            point: Point { epoch: 1, nonce: 1, number: 0 },
            phase: UP,
            versions: [0, 5],
            address,
            meta: Vec::new(),
            accusation: None,
        }
    }

    /// Appends the record as a message.
    pub fn put(&self, messages: &mut Vec<u8>) {
        let mut address = Vec::new();
        put_varint(&mut address, self.address.into());
        self.put_at(&address, messages);
    }

    /// Appends the record as a message, with an encoded address of another type.
    pub fn put_at(&self, address: &[u8], messages: &mut Vec<u8>) {
        let mut body = vec![self.round];
        put_varint(&mut body, self.age.into());
        body.extend(self.id.0);
        self.point.put(&mut body);
        body.push(self.phase);
        body.extend(self.versions);
        body.extend(address);
        put_bytes(&mut body, &self.meta);
        body.push(self.accusation.is_some().into());
        if let Some(Accusation { point, level, accusers }) = &self.accusation {
            point.put(&mut body);
            body.push(*level);
            put_bytes(
                &mut body,
                &accusers.iter().flat_map(|id| id.to_le_bytes()).collect::<Vec<_>>(),
            );
        }
        put_message(messages, kind::RECORD, &body);
    }
}

/// The writer of a key in a forged record.
#[derive(Clone, Copy, Debug)]
pub enum Writer {
    /// The owner's short id, and the target tag of its generation.
    Owner(u32, u32),
    /// The short id of the last writer.
    Last(u32),
}

/// The record of a key.
#[derive(Clone, Debug)]
pub struct KeyRecord {
    pub round: u8,
    pub age: u32,
    pub writer: Writer,
    pub stamp: u64,
    pub deleted: bool,
    pub ttl: Option<u32>,
    pub key: Vec<u8>,
    /// The value, or its length if the record comes without it.
    pub value: Result<Vec<u8>, u32>,
}

impl KeyRecord {
    /// Returns a record with a short value that is not spread as a rumour.
    pub fn new(writer: Writer, stamp: u64, key: &[u8]) -> Self {
        Self {
            round: NOT_A_RUMOR,
            age: 0,
            writer,
            stamp,
            deleted: false,
            ttl: None,
            key: key.into(),
            value: Ok(b"forged".to_vec()),
        }
    }

    /// Appends the record as a message.
    pub fn put(&self, messages: &mut Vec<u8>) {
        let mut body = vec![self.round];
        put_varint(&mut body, self.age.into());
        let is_shared = matches!(self.writer, Writer::Last(_));
        let flags = [is_shared, self.deleted, self.ttl.is_some(), self.value.is_err()];
        body.push(pack_flags(&flags));
        match self.writer {
            Writer::Owner(short, generation) => {
                body.extend(short.to_le_bytes());
                body.extend(generation.to_le_bytes());
                put_varint(&mut body, self.stamp);
            }
            Writer::Last(short) => {
                body.extend(short.to_le_bytes());
                body.extend(self.stamp.to_le_bytes());
            }
        }
        if let Some(ttl) = self.ttl {
            put_varint(&mut body, ttl.into());
        }
        put_bytes(&mut body, &self.key);
        match &self.value {
            Ok(value) => put_bytes(&mut body, value),
            Err(len) => put_varint(&mut body, (*len).into()),
        }
        put_message(messages, kind::KEY, &body);
    }
}

/// One copy of a broadcast message, on a topic that hashes to `topic`.
#[derive(Clone, Copy, Debug)]
pub struct MessageCopy<'a> {
    /// The origin's short id, and the target tag of its generation.
    pub origin: (u32, u32),
    pub sequence: u64,
    pub recent: u64,
    pub topic: u32,
    /// The part of the ring to which the receiver should forward the copy, or `None` for a retransmission.
    pub range: Option<(u32, u32)>,
    pub payload: &'a [u8],
}

impl MessageCopy<'_> {
    /// Appends the copy as a message.
    pub fn put(&self, messages: &mut Vec<u8>) {
        const PUSHED_WITH_RANGE: u8 = 12;
        let mut body = vec![if self.range.is_some() { PUSHED_WITH_RANGE } else { 0 }];
        put_origin(&mut body, self.origin);
        put_varint(&mut body, self.sequence);
        put_varint(&mut body, 0);
        put_varint(&mut body, self.recent);
        // No age, and no hops.
        body.extend([0, 0]);
        body.extend(self.topic.to_le_bytes());
        if let Some((first, last)) = self.range {
            body.extend(first.to_le_bytes());
            body.extend(last.to_le_bytes());
        }
        put_bytes(&mut body, self.payload);
        put_message(messages, kind::COPY, &body);
    }
}

/// Appends acks, each with an origin's short id and a sequence number.
pub fn put_received(messages: &mut Vec<u8>, acks: &[(u32, u32)]) {
    let words = acks.iter().flat_map(|&(origin, sequence)| [origin, sequence]);
    let body: Vec<u8> = words.flat_map(u32::to_le_bytes).collect();
    put_items(messages, kind::RECEIVED, &body);
}

/// Appends announcements, each with an origin, its highest sequence number and a count of recent messages.
pub fn put_have(messages: &mut Vec<u8>, announcements: &[((u32, u32), u64, u16)]) {
    let mut body = Vec::new();
    for &(origin, high, count) in announcements {
        put_origin(&mut body, origin);
        body.extend(high.to_le_bytes());
        body.extend(count.to_le_bytes());
        // The age.
        body.extend([0; 4]);
    }
    put_items(messages, kind::HAVE, &body);
}

/// Appends a heads message of each form: a sum, one bucket, a member's head with the sequence number `last`, and next.
pub fn put_heads(
    messages: &mut Vec<u8>,
    (id, point): (NodeId, Point),
    origin: (u32, u32),
    last: u8,
) {
    let mut head = [&[2], &id.0[..]].concat();
    put_varint(&mut head, point.epoch);
    head.extend(point.nonce.to_le_bytes());
    head.extend([0, last, 0, 0, 0, 0, 0, 0, 0]);
    let mut next = vec![3];
    put_origin(&mut next, origin);
    next.push(last);
    let sum = [0, 1, 2, 3, 4, 5, 6, 7, 8, 0];
    let bucket = [1, 0, 0, 100, 2, 0, 0];
    for body in [&sum[..], &bucket, &head, &next] {
        put_message(messages, kind::HEADS, body);
    }
}

/// Appends retransmission requests, each with an origin, the first sequence number and a count. Any age will do.
pub fn put_ask(messages: &mut Vec<u8>, asks: &[((u32, u32), u64, u16)]) {
    let mut body = Vec::new();
    for &(origin, first, count) in asks {
        put_origin(&mut body, origin);
        body.extend(first.to_le_bytes());
        body.extend(count.to_le_bytes());
    }
    put_items(messages, kind::ASK, &body);
}

/// Appends an origin's stability check for all members, and the response to it.
pub fn put_stability_check(messages: &mut Vec<u8>, origin: (u32, u32), high: u8) {
    let mut body = Vec::new();
    put_origin(&mut body, origin);
    body.push(high);
    let answer = [&body[..], &[0, 0]].concat();
    // The whole range of short ids, a timeout of 100 ms, and an empty list.
    body.extend([0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff, 100, 0]);
    put_message(messages, kind::STABILITY_CHECK, &body);
    put_message(messages, kind::STABILITY_ANSWER, &answer);
}

/// Appends a message that is a list of items.
fn put_items(messages: &mut Vec<u8>, kind: u8, items: &[u8]) {
    let mut body = Vec::new();
    put_bytes(&mut body, items);
    put_message(messages, kind, &body);
}

fn put_origin(body: &mut Vec<u8>, (short, generation): (u32, u32)) {
    body.extend(short.to_le_bytes());
    body.extend(generation.to_le_bytes());
}

/// Packs flags into a byte, the first into the lowest bit.
pub(crate) fn pack_flags(flags: &[bool]) -> u8 {
    flags.iter().enumerate().map(|(bit, &is_set)| u8::from(is_set) << bit).sum()
}

/// Appends a message.
pub fn put_message(messages: &mut Vec<u8>, kind: u8, body: &[u8]) {
    messages.push(kind);
    put_bytes(messages, body);
}

/// Appends a length and that many bytes.
pub fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_varint(out, bytes.len() as u64);
    out.extend(bytes);
}

pub fn put_varint(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

/// Returns the bytes of the messages in a datagram or frame.
pub fn contents(datagram: &[u8]) -> &[u8] {
    let end = datagram.len().saturating_sub(CHECK);
    datagram.get(ENVELOPE..end).unwrap_or_default()
}

/// Iterates over the messages of a well-formed datagram: kind and body.
pub fn messages(datagram: &[u8]) -> impl Iterator<Item = (u8, &[u8])> {
    let mut rest = contents(datagram);
    std::iter::from_fn(move || {
        let (&kind, after) = rest.split_first()?;
        let (len, after) = read_varint(after)?;
        let (body, after) = after.split_at_checked(len)?;
        rest = after;
        Some((kind, body))
    })
}

fn read_varint(bytes: &[u8]) -> Option<(usize, &[u8])> {
    let len = 1 + bytes.iter().take(4).position(|byte| byte & 0x80 == 0)?;
    let (varint, rest) = bytes.split_at(len);
    Some((varint.iter().rev().fold(0, |sum, byte| sum << 7 | usize::from(byte & 0x7f)), rest))
}
