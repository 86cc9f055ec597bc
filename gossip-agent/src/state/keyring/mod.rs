//! The agent's keyring: the key file, and the changes that commands and other members have made since.

mod changes;
mod file;
mod reload;

use std::io;
use std::path::{Path, PathBuf};

use gossip_tokio::seal::{SealKeyId, SealMode};
use gossip_tokio::{KeyRing, Seal, SealKey};

use self::changes::Changes;
use crate::settings::Settings;

/// The reason why an agent has no usable keyring.
#[derive(Debug, thiserror::Error)]
pub(crate) enum KeyringError {
    #[error("cannot read the saved keyring {}", file.display())]
    Unreadable { file: PathBuf, source: io::Error },
    // Starting without the file could bring back a removed key.
    #[error(
        "the saved keyring {} is damaged, or needs a newer release of gossip: restore it, or delete it to use only \
         the key file",
        .0.display()
    )]
    Damaged(PathBuf),
    #[error(
        "`gossip seal remove` has removed every key in the key file: put the cluster's current key there; only \
         if the removal was a mistake, delete `keyring` in the data directory"
    )]
    AllRemoved,
    #[error(
        "the key file and the saved keyring together have more than eight keys: shorten the key file, or delete \
         `keyring` in the data directory"
    )]
    TooMany,
}

/// The changes to the keyring, and their file.
#[derive(Default)]
pub(crate) struct Keyring {
    changes: Changes,
    /// `None` without a data directory.
    path: Option<PathBuf>,
    /// What the file holds.
    saved: Changes,
    /// The retired keys that the last start or reload has installed again.
    restored: Vec<SealKeyId>,
}

impl Keyring {
    /// Reads the saved changes, and applies them to the settings. Also returns the keyring to start the node with.
    pub(crate) fn open(
        settings: &Settings,
        data_dir: Option<&Path>,
    ) -> Result<(Self, KeyRing), KeyringError> {
        let path = data_dir.map(|directory| directory.join("keyring"));
        let saved = path.as_deref().map(file::read).transpose()?.unwrap_or_default();
        let restored = saved.restored_by(&settings.keys);
        let mut changes = saved.clone();
        let (keys, mode) = changes.apply(&settings.keys, settings.seal);
        if keys.is_empty() && !settings.keys.is_empty() {
            return Err(KeyringError::AllRemoved);
        }
        changes.list(&settings.keys, &keys);
        // After a start without it, the same key file must not count as a replacement.
        if let Some(first) = settings.keys.first() {
            changes.configured_primary = Some(first.id());
        }
        changes.configured_mode = settings.seal;
        changes.record(&keys, mode);
        let ring = if keys.is_empty() {
            KeyRing::default()
        } else {
            KeyRing::new(keys).or(Err(KeyringError::TooMany))?.mode(mode)
        };
        let ring = ring.retired(changes.removed.iter().chain(&changes.retired).copied());
        let ring =
            if settings.learn_keys && !settings.keys.is_empty() { ring.learning() } else { ring };
        Ok((Self { changes, path, saved, restored }, ring))
    }

    /// Returns whether changes survive a restart.
    pub(crate) fn is_persistent(&self) -> bool {
        self.path.is_some()
    }

    /// Returns the saved keys that the key file did not list.
    pub(crate) fn saved_keys(&self) -> &[SealKey] {
        &self.saved.added
    }

    /// Returns the saved mode, or `None` if none is saved.
    pub(crate) fn saved_mode(&self) -> Option<SealMode> {
        self.saved.mode
    }

    /// Returns whether a command has removed a key, or the key file has dropped it.
    pub(crate) fn is_retired(&self, id: SealKeyId) -> bool {
        self.changes.removed.contains(&id) || self.changes.retired.contains(&id)
    }

    /// Records that a command has removed a key.
    pub(crate) fn on_removed(&mut self, id: SealKeyId) {
        self.changes.removed.retain(|removed| *removed != id);
        self.changes.removed.insert(0, id);
    }

    /// Describes each key about which the key file and the keyring disagree.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let Changes { listed, added, removed, .. } = &self.changes;
        let mut warnings = Vec::new();
        for id in listed.iter().filter(|id| removed.contains(id)) {
            warnings.push(format!(
                "encryption key {id} is in the key file, but was removed: delete it there; only if the removal \
                 was a mistake, run `gossip seal add`"
            ));
        }
        for id in &self.restored {
            warnings.push(format!(
                "encryption key {id} was retired, and is accepted again because the key file lists it: check \
                 whether that file is outdated"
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
                format!(
                    "the keyring has changed, but cannot be saved to {file}: {error}; \
                    run `gossip reload` to try again"
                )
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
