//! Writes of this node, and its answers to records of its own keys.

use alloc::vec::Vec;
use core::cmp::Ordering;
use core::time::Duration;

use super::merge::{KeyChange, KeyMerge, Refusal};
use super::reserved::is_reserved;
use super::sequence::KeyWriter;
use super::usage::Usage;
use super::{OwnWriter, Scope, Store, WriterId};
use crate::Instant;
use crate::id::ShortId;
use crate::keys::message::{ExtraTtl, KeyRecord, Value};
use crate::wire::NOT_A_RUMOR;
use crate::wire::keys::Sequence;

/// The counter from which an owner supersedes no forged record: it leaves room for later writes.
const MAX_FORGED: u64 = 1 << 63;

impl Store {
    /// Returns the holder that stands for this node in a scope.
    pub(crate) fn writer_id(&self, scope: Scope) -> WriterId {
        match scope {
            Scope::Own => WriterId::Owner(self.own.id),
            Scope::Shared => WriterId::Last(self.own.name),
        }
    }

    /// Gives this node a new name as a writer of shared keys. It needs one whenever it may have gone back to an
    /// earlier state.
    pub(crate) fn set_writer_name(&mut self, name: ShortId) {
        self.own.name = name;
        self.clock.reset_count();
    }

    /// Takes another name after the write of a version.
    pub(super) fn rotate_writer_name(&mut self, version: u64) {
        let mut bytes = [0; 12];
        bytes[..4].copy_from_slice(&self.own.name.0.to_le_bytes());
        bytes[4..].copy_from_slice(&version.to_le_bytes());
        self.set_writer_name(ShortId(self.cluster.hash(&bytes) as u32));
    }

    /// Returns whether this node numbers the versions of a sequence at present.
    pub(crate) fn is_own(&self, of: &Sequence) -> bool {
        let OwnWriter { short, generation_tag, name, .. } = self.own;
        (of.writer, of.generation_tag)
            == if of.is_shared { (name, 0) } else { (short, generation_tag) }
    }

    /// Sets a key, with a TTL in milliseconds. Returns `None` if an own key already had the value, for good. A shared
    /// key is still written, since this node may have missed another write of it.
    pub(crate) fn set(
        &mut self,
        now: Instant,
        scope: Scope,
        key: &[u8],
        value: &[u8],
        ttl: Option<u64>,
    ) -> Result<Option<KeyChange>, Refusal> {
        let slot = self.find(self.writer_id(scope), key);
        let is_same = slot.is_some_and(|slot| {
            let held = self.records.slot(slot);
            held.is_set() && held.value() == value && self.expiring.get(&slot).is_none()
        });
        if scope == Scope::Own && is_same && ttl.is_none() {
            return Ok(None);
        }
        // No key of the application may keep a node out of a rotation or a survey. Others have space for a little more.
        if !is_reserved(key) {
            self.ensure_room(scope, slot, Usage { keys: 1, bytes: key.len() + value.len() })?;
        }
        let is_new = slot.is_none_or(|slot| !self.records.slot(slot).is_set());
        let change = self.write(now, scope, key, Some(value), ttl)?;
        if let Some(change) = change.as_ref().filter(|_| is_new && scope == Scope::Shared) {
            let held = self.records.slot_mut(change.slot);
            held.set_created();
            self.created += held.usage();
        }
        Ok(change)
    }

    /// Checks that a key of this node is within the limits in the place of the one in a slot.
    /// [`exceeded_limit`](Self::exceeded_limit) follows the same rules.
    fn ensure_room(&self, scope: Scope, slot: Option<u32>, after: Usage) -> Result<(), Refusal> {
        let before = slot.map_or(Usage::default(), |slot| self.records.slot(slot).usage());
        if after.fits(before) {
            return Ok(());
        }
        if !(self.usage - before + after).fits(self.limits.store) {
            return Err(Refusal::Quota);
        }
        let (usage, before) = match scope {
            Scope::Own => (self.writers.usage(self.writer_id(scope)), before),
            // A key counts for the member that created it, even if another writes it again.
            Scope::Shared if before == Usage::default() || self.is_created(slot) => {
                (self.created, before)
            }
            Scope::Shared => return Ok(()),
        };
        if (usage - before + after).fits(self.limits.owner) { Ok(()) } else { Err(Refusal::Quota) }
    }

    /// Returns whether this node created the shared key in a slot.
    pub(super) fn is_created(&self, slot: Option<u32>) -> bool {
        slot.is_some_and(|slot| self.records.slot(slot).is_created())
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

    /// Repeats the write in a slot after the clock has moved to a `stamp`, if this node wrote without that clock:
    /// within the last `drift`, while that stamp is further ahead of the wall clock, or without a wall clock.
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

    /// Writes a value, or a tombstone.
    fn write(
        &mut self,
        now: Instant,
        scope: Scope,
        key: &[u8],
        value: Option<&[u8]>,
        ttl: Option<u64>,
    ) -> Result<Option<KeyChange>, Refusal> {
        let writer_id = self.writer_id(scope);
        let held = self.find(writer_id, key).map_or(0, |slot| self.records.slot(slot).stamp);
        let stamp = match scope {
            Scope::Own => self.next_own_version(held),
            Scope::Shared => self.clock.tick(now, held).ok_or(Refusal::Implausible)?,
        };
        let record = self.own_record(scope, stamp, key, value, ttl);
        if scope == Scope::Shared && self.clock.needs_new_name(stamp) {
            self.rotate_writer_name(stamp);
        }
        match self.put(now, writer_id, &record) {
            KeyMerge::Changed(change) => Ok(Some(change)),
            KeyMerge::Refused(refusal) => Err(refusal),
            KeyMerge::Known | KeyMerge::Zombie | KeyMerge::NeedsValue { .. } => Ok(None),
        }
    }

    /// Returns the version of a new write of an own key, which exceeds `above`.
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
        let short = ttl.map(|ttl| u32::try_from(ttl).unwrap_or(u32::MAX));
        let extra_ttl = ExtraTtl(ttl.zip(short).map_or(0, |(ttl, short)| ttl - u64::from(short)));
        KeyRecord {
            round: NOT_A_RUMOR,
            age: 0,
            writer: match scope {
                Scope::Own => KeyWriter::Owner {
                    short: self.own.short,
                    generation_tag: self.own.generation_tag,
                },
                Scope::Shared => KeyWriter::Last { short: self.own.name, counts: true },
            },
            stamp,
            deleted: value.is_none(),
            ttl: short,
            extra_ttl,
            key,
            value: Value::Whole(value.unwrap_or_default()),
        }
    }

    /// Handles a record of a key of this node. This node owns exactly the keys that it has set: it supersedes a version
    /// that it did not write, and removes a key that it does not have.
    ///
    /// It refuses a record that it cannot supersede. Only a new generation of this node voids that.
    pub(crate) fn refute(&mut self, now: Instant, record: &KeyRecord<'_>) -> KeyMerge {
        let writer_id = self.writer_id(Scope::Own);
        let slot = self.find(writer_id, record.key);
        if slot.is_some_and(|slot| self.order(slot, record) != Ordering::Less) {
            return KeyMerge::Known;
        }
        if record.stamp >= MAX_FORGED {
            return KeyMerge::Refused(Refusal::Implausible);
        }
        if let Some(slot) = slot.filter(|&slot| self.records.slot(slot).is_set()) {
            return self.supersede(now, slot, record.stamp);
        }
        if record.deleted {
            // Others remember a tombstone for longer, or it is forged and does no harm. Superseding it would keep it
            // indefinitely.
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

    /// Writes the value of an own key again, with a greater version.
    fn supersede(&mut self, now: Instant, slot: u32, stamp: u64) -> KeyMerge {
        let stamp = self.next_own_version(stamp);
        self.records.slot_mut(slot).stamp = stamp;
        let writer =
            KeyWriter::Owner { short: self.own.short, generation_tag: self.own.generation_tag };
        self.history.add(now, writer, stamp);
        self.recount(slot);
        let was_shown = self.records.slot(slot).is_shown();
        KeyMerge::Changed(KeyChange { slot, was_shown, is_same: true, evicted: None })
    }

    /// Begins a new generation of this node, to which its keys belong from now on. It needs no tombstones of the
    /// former. Returns whether there are keys.
    pub(crate) fn begin_generation(&mut self, generation_tag: u32) -> bool {
        if self.own.generation_tag == generation_tag {
            return false;
        }
        self.own.generation_tag = generation_tag;
        let writer_id = self.writer_id(Scope::Own);
        let Some(writer) = self.writers.find(writer_id) else { return false };
        self.writers.set_generation(writer, generation_tag);
        let tombstones: Vec<u32> = self.writers.removed(writer).collect();
        for slot in tombstones {
            self.remove(slot);
        }
        true
    }
}
