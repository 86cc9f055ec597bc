//! Who published a message. Each copy says so, because no member has a table to look it up in.

use serde::{Serialize, Serializer};
use sha2::{Digest, Sha256};

use alloc::boxed::Box;

use super::subtree::Name;
use crate::NodeId;
use crate::broadcast::message::Copy;
use crate::id::ShortId;
use crate::proof::{Certificate, Proofs, PublicKey, Refusal, Signature, Statement};
use crate::wire::{Bytes, Reader};

/// One life of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Author {
    pub(super) id: NodeId,
    pub(super) life: u32,
    /// In a signed swarm its public key, and its certificate if it has one.
    credentials: Box<[u8]>,
}

/// An author as a copy names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Byline<'a> {
    pub(crate) id: NodeId,
    pub(crate) life: u32,
    pub(crate) credentials: &'a [u8],
}

impl Author {
    pub(super) fn own(id: NodeId, life: u32, proofs: Option<&Proofs>) -> Self {
        let Some((key, certificate)) = proofs.map(Proofs::credentials) else {
            return Self { id, life, credentials: Box::default() };
        };
        let certificate = certificate.into_iter().flat_map(|certificate| certificate.0);
        Self { id: key.id(), life, credentials: key.0.into_iter().chain(certificate).collect() }
    }

    /// Returns the author of a copy, if that is who it says, and is admitted.
    pub(super) fn admit(
        byline: Byline<'_>,
        name: Name,
        proofs: Option<&Proofs>,
    ) -> Result<Self, Refusal> {
        let Byline { id, life, credentials } = byline;
        let author = Self { id, life, credentials: credentials.into() };
        if author.name() != name || byline.key().map(|key| key.id()) != proofs.map(|_| id) {
            return Err(Refusal::Forged);
        }
        let certificate = credentials.last_chunk().copied().map(Certificate);
        proofs.map_or(Ok(()), |proofs| proofs.admit(&id, certificate.as_ref()))?;
        Ok(author)
    }

    /// Returns the name: a hash that nobody can steer, so no other author takes over its sequence numbers.
    pub(super) fn name(&self) -> Name {
        let hash = Sha256::new_with_prefix(b"gossip name").chain_update(self.id.0);
        let hash = hash.chain_update(self.life.to_le_bytes()).chain_update(&self.credentials);
        let [a, b, c, d, e, f, g, h, ..]: [u8; 32] = hash.finalize().into();
        Name { short: ShortId::from_bytes([a, b, c, d]), life: u32::from_le_bytes([e, f, g, h]) }
    }

    pub(super) fn byline(&self) -> Byline<'_> {
        Byline { id: self.id, life: self.life, credentials: &self.credentials }
    }

    /// Returns the bytes that the byline and the signature take in a copy.
    pub(super) fn overhead(&self) -> usize {
        let signature = if self.credentials.is_empty() { 0 } else { size_of::<Signature>() };
        16 + 4 + 1 + self.credentials.len() + signature
    }
}

impl<'a> Byline<'a> {
    pub(super) fn take(reader: &mut Reader<'a>) -> Option<Self> {
        let (id, life) = (NodeId(reader.array()?), reader.fixed32()?);
        let len = reader.byte().filter(|len| [0, 32, 32 + 64].contains(len))?;
        Some(Self { id, life, credentials: reader.slice(len.into())? })
    }

    fn key(self) -> Option<PublicKey> {
        self.credentials.first_chunk().copied().map(PublicKey)
    }

    pub(super) fn has_signed(
        self,
        proofs: &Proofs,
        copy: &Copy<'_>,
        signature: Option<&Signature>,
    ) -> bool {
        self.key().zip(signature).is_some_and(|(key, signature)| {
            proofs.is_signed_with(
                &key,
                Statement::SwarmCopy,
                &signed(copy),
                copy.payload,
                signature,
            )
        })
    }
}

impl Serialize for Byline<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (self.id, self.life.to_le_bytes(), Bytes(self.credentials)).serialize(serializer)
    }
}

pub(super) fn sign(proofs: &Proofs, copy: &Copy<'_>) -> Box<Signature> {
    Box::new(proofs.sign(Statement::SwarmCopy, &signed(copy), copy.payload))
}

/// Returns the fields that the origin signs with the payload.
fn signed(copy: &Copy<'_>) -> impl Serialize {
    (copy.origin.short, copy.signed(), copy.surplus)
}
