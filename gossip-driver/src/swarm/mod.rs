//! Swarms: broadcast over a partial-view overlay, similar to gossipsub.
//!
//! Each member of a swarm knows only a small set of peers (`contacts` in the API), yet its messages reach every member.
//! Use a swarm when there are too many members for a full member list, or when they cannot all reach each other. A
//! swarm needs only UDP. It has no member list, failure detection, keys or queries.
//!
//! Your adapter's `swarm` function returns a [`Builder`], which starts a member and returns its [`Swarm`] handle.
//! Beyond loopback, a member needs a [keyring](Builder::key_ring), or an `identity` if the swarm is public.
//!
//! # Delivery
//!
//! A member receives the messages from each generation of a publisher once and in order, or a gap event for those it
//! could not get. Messages from before a publisher's restart may arrive after newer ones, with a different
//! [`Message::life`]. A new member receives nothing from before its start.
//!
//! A member that was partitioned or paused catches up automatically on the messages that its peers still buffer
//! (`broadcast.window`, 30 s by default). Publishers do not wait for a slow member, which gets gaps instead. To heal a
//! partition, a member retries its last eight lost peers for a day, and its seeds indefinitely.
//!
//! # NAT traversal
//!
//! Only the seeds need public addresses. Each member detects its own situation:
//!
//! | Member | Role | Pings while idle |
//! | --- | --- | --- |
//! | Public | Relays messages, and acts as a *hub* for leaves | One peer every 4 s |
//! | Behind a cone NAT | Relays messages, after hole punching | Each peer every 20 s |
//! | Behind a symmetric NAT | Is a *leaf*, and receives all messages from one of its three hubs | Each hub every 20 s |
//!
//! A hub serves up to [`Config::max_leaves`] leaves and uploads each message once per leaf that it pushes to, so size
//! hubs by bandwidth. If more than a sixth of all leaf slots are needed, some leaves have fewer than three hubs and
//! take longer to recover from a hub's crash. A leaf that finds no free slot reports
//! [`Warning::NoRoom`](crate::Warning::NoRoom). It keeps retrying, with a backoff that grows to about four minutes.
//!
//! On Linux, a seed bound to a wildcard address replies from the address that was contacted. On other systems, bind a
//! multihomed seed to the address that members use. If some members have only IPv4 and others only IPv6, give the
//! public members both.
//!
//! Keep [`Config::keep_alive`] below both `broadcast.window` and the shortest NAT timeout among your users, or messages
//! become gaps.
//!
//! A swarm becomes idle after `broadcast.window` without a message. Until then each member pings every 2 s by
//! default, and every [`Config::ping_interval`] after a sign of loss. Raising both settings saves battery but slows
//! recovery from loss. A device that sleeps for longer than the window gets a gap.

mod builder;
pub(crate) mod engine;
mod events;
mod handle;
mod member;
mod prepare;
mod state;
mod update;

use std::net::SocketAddr;

pub use gossip_core::swarm::{
    Config, ContactStats, DatagramStats, Message, Parting, PublishError, ScreeningStats, Stats,
    Ticket, Verdict,
};

pub use self::builder::{Builder, Options};
pub use self::events::Events;
pub use self::handle::Swarm;
pub use self::update::Update;

/// A member's protocol state, as passed to [`Swarm::read`] and [`Swarm::until`].
///
/// See [`gossip_core::Swarm`] for its methods.
pub type Core = gossip_core::Swarm<SocketAddr>;

/// A peer: a member with which this one exchanges datagrams.
pub type Contact = gossip_core::swarm::Contact<SocketAddr>;

/// An event reported by a swarm member.
///
/// See [`gossip_core::swarm::Event`] for the variants.
pub type Event = gossip_core::swarm::Event<SocketAddr>;

/// A change to a member's set of peers.
pub type ContactEvent = gossip_core::swarm::ContactEvent<SocketAddr>;
