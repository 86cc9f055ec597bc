//! The file `keyring` in the data directory.

use std::fmt::Display;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::str::FromStr;

use gossip_tokio::SealKey;
use serde::{Deserialize, Serialize};

use super::KeyringError;
use super::changes::Changes;
use crate::util::file::replace_file;

/// [`Changes`] as JSON.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Saved {
    format: Format,
    listed: Vec<String>,
    added: Vec<SavedKey>,
    removed: Vec<String>,
    retired: Vec<String>,
    primary: Option<String>,
    configured_primary: Option<String>,
    mode: Option<String>,
    configured_mode: Option<String>,
}

/// The versions of the format. Later releases must read all of them, and `tests/stored` has a sample of each.
#[derive(Serialize, Deserialize)]
enum Format {
    #[serde(rename = "gossip-keyring/1")]
    V1,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct SavedKey {
    secret: String,
    shareable: bool,
}

/// Reads the file, which need not exist yet.
pub(super) fn read(path: &Path) -> Result<Changes, KeyringError> {
    match fs::read(path) {
        // The parser's message could quote a secret.
        Ok(json) => decode(&json).ok_or_else(|| KeyringError::Damaged(path.into())),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Changes::default()),
        Err(source) => Err(KeyringError::Unreadable { file: path.into(), source }),
    }
}

pub(super) fn write(path: &Path, changes: &Changes) -> io::Result<()> {
    replace_file(path, &encode(changes))
}

fn encode(changes: &Changes) -> String {
    let save = |key: &SealKey| SavedKey {
        secret: key.reveal().to_string(),
        shareable: key.is_shareable(),
    };
    let saved = Saved {
        format: Format::V1,
        listed: texts(&changes.listed),
        added: changes.added.iter().map(save).collect(),
        removed: texts(&changes.removed),
        retired: texts(&changes.retired),
        primary: changes.primary.map(|id| id.to_string()),
        configured_primary: changes.configured_primary.map(|id| id.to_string()),
        mode: changes.mode.map(|mode| mode.to_string()),
        configured_mode: changes.configured_mode.map(|mode| mode.to_string()),
    };
    serde_json::to_string_pretty(&saved).expect("strings are JSON")
}

fn decode(json: &[u8]) -> Option<Changes> {
    let saved: Saved = serde_json::from_slice(json).ok()?;
    let restore = |saved: &SavedKey| {
        let key: SealKey = saved.secret.parse().ok()?;
        Some(if saved.shareable { key.shareable() } else { key })
    };
    Some(Changes {
        listed: parse_all(saved.listed)?,
        added: saved.added.iter().map(restore).collect::<Option<_>>()?,
        removed: parse_all(saved.removed)?,
        retired: parse_all(saved.retired)?,
        primary: parse_all(saved.primary)?.pop(),
        configured_primary: parse_all(saved.configured_primary)?.pop(),
        mode: parse_all(saved.mode)?.pop(),
        configured_mode: parse_all(saved.configured_mode)?.pop(),
    })
}

fn texts(values: &[impl Display]) -> Vec<String> {
    values.iter().map(ToString::to_string).collect()
}

fn parse_all<T: FromStr>(texts: impl IntoIterator<Item = String>) -> Option<Vec<T>> {
    texts.into_iter().map(|text| text.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORED: &str = include_str!("../../../tests/stored/keyring-1.json");

    #[test]
    fn stored_file_is_written_again_unchanged() {
        assert_eq!(encode(&decode(STORED.as_bytes()).unwrap()), STORED.trim_end());
    }

    #[test]
    fn truncated_or_newer_file_is_refused() {
        for len in 0..STORED.trim_end().len() {
            assert_eq!(decode(&STORED.as_bytes()[..len]), None, "{len}");
        }
        assert_eq!(decode(STORED.replace("keyring/1", "keyring/2").as_bytes()), None);
    }
}
