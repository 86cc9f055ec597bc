//! The events of a swarm member.

use alloc::vec::Vec;
use core::fmt::{self, Debug, Display};

use super::subtree::Name;
use super::token::AddressHash;
use crate::NodeId;
use crate::journal::kept::KEPT_OVERHEAD;
use crate::util::event_queue::Queued;
use crate::util::text::{Bytes, Count};

/// An event returned by [`Swarm::poll_event`](super::Swarm::poll_event).
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub enum Event<A> {
    /// A message was published, possibly by this member. Each message is delivered at most once.
    Message(Message),
    /// This member missed messages from a publisher, and no peer could retransmit them in time.
    ///
    /// The gap is reported before the later messages that were waiting for them.
    ///
    /// A gap from 0 to 0 with this member's own id means that the swarm has forgotten some
    /// [publishers](crate::BroadcastConfig::max_origins), so earlier messages from any publisher may be missing.
    Gap {
        /// The publisher of the missing messages.
        origin: NodeId,
        /// The publisher's [generation](Message::life).
        life: u32,
        /// The first missing sequence number.
        first: u64,
        /// The last missing sequence number.
        last: u64,
    },
    /// A message is waiting for [validation](super::Swarm::judge), because [`Config::judge`](super::Config::judge) is
    /// set.
    ///
    /// Pending messages are reported as they arrive. An accepted message is reported again, in order, as
    /// [`Message`](Self::Message).
    Pending {
        /// The ticket to pass to [`Swarm::judge`](super::Swarm::judge).
        #[cfg_attr(feature = "serde", serde(skip))]
        ticket: Ticket,
        /// The message to validate.
        message: Message,
    },
    /// This member's peers changed. Peers come and go even while the swarm's membership is stable.
    Contact(ContactEvent<A>),
    /// This member can publish again, after it was busy or had no peers.
    Ready,
    /// This member lost its last peer. It keeps retrying its seeds and its lost peers.
    Isolated,
    /// This member has a peer again.
    Reconnected,
    /// This member has left the swarm and stopped.
    Left,
    /// Events were dropped because the event queue was full.
    Lagged {
        /// The number of dropped events.
        lost: u64,
    },
}

/// A message that was published to the swarm.
#[derive(Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct Message {
    /// The publisher. It is authenticated only in signed mode.
    pub origin: NodeId,
    /// The publisher's generation, a random number that it picks at every start.
    ///
    /// Messages from before a restart may arrive after messages from the new generation.
    pub life: u32,
    /// The sequence number within that generation, starting at 1.
    pub sequence: u64,
    /// The number of hops from the publisher, or 0 for this member's own messages.
    pub hops: u8,
    /// The payload.
    pub payload: Vec<u8>,
}

/// A handle that identifies a pending message and the peer that sent it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Ticket {
    pub(super) origin: Name,
    pub(super) base: u64,
    pub(super) from: Name,
    /// The sender's address, unless the sender was no longer a peer.
    pub(super) source: Option<AddressHash>,
    /// A keyed hash of the payload. An evicted message may arrive again with a different payload.
    pub(super) digest: u64,
}

/// A change in a member's peers.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub enum ContactEvent<A> {
    /// A member became a peer.
    Up {
        /// The peer's address.
        address: A,
    },
    /// A member is no longer a peer.
    Down {
        /// The former peer's address.
        address: A,
        /// The reason for the disconnection.
        why: Parting,
    },
    /// A peer keeps requesting messages, but no full-size datagram reaches it.
    ///
    /// The path MTU is probably below [`Config::datagram_budget`](super::Config::datagram_budget), so lower that
    /// setting on all members. The event is not repeated until the peer has acknowledged a full-size datagram, or
    /// nothing has been sent to it for a while.
    LargeDatagramsLost {
        /// The peer's address.
        address: A,
    },
    /// This member is a [leaf](super::Swarm::is_leaf) without a hub, and a member that it contacted has reached its
    /// [limit of leaves](super::Config::max_leaves).
    ///
    /// The leaf tries other members, and retries this one later.
    Full {
        /// The address of the full member.
        address: A,
    },
}

/// The reason why a peer was disconnected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
#[doc(alias = "DisconnectReason")]
pub enum Parting {
    /// The peer stopped responding.
    Silent,
    /// The peer left, or a different member now responds at its address.
    Left,
    /// One side has enough other peers, or the peer has banned this member.
    Spare,
    /// The peer sent three rejected or forged messages, and is banned for ten minutes.
    Banned,
    /// The peer changed its address. The next event reports it as a peer at the new address.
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

/// Formats the event as one human-readable line, with at most 64 bytes of any payload.
impl<A: Debug> Display for Event<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Message(message) => Display::fmt(message, f),
            Self::Gap { last: 0, .. } => {
                f.write_str("messages from forgotten publishers may be missing")
            }
            Self::Gap { origin, first, last, .. } if first == last => {
                write!(f, "message {first} from {origin:.8} is missing")
            }
            Self::Gap { origin, first, last, .. } => {
                write!(f, "messages {first} to {last} from {origin:.8} are missing")
            }
            Self::Pending { message, .. } => write!(f, "{message} (awaiting validation)"),
            Self::Contact(ContactEvent::Up { address }) => write!(f, "peer {address:?} connected"),
            Self::Contact(ContactEvent::Down { address, why }) => {
                write!(f, "peer {address:?} disconnected: {why}")
            }
            Self::Contact(ContactEvent::LargeDatagramsLost { address }) => {
                write!(f, "large datagrams do not reach {address:?}; the path MTU may be too small")
            }
            Self::Contact(ContactEvent::Full { address }) => {
                write!(f, "{address:?} cannot serve more members behind symmetric NAT")
            }
            Self::Ready => f.write_str("this member is ready to publish"),
            Self::Isolated => f.write_str("this member has lost its last peer"),
            Self::Reconnected => f.write_str("this member has a peer again"),
            Self::Left => f.write_str("this member has left"),
            Self::Lagged { lost } => write!(f, "{} lost", Count(*lost, "event")),
        }
    }
}

impl Display for Parting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Silent => "it stopped responding",
            Self::Left => "it has left or restarted",
            Self::Spare => "one side has enough other peers, or has banned the other",
            Self::Banned => "it sent invalid messages",
            Self::Moved => "it has a new address",
        })
    }
}

impl Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.8} publishes {}", self.origin, Bytes(&self.payload))
    }
}

/// Formats all fields, with at most 64 bytes of the payload.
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
