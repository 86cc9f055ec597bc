//! Local writes, and the refutation of forged records that name this node as their owner.

use alloc::vec::Vec;
use core::time::Duration;

use super::merge::{KeyChange, KeyMerge, Refusal};
use super::reserved::{HOLDER_PREFIX, is_reserved};
use super::sequence::KeyWriter;
use super::usage::{Pool, Usage};
use super::{OwnWriter, Scope, Store, WriterId};
use crate::Instant;
use crate::id::ShortId;
use crate::keys::message::{ExtraTtl, KeyRecord, Value};
use crate::wire::NOT_A_RUMOR;
use crate::wire::keys::Sequence;

/// An owner supersedes only forged counters below this, which leaves room for later writes.
const MAX_REFUTABLE: u64 = 1 << 63;

/// The writer names below this are for defaults, so that those also lose to a write with the same stamp.
const DEFAULT_NAMES: u32 = 1 << 31;

/// Number of names that a default tries before it gives up on finding an unused one.
const MAX_NAME_DRAWS: u8 = 64;

/// Returns a name for ordinary writes.
pub(crate) fn ordinary_name(random: ShortId) -> ShortId {
    ShortId(random.0 | DEFAULT_NAMES)
}

impl Store {
    /// Returns this node's writer id in a scope.
    pub(crate) fn writer_id(&self, scope: Scope) -> WriterId {
        match scope {
            Scope::Own => WriterId::Owner(self.own.id),
            Scope::Shared => WriterId::Shared(self.own.name),
        }
    }

    /// Sets the writer name for shared keys. The node needs a new one whenever its state may have been rolled back.
    pub(crate) fn set_writer_name(&mut self, name: ShortId) {
        self.own.name = ordinary_name(name);
        self.clock.reset_count();
    }

    /// Derives a new writer name from the current name and its last `version`.
    pub(super) fn rotate_writer_name(&mut self, version: u64) {
        let mut bytes = [0; 12];
        bytes[..4].copy_from_slice(&self.own.name.0.to_le_bytes());
        bytes[4..].copy_from_slice(&version.to_le_bytes());
        self.set_writer_name(ShortId(self.cluster.hash(&bytes) as u32));
    }

    /// Returns whether this node currently writes to a sequence.
    pub(crate) fn is_own(&self, of: &Sequence) -> bool {
        let scope = if of.is_shared { Scope::Shared } else { Scope::Own };
        *of == self.key_writer(scope).sequence()
    }

    /// Returns the writer that this node's records name in a scope.
    fn key_writer(&self, scope: Scope) -> KeyWriter {
        let OwnWriter { short, generation_tag, name, .. } = self.own;
        match scope {
            Scope::Own => KeyWriter::Owner { short, generation_tag },
            Scope::Shared => KeyWriter::Shared { short: name, counts: true },
        }
    }

    /// Sets a key, with a TTL in milliseconds.
    ///
    /// Returns `None` if a node-owned key already has this value, and neither version has a TTL. A shared key is always
    /// written, because this node may have missed another member's write.
    pub(crate) fn set(
        &mut self,
        now: Instant,
        scope: Scope,
        key: &[u8],
        value: &[u8],
        ttl: Option<u64>,
    ) -> Result<Option<KeyChange>, Refusal> {
        let slot = self.find(self.writer_id(scope), key);
        let is_same_value = slot.is_some_and(|slot| {
            let stored = self.records.slot(slot);
            stored.is_set() && stored.value() == value && self.expiring.get(&slot).is_none()
        });
        if scope == Scope::Own && is_same_value && ttl.is_none() {
            return Ok(None);
        }
        // Reserved keys use the headroom, so that no limit can block a keyring rotation or a survey.
        let usage = Usage { keys: 1, bytes: key.len() + value.len() };
        if !is_reserved(key) && !self.has_room(scope, key, slot, usage) {
            return Err(Refusal::Quota);
        }
        self.write(now, scope, key, Some(value), ttl)
    }

    /// Sets an absent shared key, with the lowest version that supersedes its known removal or expiry.
    ///
    /// The stamp is far below this node's others, so it needs a writer name of its own.
    pub(crate) fn set_default(
        &mut self,
        now: Instant,
        key: &[u8],
        value: &[u8],
    ) -> Result<Option<KeyChange>, Refusal> {
        let slot = self.find(self.writer_id(Scope::Shared), key);
        let stored = slot.map(|slot| self.records.slot(slot));
        if stored.is_some_and(|stored| stored.is_set()) {
            return Ok(None);
        }
        if !self.has_room(
            Scope::Shared,
            key,
            slot,
            Usage { keys: 1, bytes: key.len() + value.len() },
        ) {
            return Err(Refusal::Quota);
        }
        let [removal, expiry] = self.end_sequences(key).map(|of| self.history.last(of));
        // The entry for an expiry ends just below the value that has expired.
        let ends = [
            stored.map(|stored| stored.stamp),
            removal,
            expiry.map(|stamp| stamp.saturating_add(1)),
        ];
        let stamp = ends.into_iter().flatten().max().unwrap_or(0).saturating_add(1);
        if !self.clock.observe(now, stamp) {
            return Err(Refusal::Implausible);
        }
        let short = self.default_name(key).ok_or(Refusal::Quota)?;
        let writer = KeyWriter::Shared { short, counts: true };
        let record =
            KeyRecord { writer, ..self.own_record(Scope::Shared, stamp, key, Some(value), None) };
        self.put_own(now, WriterId::Shared(short), &record)
    }

    /// Returns a writer name for a default, which this node has never seen.
    fn default_name(&self, key: &[u8]) -> Option<ShortId> {
        let draw = |attempt: u8| {
            let bytes = [&self.own.name.0.to_le_bytes()[..], &[attempt], key].concat();
            ShortId(self.cluster.hash(&bytes) as u32 % DEFAULT_NAMES)
        };
        let is_used =
            |short| self.history.knows(KeyWriter::Shared { short, counts: true }.sequence());
        (0..MAX_NAME_DRAWS).map(draw).find(|short| !is_used(*short))
    }

    /// Sets a shared key from a backup, which may use the headroom.
    pub(crate) fn import(
        &mut self,
        now: Instant,
        key: &[u8],
        value: &[u8],
        ttl: Option<u64>,
    ) -> Result<Option<KeyChange>, Refusal> {
        match self.try_write(&mut self.import_dry_run(), Scope::Shared, key, value.len()) {
            Some(_) => Err(Refusal::Quota),
            None => self.write(now, Scope::Shared, key, Some(value), ttl),
        }
    }

    /// Returns whether a local write that replaces the record in `slot` is within the limits.
    /// [`exceeded_limit`](Self::exceeded_limit) follows the same rules.
    fn has_room(&self, scope: Scope, key: &[u8], slot: Option<u32>, after: Usage) -> bool {
        let before = self.usage_at(slot);
        if after.fits(before) {
            return true;
        }
        let fits = |used: Usage, limit| (used - before + after).fits(limit);
        let pool = Pool::of(scope == Scope::Shared, key);
        fits(self.usage[pool as usize], self.limits.store)
            && (scope == Scope::Shared || fits(self.own_usage(), self.quota(key)))
    }

    /// Returns the quota for a node-owned key. Holder keys extend it, so they do not compete with the application.
    pub(super) fn quota(&self, key: &[u8]) -> Usage {
        let quota = self.limits.owner;
        // Peers accept twice the quota. The rest of that headroom is for reserved keys and delayed removals.
        let mut extra = Usage { keys: quota.keys / 3, bytes: quota.bytes / 3 };
        if !key.starts_with(HOLDER_PREFIX) {
            extra.keys = extra.keys.min(self.holder_keys.keys);
            extra.bytes = extra.bytes.min(self.holder_keys.bytes);
        }
        quota + extra
    }

    /// Returns the usage of the keys that this node owns.
    pub(super) fn own_usage(&self) -> Usage {
        self.writers.usage(self.writer_id(Scope::Own))
    }

    /// Removes a key. Returns `None` if there is no such key.
    pub(crate) fn unset(
        &mut self,
        now: Instant,
        scope: Scope,
        key: &[u8],
    ) -> Result<Option<KeyChange>, Refusal> {
        match self.value_of(self.writer_id(scope), key) {
            Some(_) => self.write(now, scope, key, None, None),
            None => Ok(None),
        }
    }

    /// Repeats a shared write that this node made before it received the cluster's clock reading, `stamp`.
    ///
    /// This applies to writes within the last `drift` if `stamp` is more than `drift` ahead of the wall clock, and to
    /// all writes if there is no wall clock.
    pub(crate) fn restamp_write(
        &mut self,
        now: Instant,
        slot: u32,
        stamp: u64,
        drift: Duration,
    ) -> Option<KeyChange> {
        let own = self.record(slot, NOT_A_RUMOR, now)?;
        let lacked_clock = self.clock.lead(now, own.stamp).is_none_or(|lead| {
            let is_recent = u128::from(lead.unsigned_abs()) <= drift.as_millis();
            is_recent && self.clock.is_ahead(now, stamp, drift)
        });
        let is_own = own.writer.is_shared() && self.is_own(&own.writer.sequence());
        if !(is_own && lacked_clock && own.stamp < stamp) {
            return None;
        }
        let key = own.key.to_vec();
        let value = (!own.deleted).then(|| self.records.slot(slot).value().to_vec());
        let ttl = own.ttl.map(|ttl| u64::from(ttl.saturating_sub(own.age)) + own.extra_ttl.0);
        self.write(now, Scope::Shared, &key, value.as_deref(), ttl).ok()?
    }

    /// Writes a value, or a tombstone if `value` is `None`.
    fn write(
        &mut self,
        now: Instant,
        scope: Scope,
        key: &[u8],
        value: Option<&[u8]>,
        ttl: Option<u64>,
    ) -> Result<Option<KeyChange>, Refusal> {
        let writer_id = self.writer_id(scope);
        let previous = self.find(writer_id, key).map_or(0, |slot| self.records.slot(slot).stamp);
        let stamp = match scope {
            Scope::Own => self.next_own_version(previous),
            Scope::Shared => self.clock.tick(now, previous).ok_or(Refusal::Implausible)?,
        };
        let record = self.own_record(scope, stamp, key, value, ttl);
        if scope == Scope::Shared && self.clock.needs_new_name(stamp) {
            self.rotate_writer_name(stamp);
        }
        self.put_own(now, writer_id, &record)
    }

    fn put_own(
        &mut self,
        now: Instant,
        writer_id: WriterId,
        record: &KeyRecord<'_>,
    ) -> Result<Option<KeyChange>, Refusal> {
        match self.put(now, writer_id, record) {
            KeyMerge::Changed(change) => Ok(Some(change)),
            KeyMerge::Refused(refusal) => Err(refusal),
            KeyMerge::Known | KeyMerge::Zombie | KeyMerge::NeedsValue { .. } => Ok(None),
        }
    }

    /// Returns the next version for a node-owned key, which exceeds `above`.
    fn next_own_version(&mut self, above: u64) -> u64 {
        self.counter = self.counter.max(above).saturating_add(1);
        self.counter
    }

    fn own_record<'a>(
        &self,
        scope: Scope,
        stamp: u64,
        key: &'a [u8],
        value: Option<&'a [u8]>,
        ttl: Option<u64>,
    ) -> KeyRecord<'a> {
        KeyRecord {
            round: NOT_A_RUMOR,
            age: 0,
            writer: self.key_writer(scope),
            stamp,
            deleted: value.is_none(),
            ttl: ttl.map(|ttl| u32::try_from(ttl).unwrap_or(u32::MAX)),
            extra_ttl: ExtraTtl(ttl.unwrap_or(0).saturating_sub(u32::MAX.into())),
            key,
            value: Value::Whole(value.unwrap_or_default()),
        }
    }

    /// Handles a received record that names this node as its owner. The owner is authoritative: it supersedes a version
    /// that it did not write, and deletes a key that it does not have.
    ///
    /// Returns a refusal if the record cannot be superseded. Only a new generation voids such a record.
    pub(crate) fn refute(&mut self, now: Instant, record: &KeyRecord<'_>) -> KeyMerge {
        let writer_id = self.writer_id(Scope::Own);
        let slot = self.find(writer_id, record.key);
        if slot.is_some_and(|slot| self.order(slot, record).is_ge()) {
            return KeyMerge::Known;
        }
        if record.stamp >= MAX_REFUTABLE {
            return KeyMerge::Refused(Refusal::Implausible);
        }
        if let Some(slot) = slot.filter(|&slot| self.records.slot(slot).is_set()) {
            return self.supersede(now, slot, record.stamp);
        }
        if record.deleted {
            // Peers have kept this tombstone for longer, or it is a harmless forgery. Superseding it would keep it
            // alive indefinitely.
            let adopted = self.put(now, writer_id, record);
            let is_changed = matches!(adopted, KeyMerge::Changed(_));
            return if is_changed { adopted } else { KeyMerge::Known };
        }
        if self.has_expired(record) {
            return KeyMerge::Refused(Refusal::Expired);
        }
        let stamp = self.next_own_version(record.stamp);
        let tombstone = self.own_record(Scope::Own, stamp, record.key, None, None);
        self.put(now, writer_id, &tombstone)
    }

    /// Gives a node-owned key a version above `stamp`, and keeps its value.
    fn supersede(&mut self, now: Instant, slot: u32, stamp: u64) -> KeyMerge {
        let stamp = self.next_own_version(stamp);
        self.records.slot_mut(slot).stamp = stamp;
        self.history.add(now, self.key_writer(Scope::Own), stamp);
        self.rehash(slot);
        let was_visible = self.records.slot(slot).is_visible();
        KeyMerge::Changed(KeyChange { slot, was_visible, is_same_value: true, evicted: None })
    }

    /// Moves this node's keys to a new generation, and drops the old generation's tombstones. Returns whether any
    /// record was affected.
    pub(crate) fn begin_generation(&mut self, generation_tag: u32) -> bool {
        if self.own.generation_tag == generation_tag {
            return false;
        }
        self.own.generation_tag = generation_tag;
        let writer_id = self.writer_id(Scope::Own);
        let Some(writer) = self.writers.find(writer_id) else { return false };
        self.writers.get_mut(writer).key_writer = self.key_writer(Scope::Own);
        let tombstones: Vec<u32> = self.writers.tombstones(writer).collect();
        for slot in tombstones {
            self.remove(slot);
        }
        true
    }
}
