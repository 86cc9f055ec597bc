//! Message and field names of swarms.

use alloc::vec::Vec;
use core::net::SocketAddr;

use super::broadcast::{asks, copy, credentials, have, heads};
use super::fields::Fields;
use crate::journal::message::OriginName;
use crate::swarm::wire;
use crate::swarm::wire::{
    Ack, AckFeedback, CopyAck, CopyMessage, Help, Message, NatInfo, PeerInfo, Ping,
};

pub(super) fn name(kind: u8) -> Option<&'static str> {
    Some(match kind {
        wire::PING => "swarm ping",
        wire::ACK => "swarm ack",
        wire::BYE => "swarm bye",
        wire::REFERRAL => "swarm referral",
        wire::PUNCH_REQUEST => "swarm punch request",
        wire::PUNCH => "swarm punch",
        wire::COPY => "swarm copy",
        wire::COPY_ACK => "swarm receipt",
        wire::HAVE => "swarm have",
        wire::ASK => "swarm ask",
        wire::HELP => "swarm help",
        wire::HEADS => "swarm heads",
        _ => return None,
    })
}

pub(super) fn describe(fields: &mut Fields<'_>, message: Message<'_, SocketAddr>) {
    match message {
        Message::Ping(it, nat) => {
            ping(fields, it);
            nat_info(fields, nat);
        }
        Message::Ack(it, nat) => {
            ack(fields, it);
            nat_info(fields, nat);
        }
        Message::Bye { has_left } => fields.flag("left", has_left),
        Message::Referral(PeerInfo { name, address })
        | Message::Punch(PeerInfo { name, address }) => {
            member(fields, "member", name);
            fields.address(address, false);
        }
        Message::PunchRequest { from, to } => {
            member(fields, "sender", from);
            member(fields, "target", to);
        }
        Message::Copy(it) => copy_message(fields, it),
        Message::CopyAck(CopyAck { echo, level, origin: name, sequence, feedback }) => {
            token(fields, "echo", echo.0);
            fields.fixed("level", 1, level);
            origin(fields, name);
            fields.varint("sequence number", sequence);
            ack_feedback(fields, feedback);
        }
        Message::Have { level, have: it } => {
            fields.fixed("level", 1, level);
            have(fields, it, origin);
        }
        Message::Ask(it) => asks(fields, it, origin),
        Message::Heads(it) => heads(fields, it, origin),
        Message::Help(Help { subtree, origin: name, sequence }) => {
            fields.fixed("subtree", 1, subtree);
            origin(fields, name);
            fields.varint("sequence number", sequence);
        }
    }
}

fn ping(fields: &mut Fields<'_>, Ping { from, token: own, interest, is_walk, filled }: Ping) {
    member(fields, "sender", from);
    token(fields, "token", own.0);
    fields.variant("interest", interest);
    fields.flag("walk", is_walk);
    let filled: Vec<_> = (0..u64::BITS).filter(|subtree| filled >> subtree & 1 == 1).collect();
    fields.varint("filled subtrees", format_args!("{filled:?}"));
}

fn ack(fields: &mut Fields<'_>, Ack { from, echo, interest, is_walk, token: own }: Ack) {
    member(fields, "sender", from);
    token(fields, "echo", echo.0);
    fields.variant("interest", interest);
    fields.flag("walk", is_walk);
    fields.flag("asks for an ack", own.is_some());
    if let Some(own) = own {
        token(fields, "token", own.0);
    }
}

fn nat_info(
    fields: &mut Fields<'_>,
    NatInfo { is_leaf, is_hub, is_peer, observed, cookie }: NatInfo,
) {
    fields.fixed("flags", 1, format_args!("leaf: {is_leaf}, hub: {is_hub}, peer: {is_peer}"));
    fields.fixed("fingerprint of the receiver's address", 2, format_args!("{:04x}", observed.0));
    fields.fixed("migration cookie", 4, format_args!("{:08x}", u32::from_le_bytes(cookie)));
}

fn copy_message(fields: &mut Fields<'_>, message: CopyMessage<'_>) {
    let CopyMessage { token: own, level, author, copy: it, signature: _ } = message;
    token(fields, "token", own.0);
    fields.fixed("level", 1, level);
    fields.id("id of the origin", &author.id);
    credentials(fields, author);
    copy(fields, it, origin);
}

fn token(fields: &mut Fields<'_>, name: &'static str, token: u64) {
    fields.fixed(name, 8, format_args!("{token:016x}"));
}

/// Takes a name, which is shown as its position.
fn member(
    fields: &mut Fields<'_>,
    role: &'static str,
    OriginName { short, generation_tag }: OriginName,
) {
    fields.fixed(role, 8, format_args!("{:08x}{generation_tag:08x}", short.0));
}

fn origin(fields: &mut Fields<'_>, name: OriginName) {
    member(fields, "origin", name);
}

fn ack_feedback(
    fields: &mut Fields<'_>,
    AckFeedback { cannot_forward, load, earlier }: AckFeedback,
) {
    if !fields.rest().is_empty() {
        fields.fixed("no contact within the duty", 1, cannot_forward);
    }
    if !fields.rest().is_empty() {
        fields.fixed("load", 1, load.0);
    }
    for distance in earlier {
        if let Ok((_, rest)) = postcard::take_from_bytes::<i16>(fields.rest()) {
            fields.fixed("distance to an earlier ack", fields.rest().len() - rest.len(), distance);
        }
    }
}
