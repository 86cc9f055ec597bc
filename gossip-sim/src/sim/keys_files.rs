//! Simulated keys files.

use super::Sim;
use crate::host::keys_file::KeysFile;

/// Keys files: persist shared keys across restarts.
impl Sim {
    /// Makes every host save its node's shared keys to a simulated file. Unlike the log of the runtime adapters, it
    /// is a periodic export, so a crash loses recent changes.
    ///
    /// The file is written within five seconds of a change, and loaded when the node restarts. This also enables wall
    /// clocks, as [`sleep`](Self::sleep) does.
    pub fn keep_keys_files(&mut self) {
        self.enable_wall_clocks();
        self.keeps_keys_files = true;
        for index in 0..self.len() {
            self.hosts[index].save_keys_at = self.has_keys(index).then(|| self.clock(index));
            self.arm_timer(index);
        }
    }

    /// Returns a host's keys file, if it has one. Clone it to take a backup.
    #[must_use]
    pub fn keys_file(&self, index: usize) -> Option<&KeysFile> {
        self.hosts[index].keys_file.as_ref()
    }

    /// Replaces a host's keys file, for example with a backup, or deletes it if `file` is `None`.
    ///
    /// The node loads the file at its next restart, unless it overwrites the file before then.
    pub fn set_keys_file(&mut self, index: usize, file: Option<KeysFile>) {
        self.hosts[index].keys_file = file;
    }

    /// Loads the host's keys file into a node that has just started.
    pub(super) fn restore_keys(&mut self, index: usize) {
        if !self.has_keys(index) {
            self.hosts[index].save_keys_at = None;
            return;
        }
        self.hosts[index].save_keys_at = self.keeps_keys_files.then(|| self.clock(index));
        let Some(restored) = self.hosts[index].restore_keys(self.now) else { return };
        self.check(index, restored.is_ok(), || {
            format!("failed to restore the keys file: {restored:?}")
        });
    }
}
