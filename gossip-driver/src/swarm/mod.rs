//! Swarms: messages to all, among members that each know only a few others.
//!
//! The function `swarm` of an adapter returns a [`Builder`], which starts a member and returns its handle, a
//! [`Swarm`].

mod builder;
pub(crate) mod engine;
mod events;
mod handle;
mod member;
mod prepare;
mod state;
mod update;

use std::net::SocketAddr;

#[doc(hidden)]
pub use gossip_core::Order;
pub use gossip_core::swarm::{
    Config, ContactStats, DatagramStats, Message, Parting, PublishError, ScreeningStats, Stats,
    Ticket, Verdict,
};

pub use self::builder::{Builder, Options};
pub use self::events::Events;
pub use self::handle::Swarm;
pub use self::update::Update;

/// The protocol's state of a member, as [`Swarm::read`] and [`Swarm::until`] show it.
pub type Core = gossip_core::Swarm<SocketAddr>;

/// A peer: a member with which this one exchanges datagrams.
pub type Contact = gossip_core::swarm::Contact<SocketAddr>;

/// An event of a member.
pub type Event = gossip_core::swarm::Event<SocketAddr>;

/// A change of the peers.
pub type ContactEvent = gossip_core::swarm::ContactEvent<SocketAddr>;
