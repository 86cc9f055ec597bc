//! A node: its builder, handle and engine, and the core's types on an IP network.

pub(crate) mod address;
pub(crate) mod builder;
pub(crate) mod engine;
pub(crate) mod handle;
pub(crate) mod options;
pub(crate) mod owners;
pub(crate) mod prepare;
mod readiness;
mod ready;
pub(crate) mod start;
pub(crate) mod watch;

use std::net::SocketAddr;

/// A node on an IP network, as [`Gossip::read`](crate::Gossip::read) shows it. The page of
/// [`gossip_core::Node`] has its methods.
pub type Node = gossip_core::Node<SocketAddr>;

/// A member on an IP network. The page of [`gossip_core::Member`] has its methods: id, address,
/// metadata and status.
pub type Member = gossip_core::Member<SocketAddr>;

/// An event on an IP network. The page of [`gossip_core::Event`] has all kinds; the enum is
/// non-exhaustive.
pub type Event = gossip_core::Event<SocketAddr>;

/// A change in the member table of a node on an IP network. The page of [`gossip_core::MemberEvent`]
/// has all kinds; the enum is non-exhaustive.
pub type MemberEvent = gossip_core::MemberEvent<SocketAddr>;

/// The outcome of a join on an IP network. The page of [`gossip_core::JoinEvent`] has all kinds; the
/// enum is non-exhaustive.
pub type JoinEvent = gossip_core::JoinEvent<SocketAddr>;

/// A change in the life of a node on an IP network. The page of [`gossip_core::LocalEvent`] has all
/// kinds; the enum is non-exhaustive.
pub type LocalEvent = gossip_core::LocalEvent<SocketAddr>;
