//! The conformance suite on tokio, over TLS.

#[path = "transport/certificates.rs"]
mod certificates;

use std::process::ExitCode;
use std::sync::LazyLock;

use conformance::{Adapter, Network};
use gossip_driver::adapter::StartOver;
use gossip_tokio::{Error, Gossip, Options, Starting, Tls};
use tokio::runtime::Runtime;

use crate::certificates::{Authority, NAME};

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().expect("a runtime starts"));

static TLS: LazyLock<Tls> = LazyLock::new(|| {
    let authority = Authority::new("orders");
    let (client, server) = authority.configs(&authority.issue(NAME, |_| {}));
    Tls::new(client, server, NAME)
});

fn start(options: Options) -> Result<Gossip, Error> {
    RUNTIME.block_on(Starting::start_over(options, TLS.clone()))
}

fn main() -> ExitCode {
    conformance::run(Adapter::new(start).over(Network::Tls))
}
