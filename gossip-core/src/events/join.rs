//! Events of joining.

use alloc::vec::Vec;
use core::fmt::{self, Display};

use crate::NodeId;

/// Identifier of one call of [`Node::join`](crate::Node::join).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct JoinId(pub(crate) u64);

/// Reason why a seed did not admit this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub enum JoinError {
    /// The seed did not answer in time: the address is unused, datagrams do not pass, or its node
    /// belongs to another cluster and nothing showed that.
    NoAnswer,
    /// A node of another cluster, with other keys, or of another version of the protocol, is at the
    /// address: it sent datagrams or refused a frame. Signed and open nodes are of different clusters.
    OtherCluster,
    /// The seed refused until the end of the join: its member table is full, or it remembers this
    /// node as dead. A signed seed also refuses nodes that it does not admit.
    Refused,
}

impl Display for JoinError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoAnswer => "no answer in time",
            Self::OtherCluster => {
                "the node there has another cluster, other keys or another protocol version"
            }
            Self::Refused => "the seed refused",
        })
    }
}

impl core::error::Error for JoinError {}

/// The outcome of a join.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub enum JoinEvent<A> {
    /// A join is over.
    Finished {
        /// The join, as returned by [`Node::join`](crate::Node::join).
        id: JoinId,
        /// The seeds in the order given, each with the id of the node that answered there. A seed
        /// that is this node's own address answers with its own id.
        outcomes: Vec<(A, Result<NodeId, JoinError>)>,
    },
}

impl<A> Display for JoinEvent<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self::Finished { outcomes, .. } = self;
        let joined = outcomes.iter().filter(|(_, result)| result.is_ok()).count();
        // Not "seeds": a driver also joins through each address of a name, and through the members in its snapshot.
        let noun = if outcomes.len() == 1 { "address" } else { "addresses" };
        write!(f, "join finished: admitted at {joined} of {} {noun}", outcomes.len())
    }
}
