//! The core's generic types, instantiated for IP addresses.

use std::net::SocketAddr;

/// The node's state, as passed to [`Gossip::read`](crate::Gossip::read).
///
/// See [`gossip_core::Node`] for its methods.
pub type Node = gossip_core::Node<SocketAddr>;

/// An entry in the member list: an id, an address, metadata and a status.
///
/// See [`gossip_core::Member`] for its methods.
pub type Member = gossip_core::Member<SocketAddr>;

/// An event reported by a node.
///
/// See [`gossip_core::Event`] for the variants.
pub type Event = gossip_core::Event<SocketAddr>;

/// A change to the member list.
///
/// See [`gossip_core::MemberEvent`] for the variants.
pub type MemberEvent = gossip_core::MemberEvent<SocketAddr>;

/// The outcome of a join.
///
/// See [`gossip_core::events::JoinEvent`] for the variants.
pub type JoinEvent = gossip_core::events::JoinEvent<SocketAddr>;

/// An event that concerns this node itself, such as an id conflict.
///
/// See [`gossip_core::events::LocalEvent`] for the variants.
pub type LocalEvent = gossip_core::events::LocalEvent<SocketAddr>;
