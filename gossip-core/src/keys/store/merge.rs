//! Merging records of keys into the store.

use alloc::boxed::Box;
use core::cmp::Ordering;

use super::entry::StoredKey;
use super::history::Extract;
use super::reserved::is_reserved;
use super::usage::{Limit, Usage};
use super::{Store, WriterId, millis};
use crate::id::ShortId;
use crate::keys::message::{ExtraTtl, KeyRecord, Value};
use crate::replica::Entry;
use crate::{Instant, NodeId};

/// Maximum number of keys with the same short id. By chance not even three keys share one.
const MAX_SAME_SHORT: usize = 8;

/// The outcome of merging the record of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum KeyMerge {
    /// The store already held all of it.
    Known,
    /// The record is newer, but came without its value.
    NeedsValue {
        short: ShortId,
    },
    Refused(Refusal),
    /// This node has seen the version, and no longer holds the key: it was removed, or has expired. The sender does not
    /// know that.
    Zombie,
    /// The store changed.
    Changed(KeyChange),
}

/// Reason why the store refused the record of a key.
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
    /// Whether the application saw the key before.
    pub(crate) was_shown: bool,
    /// Whether the application sees the same value as before.
    pub(crate) is_same: bool,
    /// A shown key of the same owner that was evicted.
    pub(crate) evicted: Option<KeyName>,
}

/// The owner of a key, if it has one, and the key.
pub(crate) type KeyName = (Option<NodeId>, Box<[u8]>);

impl Store {
    /// Merges a record from another node, which says that the holder wrote it.
    pub(crate) fn merge(
        &mut self,
        now: Instant,
        writer_id: WriterId,
        record: &KeyRecord<'_>,
    ) -> KeyMerge {
        if record.stamp == 0 || record.writer.is_shared() && !self.clock.observe(now, record.stamp)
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
                    self.confirm_quarantined(now, slot, false);
                    // The version that is held has replaced it.
                    self.history.add(now, record.writer, record.stamp);
                    return KeyMerge::Known;
                }
                Ordering::Equal => {
                    self.confirm_quarantined(now, slot, true);
                    self.merge_age(now, slot, record);
                    return KeyMerge::Known;
                }
                Ordering::Less => {}
            }
        }
        if self.is_zombie(slot, record) {
            return self.merge_zombie(now, slot, writer_id, record);
        }
        self.put(now, writer_id, record)
    }

    /// Takes a new name if others know a write of this node that it does not know itself: its memory was restored
    /// from an image, and it would number its writes anew.
    fn detect_rollback(&mut self, record: &KeyRecord<'_>) {
        let (of, version) = (record.writer.sequence(), record.stamp);
        if self.is_own(&of) && !self.history.has(of, version) {
            self.rotate_writer_name(version);
        }
    }

    /// Returns whether the store holds this version of a key, or a greater one.
    pub(crate) fn knows(&self, writer_id: WriterId, record: &KeyRecord<'_>) -> bool {
        self.find(writer_id, record.key).is_some_and(|slot| self.order(slot, record).is_ge())
    }

    /// Compares the version in a slot with that of a record of the same key.
    pub(super) fn order(&self, slot: u32, record: &KeyRecord<'_>) -> Ordering {
        let held = self.records.slot(slot);
        let ttl = self.timing(slot).and_then(|timing| timing.ttl);
        held.order(self.writers.get(held.writer()).short, record, ttl)
    }

    /// Takes the greater age of two equal records, and the longer TTL: members of minor version 0 pass on the first
    /// 49.7 days of it.
    fn merge_age(&mut self, now: Instant, slot: u32, record: &KeyRecord<'_>) {
        let Some(known) = self.timing(slot).map(|timing| timing.age(now)) else { return };
        let (known_extra, age) =
            (self.extra_ttl(slot, millis(known), now), self.clamped_age(record));
        if age > known || record.extra_ttl > known_extra {
            let (age, extra_ttl) = (millis(age.max(known)), record.extra_ttl.max(known_extra));
            self.set_expiry(now, slot, &KeyRecord { age, extra_ttl, ..*record });
        }
    }

    /// Returns whether this node has seen a version and does not hold it.
    fn is_zombie(&self, slot: Option<u32>, record: &KeyRecord<'_>) -> bool {
        let is_held = slot.is_some_and(|slot| {
            let held = self.records.slot(slot);
            let writer = self.writers.get(held.writer()).short;
            (held.stamp, writer) == (record.stamp, record.writer.short())
        });
        !is_held && self.has_seen(record)
    }

    /// Returns whether this node has seen a version, or a later removal of its key.
    pub(crate) fn has_seen(&self, record: &KeyRecord<'_>) -> bool {
        let has = |of| self.history.has(of, record.stamp);
        has(record.writer.sequence())
            || record.writer.is_shared() && has(self.removal_sequence(record.key))
    }

    fn merge_zombie(
        &mut self,
        now: Instant,
        slot: Option<u32>,
        writer_id: WriterId,
        record: &KeyRecord<'_>,
    ) -> KeyMerge {
        let has_value = slot.is_some_and(|slot| self.records.slot(slot).is_set());
        match record.deleted {
            // All nodes hold the same tombstones, but none begins anew with one that it has just dropped.
            true if has_value || !self.is_tombstone_expiring(record) => {
                self.put(now, writer_id, record)
            }
            true => KeyMerge::Known,
            false if self.expires_soon(record) => KeyMerge::Refused(Refusal::Expired),
            false => KeyMerge::Zombie,
        }
    }

    /// Learns from the history of a node that holds equal keys.
    pub(crate) fn learn(&mut self, now: Instant, extract: &Extract<'_>) {
        if !extract.of.is_shared || self.clock.observe(now, extract.range.last) {
            self.history.learn(now, extract);
        }
    }

    /// Removes from the history a version that this node had to refuse, and would take again.
    pub(crate) fn forget_version(&mut self, now: Instant, record: &KeyRecord<'_>) {
        if !self.has_expired(record) {
            self.history.remove(now, record.writer.sequence(), record.stamp);
        }
    }

    /// Removes a zombie from the cluster, by the tombstone that all nodes write for it.
    pub(crate) fn remove_again(
        &mut self,
        now: Instant,
        writer_id: WriterId,
        record: &KeyRecord<'_>,
    ) -> KeyMerge {
        let value = Value::Whole(&[]);
        let (ttl, extra_ttl) = (None, ExtraTtl(0));
        self.put(
            now,
            writer_id,
            &KeyRecord { age: 0, deleted: true, ttl, extra_ttl, value, ..*record },
        )
    }

    /// Puts a record with a new version into its place.
    pub(crate) fn put(
        &mut self,
        now: Instant,
        writer_id: WriterId,
        record: &KeyRecord<'_>,
    ) -> KeyMerge {
        let slot = self.find(writer_id, record.key);
        let is_whole = matches!(record.value, Value::Whole(_));
        let merge = match slot {
            None if self.has_expired(record) => KeyMerge::Refused(Refusal::Expired),
            _ => match self.make_room(now, slot, writer_id, record) {
                Err(refusal) => return KeyMerge::Refused(refusal),
                Ok(_) if !is_whole => {
                    return KeyMerge::NeedsValue { short: self.short(writer_id, record.key) };
                }
                Ok(evicted) => {
                    KeyMerge::Changed(self.write_record(now, slot, writer_id, record, evicted))
                }
            },
        };
        // A record without its value has no signature.
        if is_whole {
            self.history.add(now, record.writer, record.stamp);
        }
        merge
    }

    /// Checks that a record has space in the place of the one in a slot. Returns the name of a key that was evicted.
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
        let before = slot.map_or(Usage::default(), |slot| self.records.slot(slot).usage());
        let after = Usage { keys: 1, bytes: record.key.len() + record.value.len() };
        if after.fits(before) {
            return Ok(None);
        }
        // First the owner's own quota: a full store compares no keys any more.
        let last = match writer_id {
            WriterId::Owner(_) => {
                let usage = self.writers.usage(writer_id) - before + after;
                self.make_room_of_owner(writer_id, short, usage)?
            }
            WriterId::Last(_) => None,
        };
        let usage = self.usage - before + after;
        let max = self.limits_of_others.store;
        if last.is_none() && !usage.fits(max) {
            self.records.overflow();
            let limit = if usage.keys > max.keys { Limit::Keys } else { Limit::Bytes };
            return Err(Refusal::Exceeds(limit));
        }
        let is_whole = matches!(record.value, Value::Whole(_));
        Ok(last.filter(|_| is_whole).and_then(|last| self.evict(now, last)))
    }

    /// Checks that a key is within the quota of its owner, who would then use this much. Of an owner with too many
    /// keys all nodes keep the same: those with the smallest short ids. Returns the slot of the one to drop.
    fn make_room_of_owner(
        &self,
        writer_id: WriterId,
        short: ShortId,
        usage: Usage,
    ) -> Result<Option<u32>, Refusal> {
        let limit = self.limits_of_others.owner;
        if usage.bytes > limit.bytes {
            return Err(Refusal::Exceeds(Limit::OwnerBytes));
        }
        if usage.keys <= limit.keys {
            return Ok(None);
        }
        let last = self.writers.find(writer_id).and_then(|writer| self.writers.last_key(writer));
        let greater = last.filter(|&last| self.records.slot(last).short() > short);
        greater.map(Some).ok_or(Refusal::Exceeds(Limit::OwnerKeys))
    }

    /// Drops a key that exists, and that this node would take again.
    fn evict(&mut self, now: Instant, slot: u32) -> Option<KeyName> {
        if let Some(record) = self.record(slot, 0, now) {
            let (of, version) = (record.writer.sequence(), record.stamp);
            self.history.remove(now, of, version);
        }
        self.remove(slot)
    }

    /// Writes a record that has space.
    fn write_record(
        &mut self,
        now: Instant,
        slot: Option<u32>,
        writer_id: WriterId,
        record: &KeyRecord<'_>,
        evicted: Option<KeyName>,
    ) -> KeyChange {
        if record.deleted {
            slot.into_iter().for_each(|slot| self.add_value_to_history(now, slot));
            self.drop_tombstone(now);
        }
        let slot = slot.filter(|&slot| self.records.get(slot).is_some());
        let held = slot.map(|slot| self.records.slot(slot)).filter(|held| held.is_shown());
        let was_shown = held.is_some();
        let is_same =
            !record.deleted && held.is_some_and(|held| record.value == Value::Whole(held.value()));
        let before = self.usage;
        if let Some(slot) = slot {
            self.remove_usage(slot);
        }
        let writer = self.writers.get_or_insert(writer_id, record.writer);
        let slot = match slot {
            Some(slot) => {
                let held = self.records.slot_mut(slot);
                held.write(record);
                held.set_writer(writer);
                slot
            }
            None => {
                let short = self.short(writer_id, record.key);
                self.records.insert(StoredKey::new(short, record, writer))
            }
        };
        self.add_usage(slot);
        match (was_shown, self.records.slot(slot).is_shown()) {
            (false, true) => self.add_to_index(slot),
            (true, false) => self.remove_from_index(slot),
            _ => {}
        }
        if !before.fits(self.usage) {
            self.records.make_room();
        }
        self.set_expiry(now, slot, record);
        self.recount(slot);
        KeyChange { slot, was_shown, is_same, evicted }
    }

    /// Adds a record to the sums.
    fn add_usage(&mut self, slot: u32) {
        let held = self.records.slot(slot);
        self.bytes += held.len();
        self.usage += held.usage();
        if held.is_created() {
            self.created += held.usage();
        }
        self.writers.add(slot, held);
        self.note_if_reserved(slot);
    }

    /// Takes a record out of the sums.
    pub(super) fn remove_usage(&mut self, slot: u32) {
        self.note_if_reserved(slot);
        let held = self.records.slot(slot);
        self.bytes -= held.len();
        self.usage -= held.usage();
        if held.is_created() {
            self.created -= held.usage();
        }
        self.writers.remove(slot, held);
    }

    fn note_if_reserved(&mut self, slot: u32) {
        let held = self.records.slot(slot);
        if is_reserved(held.key()) {
            self.reserved_changes.extend(self.owner(held));
        }
    }

    pub(crate) fn key_name(&self, slot: u32) -> KeyName {
        let held = self.records.slot(slot);
        (self.owner(held), held.key().into())
    }

    /// Updates a record's share of the fingerprint. The share is a hash of all that
    /// becomes equal on all nodes. Only a key in quarantine has none, which zero stands for.
    pub(super) fn recount(&mut self, slot: u32) {
        let held = self.records.slot(slot);
        let ttl = self.timing(slot).and_then(|timing| timing.ttl);
        let writer_id = match self.writers.get(held.writer()).writer_id {
            WriterId::Owner(id) => id.0,
            WriterId::Last(short) => u128::from(short.0).to_le_bytes(),
        };
        let [key, value] = [held.key(), held.value()].map(|bytes| self.cluster.hash(bytes));
        let whole = (writer_id, held.is_shared(), held.stamp, held.is_deleted(), ttl, key, value);
        let mut bytes = [0; 64];
        let Ok(bytes) = postcard::to_slice(&whole, &mut bytes) else {
            unreachable!("these are at most 54 bytes")
        };
        let share = if held.is_quarantined() { 0 } else { self.cluster.hash(bytes).max(1) };
        if held.is_shared() {
            self.shared_fingerprint =
                self.shared_fingerprint.wrapping_sub(held.fingerprint_share()).wrapping_add(share);
        }
        self.records.set_share(slot, share);
    }
}
