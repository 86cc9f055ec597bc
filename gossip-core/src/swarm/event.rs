//! What a member of a swarm reports.

use alloc::vec::Vec;
use core::fmt::{self, Debug, Display};

use super::subtree::Name;
use super::token::AddressHash;
use crate::NodeId;
use crate::journal::kept::KEPT_OVERHEAD;
use crate::util::event_queue::Queued;
use crate::util::text::{Bytes, Count};

/// Something that happened, reported by [`Swarm::poll_event`](super::Swarm::poll_event).
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub enum Event<A> {
    /// A member published a message, this one included. Each is reported at most once.
    Message(Message),
    /// This member missed messages of an origin, and no peer could bring them in time. Reported before the later
    /// messages that waited for them.
    ///
    /// A gap from 0 to 0 with this member's id says that the swarm has forgotten
    /// [publishers](crate::BroadcastConfig::max_origins), so earlier messages of any origin may be missing.
    Gap {
        /// The member that published what is missing.
        origin: NodeId,
        /// Its [generation](Message::life).
        life: u32,
        /// The first sequence number that is missing.
        first: u64,
        /// The last sequence number that is missing.
        last: u64,
    },
    /// A message waits for [validation](super::Swarm::judge), because [`Config::judge`](super::Config::judge) is set.
    /// These come as they arrive. An accepted one comes again as [`Message`](Self::Message), in its order.
    Pending {
        /// What the verdict refers to.
        #[cfg_attr(feature = "serde", serde(skip))]
        ticket: Ticket,
        /// The message.
        message: Message,
    },
    /// A change of the peers. It says little about who is in the swarm.
    Contact(ContactEvent<A>),
    /// This member can publish, after it was busy or had no peer.
    Ready,
    /// This member has lost its last peer. It goes on to ask its seeds and the peers that it lost.
    Isolated,
    /// This member has a peer again.
    Reconnected,
    /// This member has left, and stopped.
    Left,
    /// The queue of events was full, so the member dropped some.
    Lagged {
        /// Number of events dropped.
        lost: u64,
    },
}

/// A message to all members.
#[derive(Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct Message {
    /// The member that published it. Only signatures authenticate it.
    pub origin: NodeId,
    /// The generation of the origin: a random number that it picks at each start.
    pub life: u32,
    /// The number of the message in that generation, from 1 on.
    pub sequence: u64,
    /// The number of hops from the origin to this member, 0 for own messages.
    pub hops: u8,
    /// The payload.
    pub payload: Vec<u8>,
}

/// Names a pending message, and the peer that brought it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Ticket {
    pub(super) origin: Name,
    pub(super) base: u64,
    pub(super) from: Name,
    /// Where it came from, unless that peer was gone by then.
    pub(super) source: Option<AddressHash>,
    /// A keyed hash of the payload. An evicted message may arrive again with a different payload.
    pub(super) digest: u64,
}

/// A change of the peers.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub enum ContactEvent<A> {
    /// A member has become a peer.
    Up {
        /// Where its datagrams come from.
        address: A,
    },
    /// A member is no longer a peer.
    Down {
        /// Where its datagrams came from.
        address: A,
        /// The reason.
        why: Parting,
    },
    /// A peer keeps asking for messages, and no full datagram reaches it. The path MTU is probably below
    /// [`Config::datagram_budget`](super::Config::datagram_budget): lower that on all members. Reported once until the
    /// peer acknowledges a full datagram, or nothing is sent to it for a while.
    LargeDatagramsLost {
        /// Where its datagrams come from.
        address: A,
    },
    /// This member is a [leaf](super::Swarm::is_leaf) without a hub, and a member that it reaches has no
    /// [room](super::Config::max_leaves) for it. It tries others, and this one again later.
    Full {
        /// Where that member is.
        address: A,
    },
}

/// The reason why a member is no longer a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub enum Parting {
    /// It does not answer.
    Silent,
    /// It said goodbye, or another member answers at its address.
    Left,
    /// One of the two has enough other peers, or the peer has banned this member.
    Spare,
    /// It brought three messages that were rejected or forged, and is refused for ten minutes.
    Banned,
    /// It has changed its address, at which the next event reports it as a peer again.
    Moved,
}

impl<A> Queued for Event<A> {
    const MIN_BROADCAST: usize = KEPT_OVERHEAD;

    fn lagged(lost: u64) -> Self {
        Self::Lagged { lost }
    }

    fn is_broadcast(&self) -> bool {
        self.payload_len().is_some()
    }

    fn payload_len(&self) -> Option<usize> {
        match self {
            Self::Message(message) | Self::Pending { message, .. } => Some(message.payload.len()),
            _ => None,
        }
    }
}

/// Writes one line in plain words, with at most 64 bytes of a payload.
impl<A: Debug> Display for Event<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Message(message) => Display::fmt(message, f),
            Self::Gap { last: 0, .. } => {
                f.write_str("messages of forgotten publishers may be missing")
            }
            Self::Gap { origin, first, last, .. } if first == last => {
                write!(f, "message {first} of {origin:.8} is missing")
            }
            Self::Gap { origin, first, last, .. } => {
                write!(f, "messages {first} to {last} of {origin:.8} are missing")
            }
            Self::Pending { message, .. } => write!(f, "{message}, which waits for a verdict"),
            Self::Contact(ContactEvent::Up { address }) => write!(f, "{address:?} is a contact"),
            Self::Contact(ContactEvent::Down { address, why }) => {
                write!(f, "{address:?} is no contact any more: {why}")
            }
            Self::Contact(ContactEvent::LargeDatagramsLost { address }) => {
                write!(f, "large datagrams do not reach {address:?}; the path MTU may be too small")
            }
            Self::Contact(ContactEvent::Full { address }) => {
                write!(f, "{address:?} has no room for more members behind symmetric NAT")
            }
            Self::Ready => f.write_str("we can publish"),
            Self::Isolated => f.write_str("we have lost the last contact"),
            Self::Reconnected => f.write_str("we have a contact again"),
            Self::Left => f.write_str("we have left"),
            Self::Lagged { lost } => write!(f, "{} lost", Count(*lost, "event")),
        }
    }
}

impl Display for Parting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Silent => "it does not answer",
            Self::Left => "it has left or restarted",
            Self::Spare => "one of us has enough others, or refuses the other",
            Self::Banned => "it brought bad messages",
            Self::Moved => "it has a new address",
        })
    }
}

impl Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.8} publishes {}", self.origin, Bytes(&self.payload))
    }
}

/// Writes all fields, with at most 64 bytes of the payload.
impl Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Message")
            .field("origin", &self.origin)
            .field("life", &self.life)
            .field("sequence", &self.sequence)
            .field("hops", &self.hops)
            .field("payload", &Bytes(&self.payload))
            .finish()
    }
}
