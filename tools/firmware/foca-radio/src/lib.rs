//! The membership scenario of the `radio` crate with foca nodes, to compare flash and RAM.
//!
//! Times are in microseconds unless stated otherwise.

#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;

mod cluster;
mod link;
mod station;

use core::fmt;

use cluster::Cluster;
pub use station::{FRAME, MEMBERS, Station};

/// A callback that learns which code runs next: that of a station, or the program's own.
pub type Switch = fn(Option<u16>);

/// Runs the scenario with 2 to [`MEMBERS`] stations, and calls `report` with each stage and its time in milliseconds.
///
/// The stations form a cluster. The last station is then isolated until it is marked as dead, and rejoins.
///
/// # Panics
///
/// Panics if a stage fails.
pub fn run_scenario(
    stations: u16,
    switch: Switch,
    mut report: impl FnMut(u64, fmt::Arguments<'_>),
) {
    let mut cluster = Cluster::new(stations, switch);
    let millis = |cluster: &Cluster| cluster.link.now / 1_000;

    cluster.run_until(Cluster::has_converged);
    report(millis(&cluster), format_args!("{stations} stations have met"));

    let last = stations - 1;
    cluster.link.isolated = Some(last);
    cluster.run_until(Cluster::is_last_dead);
    report(millis(&cluster), format_args!("station {last} is lost"));

    cluster.link.isolated = None;
    cluster.run_until(Cluster::has_converged);
    report(millis(&cluster), format_args!("station {last} is found"));

    report(millis(&cluster), format_args!("trace {:016x}", cluster.link.trace()));
}
