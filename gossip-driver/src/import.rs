//! Writing shared keys from a backup.

use std::time::Duration;

use gossip_core::CommandError;

use crate::keys::Keys;

impl Keys<'_> {
    /// Sets a shared key from a backup, with its remaining TTL.
    ///
    /// Unlike [`set`](Self::set), this may use the 12.5% headroom for replicated keys, so the keys of any cluster fit
    /// into an empty one with the same limits.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`set`](Self::set).
    pub fn import(
        self,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
        ttl: Option<Duration>,
    ) -> Result<(), CommandError> {
        self.0.command_node(|node, now| node.import_key(now, key.as_ref(), value.as_ref(), ttl))
    }
}
