//! The node-owned keys that have expired within `keys.grace`, so that an older value does not return.
//!
//! An entry takes the place of a tombstone, which is written only if such a value arrives. Like a tombstone, it lasts
//! until this node has fetched a [history](super::history) with the versions that it has missed.

use core::time::Duration;

use super::sequence::KeyWriter;
use crate::Instant;
use crate::id::ShortId;
use crate::util::deadline::Deadlines;
use crate::util::hash::HashKey;

#[derive(Clone, Debug)]
pub(super) struct ExpiredKeys {
    /// The writer and version of the last expired value, by the key's short id.
    versions: Deadlines<u32, (KeyWriter, u64)>,
    capacity: usize,
    grace: Duration,
}

impl ExpiredKeys {
    pub(super) fn new(secret: HashKey, capacity: usize, grace: Duration) -> Self {
        Self { versions: Deadlines::new(secret), capacity, grace }
    }

    pub(super) fn add(&mut self, now: Instant, key: ShortId, writer: KeyWriter, version: u64) {
        while self.versions.pop(now).is_some() {}
        if self.versions.len() >= self.capacity {
            self.versions.pop(now + self.grace);
        }
        self.versions.set(key.0, now + self.grace, (writer, version));
    }

    /// Returns the last expired version of a key.
    pub(super) fn get(&self, now: Instant, key: ShortId, writer: KeyWriter) -> Option<u64> {
        let (until, (last_writer, version)) = self.versions.entry(&key.0)?;
        (now < until && *last_writer == writer).then_some(*version)
    }
}
