//! Encoding of the messages that tell a member how this node sees it.

use super::message::Standing;
use crate::Address;
use crate::member::message::{write_record, write_record_or_bare};
use crate::membership::context::Context;
use crate::transport::draft::ClaimDraft;
use crate::wire::kind::STANDING;
use crate::wire::{NOT_A_RUMOR, Writer};

impl ClaimDraft {
    pub(crate) fn write<A: Address>(&self, cx: &Context<'_, A>, writer: &mut Writer<'_>) {
        let (Self::Standing { of } | Self::Death { of } | Self::Record { of }) = self;
        let Some(slot) = cx.table.get(of) else { return };
        match self {
            Self::Standing { .. } => {
                writer.put(STANDING, &Standing::of(&slot.member));
            }
            Self::Death { .. } => {
                if !write_record(writer, cx.table, slot, NOT_A_RUMOR, cx.now) {
                    writer.put(STANDING, &Standing::of(&slot.member));
                }
            }
            Self::Record { .. } => {
                write_record_or_bare(writer, cx.table, slot, NOT_A_RUMOR, cx.now);
            }
        }
    }
}
