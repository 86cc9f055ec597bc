//! Test networks, forged datagrams and the bodies of the fuzz targets, for tests, `fuzz` and the benchmarks.
//!
//! They form one library so that they, and the generic node below them, are compiled only once.

#![allow(
    missing_docs,
    reason = "fields and constants of the wire have the names of `docs/protocol.md`"
)]

// The simulator has compiled `Node<u32>` already, and a crate reuses the instances of its dependencies.
use gossip_sim as _;

mod choices;
pub mod driven;
pub mod forge;
#[cfg(feature = "fuzz")]
pub mod fuzz;
pub mod liar;
pub mod loss;
pub mod namespace;
pub mod net;
pub mod populate;
#[cfg(feature = "fuzz")]
pub mod swarm;
pub mod tamper;
