//! All messages, and the reading of a datagram's or frame's content.

use crate::member::message::Record;
use crate::membership::{claim, detector, direct, join, repair, rumor};
use crate::replica::Set;
use crate::topics::query;
use crate::wire::kind::{
    BROADCAST_KINDS, CLAIM_KINDS, DETECTOR_KINDS, DIRECT_KINDS, JOIN_KINDS, KEY_KINDS,
    MEMBER_KINDS, PADDING, QUERY_KINDS, RECORD, REPAIR_KINDS, RUMOR_KINDS, SEAL_KINDS, group,
};
use crate::wire::{Unread, frames};
use crate::{Address, Reject, member, seal};

/// A message of any module.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Message<'a, A> {
    Padding,
    Detector(detector::message::Message),
    Member(member::message::Message<'a, A>),
    Rumor(rumor::message::Message<'a>),
    Repair(Set, repair::message::Message<'a>),
    Join(join::message::Message),
    Direct(direct::message::Message<'a>),
    Claim(claim::message::Message),
    Store(crate::keys::message::Message<'a>),
    Broadcast(crate::journal::message::Message<'a>),
    Query(query::message::Message<'a>),
    Seal(seal::message::Message),
    /// A message of a kind that this version skips.
    Unknown,
}

impl<'a, A: Address> Message<'a, A> {
    /// Reads one body. Bytes behind the known fields belong to a later version.
    fn read(kind: u8, body: &'a [u8]) -> Result<Self, Reject> {
        let read = match group(kind) {
            DETECTOR_KINDS => detector::message::Message::read(kind, body).map(Self::Detector),
            MEMBER_KINDS => member::message::Message::read(kind, body).map(Self::Member),
            RUMOR_KINDS => rumor::message::Message::read(kind, body).map(Self::Rumor),
            REPAIR_KINDS => repair::message::Message::read(kind, body)
                .map(|(set, message)| Self::Repair(set, message)),
            JOIN_KINDS => join::message::Message::read(kind, body).map(Self::Join),
            DIRECT_KINDS => direct::message::Message::read(kind, body).map(Self::Direct),
            CLAIM_KINDS => claim::message::Message::read(kind, body).map(Self::Claim),
            KEY_KINDS => crate::keys::message::Message::read(kind, body).map(Self::Store),
            BROADCAST_KINDS => {
                crate::journal::message::Message::read(kind, body).map(Self::Broadcast)
            }
            QUERY_KINDS => query::message::Message::read(kind, body).map(Self::Query),
            SEAL_KINDS => seal::message::Message::read(kind, body).map(Self::Seal),
            _ if kind == PADDING => Ok(Self::Padding),
            _ => Err(Unread::Unknown),
        };
        match read {
            Ok(message) => Ok(message),
            Err(Unread::Unknown) => Ok(Self::Unknown),
            Err(Unread::Malformed) => Err(Reject::Malformed { kind }),
        }
    }

    /// Returns whether a message counts only for the life of the node for which its datagram was sealed. One that
    /// was recorded must not arrive twice, nor bring back a key that was removed.
    pub(crate) fn is_for_one_life(&self) -> bool {
        matches!(
            self,
            Self::Direct(_) | Self::Store(_) | Self::Broadcast(_) | Self::Query(_) | Self::Seal(_)
        )
    }

    /// Returns whether a message of a few bytes brings an answer of its own, which may fill a datagram or more.
    pub(crate) fn is_question(&self) -> bool {
        use crate::journal::message::Message as Broadcast;
        use crate::keys::message::Message as Store;
        use detector::message::Message as Detector;
        use join::message::Message as Join;
        use query::message::Message as Query;
        matches!(
            self,
            Self::Detector(Detector::Ping(_) | Detector::PingRequest(_))
                | Self::Join(Join::Join(_))
                | Self::Store(Store::History(_) | Store::Clock(_) | Store::PieceWant(_))
                | Self::Broadcast(Broadcast::StabilityCheck(_))
                | Self::Query(Query::Question(_))
        )
    }
}

/// Checks that all messages can be read. Returns one bit for each of the first 128 messages: set
/// if it is a record that `known` accepts.
pub(crate) fn check<A: Address>(
    bytes: &[u8],
    known: impl Fn(&Record<A, &[u8]>) -> bool,
) -> Result<u128, Reject> {
    let mut bits = 0;
    for (index, frame) in (0..).zip(frames(bytes)) {
        let (kind, body) = frame?;
        // Most messages are records, and most records are known.
        if kind == RECORD {
            let record = Record::read(body).ok_or(Reject::Malformed { kind })?;
            bits |= u128::from(known(&record)).checked_shl(index).unwrap_or(0);
        } else {
            Message::<A>::read(kind, body)?;
        }
    }
    Ok(bits)
}

/// Reads the messages with their kinds and bodies, up to the first malformed one, except those whose bits
/// are set in `known`.
pub(crate) fn messages<A: Address>(
    bytes: &[u8],
    known: u128,
) -> impl Iterator<Item = (u8, &[u8], Message<'_, A>)> {
    let is_news = move |index| known.checked_shr(index).unwrap_or(0) & 1 == 0;
    let frames = (0..).zip(frames(bytes)).filter(move |(index, _)| is_news(*index));
    frames.map_while(|(_, frame)| {
        let (kind, body) = frame.ok()?;
        Some((kind, body, Message::read(kind, body).ok()?))
    })
}

#[cfg(test)]
mod tests;
