//! Encoding of direct messages and their acks.

use super::message::{Payload, Sender};
use crate::Address;
use crate::membership::context::Context;
use crate::membership::detector::message::Ack;
use crate::replica::View;
use crate::transport::draft::DirectDraft;
use crate::wire::Writer;
use crate::wire::kind::ACK;

impl DirectDraft {
    pub(crate) fn write<A: Address>(
        &self,
        cx: &Context<'_, A>,
        replica: Option<View<'_>>,
        writer: &mut Writer<'_>,
    ) {
        match *self {
            Self::Payload { target_tag, ref bytes, number } => {
                let from = Sender::Id(cx.table.local_id());
                writer.put(from.kind(), &Payload { from, target_tag, bytes, number });
            }
            Self::Ack { nonce } => {
                let digest = cx.table.records.digest();
                let appointment = Ack::NO_APPOINTMENT;
                let keys = replica.map_or(0, |view| view.digest());
                writer.put(ACK, &Ack { nonce, digest, acquainted: true, appointment, keys });
            }
        }
    }
}
