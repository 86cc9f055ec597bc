//! `gossip agent --check`: validates and prints the settings.

use std::io::{self, Write};

use super::error::AgentError;
use super::tls::Certificates;
use super::{listeners, node};
use crate::settings::Settings;
use crate::state::keyring::Keyring;

/// Looks for errors that would stop an agent with these settings, and prints the settings without secrets.
pub(crate) async fn check(settings: &Settings) -> Result<(), AgentError> {
    let mut certificates = settings.tls().map(Certificates::load).transpose()?;
    let (keyring, ring) = Keyring::open(settings)?;
    node::check(settings, &ring).await?;
    if let Some(address) = &settings.http {
        listeners::check_http(address).await?;
    }
    if let Some(address) = &settings.dns {
        listeners::check_dns(address, &settings.cluster).await?;
    }
    let mut output = io::stdout();
    for (name, _, value) in settings.table() {
        writeln!(output, "{name:<10} {value}")?;
    }
    let expiry = certificates.as_mut().and_then(Certificates::take_expiry_warning);
    for warning in settings.warnings().into_iter().chain(keyring.warnings()).chain(expiry) {
        writeln!(output, "warning: {warning}")?;
    }
    Ok(())
}
