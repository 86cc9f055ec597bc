//! Merging records into the store. The greater version wins, unless it is a zombie or exceeds a limit.

use alloc::boxed::Box;
use core::cmp::Ordering;

use super::entry::StoredKey;
use super::expired::Expiry;
use super::history::Extract;
use super::reserved::{HOLDER_PREFIX, is_reserved};
use super::usage::{Limit, Pool, Usage};
use super::{Store, WriterId};
use crate::id::ShortId;
use crate::keys::message::{ExtraTtl, KeyRecord, Value};
use crate::replica::Entry;
use crate::time::millis;
use crate::{Instant, NodeId};

/// Maximum number of keys with the same short id. Even three are unlikely without an attack.
const MAX_SAME_SHORT: usize = 8;

/// The outcome of merging a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum KeyMerge {
    /// The store already has this version or a greater one.
    Known,
    /// The record is newer, but came without its value.
    NeedsValue {
        short: ShortId,
    },
    Refused(Refusal),
    /// The sender has resurrected a key: this node has seen the version, but it was since deleted or has expired.
    Zombie,
    /// The store changed.
    Changed(KeyChange),
}

/// The reason why the store refused a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// The record exceeds a limit for replicated keys.
    Exceeds(Limit),
    /// A local write exceeds a limit, or too many keys share a short id.
    Quota,
    /// The version is impossible.
    Implausible,
    /// The record had expired before it arrived.
    Expired,
}

/// A change of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeyChange {
    pub(crate) slot: u32,
    /// Whether the key was visible to the application before.
    pub(crate) was_visible: bool,
    /// Whether the application sees the same value as before.
    pub(crate) is_same_value: bool,
    /// A visible key of the same owner that was evicted to make room.
    pub(crate) evicted: Option<KeyName>,
}

/// The owner of a key, if it has one, and the key.
pub(crate) type KeyName = (Option<NodeId>, Box<[u8]>);

impl Store {
    /// Merges a received or restored record. The caller has resolved its writer to `writer_id`.
    pub(crate) fn merge(
        &mut self,
        now: Instant,
        writer_id: WriterId,
        record: &KeyRecord<'_>,
    ) -> KeyMerge {
        if record.stamp == 0
            || (record.writer.is_shared() && !self.clock.observe(now, record.stamp))
        {
            return KeyMerge::Refused(Refusal::Implausible);
        }
        if record.writer.is_shared() {
            self.detect_rollback(record);
        }
        let slot = self.find(writer_id, record.key);
        if let Some(slot) = slot {
            match self.order(slot, record) {
                Ordering::Greater => {
                    // The record is obsolete, so it counts as seen.
                    self.history.add(now, record.writer, record.stamp);
                    return KeyMerge::Known;
                }
                Ordering::Equal => {
                    self.merge_age(now, slot, record);
                    return KeyMerge::Known;
                }
                Ordering::Less => {}
            }
        }
        if self.is_zombie(slot, record) || self.later_expiry(now, writer_id, record).is_some() {
            return self.merge_zombie(now, slot, writer_id, record);
        }
        self.put(now, writer_id, record)
    }

    /// Picks a new writer name if a peer has a write under this node's name that this node does not remember. The node
    /// was then restored from a memory image, and would reuse write numbers.
    fn detect_rollback(&mut self, record: &KeyRecord<'_>) {
        let sequence = record.writer.sequence();
        if self.is_own(&sequence) && !self.history.has(sequence, record.stamp) {
            self.rotate_writer_name(record.stamp);
        }
    }

    /// Returns whether the store holds this version of a key, or a greater one.
    pub(crate) fn knows(&self, writer_id: WriterId, record: &KeyRecord<'_>) -> bool {
        self.find(writer_id, record.key).is_some_and(|slot| self.order(slot, record).is_ge())
    }

    /// Compares the version in a slot with that of a record of the same key.
    pub(super) fn order(&self, slot: u32, record: &KeyRecord<'_>) -> Ordering {
        let stored = self.records.slot(slot);
        let ttl = self.timing(slot).and_then(|timing| timing.ttl);
        stored.order(self.writers.get(stored.writer()).key_writer.short(), record, ttl)
    }

    /// Keeps the greater age and the longer TTL of two equal records. The TTLs can differ because the extra TTL is
    /// neither signed nor hashed, and a keys file without a history has lost it.
    fn merge_age(&mut self, now: Instant, slot: u32, record: &KeyRecord<'_>) {
        let Some(known) = self.timing(slot).map(|timing| timing.age(now)) else { return };
        let known_extra = self.extra_ttl(slot, millis(known), now);
        let age = self.clamped_age(record);
        if age > known || record.extra_ttl > known_extra {
            let age = millis(age.max(known));
            let extra_ttl = record.extra_ttl.max(known_extra);
            self.set_expiry(now, slot, &KeyRecord { age, extra_ttl, ..*record });
        }
    }

    /// Returns the expiry of a later version, if a record has a value of a node-owned key.
    pub(crate) fn later_expiry(
        &self,
        now: Instant,
        writer_id: WriterId,
        record: &KeyRecord<'_>,
    ) -> Option<Expiry> {
        if record.writer.is_shared() || record.deleted {
            return None;
        }
        let expiry = self.expired.get(now, self.short(writer_id, record.key));
        expiry.filter(|it| it.writer == record.writer && it.version > record.stamp)
    }

    /// Returns whether this node has seen a version and does not hold it.
    fn is_zombie(&self, slot: Option<u32>, record: &KeyRecord<'_>) -> bool {
        let is_stored = slot.is_some_and(|slot| {
            let stored = self.records.slot(slot);
            let writer = self.writers.get(stored.writer()).key_writer.short();
            stored.stamp == record.stamp && writer == record.writer.short()
        });
        !is_stored && self.has_seen(record)
    }

    /// Returns whether this node has seen a version, or a later removal or expiry of its key.
    pub(crate) fn has_seen(&self, record: &KeyRecord<'_>) -> bool {
        let has = |of| self.history.has(of, record.stamp);
        has(record.writer.sequence())
            || (record.writer.is_shared() && self.end_sequences(record.key).into_iter().any(has))
    }

    fn merge_zombie(
        &mut self,
        now: Instant,
        slot: Option<u32>,
        writer_id: WriterId,
        record: &KeyRecord<'_>,
    ) -> KeyMerge {
        if !record.deleted {
            return if self.expires_soon(record) {
                KeyMerge::Refused(Refusal::Expired)
            } else {
                KeyMerge::Zombie
            };
        }
        // Digests match only if all nodes hold the same tombstones, but a node must not take back one that it has just
        // dropped.
        let deletes_value = slot.is_some_and(|slot| self.records.slot(slot).is_set());
        if deletes_value || !self.is_tombstone_expiring(record) {
            self.put(now, writer_id, record)
        } else {
            KeyMerge::Known
        }
    }

    /// Merges an extract of another history. This node must already have all keys that the extract's author had.
    pub(crate) fn learn(&mut self, now: Instant, extract: &Extract<'_>) {
        if !extract.of.is_shared || self.clock.observe(now, extract.range.last) {
            self.history.learn(now, extract);
        }
    }

    /// Marks a refused record as unseen, so that this node can accept it later.
    pub(crate) fn forget_version(&mut self, now: Instant, record: &KeyRecord<'_>) {
        if !self.has_expired(record) {
            self.history.remove(now, record.writer.sequence(), record.stamp);
        }
    }

    /// Writes the tombstone for a zombie. It keeps the zombie's writer and stamp, so all nodes write the same one.
    ///
    /// After a later expiry, it has the version of that. If the expiry was forged, the owner then overtakes it at once.
    pub(crate) fn delete_zombie(
        &mut self,
        now: Instant,
        writer_id: WriterId,
        record: &KeyRecord<'_>,
    ) -> KeyMerge {
        let tombstone = KeyRecord {
            stamp: self.later_expiry(now, writer_id, record).map_or(record.stamp, |it| it.version),
            age: 0,
            deleted: true,
            ttl: None,
            extra_ttl: ExtraTtl(0),
            value: Value::Whole(&[]),
            ..*record
        };
        self.put(now, writer_id, &tombstone)
    }

    /// Stores a record if the limits allow it. The caller has checked that it supersedes the stored version.
    pub(crate) fn put(
        &mut self,
        now: Instant,
        writer_id: WriterId,
        record: &KeyRecord<'_>,
    ) -> KeyMerge {
        let slot = self.find(writer_id, record.key);
        let is_expired = slot.is_none() && self.has_expired(record);
        let merge = if is_expired {
            KeyMerge::Refused(Refusal::Expired)
        } else {
            let evicted = match self.make_room(now, slot, writer_id, record) {
                Ok(evicted) => evicted,
                Err(refusal) => return KeyMerge::Refused(refusal),
            };
            if !record.has_value() {
                return KeyMerge::NeedsValue { short: self.short(writer_id, record.key) };
            }
            KeyMerge::Changed(self.write_record(now, slot, writer_id, record, evicted))
        };
        // A record without its value has no signature, so it must not enter the history.
        if record.has_value() {
            self.history.add(now, record.writer, record.stamp);
            if is_expired && let Some(end) = self.superseded_by(now, record) {
                self.add_end(now, &end);
            } else if is_expired && !record.writer.is_shared() && !record.deleted {
                let short = self.short(writer_id, record.key);
                self.expired.add(now, short, record.writer, record.stamp);
            }
        }
        merge
    }

    /// Checks the limits for a record that replaces the one in `slot`. Returns the key that it evicted, if any.
    fn make_room(
        &mut self,
        now: Instant,
        slot: Option<u32>,
        writer_id: WriterId,
        record: &KeyRecord<'_>,
    ) -> Result<Option<KeyName>, Refusal> {
        let short = self.short(writer_id, record.key);
        if slot.is_none() && self.records.count_by_short(short) >= MAX_SAME_SHORT {
            return Err(Refusal::Quota);
        }
        if record.deleted {
            return if self.limits.store.keys == 0 {
                Err(Refusal::Exceeds(Limit::Keys))
            } else {
                Ok(None)
            };
        }
        let before = self.usage_at(slot);
        let after = Usage { keys: 1, bytes: record.key.len() + record.value.len() };
        if after.fits(before) {
            return Ok(None);
        }
        // Check the owner's quota first, so that one owner cannot mark the store as full and stop anti-entropy.
        let victim = match writer_id {
            WriterId::Owner(_) => {
                let usage = self.writers.usage(writer_id) - before + after;
                self.check_owner_quota(writer_id, short, usage)?
            }
            WriterId::Shared(_) => None,
        };
        let pool = Pool::of(record.writer.is_shared(), record.key);
        let usage = self.usage[pool as usize] - before + after;
        let max = self.replica_limits.store;
        if victim.is_none() && !usage.fits(max) {
            self.records.set_overflowing();
            let limit = if usage.keys > max.keys { Limit::Keys } else { Limit::Bytes };
            return Err(Refusal::Exceeds(limit));
        }
        match victim {
            Some(victim) if record.has_value() => Ok(self.evict(now, victim)),
            _ => Ok(None),
        }
    }

    /// Checks an owner's `usage`, including a new key, against its quota. Returns the slot to evict, if any. All nodes
    /// keep the same keys of an owner that has too many: those with the smallest short ids.
    fn check_owner_quota(
        &self,
        writer_id: WriterId,
        short: ShortId,
        usage: Usage,
    ) -> Result<Option<u32>, Refusal> {
        let limit = self.replica_limits.owner;
        if usage.bytes > limit.bytes {
            return Err(Refusal::Exceeds(Limit::OwnerBytes));
        }
        if usage.keys <= limit.keys {
            return Ok(None);
        }
        let last = self.writers.find(writer_id).and_then(|writer| self.writers.last_key(writer));
        match last {
            Some(slot) if self.records.slot(slot).short() > short => Ok(last),
            _ => Err(Refusal::Exceeds(Limit::OwnerKeys)),
        }
    }

    /// Evicts a key, and marks it as unseen because it was not deleted.
    fn evict(&mut self, now: Instant, slot: u32) -> Option<KeyName> {
        if let Some(KeyRecord { writer, stamp, .. }) = self.record(slot, 0, now) {
            self.history.remove(now, writer.sequence(), stamp);
        }
        self.remove(slot)
    }

    /// Stores a record that has passed all checks, and updates the indexes.
    fn write_record(
        &mut self,
        now: Instant,
        slot: Option<u32>,
        writer_id: WriterId,
        record: &KeyRecord<'_>,
        evicted: Option<KeyName>,
    ) -> KeyChange {
        if record.deleted {
            if let Some(slot) = slot {
                self.add_value_to_history(now, slot);
            }
            self.evict_tombstone_if_full(now);
        }
        // The evicted tombstone may have been this key's.
        let slot = slot.filter(|&slot| self.records.get(slot).is_some());
        let stored = slot.map(|slot| self.records.slot(slot)).filter(|stored| stored.is_visible());
        let was_visible = stored.is_some();
        let is_same_value = !record.deleted
            && stored.is_some_and(|stored| record.value == Value::Whole(stored.value()));
        let before = self.usage_at(slot);
        if let Some(slot) = slot {
            self.remove_usage(slot);
        }
        let writer = self.writers.get_or_insert(writer_id, record.writer);
        let slot = match slot {
            Some(slot) => {
                let stored = self.records.slot_mut(slot);
                stored.write(record);
                stored.set_writer(writer);
                slot
            }
            None => {
                let short = self.short(writer_id, record.key);
                self.records.insert(StoredKey::new(short, record, writer))
            }
        };
        self.add_usage(slot);
        match (was_visible, self.records.slot(slot).is_visible()) {
            (false, true) => self.add_to_index(slot),
            (true, false) => self.remove_from_index(slot),
            _ => {}
        }
        let has_shrunk = !before.fits(self.usage_at(Some(slot)));
        if has_shrunk {
            self.records.clear_overflowing();
        }
        if !record.writer.is_shared() && !record.deleted {
            self.expired.remove(self.records.slot(slot).short());
        }
        self.set_expiry(now, slot, record);
        self.rehash(slot);
        KeyChange { slot, was_visible, is_same_value, evicted }
    }

    /// Returns the usage of the record that a write replaces, if there is one.
    pub(super) fn usage_at(&self, slot: Option<u32>) -> Usage {
        slot.map_or(Usage::default(), |slot| self.records.slot(slot).usage())
    }

    /// Adds a record to the usage totals and to its writer.
    fn add_usage(&mut self, slot: u32) {
        let stored = self.records.slot(slot);
        self.bytes += stored.len();
        self.usage[stored.pool() as usize] += stored.usage();
        if self.is_own_holder_key(stored) {
            self.holder_keys += stored.usage();
        }
        self.writers.add(slot, stored);
        self.track_reserved_change(slot);
    }

    /// Removes a record from the usage totals and from its writer.
    pub(super) fn remove_usage(&mut self, slot: u32) {
        self.track_reserved_change(slot);
        let stored = self.records.slot(slot);
        self.bytes -= stored.len();
        self.usage[stored.pool() as usize] -= stored.usage();
        if self.is_own_holder_key(stored) {
            self.holder_keys -= stored.usage();
        }
        self.writers.remove(slot, stored);
    }

    fn is_own_holder_key(&self, stored: &StoredKey) -> bool {
        stored.key().starts_with(HOLDER_PREFIX) && self.owner(stored) == Some(self.own.id)
    }

    fn track_reserved_change(&mut self, slot: u32) {
        let stored = self.records.slot(slot);
        if is_reserved(stored.key()) {
            self.reserved_changes.extend(self.owner(stored));
        }
    }

    pub(crate) fn key_name(&self, slot: u32) -> KeyName {
        let stored = self.records.slot(slot);
        (self.owner(stored), stored.key().into())
    }

    /// Updates a record's share of the fingerprint, which is a hash of all fields that converge.
    pub(super) fn rehash(&mut self, slot: u32) {
        let stored = self.records.slot(slot);
        let ttl = self.timing(slot).and_then(|timing| timing.ttl);
        let writer_id = match self.writers.get(stored.writer()).writer_id {
            WriterId::Owner(id) => id.0,
            WriterId::Shared(short) => u128::from(short.0).to_le_bytes(),
        };
        let key = self.cluster.hash(stored.key());
        let value = self.cluster.hash(stored.value());
        let fields =
            (writer_id, stored.is_shared(), stored.stamp, stored.is_deleted(), ttl, key, value);
        let mut bytes = [0; 64];
        let Ok(bytes) = postcard::to_slice(&fields, &mut bytes) else {
            unreachable!("these are at most 54 bytes")
        };
        let share = self.cluster.hash(bytes).max(1);
        if stored.is_shared() {
            self.shared_fingerprint = self
                .shared_fingerprint
                .wrapping_sub(stored.fingerprint_share())
                .wrapping_add(share);
        }
        self.records.set_share(slot, share);
    }
}
