//! A sweep: one comparison of all keys with one peer, which terminates however fast the keys change.
//!
//! Two busy stores are never equal as a whole. A sweep therefore descends the Merkle trie, and checks off each subtree
//! that is equal at some moment. It never revisits such a subtree, so later writes there add no work.
//!
//! 1. The node asks the peer to [describe](crate::membership::repair::branches) some subtrees.
//! 2. It descends into the children whose digests differ, until the peer lists its short ids and sync versions.
//! 3. For each key that differs, the node sends its record, if the key is shared or its own, and then a want. The key
//!    is complete once the peer sends at least this node's version, or lists an equal one.
//!
//! Unless the sweep is for a barrier or a leave, it stops pushing the keys that the peer lacks entirely once eight of
//! them outlast a timeout, or are bound for another zone.
//!
//! Afterwards, this node has everything that the peer had at the start, or later versions. If the sweep `pushes`, the
//! peer also has this node's shared and node-owned keys. A sweep uses only anti-entropy messages, so peers of any
//! version respond to it.

use alloc::vec::Vec;

use smallvec::SmallVec;

use crate::id::{ShortId, ShortIds};
use crate::keys::context::StoreContext;
use crate::keys::message::KeyRecord;
use crate::keys::store::{Scope, Store, WriterId};
use crate::keys::transfer::BULK_THRESHOLD;
use crate::membership::repair::branches::{ALL_CHILDREN, Branches};
use crate::membership::repair::encode::LIST_THRESHOLD;
use crate::membership::repair::message::{Digests, Sync};
use crate::replica::{Entry, Prefix, Set};
use crate::transport::draft::{Content, KeysDraft, RepairDraft, RumorDraft};
use crate::transport::source::Via;
use crate::util::small_vec;
use crate::wire::NOT_A_RUMOR;
use crate::wire::keys::Import;
use crate::{Address, Instant, NodeId};

/// Number of pending keys at which a sweep ignores further lists. It stops sending requests at a quarter of that.
const MAX_KEYS: usize = 256;

/// Number of local keys in a listed subtree above which a sweep descends further instead of comparing them.
const MAX_LISTED: usize = 4 * LIST_THRESHOLD;

/// Number of keys whose versions a sweep requests again after a timeout.
const MAX_RECHECKED: usize = 16;

/// Number of repair intervals that a sweep may take.
const DEADLINE_INTERVALS: u32 = 300;

/// The fields that order two records of a key: stamp, writer and tombstone flag.
type Version = (u64, ShortId, bool);

/// No record reaches this version. Keys that share a short id are completed only by equal lists.
const UNREACHABLE: Version = (u64::MAX, ShortId(u32::MAX), true);

/// A key that differs.
#[derive(Clone, Copy, Debug)]
struct Difference {
    short: ShortId,
    /// The version that the peer must reach, if this node must push one.
    to_push: Option<Version>,
    /// The sync version that the peer has listed, if it has the key.
    listed: Option<u32>,
    /// The first version that the peer has offered since, without its value. The value may come from any member.
    offered: Option<Version>,
}

/// The effect of a reply that belongs to a sweep.
#[derive(Debug, PartialEq)]
pub(super) enum Progress {
    Advanced,
    Unchanged,
}

/// Why a sweep may be stalled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum StallCause {
    /// The peer has answered no poll. It is unreachable, or refuses keys.
    Silent,
    /// The peer fetches nothing, so datagrams were lost or it rejects a record.
    Idle,
    /// The peer or this node is still fetching keys.
    Downloading,
}

/// A sweep in progress.
#[derive(Clone, Debug)]
pub(super) struct Sweep {
    pub(super) with: NodeId,
    /// When the sweep fails even if the peer keeps replying. The keys that have arrived shorten the next sweep.
    pub(super) deadline: Instant,
    /// Whether the sweep only pushes shared keys.
    is_one_way: bool,
    /// Whether the peer gets the keys that it lacks entirely. Otherwise it must fetch them itself.
    pub(super) pushes: bool,
    pub(super) stall_cause: StallCause,
    branches: Branches,
    /// The keys that are being exchanged, sorted by short id.
    keys: Vec<Difference>,
}

impl Sweep {
    pub(super) fn new<A>(cx: &StoreContext<'_, A>, with: NodeId, is_one_way: bool) -> Self {
        let deadline = cx.now + cx.config.repair.interval * DEADLINE_INTERVALS;
        Self {
            with,
            deadline,
            is_one_way,
            pushes: true,
            stall_cause: StallCause::Silent,
            branches: Branches::new(),
            keys: Vec::new(),
        }
    }

    pub(super) fn is_done(&self) -> bool {
        self.branches.is_empty() && self.keys.is_empty()
    }

    /// Returns the number of keys that are being exchanged.
    pub(super) fn backlog(&self) -> usize {
        self.keys.len()
    }

    /// Returns whether a key waits only for its download.
    pub(super) fn awaits_value(&self, key: ShortId) -> bool {
        self.find(key).is_ok_and(|index| self.keys[index].offered.is_some())
    }

    /// Stops pushing if the peer lacks many keys entirely. It fetches them itself, and a second transfer would share
    /// its link. This node still gets all keys of the peer.
    pub(super) fn stop_bulk_push(&mut self) {
        if self.keys.iter().filter(|key| key.listed.is_none()).count() >= BULK_THRESHOLD {
            self.pushes = false;
            self.keys.retain(|key| key.listed.is_some());
        }
    }

    /// Sends describe requests for the deepest branches, as far as the window allows.
    pub(super) fn request_branches<A>(&mut self, cx: &mut StoreContext<'_, A>, is_retry: bool) {
        if self.keys.len() <= MAX_KEYS / 4 {
            self.branches.request(cx, Set::Keys, self.with, is_retry);
        }
    }

    /// Retransmits all unanswered requests.
    pub(super) fn retry<A>(&mut self, cx: &mut StoreContext<'_, A>) {
        self.branches.on_timeout();
        self.request_branches(cx, true);
        exchange_keys(cx, self.with, &self.keys);
        // The peer sends no record for a key that has expired or that it refused, so request a list too.
        for key in self.keys.iter().take(MAX_RECHECKED) {
            if let Some((parent, digit)) = Prefix::of(key.short).split() {
                let content = Content::Describe { parent, digits: 1 << digit, is_padded: false };
                cx.send(self.with, RepairDraft { set: Set::Keys, content });
            }
        }
    }

    /// Requests the keys whose values the peer may have had to download, because it does not report the end of that.
    /// Returns whether there are any.
    pub(super) fn request_large_keys<A>(&self, cx: &mut StoreContext<'_, A>) -> bool {
        let is_large = |short: &ShortId| {
            let mut stored = cx.store.records.all_by_short(*short);
            stored.any(|key| key.value().len() > cx.config.datagram_budget / 2)
        };
        let items: ShortIds =
            small_vec::collect(self.keys.iter().map(|key| key.short).filter(is_large));
        if items.is_empty() {
            return false;
        }
        cx.send(self.with, RumorDraft::Want { set: Set::Keys, items, padded: false });
        true
    }

    /// Asks the peer whether it is fetching a key that it lacks, as if it were a [gateway](super::import).
    pub(super) fn poll_peer<A: Address>(&self, cx: &mut StoreContext<'_, A>) {
        let key = self.keys.iter().find(|key| key.to_push.is_some()).map(|key| key.short);
        let source = cx.table.local().member.id;
        cx.send(self.with, KeysDraft::Import(Import { source, key }));
    }

    /// Descends into the children whose digests differ. Returns `false` if the sweep did not expect these digests.
    pub(super) fn on_digests(&mut self, store: &Store, digests: &Digests) -> bool {
        let prefix = Prefix::new(digests.first.0, digests.digits);
        if !self.branches.check_off(prefix) {
            return false;
        }
        let ours = store.records.digests(prefix);
        let mut differing = 0;
        for (digit, digest) in ours.into_iter().enumerate() {
            // A one-way sweep skips the subtrees that are empty here.
            let is_skipped = self.is_one_way && digest == 0;
            if !is_skipped && digest.to_le_bytes() != digests.digests[digit] {
                differing |= 1 << digit;
            }
        }
        self.branches.descend(prefix, differing);
        true
    }

    /// Handles a list of the peer's versions. Returns `None` if the sweep did not expect it.
    pub(super) fn on_list<A: Address>(
        &mut self,
        cx: &mut StoreContext<'_, A>,
        list: Sync<'_>,
    ) -> Option<Progress> {
        let prefix = Prefix::of_range(list.first, list.last)?;
        if list.iter().nth(LIST_THRESHOLD).is_some() {
            return None;
        }
        if let Ok(index) = self.find(list.first)
            && list.first == list.last
        {
            // This is the list for a single key that `retry` requested.
            let Some(Difference { to_push, .. }) = self.compare(cx, list.first, list) else {
                self.keys.remove(index);
                return Some(Progress::Advanced);
            };
            self.keys[index].to_push = self.keys[index].to_push.min(to_push);
            return Some(Progress::Unchanged);
        }
        if self.keys.len() >= MAX_KEYS {
            // Request the list again when the backlog has shrunk.
            return self.branches.postpone(prefix).then_some(Progress::Unchanged);
        }
        if !self.branches.check_off(prefix) {
            return None;
        }
        if !self.pushes && list.iter().next().is_none() {
            return Some(Progress::Advanced);
        }
        if cx.store.view().count(prefix) > MAX_LISTED {
            self.branches.descend(prefix, ALL_CHILDREN);
        } else {
            self.exchange_differences(cx, list);
        }
        Some(Progress::Advanced)
    }

    fn exchange_differences<A>(&mut self, cx: &mut StoreContext<'_, A>, list: Sync<'_>) {
        let ours = cx.store.view().versions(list.first);
        let ours = ours.take_while(|(short, _)| *short <= list.last);
        let mut found = Vec::new();
        for (short, _) in ours.chain(list.iter()) {
            if let Err(index) = self.find(short)
                && let Some(key) = self.compare(cx, short, list)
            {
                self.keys.insert(index, key);
                found.push(key);
            }
        }
        exchange_keys(cx, self.with, &found);
    }

    /// Handles a record from any member, after the store has merged it. Returns whether it completes a key.
    pub(super) fn on_record(
        &mut self,
        now: Instant,
        store: &Store,
        writer_id: WriterId,
        record: &KeyRecord<'_>,
        from: Option<NodeId>,
        via: Via,
    ) -> bool {
        let short = store.short(writer_id, record.key);
        let Ok(index) = self.find(short) else { return false };
        let key = &mut self.keys[index];
        // A frame may have been in transit since before the list, so it can hold an older version than the peer has.
        let is_current = via == Via::Datagram
            || key.listed.is_none_or(|listed| {
                store.records.all_by_short(short).any(|stored| stored.version() == listed)
            });
        let is_answer =
            from == Some(self.with) && is_current && Some(version(record)) >= key.to_push;
        if is_answer && !record.has_value() {
            key.offered.get_or_insert(version(record));
        }
        let is_exchanged = if self.is_one_way {
            // The peer's version may be one that this node refuses, or has yet to download.
            let is_other_key = store.find(writer_id, record.key).is_none()
                && store.records.count_by_short(short) > 0;
            !is_other_key && from == Some(self.with) && Some(version(record)) >= key.to_push
        } else if store.knows(writer_id, record) {
            is_answer || key.offered.is_some_and(|offered| version(record) >= offered)
        } else {
            is_answer
                && (store.has_expired(record)
                    || store.has_seen(record)
                    || store.later_expiry(now, writer_id, record).is_some())
        };
        let is_done = is_exchanged && store.records.count_by_short(short) <= 1;
        if is_done {
            self.keys.remove(index);
        }
        is_done
    }

    /// Compares the local records of one short id with the peer's list. Returns `None` if there is nothing to exchange.
    fn compare<A>(
        &self,
        cx: &StoreContext<'_, A>,
        short: ShortId,
        list: Sync<'_>,
    ) -> Option<Difference> {
        let records = &cx.store.records;
        let theirs = list.iter().filter(|item| item.0 == short).map(|item| item.1);
        let theirs: SmallVec<u32, 2> = small_vec::collect(theirs);
        let ours: SmallVec<u32, 2> = small_vec::collect(records.slots_by_short(short));
        let is_equal = |&slot: &u32| theirs.contains(&records.slot(slot).version());
        if (self.is_one_way || ours.len() == theirs.len()) && ours.iter().all(is_equal) {
            return None;
        }
        let to_push = match ours[..] {
            [] if theirs.len() <= 1 => None,
            [slot] if theirs.len() <= 1 => self.version_to_push(cx, slot),
            _ => Some(UNREACHABLE),
        };
        let is_listed = !theirs.is_empty();
        let is_wanted = is_listed && !self.is_one_way;
        let must_push = to_push.is_some() && (is_listed || self.pushes);
        (must_push || is_wanted).then_some(Difference {
            short,
            to_push,
            listed: theirs.first().copied(),
            offered: None,
        })
    }

    /// Returns the version in a slot if this node must push it. Other owners push their own keys, and a peer would
    /// refuse a tombstone that is about to expire.
    fn version_to_push<A>(&self, cx: &StoreContext<'_, A>, slot: u32) -> Option<Version> {
        let store = cx.store;
        let record = store.record(slot, NOT_A_RUMOR, cx.now)?;
        let must_push = match store.owner(store.records.slot(slot)) {
            Some(owner) => {
                WriterId::Owner(owner) == store.writer_id(Scope::Own) && !self.is_one_way
            }
            None => true,
        };
        let is_refused = record.deleted && store.is_tombstone_expiring(&record);
        (must_push && !is_refused).then(|| version(&record))
    }

    fn find(&self, short: ShortId) -> Result<usize, usize> {
        self.keys.binary_search_by_key(&short, |key| key.short)
    }
}

fn version(record: &KeyRecord<'_>) -> Version {
    (record.stamp, record.writer.short(), record.deleted)
}

/// Pushes this node's records, and then requests the peer's. The replies double as acks for the push.
fn exchange_keys<A>(cx: &mut StoreContext<'_, A>, with: NodeId, keys: &[Difference]) {
    let to_push = keys.iter().filter(|key| key.to_push.is_some());
    let to_push: ShortIds = small_vec::collect(to_push.map(|key| key.short));
    if !to_push.is_empty() {
        cx.send(with, RumorDraft::Records(Set::Keys, to_push));
    }
    if !keys.is_empty() {
        let items = keys.iter().map(|key| key.short).collect();
        cx.send(with, RumorDraft::Want { set: Set::Keys, items, padded: false });
    }
}
