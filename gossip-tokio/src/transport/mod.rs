//! Gossip over connections: plain TCP, TLS, or those of the application.

mod node;
mod streams;
mod tcp;
#[cfg(feature = "tls")]
mod tls;

use std::io;
use std::net::SocketAddr;

use gossip_driver::adapter::{Options, StartOver};
use gossip_driver::error::TransportError;
use tokio::io::{AsyncRead, AsyncWrite};

pub use self::tcp::Tcp;
#[cfg(feature = "tls")]
pub use self::tls::Tls;
use crate::Starting;

/// The application's own connections, for a node that is [`unbound`](crate::unbound) and runs
/// [`over`](gossip_driver::Builder::over) them. A QUIC stream, an upgraded HTTP request and [`tokio::io::duplex`] all
/// fit.
///
/// The node keeps a stream to each member for its datagrams, and opens another for each request. Both directions of a
/// stream must work. It sets its own timeouts, and drops a future or a stream that it no longer needs.
///
/// On an accepted stream or one for datagrams, an error of the kind [`InvalidData`](io::ErrorKind::InvalidData) gives a
/// [warning](gossip_driver::events::Warning::ConnectionRefused), so use it for a peer that fails authentication. Other
/// errors are logged with level `DEBUG`, unless they keep a node from all its seeds.
pub trait Transport: Send + Sync + 'static {
    /// A reliable, ordered stream of bytes.
    type Stream: AsyncRead + AsyncWrite + Send + Unpin + 'static;

    /// Opens a stream to the node at this address.
    fn connect(&self, to: SocketAddr) -> impl Future<Output = io::Result<Self::Stream>> + Send;

    /// Waits for a stream that another node has opened, and returns it with the address of its source. After an error
    /// the node calls it again, within 100 ms.
    ///
    /// It should return before any handshake, and leave that to the first read: otherwise one slow peer delays all. The
    /// first bytes must arrive within a second.
    fn accept(&self) -> impl Future<Output = io::Result<(Self::Stream, SocketAddr)>> + Send;

    /// Opens a long-lived stream for datagrams, on which latency matters more than throughput. By default it calls
    /// [`connect`](Self::connect).
    fn connect_datagrams(
        &self,
        to: SocketAddr,
    ) -> impl Future<Output = io::Result<Self::Stream>> + Send {
        self.connect(to)
    }

    /// Returns whether a handshake lets only members of the cluster open streams; `false` by default. A peer then has
    /// half a second more for its first bytes, and may advertise another IP address than the source of its stream.
    fn is_authenticated(&self) -> bool {
        false
    }

    /// Returns whether the sources of streams say nothing about their peers; `false` by default. See
    /// [`Tcp::behind_proxy`].
    fn is_behind_proxy(&self) -> bool {
        false
    }
}

/// The type by which [`StartOver`] knows this adapter.
#[doc(hidden)]
#[derive(Debug)]
pub enum Tokio {}

impl<T: Transport> StartOver<Tokio, T> for Starting {
    fn start_over(options: Options, transport: T) -> Self {
        Box::pin(async {
            if options.is_bound() {
                return Err(TransportError::NeedsNoSocket.into());
            }
            node::spawn(options, |_| Ok(transport)).await
        })
    }
}
