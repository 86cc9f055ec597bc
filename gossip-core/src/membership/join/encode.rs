//! Encoding of joins and welcomes.

use super::Seeds;
use super::message::{Join, JoinStatus, Welcome};
use crate::member::Slot;
use crate::member::message::write_record;
use crate::membership::context::Context;
use crate::transport::draft::JoinDraft;
use crate::util::rng::Rng;
use crate::wire::keys::ClockReading;
use crate::wire::kind::{JOIN, WELCOME};
use crate::wire::{AMPLIFICATION, NOT_A_RUMOR, Writer};
use crate::{Address, NodeId};

/// Maximum number of other members in a welcome.
const INITIAL_MEMBERS: usize = 24;

/// Number of members that are drawn at once, which needs no allocation.
const SAMPLE_SIZE: usize = 8;

/// Bytes of a join message.
const JOIN_LEN: usize = 6;

impl JoinDraft {
    /// Writes the message. `receiver` is the joiner, if this node knows it.
    pub(crate) fn write<A: Address>(
        &self,
        cx: &Context<'_, A>,
        stamp: ClockReading,
        status: JoinStatus,
        seeds: &mut Seeds<A>,
        receiver: Option<NodeId>,
        writer: &mut Writer<'_>,
    ) {
        match *self {
            Self::Join { nonce } => {
                writer.with_reserve(JOIN_LEN, |writer| {
                    write_record(writer, cx.table, cx.table.local(), 0, cx.now)
                });
                writer.put(JOIN, &Join { nonce });
                // Pad the join, so that the amplification limit allows a full datagram in reply.
                writer.pad(cx.config.datagram_budget / AMPLIFICATION + 1);
            }
            Self::Welcome { nonce, admitted } => {
                let id = cx.table.local_id();
                let (stamp, status) = if admitted { (stamp, status) } else { Default::default() };
                writer.put(WELCOME, &Welcome { nonce, id, admitted, stamp, status });
                if admitted {
                    write_initial_members(cx, &mut seeds.rng, receiver, writer);
                }
            }
        }
    }
}

/// Writes this node's record and a random sample of the member list.
fn write_initial_members<A: Address>(
    cx: &Context<'_, A>,
    rng: &mut Rng,
    receiver: Option<NodeId>,
    writer: &mut Writer<'_>,
) {
    write_record(writer, cx.table, cx.table.local(), NOT_A_RUMOR, cx.now);
    for _ in 0..INITIAL_MEMBERS.div_ceil(SAMPLE_SIZE) {
        let is_other = |slot: &Slot<A>| Some(slot.member.id) != receiver;
        for id in cx.table.sample(rng, SAMPLE_SIZE, is_other) {
            if let Some(slot) = cx.table.get(&id) {
                write_record(writer, cx.table, slot, NOT_A_RUMOR, cx.now);
            }
        }
    }
}
