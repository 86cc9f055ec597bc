//! Events about this node itself.

use core::fmt::{self, Debug, Display};

use crate::NodeId;

/// An event about this node itself.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub enum LocalEvent<A> {
    /// Another process is running with this node's id.
    ///
    /// The process that has been in the cluster for longer keeps the id. The other emits this event, and then either
    /// [draws a new id](Self::IdChanged) or [stops](crate::Node::conflict_winner): see
    /// [`OnConflict`](crate::OnConflict).
    ///
    /// A node that keeps its id emits the event at most once an hour, and only if the other process is more than a
    /// newcomer that yields: it is established too, is a copy of this process's memory, is unreachable, or runs release
    /// 0.1.4.
    Conflict {
        /// The address of the other process. It is this node's own address if the node could not override a record
        /// because its incarnation is at the maximum.
        address: A,
    },
    /// Other members have marked this node as suspect or dead.
    ///
    /// A single event can result from packet loss or from a partition healing. Repeated events mean that other members
    /// cannot reach this node: its advertised address is wrong, its network is losing packets, or it was suspended. The
    /// event is reported at most once per [`DetectorConfig::probe_interval`](crate::DetectorConfig::probe_interval).
    ///
    /// The node normally refutes the report immediately, unless it is leaving. However, if it is suspected and no ping
    /// has reached its advertised address for eight probe intervals, it delays its refutations, by 20 s at first and by
    /// up to 5 min. An unreachable node therefore appears dead most of the time instead of flapping. The delay ends as
    /// soon as a ping arrives or you call [`Node::set_address`](crate::Node::set_address). With
    /// [`DetectorKind::Swim`](crate::DetectorKind::Swim), there is no such delay.
    Accused {
        /// `true` if this node was marked as dead, and `false` if it was only suspected.
        dead: bool,
    },
    /// This node has left the cluster and stopped. Either enough members acknowledged the leave, or it timed out.
    Left,
    /// This node has lost an [id conflict](Self::Conflict), and continues as a new member.
    ///
    /// Its node-owned keys have moved to the new id. Store that id for the next start.
    IdChanged {
        /// The previous id, which now names the other process.
        old: NodeId,
        /// This node's id from now on.
        new: NodeId,
    },
}

impl<A: Debug> Display for LocalEvent<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Conflict { address } => {
                write!(f, "id conflict: a process at {address:?} uses this node's id")
            }
            Self::Accused { dead: true } => f.write_str("other members marked this node as dead"),
            Self::Accused { dead: false } => {
                f.write_str("other members marked this node as suspect")
            }
            Self::IdChanged { old, new } => {
                write!(
                    f,
                    "this node has left the id {old:.8} to another process, and is now {new:.8}"
                )
            }
            Self::Left => f.write_str("this node has left the cluster"),
        }
    }
}
