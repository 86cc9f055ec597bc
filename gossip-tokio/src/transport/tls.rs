//! Gossip over TLS with mutual authentication.

mod stream;

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use gossip_driver::adapter::{Options, StartOver};
use gossip_driver::config::UdpMode;
use gossip_driver::error::TransportError;
use rustls::client::{Resumption, verify_server_name};
use rustls::pki_types::ServerName;
use rustls::server::ParsedCertificate;
use rustls::{ClientConfig, HandshakeKind, ServerConfig, ServerConnection};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use self::stream::{Connection, State, Stream, explain};
use super::streams::TLS_HANDSHAKE;
use super::tcp::BoundTcp;
use super::{Tcp, Tokio, Transport, node};
use crate::{ConnectObserver, Starting};

/// A mutual TLS transport, using [`rustls`].
///
/// Pass it to [`over`](gossip_driver::Builder::over), which also lists the limits of stream transports. All traffic
/// uses the node's single TCP port. Requires the `tls` feature.
///
/// Members are dialed by IP address, so certificates name the cluster instead of the host. Each certificate must be
/// valid for that name, for both server and client authentication. A peer with an invalid or missing certificate is
/// rejected with a [warning](gossip_driver::events::Warning::ConnectionRefused).
///
/// # Examples
///
/// Your application chooses the rustls crypto provider. This example needs `cargo add rustls --no-default-features
/// --features ring`. It leaves out P-384, which costs several times as much as X25519 in ring, because a starting
/// cluster performs two handshakes per pair of members.
///
/// ```no_run
/// use std::sync::Arc;
///
/// use gossip_tokio::Tls;
/// use gossip_tokio::rustls::crypto::{CryptoProvider, ring};
/// use gossip_tokio::rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
/// use gossip_tokio::rustls::server::WebPkiClientVerifier;
/// use gossip_tokio::rustls::{ClientConfig, RootCertStore, ServerConfig};
///
/// # async fn run() -> Result<(), Box<dyn std::error::Error>> {
/// let mut roots = RootCertStore::empty();
/// roots.add(CertificateDer::from_pem_file("ca.pem")?)?;
/// let roots = Arc::new(roots);
/// let chain: Vec<_> = CertificateDer::pem_file_iter("node.pem")?.collect::<Result<_, _>>()?;
/// let key = PrivateKeyDer::from_pem_file("node.key")?;
///
/// // Otherwise rustls would prefer P-384, which is slow in ring.
/// let kx_groups = vec![ring::kx_group::X25519, ring::kx_group::SECP256R1];
/// #[allow(deprecated, reason = "only aws-lc-rs has a post-quantum key exchange")]
/// let provider = Arc::new(CryptoProvider { kx_groups, ..ring::default_provider() });
/// let client = ClientConfig::builder_with_provider(Arc::clone(&provider))
///     .with_safe_default_protocol_versions()?
///     .with_root_certificates(Arc::clone(&roots))
///     .with_client_auth_cert(chain.clone(), key.clone_key())?;
/// let verifier = WebPkiClientVerifier::builder_with_provider(roots, Arc::clone(&provider)).build()?;
/// let server = ServerConfig::builder_with_provider(provider)
///     .with_safe_default_protocol_versions()?
///     .with_client_cert_verifier(verifier)
///     .with_single_cert(chain, key)?;
/// let tls = Tls::new(client, server, "orders.internal");
/// let gossip = gossip_tokio::bind("0.0.0.0").cluster("orders").over(tls).start().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Tls {
    tcp: Tcp,
    name: String,
    configs: Arc<Mutex<Configs>>,
}

impl Tls {
    /// Creates a transport for a cluster whose certificates are issued for the DNS name `name`.
    ///
    /// `server` must verify client certificates, and `client` must present one. Session resumption is disabled, because
    /// it would skip the check for an expired certificate.
    pub fn new(
        client: impl Into<Arc<ClientConfig>>,
        server: impl Into<Arc<ServerConfig>>,
        name: impl Into<String>,
    ) -> Self {
        let configs = Arc::new(Mutex::new(Configs::new(client.into(), server.into())));
        Self { tcp: Tcp::new(), name: name.into(), configs }
    }

    /// Declares that a proxy hides the source addresses of connections, which turns off the per-source limit.
    ///
    /// The proxy must pass TLS through without terminating it.
    #[must_use]
    pub fn behind_proxy(self) -> Self {
        Self { tcp: self.tcp.behind_proxy(), ..self }
    }

    /// Replaces the TLS configurations in this transport and all its clones.
    ///
    /// Keep a clone to rotate the certificates of a running node. New connections use the new configurations
    /// immediately. A pooled connection serves at most one more incoming request, and datagram streams are replaced
    /// within about an hour.
    pub fn reload(
        &self,
        client: impl Into<Arc<ClientConfig>>,
        server: impl Into<Arc<ServerConfig>>,
    ) {
        let configs = Configs::new(client.into(), server.into());
        let mut current = self.configs.lock().unwrap_or_else(PoisonError::into_inner);
        current.is_outdated.store(true, Ordering::Relaxed);
        *current = configs;
    }

    fn configs(&self) -> Configs {
        self.configs.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

#[derive(Clone, Debug)]
struct Configs {
    client: Arc<ClientConfig>,
    server: Arc<ServerConfig>,
    /// Set by the next reload.
    is_outdated: Arc<AtomicBool>,
}

impl Configs {
    fn new(mut client: Arc<ClientConfig>, mut server: Arc<ServerConfig>) -> Self {
        Arc::make_mut(&mut client).resumption = Resumption::disabled();
        Arc::make_mut(&mut server).send_tls13_tickets = 0;
        Self { client, server, is_outdated: Arc::default() }
    }
}

impl StartOver<Tokio, Tls> for Starting {
    fn start_over(options: Options, tls: Tls) -> Self {
        Box::pin(async {
            let name = ServerName::try_from(tls.name.clone());
            let name = name.map_err(|_| TransportError::ServerName(tls.name.clone()))?;
            node::spawn(options.over_tls(), |prepared| {
                let accepts_plain = prepared.mode != UdpMode::Off;
                Ok(BoundTls { tcp: tls.tcp.open(prepared)?, tls, name, accepts_plain })
            })
            .await
        })
    }
}

/// The TLS sockets of a running node.
struct BoundTls {
    tcp: BoundTcp,
    tls: Tls,
    name: ServerName<'static>,
    /// Whether the cluster is still moving from UDP, with its plain requests.
    accepts_plain: bool,
}

impl BoundTls {
    async fn connect_on(&self, tcp: TcpStream) -> io::Result<Stream> {
        let Configs { client, is_outdated, .. } = self.tls.configs();
        let connector = TlsConnector::from(client);
        let stream = connector.connect(self.name.clone(), tcp).await.map_err(explain)?;
        Ok(Stream { state: State::Open(Box::new(stream)), is_outdated })
    }
}

impl Transport for BoundTls {
    type Stream = Stream;

    async fn connect(&self, to: SocketAddr) -> io::Result<Stream> {
        self.connect_on(self.tcp.connect(to).await?).await
    }

    async fn connect_observed(
        &self,
        to: SocketAddr,
        observer: ConnectObserver,
    ) -> io::Result<Stream> {
        self.connect_on(self.tcp.connect_observed(to, observer).await?).await
    }

    async fn accept(&self) -> io::Result<(Stream, SocketAddr)> {
        let (tcp, from) = self.tcp.accept().await?;
        let Configs { server, is_outdated, .. } = self.tls.configs();
        let acceptor = TlsAcceptor::from(server);
        let handshake = accept_on(tcp, acceptor, self.name.clone(), self.accepts_plain);
        Ok((Stream { state: State::Handshake(Box::pin(handshake)), is_outdated }, from))
    }

    async fn connect_datagrams(&self, to: SocketAddr) -> io::Result<Stream> {
        self.connect_on(self.tcp.connect_datagrams(to).await?).await
    }

    fn is_reusable(stream: &Stream) -> bool {
        !stream.is_outdated.load(Ordering::Relaxed)
    }

    /// No datagram stream is ever accepted in plain.
    fn is_authenticated(&self) -> bool {
        true
    }

    fn is_behind_proxy(&self) -> bool {
        self.tcp.is_behind_proxy()
    }
}

/// Makes the handshake of an accepted connection, unless it is a plain request that the node accepts.
async fn accept_on(
    tcp: TcpStream,
    acceptor: TlsAcceptor,
    name: ServerName<'static>,
    accepts_plain: bool,
) -> io::Result<Box<dyn Connection>> {
    let mut first = [0];
    match (tcp.peek(&mut first).await?, first) {
        (0, _) => Err(ErrorKind::UnexpectedEof.into()),
        (_, [TLS_HANDSHAKE]) => {
            let stream = acceptor.accept(tcp).await?;
            verify_client(stream.get_ref().1, &name)
                .map_err(|error| io::Error::new(ErrorKind::InvalidData, error))?;
            Ok(Box::new(stream))
        }
        (_, [0 | 1]) if accepts_plain => Ok(Box::new(tcp)),
        _ => Err(io::Error::new(ErrorKind::InvalidData, "the peer does not use TLS")),
    }
}

/// Checks that a client has just shown a certificate, which names the cluster. Its CA may also sign those of other
/// services.
fn verify_client(
    connection: &ServerConnection,
    name: &ServerName<'_>,
) -> Result<(), rustls::Error> {
    if connection.handshake_kind() == Some(HandshakeKind::Resumed) {
        return Err(rustls::Error::General("the peer tried to resume a session".to_owned()));
    }
    let certificate = connection.peer_certificates().and_then(<[_]>::first);
    let certificate = certificate.ok_or(rustls::Error::NoCertificatesPresented)?;
    verify_server_name(&ParsedCertificate::try_from(certificate)?, name)
}
