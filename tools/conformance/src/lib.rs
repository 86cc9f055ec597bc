//! The conformance suite for adapters: scenarios that check an adapter's sockets, timers and tasks over loopback.
//!
//! Call it from the `main` function of a test with `harness = false`. It accepts the arguments of the standard test
//! harness, such as a filter, `--skip` and `--list`. `docs/recipes/driver.md` shows the setup.
//!
//! | Entry point | Scenarios |
//! | --- | --- |
//! | [`run`] | cluster nodes |
//! | [`run_faults`] | failing system calls |
//! | [`Suite`] | any of these, and swarms, for several adapters in one program |
//!
//! ```no_run
//! fn main() -> std::process::ExitCode {
//!     conformance::run(conformance::Adapter::new(gossip_std_threads::start))
//! }
//! ```
//!
//! The suite owns its process. It installs the global `tracing` subscriber and signal handlers, and runs the program
//! again as a child, so `main` must print nothing to stdout first.

mod adapter;
mod connect;
pub mod faults;
mod hosts;
mod listener;
mod logs;
#[cfg(doctest)]
mod pages;
mod peer;
mod ports;
pub mod scenarios;
#[cfg_attr(not(unix), path = "no_signals.rs")]
mod signals;
mod sources;
mod suite;
pub mod swarms;
mod wait;

use std::process::ExitCode;

pub use adapter::{Adapter, Builder};
pub use listener::Listener;
pub use logs::Log;
pub use peer::Network;
pub use suite::Suite;

/// A scenario. It panics if the adapter fails it.
pub type Scenario = fn(Adapter);

/// Runs the [node scenarios](Suite::nodes) on one adapter.
pub fn run(adapter: Adapter) -> ExitCode {
    Suite::new().nodes("", adapter).run()
}

/// Runs the [fault scenarios](Suite::faults) on one adapter.
pub fn run_faults(adapter: Adapter) -> ExitCode {
    Suite::new().faults("", adapter).run()
}
