//! The listeners of the HTTP API and the DNS server.

use std::net::SocketAddr;

use tokio::net::TcpListener;

use super::error::AgentError;
use crate::dns;
use crate::util::net::resolve;

/// The default port of the HTTP API.
const HTTP_PORT: u16 = 7980;

/// Binds the HTTP listener.
pub(super) async fn open_http(address: &str) -> Result<TcpListener, AgentError> {
    let addresses = check_http(address).await?;
    let opened = TcpListener::bind(&addresses[..]).await;
    opened.map_err(|source| AgentError::Http { address: address.into(), source })
}

/// Resolves the address of the HTTP interface.
pub(super) async fn check_http(address: &str) -> Result<Vec<SocketAddr>, AgentError> {
    let resolved = resolve(address, HTTP_PORT).await;
    resolved.map_err(|source| AgentError::Http { address: address.into(), source })
}

/// Binds the DNS server.
pub(super) async fn open_dns(address: &str, cluster: &str) -> Result<dns::Server, AgentError> {
    let addresses = check_dns(address, cluster).await?;
    let opened = dns::Server::open(&addresses, cluster).await;
    opened.map_err(|source| AgentError::Dns { address: address.into(), source })
}

/// Resolves the address of the DNS server, and checks the name of the cluster.
pub(super) async fn check_dns(address: &str, cluster: &str) -> Result<Vec<SocketAddr>, AgentError> {
    let error = |source| AgentError::Dns { address: address.into(), source };
    dns::check(cluster).map_err(error)?;
    resolve(address, dns::PORT).await.map_err(error)
}
