//! The bodies of the fuzz targets: plain functions that `cargo fuzz` runs on its own inputs, and
//! `cargo test` on a stored corpus.

#![allow(dead_code, reason = "each target uses a part of it")]

pub(crate) mod bounds;
mod choices;
pub(crate) mod cluster;
pub(crate) mod datagram;
pub(crate) mod liar;
pub(crate) mod life;
pub(crate) mod node_ops;
mod prepared;
pub(crate) mod reconcile;
mod record;
pub(crate) mod sealed;
pub(crate) mod socket_addr;
pub(crate) mod store;
#[path = "../support/mod.rs"]
pub(crate) mod support;
pub(crate) mod swarm;
#[path = "../support/swarm/mod.rs"]
pub(crate) mod swarm_net;
