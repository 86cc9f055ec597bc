//! Payloads to send, and their acks.

use alloc::vec::Vec;

use super::message::{PAYLOAD, Payload};
use crate::Address;
use crate::membership::context::Context;
use crate::membership::detector::message::{ACK, Ack};
use crate::wire::Writer;

/// A message between applications, not yet written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Draft {
    Payload {
        target_tag: u32,
        bytes: Vec<u8>,
        number: u16,
    },
    /// The ack to a payload.
    Taken {
        nonce: u32,
    },
}

impl Draft {
    pub(crate) fn write<A: Address>(&self, cx: &Context<'_, A>, writer: &mut Writer<'_>) {
        match self {
            Self::Payload { target_tag, bytes, number } => {
                let (from, target_tag, number) = (cx.table.local().member.id, *target_tag, *number);
                writer.put(PAYLOAD, &Payload { from, target_tag, bytes, number });
            }
            &Self::Taken { nonce } => {
                let digest = cx.table.records.digest();
                let (appointment, keys) = (Ack::NO_APPOINTMENT, cx.store.records.digest());
                writer.put(ACK, &Ack { nonce, digest, acquainted: true, appointment, keys });
            }
        }
    }
}
