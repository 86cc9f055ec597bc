//! Merges member records into the table, and notifies the components, the protocols and the application.

use core::time::Duration;

use super::Membership;
use super::effect::ReportedVerdict;
use super::protocol::{Notice, Protocols};
use super::replication::on_want;
use crate::member::message::{MemberMessage, Record};
use crate::member::{Accusation, Change, Claim, Level, Merge, Phase};
use crate::replica::Set;
use crate::transport::source::{Reply, Source};
use crate::wire::NOT_A_RUMOR;
use crate::{Address, Event, MemberEvent, NodeId, Status};

/// Number of repair intervals for which a peer may retain an expired member without a reaction. It must exceed the
/// latency, which ages do not include: nodes would otherwise prolong each other's retention indefinitely.
const EXPIRY_TOLERANCE: u32 = 10;

impl<A: Address> Membership<A> {
    pub(crate) fn on_member_message(
        &mut self,
        protocols: &mut Protocols<'_, A>,
        message: MemberMessage<'_, A>,
        source: &mut Source<'_, A>,
        reply: &mut Reply,
    ) {
        match message {
            MemberMessage::Record(record) => {
                let Some(record) = self.verify_record(record, source) else { return };
                self.apply_record(protocols, &record, source, reply);
                if source.sender == self.state.table.local().short {
                    return;
                }
                if self.state.table.short(&record.id) == source.sender {
                    let Claim { incarnation, phase, .. } = record.claim;
                    reply.sender_claim = Some((record.id, incarnation, phase));
                }
                if source.member.is_none() {
                    // The sender may have just introduced itself.
                    let slot = self.state.table.sender(source.sender, source.address);
                    source.member = slot.map(|slot| slot.member.id);
                }
            }
            MemberMessage::Want(want) => on_want(&mut self.cx(), Set::Members, want, source, reply),
        }
    }

    /// Merges a received record. May add a record to the reply: this node's refutation, or a departure that the sender
    /// has missed.
    fn apply_record(
        &mut self,
        protocols: &mut Protocols<'_, A>,
        record: &Record<A, &[u8]>,
        source: &mut Source<'_, A>,
        reply: &mut Reply,
    ) {
        let Record { id, claim, .. } = record;
        let accusation = record.accusation.as_ref();
        let state = &mut self.state;
        if !claim.address.is_assignable() {
            state.stats.members.not_assignable += 1;
            return;
        }
        let slot = state.table.get(id);
        let known = slot.map(|slot| slot.member.incarnation().epoch);
        let was_expired = slot.is_some_and(|slot| slot.expired);
        let epoch = claim.incarnation.epoch;
        let own = &state.table.local().member;
        let is_plausible = if state.table.proofs.is_some() {
            // Only the member itself can use up its epochs.
            true
        } else if *id == own.id {
            epoch.is_plausible_of_self(own.epoch())
        } else {
            epoch.is_plausible(known)
        };
        if !is_plausible {
            state.stats.members.implausible += 1;
            return;
        }
        if *id == own.id {
            reply.is_for_duplicate |= source.sender == state.table.local().short
                && claim.incarnation.nonce != own.incarnation().nonce
                && claim.address != own.claim.address;
            let condition = self.condition();
            reply.own_record |= self.claim.on_record(&mut self.state, claim, accusation, condition);
            return;
        }
        let age = Duration::from_millis(u64::from(record.age));
        // An honest accuser sends the matching claim. An accusation ahead of its claim would mask all genuine ones.
        let accusation = accusation.filter(|a| a.incarnation <= claim.incarnation);
        if known.is_none() && record.displaces_departed() {
            self.make_room(protocols, id);
        }
        let state = &mut self.state;
        let doubt = accusation.and_then(|it| self.detector.doubt(&state.cx(), id, it));
        let downgraded =
            doubt.and(accusation).map(|it| Accusation { level: Level::Suspect, ..it.clone() });
        // A joiner knows too few members for the tree, and a leaver may soon stop, so their receivers are roots.
        let is_root = record.round == 0
            && state.table.short(id) == source.sender
            && (known < Some(epoch) || claim.phase != Phase::Up);
        let round = (record.round != NOT_A_RUMOR).then(|| record.round + u8::from(!is_root));
        match state.table.merge(state.now, *id, claim, downgraded.as_ref().or(accusation), age) {
            Merge::Known => state.stats.members.records_known += 1,
            Merge::Refused { full } => {
                source.was_refused = true;
                source.was_live_refused |= record.displaces_departed();
                if let Some(proofs) = &mut state.table.proofs {
                    proofs.remove(id);
                }
                if full {
                    self.on_table_full();
                }
            }
            Merge::Changed(change) => {
                state.stats.members.records_learned += 1;
                self.on_change(protocols, *id, change, round, source.member);
            }
        }
        if let Some((doubt, accusation)) = doubt.zip(accusation.cloned()) {
            let verdict = ReportedVerdict { accusation, received: self.state.now, age, round };
            self.detector.on_doubted(&mut self.state.cx(), *id, doubt, verdict);
        }
        if was_expired && self.state.table.visible(id).is_none() {
            self.on_expired_record(record, reply);
        }
    }

    /// Handles the record of a member whose retention has ended here, but not at the sender.
    ///
    /// A sender that lists the member as live learns of its departure. Otherwise the two nodes date the departure
    /// differently, and neither can prove its date. So the first expiry hides the member on all nodes, and the last
    /// one removes it from their fingerprints.
    #[cold]
    fn on_expired_record(&mut self, record: &Record<A, &[u8]>, reply: &mut Reply) {
        let state = &mut self.state;
        let age = Duration::from_millis(u64::from(record.age));
        let min_remaining = state.config.repair.interval * EXPIRY_TOLERANCE;
        if record.is_live() {
            if reply.take_items(1) > 0 {
                self.replication.difference.records.push(state.table.short(&record.id));
            }
        } else if state.table.retain_forgotten(state.now, &record.id, age, min_remaining) {
            self.replication.reconciler.on_change();
            let round = if record.round == NOT_A_RUMOR { 0 } else { record.round + 1 };
            self.spread(record.id, round, None);
        }
    }

    /// Evicts a member from a full table to admit a live newcomer.
    fn make_room(&mut self, protocols: &mut Protocols<'_, A>, newcomer: &NodeId) {
        if self.state.table.records.is_full()
            && let Some((id, was_shown)) = self.state.table.evict_for(newcomer)
        {
            self.state.stats.members.dropped += 1;
            self.detector.on_dropped(&self.state.cx(), id);
            self.on_removed(protocols, id, was_shown);
        }
    }

    /// Announces that a member was evicted or has expired.
    fn on_removed(&mut self, protocols: &mut Protocols<'_, A>, id: NodeId, was_shown: bool) {
        self.replication.reconciler.on_change();
        protocols.notify(self, Notice::MemberRemoved { id });
        if was_shown {
            self.emit(Event::Member(MemberEvent::Forgotten { id }));
        }
    }

    /// Spreads the record of a member.
    pub(crate) fn spread(&mut self, id: NodeId, round: u8, from: Option<NodeId>) {
        if let Some(slot) = self.state.table.find(&id) {
            let cx = &mut self.state.cx();
            self.replication.rumors.spread(cx, cx.table, slot, round, from);
        }
    }

    /// Merges this node's own accusation.
    pub(crate) fn accuse(
        &mut self,
        protocols: &mut Protocols<'_, A>,
        id: NodeId,
        accusation: &Accusation,
    ) {
        self.sign_accusation(&id, accusation);
        let merged = self.state.table.accuse(self.state.now, &id, accusation, Duration::ZERO);
        if let Merge::Changed(change) = merged {
            self.on_change(protocols, id, change, Some(0), None);
        }
    }

    /// Merges the verdict of another node, which this node has verified.
    pub(super) fn apply_verdict(
        &mut self,
        protocols: &mut Protocols<'_, A>,
        id: NodeId,
        verdict: &ReportedVerdict,
    ) {
        let now = self.state.now;
        let age = verdict.age + now.saturating_duration_since(verdict.received);
        if let Merge::Changed(change) = self.state.table.accuse(now, &id, &verdict.accusation, age)
        {
            self.on_change(protocols, id, change, verdict.round, None);
        }
    }

    /// Notifies the components and the application of a change in the table. Spreads the record if it is a rumour of
    /// age `round`.
    fn on_change(
        &mut self,
        protocols: &mut Protocols<'_, A>,
        id: NodeId,
        change: Change,
        round: Option<u8>,
        from: Option<NodeId>,
    ) {
        let Change { before, after, should_spread, .. } = change;
        let was_live = before.is_some_and(Status::is_live);
        let cx = &mut self.state.cx();
        self.detector.check_refutation(cx, &id, change);
        self.detector.on_change(cx, id, after.is_live() && !was_live);
        self.replication.reconciler.on_change();
        if before == Some(Status::Dead) && after.is_live() {
            self.replication.reconciler.catch_up(cx);
        }
        if after == Status::Dead && before != Some(Status::Dead) {
            self.seeds.on_dead(cx.table, &id);
            cx.fail_requests_to(id);
        }
        let is_lost = matches!(after, Status::Suspect | Status::Dead) && before != Some(after);
        if is_lost && cx.table.live_count() == usize::from(after.is_live()) {
            self.claim.on_last_peer_lost();
        }
        if should_spread && let Some(round) = round {
            self.spread(id, round, from);
        }
        let is_shown = self.show_change(protocols, id, change);
        protocols.notify(self, Notice::MemberChanged { id, change: &change });
        if change.forgotten && is_shown {
            self.emit(Event::Member(MemberEvent::Forgotten { id }));
        }
    }

    /// Counts a newcomer that a full table refused, and reports that once.
    fn on_table_full(&mut self) {
        self.state.stats.members.refused += 1;
        if !core::mem::replace(&mut self.table_full_reported, true) {
            self.emit(Event::Member(MemberEvent::TableFull));
        }
    }

    /// Removes the members at the end of their retention.
    pub(crate) fn expire_members(&mut self, protocols: &mut Protocols<'_, A>) {
        while let Some((id, was_shown)) = self.state.table.expire(self.state.now) {
            self.on_removed(protocols, id, was_shown);
        }
        self.table_full_reported &= self.state.table.records.is_full();
    }
}
