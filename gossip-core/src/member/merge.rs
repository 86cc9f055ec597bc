//! Merging records into the table: the changes, the retention of departed members, and the
//! fingerprint.

use core::time::Duration;

use super::message::Record;
use super::record::Merged;
use super::{Accusation, Changes, Claim, Level, Member, Meta, Phase, Slot, Status, Table};
use crate::util::hash::HashKey;
use crate::{Address, Incarnation, Instant, NodeId};

/// Maximum number of members with the same short id. Even three are very unlikely to collide by chance.
const MAX_SAME_SHORT: usize = 8;

/// The outcome of merging a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Merge {
    /// The record contained nothing new.
    Known,
    /// The member is unknown, and the table refused it: it is full, or the member departed longer
    /// ago than the retention.
    Refused { full: bool },
    /// The table changed.
    Changed(Change),
}

/// The change of one member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Change {
    /// The status before, if the member was visible.
    pub(crate) before: Option<Status>,
    pub(crate) after: Status,
    /// The application-visible changes to a known member's claim, if any.
    pub(crate) visible: Option<Changes>,
    /// Set if this node should spread the change. It does not spread a further accuser of a dead
    /// member, or of a suspect with a full list of accusers. Lifeguard likewise passes on only
    /// the first three confirmations.
    pub(crate) should_spread: bool,
    /// Whether this change hides the member, because an application on some node has forgotten it.
    pub(crate) forgotten: bool,
}

/// A member's state before a merge.
#[derive(Clone, Copy)]
struct Snapshot {
    status: Status,
    is_visible: bool,
    saturated_accusation: Option<(Incarnation, Level)>,
}

impl Snapshot {
    fn of<A: Address>(slot: &Slot<A>) -> Self {
        Self {
            status: slot.status(),
            is_visible: !slot.is_hidden(),
            saturated_accusation: slot.member.saturated_accusation(),
        }
    }

    /// Returns the change from this state to `member`, apart from any changes to its claim.
    fn diff<A: Address>(self, member: &Member<A>) -> Change {
        let stays_saturated = self.saturated_accusation.is_some()
            && self.saturated_accusation == member.saturated_accusation();
        Change {
            before: self.is_visible.then_some(self.status),
            after: member.record_status(),
            visible: None,
            should_spread: !stays_saturated,
            forgotten: self.is_visible && member.is_forgotten(),
        }
    }
}

impl<A: Address> Table<A> {
    /// Merges a record. `age` is the time since the member departed, if it did.
    pub(crate) fn merge<M: AsRef<[u8]>>(
        &mut self,
        now: Instant,
        id: NodeId,
        claim: &Claim<A, M>,
        accusation: Option<&Accusation>,
        age: Duration,
    ) -> Merge {
        let Some(slot) = self.find(&id) else {
            return self.admit(now, id, claim, accusation, age);
        };
        let address = &self.slot(slot).member.claim.address;
        let old_hash = (*address != claim.address).then(|| self.address_hash(address));
        let entry = self.slot_mut(slot);
        let before = Snapshot::of(entry);
        let old_incarnation = entry.member.incarnation();
        let Merged { claim_changed, visible, accusation_changed } =
            entry.member.merge(claim, accusation);
        if visible.is_some_and(|changes| changes.address) {
            entry.on_moved();
        }
        if claim_changed {
            entry.on_claim(now, before.status, old_incarnation);
        }
        if claim_changed && let Some(old_hash) = old_hash {
            self.addresses.remove(old_hash, slot);
            self.addresses.insert(self.address_hash(&claim.address), slot);
        }
        let changed = claim_changed || accusation_changed;
        if !changed && before.status.is_live() {
            return Merge::Known;
        }
        // Even an unchanged record may report an earlier departure.
        self.finish_merge(now, slot, before.status, claim_changed, age);
        if !changed {
            return Merge::Known;
        }
        self.reindex(slot);
        let mut change = before.diff(&self.slot(slot).member);
        change.visible = visible;
        change.should_spread |= claim_changed;
        Merge::Changed(change)
    }

    /// Merges an accusation without a claim.
    pub(crate) fn accuse(
        &mut self,
        now: Instant,
        id: &NodeId,
        accusation: &Accusation,
        age: Duration,
    ) -> Merge {
        let Some(slot) = self.find(id) else { return Merge::Refused { full: false } };
        let entry = self.slot_mut(slot);
        let before = Snapshot::of(entry);
        if !entry.member.accuse(accusation) {
            return Merge::Known;
        }
        self.finish_merge(now, slot, before.status, false, age);
        self.reindex(slot);
        Merge::Changed(before.diff(&self.slot(slot).member))
    }

    pub(crate) fn next_expiry(&self) -> Option<Instant> {
        self.expiry.next()
    }

    /// Resumes the retention of an expired member that, according to a peer, departed `age` ago. The member is marked
    /// as forgotten, so it stays hidden. Returns `false` unless more than `min_remaining` of the retention is left.
    pub(crate) fn retain_forgotten(
        &mut self,
        now: Instant,
        id: &NodeId,
        age: Duration,
        min_remaining: Duration,
    ) -> bool {
        if age + min_remaining >= self.retention {
            return false;
        }
        let Some(slot) = self.find(id) else { return false };
        let member = &mut self.slot_mut(slot).member;
        member.accuse(&Accusation::anonymous(member.incarnation(), Level::Forgotten));
        self.set_departed(now, slot, age);
        self.reindex(slot);
        true
    }

    /// Returns whether the table knows the subject of a record, or has room for it.
    pub(crate) fn has_room_for<M>(&self, record: &Record<A, M>) -> bool {
        let age = Duration::from_millis(u64::from(record.age));
        let is_retained = record.is_live() || age < self.retention;
        self.find(&record.id).is_some() || (is_retained && !self.records.is_full())
    }

    /// Turns the next member whose retention has ended into a hidden tombstone, and removes expired tombstones. Returns
    /// the member's id, and whether the application could see it until now.
    pub(crate) fn expire(&mut self, now: Instant) -> Option<(NodeId, bool)> {
        while let Some((id, ())) = self.expiry.pop(now) {
            let Some(slot) = self.find(&id) else { continue };
            if self.slot(slot).expired {
                self.remove(slot, false);
            } else {
                let was_shown = self.slot(slot).is_shown();
                self.unlist(slot, false);
                self.slot_mut(slot).expired = true;
                self.reindex(slot);
                self.expiry.set(id, now + self.tombstone_ttl(), ());
                self.add_tombstone(id);
                return Some((id, was_shown));
            }
        }
        None
    }

    /// Adds an unknown member.
    fn admit<M: AsRef<[u8]>>(
        &mut self,
        now: Instant,
        id: NodeId,
        claim: &Claim<A, M>,
        accusation: Option<&Accusation>,
        age: Duration,
    ) -> Merge {
        self.evict_tombstones();
        let short = self.cluster.short(&id);
        let full = self.records.is_full();
        if full || self.records.count_by_short(short) >= MAX_SAME_SHORT {
            if full {
                self.records.set_overflowing();
            }
            return Merge::Refused { full };
        }
        let mut stored = Claim {
            incarnation: Incarnation::default(),
            phase: claim.phase,
            versions: claim.versions,
            address: claim.address.clone(),
            meta: Meta::new(),
        };
        stored.assign(claim);
        let mut member = Member::new(id, stored);
        if let Some(accusation) = accusation {
            member.accuse(accusation);
        }
        let after = member.record_status();
        if !after.is_live() && age >= self.retention {
            return Merge::Refused { full: false };
        }
        let slot = self.insert(member);
        self.slot_mut(slot).departed_at = now.as_signed_micros();
        self.addresses.insert(self.address_hash(&claim.address), slot);
        self.list(slot);
        if !after.is_live() {
            self.set_departed(now, slot, age);
        }
        self.reindex(slot);
        Merge::Changed(Change {
            before: None,
            after,
            visible: None,
            should_spread: true,
            forgotten: false,
        })
    }

    /// Completes a merge: moves the member to the list of its new status and updates its age. The earliest reported
    /// departure counts, and a later claim does not prolong the retention.
    fn finish_merge(
        &mut self,
        now: Instant,
        slot: u32,
        before: Status,
        claim_changed: bool,
        age: Duration,
    ) {
        let entry = self.slot(slot);
        let after = entry.status();
        let known_age = entry.age(now);
        let starts_retention = before.is_live() || (claim_changed && entry.expired);
        // A member cannot have departed before its last ack.
        let since_last_ack = entry.since_last_ack(now);
        let age = self.clamp_age(age).min(since_last_ack.unwrap_or(Duration::MAX));
        if before.is_live() != after.is_live() {
            self.unlist(slot, before.is_live());
            self.list(slot);
        }
        if after.is_live() {
            let is_new_suspect = after == Status::Suspect && (before != after || claim_changed);
            if is_new_suspect && !self.slot(slot).is_presumed() {
                self.slot_mut(slot).departed_at = now.as_signed_micros();
            }
            if !before.is_live() {
                let entry = self.slot_mut(slot);
                entry.expired = false;
                let id = entry.member.id;
                self.expiry.remove(&id);
            }
        } else if starts_retention || (age > known_age && !self.slot(slot).expired) {
            self.set_departed(now, slot, age);
        }
    }

    /// Limits the reported age of a known member's departure, so that no peer can end the retention before the member
    /// has had time to refute.
    fn clamp_age(&self, age: Duration) -> Duration {
        age.min(self.retention.saturating_sub(self.min_retention))
    }

    /// Sets when the member departed, and when its retention ends.
    fn set_departed(&mut self, now: Instant, slot: u32, age: Duration) {
        let left = self.retention.saturating_sub(age);
        let age = i64::try_from(age.as_micros()).unwrap_or(i64::MAX);
        let entry = self.slot_mut(slot);
        entry.departed_at = now.as_signed_micros().saturating_sub(age);
        let id = entry.member.id;
        let was_expired = core::mem::take(&mut entry.expired);
        if was_expired {
            self.list(slot);
        }
        self.expiry.set(id, now + left, ());
    }

    /// Updates the member's share of the fingerprint, its advert, its zone and its groups.
    pub(super) fn reindex(&mut self, slot: u32) {
        self.update_zone_index(slot);
        self.update_groups(slot);
        let entry = self.slot(slot);
        let is_visible = !entry.expired;
        let share = if is_visible { share(self.cluster, &entry.member) } else { 0 };
        let version = is_visible.then(|| version(self.cluster, &entry.member));
        self.records.update_share(slot, share, version);
    }
}

/// Returns a member's share of the fingerprint: a hash of the parts of its record that converge on all nodes.
///
/// These are the claim, and whether the member was marked as dead or forgotten. Other accusations may not reach all
/// nodes. The hash is never zero, which stands for no share.
fn share<A: Address>(cluster: HashKey, member: &Member<A>) -> u64 {
    let status = member.record_status();
    let dead =
        status == Status::Dead || (status == Status::Left && member.claim.phase != Phase::Left);
    let end = if member.is_forgotten() { 2 } else { u8::from(dead) };
    let counted = (member.id, &member.claim, end);
    let mut bytes = [0; 704];
    let Ok(bytes) = postcard::to_slice(&counted, &mut bytes) else {
        unreachable!("claims are of bounded size")
    };
    cluster.hash(bytes).max(1)
}

/// Returns the version in an advert: 16 bits that change with the record, except with the accusers.
/// An accusation without effect does not count, since it does not spread.
pub(super) fn version<A>(cluster: HashKey, member: &Member<A>) -> u16 {
    let has_left = member.claim.phase == Phase::Left;
    let level = member.current_accusation().map(|accusation| accusation.level);
    let level = level.filter(|&level| !has_left || level == Level::Forgotten);
    let fields = (member.claim.incarnation, member.claim.phase, level);
    let mut bytes = [0; 32];
    let Ok(bytes) = postcard::to_slice(&fields, &mut bytes) else {
        unreachable!("these are at most 22 bytes")
    };
    cluster.hash(bytes) as u16
}
