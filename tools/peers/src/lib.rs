//! Benchmarks that compare gossip with other libraries in a single run.
//!
//! Each public module implements one subcommand of `peers`, whose `--help` describes the method. [`instructions`]
//! compares with foca, and [`keys`] with chitchat. [`broadcast`] compares with foca and iroh-gossip, [`swarm`] and
//! [`topic`] with iroh-gossip, and [`links`] with gossipsub and plain TCP. The `calls` subcommand is in
//! [`peers_calls`].

pub mod broadcast;
mod foca_node;
pub mod instructions;
pub mod keys;
pub mod links;
mod runtime;
mod simulated;
pub mod swarm;
mod table;
pub mod topic;

/// An error as one line.
pub type Error = Box<dyn std::error::Error>;
