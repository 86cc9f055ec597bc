//! The agent's keyring: the key file, and the changes that commands and other members have made since.

mod changes;
mod file;
mod reload;

use std::io;
use std::path::PathBuf;

use gossip_tokio::seal::{SealError, SealKeyId};
use gossip_tokio::{KeyRing, Seal};

use self::changes::Changes;
use crate::settings::Settings;

/// The reason why an agent has no usable keyring.
#[derive(Debug, thiserror::Error)]
pub(crate) enum KeyringError {
    // Starting without the file could bring back a removed key.
    #[error("cannot read the saved keyring {}: {reason}; restore it, or delete it to use only the key file", file.display())]
    Unreadable { file: PathBuf, reason: io::Error },
    #[error(
        "`gossip seal remove` has removed every key in the key file: put the cluster's current key there, or \
         delete `keyring` in the data directory to restore them"
    )]
    AllRemoved,
    #[error("the key file and the keys from `gossip seal add` do not fit in one keyring: {0}")]
    TooMany(SealError),
}

/// The changes to the keyring, and their file.
#[derive(Default)]
pub(crate) struct Keyring {
    changes: Changes,
    /// `None` without a data directory.
    path: Option<PathBuf>,
    /// What the file holds.
    saved: Changes,
}

impl Keyring {
    /// Reads the saved changes, and applies them to the settings. Also returns the keyring to start the node with.
    pub(crate) fn open(settings: &Settings) -> Result<(Self, KeyRing), KeyringError> {
        let path = settings.data_dir.as_ref().map(|directory| directory.join("keyring"));
        let saved = match &path {
            Some(file) => file::read(file)
                .map_err(|reason| KeyringError::Unreadable { file: file.clone(), reason })?,
            None => Changes::default(),
        };
        let mut changes = saved.clone();
        let (keys, mode) = changes.apply(&settings.keys, settings.seal);
        if keys.is_empty() && !settings.keys.is_empty() {
            return Err(KeyringError::AllRemoved);
        }
        changes.list(&settings.keys, &keys);
        changes.configured_primary = settings.keys.first().map(|key| key.id());
        changes.configured_mode = settings.seal;
        changes.record(&keys, mode);
        let ring = if keys.is_empty() {
            KeyRing::default()
        } else {
            KeyRing::new(keys).map_err(KeyringError::TooMany)?.mode(mode)
        };
        let ring = ring.retired(changes.removed.iter().chain(&changes.retired).copied());
        let ring =
            if settings.learn_keys && !settings.keys.is_empty() { ring.learning() } else { ring };
        Ok((Self { changes, path, saved }, ring))
    }

    /// Returns whether changes survive a restart.
    pub(crate) fn is_persistent(&self) -> bool {
        self.path.is_some()
    }

    /// Records that a command has removed a key.
    pub(crate) fn on_removed(&mut self, id: SealKeyId) {
        self.changes.removed.insert(0, id);
    }

    /// Describes each key about which the key file and the keyring disagree.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let Changes { listed, added, removed, .. } = &self.changes;
        let mut warnings = Vec::new();
        for id in listed.iter().filter(|id| removed.contains(id)) {
            warnings.push(format!(
                "encryption key {id} is in the key file, but was removed: delete it there, or restore it with \
                 `gossip seal add`"
            ));
        }
        // Without a key file, there is nothing to disagree with.
        if !listed.is_empty() {
            for id in added.iter().map(|key| key.id()) {
                warnings.push(format!(
                    "encryption key {id} is installed, but not in the key file: add it there, or run \
                     `gossip seal remove {id}`"
                ));
            }
        }
        warnings
    }

    /// Records the node's keyring, and writes the file unless it is up to date.
    pub(super) fn save(&mut self, seal: Seal<'_>) -> Result<(), String> {
        self.record(seal);
        if let Some(path) = &self.path
            && self.changes != self.saved
        {
            file::write(path, &self.changes).map_err(|error| {
                let file = path.display();
                format!("the keyring has changed, but cannot be saved to {file}: {error}; run `gossip reload` to try again")
            })?;
            self.saved = self.changes.clone();
        }
        Ok(())
    }

    fn record(&mut self, seal: Seal<'_>) {
        let keys = Vec::from_iter(seal.keys().into_iter().map(|status| status.key));
        self.changes.record(&keys, seal.mode());
    }
}
