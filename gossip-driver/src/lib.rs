//! The runtime-independent part of the gossip adapters.
//!
//! Applications should depend on an adapter: `gossip-tokio`, `gossip-smol` or `gossip-std-threads`. Each one re-exports
//! the types defined here, so this is also their API reference.
//!
//! - [`Builder`] configures and starts a node.
//! - [`Gossip`] is the handle to a running node.
//! - [`swarm`] has the builder and handle for swarms.
//! - [`adapter`] explains how to support another runtime.
//!
//! # Logging
//!
//! Nodes log through [tracing](https://docs.rs/tracing), so install a subscriber to see the output. Targets start with
//! `gossip_driver`, and the `node` field holds the node's id.
//!
//! | Level | Content |
//! | --- | --- |
//! | `ERROR` | A panic on the driver's thread, or a new epoch that cannot be stored |
//! | `WARN` | Each [`Warning`], suspicions of this node, isolation, clock skew, a full member list or store, id conflicts, lost events, lost leases, file errors, a missing cluster name, a closure that blocks the node |
//! | `INFO` | Startup with all addresses, membership changes and clock steps |
//! | `DEBUG` | Key changes, swarm peers, the range of each gap, rejected packets and connections, failed requests, socket errors, repeated warnings |
//! | `TRACE` | Every packet |
//!
//! The [`metrics`] module lists the counters and gauges.
//!
//! # Feature flags
//!
//! All features are off by default in this crate. The adapters have the same features, and enable `seal-ring` and
//! `signal` by default.
//!
//! - `signal`: [`Gossip::leave_on_signal`](Gossip#method.leave_on_signal).
//! - `metrics`: publishes each node's [`metrics`] through version 0.25 of the crate of the same name.
//! - `stream`: implements `Stream` for [`Events`], [`keys::KeyWatch`], [`Subscription`], [`queries::Answers`] and
//!   [`queries::Questions`].
//! - `test-util`: `Builder::rng_seed` and `Builder::wall_clock`. Of the adapters, only `gossip-tokio` has it.
//! - `typed`: [`TopicHandle::typed`](TopicHandle#method.typed), for topics that carry serde values.
//! - `srv`: seeds from DNS SRV records, such as `_gossip._udp.example.org` (not on Windows).
//! - `mdns`: [`Builder::discover`](Builder#method.discover), which finds seeds on the LAN.
//! - `seal-aes`: AES-256-GCM-SIV encryption keys, in addition to XChaCha20-Poly1305.
//! - `seal-ring`: faster XChaCha20-Poly1305 with identical output. It uses `ring`, which needs a C compiler.
//! - `signed`: signed mode (`Builder::identity`), in which members sign their updates.
//!
//! # Source layout
//!
//! The modules form layers around `engine`, which holds the core's node behind a lock and has one file per feature.
//!
//! - **Above it are the handles**, which call the engine: `node`, `keys`, `topics` and so on for applications, and
//!   `adapter` and `streams` for runtimes. `swarm` has both its own engine and its handles.
//! - **Below it is the state** that the engine owns, and that never calls back: subscription buffers in `queues`,
//!   connection pools and limits in `connections`, and `direct`, `seeds`, `files` and `warnings`.

#![cfg_attr(docsrs, feature(doc_cfg))]

pub mod adapter;
mod clock;
mod connections;
pub mod direct;
mod engine;
mod entropy;
pub mod error;
pub mod events;
pub mod fence;
pub mod files;
pub mod keys;
pub mod lease;
pub mod metrics;
mod node;
pub mod queries;
mod queues;
mod resolver;
pub mod seal;
pub mod seeds;
mod shared;
mod sockets;
pub mod streams;
pub mod swarm;
#[cfg(test)]
mod testing;
pub mod topics;
mod trace;
mod types;
mod wait;
mod warnings;

#[doc(no_inline)]
pub use adapter::*;
pub use error::{Error, Report};
pub use events::{Event, Events, JoinEvent, MemberEvent, Update, Warning};
pub use fence::Fence;
pub use gossip_core::events::DetectorEvent;
pub use gossip_core::{
    CommandError, Config, Delivery, KeyRing, MessageEvent, NodeId, Readiness, Scope, SealKey,
    SearchCause, Status, Suite, Tags,
};
pub use keys::Keys;
pub use members::{Member, Node};
pub use node::builder::Builder;
pub use node::handle::Gossip;
pub use node::watch::Watch;
pub use queries::Query;
pub use seal::{Seal, generate_key};
pub use swarm::Swarm;
pub use topics::{Subscription, TopicHandle, TopicUpdate};
pub use wait::Pending;

/// Members, their ids and tags, and a read-only view of the node.
pub mod members {
    #[cfg(feature = "signed")]
    pub use gossip_core::Identity;
    pub use gossip_core::events::{ConnectionOutcome, FailedProbe, Verdict};
    #[cfg(feature = "signed")]
    pub use gossip_core::security::{Admission, Certificate, PublicKey};
    pub use gossip_core::{
        Changes, Epoch, Incarnation, Instant, MAX_META, NodeId, ParseNodeIdError, Status, Tags,
    };

    pub use crate::node::owners::Owners;
    pub use crate::types::{Member, Node};
}

/// The protocol's configuration. Start with [`Config`], which contains the other types.
pub mod config {
    pub use gossip_core::Config;
    pub use gossip_core::config::{
        BroadcastConfig, DetectorConfig, DetectorKind, JoinConfig, KeysConfig, MembersConfig,
        OnConflict, QueuesConfig, RepairConfig, RequestsConfig, RumorsConfig,
    };

    pub use crate::node::options::UdpMode;
}
