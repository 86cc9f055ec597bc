//! Copies of the versions that members have begun to download.
//!
//! Without them, each rewrite of a value would restart all its downloads, and a slow member would never finish one.

use alloc::vec::Vec;

use crate::id::ShortId;
use crate::keys::context::StoreContext;
use crate::keys::message::{KeyRecord, Value};
use crate::keys::store::StoredKey;
use crate::keys::store::saved::with_added_age;
use crate::replica::Entry;
use crate::wire::NOT_A_RUMOR;
use crate::{Config, Instant};

/// Number of versions that a node retains.
const MAX_RETAINED: usize = 4;

#[derive(Clone, Debug)]
struct Version {
    stored: StoredKey,
    /// The record without its key and value, as it was at `copied_at`.
    record: KeyRecord<'static>,
    copied_at: Instant,
    used_at: Instant,
}

/// The retained versions, least recently used first.
#[derive(Clone, Debug, Default)]
pub(crate) struct Retained(Vec<Version>);

impl Retained {
    /// Keeps the `begun` version of the value in a slot if it is retained, and otherwise copies the current one.
    /// Returns the sync version to serve.
    pub(super) fn retain<A>(
        &mut self,
        cx: &StoreContext<'_, A>,
        slot: u32,
        begun: Option<u32>,
    ) -> u32 {
        let stored = cx.store.records.slot(slot);
        let position = |version| self.position(stored.short(), version);
        if let Some(index) = begun.and_then(position).or_else(|| position(stored.version())) {
            let version = Version { used_at: cx.now, ..self.0.remove(index) };
            let number = version.stored.version();
            self.0.push(version);
            return number;
        }
        // Evicting a version in use could keep all downloads from finishing.
        let is_idle =
            |version: &Version| version.used_at + cx.config.requests.timeout / 2 <= cx.now;
        if self.0.len() == MAX_RETAINED && is_idle(&self.0[0]) {
            self.0.remove(0);
        }
        if self.0.len() < MAX_RETAINED
            && let Some(record) = cx.store.record(slot, NOT_A_RUMOR, cx.now)
        {
            let record = KeyRecord { key: &[], value: Value::Absent(0), ..record };
            self.0.push(Version {
                stored: stored.clone(),
                record,
                copied_at: cx.now,
                used_at: cx.now,
            });
        }
        stored.version()
    }

    /// Returns a retained version, and its record as of `now`.
    pub(crate) fn get(
        &self,
        now: Instant,
        key: ShortId,
        version: u32,
    ) -> Option<(&StoredKey, KeyRecord<'_>)> {
        let Version { stored, record, copied_at, .. } = &self.0[self.position(key, version)?];
        let record = KeyRecord { key: stored.key(), ..*record };
        // A record without a TTL has no age.
        let age = record.ttl.map(|_| now.saturating_duration_since(*copied_at));
        Some((stored, with_added_age(record, age.unwrap_or_default())))
    }

    /// Drops the versions that no member has requested for longer than its backoff.
    pub(crate) fn expire(&mut self, now: Instant, config: &Config) {
        self.0.retain(|version| now < version.used_at + 2 * config.requests.timeout);
    }

    fn position(&self, key: ShortId, version: u32) -> Option<usize> {
        self.0.iter().position(|it| (it.stored.short(), it.stored.version()) == (key, version))
    }
}
