//! `gossip agent --check`: validates and prints the settings.

use std::io::{self, ErrorKind, Write};
use std::path::Path;

use gossip_tokio::error::KeysFileError;
use gossip_tokio::files::KeysFile;

use super::error::AgentError;
use super::guard::Guard;
use super::tls::Certificates;
use super::{data_dir, listeners, node};
use crate::settings::Settings;
use crate::settings::error::SettingsError;
use crate::settings::tags_file::TagChanges;
use crate::state::keyring::{Keyring, KeyringError};
use crate::util::text::print_stderr;

/// Looks for errors that would stop an agent with these settings, and prints the settings without secrets.
pub(crate) async fn check(mut settings: Settings) -> Result<(), AgentError> {
    let mut certificates = settings.tls().map(Certificates::load).transpose()?;
    // A given directory may be for another user, but the default one is this user's.
    if let Some(path) = settings.default_data_dir() {
        data_dir::check(path)
            .map_err(|source| AgentError::DataDir { path: path.into(), source })?;
    }
    let (keyring, ring) = match Keyring::open(&settings, settings.data_dir.as_deref()) {
        Err(KeyringError::Unreadable { file, source }) if is_skipped(&file, &source) => {
            Keyring::open(&settings, None)?
        }
        opened => opened?,
    };
    Guard::open(&settings, certificates.as_ref(), &keyring, &ring).await?;
    // A start survives a damaged keys file, and other users than the agent's cannot read it.
    if let Some(directory) = &settings.data_dir
        && let Err(error @ KeysFileError::OtherCluster { .. }) =
            KeysFile::new(directory.join(data_dir::KEYS), &settings.cluster).load()
    {
        return Err(AgentError::Node(error.into()));
    }
    let changes = match settings.saved_tags() {
        Err(SettingsError::Unreadable { file, source }) if is_skipped(&file, &source) => {
            TagChanges::default()
        }
        changes => changes?,
    };
    let warnings = settings.warnings(&changes);
    let tags = changes.apply(&settings.tags);
    node::check(&settings, &tags, &ring).await?;
    // The table shows the tags that the agent would start with.
    settings.tags = tags;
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
    for warning in warnings.into_iter().chain(keyring.warnings()).chain(expiry) {
        writeln!(output, "warning: {warning}")?;
    }
    Ok(())
}

/// Skips a saved file with a warning if it is private, because other users than the agent's may check its settings.
fn is_skipped(file: &Path, error: &io::Error) -> bool {
    let is_private = error.kind() == ErrorKind::PermissionDenied;
    if is_private {
        print_stderr(format_args!("warning: {} was not checked: {error}", file.display()));
    }
    is_private
}
