//! Field names of broadcast messages.

use alloc::format;

use super::fields::{Fields, SIGNATURE};
use crate::id::ShortId;
use crate::journal::author::AuthorRef;
use crate::journal::message::heads::{AgedSequence, Head, HeadsMessage};
use crate::journal::message::{
    Ask, Asks, BroadcastMessage, CopyAck, Fragment, Have, MessageCopy, OriginName, Part, Range,
    Span, StabilityAnswer, StabilityCheck,
};

/// Takes the name of an origin, which is two fields in a cluster and one in a swarm.
type TakeOrigin = fn(&mut Fields<'_>, OriginName);

pub(super) fn describe(fields: &mut Fields<'_>, message: BroadcastMessage<'_>) {
    match message {
        BroadcastMessage::Copy(it) => copy(fields, it, origin),
        BroadcastMessage::Received(items, load) => {
            let copy_acks = items.iter().map(CopyAck::from_bytes);
            fields.items(copy_acks, |fields, CopyAck { origin, sequence }| {
                fields.short("origin", origin);
                fields.fixed("lower half of the sequence number", 4, sequence);
            });
            if !fields.rest().is_empty() {
                fields.fixed("load", 1, load.0);
            }
        }
        BroadcastMessage::Have(items) => {
            fields.items(items.iter().map(Have::from_bytes), |fields, it| have(fields, it, origin));
        }
        BroadcastMessage::Ask(it) => asks(fields, it, origin),
        BroadcastMessage::Heads(it) => heads(fields, it, origin),
        BroadcastMessage::StabilityCheck(it) => {
            let StabilityCheck { origin: name, high, range: part, wait, exempt } = it;
            origin(fields, name);
            fields.varint("last sequence number", high);
            range(fields, part);
            fields.varint("time to wait in ms", wait);
            fields.shorts("excused member", exempt.iter().map(ShortId::from_bytes));
        }
        BroadcastMessage::StabilityAnswer(it) => {
            let StabilityAnswer { origin: name, high, is_waiting, late } = it;
            origin(fields, name);
            fields.varint("last sequence number", high);
            fields.flag("waiting", is_waiting);
            fields.shorts("late member", late.iter().map(ShortId::from_bytes));
        }
    }
}

pub(super) fn have(fields: &mut Fields<'_>, have: Have, origin: TakeOrigin) {
    let Have { origin: name, high, count, age } = have;
    origin(fields, name);
    fields.fixed("sequence number", 8, high);
    fields.fixed("young messages", 2, count);
    fields.fixed("age in ms", 4, age);
}

pub(super) fn asks(fields: &mut Fields<'_>, asks: Asks<'_>, origin: TakeOrigin) {
    fields.items(asks.iter(), |fields, Ask { origin: name, first, count }| {
        origin(fields, name);
        fields.fixed("first sequence number", 8, first);
        fields.fixed("messages", 2, count);
    });
    if asks.max_age < u32::MAX {
        fields.varint("maximum age in ms", asks.max_age);
    }
}

pub(super) fn heads(fields: &mut Fields<'_>, message: HeadsMessage<'_>, origin: TakeOrigin) {
    fields.choice("form", &["sum", "buckets", "head", "next"]);
    match message {
        HeadsMessage::Sum { sum, horizon } => {
            fields.fixed("sum of heads", 8, format_args!("{:016x}", u64::from_le_bytes(sum)));
            fields.varint("age of the horizon in ms", horizon);
        }
        HeadsMessage::Buckets { salt, horizon, max_age, hashes } => {
            fields.fixed("salt", 1, salt);
            fields.varint("age of the horizon in ms", horizon);
            fields.varint("maximum age in ms", max_age);
            fields.long("hashes", hashes.0, format!("{} buckets", hashes.0.len() / 2));
        }
        HeadsMessage::Head(Head { author, last, old, is_dropped, proof }) => {
            fields.id("id of the origin", &author.id);
            fields.varint("epoch", author.epoch);
            credentials(fields, author);
            for (name, AgedSequence { sequence, continuation_count, age }) in
                [("last number", last), ("old number", old)]
            {
                fields.varint(name, sequence);
                fields.varint("surplus", continuation_count);
                fields.varint("age in ms", age);
            }
            fields.flag("old number is dropped", is_dropped);
            fields.long("proof", proof, format!("{} bytes", proof.len()));
        }
        HeadsMessage::Next { origin: name, sequence } => {
            origin(fields, name);
            fields.varint("next sequence number", sequence);
        }
    }
}

/// Takes the nonce and the credentials of an author.
pub(super) fn credentials(fields: &mut Fields<'_>, author: AuthorRef<'_>) {
    fields.hash("life", author.nonce);
    let len = author.credentials.len();
    fields.fixed("bytes of credentials", 1, len);
    if len > 0 {
        fields.fixed("public key", 32, "of the origin");
    }
    if len > 32 {
        fields.fixed("certificate", SIGNATURE, "of the authority");
    }
}

pub(super) fn copy(fields: &mut Fields<'_>, copy: MessageCopy<'_>, origin: TakeOrigin) {
    let MessageCopy { sequence, predecessor, recent, age, hops, .. } = copy;
    fields.flags(&[
        "first in, first out",
        "fragment",
        "pushed",
        "range",
        "in zone",
        "of zones",
        "requested",
        "batched",
    ]);
    origin(fields, copy.origin);
    fields.varint("sequence number", sequence);
    fields.varint("distance to the one before", predecessor);
    fields.varint("recent messages", recent);
    fields.varint("age in ms", age);
    fields.fixed("hops", 1, hops);
    fields.hash("topic", copy.topic.short);
    if let Some(Fragment { distance, index, count }) = copy.fragment {
        fields.varint("distance to the first fragment", distance);
        fields.varint("index", index);
        fields.varint("fragments", count);
    }
    match copy.part {
        Part::Span(Span::All(part) | Span::InZone(part)) => range(fields, part),
        Part::Span(Span::Zones(first, last)) => {
            fields.hash("first zone", first.0);
            fields.hash("last zone", last.0);
        }
        Part::Pulled | Part::Answer | Part::Leaf => {}
    }
    fields.bytes("payload", copy.payload);
    if fields.rest().len() >= SIGNATURE {
        fields.fixed("signature", SIGNATURE, "of the message");
    }
    if !fields.rest().is_empty() {
        fields.varint("surplus", copy.continuation_count.total);
    }
    if copy.continuation_count.total != 0 {
        fields.varint("surplus of the recent ones", copy.continuation_count.recent);
    }
    if copy.topic.check != 0 {
        fields.hash("topic check", copy.topic.check);
    }
    if copy.is_check_signed {
        fields.fixed("check is signed", 1, true);
    }
}

fn origin(fields: &mut Fields<'_>, OriginName { short, generation_tag }: OriginName) {
    fields.short("origin", short);
    fields.hash("life", generation_tag);
}

fn range(fields: &mut Fields<'_>, Range { first, last }: Range) {
    fields.short("first of the range", first);
    fields.short("last of the range", last);
}
