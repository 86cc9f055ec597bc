//! The quarantine of keys from an old keys file without a history.
//!
//! Such a file comes from the first release, whose members forget a removal when its tombstone expires. So if the
//! file is older than the grace period, nobody may be able to refuse a key that was removed meanwhile.
//!
//! The application sees the keys of the file, but peers do not. This node therefore receives all keys of the cluster,
//! and each key that a peer has as well leaves the quarantine. Once the keys have converged, the rest is dropped if
//! the cluster has outlived the file: it has other keys of the file, and was running a grace period later. Otherwise
//! the rest is released to the peers.
//!
//! A cluster counts as running until now, unless its own keys come from such a file. Members announce that in the
//! reserved key [`RESTORED`], which also lets the member with the latest file decide first.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::message::KeyRecord;
use super::reserved::RESTORED;
use super::{Held, Holder, Saved, Scope, Store, saved};
use crate::node::Node;
use crate::wire::NOT_A_RUMOR;
use crate::{Address, Event, Instant, KeyEvent};

/// A quarantine in progress.
#[derive(Clone, Copy, Debug)]
pub(super) struct Quarantine {
    /// When the file was written, in milliseconds since 1970.
    written_at: u64,
    /// Whether a peer has a key of the file in the same version. A cluster that started empty has none.
    has_common_key: bool,
}

/// The value of [`RESTORED`].
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Restored {
    /// When the member's file was written, in milliseconds since 1970.
    written_at: u64,
    /// Whether the member has released the keys of its file.
    is_released: bool,
}

impl<A: Address> Node<A> {
    /// Keeps the keys of an old export from spreading until it is known that nobody has removed them. Returns whether
    /// there are such keys: only if `bytes` have no history, as those of the first release, and were written more than
    /// [`KeysConfig::grace`](crate::KeysConfig::grace) ago. `written_at` is in milliseconds since 1970.
    ///
    /// Call it after [`restore_shared_keys`](Self::restore_shared_keys) and before this node joins, and with the same
    /// bytes after each restart, until [`Keys::has_quarantine`](crate::Keys::has_quarantine) is false.
    ///
    /// This node shows the keys meanwhile. It drops those that a cluster lacks which has other keys of the export and
    /// was running later, and reports them in [`KeyEvent::Dropped`].
    pub fn quarantine_shared_keys(&mut self, now: Instant, bytes: &[u8], written_at: u64) -> bool {
        self.advance(now);
        let (now, store) = (self.state.now, &mut self.state.store);
        let is_old = store.clock.wall(now).is_some_and(|wall| store.is_later(wall, written_at));
        let keys = saved(bytes).map(|entry| match entry {
            Some(Saved::Key(record)) => Some(record),
            _ => None,
        });
        if !is_old || self.stopped || keys.clone().any(|key| key.is_none()) {
            return false;
        }
        let mut has_keys = false;
        for record in keys.flatten() {
            has_keys |= store.put_in_quarantine(now, &record);
        }
        if has_keys {
            store.quarantine = Some(Quarantine { written_at, has_common_key: false });
            self.announce_restored(Some(Restored { written_at, is_released: false }));
        }
        self.run_effects();
        has_keys
    }

    /// Ends the quarantine if this node has the keys of the cluster, and no member with a later file has yet to decide.
    pub(crate) fn review_quarantine(&mut self) {
        let Some(Quarantine { written_at, has_common_key }) = self.state.store.quarantine else {
            return;
        };
        let (peers, reconcilers) = (self.live_peer_count(), &self.reconcilers);
        let has_converged =
            reconcilers.members.is_settled(peers) && reconcilers.keys.is_settled(peers);
        let decides_first = |other: Restored| !other.is_released && other.written_at > written_at;
        if peers == 0 || !has_converged || self.restored_peers().any(decides_first) {
            return;
        }
        let released = self.restored_peers().filter(|other| other.is_released);
        let ran_until = released.map(|other| other.written_at).max().unwrap_or(u64::MAX);
        let store = &mut self.state.store;
        store.quarantine = None;
        let slots = store.quarantined_slots();
        if has_common_key && store.is_later(ran_until, written_at) {
            self.drop_keys(&slots);
            self.announce_restored(None);
        } else {
            slots.into_iter().for_each(|slot| store.release(self.state.now, slot));
            self.announce_restored(Some(Restored { written_at, is_released: true }));
        }
    }

    /// Iterates over the announcements of the live peers whose keys come from an old file.
    fn restored_peers(&self) -> impl Iterator<Item = Restored> {
        self.state.table.live().filter_map(|peer| {
            let value = self.state.store.hidden(Holder::Owner(peer.member.id), RESTORED)?;
            postcard::from_bytes(value).ok()
        })
    }

    fn announce_restored(&mut self, restored: Option<Restored>) {
        let (now, store) = (self.state.now, &mut self.state.store);
        let written = match restored.and_then(|value| postcard::to_extend(&value, Vec::new()).ok())
        {
            Some(value) => store.set(now, Scope::Own, RESTORED, &value, None),
            None => store.unset(now, Scope::Own, RESTORED),
        };
        if let Ok(Some(change)) = written {
            self.on_key_change(change, Some(0), None);
        }
    }

    fn drop_keys(&mut self, slots: &[u32]) {
        let names = slots.iter().filter_map(|&slot| self.state.store.remove(slot));
        let keys: Vec<Box<[u8]>> = names.map(|(_, key)| key).collect();
        if !keys.is_empty() {
            self.emit(Event::Key(KeyEvent::Dropped { keys: keys.clone() }));
        }
        for key in keys {
            self.emit(Event::Key(KeyEvent::Removed { owner: None, key }));
        }
    }
}

impl Store {
    /// Releases a key in quarantine of which a peer has sent the same version or an earlier one: it was not removed.
    pub(super) fn confirm(&mut self, now: Instant, slot: u32, is_same_version: bool) {
        if let Some(quarantine) = &mut self.quarantine
            && self.records.slot(slot).is_quarantined()
        {
            quarantine.has_common_key |= is_same_version;
            self.release(now, slot);
        }
    }

    /// Returns whether a time is more than the grace period later than another one.
    fn is_later(&self, time: u64, than: u64) -> bool {
        Duration::from_millis(time.saturating_sub(than)) > self.grace
    }

    /// Hides a key from peers if the store has this version of it. Returns whether it has.
    fn put_in_quarantine(&mut self, now: Instant, record: &KeyRecord<'_>) -> bool {
        let slot = self.find(Holder::Last(record.writer.short()), record.key);
        let Some(slot) = slot.filter(|&slot| !record.deleted && self.order(slot, record).is_eq())
        else {
            return false;
        };
        self.records.slot_mut(slot).set_quarantined(true);
        self.recount(slot);
        // A peer that learnt this version from the history would take the key for a removed one.
        self.history.remove(now, record.writer.sequence(), record.stamp);
        true
    }

    fn release(&mut self, now: Instant, slot: u32) {
        self.records.slot_mut(slot).set_quarantined(false);
        self.recount(slot);
        if let Some(KeyRecord { writer, stamp, .. }) = self.record(slot, NOT_A_RUMOR, now) {
            self.history.add(now, writer, stamp);
        }
    }

    fn quarantined_slots(&self) -> Vec<u32> {
        let slots = 0..self.records.slots() as u32;
        slots.filter(|&slot| self.records.get(slot).is_some_and(Held::is_quarantined)).collect()
    }
}
