//! Names whose addresses change while nodes run, on every adapter.
//!
//! The test runs itself again, as root in network and mount namespaces of its own. There it owns
//! the hosts file and the name server of the system. Where namespaces are not available, the test
//! says so and skips the scenarios.

#[path = "../adapters/mod.rs"]
mod adapters;
mod scenarios;
mod system;

use std::env;
use std::process::ExitCode;

use libtest_mimic::{Arguments, Trial};

/// Environment variable of the process in the namespaces.
const INSIDE: &str = "GOSSIP_NAMES_INSIDE";

fn main() -> ExitCode {
    let mut arguments = Arguments::from_args();
    // There is one hosts file.
    arguments.test_threads = Some(1);
    if arguments.list {
        return libtest_mimic::run(&arguments, trials()).exit_code();
    }
    if env::var_os(INSIDE).is_some() {
        system::take_over();
        return libtest_mimic::run(&arguments, trials()).exit_code();
    }
    match system::namespaces() {
        Ok(mut namespaces) => {
            let this = env::current_exe().expect("this program has a path");
            namespaces.arg(this).args(env::args_os().skip(1)).env(INSIDE, "");
            let status = namespaces.status().expect("it ran a moment ago");
            ExitCode::from(u8::from(!status.success()))
        }
        Err(reason) => {
            println!("SKIPPED: names that change: {reason}");
            ExitCode::SUCCESS
        }
    }
}

fn trials() -> Vec<Trial> {
    let trial = |&(name, scenario): &(&'static str, scenarios::Scenario)| {
        Trial::test(name, move || {
            for adapter in adapters::ALL {
                scenario(adapter);
            }
            Ok(())
        })
    };
    scenarios::ALL.iter().map(trial).collect()
}
