//! Runs a node on a custom network stack: smoltcp on Ethernet, without operating system sockets or streams.
//!
//! ```text
//! host       the driver loop, which runs the application in `echo`
//! smoltcp    UDP and IPv4
//! ethernet   Ethernet framing and `arp`, in place of smoltcp's own
//! device     `tap` beside real agents, or an in-memory switch in `tests`
//! ```
//!
//! Read `arp` before you copy any of this. With smoltcp's own ARP, one dead peer silences the node.

// Elsewhere, only the tests use the driver.
#![cfg_attr(not(target_os = "linux"), allow(dead_code))]

extern crate alloc;

mod arp;
mod echo;
mod ethernet;
mod host;
#[cfg(target_os = "linux")]
mod tap;
#[cfg(test)]
mod tests;

use std::process::ExitCode;

#[cfg(target_os = "linux")]
fn main() -> ExitCode {
    let Err(error) = tap::run();
    eprintln!("{error}");
    ExitCode::FAILURE
}

#[cfg(not(target_os = "linux"))]
fn main() -> ExitCode {
    eprintln!("TAP devices need Linux. `cargo test --example smoltcp` runs this driver in memory.");
    ExitCode::FAILURE
}
