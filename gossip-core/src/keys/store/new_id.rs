//! The change of this node's id as an owner of keys.

use alloc::vec::Vec;

use super::sequence::KeyWriter;
use super::{KeyChange, OwnWriter, Scope, Store};
use crate::id::ShortId;
use crate::{Instant, NodeId};

impl Store {
    /// Moves this node's keys to a new id. Returns the writes.
    pub(crate) fn change_id(
        &mut self,
        now: Instant,
        id: NodeId,
        short: ShortId,
        generation_tag: u32,
    ) -> Vec<KeyChange> {
        let old = self.own;
        let writer = self.writers.find(self.writer_id(Scope::Own));
        let mut keys = Vec::new();
        for slot in writer.into_iter().flat_map(|writer| self.writers.keys(writer)) {
            let stored = self.records.slot(slot);
            let end = self.expiring.entry(&slot).map(|(end, _)| end);
            let ttl = end.map(|end| (end.saturating_duration_since(now).as_millis() as u64).max(1));
            keys.push((stored.key().to_vec(), stored.value().to_vec(), ttl));
        }
        self.remove_keys_of(old.id, None);
        // If this process is a copy of the other's memory, the other's keys have the versions that were just removed.
        let owner = KeyWriter::Owner { short: old.short, generation_tag: old.generation_tag };
        self.history.forget(owner.sequence());
        self.own = OwnWriter { id, short, generation_tag, ..old };
        let mut changes = Vec::new();
        for (key, value, ttl) in keys {
            // Only a store that peers have filled beyond its limit refuses a key.
            if let Ok(Some(change)) = self.set(now, Scope::Own, &key, &value, ttl) {
                changes.push(change);
            }
        }
        changes
    }
}
