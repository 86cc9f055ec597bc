//! Merging records into the table: the changes, the retention of departed members, and the
//! fingerprint.

use core::time::Duration;

use super::message::Record;
use super::record::Merged;
use super::{Accusation, Changes, Claim, Level, Member, Meta, Phase, Status, Table};
use crate::util::hash::HashKey;
use crate::{Address, Incarnation, Instant, NodeId};

/// Maximum number of members with the same short id. By chance not even three members share one.
const MAX_SAME_SHORT: usize = 8;

/// The outcome of merging a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Merge {
    /// The table already held all of it.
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
    /// The changes of the claim of a known member that an application can see, if any.
    pub(crate) visible: Option<Changes>,
    /// Set if this node should spread the change. It does not spread a further accuser of a dead
    /// member, or of a suspect with a full list of accusers. Lifeguard likewise passes on only
    /// the first three confirmations.
    pub(crate) should_spread: bool,
    /// Set if the application of some node has forgotten the member, and this node showed it until
    /// now.
    pub(crate) forgotten: bool,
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
        let before = entry.status();
        let was_visible = !entry.is_hidden();
        let saturated = entry.member.saturated_accusation();
        let known = entry.member.incarnation();
        let Merged { claim_changed, visible, accusation_changed } =
            entry.member.merge(claim, accusation);
        if visible.is_some_and(|changes| changes.address) {
            entry.on_moved();
        }
        if claim_changed {
            entry.on_claim(now, before, known);
        }
        if let Some(old_hash) = old_hash.filter(|_| claim_changed) {
            self.addresses.remove(old_hash, slot);
            self.addresses.insert(self.address_hash(&claim.address), slot);
        }
        let changed = claim_changed || accusation_changed;
        if !changed && before.is_live() {
            return Merge::Known;
        }
        self.finish_merge(now, slot, before, claim_changed, age);
        if changed {
            self.reindex(slot);
            let member = &self.slot(slot).member;
            let should_spread = claim_changed || should_spread(saturated, member);
            let before = was_visible.then_some(before);
            let after = member.record_status();
            let forgotten = was_visible && member.is_forgotten();
            Merge::Changed(Change { before, after, visible, should_spread, forgotten })
        } else {
            Merge::Known
        }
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
        let was_visible = !entry.is_hidden();
        let before = entry.status();
        let saturated = entry.member.saturated_accusation();
        if !entry.member.accuse(accusation) {
            return Merge::Known;
        }
        self.finish_merge(now, slot, before, false, age);
        self.reindex(slot);
        let member = &self.slot(slot).member;
        let should_spread = should_spread(saturated, member);
        let before = was_visible.then_some(before);
        let after = member.record_status();
        let forgotten = was_visible && member.is_forgotten();
        Merge::Changed(Change { before, after, visible: None, should_spread, forgotten })
    }

    /// Returns the time of the next expiry.
    pub(crate) fn next_expiry(&self) -> Option<Instant> {
        self.expiry.next()
    }

    /// Retains an expired member again, until the departure that was `age` ago is as old as the retention. The
    /// member is marked as forgotten, so it stays hidden. Returns whether the table changed: it does not if less
    /// than `least` of the retention is left.
    pub(crate) fn retain_forgotten(
        &mut self,
        now: Instant,
        id: &NodeId,
        age: Duration,
        least: Duration,
    ) -> bool {
        let slot = self.find(id).filter(|_| age + least < self.retention);
        let Some(slot) = slot else { return false };
        let member = &mut self.slot_mut(slot).member;
        member.accuse(&Accusation::anonymous(member.incarnation(), Level::Forgotten));
        self.set_departed(now, slot, age);
        self.reindex(slot);
        true
    }

    /// Returns whether the table knows the subject of a record, or has room for it.
    pub(crate) fn has_room_for<M>(&self, record: &Record<A, M>) -> bool {
        let age = Duration::from_millis(u64::from(record.age));
        let is_present = record.is_live() || age < self.retention;
        self.find(&record.id).is_some() || is_present && !self.records.is_full()
    }

    /// Takes the next member after the end of its retention. It becomes a hidden tombstone, which the table removes
    /// much later. Returns whether the application saw it until now as well.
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
                self.records.overflow();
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
        let is_new = before.is_live() || claim_changed && entry.expired;
        // A member that has answered since has not departed before.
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
        } else if is_new || age > known_age && !self.slot(slot).expired {
            self.set_departed(now, slot, age);
        }
    }

    /// Limits the reported age of a known member's departure. No report of another node ends the retention: the member
    /// itself must have time to learn of it.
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

/// Returns the hash of the parts of a record that become equal on all nodes: the claim, and whether
/// an accusation ended it or an application forgot it. Other nodes may not know an accusation that
/// has no effect here. The hash is never zero, because zero means that the member has no share.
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

/// Returns whether this node should spread the accusation of a member. `before` is the saturated accusation before the
/// change.
fn should_spread<A: Address>(before: Option<(Incarnation, Level)>, member: &Member<A>) -> bool {
    before.is_none() || before != member.saturated_accusation()
}

/// Returns the version in an advert: 16 bits that change with the record, except with the accusers.
/// An accusation without effect does not count, since it does not spread.
pub(super) fn version<A>(cluster: HashKey, member: &Member<A>) -> u16 {
    let has_left = member.claim.phase == Phase::Left;
    let has_effect = |accusation: &&Accusation| {
        accusation.incarnation == member.claim.incarnation
            && (!has_left || accusation.level == Level::Forgotten)
    };
    let level = member.accusation().filter(has_effect).map(|accusation| accusation.level);
    let fields = (member.claim.incarnation, member.claim.phase, level);
    let mut bytes = [0; 32];
    let Ok(bytes) = postcard::to_slice(&fields, &mut bytes) else {
        unreachable!("these are at most 22 bytes")
    };
    cluster.hash(bytes) as u16
}
