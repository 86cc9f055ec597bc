//! `gossip agent --check`: the settings, without an agent.

use std::io::{self, Write};
use std::net::SocketAddr;

use super::{Settings, http};
use crate::agent::error::AgentError;
use crate::agent::node;
use crate::agent::tls::Certificates;
use crate::dns;

/// Looks for errors that would stop an agent with these settings, and prints the settings without secrets.
pub(crate) async fn check(settings: &Settings) -> Result<(), AgentError> {
    let mut certificates = settings.tls().map(Certificates::load).transpose()?;
    node::check(settings).await?;
    if let Some(address) = &settings.http {
        http::check(address, settings.token.as_deref()).await?;
    }
    if let Some(address) = &settings.dns {
        check_dns(address, &settings.cluster).await?;
    }
    let mut output = io::stdout();
    for (name, _, value) in settings.table() {
        writeln!(output, "{name:<10} {value}")?;
    }
    let expiry = certificates.as_mut().and_then(Certificates::take_expiry_warning);
    for warning in settings.warnings().into_iter().chain(expiry) {
        writeln!(output, "warning: {warning}")?;
    }
    Ok(())
}

/// Resolves the address of the DNS server, and checks the name of the cluster.
pub(crate) async fn check_dns(address: &str, cluster: &str) -> Result<Vec<SocketAddr>, AgentError> {
    let error = |source| AgentError::Dns { address: address.into(), source };
    dns::check(cluster).map_err(error)?;
    http::resolve(address, dns::PORT).await.map_err(error)
}
