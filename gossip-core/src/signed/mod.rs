//! Signed mode: the signatures (*proofs* in the code) with which members authenticate their statements.
//!
//! A signed node's id is a hash of its public key, so no other node can sign for it. A node verifies a signature once,
//! when it first receives an update, and forwards the signature with that update. This module only signs fields and
//! data, and knows nothing about members or messages. `docs/protocol/encryption.md` specifies the wire format.
//!
//! A member record grows by 97 bytes, or 161 with a certificate. Each node-owned key, message and accuser adds 64
//! bytes.
//!
//! [`Stats::proofs`](crate::Stats::proofs) counts the rejected statements by reason.
//!
//! # Bounds on verification
//!
//! - After one invalid signature, a node ignores all further signed updates in the datagram or frame, because honest
//!   members forward only what they have verified.
//! - Once the member list has no space for a member, the node ignores the other unknown members in the datagram or
//!   frame. Live and departed members are counted separately.
//!
//! # Unsigned statements
//!
//! - A claim's signature does not cover the certificate, so a node keeps the certificate that it has unless the
//!   authority has signed the new one.
//! - An accuser counts towards a death once the receiver has known it for the shortest suspicion timeout. A death
//!   without enough such accusers counts as a suspicion.
//! - A node probes a live member whose death is unsigned, at most one per `detector.probe_interval`. It refutes an
//!   unsigned accusation of itself at most once in ten seconds.
//! - A standing with a greater incarnation only makes a node send its own record, which draws the signed record in
//!   return. A have for one of the node's own messages changes nothing.

#[cfg(not(feature = "signed"))]
mod absent;
mod admission;
#[cfg(feature = "signed")]
mod identity;
mod record_proof;
#[cfg(all(test, feature = "signed"))]
mod tests;

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

#[cfg(not(feature = "signed"))]
pub(crate) use absent::{BoxedProofs, Identity, is_valid};
pub use admission::{Admission, Certificate, PublicKey};
#[cfg(feature = "signed")]
pub use identity::Identity;
#[cfg(feature = "signed")]
pub(crate) use identity::is_valid;
pub(crate) use record_proof::RecordProof;
use serde::Serialize;
use sha2::{Digest, Sha256};

use crate::id::ShortId;
use crate::util::hash::HashKey;
use crate::util::index_map::IndexMap;
use crate::{Incarnation, Instant, NodeId};

/// The proofs of a node that signs.
#[cfg(feature = "signed")]
pub(crate) type BoxedProofs = Box<Proofs>;

/// An Ed25519 signature.
pub(crate) type Signature = [u8; 64];

/// Bytes of the proof of a claim, without accusers.
pub(crate) const CLAIM_PROOF: usize = 64 + 1 + 32 + 64;

/// Bytes of the longest proof of a record: that of its claim, and the signatures of four accusers.
pub(crate) const RECORD_PROOF: usize = CLAIM_PROOF + MAX_ACCUSERS * 64;

/// Number of accusers whose signatures a node keeps: as many as an accusation names.
const MAX_ACCUSERS: usize = 4;

/// Time between two refutations of accusations that nobody has signed.
const UNSIGNED_REFUTATION_INTERVAL: Duration = Duration::from_secs(10);

/// The kinds of signed statements. No statement can be taken for one of another kind.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Statement {
    Claim = 1,
    Accusation = 2,
    Key = 3,
    Copy = 4,
    Admission = 5,
    SwarmCopy = 6,
}

/// Reason why a node refused a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// The subject did not sign it, or the authority did not sign the certificate.
    Forged,
    /// This node does not admit its subject.
    NotAdmitted,
}

/// The proof of a member's current claim, and the signatures of its accusers.
#[derive(Clone, Debug)]
struct MemberProof {
    signature: Signature,
    key: PublicKey,
    certificate: Option<Box<Certificate>>,
    /// When this node first heard of the member.
    since: Instant,
    /// Hash of the address from which the member answers behind a NAT.
    answers_from: Option<u64>,
    accused: Option<Box<AccuserSignatures>>,
}

/// The signatures under the accusation of one incarnation: those of the smallest short ids.
#[derive(Clone, Debug)]
struct AccuserSignatures {
    incarnation: Incarnation,
    accusers: Vec<(ShortId, Signature)>,
}

/// The identity of this node, and the proofs of all claims that it knows.
#[derive(Clone, Debug)]
pub(crate) struct Proofs {
    identity: Identity,
    cluster: [u8; 16],
    members: IndexMap<NodeId, MemberProof>,
    /// The signature that was checked last: that of the message being handled.
    checked: Signature,
    /// When this node last refuted an accusation that nobody had signed.
    refuted: Option<Instant>,
}

impl Proofs {
    pub(crate) fn new(identity: Identity, cluster: HashKey, secret: HashKey) -> Self {
        Self {
            identity,
            cluster: cluster.to_bytes(),
            members: IndexMap::new(secret),
            checked: [0; 64],
            refuted: None,
        }
    }

    /// Returns whether this node would admit itself.
    pub(crate) fn admits_itself(&self) -> bool {
        self.admit(&self.identity.id(), self.identity.certificate()).is_ok()
    }

    /// Signs a statement of this node.
    pub(crate) fn sign(
        &self,
        statement: Statement,
        fields: &impl Serialize,
        data: &[u8],
    ) -> Signature {
        self.identity.sign(&signed_bytes(self.cluster, statement, fields, &digest(data)))
    }

    /// Signs the current claim of this node.
    pub(crate) fn sign_claim(&mut self, now: Instant, fields: &impl Serialize, meta: &[u8]) {
        let signature = self.sign(Statement::Claim, fields, meta);
        let key = self.identity.public_key();
        self.store_proof(
            now,
            self.identity.id(),
            signature,
            key,
            self.identity.certificate().copied(),
        );
    }

    /// Checks a claim that is new, and keeps its proof.
    pub(crate) fn check_claim(
        &mut self,
        now: Instant,
        id: NodeId,
        fields: &impl Serialize,
        meta: &[u8],
        proof: &RecordProof<'_>,
    ) -> Result<(), Refusal> {
        let key = proof.key().filter(|key| key.id() == id).ok_or(Refusal::Forged)?;
        let mut certificate = proof.certificate();
        let known = self.members.get(&id);
        if known.is_none() {
            self.admit(&id, certificate.as_ref())?;
        }
        let message = signed_bytes(self.cluster, Statement::Claim, fields, &digest(meta));
        if !is_valid(&key, &message, &proof.signature) {
            return Err(Refusal::Forged);
        }
        // No signature of the member covers its certificate, so a sender may have changed it. Newcomers need one
        // that is valid, and this node can tell only if it knows the authority.
        if let Some(known) = known.and_then(|known| known.certificate.as_deref())
            && certificate.as_ref() != Some(known)
            && !self.certifies(&id, certificate.as_ref())
        {
            certificate = Some(*known);
        }
        self.store_proof(now, id, proof.signature, key, certificate);
        Ok(())
    }

    /// Returns whether this node itself signed a claim. The claim may have come without its metadata.
    pub(crate) fn is_own_claim(
        &self,
        fields: &impl Serialize,
        meta: &[u8],
        proof: &RecordProof<'_>,
    ) -> bool {
        let digest = proof.digest().unwrap_or_else(|| digest(meta));
        let message = signed_bytes(self.cluster, Statement::Claim, fields, &digest);
        is_valid(&self.identity.public_key(), &message, &proof.signature)
    }

    /// Returns whether a known member signed a statement. Keeps the signature as the last one.
    pub(crate) fn is_signed(
        &mut self,
        by: &NodeId,
        statement: Statement,
        fields: &impl Serialize,
        data: &[u8],
        signature: &Signature,
    ) -> bool {
        let Some(member) = self.members.get(by) else { return false };
        let key = member.key;
        self.verify_and_keep(&key, statement, fields, &digest(data), signature)
    }

    /// Like [`is_signed_with`](Self::is_signed_with), but keeps the signature as the last one.
    pub(crate) fn verify_and_keep(
        &mut self,
        key: &PublicKey,
        statement: Statement,
        fields: &impl Serialize,
        digest: &[u8; 32],
        signature: &Signature,
    ) -> bool {
        self.checked = *signature;
        self.is_signed_with(key, statement, fields, digest, signature)
    }

    /// Returns whether the holder of a key signed a statement about data with this digest.
    pub(crate) fn is_signed_with(
        &self,
        key: &PublicKey,
        statement: Statement,
        fields: &impl Serialize,
        digest: &[u8; 32],
        signature: &Signature,
    ) -> bool {
        is_valid(key, &signed_bytes(self.cluster, statement, fields, digest), signature)
    }

    /// Returns what others need to check and admit this node, or a known member.
    pub(crate) fn credentials(&self, id: &NodeId) -> Option<(PublicKey, Option<Certificate>)> {
        if *id == self.identity.id() {
            return Some((self.identity.public_key(), self.identity.certificate().copied()));
        }
        self.members.get(id).map(|member| (member.key, member.certificate.as_deref().copied()))
    }

    /// Returns the signature that was checked last.
    pub(crate) fn last_signature(&self) -> &Signature {
        &self.checked
    }

    /// Returns whether this node holds the signature of an accuser of this incarnation.
    pub(crate) fn has_accuser_signature(
        &self,
        id: &NodeId,
        incarnation: Incarnation,
        accuser: ShortId,
    ) -> bool {
        let accused = self.members.get(id).and_then(|member| member.accused.as_deref());
        accused
            .filter(|accused| accused.incarnation == incarnation)
            .is_some_and(|accused| accused.accusers.iter().any(|(known, _)| *known == accuser))
    }

    /// Keeps the signature of an accuser, by the rule by which an accusation keeps its accusers.
    pub(crate) fn add_accuser(
        &mut self,
        id: &NodeId,
        incarnation: Incarnation,
        accuser: ShortId,
        signature: Signature,
    ) {
        let Some(member) = self.members.get_mut(id) else { return };
        let new = || Box::new(AccuserSignatures { incarnation, accusers: Vec::new() });
        let accused = member.accused.get_or_insert_with(new);
        if accused.incarnation < incarnation {
            *accused = new();
        }
        if accused.incarnation == incarnation
            && let Err(index) = accused.accusers.binary_search_by_key(&accuser, |(known, _)| *known)
        {
            accused.accusers.insert(index, (accuser, signature));
            accused.accusers.truncate(MAX_ACCUSERS);
        }
    }

    /// Returns whether this node refutes an accusation that nobody has signed. It refutes one in a while,
    /// since somebody may have told a newcomer that this node is dead.
    pub(crate) fn should_refute_unsigned(&mut self, now: Instant) -> bool {
        let is_recent = |at| now.saturating_duration_since(at) < UNSIGNED_REFUTATION_INTERVAL;
        let refutes = !self.refuted.is_some_and(is_recent);
        if refutes {
            self.refuted = Some(now);
        }
        refutes
    }

    /// Returns whether this node has known a member for a time.
    pub(crate) fn has_known_for(&self, id: &NodeId, now: Instant, time: Duration) -> bool {
        let member = self.members.get(id);
        member.is_some_and(|member| now.saturating_duration_since(member.since) >= time)
    }

    /// Notes the hash of the address from which a member has answered, which is not the one that it claims.
    pub(crate) fn note_address(&mut self, id: &NodeId, address: u64) {
        if let Some(member) = self.members.get_mut(id) {
            member.answers_from = Some(address);
        }
    }

    /// Returns whether a member behind a NAT has answered from the address with this hash.
    pub(crate) fn answers_from(&self, id: &NodeId, address: u64) -> bool {
        self.members.get(id).is_some_and(|member| member.answers_from == Some(address))
    }

    /// Forgets the proof of a member that the table does not hold.
    pub(crate) fn remove(&mut self, id: &NodeId) {
        self.members.remove(id);
    }

    /// Returns the proof that follows the record of a member with these accusers.
    pub(crate) fn proof_bytes(&self, id: &NodeId, accusers: &[ShortId]) -> Vec<u8> {
        let Some(member) = self.members.get(id) else { return Vec::new() };
        let certificate = member.certificate.as_deref();
        let mut bytes = RecordProof::write(&member.signature, &member.key, certificate);
        let known = member.accused.as_deref().map_or(&[][..], |accused| &accused.accusers);
        for accuser in accusers {
            let signed = known.iter().find(|(known, _)| known == accuser);
            bytes.extend(signed.map_or([0; 64], |(_, signature)| *signature));
        }
        bytes
    }

    /// Returns the proof that follows the record of a member that goes without its metadata.
    pub(crate) fn bare_proof_bytes(&self, id: &NodeId, meta: &[u8]) -> Vec<u8> {
        let signature = self.members.get(id).map(|member| &member.signature);
        signature.map_or(Vec::new(), |signature| RecordProof::write_bare(signature, &digest(meta)))
    }

    fn store_proof(
        &mut self,
        now: Instant,
        id: NodeId,
        signature: Signature,
        key: PublicKey,
        certificate: Option<Certificate>,
    ) {
        let certificate = certificate.map(Box::new);
        let proof = match self.members.remove(&id) {
            Some(known) => MemberProof { signature, key, certificate, ..known },
            None => MemberProof {
                signature,
                key,
                certificate,
                since: now,
                answers_from: None,
                accused: None,
            },
        };
        self.members.insert(id, proof);
    }

    /// Returns whether the authority that this node knows, if any, has admitted a member.
    fn certifies(&self, id: &NodeId, certificate: Option<&Certificate>) -> bool {
        let knows_authority = matches!(self.identity.admission(), Admission::Certified(_));
        knows_authority && self.admit(id, certificate).is_ok()
    }

    /// Admits a newcomer, or returns the reason why not.
    pub(crate) fn admit(
        &self,
        id: &NodeId,
        certificate: Option<&Certificate>,
    ) -> Result<(), Refusal> {
        match self.identity.admission() {
            Admission::Anyone => Ok(()),
            Admission::Listed(ids) if ids.contains(id) => Ok(()),
            Admission::Listed(_) => Err(Refusal::NotAdmitted),
            Admission::Certified(authority) => {
                let certificate = certificate.ok_or(Refusal::NotAdmitted)?;
                let message = signed_bytes(self.cluster, Statement::Admission, id, &digest(&[]));
                is_valid(authority, &message, &certificate.0).then_some(()).ok_or(Refusal::Forged)
            }
        }
    }
}

pub(crate) fn digest(data: &[u8]) -> [u8; 32] {
    Sha256::digest(data).into()
}

/// Returns the bytes that a signature covers.
fn signed_bytes(
    cluster: [u8; 16],
    statement: Statement,
    fields: &impl Serialize,
    digest: &[u8; 32],
) -> Vec<u8> {
    let start = [&b"gossip"[..], &[statement as u8], &cluster, digest].concat();
    postcard::serialize_with_flavor(fields, start).expect("fields of the wire can be written")
}
