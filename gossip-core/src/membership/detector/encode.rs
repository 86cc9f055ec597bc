//! Encoding of failure detector messages.

use super::message::{Ack, IndirectAck, Nack, Ping, PingRequest};
use crate::member::Phase;
use crate::member::message::write_record_or_bare;
use crate::membership::claim::message::Standing;
use crate::membership::context::Context;
use crate::membership::repair::message::Roots;
use crate::replica::View;
use crate::transport::draft::DetectorDraft;
use crate::wire::kind::{ACK, INDIRECT_ACK, NACK, PING, PING_REQUEST, ROOTS, STANDING};
use crate::wire::{NOT_A_RUMOR, Writer};
use crate::{Address, NodeId};

/// Bytes of a ping without a key digest.
const PING_LEN: usize = 15;

impl DetectorDraft {
    /// Writes the message. `replica` is the set of records that an attached protocol replicates.
    pub(crate) fn write<A: Address>(
        &self,
        cx: &mut Context<'_, A>,
        replica: Option<View<'_>>,
        writer: &mut Writer<'_>,
    ) {
        let digest = cx.table.records.digest();
        let keys = replica.map_or(0, |view| view.digest());
        match *self {
            Self::Ping { nonce, target_tag, attach, ring } => {
                // The receiver should know the sender before it answers.
                let ping_len = PING_LEN + if keys == 0 { 0 } else { size_of_val(&keys) };
                writer.with_reserve(ping_len, |writer| write_attached(cx, writer, attach));
                let ring = ring.unwrap_or(Ping::NO_RING);
                writer.put(PING, &Ping { nonce, target_tag, digest, ring, keys });
            }
            Self::Ack {
                nonce,
                acquainted,
                standing_of,
                with_record,
                ping_back,
                differs,
                appointment,
            } => {
                let appointment = appointment.unwrap_or(Ack::NO_APPOINTMENT);
                writer.put(ACK, &Ack { nonce, digest, acquainted, appointment, keys });
                if let Some(slot) = standing_of.and_then(|id| cx.table.get(&id)) {
                    // The standing goes first, because later messages may not fit.
                    writer.put(STANDING, &Standing::of(&slot.member));
                }
                for (view, differs) in
                    [Some(cx.table as View<'_>), replica].into_iter().zip(differs)
                {
                    if differs && let Some(view) = view {
                        writer.put(view.set().kind(ROOTS), &Roots::of(view));
                    }
                }
                if let Some((nonce, target_tag)) = ping_back {
                    writer.put(PING, &Ping { nonce, target_tag, digest, ring: Ping::BACK, keys });
                }
                if with_record {
                    write_attached(cx, writer, standing_of);
                }
            }
            Self::PingRequest { target, nonce } => {
                writer.put(PING_REQUEST, &PingRequest { nonce, target });
            }
            Self::IndirectAck { nonce } => {
                writer.put(INDIRECT_ACK, &IndirectAck { nonce });
            }
            Self::Nack { nonce } => {
                writer.put(NACK, &Nack { nonce });
            }
        }
    }
}

/// Writes the record of a member. It is a rumour only if it says that this node is leaving.
fn write_attached<A: Address>(
    cx: &mut Context<'_, A>,
    writer: &mut Writer<'_>,
    id: Option<NodeId>,
) {
    if let Some(slot) = id.and_then(|id| cx.table.get(&id)) {
        let is_own = slot.member.id == cx.table.local_id();
        let is_rumor = is_own && slot.member.claim.phase != Phase::Up;
        let round = if is_rumor { 0 } else { NOT_A_RUMOR };
        let written = write_record_or_bare(writer, cx.table, slot, round, cx.now);
        cx.stats.traffic.replies_limited += u64::from(!written && writer.is_limited());
    }
}
