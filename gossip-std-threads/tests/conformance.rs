//! The conformance suite on plain threads.

use std::process::ExitCode;

use conformance::{Adapter, Suite};

fn main() -> ExitCode {
    let adapter = Adapter::new(gossip_std_threads::start);
    Suite::new().nodes("nodes", adapter).faults("faults", adapter).run()
}
