//! The beginning of a quarantine, and the decision that ends it.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::Quarantine;
use crate::node::Node;
use crate::store::reserved::RESTORED;
use crate::store::{Holder, Saved, Scope, saved};
use crate::{Address, Event, Instant, KeyEvent};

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
