//! The common part of the gossip adapters for tokio, smol and plain threads.
//!
//! An adapter owns sockets, a timer and tasks. All else that needs std lives here, in a module for each subject.
//! Applications use an adapter, such as `gossip-tokio`, which re-exports these modules. [`Builder`] has a node's
//! options and [`Gossip`] its methods; [`swarm`] has both for a swarm. The module [`adapter`] has what an adapter
//! needs.
//!
//! In the source, `node` and `swarm` each hold a builder, a handle and an engine, and `shared` has the lock
//! under both. Each subject has a folder with its queues, and with its part of the node's engine in a file `engine.rs`.
//!
//! # Logs and metrics
//!
//! Every node logs with the `tracing` crate, under the target `gossip_driver` and with its id as
//! `node`:
//!
//! | level | content |
//! |---|---|
//! | `ERROR` | the thread that drives the node panicked, perhaps in the application |
//! | `WARN` | matters for an operator: each [`Warning`], accusations, a full table or store, a conflict, lost events, the files, seeds without a cluster name |
//! | `INFO` | the start with all addresses, and changes of the membership |
//! | `DEBUG` | changes of keys, peers in a swarm, gaps, slow readers of topics and questions, refused input and connections, failed requests, socket errors, repeated warnings |
//! | `TRACE` | every packet |
//!
//! The module [`metrics`] describes the counters and gauges of a node.
//!
//! # Features
//!
//! - `signal`: [`Gossip::leave_on_signal`](Gossip#method.leave_on_signal), with the `signal-hook`
//!   crate. Off here, and on by default in the adapters.
//! - `metrics`: the [`metrics`] of each node with the crate of this name. Off by default.
//! - `stream`: [`Events`], [`KeyWatch`], [`Subscription`], [`Answers`] and [`Questions`] are a `Stream`.
//!   Off by default.
//! - `seal-aes`: keys for AES-256-GCM-SIV, besides those for XChaCha20-Poly1305. Off by default.
//! - `signed`: `Builder::identity`, for clusters whose members sign what they claim. Off by default.
//! - `srv`: seeds that name DNS SRV records, such as `_gossip._udp.example.org`. Off by default.
//! - `typed`: [`TopicHandle::typed`](TopicHandle#method.typed), topics of values in the format of
//!   postcard. Off by default.

#![cfg_attr(docsrs, feature(doc_cfg))]

pub mod adapter;
mod clock;
pub mod direct;
mod entropy;
pub mod error;
pub mod events;
pub mod fence;
pub mod files;
pub mod keys;
pub mod lease;
pub mod metrics;
mod node;
#[doc(hidden)]
pub mod prelude;
pub mod queries;
mod requests;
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
mod wait;

pub use gossip_core::Delivery;
pub use node::builder::Builder;
pub use node::handle::Gossip;
pub use node::watch::Watch;
pub use wait::Pending;

/// Members, and the node that knows them.
pub mod members {
    #[cfg(feature = "signed")]
    pub use gossip_core::{Admission, Certificate, Identity, PublicKey};
    pub use gossip_core::{
        Changes, Epoch, FailedProbe, Incarnation, Instant, MAX_META, NodeId, ParseNodeIdError,
        Status, Tags, Verdict,
    };

    pub use crate::node::owners::Owners;
    pub use crate::node::{Member, Node};
}

/// The settings of the protocol: [`Config`] holds the others.
pub mod config {
    #[doc(hidden)]
    pub use gossip_core::ConfigError;
    pub use gossip_core::{
        BroadcastConfig, Config, DetectorConfig, DetectorKind, JoinConfig, KeysConfig,
        MembersConfig, OnConflict, QueuesConfig, RepairConfig, RequestsConfig, RumorsConfig,
    };

    pub use crate::node::options::UdpMode;
}

/// All names that applications use, without their modules: an adapter has them in its root.
#[doc(hidden)]
pub mod api {
    pub use gossip_core::Delivery;

    pub use crate::config::*;
    pub use crate::direct::{CallError, SendError};
    pub use crate::error::*;
    pub use crate::events::*;
    pub use crate::fence::*;
    pub use crate::files::*;
    pub use crate::keys::*;
    pub use crate::lease::*;
    pub use crate::members::*;
    pub use crate::metrics::{ConnectionStats, Stats};
    pub use crate::node::handle::Gossip;
    pub use crate::node::options::Options;
    pub use crate::node::watch::Watch;
    pub use crate::queries::*;
    pub use crate::seal::*;
    pub use crate::seeds::*;
    pub use crate::topics::*;
    pub use crate::wait::Pending;
}

#[doc(no_inline)]
pub use adapter::*;
#[doc(hidden)]
pub use api::*;
