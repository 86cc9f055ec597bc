//! Encoding of the messages about the receiver's own claim.

use super::message::Standing;
use crate::Address;
use crate::member::message::{write_record, write_record_or_bare};
use crate::membership::context::Context;
use crate::membership::detector::message::Ack;
use crate::transport::draft::ClaimDraft;
use crate::wire::kind::{ACK, RANK, STANDING};
use crate::wire::{NOT_A_RUMOR, Writer};

impl ClaimDraft {
    pub(crate) fn write<A: Address>(&self, cx: &Context<'_, A>, writer: &mut Writer<'_>) {
        match *self {
            Self::Standing { of } => {
                if let Some(slot) = cx.table.get(&of) {
                    writer.put(STANDING, &Standing::of(&slot.member));
                }
            }
            Self::Death { of } => {
                if let Some(slot) = cx.table.get(&of)
                    && !write_record(writer, cx.table, slot, NOT_A_RUMOR, cx.now)
                {
                    writer.put(STANDING, &Standing::of(&slot.member));
                }
            }
            Self::Record { of } => {
                if let Some(slot) = cx.table.get(&of) {
                    write_record_or_bare(writer, cx.table, slot, NOT_A_RUMOR, cx.now);
                }
            }
            Self::Rank { reply, with_ack } => {
                // An ack without the rank would mean that this node has none.
                if writer.put(RANK, &reply) && with_ack {
                    let ack = Ack {
                        nonce: reply.echo,
                        digest: cx.table.records.digest(),
                        acquainted: false,
                        appointment: Ack::NO_APPOINTMENT,
                        keys: 0,
                    };
                    writer.put(ACK, &ack);
                }
            }
        }
    }
}
