//! A fuzz target that hands arbitrary bytes to a node at any point of a recorded run.

use std::collections::BTreeMap;

use arbitrary::{Result, Unstructured};
use gossip_core::Instant;
use gossip_core::stats::MessageStats;

use super::bounds;
use super::recording::{CHOICES, HOSTS, NEWCOMER, Recording, STRANGER};
use crate::driven::{Driven, Input, Outputs};
use crate::forge::{
    BATCHED, Forge, MessageCopy, Point, contents, kind, put_ask, put_bytes, put_have, put_heads,
    put_message, put_received, put_stability_check,
};
use crate::net::{CLUSTER, id};

/// Message counts by the name of their kind.
pub type Counts = BTreeMap<&'static str, u64>;

/// Returns the counters of `stats` by name. All names differ.
pub fn counts(stats: &MessageStats) -> Counts {
    let mut counts = Counts::new();
    stats.each(|_, kind, count| assert_eq!(counts.insert(kind, count), None));
    counts
}

/// Kinds of messages that this target writes itself.
const WANT: u8 = 0x21;
const WIDE_RECORD: u8 = 0x22;
const SYNC: u8 = 0x40;
const SYNC_END: u8 = 0x41;
const DIGESTS: u8 = 0x43;
const STANDING: u8 = 0x70;
const RANK: u8 = 0x71;
const UNKNOWN: u8 = 200;

/// A node sends to an unverified address at most this many times the bytes that it received from it.
const AMPLIFICATION: usize = 3;

/// How a packet arrives, in the low bits of its mode.
const DATAGRAM: u8 = 0;
const REQUEST: u8 = 1;
const REPLY: u8 = 2;
const TRANSPORTS: u8 = 3;

/// A mode flag: the packet has no valid envelope.
const RAW: u8 = 0x80;

/// A mode flag: the driver does not drain the outputs before the next packet.
const HOLD: u8 = 0x40;

/// Maximum number of packets of an input.
const MAX_PACKETS: usize = 32;

/// Maximum number of timeouts between the packets of an input, and the number after the last packet.
const MAX_TIMEOUTS: u8 = 48;
const LAST_TIMEOUTS: u8 = 8;

/// Runs the target. The first byte chooses a recording and a checkpoint in it. Packets follow, each with these fields:
///
/// - the mode, one byte;
/// - the sender, one byte;
/// - the number of timeouts before it, one byte;
/// - its length, two bytes;
/// - its contents.
///
/// Returns the number of accepted messages of each kind.
pub fn datagram(bytes: &[u8]) -> Counts {
    let mut bytes = Unstructured::new(bytes);
    let (recording, checkpoint) = Recording::choose(bytes.arbitrary().unwrap_or(0));
    let (mut host, mut now) = recording.at(checkpoint);
    let before = host.node.stats().received;
    let mut unverified = Unverified::default();
    let mut timeouts = MAX_TIMEOUTS;
    for _ in 0..MAX_PACKETS {
        if bytes.is_empty() {
            break;
        }
        let Ok((mode, waits, input)) = read_packet(&mut bytes, recording, &host) else { break };
        let waits = waits.min(timeouts);
        timeouts -= waits;
        now = wait(&mut host, now, waits);
        if let Input::Datagram { from, bytes } = &input {
            unverified.record_received(*from, bytes.len());
        }
        if mode & HOLD != 0 {
            host.hold(now, &input);
        } else {
            let outputs = bounds::apply(&mut host, now, &input);
            unverified.answered = host.node.stats().received.detector.ack > before.detector.ack;
            unverified.check(&outputs);
        }
    }
    bounds::check_held(&host);
    wait(&mut host, now, LAST_TIMEOUTS);
    bounds::check_drained(&host);
    let before = counts(&before);
    let after = counts(&host.node.stats().received);
    after.into_iter().map(|(kind, after)| (kind, after - before[kind])).collect()
}

/// The traffic with unverified addresses since the last drain.
#[derive(Default)]
struct Unverified {
    received: usize,
    /// Set if verified addresses sent something as well, which may have caused the outputs.
    mixed: bool,
    /// Set if any ack arrived. It may have verified the address of its sender.
    answered: bool,
}

impl Unverified {
    fn contains(address: u32) -> bool {
        address == NEWCOMER as u32 || address == STRANGER
    }

    fn record_received(&mut self, from: u32, len: usize) {
        self.mixed |= !Self::contains(from);
        self.received += len;
    }

    fn check(&mut self, outputs: &Outputs) {
        let sent = outputs.transmits.iter().filter(|(to, _)| Self::contains(*to));
        let sent: usize = sent.map(|(_, bytes)| bytes.len()).sum();
        let within = self.received == 0 || sent <= AMPLIFICATION * self.received;
        assert!(self.answered || self.mixed || within, "{sent} bytes for {}", self.received);
        self.received = 0;
        self.mixed = false;
    }
}

fn read_packet(
    bytes: &mut Unstructured<'_>,
    recording: &Recording,
    host: &Driven,
) -> Result<(u8, u8, Input)> {
    let [mode, from, waits] = bytes.arbitrary()?;
    let len = bytes.arbitrary::<u16>()?;
    let body = bytes.bytes(usize::from(len).min(bytes.len()))?;
    let sender = usize::from(from) % HOSTS;
    let from = if usize::from(from) < HOSTS { u32::from(from) } else { STRANGER };
    let envelope = if mode & RAW == 0 { &recording.envelopes[sender][..] } else { &[] };
    let frame = [envelope, body].concat();
    let frame = if envelope.is_empty() { frame } else { Forge::new(CLUSTER).checked(frame) };
    let input = match (mode & !(RAW | HOLD)) % TRANSPORTS {
        REQUEST => Input::Request { from, frame },
        REPLY => match host.in_flight.get(sender % host.in_flight.len().max(1)) {
            Some(&id) => Input::Reply { id, frame },
            // The reply to a join through a load balancer needs no request in flight.
            None => Input::JoinReply { from, request: Vec::new(), frame },
        },
        _ => Input::Datagram { from, bytes: frame },
    };
    Ok((mode, waits, input))
}

/// Advances by the next `count` timeouts.
fn wait(host: &mut Driven, mut now: Instant, count: u8) -> Instant {
    for _ in 0..count {
        let Some(due) = host.node.poll_timeout() else { break };
        now = now.max(due);
        bounds::apply(host, now, &Input::Timeout);
    }
    now
}

/// Returns inputs that reach deep states: the packets that really followed a checkpoint, packets from an unknown
/// sender, broadcasts, retries and welcomes.
pub fn seeds() -> impl Iterator<Item = Vec<u8>> {
    // The strides are odd, so that they reach every recording.
    let genuine = CHOICES.step_by(3).map(genuine);
    genuine
        .chain(CHOICES.step_by(17).map(from_unknown_node))
        .chain(CHOICES.step_by(29).map(published))
        .chain(CHOICES.step_by(61).map(retried))
        .chain(CHOICES.step_by(5).take(4).map(welcomed))
}

fn genuine(choice: u8) -> Vec<u8> {
    let (recording, checkpoint) = Recording::choose(choice);
    let mut seed = vec![choice];
    let mut waits = 0;
    for input in recording.after(checkpoint).take(12) {
        let (mode, from, bytes) = match input {
            Input::Datagram { from, bytes } => (DATAGRAM, *from as u8, bytes),
            Input::Request { from, frame } => (REQUEST, *from as u8, frame),
            Input::Reply { frame, .. } => (REPLY, 1, frame),
            _ => {
                waits += 1;
                continue;
            }
        };
        seed.extend(encode(mode, from, waits, contents(bytes)));
        waits = 0;
    }
    seed
}

/// Returns an input in which an unknown node joins, pings, and sends unsolicited messages.
fn from_unknown_node(choice: u8) -> Vec<u8> {
    let (recording, _) = Recording::choose(choice);
    let from = NEWCOMER as u8;
    let newcomer = encode(DATAGRAM, from, 0, &recording.introduction);
    let ping = encode(DATAGRAM, from, 4, Recording::ping());
    let digests = [&[DIGESTS, 69, 0, 0, 0, 0, 0], &[1; 64][..]].concat();
    let unsolicited = [&digests[..], &[SYNC_END, 5, 0, 0, 0, 0, 0, UNKNOWN, 1, 0]].concat();
    let unsolicited = [&unsolicited[..], &[STANDING, 8, 1, 0, 0, 0, 0, 0, 0, 0]].concat();
    let unsolicited = [&unsolicited[..], &[RANK, 10, 1, 0, 0, 0, 9, 9, 1, 0, 0, 0]].concat();
    let unsolicited = [&unsolicited[..], &[WANT, 5, 4, 1, 2, 3, 4], &wide_record()].concat();
    let unsolicited =
        [&unsolicited[..], &[SYNC, 9, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff, 0]].concat();
    let rest = [from, 1].map(|from| encode(DATAGRAM, from, 0, &unsolicited)).concat();
    [&[choice], &newcomer[..], &ping, &ping, &ping, &rest].concat()
}

/// Returns a member record with a second address, in a form that no node knows.
fn wide_record() -> Vec<u8> {
    const LEN: u8 = 2 + 16 + 6 + 3 + 4 + 2;
    let incarnation = [1, 0, 0, 0, 0, 0];
    let addresses = [3, 9, 0xe1, 0xe2];
    [&[WIDE_RECORD, LEN, 0, 0], &[7; 16][..], &incarnation, &[0, 0, 1], &addresses, &[0, 0]]
        .concat()
}

/// Returns an input in which a member pushes its own messages, and then requests them.
fn published(choice: u8) -> Vec<u8> {
    const MEMBER: u8 = 1;
    let (recording, checkpoint) = Recording::choose(choice);
    let forge = Forge::new(CLUSTER);
    let member = id(MEMBER.into());
    let known = recording.at(checkpoint).0.node.member(&member).map(|member| member.incarnation());
    let point = known.map(Point::from).unwrap_or_default();
    let origin = (forge.short(member), forge.target_tag(member, point));
    let range = Some((0, u32::MAX));
    let first = MessageCopy { origin, sequence: 1, recent: 0, topic: 1, range, payload: b"news" };
    let mut messages = Vec::new();
    first.put(&mut messages);
    // The flags follow the kind and the length.
    messages[2] |= BATCHED;
    MessageCopy { sequence: 4, recent: 3, ..first }.put(&mut messages);
    put_have(&mut messages, &[(origin, 9, 9)]);
    put_ask(&mut messages, &[(origin, 1, 9)]);
    put_stability_check(&mut messages, origin, 4);
    put_heads(&mut messages, (member, point), origin, 12);
    let copies = encode(DATAGRAM, MEMBER, 0, &messages);
    // The node has forwarded the copies to some of its peers, which ack them.
    let acks = [(origin.0, 1), (origin.0, 4)];
    let mut messages = Vec::new();
    put_received(&mut messages, &acks);
    let received = (2..8).map(|from| encode(DATAGRAM, from, 0, &messages));
    let received: Vec<u8> = received.flatten().collect();
    [&[choice], &copies[..], &received, &copies].concat()
}

/// Returns an input in which a member sends reliable payloads: one, its retry, an outdated one, and the next.
fn retried(choice: u8) -> Vec<u8> {
    const MEMBER: u8 = 1;
    let (recording, checkpoint) = Recording::choose(choice);
    let forge = Forge::new(CLUSTER);
    let point = recording.at(checkpoint).0.node.local().incarnation().into();
    let mut seed = vec![choice];
    for sequence in [2_u64, 2, 1, 3] {
        let mut body = forge.slot(id(MEMBER.into()), 7).to_le_bytes().to_vec();
        body.extend(sequence.to_le_bytes());
        body.extend(forge.target_tag(id(0), point).to_le_bytes());
        put_bytes(&mut body, b"hello");
        let mut messages = Vec::new();
        put_message(&mut messages, kind::SEQUENCED_PAYLOAD, &body);
        seed.extend(encode(REQUEST, MEMBER, 0, &messages));
    }
    seed
}

/// Returns an input in which members that are not ready reply to a join through a load balancer.
fn welcomed(choice: u8) -> Vec<u8> {
    const SEARCHING: u8 = 1;
    const WAITING: u8 = 2;
    let mut seed = vec![choice];
    for (member, status) in [(1, SEARCHING), (2, WAITING)] {
        let nonce = [0; 4];
        let admitted = 1;
        let body = [&nonce[..], &id(member).0, &[admitted, status]].concat();
        let mut messages = Vec::new();
        put_message(&mut messages, kind::WELCOME, &body);
        seed.extend(encode(REPLY, member as u8, 0, &messages));
    }
    seed
}

fn encode(mode: u8, from: u8, waits: u8, body: &[u8]) -> Vec<u8> {
    let [low, high] = (body.len() as u16).to_le_bytes();
    [&[mode, from, waits, low, high], body].concat()
}
