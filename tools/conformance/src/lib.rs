//! The conformance suite of the adapters: scenarios on real sockets, written once. They run over
//! loopback on ports of their own, several at the same time.
//!
//! An adapter's `tests/conformance.rs` passes the function that starts a node, and runs all
//! scenarios:
//!
//! ```ignore
//! fn main() -> std::process::ExitCode {
//!     conformance::run(conformance::Adapter::new(start))
//! }
//! ```

mod adapter;
mod connect;
pub mod faults;
mod logs;
#[cfg(doctest)]
mod pages;
mod peer;
pub mod scenarios;
#[cfg_attr(not(unix), path = "no_signals.rs")]
mod signals;
mod sources;
pub mod swarms;
mod wait;

use std::process::ExitCode;

pub use adapter::{Adapter, Builder};
use libtest_mimic::{Arguments, Trial};
pub use logs::Listener;
pub use peer::Network;

/// A scenario. It panics if the adapter fails it.
pub type Scenario = fn(Adapter);

/// Default number of scenarios to run at the same time. They mostly wait.
const CONCURRENCY: usize = 8;

/// Runs the scenarios that the command line selects, by default all of them.
#[must_use]
pub fn run(adapter: Adapter) -> ExitCode {
    if signals::run_other(adapter) {
        return ExitCode::SUCCESS;
    }
    let mut arguments = Arguments::from_args();
    arguments.test_threads.get_or_insert(CONCURRENCY);
    let mut all = trials(scenarios::ALL, |name| adapter.in_cluster(name));
    all.retain(|trial| scenarios::applies(trial.name(), adapter.network));
    // Another process would have other certificates.
    if adapter.network != Network::Tls {
        all.extend(trials(signals::ALL, |_| adapter));
    }
    libtest_mimic::run(&arguments, all).exit_code()
}

/// Runs the scenarios in which the system refuses its services, one after the other, since some
/// concern the whole process.
#[must_use]
pub fn run_faults(adapter: Adapter) -> ExitCode {
    let mut arguments = Arguments::from_args();
    arguments.test_threads = Some(1);
    libtest_mimic::run(&arguments, trials(faults::ALL, |_| adapter)).exit_code()
}

fn trials(
    scenarios: &[(&'static str, Scenario)],
    adapter: impl Fn(&'static str) -> Adapter,
) -> Vec<Trial> {
    let trial = |&(name, scenario): &(&'static str, Scenario)| {
        let adapter = adapter(name);
        Trial::test(name, move || {
            scenario(adapter);
            Ok(())
        })
    };
    scenarios.iter().map(trial).collect()
}
