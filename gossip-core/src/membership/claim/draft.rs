//! The messages by which a member hears what this node believes of it.

use super::message::{STANDING, Standing};
use crate::member::message::{write_record, write_record_or_bare};
use crate::membership::context::Context;
use crate::wire::{NOT_A_RUMOR, Writer};
use crate::{Address, NodeId};

/// A message to a member about its own claim, not yet written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Draft {
    /// The member's standing, which always fits.
    Standing { of: NodeId },
    /// The member's record, without metadata if there is too little room.
    Record { of: NodeId },
    /// The record of a member that is dead in its present incarnation, or its standing if the accusation does not fit.
    Death { of: NodeId },
}

impl Draft {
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
        }
    }
}
