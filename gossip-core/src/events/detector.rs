//! Events of the failure detector.

use core::fmt::{self, Display};
use core::time::Duration;

use crate::NodeId;

/// A finding of the failure detector about this node's own connectivity.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub enum DetectorEvent {
    /// No member answers any more: this node is probably cut off. It accuses no member before
    /// [`Reconnected`](Self::Reconnected).
    Isolated,
    /// A member answered while this node was isolated.
    Reconnected,
    /// A member that this node watches answered two requests in a row but no datagrams, as behind
    /// a firewall. Reported once until it acknowledges a datagram.
    DatagramsBlocked {
        /// The member's id.
        id: NodeId,
    },
    /// The wall clock of a member differs from that of this node by more than
    /// [`KeysConfig::max_clock_drift`](crate::KeysConfig::max_clock_drift). Each side reports it once until
    /// [`ClockAgrees`](Self::ClockAgrees). Of two writes of a shared key the earlier one may win meanwhile.
    ClockDiffers {
        /// The member's id.
        id: NodeId,
        /// Milliseconds by which its clock is ahead; negative if it is behind.
        ahead: i64,
    },
    /// The wall clock of a member agrees with that of this node again.
    ClockAgrees {
        /// The member's id.
        id: NodeId,
    },
    /// Many round trips that this node measures are less than half, or more than twice, of
    /// [those between the zones](crate::Node::rtt). A tag `zone` is probably wrong: that of this node if no other one
    /// reports this. Reported once until the round trips agree again.
    ZoneDiffers {
        /// The last member with such a round trip.
        id: NodeId,
        /// The round trip to it.
        measured: Duration,
        /// The round trip to its zone.
        expected: Duration,
    },
    /// A member keeps asking for messages, and no full datagram of this node reaches it. The path MTU is probably below
    /// [`Config::datagram_budget`](crate::Config::datagram_budget), as in a misconfigured tunnel: lower that on all
    /// members. Reported once until the member acknowledges a full datagram, or nothing is sent to it for a while.
    LargeDatagramsLost {
        /// The member's id.
        id: NodeId,
    },
}

impl Display for DetectorEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Isolated => f.write_str("no member answers us"),
            Self::Reconnected => f.write_str("members answer us again"),
            Self::DatagramsBlocked { id } => {
                write!(f, "{id:.8} answers requests, but no datagrams")
            }
            Self::ClockDiffers { id, ahead } => {
                let (seconds, side) = (ahead.unsigned_abs() / 1_000, side(*ahead));
                write!(f, "the clock of {id:.8} is {seconds} s {side} ours")
            }
            Self::LargeDatagramsLost { id } => {
                write!(f, "large datagrams do not reach {id:.8}; the path MTU may be too small")
            }
            Self::ClockAgrees { id } => write!(f, "the clock of {id:.8} agrees with ours again"),
            Self::ZoneDiffers { id, measured, expected } => {
                write!(f, "round trips do not fit the zones: {measured:.1?} to {id:.8}, ")?;
                write!(f, "and {expected:.1?} to its zone; our tag `zone` may be wrong")
            }
        }
    }
}

fn side(ahead: i64) -> &'static str {
    if ahead < 0 { "behind" } else { "ahead of" }
}
