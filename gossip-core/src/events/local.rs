//! Events in the life of this node.

use core::fmt::{self, Debug, Display};

/// A change in the life of this node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub enum LocalEvent<A> {
    /// Another process seems to run with this node's id and had the better claim to it. With
    /// [`OnConflict::Stop`](crate::OnConflict::Stop) this node has stopped. Reported at most once
    /// an hour otherwise.
    Conflict {
        /// The address of the other process. This node's own address, if this node could not
        /// surpass a claim because it is at the last incarnation.
        address: A,
    },
    /// Other members have marked this node as suspect or dead. It refutes that, unless it leaves or waits
    /// before it returns from death. Reported at most once per
    /// [`DetectorConfig::probe_interval`](crate::DetectorConfig::probe_interval).
    ///
    /// One event may follow a lost packet, or the end of a partition. Repeated ones show that others do not reach this
    /// node: its advertised address is wrong, its network loses packets, or it was suspended.
    Accused {
        /// Whether they marked it as dead, and not just as suspect.
        dead: bool,
    },
    /// This node left: enough members acknowledged it, or the timeout passed. It has stopped.
    Left,
}

impl<A: Debug> Display for LocalEvent<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Conflict { address } => {
                write!(f, "another node has our id and the better claim to it, at {address:?}")
            }
            Self::Accused { dead: true } => f.write_str("other members had marked us as dead"),
            Self::Accused { dead: false } => f.write_str("other members had marked us as suspect"),
            Self::Left => f.write_str("we have left"),
        }
    }
}
