//! Keeps the keys files of hosts, as drivers do.

use super::Sim;
use crate::host::keys_file::KeysFile;

/// Keys files: let shared keys outlive a restart.
impl Sim {
    /// Lets each host keep a file with the shared keys of its node from now on, as drivers do with
    /// `keys_file`: it is written within five seconds of a change, and the next generation of the node begins
    /// with it. All nodes get their wall clocks, as if a [`Fault::WallClock`](crate::Fault::WallClock)
    /// had come about.
    pub fn keep_keys_files(&mut self) {
        self.enable_wall_clocks();
        self.keeps_keys_files = true;
        for index in 0..self.len() {
            self.hosts[index].save_keys_at = self.has_keys(index).then(|| self.clock(index));
            self.arm_timer(index);
        }
    }

    /// Returns the keys file of a host, if it has one. A copy is a backup.
    #[must_use]
    pub fn keys_file(&self, index: usize) -> Option<&KeysFile> {
        self.hosts[index].keys_file.as_ref()
    }

    /// Replaces the keys file of a host, by that of a backup or of another host, or deletes it. The next
    /// generation of the node begins with it, unless the present one writes another before.
    pub fn set_keys_file(&mut self, index: usize, file: Option<KeysFile>) {
        self.hosts[index].keys_file = file;
    }

    /// Gives a new generation of a node the keys of its host's file.
    pub(super) fn restore_keys(&mut self, index: usize) {
        if !self.has_keys(index) {
            self.hosts[index].save_keys_at = None;
            return;
        }
        self.hosts[index].save_keys_at = self.keeps_keys_files.then(|| self.clock(index));
        let Some(restored) = self.hosts[index].restore_keys(self.now) else { return };
        self.check(index, restored.is_ok(), || format!("it refuses its keys file: {restored:?}"));
    }
}
