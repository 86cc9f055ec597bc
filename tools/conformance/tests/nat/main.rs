//! A stream through a swarm whose members are all behind symmetric NATs, while two of them change their addresses.
//!
//! Members, routers and the internet are network namespaces, which disappear with the processes. The test takes half a
//! minute and measures latency, so it runs only on request. Without optimisation, the CPU would be its bottleneck:
//!
//! ```sh
//! cargo test --release -p conformance --test nat -- --ignored
//! ```

mod member;
mod network;
mod progress;
#[expect(dead_code, reason = "all commands run in other namespaces")]
#[path = "../hosts/shell.rs"]
mod shell;
mod stream;

use std::env;
use std::process::ExitCode;

use libtest_mimic::{Arguments, Trial};

/// Environment variable of the process that may create namespaces.
const INSIDE: &str = "GOSSIP_NAT_INSIDE";

fn main() -> ExitCode {
    if let Ok(role) = env::var(member::ROLE) {
        return member::run(&role);
    }
    let arguments = Arguments::from_args();
    let trial = Trial::test("stream_survives_address_changes", stream::run).with_ignored_flag(true);
    let is_requested = !arguments.list && (arguments.ignored || arguments.include_ignored);
    if !is_requested || env::var_os(INSIDE).is_some() {
        return libtest_mimic::run(&arguments, vec![trial]).exit_code();
    }
    match shell::namespace() {
        Ok(mut namespace) => {
            let this = env::current_exe().expect("this program has a path");
            namespace.arg(this).args(env::args_os().skip(1)).env(INSIDE, "");
            let status = namespace.status().expect("it ran a moment ago");
            ExitCode::from(u8::from(!status.success()))
        }
        Err(reason) => {
            println!("SKIPPED: a swarm behind NATs: {reason}");
            ExitCode::SUCCESS
        }
    }
}
