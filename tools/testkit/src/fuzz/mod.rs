//! The bodies of the fuzz targets: plain functions that `cargo fuzz` runs on generated inputs, and `cargo test` on a
//! stored corpus. The `liar` target is in [`crate::liar`], because `gossip-lab` runs it too.
//!
//! Some targets check how much a node allocates, so their caller must make `stats_alloc::INSTRUMENTED_SYSTEM` its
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
pub mod node_ops;
mod prepared;
pub mod reconcile;
mod record;
mod recording;
pub mod sealed;
pub mod signed;
pub mod snapshot;
pub mod socket_addr;
pub mod store;
pub mod streams;
pub mod swarm;
