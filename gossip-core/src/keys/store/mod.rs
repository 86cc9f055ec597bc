//! The store of replicated keys.
//!
//! - A *node-owned* key is written only by its owner, and belongs to one generation of that owner. A new generation, a
//!   leave or the end of the owner's retention removes all of its keys without tombstones. A dead owner's keys remain.
//! - A *shared* key has many writers. The last write wins, ordered by a [hybrid logical clock](clock).
//!
//! A key's record is an element of a join-semilattice, like a member's. A tombstone spreads a removal and expires after
//! `keys.grace`. After that, the [`history`] keeps the key from coming back. A node that receives a nearly expired
//! tombstone treats it as younger, so that there is time to forward it. An expired value leaves no tombstone, and
//! enters the history at once. A node-owned one is also listed as [`expired`].
//!
//! [`merge`] decides whether a received record wins, and [`write`](mod@write) creates this node's records. Both store
//! them through `put`, which maintains the Merkle trie, the prefix [`index`], the keys by [`writers`], the [`usage`]
//! totals and the [`expiry`] timers.
//!
//! # Quotas
//!
//! `keys.max` and the related settings limit what the application can write. Removals can arrive after the writes that
//! depend on them, so a node keeps 12.5% headroom for replicated keys, and accepts twice the quota from any one owner.
//! Beyond that, it keeps the owner's keys with the smallest short ids. This choice does not depend on the order of
//! arrival, so all nodes keep the same keys. Nodes can still disagree about a writer that exceeds its byte quota.
//!
//! *System keys* announce seats, leases, health checks and keyrings. They form a second [`Pool`](usage::Pool) with the
//! same limits, so a store that is full of data still accepts them.
//!
//! Tombstones are counted separately, up to `keys.max`, and the oldest are evicted first.
//! [`overflow`](super::overflow) describes what a node does after it has refused or evicted a key.
//!
//! # Forged records
//!
//! An owner that receives a greater record for one of its keys writes the key again with a greater counter. If the
//! forged counter is too large for that, the owner starts a new generation, at most once in ten seconds.

pub(super) mod change_log;
mod clock;
mod entry;
mod expired;
mod expiry;
pub(crate) mod history;
mod index;
pub(crate) mod limit;
mod merge;
mod new_id;
mod replica;
pub(crate) mod reserved;
pub(crate) mod saved;
mod seen;
pub(crate) mod sequence;
#[cfg(test)]
mod tests;
mod usage;
pub(super) mod write;
mod writers;

use alloc::vec::Vec;
use core::time::Duration;

use change_log::ChangeLog;
use clock::Clock;
pub(crate) use entry::StoredKey;
use expired::ExpiredKeys;
use history::History;
use index::Index;
pub(crate) use merge::{KeyChange, KeyMerge, Refusal};
pub(crate) use saved::{Saved, read_saved};
pub(crate) use usage::Limit;
use usage::{Limits, Pools, Usage};
pub(crate) use writers::WriterId;
use writers::Writers;

use super::message::{ExtraTtl, KeyRecord, Value};
use crate::id::ShortId;
use crate::replica::{Records, View};
use crate::time::millis;
use crate::util::deadline::Deadlines;
use crate::util::hash::HashKey;
use crate::{Config, Instant, MAX_KEY, NodeId};

/// The scope of a key, which determines who may write it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Scope {
    /// A node-owned key, which only this node writes.
    ///
    /// The key is removed when its owner leaves, restarts or is forgotten, so set it again after each start. It remains
    /// visible while the owner is dead.
    Own,
    /// A shared key, which any member may write. The last write wins.
    ///
    /// A write always supersedes the writes that its node has already seen. Concurrent writes are ordered by the wall
    /// clocks, and the earlier one is lost silently.
    Shared,
}

/// This node's identity as a writer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OwnWriter {
    pub(crate) id: NodeId,
    pub(crate) short: ShortId,
    pub(crate) generation_tag: u32,
    /// The writer name for shared keys. It is new after each start, because a node with an old keys file would
    /// otherwise reuse versions that peers have seen.
    pub(crate) name: ShortId,
}

/// The write time and TTL of a record that expires.
#[derive(Clone, Copy, Debug)]
struct Timing {
    /// Microseconds, negative before the origin of this node's clock.
    since: i64,
    /// Milliseconds.
    ttl: Option<u32>,
}

impl Timing {
    fn age(&self, now: Instant) -> Duration {
        let now = i64::try_from(now.as_micros()).unwrap_or(i64::MAX);
        Duration::from_micros(now.saturating_sub(self.since).max(0) as u64)
    }
}

/// The keys that this node holds.
#[derive(Clone, Debug)]
pub(crate) struct Store {
    pub(crate) records: Records<StoredKey>,
    index: Index,
    writers: Writers,
    pub(crate) history: History,
    expired: ExpiredKeys,
    /// The expiry timers of keys with a TTL, by slot.
    expiring: Deadlines<u32, Timing>,
    /// The expiry timers of tombstones, by slot.
    tombstones: Deadlines<u32, Timing>,
    pub(crate) clock: Clock,
    cluster: HashKey,
    /// Bytes of all keys and values, tombstones included.
    bytes: usize,
    /// Fingerprint of the shared keys and their tombstones.
    pub(crate) shared_fingerprint: u64,
    /// The number and bytes of the keys in each pool, without tombstones.
    usage: Pools,
    /// The number and bytes of the keys in which this node announces its leases.
    holder_keys: Usage,
    /// The limits for local writes.
    limits: Limits,
    /// The higher limits for replicated records.
    replica_limits: Limits,
    /// The lifetime of a tombstone.
    grace: Duration,
    /// Minimum time for which this node keeps and forwards a received tombstone, however old it is.
    min_spread_time: Duration,
    own: OwnWriter,
    /// The greatest version of this node's own keys.
    counter: u64,
    /// The owners whose reserved keys have changed since annotations were last updated.
    pub(crate) reserved_changes: Vec<NodeId>,
    /// Whether anti-entropy is paused, because it would only bring keys that this node refuses.
    pub(crate) is_paused: bool,
    /// The first limit that the last restored export exceeded.
    pub(crate) restore_limit: Option<Limit>,
    /// Whether that export had keys, but no history.
    pub(crate) restore_lacks_history: bool,
    /// `None` unless the driver keeps a log.
    change_log: Option<ChangeLog>,
}

impl Store {
    pub(crate) fn new(config: &Config, own: OwnWriter, cluster: HashKey, secret: HashKey) -> Self {
        let keys = &config.keys;
        let limits = Limits::own(keys);
        Self {
            records: Records::new(usize::MAX),
            index: Index::default(),
            writers: Writers::new(secret),
            history: History::new(cluster, keys.max as usize),
            expired: ExpiredKeys::new(secret, keys.max as usize, keys.grace),
            expiring: Deadlines::new(secret),
            tombstones: Deadlines::new(secret),
            clock: Clock::default(),
            cluster,
            bytes: 0,
            shared_fingerprint: 0,
            usage: Pools::default(),
            holder_keys: Usage::default(),
            limits,
            replica_limits: limits.with_headroom(),
            grace: keys.grace,
            min_spread_time: config.min_spread_time(keys.grace),
            own,
            counter: 0,
            reserved_changes: Vec::new(),
            is_paused: false,
            restore_limit: None,
            restore_lacks_history: false,
            change_log: None,
        }
    }

    /// Returns the reading of the hybrid clock, unless this store has never held a key.
    pub(crate) fn clock_reading(&self, now: Instant) -> Option<u64> {
        (self.records.len() + self.history.len() > 0).then(|| self.clock.reading(now))
    }

    /// Returns the store as rumours and anti-entropy see it.
    pub(crate) fn view(&self) -> View<'_> {
        self
    }

    /// Returns the total size of all keys and values.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the slot of a key. For a shared key, any last writer matches.
    pub(crate) fn find(&self, writer_id: WriterId, key: &[u8]) -> Option<u32> {
        let is_match =
            |stored: &StoredKey| self.owner(stored) == writer_id.owner() && stored.key() == key;
        self.records.find(self.short(writer_id, key), is_match)
    }

    /// Returns a key if it is visible to the application.
    pub(crate) fn get(&self, writer_id: WriterId, key: &[u8]) -> Option<&StoredKey> {
        let slot = self.find(writer_id, key)?;
        Some(self.records.slot(slot)).filter(|stored| stored.is_visible())
    }

    /// Returns the value of a key, which may be reserved.
    pub(crate) fn value_of(&self, writer_id: WriterId, key: &[u8]) -> Option<&[u8]> {
        let stored = self.records.slot(self.find(writer_id, key)?);
        stored.is_set().then(|| stored.value())
    }

    /// Returns the visible keys of an owner, in the order of their short ids.
    pub(crate) fn visible_keys_of(&self, owner: NodeId) -> impl Iterator<Item = &StoredKey> {
        let writer = self.writers.find(WriterId::Owner(owner));
        let slots = writer.into_iter().flat_map(|writer| self.writers.keys(writer));
        slots.map(|slot| self.records.slot(slot)).filter(|stored| stored.is_visible())
    }

    /// Returns the owner of a key, or `None` if it is shared.
    pub(crate) fn owner(&self, stored: &StoredKey) -> Option<NodeId> {
        self.writers.get(stored.writer()).writer_id.owner()
    }

    /// Returns the record in a slot, as this node sends it.
    pub(crate) fn record(&self, slot: u32, round: u8, now: Instant) -> Option<KeyRecord<'_>> {
        let stored = self.records.get(slot)?;
        let timing = self.timing(slot);
        let age = timing.map_or(0, |timing| millis(timing.age(now)));
        Some(KeyRecord {
            round,
            age,
            writer: self.writers.get(stored.writer()).key_writer,
            stamp: stored.stamp,
            deleted: stored.is_deleted(),
            ttl: timing.and_then(|timing| timing.ttl),
            extra_ttl: self.extra_ttl(slot, age, now),
            key: stored.key(),
            value: Value::Whole(stored.value()),
        })
    }

    fn timing(&self, slot: u32) -> Option<&Timing> {
        self.expiring.get(&slot).or_else(|| self.tombstones.get(&slot))
    }

    /// Returns the part of a key's remaining lifetime that the record's 32-bit TTL and `age` cannot express.
    fn extra_ttl(&self, slot: u32, age: u32, now: Instant) -> ExtraTtl {
        match self.expiring.entry(&slot) {
            Some((end, &Timing { ttl: Some(u32::MAX), .. })) => {
                let nominal_end = now + Duration::from_millis((u32::MAX - age).into());
                ExtraTtl(end.saturating_duration_since(nominal_end).as_millis() as u64)
            }
            _ => ExtraTtl(0),
        }
    }

    /// Returns the short id of a key: a hash of its owner, if it has one, and the key.
    pub(crate) fn short(&self, writer_id: WriterId, key: &[u8]) -> ShortId {
        const PREFIX: usize = 17;
        let mut bytes = [0; PREFIX + MAX_KEY];
        if let WriterId::Owner(id) = writer_id {
            bytes[0] = 1;
            bytes[1..PREFIX].copy_from_slice(&id.0);
        }
        let end = PREFIX + key.len();
        bytes[PREFIX..end].copy_from_slice(key);
        ShortId(self.cluster.hash(&bytes[..end]) as u32)
    }
}
