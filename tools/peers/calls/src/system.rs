//! The systems under test.

use std::fmt;

use anyhow::Result;
use clap::ValueEnum;
use tokio::runtime::Builder;

use crate::run::{Run, Sample};
use crate::{gossip, grpc, tcp, tls::Credentials};

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum System {
    /// An open TCP connection on tokio, without framing.
    Tcp,
    /// A new TCP connection for each call.
    TcpDial,
    /// An open TCP connection between two blocking threads.
    TcpThreads,
    /// An open TLS connection on tokio, without framing.
    Tls,
    /// gossip on tokio, with the default transport.
    Tokio,
    /// The same, with all calls started before the first is awaited.
    TokioBurst,
    /// gossip on tokio, over TCP streams.
    TokioTcp,
    /// gossip on tokio, over TLS.
    TokioTls,
    /// gossip on smol's global executor, called from the main thread.
    Smol,
    /// gossip on plain threads.
    Threads,
    /// Unary gRPC with tonic.
    Tonic,
    /// The same, over TLS.
    TonicTls,
}

impl System {
    pub(crate) fn baseline(self) -> Self {
        match self {
            Self::Tls | Self::TokioTls | Self::TonicTls => Self::Tls,
            Self::TcpThreads | Self::Smol | Self::Threads => Self::TcpThreads,
            _ => Self::Tcp,
        }
    }

    pub(crate) fn measure(self, run: Run, threads: bool) -> Result<Sample> {
        match self {
            Self::Tcp => on_tokio(threads, tcp::open(run)),
            Self::TcpDial => on_tokio(threads, tcp::dial(run)),
            Self::TcpThreads => tcp::threads(run),
            Self::Tls => on_tokio(threads, tcp::tls(run)),
            Self::Tokio => on_tokio(threads, gossip::udp(run)),
            Self::TokioBurst => on_tokio(threads, gossip::burst(run)),
            Self::TokioTcp => on_tokio(threads, gossip::tcp(run)),
            Self::TokioTls => on_tokio(threads, gossip::tls(run)),
            Self::Smol => smol::future::block_on(gossip::smol(run)),
            Self::Threads => gossip::threads(run),
            Self::Tonic => on_tokio(threads, grpc::unary(run, None)),
            Self::TonicTls => on_tokio(threads, grpc::unary(run, Some(Credentials::new()?))),
        }
    }
}

impl fmt::Display for System {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.to_possible_value().ok_or(fmt::Error)?.get_name())
    }
}

/// Runs a task on a runtime of its own, whose end stops the servers.
fn on_tokio(
    threads: bool,
    task: impl Future<Output = Result<Sample>> + Send + 'static,
) -> Result<Sample> {
    let mut builder =
        if threads { Builder::new_multi_thread() } else { Builder::new_current_thread() };
    let runtime = builder.worker_threads(2).enable_all().build()?;
    runtime.block_on(runtime.spawn(task))?
}
