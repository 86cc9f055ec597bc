//! What a node that is not ready waits for.

use std::net::SocketAddr;

use gossip_core::NodeId;

/// What a node that is not ready waits for, returned by [`Gossip::why_not_ready`](crate::Gossip::why_not_ready).
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NotReadyCause {
    /// No peer is live, and these seeds or saved peers have not resolved or have not admitted this node.
    #[error(
        "no other member is live: waiting for the seeds or saved peers [{}]; check the log, the cluster name and the encryption key",
        .0.join(", ")
    )]
    NoMember(Vec<String>),
    /// A peer is live, but these seeds may still respond before their timeout.
    #[error("waiting for the unresponsive seeds or saved peers [{}]", .0.join(", "))]
    Seeds(Vec<String>),
    /// This seed responds over TCP, but not to datagrams.
    #[error(
        "the seed {0} responds over TCP, but not to datagrams: check that UDP is allowed both ways, and, if it is a load balancer, that all its backends are up"
    )]
    UdpBlocked(SocketAddr),
    /// This seed has led to a newcomer or to this node, so the node tries its other backends.
    #[error("looking for an established member behind the load balancer {0}")]
    LoadBalancer(SocketAddr),
    /// Another live member advertises this node's address.
    #[error(
        "another member also advertises {0}: set `advertise` to an address that peers can reach"
    )]
    SharedAddress(SocketAddr),
    /// The member at this address is itself waiting for its seeds.
    #[error("waiting for the seed {0}, which is itself still joining")]
    JoiningSeed(SocketAddr),
    /// The member list is still changing.
    #[error("the member list has not converged")]
    Members,
    /// Keys are still in transit, or no peer has confirmed them.
    #[error("waiting for the cluster's keys")]
    Keys,
    /// This member died before this node had its keys, and no other established member has responded.
    #[error(
        "waiting for the keys of the dead member {0}: if it will not return, forget it (force-leave)"
    )]
    DeadSource(NodeId),
    /// This node [refuses keys](gossip_core::Keys::is_refusing).
    #[error("this node refuses keys: raise the limit that its log names, or remove keys")]
    KeyLimit,
    /// This voter does not vote yet.
    #[error("this voter does not vote yet")]
    Vote,
    /// The node is leaving or has stopped.
    #[error("this node is leaving or has stopped")]
    Stopped,
}
