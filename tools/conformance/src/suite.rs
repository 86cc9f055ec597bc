//! Selects scenarios and runs them.

use std::process::ExitCode;
use std::sync::{PoisonError, RwLock};

use libtest_mimic::{Arguments, Trial};

use crate::{Adapter, Network, faults, scenarios, signals, swarms};

/// Default number of scenarios to run at the same time. They mostly wait.
const CONCURRENCY: usize = 8;

/// Every running scenario holds this lock, and one that affects the whole process holds it exclusively.
static PROCESS: RwLock<()> = RwLock::new(());

/// The scenarios of one test program.
///
/// Each is named `group::scenario`, or `scenario` if its group is empty. Give each adapter its own group.
#[derive(Debug, Default)]
#[must_use = "call `run`"]
pub struct Suite {
    adapters: Vec<Adapter>,
    concurrent: Vec<Trial>,
    exclusive: Vec<Trial>,
}

impl Suite {
    /// Returns a suite without scenarios.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds the scenarios for cluster nodes that apply to the adapter's [`Network`].
    pub fn nodes(mut self, group: &'static str, adapter: Adapter) -> Self {
        let adapter = adapter.in_group(group);
        self.adapters.push(adapter);
        for &(name, scenario) in scenarios::ALL {
            if scenarios::applies(name, adapter.network) {
                self = self.test(path(group, name), move || scenario(adapter.in_cluster(name)));
            }
        }
        // Another process would have other certificates.
        if adapter.network != Network::Tls {
            // Until its `exec`, a child process keeps the sockets of all scenarios open.
            for &(name, scenario) in signals::ALL {
                self = self.exclusive_test(path(group, name), move || scenario(adapter));
            }
        }
        self
    }

    /// Adds the [scenarios in which system calls fail](faults). The adapter must spawn a thread for each node.
    pub fn faults(mut self, group: &str, adapter: Adapter) -> Self {
        for &(name, scenario) in faults::ALL {
            self = self.exclusive_test(path(group, name), move || scenario(adapter));
        }
        self
    }

    /// Adds the scenarios for swarms.
    pub fn swarms(mut self, group: &str, start: swarms::Start) -> Self {
        for &(name, scenario) in swarms::ALL {
            self = self.test(path(group, name), move || scenario(start));
        }
        self
    }

    /// Adds a test, which fails by panicking.
    pub fn test(mut self, name: impl Into<String>, test: impl FnOnce() + Send + 'static) -> Self {
        self.concurrent.push(Trial::test(name, || {
            let _shared = PROCESS.read().unwrap_or_else(PoisonError::into_inner);
            test();
            Ok(())
        }));
        self
    }

    fn exclusive_test(mut self, name: String, test: impl FnOnce() + Send + 'static) -> Self {
        self.exclusive.push(Trial::test(name, || {
            let _exclusive = PROCESS.write().unwrap_or_else(PoisonError::into_inner);
            test();
            Ok(())
        }));
        self
    }

    /// Runs the scenarios that the command line selects, by default all of them.
    pub fn run(self) -> ExitCode {
        if self.adapters.into_iter().any(signals::run_other) {
            return ExitCode::SUCCESS;
        }
        let mut arguments = Arguments::from_args();
        arguments.test_threads.get_or_insert(CONCURRENCY);
        let trials = self.concurrent.into_iter().chain(self.exclusive).collect();
        libtest_mimic::run(&arguments, trials).exit_code()
    }
}

fn path(group: &str, name: &str) -> String {
    if group.is_empty() { name.to_owned() } else { format!("{group}::{name}") }
}
