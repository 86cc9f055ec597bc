//! The conformance suite on tokio, over UDP, TCP and TLS.

#[cfg(feature = "tls")]
#[path = "transport/certificates.rs"]
mod certificates;

use std::process::ExitCode;
use std::sync::{LazyLock, mpsc};
use std::thread;

use conformance::{Adapter, Network, Suite};
use gossip_driver::adapter::StartOver;
use gossip_tokio::{Error, Gossip, Options, Starting, Tcp};
use tokio::runtime::{self, Runtime};

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().expect("a runtime starts"));

fn over_udp(options: Options) -> Result<Gossip, Error> {
    RUNTIME.block_on(gossip_tokio::start(options))
}

fn over_tcp(options: Options) -> Result<Gossip, Error> {
    RUNTIME.block_on(Starting::start_over(options, Tcp::new()))
}

#[cfg(feature = "tls")]
fn over_tls(options: Options) -> Result<Gossip, Error> {
    use certificates::{Authority, NAME};
    use gossip_tokio::Tls;

    static TLS: LazyLock<Tls> = LazyLock::new(|| {
        let authority = Authority::new("orders");
        let (client, server) = authority.configs(&authority.issue(NAME, |_| {}));
        Tls::new(client, server, NAME)
    });
    RUNTIME.block_on(Starting::start_over(options, TLS.clone()))
}

/// Starts a node on a runtime and a thread of its own.
fn on_own_thread(options: Options) -> Result<Gossip, Error> {
    let runtime = runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(Error::System)?;
    let (started, starting) = mpsc::channel();
    thread::spawn(move || {
        runtime.block_on(async {
            let node = gossip_tokio::start(options).await;
            let end = node.as_ref().ok().map(|node| node.until(|_| false));
            started.send(node).expect("it is waited for");
            if let Some(end) = end {
                end.await;
            }
        });
    });
    starting.recv().expect("the thread sends the result of the start")
}

fn main() -> ExitCode {
    let suite = Suite::new()
        .nodes("udp", Adapter::new(over_udp))
        .nodes("tcp", Adapter::new(over_tcp).over(Network::Tcp))
        .faults("faults", Adapter::new(on_own_thread));
    #[cfg(feature = "tls")]
    let suite = suite.nodes("tls", Adapter::new(over_tls).over(Network::Tls));
    suite.run()
}
