//! The node-owned keys that have expired recently, so that an older value that is still in transit does not return.
//!
//! Shared keys have entries in the [history](super::history) for that. An owner removes an old value itself, so here
//! a short and local memory is enough. It must be short, because a forged version blocks the owner's later writes.

use core::time::Duration;

use super::sequence::KeyWriter;
use crate::Instant;
use crate::id::ShortId;
use crate::util::deadline::Deadlines;
use crate::util::hash::HashKey;

/// How long an expiry is remembered, which exceeds the time of a request and its retries.
const MEMORY: Duration = Duration::from_mins(1);

#[derive(Clone, Debug)]
pub(super) struct ExpiredKeys {
    /// The writer and version of the last expired value, by the key's short id.
    versions: Deadlines<u32, (KeyWriter, u64)>,
    capacity: usize,
}

impl ExpiredKeys {
    pub(super) fn new(secret: HashKey, capacity: usize) -> Self {
        Self { versions: Deadlines::new(secret), capacity }
    }

    pub(super) fn add(&mut self, now: Instant, key: ShortId, writer: KeyWriter, version: u64) {
        while self.versions.pop(now).is_some() {}
        if self.versions.len() >= self.capacity {
            self.versions.pop(now + MEMORY);
        }
        self.versions.set(key.0, now + MEMORY, (writer, version));
    }

    /// Returns whether a later version of a key has expired.
    pub(super) fn supersedes(
        &self,
        now: Instant,
        key: ShortId,
        writer: KeyWriter,
        version: u64,
    ) -> bool {
        let entry = self.versions.entry(&key.0);
        entry.is_some_and(|(until, last)| now < until && last.0 == writer && last.1 > version)
    }
}
