//! Removal of records: they have expired, their owner is gone, or they are evicted.

use core::time::Duration;

use super::merge::KeyName;
use super::{Store, Timing, WriterId};
use crate::keys::message::KeyRecord;
use crate::replica::Entry;
use crate::wire::NOT_A_RUMOR;
use crate::wire::keys::Sequence;
use crate::{Instant, NodeId};

impl Store {
    /// Removes all keys of an owner, unless they are of this generation. Returns whether there were any.
    pub(crate) fn remove_keys_of(&mut self, owner: NodeId, generation_tag: Option<u32>) -> bool {
        let writer_id = WriterId::Owner(owner);
        let Some(writer) = self.writers.find(writer_id) else { return false };
        if Some(self.writers.get(writer).generation_tag) == generation_tag {
            return false;
        }
        while let Some(slot) = self.first_of(writer_id) {
            self.remove(slot);
        }
        true
    }

    /// Returns the slot of a record of an owner.
    fn first_of(&self, writer_id: WriterId) -> Option<u32> {
        let writer = self.writers.find(writer_id)?;
        self.writers.keys(writer).chain(self.writers.removed(writer)).next()
    }

    /// Returns when a key expires, if it is set and has a TTL.
    pub(crate) fn expires_at(&self, writer_id: WriterId, key: &[u8]) -> Option<Instant> {
        self.expiring.entry(&self.find(writer_id, key)?).map(|(end, _)| end)
    }

    /// Returns the time of the next expiry.
    pub(crate) fn next_expiry(&self) -> Option<Instant> {
        crate::time::earliest([self.expiring.next(), self.tombstones.next()])
    }

    /// Removes a record that has expired at `now`. Returns the name of the key, and whether the application saw it
    /// until now.
    pub(crate) fn expire(&mut self, now: Instant) -> Option<(KeyName, bool)> {
        let ended = self.expiring.pop(now).or_else(|| self.tombstones.pop(now));
        let (slot, _) = ended?;
        let name = self.key_name(slot);
        self.add_value_to_history(now, slot);
        self.add_removal_to_history(now, slot);
        Some((name, self.remove(slot).is_some()))
    }

    /// Drops the oldest tombstone if there are as many as keys may be. The history remembers the removal.
    pub(super) fn drop_tombstone(&mut self, now: Instant) {
        if self.tombstones.len() >= self.limits.store.keys
            && let Some((slot, _)) = self.tombstones.pop(Instant::from_micros(u64::MAX))
        {
            self.add_removal_to_history(now, slot);
            self.remove(slot);
        }
    }

    /// Records in the history that the value in a slot, if any, is going away.
    pub(super) fn add_value_to_history(&mut self, now: Instant, slot: u32) {
        let record = self.record(slot, NOT_A_RUMOR, now).filter(|record| !record.deleted);
        if let Some(KeyRecord { writer, stamp, .. }) = record {
            self.history.add_ended(now, writer, stamp);
        }
    }

    /// Lets the history take the place of the tombstone of a shared key, unless later writes would not exceed it.
    fn add_removal_to_history(&mut self, now: Instant, slot: u32) {
        let held = self.records.slot(slot);
        if held.is_shared() && held.is_deleted() && held.stamp <= self.clock.reading(now) {
            self.history.add_all(now, self.removal_sequence(held.key()), held.stamp);
        }
    }

    /// Returns the sequence of the versions of a shared key before its last removal.
    pub(super) fn removal_sequence(&self, key: &[u8]) -> Sequence {
        Sequence::of_removal(self.cluster.hash(key))
    }

    /// Returns whether a tombstone expires soon, or another one would have to be evicted for it.
    pub(crate) fn is_tombstone_expiring(&self, record: &KeyRecord<'_>) -> bool {
        self.tombstones.len() >= self.limits.store.keys || self.expires_within(record, self.linger)
    }

    /// Removes a record. Returns the name of the key if the application saw it.
    pub(crate) fn remove(&mut self, slot: u32) -> Option<KeyName> {
        let shown = self.records.slot(slot).is_shown().then(|| self.key_name(slot));
        if shown.is_some() {
            self.remove_from_index(slot);
        }
        self.remove_usage(slot);
        let is_overflowing = self.records.is_overflowing();
        let held = self.records.remove(slot);
        if is_overflowing && held.is_deleted() {
            // It had taken no place.
            self.records.overflow();
        }
        if held.is_shared() {
            self.shared_fingerprint =
                self.shared_fingerprint.wrapping_sub(held.fingerprint_share());
        }
        self.expiring.remove(&slot);
        self.tombstones.remove(&slot);
        shown
    }

    /// Returns how long a record lasts, if it expires.
    fn lifetime(&self, record: &KeyRecord<'_>) -> Option<Duration> {
        let ttl = record
            .ttl
            .map(|ttl| Duration::from_millis(u64::from(ttl).saturating_add(record.extra_ttl.0)));
        if record.deleted { Some(self.grace) } else { ttl }
    }

    pub(crate) fn has_expired(&self, record: &KeyRecord<'_>) -> bool {
        self.expires_within(record, Duration::ZERO)
    }

    /// Returns whether a record expires within this time.
    pub(super) fn expires_within(&self, record: &KeyRecord<'_>, time: Duration) -> bool {
        let age = Duration::from_millis(record.age.into());
        self.lifetime(record).is_some_and(|lifetime| age + time >= lifetime)
    }

    /// Returns whether a record that has expired here is about to expire at its sender too: the clocks of two nodes
    /// differ by one part in 256 at most, and it was in transit.
    pub(super) fn expires_soon(&self, record: &KeyRecord<'_>) -> bool {
        let drift = self.lifetime(record).unwrap_or_default() / 256;
        self.expires_within(record, drift + Duration::from_secs(1))
    }

    /// Returns the age of a record. No peer can make a tombstone expire here immediately: this node passes it on first.
    pub(super) fn clamped_age(&self, record: &KeyRecord<'_>) -> Duration {
        let most =
            if record.deleted { self.grace.saturating_sub(self.linger) } else { Duration::MAX };
        Duration::from_millis(record.age.into()).min(most)
    }

    /// Notes when a record was written, and when it expires.
    pub(super) fn set_expiry(&mut self, now: Instant, slot: u32, record: &KeyRecord<'_>) {
        self.expiring.remove(&slot);
        self.tombstones.remove(&slot);
        let Some(lifetime) = self.lifetime(record) else { return };
        let age = self.clamped_age(record);
        let micros = |time: u128| i64::try_from(time).unwrap_or(i64::MAX);
        let since = micros(now.as_micros().into()).saturating_sub(micros(age.as_micros()));
        let timing = Timing { since, ttl: record.ttl };
        let ends = if record.deleted { &mut self.tombstones } else { &mut self.expiring };
        ends.set(slot, now + lifetime.saturating_sub(age), timing);
    }
}
