//! Join events.

use alloc::vec::Vec;
use core::fmt::{self, Display};

use crate::NodeId;

/// Identifies one call to [`Node::join`](crate::Node::join).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct JoinId(pub(crate) u64);

/// The reason why joining through a seed failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, thiserror::Error)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub enum JoinError {
    /// The seed did not respond in time. There may be no node at the address, datagrams may be blocked, or the node may
    /// belong to another cluster and have silently ignored the join.
    #[error("no answer in time")]
    NoAnswer,
    /// The node at this address has a different cluster name, encryption key or protocol version.
    ///
    /// Signed and unsigned nodes also count as different clusters. This is detected when that node sends a datagram or
    /// rejects a frame.
    #[error("cluster name, encryption key or protocol version does not match")]
    OtherCluster,
    /// The seed kept rejecting the join until it timed out. Its member list is full, it has marked this node as dead,
    /// or (in signed mode) its admission policy excludes this node.
    #[error("the seed refused the join")]
    Refused,
}

/// The outcome of a join.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub enum JoinEvent<A> {
    /// A join has finished, successfully or not.
    Finished {
        /// The id returned by [`Node::join`](crate::Node::join).
        id: JoinId,
        /// The result for each seed, in the order given. On success it is the id of the node that responded, which is
        /// this node's own id if the seed is its own address.
        outcomes: Vec<(A, Result<NodeId, JoinError>)>,
    },
}

impl<A> Display for JoinEvent<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self::Finished { outcomes, .. } = self;
        let joined = outcomes.iter().filter(|(_, result)| result.is_ok()).count();
        // Not "seeds", because a driver also joins through each address of a DNS name and through the members in its
        // snapshot.
        let noun = if outcomes.len() == 1 { "address" } else { "addresses" };
        write!(f, "join finished: joined through {joined} of {} {noun}", outcomes.len())
    }
}
