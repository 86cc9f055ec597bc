//! The listeners of the HTTP API and the DNS server.

use std::net::SocketAddr;

use tokio::net::TcpListener;

use super::error::AgentError;
use crate::api::Access;
use crate::dns;
use crate::util::net::resolve;

/// The default port of the HTTP API.
const HTTP_PORT: u16 = 7980;

/// Binds the HTTP listener, and returns it with its access policy.
pub(super) async fn open_http(
    address: &str,
    token: Option<&str>,
) -> Result<(TcpListener, Access), AgentError> {
    let error = |source| AgentError::Http { address: address.into(), source };
    let addresses = resolve(address, HTTP_PORT).await.map_err(error)?;
    let listener = TcpListener::bind(&addresses[..]).await.map_err(error)?;
    let access = access(listener.local_addr()?, token)?;
    Ok((listener, access))
}

/// Checks the address without opening it, since an agent may run there.
pub(super) async fn check_http(address: &str, token: Option<&str>) -> Result<(), AgentError> {
    let error = |source| AgentError::Http { address: address.into(), source };
    let addresses = resolve(address, HTTP_PORT).await.map_err(error)?;
    addresses.into_iter().try_for_each(|address| access(address, token).map(drop))
}

fn access(address: SocketAddr, token: Option<&str>) -> Result<Access, AgentError> {
    match token {
        Some(token) => Ok(Access::Token(token.into())),
        None if address.ip().is_loopback() => Ok(Access::Loopback),
        None => Err(AgentError::NoToken { address }),
    }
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
