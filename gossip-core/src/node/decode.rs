//! A single type for the messages of all protocols, used by `gossip decode` and by tests. A node decodes only the
//! messages of its attached protocols.

use crate::journal::message::BroadcastMessage;
use crate::keys::message::KeysMessage;
use crate::member::message::{MemberMessage, Record};
use crate::membership::claim::message::ClaimMessage;
use crate::membership::detector::message::DetectorMessage;
use crate::membership::direct::message::Payload;
use crate::membership::join::message::JoinMessage;
use crate::membership::repair::message::RepairMessage;
use crate::membership::rumor::message::RumorMessage;
use crate::replica::Set;
use crate::seal::message::KeyShare;
use crate::topics::query::message::QueryMessage;
use crate::wire::ReadError;
use crate::wire::kind::{
    BROADCAST_KINDS, CLAIM_KINDS, DETECTOR_KINDS, DIRECT_KINDS, JOIN_KINDS, KEY_KINDS,
    MEMBER_KINDS, PADDING, QUERY_KINDS, REPAIR_KINDS, RUMOR_KINDS, SEAL_KINDS, group,
};
use crate::{Address, Reject};

/// A message of any module.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Message<'a, A> {
    Padding,
    Detector(DetectorMessage),
    Member(MemberMessage<'a, A>),
    Rumor(RumorMessage<'a>),
    Repair(Set, RepairMessage<'a>),
    Join(JoinMessage),
    Direct(Payload<'a>),
    Claim(ClaimMessage),
    Store(KeysMessage<'a>),
    Broadcast(BroadcastMessage<'a>),
    Query(QueryMessage<'a>),
    Seal(KeyShare),
    /// A message of a kind that this version skips.
    Unknown,
}

impl<'a, A: Address> Message<'a, A> {
    /// Decodes one message body. Trailing bytes belong to a later version and are ignored.
    fn read(kind: u8, body: &'a [u8]) -> Result<Self, ReadError> {
        match group(kind) {
            DETECTOR_KINDS => DetectorMessage::read(kind, body).map(Self::Detector),
            MEMBER_KINDS => MemberMessage::read(kind, body).map(Self::Member),
            RUMOR_KINDS => RumorMessage::read(kind, body).map(Self::Rumor),
            REPAIR_KINDS => {
                RepairMessage::read(kind, body).map(|(set, message)| Self::Repair(set, message))
            }
            JOIN_KINDS => JoinMessage::read(kind, body).map(Self::Join),
            DIRECT_KINDS => Payload::read(kind, body).map(Self::Direct),
            CLAIM_KINDS => ClaimMessage::read(kind, body).map(Self::Claim),
            KEY_KINDS => KeysMessage::read(kind, body).map(Self::Store),
            BROADCAST_KINDS => BroadcastMessage::read(kind, body).map(Self::Broadcast),
            QUERY_KINDS => QueryMessage::read(kind, body).map(Self::Query),
            SEAL_KINDS => KeyShare::read(kind, body).map(Self::Seal),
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
