//! The messages of all protocols in one type, for `gossip decode` and for tests. A node reads only those of the
//! protocols that it has.

use crate::member::message::Record;
use crate::membership::{claim, detector, direct, join, repair, rumor};
use crate::replica::Set;
use crate::topics::query;
use crate::wire::ReadError;
use crate::wire::kind::{
    BROADCAST_KINDS, CLAIM_KINDS, DETECTOR_KINDS, DIRECT_KINDS, JOIN_KINDS, KEY_KINDS,
    MEMBER_KINDS, PADDING, QUERY_KINDS, REPAIR_KINDS, RUMOR_KINDS, SEAL_KINDS, group,
};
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
    fn read(kind: u8, body: &'a [u8]) -> Result<Self, ReadError> {
        match group(kind) {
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
            _ => Err(ReadError::Unknown),
        }
    }
}

/// Checks that all messages can be read, as a node with all protocols does.
pub(crate) fn check<A: Address>(
    bytes: &[u8],
    known: impl Fn(&Record<A, &[u8]>) -> bool,
) -> Result<u128, Reject> {
    super::route::check(bytes, known, |kind, body| Message::<A>::read(kind, body).map(drop))
}

/// Reads the messages with their kinds and bodies, up to the first malformed one, except those whose bits are set in
/// `known`.
pub(crate) fn messages<A: Address>(
    bytes: &[u8],
    known: u128,
) -> impl Iterator<Item = (u8, &[u8], Message<'_, A>)> {
    super::route::news(bytes, known).map_while(|(kind, body)| match Message::read(kind, body) {
        Ok(message) => Some((kind, body, message)),
        Err(ReadError::Unknown) => Some((kind, body, Message::Unknown)),
        Err(ReadError::Malformed) => None,
    })
}

#[cfg(test)]
mod tests;
