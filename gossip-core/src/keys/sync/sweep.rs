//! A sweep: one comparison of all keys with one peer, which terminates however fast the keys change.
//!
//! A sweep starts with a ping, and is complete if the ack carries this node's digest. Two busy stores are never equal
//! as a whole, so otherwise the sweep descends the digest tree and completes each part that is equal at some moment. It
//! inverts the digests of the prefixes that it asks about, which makes the peer describe each of them.
//!
//! For a key that differs, the node sends its record, if the key is shared or its own, and then a want. The key is
//! complete once the peer sends at least this node's version, or lists an equal one. Nothing is examined twice, so
//! later writes add no work. Unless the sweep is for a barrier or a leave, it skips the keys that the peer is missing
//! entirely once eight of them outlast a timeout.
//!
//! Afterwards, this node has everything that the peer had at the start, or later versions. If the sweep `pushes`, the
//! peer also has this node's shared and node-owned keys. A sweep uses only anti-entropy messages, so peers of any
//! version respond to it.

use alloc::vec::Vec;

use smallvec::SmallVec;

use crate::id::{ShortId, ShortIds};
use crate::keys::context::StoreContext;
use crate::keys::message::{KeyRecord, Value};
use crate::keys::store::{Scope, Store, WriterId};
use crate::keys::transfer::BULK_THRESHOLD;
use crate::membership::repair::encode::LIST_THRESHOLD;
use crate::membership::repair::message::{Digests, Sync};
use crate::replica::{Entry, Prefix, Set};
use crate::transport::draft::{Content, RepairDraft, RumorDraft};
use crate::transport::source::Via;
use crate::wire::NOT_A_RUMOR;
use crate::{Address, Instant, NodeId};

/// Number of requests for digests in flight. Each brings up to sixteen answers.
const WINDOW: usize = 4;

/// Number of parts at which a sweep accepts no further answer. It descends depth-first, so only a malicious peer causes
/// so many.
const MAX_PARTS: usize = 1_024;

/// Number of differing keys from which a sweep descends no further until some are completed.
const MAX_KEYS: usize = 256;

/// Number of keys of this node below a prefix from which a sweep splits it, although the peer has few.
const MAX_LISTED: usize = 4 * LIST_THRESHOLD;

/// Number of keys whose versions a sweep requests again after a timeout.
const MAX_RECHECKED: usize = 16;

/// Number of repair intervals that a sweep may take.
const DEADLINE_INTERVALS: u32 = 300;

/// The fields that order two records of a key: stamp, writer, and whether it is removed.
type Version = (u64, ShortId, bool);

/// No record reaches this version. Keys that share a short id are completed only by equal lists.
const UNREACHABLE: Version = (u64::MAX, ShortId(u32::MAX), true);

/// The children of a prefix that the peer has yet to describe, one bit for each.
#[derive(Clone, Copy, Debug)]
struct Part {
    parent: Prefix,
    digits: u16,
    is_requested: bool,
}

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

/// A sweep in progress.
#[derive(Clone, Debug)]
pub(super) struct Sweep {
    pub(super) with: NodeId,
    /// When the sweep fails although the peer answers. The next one profits from the keys that have arrived.
    pub(super) deadline: Instant,
    /// Whether only the shared keys of this node matter, because it leaves.
    is_handover: bool,
    /// Whether the peer gets the keys that it lacks entirely. Otherwise it must fetch them itself.
    pub(super) pushes: bool,
    /// The deepest last.
    parts: Vec<Part>,
    /// In the order of their short ids.
    keys: Vec<Difference>,
}

impl Sweep {
    pub(super) fn new<A>(cx: &StoreContext<'_, A>, with: NodeId, is_handover: bool) -> Self {
        let deadline = cx.now + cx.config.repair.interval * DEADLINE_INTERVALS;

        let mut sweep =
            Self { with, deadline, is_handover, pushes: true, parts: Vec::new(), keys: Vec::new() };
        sweep.descend(Prefix::ROOT, u16::MAX);
        sweep
    }

    pub(super) fn is_done(&self) -> bool {
        self.parts.is_empty() && self.keys.is_empty()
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

    /// Requests the next parts, as far as the window allows.
    pub(super) fn request_parts<A>(&mut self, cx: &mut StoreContext<'_, A>, is_retry: bool) {
        if self.keys.len() > MAX_KEYS / 4 {
            return;
        }
        let room = WINDOW - self.parts.iter().filter(|part| part.is_requested).count();
        for part in self.parts.iter_mut().rev().filter(|part| !part.is_requested).take(room) {
            part.is_requested = true;
            cx.send(self.with, digest_request(part.parent, part.digits, is_retry));
        }
    }

    /// Retransmits all unanswered requests.
    pub(super) fn retry<A>(&mut self, cx: &mut StoreContext<'_, A>) {
        self.parts.iter_mut().for_each(|part| part.is_requested = false);
        self.request_parts(cx, true);
        exchange_keys(cx, self.with, &self.keys);
        // No record comes for a key that has expired or was refused.
        for key in self.keys.iter().take(MAX_RECHECKED) {
            if let Some((parent, digit)) = Prefix::of(key.short).split() {
                cx.send(self.with, digest_request(parent, 1 << digit, false));
            }
        }
    }

    /// Handles digests of the peer. Returns whether they were requested.
    pub(super) fn on_digests(&mut self, store: &Store, digests: &Digests) -> bool {
        let prefix = Prefix::new(digests.first.0, digests.digits);
        if !self.mark_described(prefix) {
            return false;
        }
        let ours = store.records.digests(prefix);
        let differing = (0..16).filter(|&digit| {
            let is_empty = ours[digit] == 0;
            ours[digit].to_le_bytes() != digests.digests[digit] && !(self.is_handover && is_empty)
        });
        self.descend(prefix, differing.fold(0, |digits, digit| digits | 1 << digit));
        true
    }

    /// Handles a list of the peer's versions. Returns `None` if it was not requested, or whether it is progress.
    pub(super) fn on_list<A: Address>(
        &mut self,
        cx: &mut StoreContext<'_, A>,
        list: Sync<'_>,
    ) -> Option<bool> {
        let prefix = Prefix::of_range(list.first, list.last)?;
        if list.iter().nth(LIST_THRESHOLD).is_some() {
            return None;
        }
        if let Ok(index) = self.find(list.first)
            && list.first == list.last
        {
            let Some(Difference { to_push, .. }) = self.compare(cx, list.first, list) else {
                self.keys.remove(index);
                return Some(true);
            };
            self.keys[index].to_push = self.keys[index].to_push.min(to_push);
            return Some(false);
        }
        if self.keys.len() >= MAX_KEYS {
            self.part(prefix)?.0.is_requested = false;
            return Some(false);
        }
        if !self.mark_described(prefix) {
            return None;
        }
        if !self.pushes && list.iter().next().is_none() {
            return Some(true);
        }
        if cx.store.view().count(prefix) > MAX_LISTED {
            self.descend(prefix, u16::MAX);
        } else {
            self.exchange_differences(cx, list);
        }
        Some(true)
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

    /// Handles a record, after the store has. Returns whether that completes a key.
    pub(super) fn on_record(
        &mut self,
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
                store
                    .records
                    .slots_by_short(short)
                    .any(|slot| store.records.slot(slot).version() == listed)
            });
        let is_answer =
            from == Some(self.with) && is_current && Some(version(record)) >= key.to_push;
        if is_answer && matches!(record.value, Value::Absent(_)) {
            key.offered.get_or_insert(version(record));
        }
        let is_exchanged = if store.knows(writer_id, record) {
            is_answer || key.offered.is_some_and(|offered| version(record) >= offered)
        } else {
            is_answer && (store.has_expired(record) || store.has_seen(record))
        };
        let is_done = is_exchanged && store.records.count_by_short(short) <= 1;
        if is_done {
            self.keys.remove(index);
        }
        is_done
    }

    /// Returns the difference between this node and a list of the peer in one short id, if it matters.
    fn compare<A>(
        &self,
        cx: &StoreContext<'_, A>,
        short: ShortId,
        list: Sync<'_>,
    ) -> Option<Difference> {
        let records = &cx.store.records;
        let theirs = list.iter().filter(|item| item.0 == short).map(|item| item.1);
        let theirs: SmallVec<[u32; 2]> = theirs.collect();
        let ours: SmallVec<[u32; 2]> = records.slots_by_short(short).collect();
        let is_equal = |&slot: &u32| theirs.contains(&records.slot(slot).version());
        if ours.len() == theirs.len() && ours.iter().all(is_equal) {
            return None;
        }
        let to_push = match ours[..] {
            [] if theirs.len() <= 1 => None,
            [slot] if theirs.len() <= 1 => self.version_to_push(cx, slot),
            _ => Some(UNREACHABLE),
        };
        let is_listed = !theirs.is_empty();
        let is_wanted = is_listed && !self.is_handover;
        (to_push.is_some() && (is_listed || self.pushes) || is_wanted).then_some(Difference {
            short,
            to_push,
            listed: theirs.first().copied(),
            offered: None,
        })
    }

    /// Returns the version in a slot if the peer must get it from this node. Other owners look after their own keys,
    /// and a peer refuses a tombstone that is about to expire.
    fn version_to_push<A>(&self, cx: &StoreContext<'_, A>, slot: u32) -> Option<Version> {
        let store = cx.store;
        let record = store.record(slot, NOT_A_RUMOR, cx.now)?;
        let must_push = match store.owner(store.records.slot(slot)) {
            Some(owner) => {
                WriterId::Owner(owner) == store.writer_id(Scope::Own) && !self.is_handover
            }
            None => true,
        };
        let is_refused = record.deleted && store.is_tombstone_expiring(&record);
        (must_push && !is_refused).then(|| version(&record))
    }

    fn find(&self, short: ShortId) -> Result<usize, usize> {
        self.keys.binary_search_by_key(&short, |key| key.short)
    }

    fn descend(&mut self, parent: Prefix, digits: u16) {
        if digits != 0 {
            self.parts.push(Part { parent, digits, is_requested: false });
        }
    }

    /// Returns the part that waits for the description of a prefix, and the bit of that prefix.
    fn part(&mut self, prefix: Prefix) -> Option<(&mut Part, u16)> {
        let (parent, digit) = prefix.split()?;
        let part = self.parts.iter_mut().rev().find(|part| part.parent == parent)?;
        (part.digits >> digit & 1 == 1).then_some((part, 1 << digit))
    }

    /// Notes that the peer has described a prefix. Returns whether a part waited for that.
    fn mark_described(&mut self, prefix: Prefix) -> bool {
        let has_room = self.parts.len() < MAX_PARTS;
        let Some((part, bit)) = self.part(prefix).filter(|_| has_room) else { return false };
        part.digits &= !bit;
        self.parts.retain(|part| part.digits != 0);
        true
    }
}

fn version(record: &KeyRecord<'_>) -> Version {
    (record.stamp, record.writer.short(), record.deleted)
}

fn digest_request(parent: Prefix, digits: u16, is_padded: bool) -> RepairDraft {
    RepairDraft { set: Set::Keys, content: Content::Describe { parent, digits, is_padded } }
}

/// Pushes this node's versions of some keys, and then requests the peer's, which show that they have arrived.
fn exchange_keys<A>(cx: &mut StoreContext<'_, A>, with: NodeId, keys: &[Difference]) {
    let to_push = keys.iter().filter(|key| key.to_push.is_some());
    let to_push: ShortIds = to_push.map(|key| key.short).collect();
    if !to_push.is_empty() {
        cx.send(with, RumorDraft::Records(Set::Keys, to_push));
    }
    if !keys.is_empty() {
        let items = keys.iter().map(|key| key.short).collect();
        cx.send(with, RumorDraft::Want { set: Set::Keys, items, padded: false });
    }
}
