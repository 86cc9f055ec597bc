//! The conformance suite on tokio, over TCP.

use std::process::ExitCode;
use std::sync::LazyLock;

use conformance::{Adapter, Network};
use gossip_driver::adapter::StartOver;
use gossip_tokio::{Error, Gossip, Options, Starting, Tcp};
use tokio::runtime::Runtime;

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().expect("a runtime starts"));

fn start(options: Options) -> Result<Gossip, Error> {
    RUNTIME.block_on(Starting::start_over(options, Tcp::new()))
}

fn main() -> ExitCode {
    conformance::run(Adapter::new(start).over(Network::Tcp))
}
