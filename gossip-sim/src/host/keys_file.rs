//! The keys files of hosts: shared keys that outlive the processes of their nodes.

use std::time::Duration;

use gossip_core::{CommandError, Instant};

use super::Host;

/// How often a host checks whether its keys file is out of date.
const SAVE_INTERVAL: Duration = Duration::from_secs(5);

/// An unchanged file is rewritten this many times per grace period.
const REWRITES_PER_GRACE: u32 = 8;

/// A snapshot of a node's shared keys on its host's simulated disk; see
/// [`Sim::keep_keys_files`](crate::Sim::keep_keys_files).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeysFile {
    /// The time by the node's own clock.
    pub(crate) at: Instant,
    /// The host's wall clock, in milliseconds since 1970.
    written_at: u64,
    fingerprint: u64,
    bytes: Vec<u8>,
}

impl Host {
    /// Loads the keys file into the node, and drops the events that this causes. Returns `None` without a file.
    pub(crate) fn restore_keys(&mut self, time: Instant) -> Option<Result<usize, CommandError>> {
        let file = self.keys_file.as_ref()?;
        let node = self.node.as_mut()?;
        let now = self.clock.read(time);
        let age = self.wall_clock.read(time).saturating_sub(file.written_at);
        let restored = node.restore_shared_keys(now, &file.bytes, Duration::from_millis(age));
        while node.poll_event().is_some() {}
        Some(restored)
    }

    /// Writes the keys file if a check is due and the file is out of date.
    pub(crate) fn save_keys(&mut self, time: Instant) {
        let now = self.clock.read(time);
        let Some(node) = &self.node else { return };
        if self.save_keys_at.is_none_or(|due| due > now) {
            return;
        }
        // The keys of a stopped node no longer change.
        self.save_keys_at = (!node.is_stopped()).then_some(now + SAVE_INTERVAL);
        let fingerprint = node.keys().shared_fingerprint();
        let max_age = node.config().keys.grace / REWRITES_PER_GRACE;
        let is_fresh = |file: &KeysFile| file.fingerprint == fingerprint && now < file.at + max_age;
        if !self.keys_file.as_ref().is_some_and(is_fresh) {
            let mut bytes = Vec::new();
            node.export_shared_keys(now, &mut bytes);
            let written_at = self.wall_clock.read(time);
            self.keys_file = Some(KeysFile { at: now, written_at, fingerprint, bytes });
        }
    }
}
