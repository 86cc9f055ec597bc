//! Routing of messages to protocols, and the properties of a message that follow from its kind.

use super::attached::ProtocolId;
use crate::member::message::Record;
use crate::replica::Set;
use crate::transport::draft::{Draft, RepairDraft};
use crate::wire::kind::{
    BROADCAST_KINDS, CLOCK, DIRECT_KINDS, HISTORY, IMPORT, JOIN, KEY_KINDS, OF_KEYS, PIECE_WANT,
    PING, PING_REQUEST, QUERY_KINDS, QUESTION, RECORD, REPAIR_KINDS, RUMOR_KINDS, SEAL_KINDS,
    STABILITY_CHECK, group,
};
use crate::wire::{ReadError, frames};
use crate::{Address, Reject};

/// Returns the protocol that reads a kind, or `None` for the membership.
pub(super) fn reader(kind: u8) -> Option<ProtocolId> {
    match group(kind) {
        RUMOR_KINDS | REPAIR_KINDS if kind & OF_KEYS != 0 => Some(ProtocolId::Keys),
        KEY_KINDS => Some(ProtocolId::Keys),
        BROADCAST_KINDS | QUERY_KINDS => Some(ProtocolId::Topics),
        SEAL_KINDS => Some(ProtocolId::Seal),
        _ => None,
    }
}

/// Returns the protocol that writes a draft, or `None` for the membership.
pub(super) fn writer(draft: &Draft) -> Option<ProtocolId> {
    match draft {
        Draft::Rumor(draft) if draft.set() == Set::Keys => Some(ProtocolId::Keys),
        Draft::Repair(RepairDraft { set: Set::Keys, .. }) | Draft::Keys(_) => {
            Some(ProtocolId::Keys)
        }
        Draft::Broadcast(_) | Draft::Query(_) => Some(ProtocolId::Topics),
        Draft::Reliable(_) => Some(ProtocolId::Outgoing),
        _ => None,
    }
}

/// Returns whether a message is valid only for the generation of this node that its datagram was encrypted for. A
/// replay must not deliver it twice or restore a removed key.
pub(super) fn is_for_one_generation(kind: u8) -> bool {
    matches!(group(kind), DIRECT_KINDS | KEY_KINDS | BROADCAST_KINDS | QUERY_KINDS | SEAL_KINDS)
}

/// Returns whether a small message triggers its own response, which may fill a datagram or more.
pub(super) fn is_question(kind: u8) -> bool {
    matches!(
        kind,
        PING | PING_REQUEST
            | JOIN
            | HISTORY
            | CLOCK
            | PIECE_WANT
            | IMPORT
            | STABILITY_CHECK
            | QUESTION
    )
}

/// Checks that `read` finds no message malformed. Returns one bit for each of the first 128 messages: set if it is a
/// record that `known` accepts.
pub(super) fn check<A: Address>(
    bytes: &[u8],
    known: impl Fn(&Record<A, &[u8]>) -> bool,
    read: impl Fn(u8, &[u8]) -> Result<(), ReadError>,
) -> Result<u128, Reject> {
    let mut bits = 0;
    for (index, frame) in (0..).zip(frames(bytes)) {
        let (kind, body) = frame?;
        // Most messages are records, and most records are known.
        if kind == RECORD {
            let record = Record::read(body).ok_or(Reject::Malformed { kind })?;
            bits |= u128::from(known(&record)).checked_shl(index).unwrap_or(0);
        } else if matches!(read(kind, body), Err(ReadError::Malformed)) {
            return Err(Reject::Malformed { kind });
        }
    }
    Ok(bits)
}

/// Iterates over the kinds and bodies of the messages, except those whose bits are set in `known`.
pub(super) fn news(bytes: &[u8], known: u128) -> impl Iterator<Item = (u8, &[u8])> {
    let is_news = move |index| known.checked_shr(index).unwrap_or(0) & 1 == 0;
    let frames = (0..).zip(frames(bytes)).filter(move |(index, _)| is_news(*index));
    frames.map_while(|(_, frame)| frame.ok())
}
