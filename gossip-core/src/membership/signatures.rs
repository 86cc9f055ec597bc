//! Signatures: which messages a signed node accepts, and what it signs itself.

use super::Membership;
use super::claim::message::Standing;
use crate::member::message::Record;
use crate::member::{Accusation, Level, Phase};
use crate::signed::{PublicKey, RecordProof, Refusal, Signature, Statement};
use crate::transport::source::{Reply, Source};
use crate::{Address, NodeId};

impl<A: Address> Membership<A> {
    /// Returns what a signed node accepts of a record. It checks only signatures of updates, and none after a wrong
    /// one: a forged datagram or frame costs one check. Nor does it check a second member for which the table has no
    /// room, or a second live one for which it makes none.
    pub(super) fn verify_record<'b>(
        &mut self,
        record: Record<A, &'b [u8]>,
        source: &Source<'_, A>,
    ) -> Option<Record<A, &'b [u8]>> {
        if !self.is_signed() {
            return Some(record);
        }
        if source.has_forged
            || source.was_refused(&record) && !self.state.table.has_room_for(&record)
        {
            return None;
        }
        self.verify_signed_record(record)
    }

    /// Returns whether this node signs, and checks the signatures of others.
    pub(crate) fn is_signed(&self) -> bool {
        self.state.table.proofs.is_some()
    }

    /// Returns the record with the accusers that count, if its subject signed it.
    fn verify_signed_record<'b>(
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
        let is_newer = known.is_none_or(|known| known.claim.order(claim).is_lt());
        let is_gone = known.is_none_or(|known| !is_newer && !known.record_status().is_live());
        let incarnation =
            known.map_or(claim.incarnation, |known| known.incarnation().max(claim.incarnation));
        if is_newer {
            self.check_claim(&record, &proof)?;
        }
        let received = record.accusation.take();
        if id == self.local_id()
            && received.as_ref().is_some_and(|received| received.incarnation < incarnation)
        {
            // The sender missed the refutation, and gets it again.
            record.accusation = received;
            return Some(record);
        }
        record.accusation =
            received.filter(|received| received.incarnation == incarnation).and_then(|received| {
                let verified = self.verify_accusation(&id, &received, &proof);
                let is_founded = !verified.accusers.as_slice().is_empty()
                // A member that this node has never known as live learns of it, and refutes.
                || is_gone && received.level >= Level::Dead
                || id == self.local_id() && self.should_refute_unsigned();
                self.state.stats.proofs.unfounded += u64::from(!is_founded);
                if !is_founded && received.level >= Level::Dead {
                    self.detector.on_unsigned_death(&mut self.state.cx(), id);
                }
                is_founded.then_some(verified)
            });
        Some(record)
    }

    fn check_claim(&mut self, record: &Record<A, &[u8]>, proof: &RecordProof<'_>) -> Option<()> {
        let own = self.local_id();
        let now = self.state.now;
        let stats = &mut self.state.stats.proofs;
        let proofs = self.state.table.proofs.as_mut()?;
        let fields = record.claim.signed();
        let meta = record.claim.meta;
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
    fn verify_accusation(
        &mut self,
        id: &NodeId,
        received: &Accusation,
        proof: &RecordProof<'_>,
    ) -> Accusation {
        let Accusation { incarnation, level, ref accusers } = *received;
        let mut verified = Accusation::anonymous(incarnation, level);
        let stats = &mut self.state.stats.proofs;
        let table = &mut self.state.table;
        let Some(proofs) = &mut table.proofs else { return verified };
        for (&short, signature) in accusers.as_slice().iter().zip(proof.accusers) {
            let mut is_verified = proofs.has_accuser_signature(id, incarnation, short);
            if !is_verified {
                let mut known = table.records.all_by_short(short).map(|slot| slot.member.id);
                let Some(first) = known.next() else { continue };
                is_verified = core::iter::once(first).chain(known).any(|by| {
                    let fields = (id, incarnation);
                    proofs.is_signed(&by, Statement::Accusation, &fields, &[], signature)
                });
                if !is_verified {
                    stats.forged += 1;
                    break;
                }
                stats.valid += 1;
                proofs.add_accuser(id, incarnation, short, *signature);
            }
            verified.merge(&Accusation::new(incarnation, level, short));
        }
        verified
    }

    /// Returns whether this node refutes an accusation that no node has signed.
    fn should_refute_unsigned(&mut self) -> bool {
        let is_up = self.state.table.local().member.claim.phase == Phase::Up;
        let now = self.state.now;
        let proofs = self.state.table.proofs.as_mut();
        is_up && proofs.is_some_and(|proofs| proofs.should_refute_unsigned(now))
    }

    /// Returns what counts of a message about this node's claim, which has no signature. For a greater claim
    /// this node shows its own: the sender answers with the record.
    pub(super) fn filter_standing(
        &mut self,
        standing: Standing,
        reply: &mut Reply,
    ) -> Option<Standing> {
        let ours = self.state.table.local().member.incarnation();
        let has_left = self.state.table.local().member.claim.phase == Phase::Left;
        if standing.incarnation > ours || standing.left && !has_left {
            reply.own_record = true;
            return None;
        }
        let is_present = standing.accused.is_some() && standing.incarnation == ours;
        let accused = standing.accused.filter(|_| !is_present || self.should_refute_unsigned());
        Some(Standing { accused, ..standing })
    }

    pub(crate) fn key_of(&self, member: &NodeId) -> Option<PublicKey> {
        self.state.table.proofs.as_ref()?.credentials(member).map(|(key, _)| key)
    }

    pub(crate) fn count_refusal(&mut self, refusal: Refusal) {
        match refusal {
            Refusal::Forged => self.state.stats.proofs.forged += 1,
            Refusal::NotAdmitted => self.state.stats.proofs.not_admitted += 1,
        }
    }

    /// Checks a signature, which comes with the digest of its data.
    pub(crate) fn verify(
        &mut self,
        key: Option<PublicKey>,
        statement: Statement,
        fields: &impl serde::Serialize,
        signed: Option<(Signature, [u8; 32])>,
    ) -> bool {
        let stats = &mut self.state.stats.proofs;
        let proofs = self.state.table.proofs.as_mut();
        let Some(((signature, digest), proofs)) = signed.zip(proofs) else {
            stats.missing += 1;
            return false;
        };
        let is_valid = key.is_some_and(|key| {
            proofs.verify_and_keep(&key, statement, fields, &digest, &signature)
        });
        *if is_valid { &mut stats.valid } else { &mut stats.forged } += 1;
        is_valid
    }

    /// Signs an accusation, if this node is the accuser.
    pub(crate) fn sign_accusation(&mut self, id: &NodeId, accusation: &Accusation) {
        let own = self.state.table.local().short;
        let Some(proofs) = &mut self.state.table.proofs else { return };
        let incarnation = accusation.incarnation;
        if accusation.accusers.as_slice() == [own]
            && !proofs.has_accuser_signature(id, incarnation, own)
        {
            let signature = proofs.sign(Statement::Accusation, &(id, incarnation), &[]);
            proofs.add_accuser(id, incarnation, own, signature);
        }
    }
}
