//! Environment variables and the home directory.

use std::ffi::{OsStr, OsString};
use std::path::PathBuf;

/// Returns an environment variable without surrounding whitespace, which a file with CRLF line endings leaves there.
/// An empty one counts as unset: container tools pass unset ones that way.
pub(crate) fn env_var(name: impl AsRef<OsStr>) -> Option<OsString> {
    let mut value = std::env::var_os(name)?;
    if let Some(text) = value.to_str() {
        value = text.trim().into();
    }
    (!value.is_empty()).then_some(value)
}

/// Expands a leading `~` to the home directory, which a shell does not do in `--flag=~/path` or in a file.
pub(crate) fn expand_tilde(path: PathBuf) -> PathBuf {
    match (path.strip_prefix("~"), std::env::home_dir()) {
        (Ok(rest), Some(home)) if !path.exists() => home.join(rest),
        _ => path,
    }
}
