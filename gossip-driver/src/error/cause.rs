//! What a node that is not ready waits for.

use std::net::SocketAddr;

use gossip_core::NodeId;

/// The advice for a wait that no timer ends.
const OVERRIDE: &str = "only if no cluster exists, or its other members are gone for good, run `gossip bootstrap` on one node";

/// What a node that is not ready waits for, returned by [`Gossip::why_not_ready`](crate::Gossip::why_not_ready).
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NotReadyCause {
    /// No peer is live, and these seeds or saved peers have not resolved or have not admitted this node.
    #[error(
        "no other member is live: waiting for the seeds or saved peers [{}]; start them, or check the log, the cluster name and the encryption key; {OVERRIDE}",
        .0.join(", ")
    )]
    NoMember(Vec<String>),
    /// No live peer is ready, and these seeds or saved peers may lead to one.
    #[error("waiting for the unresponsive seeds or saved peers [{}]; {OVERRIDE}", .0.join(", "))]
    Seeds(Vec<String>),
    /// This seed responds over TCP, but not to datagrams.
    #[error(
        "the seed {0} responds over TCP, but not to datagrams: check that UDP is allowed both ways, and, if it is a load balancer, that all its backends are up; {OVERRIDE}"
    )]
    UdpBlocked(SocketAddr),
    /// This seed has led to a newcomer or to this node, so the node tries its other backends.
    #[error(
        "looking for a ready member behind the load balancer {0}: check that it forwards TCP; {OVERRIDE}"
    )]
    LoadBalancer(SocketAddr),
    /// Another live member advertises this node's address.
    #[error(
        "another member also advertises {0}: set `advertise` to an address that peers can reach; {OVERRIDE}"
    )]
    SharedAddress(SocketAddr),
    /// The member at this address is not ready either, and waits for its seeds or their keys.
    #[error(
        "waiting for the member {0}, which is itself still joining: see what it waits for; {OVERRIDE}"
    )]
    JoiningSeed(SocketAddr),
    /// The member at this address is not ready either, and has yet to respond or to found the cluster.
    #[error("waiting for the member {0} to take part in founding the cluster; {OVERRIDE}")]
    Newcomer(SocketAddr),
    /// No seed is silent and no member is ready, but an existing cluster may still contact this node.
    #[error(
        "waiting a few seconds for an existing cluster before founding a new one; `gossip bootstrap` skips that"
    )]
    FoundingDelay,
    /// The keys file was damaged, so this node needs the keys of a ready member.
    #[error(
        "the keys file was damaged, and no ready member has replaced its keys: start a member that has them, or run `gossip bootstrap` to go on with those that are left, and import a backup"
    )]
    DamagedKeys,
    /// A ready member has yet to send its member list.
    #[error("waiting for the cluster's member list")]
    Members,
    /// Keys are still in transit, or no peer has confirmed them.
    #[error("waiting for the cluster's keys")]
    Keys,
    /// This member died before this node had its keys, and no other ready member has responded.
    #[error(
        "waiting for the keys of the dead member {0}: if it will not return, forget it (`gossip forget`)"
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
