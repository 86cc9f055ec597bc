//! The author of a message. Each copy includes it, because no member has a table in which to look it up.

use alloc::boxed::Box;

use serde::Serialize;
use sha2::{Digest, Sha256};

use super::subtree::Name;
use crate::NodeId;
use crate::id::ShortId;
use crate::journal::author::{Author, AuthorRef};
use crate::journal::message::MessageCopy;
use crate::signed::{Proofs, Signature, Statement};
use crate::wire::{Bytes, Reader};

/// Returns an author's name. It is a cryptographic hash, so that no other author can take over its sequence numbers.
pub(super) fn name(author: AuthorRef<'_>) -> Name {
    let hash = Sha256::new_with_prefix(b"gossip name").chain_update(author.id.0);
    let hash = hash.chain_update(author.nonce.to_le_bytes()).chain_update(author.credentials);
    let [a, b, c, d, e, f, g, h, ..]: [u8; 32] = hash.finalize().into();
    Name {
        short: ShortId::from_bytes([a, b, c, d]),
        generation_tag: u32::from_le_bytes([e, f, g, h]),
    }
}

/// Returns the bytes that the author and the signature take in a copy.
pub(super) fn overhead(author: &Author) -> usize {
    let signature = if author.credentials.is_empty() { 0 } else { size_of::<Signature>() };
    // The id, the generation, and the length of the credentials.
    16 + 4 + 1 + author.credentials.len() + signature
}

/// Reads the author of a copy.
pub(super) fn read<'a>(reader: &mut Reader<'a>) -> Option<AuthorRef<'a>> {
    let id = NodeId(reader.array()?);
    let nonce = reader.fixed32()?;
    let len =
        reader.byte().map(usize::from).filter(|len| AuthorRef::CREDENTIAL_LENGTHS.contains(len))?;
    Some(Author { id, epoch: 0, nonce, credentials: reader.slice(len)? })
}

/// Returns the author of a copy in its wire format.
pub(super) fn to_wire(author: AuthorRef<'_>) -> impl Serialize {
    (author.id, author.nonce.to_le_bytes(), Bytes(author.credentials))
}

/// Returns whether an author has signed a copy whose payload has this digest.
pub(super) fn has_signed(
    author: AuthorRef<'_>,
    proofs: &Proofs,
    copy: &MessageCopy<'_>,
    digest: &[u8; 32],
    signature: &Signature,
) -> bool {
    let Some(key) = author.key() else { return false };
    proofs.is_signed_with(&key, Statement::SwarmCopy, &signed_fields(copy), digest, signature)
}

pub(super) fn sign(proofs: &Proofs, copy: &MessageCopy<'_>) -> Box<Signature> {
    Box::new(proofs.sign(Statement::SwarmCopy, &signed_fields(copy), copy.payload))
}

/// Returns the fields that the origin signs with the payload.
fn signed_fields(copy: &MessageCopy<'_>) -> impl Serialize {
    // Members of 0.1.4 drop a topic's check, so a signature over it would make honest relays look forged.
    let copy = copy.without_check();
    (copy.origin.short, copy.signed(), copy.trailer())
}
