//! The evidence for a suspicion or a death.

use alloc::vec::Vec;
use core::fmt::{self, Display};
use core::time::Duration;

use crate::util::text::Count;
use crate::{Instant, NodeId};

/// This node's evidence that a member is suspect or dead, as returned by [`Node::why`](crate::Node::why).
///
/// The `Display` implementation writes a one-line summary.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct Verdict {
    /// The members that raised or confirmed the suspicion, up to four.
    pub accusers: Vec<NodeId>,
    /// When this node first learned of the suspicion. If the member was already dead by then, this is when the node
    /// learned of the death.
    pub suspected: Instant,
    /// When this node marked the member as dead or learned that another member had, or `None` if it is only suspect.
    pub declared: Option<Instant>,
    /// This node's last probe of the member, if that probe failed.
    pub probe: Option<FailedProbe>,
    /// Whether only this node presumes the member dead, having lost it while [isolated](crate::Node::is_isolated).
    pub presumed: bool,
}

impl Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.declared {
            _ if self.presumed => f.write_str("presumed dead while this node was isolated")?,
            None => f.write_str("suspect, not yet marked as dead")?,
            Some(at) if at == self.suspected => {
                f.write_str("marked as dead with no prior suspicion seen")?;
            }
            Some(at) => {
                let time = at.saturating_duration_since(self.suspected).as_secs_f64();
                write!(f, "marked as dead after {time:.1} s as a suspect")?;
            }
        }
        for (index, accuser) in self.accusers.iter().enumerate() {
            write!(f, "{} {accuser:.8}", if index == 0 { "; suspected by" } else { "," })?;
        }
        match &self.probe {
            None => f.write_str("; no local probe failed"),
            Some(probe) => write!(f, "; {probe}"),
        }
    }
}

/// The details of a failed probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct FailedProbe {
    /// When the probe ended.
    pub ended: Instant,
    /// The number of unacknowledged direct pings. It is zero if the probe failed because a different member responded
    /// at the same address.
    pub pings: u8,
    /// The number of relays asked to probe the member indirectly.
    pub relays: u8,
    /// The number of relays that reported no response.
    pub nacks: u8,
    /// Whether the probe was also attempted over a stream.
    pub by_request: bool,
    /// What became of that stream's connection, or `None` if this node uses no
    /// [connection evidence](crate::DetectorConfig::connection_evidence).
    pub connection: Option<ConnectionOutcome>,
    /// The smoothed RTT before the failure, if this node monitored the member and had measured it.
    pub rtt: Option<Duration>,
    /// Whether the member's zone was reachable.
    ///
    /// - `Some(true)`: a relay in that zone reported no response, so the problem is the member itself.
    /// - `Some(false)`: no relay in that zone replied, so the whole zone or the link to it may be down.
    /// - `None`: the member has no zone or is alone in it, or no reply could have arrived in time.
    pub zone_answered: Option<bool>,
}

impl FailedProbe {
    /// Returns the evidence of an isolated node's search, which uses no relays.
    pub(crate) const fn searched(now: Instant, connection: Option<ConnectionOutcome>) -> Self {
        Self { pings: 1, by_request: connection.is_some(), connection, ..Self::misdirected(now) }
    }

    /// Returns the evidence for a different member responding at the member's address.
    pub(crate) const fn misdirected(now: Instant) -> Self {
        Self {
            ended: now,
            pings: 0,
            relays: 0,
            nacks: 0,
            by_request: false,
            connection: None,
            rtt: None,
            zone_answered: None,
        }
    }
}

impl Display for FailedProbe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { pings, relays, nacks, .. } = *self;
        if pings == 0 {
            return f.write_str("another member responds at its address");
        }
        let count = |number: u8, noun| Count(number.into(), noun);
        let [pings, relays, nacks] =
            [count(pings, "ping"), count(relays, "relay"), count(nacks, "nack")];
        write!(f, "local probe failed: {pings}, {relays}, {nacks}")?;
        match self.connection {
            Some(outcome) => write!(f, ", connection {outcome}")?,
            None if self.by_request => f.write_str(", stream tried")?,
            None => f.write_str(", stream not tried")?,
        }
        f.write_str(match self.zone_answered {
            Some(true) => "; its zone is reachable",
            Some(false) => "; no response from its zone",
            None => "",
        })
    }
}

/// What became of a connection to a member. See [`Node::handle_connection`](crate::Node::handle_connection).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize), serde(rename_all = "lowercase"))]
#[non_exhaustive]
pub enum ConnectionOutcome {
    /// The host accepted the connection. If no reply follows, the process exists but is stalled.
    Accepted,
    /// The host refused the connection, so the path works and the process is gone. A firewall can cause this too.
    Refused,
    /// The connection was accepted, and then closed without an ack, for example by a proxy or another process.
    Closed,
    /// Nothing answered, as after a power loss or in a partition, or the driver reports no outcomes.
    Unanswered,
}

/// Formats the outcome as `accepted`, `refused`, `closed` or `unanswered`.
impl Display for ConnectionOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Accepted => "accepted",
            Self::Refused => "refused",
            Self::Closed => "closed",
            Self::Unanswered => "unanswered",
        })
    }
}
