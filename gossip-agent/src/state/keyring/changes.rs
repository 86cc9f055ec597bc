//! How the keyring differs from the settings.
//!
//! Only differences are kept, so a key that leaves the key file cannot come back from here, and the data directory
//! holds no copy of the file's secrets.

use gossip_tokio::SealKey;
use gossip_tokio::seal::{SealKeyId, SealMode};

/// Number of retired keys to remember, as many as the node does.
const MAX_RETIRED: usize = 32;

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Changes {
    /// The keys that the key file listed when it was last applied, and any that it dropped but are still installed.
    pub(super) listed: Vec<SealKeyId>,
    /// The installed keys that the key file does not list.
    pub(super) added: Vec<SealKey>,
    /// The keys that a command removed, most recent first. Only a command brings them back.
    pub(super) removed: Vec<SealKeyId>,
    /// The other keys that are no longer installed, most recent first. Other members cannot bring them back.
    pub(super) retired: Vec<SealKeyId>,
    /// The primary key, which lasts while the key file starts with `configured_primary`.
    pub(super) primary: Option<SealKeyId>,
    pub(super) configured_primary: Option<SealKeyId>,
    /// The mode, which lasts while the setting is `configured_mode`. `None` without keys.
    pub(super) mode: Option<SealMode>,
    pub(super) configured_mode: Option<SealMode>,
}

impl Changes {
    /// Returns whether a key file replaces the whole keyring: it lacks its former first key and every changed key.
    ///
    /// The old file may have listed the added keys while the agent did not read it.
    fn is_replaced_by(&self, file: &[SealKey]) -> bool {
        let primaries = [self.configured_primary, self.primary].into_iter().flatten();
        let dropped = self.removed.iter().chain(&self.retired).copied();
        let mut known = primaries.chain(dropped).chain(self.added.iter().map(SealKey::id));
        !file.is_empty() && !known.any(|id| contains(file, id))
    }

    /// Returns the retired keys that a key file lists again.
    pub(super) fn restored_by(&self, file: &[SealKey]) -> Vec<SealKeyId> {
        file.iter().map(SealKey::id).filter(|id| self.retired.contains(id)).collect()
    }

    /// Returns the keys, primary key first, and the mode that result from a key file and the setting `seal`.
    pub(super) fn apply(
        &self,
        file: &[SealKey],
        configured_mode: Option<SealMode>,
    ) -> (Vec<SealKey>, SealMode) {
        let listed = file.iter().filter(|key| !self.removed.contains(&key.id()));
        let added = if self.is_replaced_by(file) { &[][..] } else { &self.added };
        let added = added.iter().filter(|key| !file.contains(key));
        let mut keys = Vec::from_iter(listed.chain(added).cloned());
        if file.first().map(SealKey::id) == self.configured_primary {
            keys.sort_by_key(|key| Some(key.id()) != self.primary);
        }
        let mode = if configured_mode == self.configured_mode {
            self.mode.or(configured_mode)
        } else {
            // Keys that remain without a key file keep their mode, so that the agent does not fall back to plaintext.
            configured_mode.or(self.mode)
        };
        (keys, mode.unwrap_or(SealMode::Plain))
    }

    /// Records what the key file lists now, and retires the keys that it has dropped unless they are still installed.
    pub(super) fn list(&mut self, file: &[SealKey], installed: &[SealKey]) {
        let before = std::mem::replace(&mut self.listed, file.iter().map(SealKey::id).collect());
        // A start without a key file says nothing about its keys.
        if file.is_empty() {
            return;
        }
        for id in before.into_iter().filter(|id| !contains(file, *id)) {
            if contains(installed, id) {
                self.listed.push(id);
            } else {
                self.retired.insert(0, id);
            }
        }
    }

    /// Records the node's keys, primary key first, and its mode.
    pub(super) fn record(&mut self, installed: &[SealKey], mode: SealMode) {
        let is_added = |key: &&SealKey| !self.listed.contains(&key.id());
        let added = installed.iter().filter(is_added).cloned().collect();
        let before = std::mem::replace(&mut self.added, added);
        self.retired.splice(..0, before.iter().map(SealKey::id));
        self.removed.retain(|id| !contains(installed, *id));
        self.retired.retain(|id| !contains(installed, *id) && !self.removed.contains(id));
        self.retired.truncate(MAX_RETIRED);
        if !self.is_primary_in_absent_file(installed) {
            self.primary = installed.first().map(SealKey::id);
        }
        self.mode = (!installed.is_empty()).then_some(mode);
    }

    /// Returns whether the primary key is missing only because the agent runs without its key file. The key that
    /// stands in for it was never promoted, so peers may lack it.
    fn is_primary_in_absent_file(&self, installed: &[SealKey]) -> bool {
        let is_dropped = |id| self.removed.contains(&id) || self.retired.contains(&id);
        self.listed.is_empty()
            && self.primary.is_some_and(|id| !contains(installed, id) && !is_dropped(id))
    }
}

fn contains(keys: &[SealKey], id: SealKeyId) -> bool {
    keys.iter().any(|key| key.id() == id)
}
