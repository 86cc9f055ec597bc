//! Keeps a default data directory from carrying one cluster's keys and peers into another.
//!
//! Nobody has chosen such a directory, and two clusters can have the same name. So the directory records which settings
//! it was used with, and a start must have something in common with them.

mod record;
mod seeds;

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use gossip_core::{Config, Epoch, Instant, Local, NodeId};
use gossip_tokio::files::{KeysFile, Snapshot};
use gossip_tokio::seal::SealMode;
use gossip_tokio::{KeyRing, Node, SealKey};

use self::record::Record;
use super::data_dir::{KEYS, SNAPSHOT};
use super::tls::Certificates;
use crate::settings::Settings;
use crate::state::keyring::Keyring;

/// The name of the record in the data directory.
const FILE: &str = "cluster";

/// The reason why an agent must not use its default data directory.
#[derive(Debug, thiserror::Error)]
pub(crate) enum GuardError {
    #[error(
        "the default data directory {} may belong to another cluster: {reason}\n\n\
         For another cluster, choose another --cluster or --data-dir, delete that directory, or use --ephemeral to \
         keep nothing.\n\
         Only if this is the same cluster, delete the `{FILE}` file in that directory.",
        directory.display()
    )]
    Refused { directory: PathBuf, reason: String },
    #[error("cannot write {}", file.display())]
    Unwritable { file: PathBuf, source: io::Error },
}

/// The record of a data directory.
pub(super) struct Guard {
    file: PathBuf,
    /// The settings that the cluster is known by.
    current: Record,
    /// What the file holds.
    saved: Option<Record>,
    /// The seeds that were found to be this agent itself at the start.
    own_seeds: BTreeSet<String>,
}

impl Guard {
    /// Checks that a default directory suits the settings, and writes nothing.
    ///
    /// Returns `None` if there is no record to keep. `ring` is the keyring that the node would start with.
    pub(super) async fn open(
        settings: &Settings,
        certificates: Option<&Certificates>,
        keyring: &Keyring,
        ring: &KeyRing,
    ) -> Result<Option<Self>, GuardError> {
        let Some(directory) = &settings.data_dir else { return Ok(None) };
        let file = directory.join(FILE);
        let new = Record::of(settings, certificates);
        let saved = Record::read(&file);
        if settings.default_data_dir().is_none() {
            // A given directory is the operator's choice. But it may be a default one, whose record must stay true.
            let Ok(Some(saved)) = saved else { return Ok(None) };
            return Ok(Some(Self::new(file, Some(saved), new, settings).await));
        }
        let refusal = |reason| GuardError::Refused { directory: directory.clone(), reason };
        let saved = saved.map_err(|error| refusal(format!("cannot read `{FILE}`: {error}")))?;
        if let Some(old) = &saved {
            let is_encrypted = check_encryption(old, keyring, &new, ring)
                .map_err(|reason| refusal(reason.into()))?;
            let has_keys = || has_keys(directory, &settings.cluster);
            if !is_encrypted
                && seeds::lead_elsewhere(old, &peers(directory), has_keys, &new, settings).await
            {
                return Err(refusal("it was used with other seeds and peers".into()));
            }
        }
        Ok(Some(Self::new(file, saved, new, settings).await))
    }

    async fn new(file: PathBuf, saved: Option<Record>, new: Record, settings: &Settings) -> Self {
        let current = saved.clone().unwrap_or_else(|| new.clone());
        let own_seeds = seeds::own_seeds(&current, &new, settings).await;
        let mut guard = Self { file, current, saved, own_seeds };
        guard.replace(new);
        guard
    }

    /// Returns whether the directory has a record, even an outdated one.
    pub(super) fn has_record(&self) -> bool {
        self.saved.is_some()
    }

    /// Follows the settings of a running node with this primary key. Returns whether the record has changed.
    pub(super) fn follow(
        &mut self,
        settings: &Settings,
        certificates: Option<&Certificates>,
        primary: Option<&SealKey>,
    ) -> bool {
        let old = self.current.clone();
        let mut new = Record::of(settings, certificates);
        let is_in_use = primary.is_some_and(|key| settings.keys.contains(key));
        // A reload has refused this key file, so a restart must not accept it.
        if !is_in_use && new.encryption_keys.is_disjoint(&old.encryption_keys) {
            new.encryption_keys = old.encryption_keys.clone();
        }
        self.replace(new);
        self.current != old
    }

    pub(super) fn is_saved(&self) -> bool {
        self.saved.as_ref() == Some(&self.current)
    }

    fn replace(&mut self, mut new: Record) {
        // Without other seeds, an agent stays in the cluster that the former ones led to.
        if new.seeds.is_subset(&self.own_seeds) && !new.discover {
            new.seeds = self.current.seeds.clone();
            new.discover = self.current.discover;
        }
        self.current = new;
    }

    /// Writes the file unless it is up to date.
    pub(super) fn save(&mut self) -> Result<(), GuardError> {
        if !self.is_saved() {
            let written = self.current.write(&self.file);
            written.map_err(|source| GuardError::Unwritable { file: self.file.clone(), source })?;
            self.saved = Some(self.current.clone());
        }
        Ok(())
    }
}

/// Checks that an agent with the new settings could talk to one with the old settings and the saved keyring.
///
/// Returns whether the new settings reject plaintext, so that they can reach no other cluster.
fn check_encryption(
    old: &Record,
    keyring: &Keyring,
    new: &Record,
    ring: &KeyRing,
) -> Result<bool, &'static str> {
    let mut known = old.encryption_keys.clone();
    known.extend(ids(keyring.saved_keys()));
    // A key that a command has removed is in the key file, but not in the ring.
    let shares_key =
        !known.is_disjoint(&new.encryption_keys) && !known.is_disjoint(&ids(ring.keys()));
    let shares_authority = !old.authorities.is_disjoint(&new.authorities);
    // Keys that only commands have added come with the directory, so the settings cannot lack them.
    let required_keys = !old.encryption_keys.is_empty()
        && keyring.saved_mode().is_none_or(|mode| mode == SealMode::Require);
    let was_encrypted = old.tls_only || required_keys;
    let is_encrypted =
        new.tls_only || (!new.encryption_keys.is_empty() && ring.rejects_plaintext());
    if !shares_key && !known.is_empty() && !new.encryption_keys.is_empty() {
        Err("it shares no encryption key with the key file")
    } else if shares_key || shares_authority {
        Ok(is_encrypted)
    } else if !old.authorities.is_empty() && !new.authorities.is_empty() {
        Err("it shares no CA with `tls-ca`, or was used with another `tls-name`")
    } else if was_encrypted {
        Err("it was used with encryption that these settings lack")
    } else if is_encrypted {
        Err("it was used in plaintext, which these settings reject")
    } else {
        Ok(false)
    }
}

fn ids(keys: &[SealKey]) -> BTreeSet<String> {
    keys.iter().map(|key| key.id().to_string()).collect()
}

/// Returns the saved peers. The node reports a snapshot that cannot be read.
fn peers(directory: &Path) -> Vec<SocketAddr> {
    let snapshot = Snapshot::load(&directory.join(SNAPSHOT)).ok().flatten();
    snapshot.map(|snapshot| snapshot.members).unwrap_or_default()
}

/// Returns whether the directory may have shared keys, or a history of them.
fn has_keys(directory: &Path, cluster: &str) -> bool {
    let Ok(saved) = KeysFile::new(directory.join(KEYS), cluster).load() else { return true };
    let Some(saved) = saved else { return false };
    let local =
        Local::new(NodeId::from_u128(1), Epoch::default(), SocketAddr::from(([127, 0, 0, 1], 1)));
    let mut node =
        Node::new(Instant::ORIGIN, local, Config::lan(), [0; 32]).expect("the preset is valid");
    let restored = node.restore_shared_keys(Instant::ORIGIN, &saved.bytes, Duration::ZERO);
    let mut export = Vec::new();
    node.export_shared_keys(Instant::ORIGIN, &mut export);
    restored.is_err() || !export.is_empty()
}
