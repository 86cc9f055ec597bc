//! The quarantine of keys from an old keys file that has no history.
//!
//! Such a file comes from release 0.1.0, whose members forget a removal when its tombstone expires. If the file is
//! older than `keys.grace`, it may contain removed keys that no member can recognise as removed.
//!
//! The application sees the file's keys, but peers do not. This node therefore receives all of the cluster's keys, and
//! each key that a peer also has leaves the quarantine. The node decides on the rest after eight sweeps or equal
//! digests, at least 500 ms apart. It drops them if the cluster has outlived the file, which means that the cluster has
//! one of the file's keys in the same version, and was running more than `keys.grace` later. Otherwise it releases them
//! to its peers.
//!
//! A cluster counts as running until now, unless its own keys come from such a file. Members announce the time of their
//! file in the internal key [`RESTORED`](super::reserved::RESTORED), and remove that key if they drop the file's keys.
//! If a live member's file is more than `keys.grace` newer, this node waits until the member with the newest file has
//! released it and has equal keys.

use alloc::vec::Vec;
use core::time::Duration;

use super::{Store, StoredKey, WriterId};
use crate::Instant;
use crate::keys::message::KeyRecord;
use crate::wire::NOT_A_RUMOR;

/// A quarantine in progress.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Quarantine {
    /// When the file was written, in milliseconds since the Unix epoch.
    pub(crate) written_at: u64,
    /// Whether a peer has a key of the file in the same version. A cluster that started empty has none.
    pub(crate) has_common_key: bool,
    /// Number of times that a peer had equal keys.
    pub(crate) agreements: u8,
    /// When the next agreement counts.
    pub(crate) next_agreement_at: Instant,
}

impl Store {
    /// Releases a quarantined key after a peer has sent the same or an earlier version, which shows that the key was
    /// not deleted.
    pub(super) fn confirm_quarantined(&mut self, now: Instant, slot: u32, is_same_version: bool) {
        if let Some(quarantine) = &mut self.quarantine
            && self.records.slot(slot).is_quarantined()
        {
            quarantine.has_common_key |= is_same_version;
            self.release(now, slot);
        }
    }

    /// Returns whether `time` is more than `keys.grace` after `than`. Both are in milliseconds.
    pub(crate) fn is_beyond_grace(&self, time: u64, than: u64) -> bool {
        Duration::from_millis(time.saturating_sub(than)) > self.grace
    }

    /// Hides a key from peers. Returns `false` for a tombstone, or if the store does not have this version.
    pub(crate) fn put_in_quarantine(&mut self, now: Instant, record: &KeyRecord<'_>) -> bool {
        let Some(slot) = self.find(WriterId::Shared(record.writer.short()), record.key) else {
            return false;
        };
        if record.deleted || self.order(slot, record).is_ne() {
            return false;
        }
        self.records.slot_mut(slot).set_quarantined(true);
        self.rehash(slot);
        // A peer that learnt this version from the history would treat the key as deleted.
        self.history.remove(now, record.writer.sequence(), record.stamp);
        true
    }

    pub(crate) fn release(&mut self, now: Instant, slot: u32) {
        self.records.slot_mut(slot).set_quarantined(false);
        self.rehash(slot);
        if let Some(KeyRecord { writer, stamp, .. }) = self.record(slot, NOT_A_RUMOR, now) {
            self.history.add(now, writer, stamp);
        }
    }

    pub(crate) fn quarantined_slots(&self) -> Vec<u32> {
        let slots = 0..self.records.slot_count() as u32;
        slots
            .filter(|&slot| self.records.get(slot).is_some_and(StoredKey::is_quarantined))
            .collect()
    }
}
