//! Failure detector events.

use core::fmt::{self, Display};
use core::time::Duration;

use crate::NodeId;

/// A change in this node's connectivity, or a network or clock problem that it has detected.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub enum DetectorEvent {
    /// No member is responding, so this node is probably cut off from the network.
    ///
    /// It suspects no further members until [`Reconnected`](Self::Reconnected). See
    /// [`Node::is_isolated`](crate::Node::is_isolated).
    Isolated,
    /// A member responded, so this node is no longer isolated.
    Reconnected,
    /// A member that this node monitors responded to two consecutive probes over a stream, but not to datagrams. A
    /// firewall is probably blocking UDP.
    ///
    /// The event is not repeated until the member has acknowledged a datagram.
    DatagramsBlocked {
        /// The member's id.
        id: NodeId,
    },
    /// A member's wall clock differs from this node's by more than
    /// [`KeysConfig::max_clock_drift`](crate::KeysConfig::max_clock_drift).
    ///
    /// While the clocks are skewed, an earlier write to a shared key may override a later one. Both nodes report the
    /// event once, followed by [`ClockAgrees`](Self::ClockAgrees) when the skew is gone.
    ClockDiffers {
        /// The member's id.
        id: NodeId,
        /// How far the member's clock is ahead, in milliseconds. The value is negative if it is behind.
        ahead: i64,
    },
    /// A member's wall clock is back in sync with this node's.
    ClockAgrees {
        /// The member's id.
        id: NodeId,
    },
    /// Many of the RTTs that this node measures are less than half or more than twice the [RTT between the
    /// zones](crate::Node::rtt), so a `zone` tag is probably wrong.
    ///
    /// If no other node reports this, check this node's own tag. If the other members of a region report it, check the
    /// tag of the member that measures the RTTs for that region. The event is not repeated until the RTTs have matched
    /// again.
    ZoneDiffers {
        /// The most recent member with an unexpected RTT.
        id: NodeId,
        /// The RTT measured to that member.
        measured: Duration,
        /// The RTT to that member's zone.
        expected: Duration,
    },
    /// A member keeps requesting retransmissions, and no full-size datagram from this node reaches it.
    ///
    /// The path MTU is probably below [`Config::datagram_budget`](crate::Config::datagram_budget), for example because
    /// of a misconfigured tunnel. Lower that setting on all members. The event is not repeated until the member has
    /// acknowledged a full-size datagram, or the path has been idle for a while.
    LargeDatagramsLost {
        /// The member's id.
        id: NodeId,
    },
}

impl Display for DetectorEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Isolated => f.write_str("this node is isolated: no member is responding"),
            Self::Reconnected => f.write_str("this node is no longer isolated"),
            Self::DatagramsBlocked { id } => {
                write!(f, "{id:.8} responds over TCP or another stream, but not to datagrams")
            }
            Self::ClockDiffers { id, ahead } => {
                let seconds = ahead.unsigned_abs() / 1_000;
                let side = if *ahead < 0 { "behind" } else { "ahead of" };
                write!(f, "the clock of {id:.8} is {seconds} s {side} the local clock")
            }
            Self::LargeDatagramsLost { id } => {
                write!(f, "large datagrams do not reach {id:.8}; the path MTU may be too small")
            }
            Self::ClockAgrees { id } => write!(f, "the clock of {id:.8} is back in sync"),
            Self::ZoneDiffers { id, measured, expected } => {
                write!(f, "the RTT of {measured:.1?} to {id:.8} does not match the zone tags ")?;
                write!(f, "(expected {expected:.1?}); the local `zone` tag may be wrong")
            }
        }
    }
}
