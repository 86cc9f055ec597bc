//! Test vectors that pin every byte of the swarm wire format.

use alloc::vec::Vec;
use core::net::SocketAddr;

use super::*;
use crate::journal::author::Author;
use crate::journal::kept::KeptMessage;
use crate::journal::message::{Ask, ContinuationCount, Part};
use crate::swarm::author::name;
use crate::util::hash::HashKey;
use crate::wire::vector::{check_written, hex, parse};
use crate::wire::{CHECKSUM, ENVELOPE, Items, frames};
use crate::{Instant, NodeId, Order};

const SWARM: &str = "vectors";
const GENERATION: u32 = 0xa4a3_a2a1;
const TOKEN: Token = Token(0x8877_6655_4433_2211);
const COOKIE: [u8; 4] = [0xb1, 0xb2, 0xb3, 0xb4];

macro_rules! vector {
    ($name:literal) => {
        include_str!(concat!("../../../tests/vectors/swarm_", $name, ".hex"))
    };
}

fn alice() -> Author {
    Author::new(NodeId(*b"alice's 16 bytes"), 0, GENERATION, None)
}

fn bob() -> Author {
    Author::new(NodeId(*b"bob, 16 bytes..."), 0, GENERATION, None)
}

fn observed_bob() -> Fingerprint {
    Fingerprint::of(&"192.0.2.2:7946".parse::<SocketAddr>().unwrap())
}

/// Asserts that a body is written as the vector, and that the vector reads as `message`.
fn check(vector: &str, kind: u8, body: &impl Serialize, message: Message<'_, SocketAddr>) {
    let is_signed = matches!(
        message,
        Message::Copy(CopyMessage { signature: Some(_), .. }) | Message::Heads(_)
    );
    let mark = HashKey::of_swarm(SWARM, is_signed).mark();
    let sender = name(alice().to_ref()).short;
    let bytes = check_written(vector, mark, sender, |writer| assert!(writer.put(kind, body)));
    let read = frames(&bytes).flatten().map(|(kind, body)| Message::read(kind, body).ok());
    assert_eq!(read.collect::<Vec<_>>(), [Some(message)]);
}

#[test]
fn vector_ping() {
    let from = name(alice().to_ref());
    let interest = Interest::Wants;
    let ping = Ping { from, token: TOKEN, interest, is_walk: true, filled: 0b1000_0111 };
    let nat = NatInfo {
        is_leaf: true,
        is_hub: false,
        is_peer: true,
        observed: observed_bob(),
        cookie: COOKIE,
    };
    check(vector!("ping"), PING, &(ping, nat), Message::Ping(ping, nat));
}

#[test]
fn vector_ack() {
    let from = name(alice().to_ref());
    let token = Some(Token(TOKEN.0.swap_bytes()));
    let ack = Ack { from, echo: TOKEN, interest: Interest::Accepts, is_walk: true, token };
    let nat = NatInfo {
        is_leaf: false,
        is_hub: true,
        is_peer: false,
        observed: observed_bob(),
        cookie: COOKIE,
    };
    check(vector!("ack"), ACK, &(ack, nat), Message::Ack(ack, nat));
}

#[test]
fn vector_bye() {
    check(vector!("bye"), BYE, &true, Message::Bye { has_left: true });
}

#[test]
fn vector_referral_and_punch() {
    let peer = PeerInfo { name: name(bob().to_ref()), address: "192.0.2.2:7946".parse().unwrap() };
    check(vector!("referral"), REFERRAL, &peer, Message::Referral(peer.clone()));
    check(vector!("punch"), PUNCH, &peer, Message::Punch(peer.clone()));
}

#[test]
fn vector_punch_request() {
    let from = name(alice().to_ref());
    let to = name(bob().to_ref());
    check(vector!("punch_request"), PUNCH_REQUEST, &(from, to), Message::PunchRequest { from, to });
}

fn copy(author: &Author) -> MessageCopy<'static> {
    MessageCopy {
        origin: name(author.to_ref()),
        sequence: 300,
        predecessor: 1,
        recent: 40,
        age: 12,
        hops: 2,
        order: Order::Fifo,
        topic: TOPIC,
        is_check_signed: false,
        fragment: None,
        is_batched: false,
        part: Part::Leaf,
        payload: b"v1.2",
        continuation_count: ContinuationCount::default(),
    }
}

/// Checks a copy as a member passes it on.
fn check_copy(vector: &str, message: CopyMessage<'_>) {
    let CopyMessage { token, level, author, copy, signature } = message;
    let signature = signature.copied().map(Into::into);
    let kept = KeptMessage {
        hops: copy.hops - 1,
        signature,
        ..KeptMessage::of(&copy, Instant::ORIGIN, None)
    };
    let body = (
        token,
        level,
        author::to_wire(author),
        kept.signed_copy(copy.origin, Instant::ORIGIN, copy.part),
    );
    check(vector, COPY, &body, Message::Copy(message));
}

#[test]
fn vector_copy() {
    let bob = bob();
    let author = bob.to_ref();
    let copy = copy(&bob);
    check_copy(
        vector!("copy"),
        CopyMessage { token: TOKEN, level: 2, author, copy, signature: None },
    );
}

#[cfg(feature = "signed")]
#[test]
fn vectors_of_signed_copy_and_head() {
    use crate::journal::message::Fragment;
    use crate::journal::message::heads::{AgedSequence, Head};
    use crate::signed::Identity;
    use crate::swarm::{Config, Local, Swarm};

    let [identity, authority] = [[7; 32], [9; 32]].map(Identity::new);
    let id = identity.id();
    let local = Local::new(id).name(SWARM).signed(identity.certified(authority.certify(SWARM, id)));
    let member = Swarm::<u8>::new(Instant::ORIGIN, local, Config::default(), [0; 32]).unwrap();
    let proofs = member.proofs.unwrap();
    let origin = Author::new(id, 0, GENERATION, Some(&proofs));
    let copy = MessageCopy {
        predecessor: 8,
        fragment: Some(Fragment::new(7, 7, 900)),
        part: Part::Answer,
        continuation_count: ContinuationCount { total: 10, recent: 8 },
        ..copy(&origin)
    };
    let signature = author::sign(&proofs, &copy);
    let author = origin.to_ref();
    let signature = Some(&*signature);
    check_copy(
        vector!("signed_copy"),
        CopyMessage { token: TOKEN, level: LEVELS, author, copy, signature },
    );

    let kept = KeptMessage {
        signature: signature.copied().map(Into::into),
        ..KeptMessage::of(&copy, Instant::ORIGIN, None)
    };
    let last = AgedSequence { sequence: 300, continuation_count: 10, age: 1_500 };
    let old = AgedSequence { sequence: 259, continuation_count: 2, age: 31_000 };
    let head = Head { author, last, old, is_dropped: true, proof: &kept.proof(copy.origin) };
    let message = HeadsMessage::Head(head);
    check(vector!("heads"), HEADS, &message, Message::Heads(message));
    let (copy, digest, signature) = head.signed(copy.origin).unwrap();
    assert!(author::has_signed(author, &proofs, &copy, digest, &signature));
}

#[cfg(feature = "signed")]
#[test]
fn proof_of_a_copy_with_a_topic_check_is_valid() {
    use crate::journal::message::heads::{AgedSequence, Head};
    use crate::signed::Identity;
    use crate::swarm::{Config, Local, Swarm};

    let identity = Identity::new([7; 32]);
    let id = identity.id();
    let local = Local::new(id).signed(identity);
    let member = Swarm::<u8>::new(Instant::ORIGIN, local, Config::default(), [0; 32]).unwrap();
    let proofs = member.proofs.unwrap();
    let origin = Author::new(id, 0, GENERATION, Some(&proofs));
    let topic = crate::Topic { check: 7, ..copy(&origin).topic };
    let copy = MessageCopy { topic, is_check_signed: true, ..copy(&origin) };
    let signature = Some(author::sign(&proofs, &copy));
    assert_eq!(signature, Some(author::sign(&proofs, &copy.without_check())));
    let kept = KeptMessage { signature, ..KeptMessage::of(&copy, Instant::ORIGIN, None) };
    let last = AgedSequence { sequence: copy.sequence, continuation_count: 0, age: 0 };
    let author = origin.to_ref();
    let head = Head { author, last, old: last, is_dropped: true, proof: &kept.proof(copy.origin) };
    let (copy, digest, signature) = head.signed(copy.origin).unwrap();
    assert!(author::has_signed(author, &proofs, &copy, digest, &signature));
}

#[test]
fn vector_copy_ack() {
    let origin = name(bob().to_ref());
    let feedback = AckFeedback::default();
    let copy_ack = CopyAck { echo: TOKEN, level: 2, origin, sequence: 300, feedback };
    check(vector!("receipt"), COPY_ACK, &copy_ack, Message::CopyAck(copy_ack));
}

#[test]
fn ack_feedback_omits_trailing_zeros() {
    let cases = [
        (AckFeedback::default(), &[][..]),
        (AckFeedback { cannot_forward: true, ..AckFeedback::default() }, &[1]),
        (AckFeedback { load: Load(0x85), ..AckFeedback::default() }, &[0, 0x85]),
        (AckFeedback { earlier: [4, -1], ..AckFeedback::default() }, &[0, 0, 8, 1]),
    ];
    for (feedback, bytes) in cases {
        let copy_ack =
            CopyAck { echo: TOKEN, level: 2, origin: name(bob().to_ref()), sequence: 9, feedback };
        let body = postcard::to_vec(&copy_ack).unwrap();
        assert_eq!(body[8 + 1 + 8 + 1..], *bytes);
        assert_eq!(CopyAck::read(&body), Some(copy_ack));
    }
}

#[test]
fn vector_have() {
    let level = 2;
    let have = Have { origin: name(bob().to_ref()), high: 300, count: 41, age: 1_500 };
    check(vector!("have"), HAVE, &(level, have.to_bytes()), Message::Have { level, have });
}

#[test]
fn vector_ask() {
    let item = Ask { origin: name(bob().to_ref()), first: 298, count: 2 }.to_bytes();
    let asks = Asks { items: Items(&item), max_age: 30_000 };
    check(vector!("ask"), ASK, &asks, Message::Ask(asks));
}

#[test]
fn vector_help() {
    let help = Help { subtree: 7, origin: name(bob().to_ref()), sequence: 300 };
    check(vector!("help"), HELP, &help, Message::Help(help));
}

#[test]
fn vector_hashes() {
    let keys = [false, true].map(|is_signed| HashKey::of_swarm(SWARM, is_signed));
    let names @ [alice, bob] = [name(alice().to_ref()), name(bob().to_ref())];
    let computed = (
        keys.map(|key| (key.to_bytes(), key.tag())),
        names,
        names.map(|it| it.position().to_le_bytes()),
        alice.subtree_of(bob).0,
    );
    let computed = postcard::to_vec(&computed).unwrap();
    assert_eq!(hex(&computed), hex(&parse(vector!("hashes"))));
}

#[test]
fn fields_beyond_their_bounds_are_malformed() {
    let bounds = [
        ("interest", vector!("ping"), 16, 4),
        ("level of a copy", vector!("copy"), 8, 32),
        ("length of the credentials", vector!("copy"), 29, 0),
        ("topic", vector!("copy"), 45, 1),
        ("level of a have", vector!("have"), 0, 32),
        ("upper byte of the count", vector!("have"), 18, 1),
        ("subtree", vector!("help"), 0, 95),
    ];
    for (field, vector, index, max) in bounds {
        let bytes = parse(vector);
        let (kind, body) =
            frames(&bytes[ENVELOPE..bytes.len() - CHECKSUM]).next().unwrap().unwrap();
        for value in [max, max + 1] {
            let body = [&body[..index], &[value], &body[index + 1..]].concat();
            assert_eq!(Message::<SocketAddr>::read(kind, &body).is_ok(), value == max, "{field}");
        }
    }
}
