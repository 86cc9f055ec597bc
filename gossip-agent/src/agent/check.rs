//! `gossip agent --check`: validates and prints the settings.

use std::io::{self, ErrorKind, Write};

use super::error::AgentError;
use super::tls::Certificates;
use super::{listeners, node};
use crate::settings::Settings;
use crate::state::keyring::{Keyring, KeyringError};
use crate::util::text::print_stderr;

/// Looks for errors that would stop an agent with these settings, and prints the settings without secrets.
pub(crate) async fn check(settings: &Settings) -> Result<(), AgentError> {
    let mut certificates = settings.tls().map(Certificates::load).transpose()?;
    let (keyring, ring) = match Keyring::open(settings, settings.data_dir.as_deref()) {
        // Other users than the agent's may check its settings.
        Err(KeyringError::Unreadable { file, source })
            if source.kind() == ErrorKind::PermissionDenied =>
        {
            print_stderr(format_args!("warning: {} was not checked: {source}", file.display()));
            Keyring::open(settings, None)?
        }
        opened => opened?,
    };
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
