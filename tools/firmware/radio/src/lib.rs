//! Gossip nodes on a slow shared bus: a driver for targets without an operating system, clock or network.
//!
//! Time is a counter. A given number of stations produces the same bytes and the same key owners on every target, which
//! a hash verifies.

#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;

mod cluster;
mod scenario;
mod station;

pub use cluster::{Cluster, Switch};
pub use scenario::{Outcome, run_scenario};
pub use station::{FRAME, MEMBERS, id};
