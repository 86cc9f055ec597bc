//! The member table: the set of member records, and lists for random samples.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::hash::BuildHasher;
use core::time::Duration;

use super::addresses::Addresses;
use super::annotations::{Annotation, Annotations};
use super::groups::Groups;
use super::zone::index::{Placement, Zones};
use super::{Claim, Member, Meta, Phase, Slot, Status};
use crate::id::ShortId;
use crate::replica::{Records, grow, only};
use crate::signed::BoxedProofs;
use crate::util::deadline::Deadlines;
use crate::util::hash::HashKey;
use crate::{Address, Config, Incarnation, Instant, MAX_ADDRESS, NodeId};

/// The slot of this node.
pub(super) const LOCAL: u32 = 0;

/// How long a table with room keeps a tombstone after the retention. Until then, a node that was offline learns of the
/// departure instead of resurrecting the member.
const TOMBSTONE_TTL: Duration = Duration::from_hours(24);

/// All members that this node knows, including itself.
#[derive(Clone, Debug)]
pub(crate) struct Table<A> {
    pub(crate) records: Records<Slot<A>>,
    /// The slot of the member that the current input is about, which is looked up repeatedly. Finding it without a hash
    /// saves 5.5% of the instructions of an idle node.
    cached_slot: u32,
    /// All live members except this node, unordered.
    live: Vec<u32>,
    /// Number of `live` members that are presumed dead.
    pub(super) presumed: usize,
    /// The members that are dead or have left, until the end of their retention, unordered.
    departed: Vec<u32>,
    /// All members except this node by their addresses.
    pub(super) addresses: Addresses,
    pub(crate) zones: Zones,
    annotations: Annotations,
    pub(super) groups: Groups,
    /// The members whose retention has ended, oldest first. Some may have rejoined since.
    tombstones: VecDeque<NodeId>,
    /// When each departed member expires, and later when its tombstone does.
    pub(super) expiry: Deadlines<NodeId>,
    pub(crate) cluster: HashKey,
    pub(crate) secret: HashKey,
    /// Target tag of pings for this node.
    local_tag: u32,
    pub(super) retention: Duration,
    /// The minimum remaining retention, whatever age peers report.
    pub(super) min_retention: Duration,
    /// The proofs of all records, if this node signs.
    pub(crate) proofs: Option<BoxedProofs>,
}

impl<A: Address> Table<A> {
    pub(crate) fn new(own: Member<A>, config: &Config, cluster: HashKey, secret: HashKey) -> Self {
        let mut table = Self {
            records: Records::new(config.members.max as usize),
            cached_slot: LOCAL,
            live: Vec::new(),
            presumed: 0,
            departed: Vec::new(),
            tombstones: VecDeque::new(),
            addresses: Addresses::new(),
            zones: Zones::default(),
            annotations: Annotations::default(),
            groups: Groups::default(),
            expiry: Deadlines::new(secret),
            cluster,
            secret,
            local_tag: cluster.target_tag(&own.id, own.incarnation()),
            retention: config.members.retention,
            min_retention: config.min_spread_time(config.members.retention),
            proofs: None,
        };
        table.insert(own);
        table.reindex(LOCAL);
        table
    }

    pub(crate) fn local(&self) -> &Slot<A> {
        self.slot(LOCAL)
    }

    pub(crate) fn local_id(&self) -> NodeId {
        self.local().member.id
    }

    pub(crate) fn local_claim(&self) -> &Claim<A, Meta> {
        &self.local().member.claim
    }

    /// Returns whether this node has announced that it has left.
    pub(crate) fn has_left(&self) -> bool {
        self.local_claim().phase == Phase::Left
    }

    /// Returns the target tag of this generation of this node.
    pub(crate) fn local_tag(&self) -> u32 {
        self.local_tag
    }

    /// Returns whether a ping or payload with this target tag is for this generation of this node.
    pub(crate) fn is_for_this_node(&self, target_tag: u32) -> bool {
        target_tag == self.local_tag
    }

    pub(crate) fn short(&self, id: &NodeId) -> ShortId {
        self.cluster.short(id)
    }

    /// Returns whether this node knows a member at exactly this incarnation.
    pub(crate) fn is_at(&self, id: &NodeId, incarnation: Incarnation) -> bool {
        self.get(id).is_some_and(|slot| slot.member.incarnation() == incarnation)
    }

    /// Returns the target tag of a member's generation.
    pub(crate) fn target_tag(&self, id: &NodeId, incarnation: Incarnation) -> u32 {
        self.cluster.target_tag(id, incarnation)
    }

    /// Returns the target tag of a member's current generation.
    pub(crate) fn generation_tag(&self, member: &Member<A>) -> u32 {
        self.target_tag(&member.id, member.incarnation())
    }

    /// Returns the nonce of a stateless ping. An ack with it proves that the member receives at its claimed address.
    /// The `salt` is zero for ordinary pings, and separates other uses.
    pub(crate) fn cookie(&self, id: &NodeId, salt: u8) -> u32 {
        let mut bytes = [0; 96];
        let address = self.get(id).map(|slot| &slot.member.claim.address);
        let bytes = postcard::to_slice(&(salt, id, address), &mut bytes);
        bytes.map_or(0, |bytes| self.secret.hash(bytes) as u32)
    }

    /// Returns the nonce of a ping to a source address that no member claims. The answer validates only that address.
    pub(crate) fn source_cookie(&self, address: &A) -> u32 {
        self.secret.hash(&self.address_hash(address).to_le_bytes()) as u32
    }

    /// Returns the [hash](Self::address_hash) of the address that a member claims.
    pub(crate) fn claimed_hash(&self, id: &NodeId) -> Option<u64> {
        self.get(id).map(|slot| self.address_hash(&slot.member.claim.address))
    }

    /// Returns a secret hash of an address.
    pub(crate) fn address_hash(&self, address: &A) -> u64 {
        let mut bytes = [0; MAX_ADDRESS];
        let bytes = postcard::to_slice(address, &mut bytes);
        bytes.map_or(0, |bytes| self.secret.hash(bytes))
    }

    /// Changes this node's own claim, which must grow. If the change is to leave, this node
    /// departs at `now`.
    pub(crate) fn claim(&mut self, now: Instant, change: impl FnOnce(&mut Claim<A, Meta>)) {
        let slot = self.slot_mut(LOCAL);
        slot.departed_at = now.as_signed_micros();
        let member = &mut slot.member;
        let before = member.claim.incarnation;
        change(&mut member.claim);
        debug_assert!(member.claim.incarnation >= before, "incarnations never decrease");
        member.drop_stale_accusation();
        self.local_tag = self.generation_tag(&self.local().member);
        self.reindex(LOCAL);
        self.sign(now);
    }

    /// Gives this node's record another id. The previous id is then unknown.
    pub(crate) fn change_id(&mut self, now: Instant, id: NodeId) {
        let Slot { mut member, short, .. } = self.records.remove(LOCAL);
        if self.zones.is_used() {
            self.zones.set(LOCAL, short, Placement::Absent);
        }
        member.id = id;
        let slot = self.insert(member);
        debug_assert_eq!(slot, LOCAL, "the slot that was freed last is reused first");
        self.claim(now, |_| ());
    }

    /// Signs this node's own claim, if this node signs.
    pub(crate) fn sign(&mut self, now: Instant) {
        let claim = &self.records.slot(LOCAL).member.claim;
        if let Some(proofs) = &mut self.proofs {
            proofs.sign_claim(now, &claim.signed(), &claim.meta);
        }
    }

    /// Returns whether any member is dead or has left.
    pub(crate) fn has_departed(&self) -> bool {
        !self.departed.is_empty()
    }

    pub(crate) fn get(&self, id: &NodeId) -> Option<&Slot<A>> {
        self.find(id).map(|slot| self.slot(slot))
    }

    /// Returns whether a member has acked a ping to its claimed address.
    pub(crate) fn is_verified(&self, id: &NodeId) -> bool {
        self.get(id).is_some_and(Slot::is_verified)
    }

    /// Returns a member, unless its retention has ended.
    pub(crate) fn visible(&self, id: &NodeId) -> Option<&Slot<A>> {
        self.get(id).filter(|slot| !slot.expired)
    }

    /// Returns a member, unless the cluster has forgotten it.
    pub(crate) fn member(&self, id: &NodeId) -> Option<&Member<A>> {
        self.get(id).filter(|slot| !slot.is_hidden()).map(|slot| &slot.member)
    }

    /// Iterates over the members that the cluster has not forgotten, this node included.
    pub(crate) fn members(&self) -> impl Iterator<Item = &Member<A>> {
        self.records.iter().filter(|slot| !slot.is_hidden()).map(|slot| &slot.member)
    }

    /// Returns whether a member is live, and claims this address.
    pub(crate) fn is_live_at(&self, id: &NodeId, address: &A) -> bool {
        self.get(id).is_some_and(|slot| slot.is_live_at(address))
    }

    pub(crate) fn annotation(&self, id: &NodeId, annotation: Annotation) -> Option<&[u8]> {
        self.annotations.get(self.find(id)?, annotation)
    }

    /// Sets or removes an annotation of a member. Returns whether it has changed.
    pub(crate) fn annotate(
        &mut self,
        id: &NodeId,
        annotation: Annotation,
        value: Option<&[u8]>,
    ) -> bool {
        let Some(slot) = self.find(id) else { return false };
        let changed = self.annotations.get(slot, annotation) != value;
        if changed {
            self.annotations.set(slot, annotation, value);
        }
        changed
    }

    /// Returns the other members that claim this address.
    pub(crate) fn at_address(&self, address: &A) -> impl Iterator<Item = &Slot<A>> {
        let slots = self.addresses.slots(self.address_hash(address)).map(|slot| self.slot(slot));
        slots.filter(move |slot| slot.member.claim.address == *address)
    }

    /// Resolves a sender's short id. If several members share it, the source address decides.
    pub(crate) fn sender(&self, short: ShortId, from: &A) -> Option<&Slot<A>> {
        let cached_slot = self.slot(self.cached_slot);
        if cached_slot.short == short
            && !cached_slot.expired
            && cached_slot.member.claim.address == *from
        {
            return Some(cached_slot);
        }
        let mut matches = self.records.all_by_short(short);
        matches.find(|slot| slot.member.claim.address == *from).or_else(|| self.by_short(short))
    }

    /// Returns the member with this short id in this generation, if the application sees it.
    pub(crate) fn of_generation(&self, short: ShortId, generation_tag: u32) -> Option<&Member<A>> {
        let shown = self.records.all_by_short(short).filter(|slot| !slot.is_hidden());
        let mut members = shown.map(|slot| &slot.member);
        members.find(|member| self.generation_tag(member) == generation_tag)
    }

    /// Returns the member with this short id, if it is the only one.
    pub(crate) fn by_short(&self, short: ShortId) -> Option<&Slot<A>> {
        only(self.records.all_by_short(short))
    }

    /// Returns whether the table already holds this claim, or a newer one, of another live member. A record with such a
    /// claim and no accusation changes nothing.
    pub(crate) fn knows<M: AsRef<[u8]>>(&self, id: &NodeId, claim: &Claim<A, M>) -> bool {
        let Some(index) = self.find(id) else { return false };
        let slot = self.slot(index);
        index != LOCAL
            && !slot.expired
            && slot.status().is_live()
            && slot.member.claim.order(claim).is_ge()
    }

    /// Returns the live members except this node, in an arbitrary but reproducible order.
    pub(crate) fn live(&self) -> impl ExactSizeIterator<Item = &Slot<A>> {
        self.live.iter().map(|&slot| self.slot(slot))
    }

    /// Returns the number of live members except this node.
    pub(crate) fn live_count(&self) -> usize {
        self.live.len()
    }

    /// Returns the slots of the live members except this node, in the order of [`live`](Self::live).
    pub(crate) fn live_slots(&self) -> &[u32] {
        &self.live
    }

    /// Returns the slots of the members that are dead or have left, until the end of their retention.
    pub(crate) fn departed_slots(&self) -> &[u32] {
        &self.departed
    }

    /// Returns a secret hash of a member's address, and of the source to which a NAT maps it.
    pub(crate) fn mapping_hash(&self, slot: &Slot<A>, source: &A) -> u64 {
        self.address_hash(&slot.member.claim.address).rotate_left(1) ^ self.address_hash(source)
    }

    /// Marks a member as verified if its ack came `from` its claimed address. Returns whether it did.
    pub(crate) fn verify(&mut self, now: Instant, id: &NodeId, from: &A) -> bool {
        let Some(slot) = self.find(id).map(|slot| self.slot_mut(slot)) else { return false };
        let is_claimed = slot.member.claim.address == *from;
        if is_claimed {
            slot.verify(now);
        }
        is_claimed
    }

    /// Marks a member as verified if its ack, from any address, echoes its [`cookie`](Self::cookie). Returns whether
    /// the cookie matches.
    pub(crate) fn verify_by_cookie(&mut self, now: Instant, id: &NodeId, nonce: u32) -> bool {
        let is_reached = nonce == self.cookie(id, 0);
        if is_reached && let Some(slot) = self.find(id) {
            self.slot_mut(slot).verify(now);
        }
        is_reached
    }

    /// Evicts a member to make room for `for_id`, whose hash selects the sample to scan. Returns the evicted id, and
    /// whether the application could see that member.
    ///
    /// The order of preference is tombstones, unverified departed members, other departed members, and unverified
    /// suspects. Among departed members, the earliest departure goes first.
    pub(crate) fn evict_for(&mut self, for_id: &NodeId) -> Option<(NodeId, bool)> {
        const MAX_SCANNED: usize = 64;
        let slots = self.records.slot_count();
        let start = self.secret.hash_one(self.cluster.short(for_id)) as usize % slots;
        let order = (0..slots.min(MAX_SCANNED)).map(|step| (start + step) % slots);
        let keep_priority = |slot: &Slot<A>| match (slot.status(), slot.is_verified()) {
            _ if slot.expired => Some((0, slot.departed_at)),
            (Status::Dead | Status::Left, false) => Some((1, slot.departed_at)),
            (Status::Dead | Status::Left, true) => Some((2, slot.departed_at)),
            (Status::Suspect, false) => Some((3, 0)),
            _ => None,
        };
        let others = order.filter(|&index| index != LOCAL as usize);
        let known = others.filter_map(|index| {
            let slot = self.records.get(index as u32)?;
            Some((keep_priority(slot)?, index as u32))
        });
        let (_, slot) = known.min()?;
        let evicted = self.slot(slot);
        let id = evicted.member.id;
        let live = evicted.status().is_live();
        let expired = evicted.expired;
        let was_shown = evicted.is_shown();
        self.expiry.remove(&id);
        self.remove(slot, live);
        if !expired {
            self.records.set_overflowing();
        }
        Some((id, was_shown))
    }

    /// Returns how long the table keeps a tombstone.
    pub(super) fn tombstone_ttl(&self) -> Duration {
        if self.records.is_crowded() { self.min_retention } else { TOMBSTONE_TTL }
    }

    /// Queues the tombstone of an expired member. A member can expire repeatedly, so the list needs a bound.
    pub(super) fn add_tombstone(&mut self, id: NodeId) {
        while let Some(oldest) = self.tombstones.front() {
            let is_tombstone = self.get(oldest).is_some_and(|slot| slot.expired);
            if is_tombstone && self.tombstones.len() <= 2 * self.records.len() {
                break;
            }
            self.tombstones.pop_front();
        }
        self.tombstones.push_back(id);
    }

    /// Evicts the two oldest tombstones if the table is more than half full, so that they never keep a member out.
    pub(super) fn evict_tombstones(&mut self) {
        for _ in 0..2 {
            if !self.records.is_crowded() {
                return;
            }
            let Some(id) = self.tombstones.pop_front() else { return };
            if let Some(slot) = self.find(&id).filter(|&slot| self.slot(slot).expired) {
                self.expiry.remove(&id);
                self.remove(slot, false);
            }
        }
    }

    pub(super) fn slot(&self, slot: u32) -> &Slot<A> {
        self.records.slot(slot)
    }

    pub(super) fn slot_mut(&mut self, slot: u32) -> &mut Slot<A> {
        self.records.slot_mut(slot)
    }

    /// Returns the member's slot.
    pub(crate) fn find(&self, id: &NodeId) -> Option<u32> {
        if self.slot(self.cached_slot).member.id == *id {
            return Some(self.cached_slot);
        }
        self.records.find(self.cluster.short(id), |slot| slot.member.id == *id)
    }

    /// Caches the slot of a member for the next look-ups.
    pub(crate) fn cache_slot(&mut self, id: &NodeId) {
        self.cached_slot = self.find(id).unwrap_or(LOCAL);
    }

    /// Caches the slot of the sender of a datagram or frame.
    pub(crate) fn cache_sender_slot(&mut self, short: ShortId) {
        self.cached_slot = self.records.slots_by_short(short).next().unwrap_or(LOCAL);
    }

    pub(super) fn insert(&mut self, member: Member<A>) -> u32 {
        let short = self.cluster.short(&member.id);
        self.records.insert(Slot::new(member, short))
    }

    pub(super) fn remove(&mut self, slot: u32, live: bool) {
        debug_assert!(slot != LOCAL, "this node is never removed");
        self.unlist(slot, live);
        self.cached_slot = LOCAL;
        let hash = self.address_hash(&self.slot(slot).member.claim.address);
        self.addresses.remove(hash, slot);
        self.annotations.clear(slot);
        let removed = self.records.remove(slot);
        self.remove_from_groups(removed.short, slot);
        if self.zones.is_used() {
            self.zones.set(slot, removed.short, Placement::Absent);
        }
        if let Some(proofs) = &mut self.proofs {
            proofs.remove(&removed.member.id);
        }
    }

    /// Adds a member to the `live` or `departed` list, according to its status.
    pub(super) fn list(&mut self, slot: u32) {
        let live = self.slot(slot).status().is_live();
        self.presumed += usize::from(self.slot(slot).is_presumed());
        let list = if live { &mut self.live } else { &mut self.departed };
        let position = list.len() as u32;
        grow(list);
        list.push(slot);
        self.slot_mut(slot).position = position;
    }

    /// Removes a member from the `live` or `departed` list. A tombstone is in neither.
    pub(super) fn unlist(&mut self, slot: u32, live: bool) {
        if self.slot(slot).expired {
            return;
        }
        self.presumed -= usize::from(live && self.slot(slot).member.presumption().is_some());
        let position = self.slot(slot).position;
        let list = if live { &mut self.live } else { &mut self.departed };
        debug_assert!(list[position as usize] == slot, "a slot knows its position in its list");
        list.swap_remove(position as usize);
        if let Some(&moved) = list.get(position as usize) {
            self.slot_mut(moved).position = position;
        }
    }
}
