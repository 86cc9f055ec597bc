//! Removal of records: they have expired, their owner is gone, or they are evicted.

use core::time::Duration;

use super::history::Extract;
use super::merge::KeyName;
use super::{Store, Timing, WriterId};
use crate::keys::message::KeyRecord;
use crate::replica::Entry;
use crate::wire::NOT_A_RUMOR;
use crate::wire::keys::Sequence;
use crate::{Instant, NodeId};

impl Store {
    /// Removes an owner's keys, unless they belong to `generation_tag`. Returns whether it removed any.
    pub(crate) fn remove_keys_of(&mut self, owner: NodeId, generation_tag: Option<u32>) -> bool {
        let writer_id = WriterId::Owner(owner);
        let Some(writer) = self.writers.find(writer_id) else { return false };
        if Some(self.writers.get(writer).key_writer.generation()) == generation_tag {
            return false;
        }
        while let Some(slot) = self.first_of(writer_id) {
            self.remove(slot);
        }
        true
    }

    /// Returns the slot of an owner's first key or tombstone.
    fn first_of(&self, writer_id: WriterId) -> Option<u32> {
        let writer = self.writers.find(writer_id)?;
        self.writers.keys(writer).chain(self.writers.tombstones(writer)).next()
    }

    /// Returns when a key expires, if it is set and has a TTL.
    pub(crate) fn expires_at(&self, writer_id: WriterId, key: &[u8]) -> Option<Instant> {
        self.expiring.entry(&self.find(writer_id, key)?).map(|(end, _)| end)
    }

    /// Moves the expiry of the key in a slot, if it has one, on this node only.
    pub(crate) fn move_expiry(&mut self, slot: u32, to: Instant) {
        if let Some(&timing) = self.expiring.get(&slot) {
            self.expiring.set(slot, to, timing);
        }
    }

    pub(crate) fn next_expiry(&self) -> Option<Instant> {
        crate::time::earliest([self.expiring.next(), self.tombstones.next()])
    }

    /// Removes one expired record. Returns its key, and whether that was visible.
    pub(crate) fn expire(&mut self, now: Instant) -> Option<(KeyName, bool)> {
        let (slot, _) = self.expiring.pop(now).or_else(|| self.tombstones.pop(now))?;
        let name = self.key_name(slot);
        self.add_value_to_history(now, slot);
        self.add_end_to_history(now, slot);
        let stored = self.records.slot(slot);
        if name.0.is_some() && stored.is_set() {
            let writer = self.writers.get(stored.writer()).key_writer;
            self.expired.add(now, stored.short(), writer, stored.stamp);
        } else if let (None, Some(log)) = (name.0, &mut self.change_log) {
            log.add_time(now);
        }
        Some((name, self.remove(slot).is_some()))
    }

    /// Evicts the oldest tombstone if there are `keys.max` of them. The history remembers the deletion.
    pub(super) fn evict_tombstone_if_full(&mut self, now: Instant) {
        if self.tombstones.len() >= self.limits.store.keys
            && let Some((slot, _)) = self.tombstones.pop(Instant::from_micros(u64::MAX))
        {
            self.add_end_to_history(now, slot);
            self.remove(slot);
        }
    }

    /// Records in the history that the value in a slot, if any, is being deleted or has expired.
    pub(super) fn add_value_to_history(&mut self, now: Instant, slot: u32) {
        let record = self.record(slot, NOT_A_RUMOR, now).filter(|record| !record.deleted);
        if let Some(KeyRecord { writer, stamp, .. }) = record {
            self.history.add_deleted(now, writer, stamp);
        }
    }

    /// Before the tombstone or expired value in a slot is dropped, marks the versions that it supersedes as seen.
    fn add_end_to_history(&mut self, now: Instant, slot: u32) {
        let record = self.record(slot, NOT_A_RUMOR, now);
        if let Some(end) = record.and_then(|record| self.superseded_by(now, &record)) {
            self.add_end(now, &end);
        }
    }

    /// Adds an entry from [`superseded_by`](Self::superseded_by) to the history and the log.
    pub(super) fn add_end(&mut self, now: Instant, end: &Extract<'_>) {
        let before = self.history.digests();
        self.history.learn(now, end);
        self.log_extract(end, before);
    }

    /// Returns the history entry that takes the place of a shared key's tombstone or expired value, if one is needed.
    pub(super) fn superseded_by(
        &self,
        now: Instant,
        record: &KeyRecord<'_>,
    ) -> Option<Extract<'static>> {
        // A stamp that is ahead of the clock would cover future writes too.
        if !record.writer.is_shared() || record.stamp > self.clock.reading(now) {
            return None;
        }
        let [removal, expiry] = self.end_sequences(record.key);
        let previous = record.stamp.saturating_sub(1);
        if record.deleted {
            // The tombstone of a zombie that an expiry has caused must not displace a real removal.
            (!self.history.has(expiry, previous)).then(|| Extract::up_to(removal, record.stamp))
        } else {
            // The version itself is left to its writer's sequence. A node forgets it there if a restored key may have
            // expired only because the wall clock is wrong.
            (previous > 0).then(|| Extract::up_to(expiry, previous))
        }
    }

    /// Returns the sequences of the versions of a shared key before its last removal, and before its last expiry.
    pub(super) fn end_sequences(&self, key: &[u8]) -> [Sequence; 2] {
        let hash = self.cluster.hash(key);
        [Sequence::of_removal(hash), Sequence::of_expiry(hash)]
    }

    /// Returns whether a tombstone expires soon, or another one would have to be evicted for it.
    pub(crate) fn is_tombstone_expiring(&self, record: &KeyRecord<'_>) -> bool {
        self.tombstones.len() >= self.limits.store.keys
            || self.expires_within(record, self.min_spread_time)
    }

    /// Removes a record without leaving a tombstone. Returns its key if that was visible.
    pub(crate) fn remove(&mut self, slot: u32) -> Option<KeyName> {
        let visible_name = self.records.slot(slot).is_visible().then(|| self.key_name(slot));
        if visible_name.is_some() {
            self.remove_from_index(slot);
        }
        self.remove_usage(slot);
        let is_overflowing = self.records.is_overflowing();
        let stored = self.records.remove(slot);
        if is_overflowing && stored.is_deleted() {
            // `Records::remove` has cleared the flag, but a tombstone frees no quota.
            self.records.set_overflowing();
        }
        if stored.is_shared() {
            self.shared_fingerprint =
                self.shared_fingerprint.wrapping_sub(stored.fingerprint_share());
        }
        self.expiring.remove(&slot);
        self.tombstones.remove(&slot);
        visible_name
    }

    /// Returns how long a record lasts, if it expires.
    fn lifetime(&self, record: &KeyRecord<'_>) -> Option<Duration> {
        if record.deleted {
            return Some(self.grace);
        }
        Some(Duration::from_millis(u64::from(record.ttl?).saturating_add(record.extra_ttl.0)))
    }

    pub(crate) fn has_expired(&self, record: &KeyRecord<'_>) -> bool {
        self.expires_within(record, Duration::ZERO)
    }

    fn expires_within(&self, record: &KeyRecord<'_>, time: Duration) -> bool {
        let age = Duration::from_millis(record.age.into());
        self.lifetime(record).is_some_and(|lifetime| age + time >= lifetime)
    }

    /// Returns whether a record that has expired here is about to expire at its sender too. This allows for a clock
    /// rate error of 1/256, and for a second in transit.
    pub(super) fn expires_soon(&self, record: &KeyRecord<'_>) -> bool {
        let drift = self.lifetime(record).unwrap_or_default() / 256;
        self.expires_within(record, drift + Duration::from_secs(1))
    }

    /// Returns a record's age. A tombstone's age is capped, so that this node has time to forward it.
    pub(super) fn clamped_age(&self, record: &KeyRecord<'_>) -> Duration {
        let age = Duration::from_millis(record.age.into());
        if record.deleted { age.min(self.grace.saturating_sub(self.min_spread_time)) } else { age }
    }

    /// Sets or clears the expiry timer of a slot.
    pub(super) fn set_expiry(&mut self, now: Instant, slot: u32, record: &KeyRecord<'_>) {
        self.expiring.remove(&slot);
        self.tombstones.remove(&slot);
        let Some(lifetime) = self.lifetime(record) else { return };
        let age = self.clamped_age(record);
        let micros = |time: u128| i64::try_from(time).unwrap_or(i64::MAX);
        let since = micros(now.as_micros().into()).saturating_sub(micros(age.as_micros()));
        let timing = Timing { since, ttl: record.ttl };
        let timers = if record.deleted { &mut self.tombstones } else { &mut self.expiring };
        timers.set(slot, now + lifetime.saturating_sub(age), timing);
    }
}
