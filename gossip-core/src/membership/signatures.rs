//! Signatures: which messages a signed node believes, and what it signs itself.

use super::claim::message::{Message as ClaimMessage, Standing};
use crate::journal::message::heads::{Head, Message as JournalMessage};
use crate::journal::message::{Copy, Message as BroadcastMessage};
use crate::keys::message::{KeyRecord, Message as StoreMessage, Value};
use crate::keys::store::sequence::KeyWriter;
use crate::keys::store::{Holder, Scope};
use crate::member::message::{Message as MemberMessage, Record};
use crate::member::{Accusation, Level, Phase};
use crate::node::Node;
use crate::node::message::Message;
use crate::signed::{PublicKey, RecordProof, Refusal, Signature, Statement, digest};
use crate::topics::broadcast;
use crate::transport::source::{Reply, Source};
use crate::wire::{NOT_A_RUMOR, Reader};
use crate::{Address, NodeId};

impl<A: Address> Node<A> {
    /// Returns what a signed node believes of a message. It checks signatures of news alone, and none after
    /// a wrong one: a datagram or frame of a liar costs one check. Nor does it check a second member for which
    /// the table has no room, or a second live one for which it makes none.
    pub(crate) fn proven<'b>(
        &mut self,
        message: Message<'b, A>,
        body: &'b [u8],
        source: &mut Source<'_, A>,
        reply: &mut Reply,
    ) -> Option<Message<'b, A>> {
        let forged = self.state.stats.proofs.forged;
        let proven = match message {
            Message::Member(MemberMessage::Record(_))
            | Message::Store(StoreMessage::Key(_))
            | Message::Broadcast(
                BroadcastMessage::Copy(_) | BroadcastMessage::Heads(JournalMessage::Head(_)),
            ) if source.has_lied => None,
            Message::Member(MemberMessage::Record(ref record))
                if source.was_refused(record) && !self.state.table.has_room_for(record) =>
            {
                None
            }
            Message::Member(MemberMessage::Record(record)) => {
                let record = self.proven_record(record);
                record.map(|record| Message::Member(MemberMessage::Record(record)))
            }
            Message::Store(StoreMessage::Key(ref record)) => {
                let signature = || {
                    let mut rest = Reader(body);
                    KeyRecord::take(&mut rest).and_then(|_| rest.array())
                };
                self.is_proven_key(record, signature).then_some(message)
            }
            Message::Broadcast(BroadcastMessage::Copy(ref copy)) => {
                self.is_proven_copy(copy, body).then_some(message)
            }
            Message::Broadcast(BroadcastMessage::Heads(JournalMessage::Head(ref head))) => {
                self.is_proven_head(head).then_some(message)
            }
            Message::Claim(ClaimMessage::Standing(standing)) => {
                let standing = self.believed_standing(standing, reply);
                standing.map(|standing| Message::Claim(ClaimMessage::Standing(standing)))
            }
            message => Some(message),
        };
        source.has_lied |= self.state.stats.proofs.forged > forged;
        proven
    }

    /// Returns the record with the accusers that count, if its subject signed it.
    fn proven_record<'b>(
        &mut self,
        mut record: Record<A, &'b [u8]>,
    ) -> Option<Record<A, &'b [u8]>> {
        if !record.claim.address.is_assignable() {
            // It is refused for that.
            return Some(record);
        }
        let Some(proof) = RecordProof::read(record.behind) else {
            self.state.stats.proofs.missing += 1;
            return None;
        };
        let Record { id, ref claim, .. } = record;
        let known = self.state.table.get(&id).map(|slot| &slot.member);
        let is_news = known.is_none_or(|known| known.claim.order(claim).is_lt());
        let is_gone = known.is_none_or(|known| !is_news && !known.status().is_live());
        let incarnation =
            known.map_or(claim.incarnation, |known| known.incarnation().max(claim.incarnation));
        if is_news {
            self.check_claim(&record, &proof)?;
        }
        let told = record.accusation.take();
        if id == self.local().id && told.as_ref().is_some_and(|told| told.incarnation < incarnation)
        {
            // The sender missed the refutation, and gets it again.
            record.accusation = told;
            return Some(record);
        }
        record.accusation = told.filter(|told| told.incarnation == incarnation).and_then(|told| {
            let proven = self.proven_accusation(&id, &told, &proof);
            let is_founded = !proven.accusers.as_slice().is_empty()
                // A member that this node has never known as live hears of it, and refutes.
                || is_gone && told.level >= Level::Dead
                || id == self.local().id && self.refutes_unfounded();
            self.state.stats.proofs.unfounded += u64::from(!is_founded);
            if !is_founded && told.level >= Level::Dead {
                self.detector.on_unsigned_death(&mut self.state.cx(), id);
            }
            is_founded.then_some(proven)
        });
        Some(record)
    }

    fn check_claim(&mut self, record: &Record<A, &[u8]>, proof: &RecordProof<'_>) -> Option<()> {
        let (own, now) = (self.local().id, self.state.now);
        let (stats, proofs) = (&mut self.state.stats.proofs, self.state.table.proofs.as_mut()?);
        let (fields, meta) = (record.claim.signed(), record.claim.meta);
        let checked = if record.id == own {
            proofs.is_own_claim(&fields, meta, proof).then_some(()).ok_or(Refusal::Forged)
        } else {
            proofs.check_claim(now, record.id, &fields, meta, proof)
        };
        match checked {
            Ok(()) => stats.valid += 1,
            Err(refusal) => self.count_refusal(refusal),
        }
        checked.ok()
    }

    /// Returns an accusation with those accusers that this node knows, and that have signed it.
    fn proven_accusation(
        &mut self,
        id: &NodeId,
        told: &Accusation,
        proof: &RecordProof<'_>,
    ) -> Accusation {
        let Accusation { incarnation, level, ref accusers } = *told;
        let mut proven = Accusation::nobodys(incarnation, level);
        let stats = &mut self.state.stats.proofs;
        let table = &mut self.state.table;
        let Some(proofs) = &mut table.proofs else { return proven };
        for (&short, signature) in accusers.as_slice().iter().zip(proof.accusers) {
            let mut is_proven = proofs.accuses(id, incarnation, short);
            if !is_proven {
                let mut known = table.records.all_by_short(short).map(|slot| slot.member.id);
                let Some(first) = known.next() else { continue };
                is_proven = core::iter::once(first).chain(known).any(|by| {
                    let fields = (id, incarnation);
                    proofs.is_signed(&by, Statement::Accusation, &fields, &[], signature)
                });
                if !is_proven {
                    stats.forged += 1;
                    break;
                }
                stats.valid += 1;
                proofs.add_accuser(id, incarnation, short, *signature);
            }
            proven.merge(&Accusation::new(incarnation, level, short));
        }
        proven
    }

    /// Returns whether this node refutes an accusation that nobody has signed.
    fn refutes_unfounded(&mut self) -> bool {
        let (is_up, now) = (self.local().claim.phase == Phase::Up, self.state.now);
        let proofs = self.state.table.proofs.as_mut();
        is_up && proofs.is_some_and(|proofs| proofs.refutes_unfounded(now))
    }

    /// Returns what counts of a message about this node's claim, which has no signature. For a greater claim
    /// this node shows its own: the sender answers with the record.
    fn believed_standing(&mut self, standing: Standing, reply: &mut Reply) -> Option<Standing> {
        let (ours, has_left) =
            (self.local().incarnation(), self.local().claim.phase == Phase::Left);
        if standing.incarnation > ours || standing.left && !has_left {
            reply.own_record = true;
            return None;
        }
        let is_present = standing.accused.is_some() && standing.incarnation == ours;
        let accused = standing.accused.filter(|_| !is_present || self.refutes_unfounded());
        Some(Standing { accused, ..standing })
    }

    /// Returns whether the record of a key is known, or signed by its owner. Others need no signature: shared
    /// keys, keys of unknown owners, and records without a value, which the node requests.
    pub(crate) fn is_proven_key(
        &mut self,
        record: &KeyRecord<'_>,
        signature: impl FnOnce() -> Option<Signature>,
    ) -> bool {
        let KeyWriter::Owner { short, life } = record.writer else { return true };
        let Some(owner) = self.owner(short, life) else { return true };
        let Value::Whole(value) = record.value else { return owner != self.local().id };
        if self.state.store.knows(Holder::Owner(owner), record) {
            return true;
        }
        let key = self.key_of(&owner);
        self.is_signed(key, Statement::Key, &record.signed(), signature().zip(Some(digest(value))))
    }

    /// Returns whether a message is known, or signed by its origin.
    fn is_proven_copy(&mut self, copy: &Copy<'_>, body: &[u8]) -> bool {
        let key = match self.broadcast.journal.window.get(&copy.origin) {
            Some(origin) if origin.seen.contains(copy.sequence) => return true,
            Some(origin) => origin.author.byline().key(),
            None => match self.state.table.of_life(copy.origin.short, copy.origin.life) {
                Some(member) => self.key_of(&member.id),
                None => return true,
            },
        };
        let mut rest = Reader(body);
        let signature = Copy::take(&mut rest).and_then(|_| rest.array());
        self.is_signed(
            key,
            Statement::Copy,
            &copy.signed(),
            signature.zip(Some(digest(copy.payload))),
        )
    }

    /// Returns whether a head is known, or its origin is admitted and has signed a message with that number.
    fn is_proven_head(&mut self, head: &Head<'_>) -> bool {
        let table = &self.state.table;
        let Some(name) = broadcast::name_of(table, head.author) else { return false };
        if !self.broadcast.journal.is_news(name, head) {
            return true;
        }
        let key = match self.broadcast.journal.window.get(&name) {
            Some(origin) => origin.author.byline().key(),
            None => match table.of_life(name.short, name.life) {
                Some(member) => self.key_of(&member.id),
                None => match head.author.admit(table.proofs.as_ref()) {
                    Ok(()) => head.author.key(),
                    Err(refusal) => {
                        self.count_refusal(refusal);
                        return false;
                    }
                },
            },
        };
        let Some((copy, digest, signature)) = head.signed(name) else {
            self.state.stats.proofs.missing += 1;
            return false;
        };
        self.is_signed(key, Statement::Copy, &copy.signed(), Some((signature, *digest)))
    }

    fn key_of(&self, member: &NodeId) -> Option<PublicKey> {
        self.state.table.proofs.as_ref()?.credentials(member).map(|(key, _)| key)
    }

    fn count_refusal(&mut self, refusal: Refusal) {
        match refusal {
            Refusal::Forged => self.state.stats.proofs.forged += 1,
            Refusal::NotAdmitted => self.state.stats.proofs.not_admitted += 1,
        }
    }

    /// Checks a signature, which comes with the digest of its data.
    fn is_signed(
        &mut self,
        key: Option<PublicKey>,
        statement: Statement,
        fields: &impl serde::Serialize,
        signed: Option<(Signature, [u8; 32])>,
    ) -> bool {
        let (stats, proofs) = (&mut self.state.stats.proofs, self.state.table.proofs.as_mut());
        let Some(((signature, digest), proofs)) = signed.zip(proofs) else {
            stats.missing += 1;
            return false;
        };
        let is_valid = key
            .is_some_and(|key| proofs.is_signed_by(&key, statement, fields, &digest, &signature));
        *if is_valid { &mut stats.valid } else { &mut stats.forged } += 1;
        is_valid
    }

    /// Signs an accusation, if this node is the accuser.
    pub(crate) fn sign_accusation(&mut self, id: &NodeId, accusation: &Accusation) {
        let Some(proofs) = &mut self.state.table.proofs else { return };
        let incarnation = accusation.incarnation;
        if accusation.accusers.as_slice() == [self.own_id]
            && !proofs.accuses(id, incarnation, self.own_id)
        {
            let signature = proofs.sign(Statement::Accusation, &(id, incarnation), &[]);
            proofs.add_accuser(id, incarnation, self.own_id, signature);
        }
    }

    /// Signs a key that this node owns, or keeps the signature of another owner.
    pub(crate) fn keep_signature(&mut self, slot: u32) {
        let Some(proofs) = &self.state.table.proofs else { return };
        let store = &mut self.state.store;
        let own = store.holder(Scope::Own);
        let Some(owner) = store.owner(store.records.slot(slot)) else { return };
        let signature = if own == Holder::Owner(owner) {
            let Some(record) = store.record(slot, NOT_A_RUMOR, self.state.now) else { return };
            let value = store.records.slot(slot).value();
            proofs.sign(Statement::Key, &record.signed(), value)
        } else {
            *proofs.checked()
        };
        store.records.slot_mut(slot).sign(&signature);
    }

    /// Signs all keys of this node anew, since they belong to a new life.
    pub(crate) fn sign_keys(&mut self) {
        let own = Some(self.local().id);
        for slot in 0..self.state.store.records.slots() as u32 {
            let store = &self.state.store;
            if store.records.get(slot).is_some_and(|held| store.owner(held) == own) {
                self.keep_signature(slot);
            }
        }
    }
}
