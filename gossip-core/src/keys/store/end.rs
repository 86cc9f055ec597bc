//! The end of records: their time has passed, their owner is gone, or others need their place.

use core::time::Duration;

use super::merge::KeyName;
use super::{Holder, Store, Timed};
use crate::keys::message::KeyRecord;
use crate::replica::Entry;
use crate::wire::NOT_A_RUMOR;
use crate::wire::keys::Sequence;
use crate::{Instant, NodeId};

impl Store {
    /// Removes all keys of an owner, unless they are of this life. Returns whether there were any.
    pub(crate) fn void(&mut self, owner: NodeId, generation_tag: Option<u32>) -> bool {
        let holder = Holder::Owner(owner);
        let Some(writer) = self.writers.find(holder) else { return false };
        if Some(self.writers.get(writer).generation_tag) == generation_tag {
            return false;
        }
        while let Some(slot) = self.first_of(holder) {
            self.remove(slot);
        }
        true
    }

    /// Returns the slot of a record of an owner.
    fn first_of(&self, holder: Holder) -> Option<u32> {
        let writer = self.writers.find(holder)?;
        self.writers.keys(writer).chain(self.writers.removed(writer)).next()
    }

    /// Returns the time of the next expiry.
    pub(crate) fn next_expiry(&self) -> Option<Instant> {
        crate::time::earliest([self.timed.next(), self.removed.next()])
    }

    /// Ends a record that has had its time at `now`. Returns the name of the key, and whether the application
    /// saw it until now.
    pub(crate) fn expire(&mut self, now: Instant) -> Option<(KeyName, bool)> {
        let ended = self.timed.pop(now).or_else(|| self.removed.pop(now));
        let (slot, _) = ended?;
        let name = self.name(slot);
        self.remember_value(now, slot);
        self.remember_removal(now, slot);
        Some((name, self.remove(slot).is_some()))
    }

    /// Drops the oldest tombstone if there are as many as keys may be. The history remembers the removal.
    pub(super) fn drop_tombstone(&mut self, now: Instant) {
        if self.removed.len() >= self.limits.store.keys
            && let Some((slot, _)) = self.removed.pop(Instant::from_micros(u64::MAX))
        {
            self.remember_removal(now, slot);
            self.remove(slot);
        }
    }

    /// Tells the history that the value in a slot ends, if there is one.
    pub(super) fn remember_value(&mut self, now: Instant, slot: u32) {
        let record = self.record(slot, NOT_A_RUMOR, now).filter(|record| !record.deleted);
        if let Some(KeyRecord { writer, stamp, .. }) = record {
            self.history.add_ended(now, writer, stamp);
        }
    }

    /// Lets the history take the place of the tombstone of a shared key, unless later writes would not exceed it.
    fn remember_removal(&mut self, now: Instant, slot: u32) {
        let held = self.records.slot(slot);
        if held.is_shared() && held.is_deleted() && held.stamp <= self.clock.reading(now) {
            self.history.add_all(now, self.removal(held.key()), held.stamp);
        }
    }

    /// Returns the sequence of the versions of a shared key before its last removal.
    pub(super) fn removal(&self, key: &[u8]) -> Sequence {
        Sequence::of_removal(self.cluster.hash(key))
    }

    /// Returns whether a tombstone ends soon, or another one would have to make room for it.
    pub(crate) fn is_last_of_tombstones(&self, record: &KeyRecord<'_>) -> bool {
        self.removed.len() >= self.limits.store.keys || self.ends_within(record, self.linger)
    }

    /// Removes a record. Returns the name of the key if the application saw it.
    pub(crate) fn remove(&mut self, slot: u32) -> Option<KeyName> {
        let shown = self.records.slot(slot).is_shown().then(|| self.name(slot));
        self.uncount(slot);
        let is_overflowing = self.records.is_overflowing();
        let held = self.records.remove(slot);
        if is_overflowing && held.is_deleted() {
            // It had taken no place.
            self.records.overflow();
        }
        if held.is_shared() {
            self.shared = self.shared.wrapping_sub(held.share());
        }
        self.timed.remove(&slot);
        self.removed.remove(&slot);
        shown
    }

    /// Returns how long a record lasts, if it ends.
    fn lifetime(&self, record: &KeyRecord<'_>) -> Option<Duration> {
        let ttl = record
            .ttl
            .map(|ttl| Duration::from_millis(u64::from(ttl).saturating_add(record.more.0)));
        if record.deleted { Some(self.grace) } else { ttl }
    }

    pub(crate) fn has_ended(&self, record: &KeyRecord<'_>) -> bool {
        self.ends_within(record, Duration::ZERO)
    }

    /// Returns whether a record ends after this time at the latest.
    pub(super) fn ends_within(&self, record: &KeyRecord<'_>, time: Duration) -> bool {
        let age = Duration::from_millis(record.age.into());
        self.lifetime(record).is_some_and(|lifetime| age + time >= lifetime)
    }

    /// Returns whether a record that has ended here ends at its sender by itself: the clocks of two nodes differ by
    /// one part in 256 at most, and it was on its way.
    pub(super) fn ends_soon(&self, record: &KeyRecord<'_>) -> bool {
        let drift = self.lifetime(record).unwrap_or_default() / 256;
        self.ends_within(record, drift + Duration::from_secs(1))
    }

    /// Returns the age of a record. No word of another node ends a tombstone here at once: this node passes it on
    /// first.
    pub(super) fn believed_age(&self, record: &KeyRecord<'_>) -> Duration {
        let most =
            if record.deleted { self.grace.saturating_sub(self.linger) } else { Duration::MAX };
        Duration::from_millis(record.age.into()).min(most)
    }

    /// Notes when a record was written, and when it ends.
    pub(super) fn set_timed(&mut self, now: Instant, slot: u32, record: &KeyRecord<'_>) {
        self.timed.remove(&slot);
        self.removed.remove(&slot);
        let Some(lifetime) = self.lifetime(record) else { return };
        let age = self.believed_age(record);
        let micros = |time: u128| i64::try_from(time).unwrap_or(i64::MAX);
        let since = micros(now.as_micros().into()).saturating_sub(micros(age.as_micros()));
        let timed = Timed { since, ttl: record.ttl };
        let ends = if record.deleted { &mut self.removed } else { &mut self.timed };
        ends.set(slot, now + lifetime.saturating_sub(age), timed);
    }
}
