//! Signatures: which messages a signed node accepts, and what it signs itself.

use super::Membership;
use super::claim::message::Standing;
use crate::member::message::Record;
use crate::member::{Accusation, Level, Phase};
use crate::signed::{PublicKey, RecordProof, Refusal, Signature, Statement};
use crate::transport::source::{Reply, Source};
use crate::{Address, NodeId};

impl<A: Address> Membership<A> {
    /// Returns the part of a record that passes signature verification.
    ///
    /// Verification is expensive, so it covers only updates, and stops at the first forgery in a datagram or frame.
    /// Once the table has refused one of its members, further members that cannot be admitted are skipped too.
    pub(super) fn verify_record<'b>(
        &mut self,
        record: Record<A, &'b [u8]>,
        source: &Source<'_, A>,
    ) -> Option<Record<A, &'b [u8]>> {
        if !self.is_signed() {
            return Some(record);
        }
        if source.has_forged
            || (source.was_refused(&record) && !self.state.table.has_room_for(&record))
        {
            return None;
        }
        self.verify_signed_record(record)
    }

    /// Returns whether this node signs, and checks the signatures of others.
    pub(crate) fn is_signed(&self) -> bool {
        self.state.table.proofs.is_some()
    }

    /// Returns the record with only its verified accusers, or `None` if its member did not sign the claim.
    fn verify_signed_record<'b>(
        &mut self,
        mut record: Record<A, &'b [u8]>,
    ) -> Option<Record<A, &'b [u8]>> {
        if !record.claim.address.is_assignable() {
            // `apply_record` rejects and counts it.
            return Some(record);
        }
        let Some(proof) = RecordProof::read(record.trailer) else {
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
        let Some(received) = record.accusation.take() else { return Some(record) };
        let is_own = id == self.local_id();
        if is_own && received.incarnation < incarnation {
            // The sender missed the refutation, and gets it again.
            record.accusation = Some(received);
            return Some(record);
        }
        if received.incarnation != incarnation {
            return Some(record);
        }
        let verified = self.verify_accusation(&id, &received, &proof);
        let has_signature = !verified.accusers.as_slice().is_empty();
        let is_verdict = received.level >= Level::Dead;
        // An unsigned verdict is accepted for a member that is not listed as live. If it is wrong, the member learns of
        // it and refutes it.
        if has_signature || (is_gone && is_verdict) || (is_own && self.should_refute_unsigned()) {
            record.accusation = Some(verified);
        } else {
            self.state.stats.proofs.unfounded += 1;
            if is_verdict {
                self.detector.on_unsigned_death(&mut self.state.cx(), id);
            }
        }
        Some(record)
    }

    fn check_claim(&mut self, record: &Record<A, &[u8]>, proof: &RecordProof<'_>) -> Option<()> {
        let is_own = record.id == self.local_id();
        let proofs = self.state.table.proofs.as_mut()?;
        let fields = record.claim.signed();
        let meta = record.claim.meta;
        let checked = if !is_own {
            proofs.check_claim(self.state.now, record.id, &fields, meta, proof)
        } else if proofs.is_own_claim(&fields, meta, proof) {
            Ok(())
        } else {
            Err(Refusal::Forged)
        };
        match checked {
            Ok(()) => self.state.stats.proofs.valid += 1,
            Err(refusal) => self.count_refusal(refusal),
        }
        checked.ok()
    }

    /// Returns the accusation with only the known accusers whose signatures are valid.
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
            if !proofs.has_accuser_signature(id, incarnation, short) {
                let mut known = table.records.all_by_short(short).map(|slot| slot.member.id);
                let Some(first) = known.next() else { continue };
                let is_verified = core::iter::once(first).chain(known).any(|by| {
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
        let is_up = self.state.table.local_claim().phase == Phase::Up;
        let proofs = self.state.table.proofs.as_mut();
        is_up && proofs.is_some_and(|proofs| proofs.should_refute_unsigned(self.state.now))
    }

    /// Returns the part of a standing that a signed node acts on, given that standings are unsigned. If it reports a
    /// greater claim, this node only sends its own record, to which the peer replies with the signed one.
    pub(super) fn filter_standing(
        &mut self,
        mut standing: Standing,
        reply: &mut Reply,
    ) -> Option<Standing> {
        let ours = self.state.table.local_claim().incarnation;
        if standing.incarnation > ours || (standing.left && !self.state.table.has_left()) {
            reply.own_record = true;
            return None;
        }
        let is_accused_now = standing.accused.is_some() && standing.incarnation == ours;
        if is_accused_now && !self.should_refute_unsigned() {
            standing.accused = None;
        }
        Some(standing)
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
        if is_valid {
            stats.valid += 1;
        } else {
            stats.forged += 1;
        }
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
