//! The vectors of `tests/vectors`, which pin every byte of the wire.

mod keys;
mod properties;

use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use super::*;
use crate::congestion::Load;
use crate::id::ShortId;
use crate::journal::author::Author;
use crate::journal::heads::hash;
use crate::journal::message::heads::{AgedSequence, Head, HeadsMessage};
use crate::journal::message::{
    Ask, Asks, BroadcastMessage, ContinuationCount, CopyAck, Fragment, Have, MessageCopy,
    OriginName, Part, Range, Span, StabilityAnswer, StabilityCheck,
};
use crate::keys::message::{
    ExtraTtl, HistoryPage, KeyRecord, KeysMessage, Piece, Value, WallClock,
};
use crate::keys::store::history::{Extent, History};
use crate::keys::store::sequence::KeyWriter;
use crate::keys::store::{KeyMerge, OwnWriter, Store, WriterId};
use crate::member::message::{MemberMessage, write_record};
use crate::member::{Accusation, Claim, Level, Member, Meta, Phase, Table};
use crate::membership::claim::message::{ClaimMessage, Standing};
use crate::membership::detector::message::{
    Ack, DetectorMessage, IndirectAck, Nack, Ping, PingRequest,
};
use crate::membership::direct::message::{Payload, Sender};
use crate::membership::join::message::{Join, JoinMessage, JoinStatus, Welcome};
use crate::membership::repair::message::{Digests, RepairMessage, Roots, Sync, SyncEnd};
use crate::membership::rumor::message::{RumorMessage, write_advert_list};
use crate::replica::{Advert, Entry, Set, View, Want};
use crate::seal::message::KeyShare;
use crate::topics::query::message::{Answer, Call, QueryMessage, Question};
use crate::util::hash::{ClusterMark, HashKey};
use crate::wire::keys::{
    ClockReading, HistoryPosition, Import, ImportStatus, PieceWant, ValuePosition,
};
use crate::wire::kind::{
    ACK, ADVERTS, ANSWER, ASK, CLOCK, COPY, DIGESTS, HAVE, HEADS, HISTORY, IMPORT, IMPORT_STATUS,
    INDIRECT_ACK, JOIN, KEY, KEY_SHARE, KEY_WANT, NACK, PAYLOAD, PIECE, PIECE_WANT, PING,
    PING_REQUEST, QUESTION, RANK, RECEIVED, RECORD, ROOTS, STABILITY_ANSWER, STABILITY_CHECK,
    STANDING, SYNC, SYNC_END, WANT, WELCOME, WIDE_RECORD,
};
use crate::wire::rank::{Rank, RankReply};
use crate::wire::vector::{check_written, hex, parse};
use crate::wire::{Bytes, CHECKSUM, ENVELOPE, Items, Rest, SEAL, VERSION, Writer, open};
use crate::{
    Config, Epoch, Incarnation, Instant, Local, MAX_META, Node, NodeId, Order, SealKey, Suite,
    Topic,
};

/// A kind that no module owns.
const UNKNOWN: u8 = 0xc8;

/// Cluster, nodes and numbers of the vectors.
const CLUSTER: &str = "vectors";
const ALICE: NodeId = NodeId(*b"alice's 16 bytes");
const BOB: NodeId = NodeId(*b"bob, 16 bytes...");
const NONCE: u32 = 0x4433_2211;
const DIGEST: u32 = 0xccbb_aa99;

/// Cluster and sender of all else.
const STAMP: ClusterMark = ClusterMark { tag: [1, 2, 3, 4], key: HashKey::new(5, 6) };
const SENDER: ShortId = ShortId(5);

fn key() -> HashKey {
    HashKey::of_cluster(CLUSTER)
}

fn incarnation(number: u32) -> Incarnation {
    Incarnation { epoch: Epoch::new(1_700_000_000_000).unwrap(), nonce: 0xa4a3_a2a1, number }
}

/// Returns the record of Alice: on IPv4, without optional parts.
fn alice() -> Record<SocketAddr, &'static [u8]> {
    let address = "192.0.2.1:7946".parse().unwrap();
    let incarnation = incarnation(0);
    let claim = Claim { incarnation, phase: Phase::Up, versions: [0, 4], address, meta: &[][..] };
    Record { round: 0, age: 0, id: ALICE, claim, accusation: None, trailer: &[] }
}

/// Returns the record of Bob: on IPv6, with all optional parts.
fn bob() -> Record<SocketAddr, &'static [u8]> {
    let address = "[2001:db8::2]:443".parse().unwrap();
    let incarnation = incarnation(300);
    let phase = Phase::Up;
    let versions = [0, 4];
    let meta = &b"zone=b"[..];
    let claim = Claim { incarnation, phase, versions, address, meta };
    let accusation = accused(incarnation, Level::Dead, &[4, 3, 2, 1]);
    Record { round: 255, age: 90_000, id: BOB, claim, accusation, trailer: &[] }
}

/// Returns the member list of a node with this claim that knows no other member.
fn table_of(id: NodeId, claim: &Claim<SocketAddr, &[u8]>) -> Table<SocketAddr> {
    let &Claim { incarnation, phase, versions, address, meta } = claim;
    let claim = Claim { incarnation, phase, versions, address, meta: meta.into() };
    let own = Member::new(id, claim);
    Table::new(own, &Config::lan(), key(), HashKey::new(0, 0))
}

/// Returns the merged accusation of all accusers.
fn accused(incarnation: Incarnation, level: Level, accusers: &[u32]) -> Option<Accusation> {
    let claim = Claim {
        incarnation: Incarnation::default(),
        phase: Phase::Up,
        versions: [0, 4],
        address: 0,
        meta: Meta::new(),
    };
    let mut member: Member<u8> = Member::new(ALICE, claim);
    for &accuser in accusers {
        member.accuse(&Accusation::new(incarnation, level, ShortId(accuser)));
    }
    member.accusation().cloned()
}

/// Writes a record from a member list, as a node does.
fn put_record(writer: &mut Writer<'_>, record: &Record<SocketAddr, &[u8]>) -> bool {
    let Record { round, age, id, claim, accusation, .. } = record;
    let mut table = table_of(NodeId::from_u128(0), claim);
    let age = Duration::from_millis(u64::from(*age));
    table.merge(Instant::ORIGIN, *id, claim, accusation.as_ref(), age);
    write_record(writer, &table, table.get(id).unwrap(), *round, Instant::ORIGIN)
}

/// Asserts that `write` produces the vector, envelope included, and that the vector reads as
/// `messages`.
fn check_vector(
    vector: &str,
    write: impl FnOnce(&mut Writer<'_>),
    messages: &[Message<'_, SocketAddr>],
) {
    let body = &check_written(vector, key().mark(), key().short(&ALICE), write);
    assert_eq!(check::<SocketAddr>(body, |_| false), Ok(0));
    assert_eq!(read_all(body), messages);
}

fn check_put<T: serde::Serialize>(
    vector: &str,
    kind: u8,
    body: &T,
    message: Message<'_, SocketAddr>,
) {
    check_vector(vector, |writer| assert!(writer.put(kind, body)), &[message]);
}

#[test]
fn vector_padding() {
    let vector = include_str!("../../../tests/vectors/padding.hex");
    check_vector(vector, |writer| writer.pad(16 + CHECKSUM), &[Message::Padding]);
}

fn ping() -> Ping {
    let target_tag = key().target_tag(&BOB, incarnation(300));
    Ping { nonce: NONCE, target_tag, digest: DIGEST, ring: 5, keys: 0 }
}

#[test]
fn vector_ping() {
    let vector = include_str!("../../../tests/vectors/ping.hex");
    check_put(vector, PING, &ping(), Message::Detector(DetectorMessage::Ping(ping())));
    assert_eq!(parse(vector).len(), 24 + CHECKSUM);
}

#[test]
fn vector_ack() {
    let vector = include_str!("../../../tests/vectors/ack.hex");
    let ack = Ack { nonce: NONCE, digest: DIGEST, acquainted: true, appointment: 8_000, keys: 0 };
    check_put(vector, ACK, &ack, Message::Detector(DetectorMessage::Ack(ack)));
    assert_eq!(parse(vector).len(), 22 + CHECKSUM);
}

#[test]
fn vector_ping_request() {
    let vector = include_str!("../../../tests/vectors/ping_request.hex");
    let request = PingRequest { nonce: NONCE, target: BOB };
    check_put(
        vector,
        PING_REQUEST,
        &request,
        Message::Detector(DetectorMessage::PingRequest(request)),
    );
}

#[test]
fn vector_indirect_ack() {
    let vector = include_str!("../../../tests/vectors/indirect_ack.hex");
    let ack = IndirectAck { nonce: NONCE };
    check_put(vector, INDIRECT_ACK, &ack, Message::Detector(DetectorMessage::IndirectAck(ack)));
}

#[test]
fn vector_nack() {
    let vector = include_str!("../../../tests/vectors/nack.hex");
    let nack = Nack { nonce: NONCE };
    check_put(vector, NACK, &nack, Message::Detector(DetectorMessage::Nack(nack)));
}

#[test]
fn vector_record_ipv4() {
    let vector = include_str!("../../../tests/vectors/record_ipv4.hex");
    let write = |writer: &mut Writer<'_>| assert!(put_record(writer, &alice()));
    check_vector(vector, write, &[Message::Member(MemberMessage::Record(alice()))]);
}

#[test]
fn vector_record_without_protocols() {
    let vector = include_str!("../../../tests/vectors/record_without_protocols.hex");
    let local = Local::new(ALICE, Epoch::default(), alice().claim.address);
    let node = Node::builder(local, Config::lan()).build(Instant::ORIGIN, [0; 32]).unwrap();
    let mut record = alice();
    record.claim.versions = [node.local().claim.versions[0], 4];
    let write = |writer: &mut Writer<'_>| assert!(put_record(writer, &record));
    check_vector(vector, write, &[Message::Member(MemberMessage::Record(record.clone()))]);
}

#[test]
fn vector_record_ipv6_with_everything() {
    let vector = include_str!("../../../tests/vectors/record_ipv6_with_everything.hex");
    let write = |writer: &mut Writer<'_>| assert!(put_record(writer, &bob()));
    check_vector(vector, write, &[Message::Member(MemberMessage::Record(bob()))]);
}

/// Writes a record as a later version may do, with these encoded addresses.
fn put_wide(writer: &mut Writer<'_>, addresses: &[u8]) -> bool {
    let Record { round, age, id, claim, accusation, .. } = alice();
    let head = (round, age, id, claim.incarnation, claim.phase, claim.versions);
    writer.put(WIDE_RECORD, &(head, Bytes(addresses), Bytes(claim.meta), accusation))
}

#[test]
fn vector_wide_record() {
    let vector = include_str!("../../../tests/vectors/wide_record.hex");
    let addresses = [0, 192, 0, 2, 1, 0x8a, 0x3e, 2, 0xe1, 0xe2];
    let write = |writer: &mut Writer<'_>| assert!(put_wide(writer, &addresses));
    check_vector(vector, write, &[Message::Member(MemberMessage::Record(alice()))]);
}

#[test]
fn unknown_form_of_an_address_harms_no_other_record() {
    let mut buf = [0; 1_200];
    let mut writer = Writer::datagram(&mut buf, 1_200, STAMP, SENDER);
    assert!(put_wide(&mut writer, b"\x02node.example"));
    assert!(put_record(&mut writer, &bob()));
    let (len, _) = writer.finish();
    let body = open(&buf[..len], STAMP).unwrap().1;
    assert_eq!(check::<SocketAddr>(body, |_| false), Ok(0));
    let record = Message::Member(MemberMessage::Record(bob()));
    assert_eq!(read_all(body), [Message::Unknown, record]);
}

#[test]
fn vector_adverts() {
    let vector = include_str!("../../../tests/vectors/adverts.hex");
    let first = Advert { short: key().short(&ALICE), version: 0xb2b1 };
    let second = Advert { short: key().short(&BOB), version: 0xb4b3 };
    let names = [first.to_bytes(), second.to_bytes()].concat();
    let write = |writer: &mut Writer<'_>| write_advert_list(writer, Set::Members, &names);
    check_vector(
        vector,
        write,
        &[Message::Rumor(RumorMessage::Adverts(Set::Members, Items(&names)))],
    );
    let read: Vec<_> = Items(&names).iter().map(Advert::from_bytes).collect();
    assert_eq!(read, [first, second]);
}

#[test]
fn vector_want() {
    let vector = include_str!("../../../tests/vectors/want.hex");
    let items = [ALICE, BOB].map(|id| key().short(&id).0.to_le_bytes()).concat();
    let want = Want { items: Items(&items) };
    check_put(vector, WANT, &want, Message::Member(MemberMessage::Want(want)));
}

/// A join as a node sends it: the joiner's record, the join, and padding.
#[test]
fn vector_join() {
    let vector = include_str!("../../../tests/vectors/join.hex");
    let join = Join { nonce: NONCE };
    let write = |writer: &mut Writer<'_>| {
        assert!(put_record(writer, &alice()));
        assert!(writer.put(JOIN, &join));
        writer.pad(96 + CHECKSUM);
        assert_eq!(writer.len(), 96 + CHECKSUM);
    };
    let messages = [
        Message::Member(MemberMessage::Record(alice())),
        Message::Join(JoinMessage::Join(join)),
        Message::Padding,
    ];
    check_vector(vector, write, &messages);
}

#[test]
fn vector_welcome() {
    let vector = include_str!("../../../tests/vectors/welcome.hex");
    let welcome = welcome(None, JoinStatus::Ready);
    check_put(vector, WELCOME, &welcome, Message::Join(JoinMessage::Welcome(welcome)));
}

fn welcome(stamp: Option<u64>, status: JoinStatus) -> Welcome {
    Welcome { nonce: NONCE, id: ALICE, admitted: true, stamp: ClockReading(stamp), status }
}

#[test]
fn vector_welcome_with_stamp() {
    let vector = include_str!("../../../tests/vectors/welcome_with_stamp.hex");
    let welcome = welcome(Some(1_700_000_000_000 << 16 | 5), JoinStatus::Ready);
    check_put(vector, WELCOME, &welcome, Message::Join(JoinMessage::Welcome(welcome)));
}

#[test]
fn vector_welcome_with_referral() {
    let vector = include_str!("../../../tests/vectors/welcome_with_referral.hex");
    let welcome = welcome(None, JoinStatus::Searching);
    // Only 0.1.4 and earlier append a referral.
    let sent = (welcome, ShortId(0x1413_1211));
    check_put(vector, WELCOME, &sent, Message::Join(JoinMessage::Welcome(welcome)));
}

#[test]
fn vector_sync() {
    let vector = include_str!("../../../tests/vectors/sync.hex");
    let items: Vec<u8> = [(key().short(&ALICE), 0xd4d3_d2d1_u32), (key().short(&BOB), 1)]
        .iter()
        .flat_map(|(short, version)| [short.0.to_le_bytes(), version.to_le_bytes()].concat())
        .collect();
    let sync = Sync { first: ShortId(0), last: ShortId(u32::MAX), items: Items(&items) };
    check_put(vector, SYNC, &sync, Message::Repair(Set::Members, RepairMessage::Sync(sync)));
}

#[test]
fn vector_sync_end() {
    let vector = include_str!("../../../tests/vectors/sync_end.hex");
    let end = SyncEnd { digest: DIGEST, more: true };
    check_put(vector, SYNC_END, &end, Message::Repair(Set::Members, RepairMessage::SyncEnd(end)));
}

#[test]
fn vector_roots() {
    let vector = include_str!("../../../tests/vectors/roots.hex");
    let digests = core::array::from_fn(|fold| [2 * fold as u8, 2 * fold as u8 + 1]);
    let roots = Roots { digests };
    check_put(vector, ROOTS, &roots, Message::Repair(Set::Members, RepairMessage::Roots(roots)));
}

#[test]
fn vector_digests() {
    let vector = include_str!("../../../tests/vectors/digests.hex");
    let digests = core::array::from_fn(|fold| [0, 1, 2, 3].map(|byte| 4 * fold as u8 + byte));
    let digests = Digests { first: ShortId(0xa300_0000), digits: 2, digests };
    check_put(
        vector,
        DIGESTS,
        &digests,
        Message::Repair(Set::Members, RepairMessage::Digests(digests)),
    );
}

/// Returns a message of bob with its part of the ring.
fn copy() -> MessageCopy<'static> {
    let generation_tag = key().target_tag(&BOB, incarnation(300));
    let part = Range { first: ShortId(0xa1a0_9f9e), last: ShortId(0x0403_0201) };
    MessageCopy {
        origin: OriginName { short: key().short(&BOB), generation_tag },
        sequence: 300,
        predecessor: 2,
        recent: 40,
        age: 12,
        hops: 2,
        order: Order::Fifo,
        topic: Topic::from_short(Topic::new("deploy").short),
        is_check_signed: false,
        fragment: None,
        is_batched: false,
        part: Part::Span(Span::All(part)),
        payload: b"v1.2",
        continuation_count: ContinuationCount::default(),
    }
}

fn check_copy(vector: &str, copy: MessageCopy<'static>) {
    let body = (copy, copy.trailer());
    check_put(vector, COPY, &body, Message::Broadcast(BroadcastMessage::Copy(copy)));
}

#[test]
fn vector_copy() {
    check_copy(include_str!("../../../tests/vectors/copy.hex"), copy());
}

#[test]
fn vector_copy_with_check() {
    let copy = MessageCopy { topic: Topic::new("deploy"), ..copy() };
    check_copy(include_str!("../../../tests/vectors/copy_with_check.hex"), copy);
}

#[cfg(feature = "signed")]
#[test]
fn vector_copy_with_signed_check() {
    use crate::signed::{Identity, Proofs, Statement};
    use crate::wire::frames;

    let cluster = HashKey::of_signed_cluster("vectors");
    let identity = Identity::new([7; 32]);
    let short = cluster.short(&identity.id());
    let generation_tag = cluster.target_tag(&identity.id(), incarnation(300));
    let copy = MessageCopy {
        origin: OriginName { short, generation_tag },
        hops: 1,
        topic: Topic::new("deploy"),
        is_check_signed: true,
        ..copy()
    };
    let proofs = Proofs::new(identity, cluster, HashKey::new(1, 2));
    let signature = proofs.sign(Statement::Copy, &copy.signed(), copy.payload);
    let vector = include_str!("../../../tests/vectors/copy_with_signed_check.hex");
    let messages = check_written(vector, cluster.mark(), short, |writer| {
        assert!(writer.put(COPY, &(copy, Rest(&signature), copy.trailer())));
    });
    let (_, body) = frames(&messages).next().unwrap().unwrap();
    assert_eq!(MessageCopy::read(body), Some(copy));
}

/// The fragment size does not allow for the check, which has to fit where a continuation has larger numbers.
#[test]
fn check_fits_into_the_overhead_of_a_copy() {
    let most = (1 << 62) - 1;
    let copy = MessageCopy {
        sequence: most + 1,
        predecessor: most,
        recent: most,
        age: u32::MAX,
        topic: Topic::new("deploy"),
        is_check_signed: true,
        fragment: Some(Fragment::new(0, 0, 1 << 16)),
        payload: &[0; 60_000],
        continuation_count: ContinuationCount { total: most, recent: most },
        ..copy()
    };
    let bytes = postcard::to_vec(&(copy, copy.trailer())).unwrap();
    assert!(bytes.len() <= MessageCopy::OVERHEAD + copy.payload.len());
    assert_eq!(MessageCopy::read(&bytes), Some(copy));
}

#[test]
fn vector_copy_of_fragment() {
    let fragment = Fragment::new(8, 7, 900);
    let part = Part::Pulled;
    let continuation_count = ContinuationCount { total: 10, recent: 8 };
    let copy = MessageCopy {
        fragment: Some(fragment),
        part,
        order: Order::None,
        continuation_count,
        ..copy()
    };
    check_copy(include_str!("../../../tests/vectors/copy_of_fragment.hex"), copy);
}

#[test]
fn vector_received() {
    let vector = include_str!("../../../tests/vectors/received.hex");
    let items = CopyAck { origin: copy().origin.short, sequence: 300 }.to_bytes();
    let message = BroadcastMessage::Received(Items(&items), Load::NONE);
    check_put(vector, RECEIVED, &&items[..], Message::Broadcast(message));
}

#[test]
fn vector_have() {
    let vector = include_str!("../../../tests/vectors/have.hex");
    let items = Have { origin: copy().origin, high: 300, count: 41, age: 1_500 }.to_bytes();
    let message = BroadcastMessage::Have(Items(&items));
    check_put(vector, HAVE, &&items[..], Message::Broadcast(message));
}

#[test]
fn vector_ask() {
    let vector = include_str!("../../../tests/vectors/ask.hex");
    let items = Ask { origin: copy().origin, first: 298, count: 2 }.to_bytes();
    let asks = Asks { items: Items(&items), max_age: 30_000 };
    check_put(vector, ASK, &asks, Message::Broadcast(BroadcastMessage::Ask(asks)));
}

#[test]
fn vectors_of_heads() {
    let check = |vector, message: HeadsMessage<'_>| {
        check_put(vector, HEADS, &message, Message::Broadcast(BroadcastMessage::Heads(message)));
    };
    let origin = copy().origin;
    let salt = 0x2a;
    let sum = HeadsMessage::Sum { sum: hash(origin, 300, 0).to_le_bytes(), horizon: 0 };
    check(include_str!("../../../tests/vectors/heads_sum.hex"), sum);
    let hashes = Items(&(hash(origin, 300, salt) as u16).to_le_bytes());
    let buckets = HeadsMessage::Buckets { salt, horizon: 0, max_age: 30_000, hashes };
    check(include_str!("../../../tests/vectors/heads_buckets.hex"), buckets);
    let Incarnation { epoch, nonce, .. } = incarnation(0);
    let author = Author { id: BOB, epoch: epoch.get(), nonce, credentials: &[][..] };
    let last = AgedSequence { sequence: 300, continuation_count: 0, age: 1_500 };
    let old = AgedSequence { sequence: 259, continuation_count: 0, age: 31_000 };
    let head = HeadsMessage::Head(Head { author, last, old, is_dropped: true, proof: &[] });
    check(include_str!("../../../tests/vectors/heads.hex"), head);
    let next = HeadsMessage::Next { origin, sequence: 300 };
    check(include_str!("../../../tests/vectors/heads_next.hex"), next);
}

#[test]
fn vector_stability_check() {
    let vector = include_str!("../../../tests/vectors/stability_check.hex");
    let range = Range { first: ShortId(0x4443_4241), last: ShortId(0x4847_4645) };
    let exempt = Items(b"IJKL");
    let question = StabilityCheck { origin: copy().origin, high: 300, range, wait: 4_000, exempt };
    let message = BroadcastMessage::StabilityCheck(question);
    check_put(vector, STABILITY_CHECK, &question, Message::Broadcast(message));
}

#[test]
fn vector_stability_answer() {
    let vector = include_str!("../../../tests/vectors/stability_answer.hex");
    let origin = copy().origin;
    let answer = StabilityAnswer { origin, high: 300, is_waiting: false, late: Items(b"IJKL") };
    let message = BroadcastMessage::StabilityAnswer(answer);
    check_put(vector, STABILITY_ANSWER, &answer, Message::Broadcast(message));
}

#[test]
fn vector_question() {
    let vector = include_str!("../../../tests/vectors/question.hex");
    let topic = Topic::from_short(Topic::new("deploy").short);
    let question =
        Question { id: NONCE, topic, spread: 20, timeout: 1_000, payload: b"v?", call: None };
    check_put(vector, QUESTION, &question, Message::Query(QueryMessage::Question(question)));
}

#[test]
fn vector_call() {
    let vector = include_str!("../../../tests/vectors/call.hex");
    let topic = Topic::from_short(Topic::new("deploy").short);
    let call = Some(Call { target_tag: 0x4847_4645, slot: 3 });
    let question = Question { id: NONCE, topic, spread: 0, timeout: 1_000, payload: b"v?", call };
    check_put(vector, QUESTION, &question, Message::Query(QueryMessage::Question(question)));
}

#[test]
fn vectors_of_question_and_call_with_check() {
    let topic = Topic::new("deploy");
    let question =
        Question { id: NONCE, topic, spread: 20, timeout: 1_000, payload: b"v?", call: None };
    let call = Some(Call { target_tag: 0x4847_4645, slot: 3 });
    for (vector, body) in [
        (include_str!("../../../tests/vectors/question_with_check.hex"), question),
        (
            include_str!("../../../tests/vectors/call_with_check.hex"),
            Question { spread: 0, call, ..question },
        ),
    ] {
        check_put(vector, QUESTION, &body, Message::Query(QueryMessage::Question(body)));
    }
}

#[test]
fn vector_answer() {
    let vector = include_str!("../../../tests/vectors/answer.hex");
    let answer = Answer { id: NONCE, declined: false, payload: b"v1.2" };
    check_put(vector, ANSWER, &answer, Message::Query(QueryMessage::Answer(answer)));
}

#[test]
fn vector_payload() {
    let vector = include_str!("../../../tests/vectors/payload.hex");
    let payload =
        Payload { from: Sender::Id(ALICE), target_tag: 0x4847_4645, bytes: b"hello", number: 0 };
    check_put(vector, PAYLOAD, &payload, Message::Direct(payload));
    let vector = include_str!("../../../tests/vectors/payload_with_number.hex");
    let payload = Payload { number: 0x0201, ..payload };
    check_put(vector, PAYLOAD, &payload, Message::Direct(payload));
    let vector = include_str!("../../../tests/vectors/sequenced_payload.hex");
    let from =
        Sender::Sequence(crate::wire::SendSequence { slot: 0x3426_de33_0403_0201, number: 300 });
    let payload = Payload { from, number: 0, ..payload };
    check_put(vector, from.kind(), &payload, Message::Direct(payload));
}

#[test]
fn vector_standing() {
    let vector = include_str!("../../../tests/vectors/standing.hex");
    let standing =
        Standing { incarnation: incarnation(300), left: false, accused: Some(Level::Dead) };
    let message = Message::Claim(ClaimMessage::Standing(standing));
    check_put(vector, STANDING, &standing, message);
}

#[test]
fn vector_rank() {
    let vector = include_str!("../../../tests/vectors/rank.hex");
    let rank = Rank { tenure: 61_440, uptime: 65_536, nonce: 0xa4a3_a2a1 };
    let reply = RankReply { echo: 0x4433_2211, rank };
    check_put(vector, RANK, &reply, Message::Claim(ClaimMessage::Rank(reply)));
}

#[test]
fn vector_several_messages() {
    let vector = include_str!("../../../tests/vectors/several_messages.hex");
    let name = Advert { short: key().short(&BOB), version: 0xb4b3 }.to_bytes();
    let write = |writer: &mut Writer<'_>| {
        assert!(writer.put(PING, &ping()));
        assert!(put_record(writer, &alice()));
        write_advert_list(writer, Set::Members, &name);
    };
    let messages = [
        Message::Detector(DetectorMessage::Ping(ping())),
        Message::Member(MemberMessage::Record(alice())),
        Message::Rumor(RumorMessage::Adverts(Set::Members, Items(&name))),
    ];
    check_vector(vector, write, &messages);
}

#[test]
fn vector_reader_skips_unknown_kind() {
    let vector = include_str!("../../../tests/vectors/unknown_kind.hex");
    let nack = Nack { nonce: NONCE };
    let write = |writer: &mut Writer<'_>| {
        assert!(writer.put(0xc8, &[0xe1_u8, 0xe2, 0xe3]));
        assert!(writer.put(NACK, &nack));
    };
    check_vector(
        vector,
        write,
        &[Message::Unknown, Message::Detector(DetectorMessage::Nack(nack))],
    );
}

#[test]
fn vector_reader_skips_trailing_bytes() {
    let vector = include_str!("../../../tests/vectors/trailing_bytes.hex");
    let nack = Nack { nonce: NONCE };
    let write = |writer: &mut Writer<'_>| {
        assert!(writer.put(NACK, &(nack, [0xe1_u8, 0xe2])));
        assert!(writer.put(INDIRECT_ACK, &IndirectAck { nonce: NONCE }));
    };
    let messages = [
        Message::Detector(DetectorMessage::Nack(nack)),
        Message::Detector(DetectorMessage::IndirectAck(IndirectAck { nonce: NONCE })),
    ];
    check_vector(vector, write, &messages);
}

#[test]
fn vector_key_share() {
    let vector = include_str!("../../../tests/vectors/key_share.hex");
    let share = KeyShare::of(&SealKey::new(Suite::default(), [7; 32]));
    check_put(vector, KEY_SHARE, &share, Message::Seal(share.clone()));
}

/// The hashes that all nodes of a cluster must agree on.
#[test]
fn vector_hashes() {
    let mut table = table_of(ALICE, &alice().claim);
    let alone = table.records.fingerprint();
    let bob = bob();
    table.merge(Instant::ORIGIN, BOB, &bob.claim, bob.accusation.as_ref(), Duration::ZERO);
    let [alice, bob] = [ALICE, BOB].map(|id| table.get(&id).unwrap());
    let computed = [
        &key().hash(b"").to_le_bytes()[..],
        &key().tag(),
        &key().short(&ALICE).0.to_le_bytes(),
        &key().short(&BOB).0.to_le_bytes(),
        &key().target_tag(&BOB, incarnation(300)).to_le_bytes(),
        &(&table as View<'_>).advert_of(alice.short).unwrap().to_bytes(),
        &(&table as View<'_>).advert_of(bob.short).unwrap().to_bytes(),
        &alice.version().to_le_bytes(),
        &bob.version().to_le_bytes(),
        &alone.to_le_bytes(),
        &table.records.fingerprint().to_le_bytes(),
        &table.records.digest().to_le_bytes(),
    ];
    let vector = include_str!("../../../tests/vectors/hashes.hex");
    assert_eq!(hex(&computed.concat()), hex(&parse(vector)));
}

/// Appends any message.
fn put(writer: &mut Writer<'_>, message: &Message<'_, SocketAddr>) -> bool {
    match message {
        Message::Padding => writer.put(PADDING, &()),
        Message::Detector(DetectorMessage::Ping(body)) => writer.put(PING, body),
        Message::Detector(DetectorMessage::Ack(body)) => writer.put(ACK, body),
        Message::Detector(DetectorMessage::PingRequest(body)) => writer.put(PING_REQUEST, body),
        Message::Detector(DetectorMessage::IndirectAck(body)) => writer.put(INDIRECT_ACK, body),
        Message::Detector(DetectorMessage::Nack(body)) => writer.put(NACK, body),
        Message::Member(MemberMessage::Record(record)) => {
            let Record { round, age, id, claim, accusation, .. } = record;
            writer.put(RECORD, &(round, age, id, claim, accusation))
        }
        Message::Member(MemberMessage::Want(body)) => writer.put(WANT, body),
        Message::Rumor(RumorMessage::Adverts(set, body)) => writer.put(set.kind(ADVERTS), body),
        Message::Repair(set, RepairMessage::Sync(body)) => writer.put(set.kind(SYNC), body),
        Message::Repair(set, RepairMessage::SyncEnd(body)) => writer.put(set.kind(SYNC_END), body),
        Message::Repair(set, RepairMessage::Roots(body)) => writer.put(set.kind(ROOTS), body),
        Message::Repair(set, RepairMessage::Digests(body)) => writer.put(set.kind(DIGESTS), body),
        Message::Join(JoinMessage::Join(body)) => writer.put(JOIN, body),
        Message::Join(JoinMessage::Welcome(body)) => writer.put(WELCOME, body),
        Message::Direct(body) => writer.put(body.from.kind(), body),
        Message::Claim(ClaimMessage::Standing(body)) => writer.put(STANDING, body),
        Message::Claim(ClaimMessage::Rank(body)) => writer.put(RANK, body),
        Message::Store(KeysMessage::Key(record)) => writer.put(KEY, record),
        Message::Store(KeysMessage::Want(body)) => writer.put(KEY_WANT, body),
        Message::Store(KeysMessage::History(body)) => writer.put(HISTORY, body),
        Message::Store(KeysMessage::Clock(body)) => writer.put(CLOCK, body),
        Message::Store(KeysMessage::PieceWant(body)) => writer.put(PIECE_WANT, body),
        Message::Store(KeysMessage::Piece(body)) => writer.put(PIECE, body),
        Message::Store(KeysMessage::Import(body)) => writer.put(IMPORT, body),
        Message::Store(KeysMessage::ImportStatus(body)) => writer.put(IMPORT_STATUS, body),
        Message::Broadcast(BroadcastMessage::Copy(copy)) => {
            writer.put(COPY, &(copy, copy.trailer()))
        }
        Message::Broadcast(BroadcastMessage::Received(body, load)) => {
            writer.put(RECEIVED, &(body, load))
        }
        Message::Broadcast(BroadcastMessage::Have(body)) => writer.put(HAVE, body),
        Message::Broadcast(BroadcastMessage::Ask(body)) => writer.put(ASK, body),
        Message::Broadcast(BroadcastMessage::Heads(body)) => writer.put(HEADS, body),
        Message::Broadcast(BroadcastMessage::StabilityCheck(body)) => {
            writer.put(STABILITY_CHECK, body)
        }
        Message::Broadcast(BroadcastMessage::StabilityAnswer(body)) => {
            writer.put(STABILITY_ANSWER, body)
        }
        Message::Query(QueryMessage::Question(body)) => writer.put(QUESTION, body),
        Message::Query(QueryMessage::Answer(body)) => writer.put(ANSWER, body),
        Message::Seal(body) => writer.put(KEY_SHARE, body),
        Message::Unknown => writer.put(UNKNOWN, &[0xe1_u8]),
    }
}

/// Reads all messages.
fn read_all<A: Address>(bytes: &[u8]) -> Vec<Message<'_, A>> {
    messages(bytes, 0).map(|(_, _, message)| message).collect()
}

/// Returns one message of every kind, made from the same values.
fn every_message<'a>(
    [nonce, target_tag, digest]: [u32; 3],
    flag: bool,
    record: &Record<SocketAddr, &'static [u8]>,
    bytes: &'a [u8],
) -> [Message<'a, SocketAddr>; 39] {
    let id = record.id;
    let record_incarnation = record.claim.incarnation;
    let mut record: Record<SocketAddr, &'a [u8]> = record.clone();
    record.claim.meta = &bytes[..bytes.len().min(MAX_META)];
    let set = if flag { Set::Keys } else { Set::Members };
    let short = ShortId(target_tag);
    let owned = KeyRecord {
        round: target_tag as u8,
        age: digest,
        writer: KeyWriter::Owner { short, generation_tag: nonce },
        stamp: u64::from(nonce),
        deleted: flag,
        ttl: None,
        extra_ttl: ExtraTtl(0),
        key: b"key",
        value: if flag { Value::Whole(&[]) } else { Value::Absent(digest) },
    };
    let shared = KeyRecord {
        writer: KeyWriter::Shared { short, counts: flag },
        deleted: false,
        ttl: flag.then_some(digest),
        value: Value::Whole(bytes),
        ..owned
    };
    let at = ValuePosition { of: short, first: target_tag / 2 };
    let absent = KeyRecord { value: Value::Absent(u32::MAX), ..shared };
    let sequence = u64::from(nonce) + 1;
    let whole = MessageCopy {
        origin: OriginName { short, generation_tag: digest },
        sequence,
        predecessor: u64::from(digest) % sequence,
        recent: 0,
        age: target_tag,
        hops: target_tag as u8,
        order: if flag { Order::Fifo } else { Order::None },
        topic: Topic { short: nonce, check: digest },
        is_check_signed: flag && digest != 0,
        fragment: None,
        is_batched: false,
        part: if flag {
            Part::Leaf
        } else {
            Part::Span(Span::All(Range { first: short, last: short }))
        },
        payload: bytes,
        continuation_count: ContinuationCount::default(),
    };
    let fragment = Fragment::new(sequence - 1, 0, 2);
    let fragment = MessageCopy { fragment: Some(fragment), part: Part::Pulled, ..whole };
    let stamp = ClockReading(flag.then_some(sequence));
    [
        Message::Padding,
        Message::Detector(DetectorMessage::Ping(Ping {
            nonce,
            target_tag,
            digest,
            ring: flag.into(),
            keys: digest,
        })),
        Message::Detector(DetectorMessage::Ack(Ack {
            nonce,
            digest,
            acquainted: flag,
            appointment: target_tag as u16,
            keys: digest,
        })),
        Message::Detector(DetectorMessage::PingRequest(PingRequest { nonce, target: id })),
        Message::Detector(DetectorMessage::IndirectAck(IndirectAck { nonce })),
        Message::Detector(DetectorMessage::Nack(Nack { nonce })),
        Message::Member(MemberMessage::Record(record)),
        Message::Rumor(RumorMessage::Adverts(set, Items(bytes))),
        Message::Member(MemberMessage::Want(Want { items: Items(bytes) })),
        Message::Join(JoinMessage::Join(Join { nonce })),
        Message::Join(JoinMessage::Welcome(Welcome {
            nonce,
            id,
            admitted: flag,
            stamp,
            status: JoinStatus::Waiting,
        })),
        Message::Repair(
            set,
            RepairMessage::Sync(Sync {
                first: ShortId(target_tag),
                last: ShortId(digest),
                items: Items(bytes),
            }),
        ),
        Message::Repair(set, RepairMessage::SyncEnd(SyncEnd { digest, more: flag })),
        Message::Direct(Payload { from: Sender::Id(id), target_tag, bytes, number: 7 }),
        Message::Repair(
            set,
            RepairMessage::Roots(Roots { digests: [nonce.to_le_bytes().as_chunks().0[0]; 16] }),
        ),
        Message::Repair(
            set,
            RepairMessage::Digests(Digests {
                first: ShortId(target_tag),
                digits: flag.into(),
                digests: [digest.to_le_bytes(); 16],
            }),
        ),
        Message::Claim(ClaimMessage::Standing(Standing {
            incarnation: record_incarnation,
            left: flag,
            accused: flag.then_some(Level::Dead),
        })),
        Message::Claim(ClaimMessage::Rank(RankReply {
            echo: digest,
            rank: Rank { tenure: nonce.into(), uptime: digest.into(), nonce },
        })),
        Message::Store(KeysMessage::Key(owned)),
        Message::Store(KeysMessage::Key(shared)),
        Message::Store(KeysMessage::Want(Want { items: Items(bytes) })),
        Message::Store(KeysMessage::History(HistoryPage {
            keys: u64::from(nonce),
            digest: u64::from(digest),
            is_answer: flag,
            place: flag
                .then_some(HistoryPosition { of: shared.writer.sequence(), version: sequence }),
            extracts: bytes,
            expiry_digest: (!flag).then_some(sequence.to_le_bytes()),
        })),
        Message::Store(KeysMessage::Clock(WallClock {
            millis: u64::from(nonce),
            asks: flag,
            stamp,
        })),
        Message::Store(KeysMessage::PieceWant(PieceWant {
            at,
            len: nonce,
            version: flag.then_some(nonce.to_le_bytes()),
        })),
        Message::Store(KeysMessage::Import(Import { source: id, key: flag.then_some(short) })),
        Message::Store(KeysMessage::ImportStatus(ImportStatus {
            is_importing: flag,
            key: Some(short),
        })),
        Message::Store(KeysMessage::Piece(Piece {
            at,
            bytes,
            record: absent,
            signature: &[],
            version: nonce.to_le_bytes(),
        })),
        Message::Broadcast(BroadcastMessage::Copy(whole)),
        Message::Broadcast(BroadcastMessage::Copy(fragment)),
        Message::Broadcast(BroadcastMessage::Copy(MessageCopy { part: Part::Answer, ..whole })),
        Message::Broadcast(BroadcastMessage::Received(Items(bytes), Load(nonce as u8))),
        Message::Broadcast(BroadcastMessage::Have(Items(bytes))),
        Message::Broadcast(BroadcastMessage::Ask(Asks { items: Items(bytes), max_age: digest })),
        Message::Broadcast(BroadcastMessage::Heads(HeadsMessage::Head(Head {
            author: Author { id, epoch: sequence, nonce, credentials: &[] },
            last: AgedSequence {
                sequence,
                continuation_count: digest.into(),
                age: target_tag.into(),
            },
            old: AgedSequence::default(),
            is_dropped: flag,
            proof: &[],
        }))),
        Message::Broadcast(BroadcastMessage::StabilityCheck(StabilityCheck {
            origin: whole.origin,
            high: sequence,
            range: Range { first: short, last: short },
            wait: digest,
            exempt: Items(bytes),
        })),
        Message::Broadcast(BroadcastMessage::StabilityAnswer(StabilityAnswer {
            origin: whole.origin,
            high: sequence,
            is_waiting: flag,
            late: Items(bytes),
        })),
        Message::Query(QueryMessage::Question(Question {
            call: Some(Call { target_tag: u32::MAX, slot: 127 }),
            id: nonce,
            topic: Topic { short: digest, check: nonce },
            spread: target_tag,
            timeout: digest,
            payload: bytes,
        })),
        Message::Query(QueryMessage::Answer(Answer { id: nonce, declined: flag, payload: bytes })),
        Message::Unknown,
    ]
}
