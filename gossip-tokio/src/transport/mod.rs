//! Gossip over connections: plain TCP, TLS, or those of the application.

pub(crate) mod node;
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
use crate::{ConnectObserver, Starting};

/// A custom stream transport, for a node that is [`unbound`](crate::unbound) and runs
/// [`over`](gossip_driver::Builder::over) your application's connections.
///
/// Any bidirectional byte stream works, such as a QUIC stream, an upgraded HTTP request or [`tokio::io::duplex`].
///
/// The node keeps one long-lived stream to each member for datagrams, and a pool of streams for requests. It
/// applies its own timeouts, and drops futures and streams that it no longer needs.
///
/// # Error reporting
///
/// Use [`InvalidData`](io::ErrorKind::InvalidData) for a peer that fails authentication. On an accepted stream or a
/// datagram stream, this error kind emits a [warning](gossip_driver::events::Warning::ConnectionRefused). Other errors
/// are logged at `DEBUG` level, unless they prevent the node from reaching any seed.
///
/// # Examples
///
/// A transport over in-memory pipes:
///
/// ```
/// use std::collections::HashMap;
/// use std::{io, net::SocketAddr, sync::Arc};
/// use tokio::io::{DuplexStream, duplex};
/// use tokio::sync::{Mutex, mpsc};
///
/// type Incoming = (DuplexStream, SocketAddr);
///
/// struct Pipes {
///     local: SocketAddr,
///     backlog: Mutex<mpsc::Receiver<Incoming>>,
///     listeners: Arc<Mutex<HashMap<SocketAddr, mpsc::Sender<Incoming>>>>,
/// }
///
/// impl gossip_tokio::Transport for Pipes {
///     type Stream = DuplexStream;
///
///     async fn connect(&self, to: SocketAddr) -> io::Result<DuplexStream> {
///         let listener = self.listeners.lock().await.get(&to).cloned();
///         let listener = listener.ok_or(io::ErrorKind::HostUnreachable)?;
///         let (near, far) = duplex(64 << 10);
///         listener.send((far, self.local)).await.or(Err(io::ErrorKind::ConnectionRefused))?;
///         Ok(near)
///     }
///
///     async fn accept(&self) -> io::Result<Incoming> {
///         self.backlog.lock().await.recv().await.ok_or(io::ErrorKind::NotConnected.into())
///     }
/// }
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let listeners = Arc::new(Mutex::new(HashMap::new()));
/// let mut nodes = Vec::new();
/// for local in ["10.0.0.1:443".parse()?, "10.0.0.2:443".parse()?] {
///     let (listener, backlog) = mpsc::channel(64);
///     listeners.lock().await.insert(local, listener);
///     let pipes = Pipes { local, backlog: backlog.into(), listeners: listeners.clone() };
///     let builder = gossip_tokio::unbound(local).cluster("pipes").seeds(["10.0.0.1:443"]);
///     nodes.push(builder.over(pipes).start().await?);
/// }
/// assert!(nodes[0].until(|node| node.live_peer_count() == 1).await);
/// # Ok(())
/// # }
/// ```
pub trait Transport: Send + Sync + 'static {
    /// A reliable, ordered byte stream.
    type Stream: AsyncRead + AsyncWrite + Send + Unpin + 'static;

    /// Opens a stream to the node at `to`.
    fn connect(&self, to: SocketAddr) -> impl Future<Output = io::Result<Self::Stream>> + Send;

    /// Waits for an incoming stream, and returns it with its source address.
    ///
    /// The source IP must match the address that the peer advertises, unless the transport
    /// [is authenticated](Self::is_authenticated) or [behind a proxy](Self::is_behind_proxy), or the node requires
    /// encryption.
    ///
    /// Defer any handshake to the first read, or one slow peer will delay all others. The first bytes must arrive
    /// within one second. After an error, the node calls this method again within 100 ms.
    fn accept(&self) -> impl Future<Output = io::Result<(Self::Stream, SocketAddr)>> + Send;

    /// Opens a stream for a request, and reports whether the peer's host accepted the connection.
    ///
    /// Implement this to provide [connection evidence](gossip_core::config::DetectorConfig::connection_evidence), with
    /// which members survive longer pauses and a lone survivor drops crashed peers. Call [`ConnectObserver::report`] as
    /// soon as TCP's `connect` returns, before any handshake. Report only new connections, because a pooled one says
    /// nothing about the peer. Set no handshake timeout, because an early failure means that the peer closed the
    /// connection.
    ///
    /// The default implementation calls [`connect`](Self::connect) and reports nothing.
    ///
    /// # Examples
    ///
    /// ```
    /// use std::{io, net::SocketAddr};
    ///
    /// use gossip_tokio::ConnectObserver;
    /// use tokio::net::TcpStream;
    ///
    /// async fn connect_observed(to: SocketAddr, observer: ConnectObserver) -> io::Result<TcpStream> {
    ///     let result = TcpStream::connect(to).await;
    ///     observer.report(&result);
    ///     result // a handshake follows here, with no timeout of its own
    /// }
    /// ```
    fn connect_observed(
        &self,
        to: SocketAddr,
        observer: ConnectObserver,
    ) -> impl Future<Output = io::Result<Self::Stream>> + Send {
        drop(observer);
        self.connect(to)
    }

    /// Opens a long-lived stream for datagrams, where latency matters more than throughput.
    ///
    /// The default implementation calls [`connect`](Self::connect).
    fn connect_datagrams(
        &self,
        to: SocketAddr,
    ) -> impl Future<Output = io::Result<Self::Stream>> + Send {
        self.connect(to)
    }

    /// Returns `true` if `stream` may carry another request. The default is `true`.
    ///
    /// Return `false` for a stream whose credentials are outdated, or for all streams to open one per request.
    fn is_reusable(_stream: &Self::Stream) -> bool {
        true
    }

    /// Returns `true` if a handshake admits only members of the cluster. The default is `false`.
    ///
    /// An authenticated peer has an extra 500 ms to send its first bytes, and may advertise an IP address other than
    /// its source address.
    fn is_authenticated(&self) -> bool {
        false
    }

    /// Returns `true` if source addresses do not identify peers. The default is `false`.
    ///
    /// See [`Tcp::behind_proxy`].
    fn is_behind_proxy(&self) -> bool {
        false
    }
}

/// The marker type that identifies this adapter in [`StartOver`].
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
