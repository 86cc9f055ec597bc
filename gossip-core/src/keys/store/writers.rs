//! The writers of stored records. Records refer to them by index, and each owner lists its keys and quota usage.

use alloc::vec::Vec;

use super::StoredKey;
use super::sequence::KeyWriter;
use super::usage::Usage;
use crate::NodeId;
use crate::id::ShortId;
use crate::replica::{Entry, Trie, no_share};
use crate::util::hash::HashKey;
use crate::util::index_map::IndexMap;
use crate::util::sorted_map::SortedMap;

/// The owner of a node-owned key, or the name of a shared key's last writer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum WriterId {
    Owner(NodeId),
    Shared(ShortId),
}

impl WriterId {
    /// Returns the owner, or `None` for a shared key.
    pub(crate) fn owner(self) -> Option<NodeId> {
        match self {
            Self::Owner(id) => Some(id),
            Self::Shared(_) => None,
        }
    }
}

/// A writer and its keys.
#[derive(Clone, Debug)]
pub(crate) struct Writer {
    pub(super) writer_id: WriterId,
    /// The writer that its records name on the wire.
    pub(super) key_writer: KeyWriter,
    /// Number of records, tombstones included.
    records: usize,
    /// The keys of an owner, in the order of their short ids.
    keys: Trie,
    /// The slots of its tombstones.
    tombstones: SortedMap<u32, ()>,
    usage: Usage,
}

/// The writers of all records that this node holds.
#[derive(Clone, Debug)]
pub(crate) struct Writers {
    all: Vec<Option<Writer>>,
    free: Vec<u32>,
    index: IndexMap<WriterId, u32>,
}

impl Writers {
    pub(super) fn new(secret: HashKey) -> Self {
        Self { all: Vec::new(), free: Vec::new(), index: IndexMap::new(secret) }
    }

    pub(super) fn find(&self, writer_id: WriterId) -> Option<u32> {
        self.index.get(&writer_id).copied()
    }

    pub(super) fn get(&self, writer: u32) -> &Writer {
        self.all[writer as usize].as_ref().expect("a writer of keys is kept")
    }

    pub(super) fn get_mut(&mut self, writer: u32) -> &mut Writer {
        self.all[writer as usize].as_mut().expect("a writer of keys is kept")
    }

    /// Returns the slots of the keys of an owner, in the order of their short ids.
    pub(super) fn keys(&self, owner: u32) -> impl Iterator<Item = u32> {
        self.get(owner).keys.slots_from(0)
    }

    /// Returns the slot of an owner's key with the greatest short id.
    pub(super) fn last_key(&self, owner: u32) -> Option<u32> {
        let keys = &self.get(owner).keys;
        keys.slots_from(keys.len().checked_sub(1)?).next()
    }

    /// Returns the slots of an owner's tombstones.
    pub(super) fn tombstones(&self, owner: u32) -> impl Iterator<Item = u32> {
        self.get(owner).tombstones.iter().map(|(slot, ())| *slot)
    }

    /// Returns an owner's quota usage. It is zero for a writer of shared keys.
    pub(super) fn usage(&self, writer_id: WriterId) -> Usage {
        self.find(writer_id).map_or(Usage::default(), |writer| self.get(writer).usage)
    }

    /// Returns a writer's index. The caller must `add` a record to a new writer, or it is never freed.
    pub(super) fn get_or_insert(&mut self, writer_id: WriterId, key_writer: KeyWriter) -> u32 {
        if let Some(known) = self.find(writer_id) {
            // A keys file without a history has lost this flag.
            if key_writer.counts() {
                self.get_mut(known).key_writer = key_writer;
            }
            return known;
        }
        let writer = Writer {
            writer_id,
            key_writer,
            records: 0,
            keys: Trie::new(),
            tombstones: SortedMap::default(),
            usage: Usage::default(),
        };
        let index = self.free.pop().unwrap_or_else(|| {
            self.all.push(None);
            (self.all.len() - 1) as u32
        });
        self.all[index as usize] = Some(writer);
        self.index.insert(writer_id, index);
        index
    }

    /// Adds a record to its writer.
    pub(super) fn add(&mut self, slot: u32, stored: &StoredKey) {
        let writer = self.get_mut(stored.writer());
        writer.records += 1;
        if !stored.is_shared() {
            writer.usage += stored.usage();
            if stored.is_set() {
                writer.keys.insert(stored.short(), slot, &no_share);
            } else {
                writer.tombstones.insert(slot, ());
            }
        }
    }

    /// Removes a record. A writer without records is dropped.
    pub(super) fn remove(&mut self, slot: u32, stored: &StoredKey) {
        let index = stored.writer();
        let writer = self.get_mut(index);
        writer.records -= 1;
        if !stored.is_shared() {
            writer.usage -= stored.usage();
            if stored.is_set() {
                writer.keys.remove(stored.short(), slot, &no_share);
            } else {
                writer.tombstones.remove(&slot);
            }
        }
        if writer.records == 0 {
            debug_assert!(
                writer.usage == Usage::default(),
                "a writer without records uses no quota"
            );
            let writer_id = writer.writer_id;
            self.index.remove(&writer_id);
            self.all[index as usize] = None;
            self.free.push(index);
        }
    }
}
