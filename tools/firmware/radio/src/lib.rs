//! Gossip nodes on a slow shared bus: a driver for targets without an operating system, clock or network.
//!
//! Time is a counter. A given number of stations produces the same bytes and the same key owners on every target, which
//! a hash verifies.

#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;

mod cluster;
mod life;
mod station;

pub use cluster::{Cluster, Switch};
pub use life::{Outcome, life};
pub use station::{FRAME, MEMBERS, id};
