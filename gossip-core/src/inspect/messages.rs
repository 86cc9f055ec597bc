//! The names of the fields of each message. The node's reader has read their values.
//!
//! The patterns are exhaustive, so a new message or field does not compile until it is named here.

use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::net::SocketAddr;

use super::fields::{Fields, SIGNATURE};
use super::{Message, broadcast, swarm};
use crate::id::ShortId;
use crate::keys::message::{self as store, KeysMessage};
use crate::keys::store::sequence::KeyWriter;
use crate::member::message::{MemberMessage, Record};
use crate::member::{Accusation, Claim, Group};
use crate::membership::claim::message::{ClaimMessage, Standing};
use crate::membership::detector::message::{self as detector, DetectorMessage};
use crate::membership::direct::message::{Payload, Sender};
use crate::membership::join::message::{self as join, JoinMessage};
use crate::membership::repair::message::{self as repair, RepairMessage};
use crate::membership::rumor::message::RumorMessage;
use crate::node::decode::{Message as Read, check, messages};
use crate::replica::{Advert, Set};
use crate::signed::RecordProof;
use crate::swarm::wire::Message as SwarmMessage;
use crate::topics::query::message::{self as query, QueryMessage};
use crate::wire::ReadError;
use crate::wire::keys::{
    ClockReading, HistoryPosition, Import, ImportStatus, PieceWant, Sequence, ValuePosition,
};
use crate::wire::kind::WIDE_RECORD;
use crate::wire::rank::RankReply;
use crate::{MessageStats, Reject};

/// Reads messages up to the first malformed one. Returns what is wrong with that.
pub(super) fn read(bytes: &[u8], into: &mut Vec<Message>) -> Result<(), Reject> {
    for (kind, body, message) in messages(bytes, 0) {
        let mut fields = Fields::new(body);
        match SwarmMessage::read(kind, body) {
            Ok(message) => swarm::describe(&mut fields, message),
            Err(ReadError::Unknown) => describe(&mut fields, kind, message),
            Err(ReadError::Malformed) => return Err(Reject::Malformed { kind }),
        }
        into.push(Message { kind, name: name(kind), length: body.len(), fields: fields.finish() });
    }
    check::<SocketAddr>(bytes, |_| false).map(drop)
}

/// Returns the name of a message kind. For cluster messages, this is the name of its counter.
#[must_use]
pub fn name(kind: u8) -> String {
    let mut stats = MessageStats::default();
    stats.count(kind, 1);
    let mut name = swarm::name(kind).unwrap_or("unknown message");
    if stats.unknown == 0 {
        stats.each(|_, counter, count| {
            if count == 1 {
                name = counter;
            }
        });
    }
    name.replace('_', " ")
}

fn describe(fields: &mut Fields<'_>, kind: u8, message: Read<'_, SocketAddr>) {
    match message {
        Read::Padding => {
            let zeros = fields.rest().len();
            if zeros > 0 {
                fields.fixed("zeros", zeros, zeros);
            }
        }
        Read::Detector(message) => of_detector(fields, message),
        Read::Member(MemberMessage::Record(it)) => record(fields, it, kind == WIDE_RECORD),
        Read::Member(MemberMessage::Want(want)) => fields.shorts("member", want.iter()),
        Read::Rumor(RumorMessage::Adverts(set, items)) => {
            fields.items(
                items.iter().map(Advert::from_bytes),
                |fields, Advert { short, version }| {
                    fields.short(if set == Set::Members { "member" } else { "key" }, short);
                    fields.fixed("version", 2, version);
                },
            );
        }
        Read::Repair(_, message) => of_repair(fields, message),
        Read::Join(JoinMessage::Join(join::Join { nonce })) => fields.hash("nonce", nonce),
        Read::Join(JoinMessage::Welcome(join::Welcome { nonce, id, admitted, stamp, status })) => {
            fields.hash("nonce", nonce);
            fields.id("sender", &id);
            fields.flag("admitted", admitted);
            reading(fields, stamp);
            if !status.is_ready() {
                fields.variant("join status", status);
            }
        }
        Read::Direct(it) => {
            let Payload { from, target_tag, bytes, number } = it;
            match from {
                Sender::Id(id) => fields.id("sender", &id),
                Sender::Sequence(sequence) => {
                    fields.fixed("slot", 8, sequence.slot);
                    fields.fixed("sequence number", 8, sequence.number);
                }
            }
            fields.hash("target tag", target_tag);
            fields.bytes("payload", bytes);
            if number > 0 {
                fields.fixed("number", 2, number);
            }
        }
        Read::Claim(ClaimMessage::Rank(RankReply { echo, rank })) => {
            fields.hash("echo", echo);
            fields.varint("tenure", rank.tenure);
            fields.varint("uptime", rank.uptime);
            fields.hash("nonce", rank.nonce);
        }
        Read::Claim(ClaimMessage::Standing(it)) => {
            let Standing { incarnation, left, accused } = it;
            fields.incarnation(incarnation);
            fields.flag("left", left);
            fields.flag("accused", accused.is_some());
            if let Some(level) = accused {
                fields.variant("level", level);
            }
        }
        Read::Store(message) => of_store(fields, message),
        Read::Broadcast(message) => broadcast::describe(fields, message),
        Read::Query(QueryMessage::Question(it)) => {
            let query::Question { id, topic, spread, timeout, payload, call } = it;
            fields.hash("question", id);
            fields.hash("topic", topic.short);
            fields.varint("spread of the answers in ms", spread);
            fields.varint("timeout in ms", timeout);
            fields.bytes("payload", payload);
            if let Some(query::Call { target_tag, slot }) = call {
                fields.fixed("call", 1, true);
                fields.hash("target tag", target_tag);
                fields.fixed("slot", 1, slot);
            } else if topic.check != 0 {
                fields.fixed("call", 1, false);
            }
            if topic.check != 0 {
                fields.hash("topic check", topic.check);
            }
        }
        Read::Query(QueryMessage::Answer(query::Answer { id, declined, payload })) => {
            fields.hash("question", id);
            fields.flag("declined", declined);
            fields.bytes("payload", payload);
        }
        Read::Seal(share) => {
            fields.choice("cipher", &["", "XChaCha20-Poly1305", "AES-256-GCM-SIV"]);
            let id = share.key().map(|key| key.id().to_string());
            fields.secret("key", 32, id.as_deref().unwrap_or("of an unknown cipher"));
        }
        Read::Unknown => {}
    }
}

fn of_detector(fields: &mut Fields<'_>, message: DetectorMessage) {
    match message {
        DetectorMessage::Ping(detector::Ping { nonce, target_tag, digest, ring, keys }) => {
            fields.hash("nonce", nonce);
            fields.hash("target tag", target_tag);
            fields.hash("digest", digest);
            fields.fixed("ring", 1, ring);
            digest_of_keys(fields, keys);
        }
        DetectorMessage::Ack(it) => {
            let detector::Ack { nonce, digest, acquainted, appointment, keys } = it;
            fields.hash("nonce", nonce);
            fields.hash("digest", digest);
            fields.flag("acquainted", acquainted);
            fields.fixed("appointment in ms", 2, appointment);
            digest_of_keys(fields, keys);
        }
        DetectorMessage::PingRequest(detector::PingRequest { nonce, target }) => {
            fields.hash("nonce", nonce);
            fields.id("target", &target);
        }
        DetectorMessage::IndirectAck(detector::IndirectAck { nonce })
        | DetectorMessage::Nack(detector::Nack { nonce }) => fields.hash("nonce", nonce),
    }
}

/// A node without keys leaves it out.
fn digest_of_keys(fields: &mut Fields<'_>, keys: u32) {
    if fields.rest().len() >= 4 {
        fields.hash("digest of the keys", keys);
    }
}

fn record(fields: &mut Fields<'_>, record: Record<SocketAddr, &[u8]>, is_wide: bool) {
    let Record { round, age, id, claim, accusation, trailer } = record;
    let Claim { incarnation, phase, versions: [min, max], address, meta } = claim;
    fields.fixed("round", 1, round);
    fields.varint("age in ms", age);
    fields.id("member", &id);
    fields.incarnation(incarnation);
    fields.variant("phase", phase);
    let lacks = |group: Group, text| if min & group as u8 == 0 { "" } else { text };
    let keys = lacks(Group::Keys, ", no keys");
    let topics = lacks(Group::Topics, ", no topics");
    fields.fixed("minimum minor version", 1, format_args!("{}{keys}{topics}", min & 0x3f));
    fields.fixed("maximum minor version", 1, max);
    fields.address(address, is_wide);
    fields.metadata(meta);
    fields.flag("accused", accusation.is_some());
    if let Some(Accusation { incarnation, level, accusers }) = accusation {
        fields.incarnation(incarnation);
        fields.variant("level", level);
        fields.shorts("accuser", accusers.as_slice().iter().copied());
    }
    if let Some(proof) = RecordProof::read(trailer) {
        fields.fixed("signature", SIGNATURE, "of the claim");
        fields.choice(
            "form of the proof",
            &["public key", "public key and certificate", "digest of the metadata"],
        );
        fields.fixed("public key or digest", 32, "of the member");
        if proof.certificate().is_some() {
            fields.fixed("certificate", SIGNATURE, "of the authority");
        }
        for _ in proof.accusers {
            fields.fixed("signature", SIGNATURE, "of an accuser");
        }
    }
}

fn of_repair(fields: &mut Fields<'_>, message: RepairMessage<'_>) {
    match message {
        RepairMessage::Sync(sync) => {
            fields.short("first short id", sync.first);
            fields.short("last short id", sync.last);
            fields.items(sync.iter(), |fields, (short, version)| {
                fields.short("short id", short);
                fields.hash("version", version);
            });
        }
        RepairMessage::SyncEnd(repair::SyncEnd { digest, more }) => {
            fields.hash("digest", digest);
            fields.flag("more", more);
        }
        RepairMessage::Roots(repair::Roots { digests }) => {
            for digest in digests {
                fields.fixed("digest of a digit", 2, u16::from_le_bytes(digest));
            }
        }
        RepairMessage::Digests(repair::Digests { first, digits, digests }) => {
            fields.short("prefix", first);
            fields.fixed("digits", 1, digits);
            for digest in digests {
                fields.hash("digest", u32::from_le_bytes(digest));
            }
        }
    }
}

fn of_store(fields: &mut Fields<'_>, message: KeysMessage<'_>) {
    match message {
        KeysMessage::Key(record) => key(fields, record, None),
        KeysMessage::Want(want) => fields.shorts("key", want.iter()),
        KeysMessage::History(it) => {
            let store::HistoryPage { keys, digest, is_answer, place, extracts, expiry_digest } = it;
            fields.fixed("fingerprint of the keys", 8, keys);
            fields.fixed("digest of the history", 8, digest);
            fields.flag("answer", is_answer);
            fields.flag("place", place.is_some());
            if let Some(HistoryPosition {
                of: Sequence { is_shared, writer, generation_tag },
                version,
            }) = place
            {
                fields.flag("of shared keys", is_shared);
                fields.short("writer", writer);
                fields.hash("life", generation_tag);
                fields.varint("version", version);
            }
            fields.bytes("extracts", extracts);
            if let Some(digest) = expiry_digest {
                fields.fixed("digest of the expiries", 8, u64::from_le_bytes(digest));
            }
        }
        KeysMessage::Clock(store::WallClock { millis, asks, stamp }) => {
            fields.varint("ms since 1970", millis);
            fields.flag("asks for the receiver's", asks);
            reading(fields, stamp);
        }
        KeysMessage::PieceWant(PieceWant { at, len, version }) => {
            place_in_value(fields, at);
            fields.varint("bytes", len);
            if let Some(version) = version {
                fields.hash("sync version", u32::from_le_bytes(version));
            }
        }
        KeysMessage::Piece(store::Piece { at, bytes, record, signature: _, version }) => {
            place_in_value(fields, at);
            fields.bytes("piece", bytes);
            key(fields, record, Some(version));
        }
        KeysMessage::Import(Import { source, key }) => {
            fields.id("source", &source);
            imported_key(fields, key);
        }
        KeysMessage::ImportStatus(ImportStatus { is_importing, key }) => {
            fields.flag("importing", is_importing);
            imported_key(fields, key);
        }
    }
}

fn imported_key(fields: &mut Fields<'_>, key: Option<ShortId>) {
    fields.flag("one value", key.is_some());
    if let Some(key) = key {
        fields.short("key", key);
    }
}

fn reading(fields: &mut Fields<'_>, reading: ClockReading) {
    if let Some(stamp) = reading.0 {
        fields.fixed("hybrid clock", 8, stamp);
    }
}

fn place_in_value(fields: &mut Fields<'_>, ValuePosition { of, first }: ValuePosition) {
    fields.short("key", of);
    fields.varint("bytes before it", first);
}

fn key(fields: &mut Fields<'_>, record: store::KeyRecord<'_>, version: Option<[u8; 4]>) {
    let store::KeyRecord {
        round,
        age,
        writer,
        stamp,
        deleted: _,
        ttl,
        extra_ttl: more,
        key,
        value,
    } = record;
    fields.fixed("round", 1, round);
    fields.varint("age in ms", age);
    fields.flags(&[
        "shared",
        "removed",
        "time to live",
        "hollow",
        "longer time to live",
        "counted",
    ]);
    match writer {
        KeyWriter::Shared { short, .. } => {
            fields.short("last writer", short);
            fields.fixed("counter of the stamp", 2, stamp & 0xffff);
            fields.fixed("ms since 1970", 6, stamp >> 16);
        }
        KeyWriter::Owner { short, generation_tag } => {
            fields.short("owner", short);
            fields.hash("life", generation_tag);
            fields.varint("counter", stamp);
        }
    }
    if let Some(ttl) = ttl {
        fields.varint("time to live in ms", ttl);
    }
    fields.bytes("key", key);
    match value {
        store::Value::Whole(value) => fields.bytes("value", value),
        store::Value::Absent(len) => fields.varint("length of the value", len),
    }
    if fields.rest().len() >= SIGNATURE {
        fields.fixed("signature", SIGNATURE, "of the owner");
    }
    if let Some(version) = version {
        fields.hash("sync version", u32::from_le_bytes(version));
    }
    if more.0 > 0 {
        fields.fixed("ms beyond the time to live", 8, more.0);
    }
}
