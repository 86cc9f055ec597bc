//! The bodies of the fuzz targets: plain functions that `cargo fuzz` runs on its own inputs, and
//! `cargo test` on a stored corpus. That of `liar` is [`crate::liar`], because `gossip-lab` runs it too.
//!
//! Some check how much a node allocates, so a program that calls them makes `stats_alloc::INSTRUMENTED_SYSTEM` its
//! global allocator.

mod bounds;
pub mod cluster;
pub mod connections;
pub mod datagram;
mod edits;
pub mod exchanges;
pub mod frames;
pub mod keys_file;
pub mod leases;
mod life;
pub mod node_ops;
mod prepared;
pub mod reconcile;
mod record;
pub mod sealed;
pub mod signed;
pub mod snapshot;
pub mod socket_addr;
pub mod store;
pub mod streams;
pub mod swarm;
