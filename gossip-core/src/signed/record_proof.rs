//! The bytes of a proof, which follow the record of a member.

use alloc::vec::Vec;

use super::{Certificate, PublicKey, Signature};
use crate::wire::Reader;

/// The forms of a proof: with the public key, with a certificate as well, or with the digest of the
/// metadata that the record lacks. Only the subject can check the last one.
const KEY: u8 = 0;
const CERTIFIED: u8 = 1;
const BARE: u8 = 2;

/// The proof of a record: the signature of its subject, and those of the accusers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RecordProof<'a> {
    pub(crate) signature: Signature,
    form: u8,
    key_or_digest: [u8; 32],
    certificate: Option<Certificate>,
    /// One signature for each accuser, in the order of the accusation.
    pub(crate) accusers: &'a [Signature],
}

impl<'a> RecordProof<'a> {
    /// Reads the bytes after a record; `None` if they hold no proof.
    pub(crate) fn read(rest: &'a [u8]) -> Option<Self> {
        let mut reader = Reader(rest);
        let signature = reader.array()?;
        let form = reader.byte().filter(|form| *form <= BARE)?;
        let key_or_digest = reader.array()?;
        let certificate = if form == CERTIFIED { Some(Certificate(reader.array()?)) } else { None };
        let accusers = reader.0.as_chunks().0;
        Some(Self { signature, form, key_or_digest, certificate, accusers })
    }

    pub(super) fn write(
        signature: &Signature,
        key: &PublicKey,
        certificate: Option<&Certificate>,
    ) -> Vec<u8> {
        let form = if certificate.is_some() { CERTIFIED } else { KEY };
        let certificate = certificate.map_or(&[][..], |certificate| &certificate.0);
        [&signature[..], &[form], &key.0, certificate].concat()
    }

    pub(super) fn write_bare(signature: &Signature, digest: &[u8; 32]) -> Vec<u8> {
        [&signature[..], &[BARE], digest].concat()
    }

    pub(super) fn key(&self) -> Option<PublicKey> {
        (self.form != BARE).then_some(PublicKey(self.key_or_digest))
    }

    pub(super) fn digest(&self) -> Option<[u8; 32]> {
        (self.form == BARE).then_some(self.key_or_digest)
    }

    pub(crate) fn certificate(&self) -> Option<Certificate> {
        self.certificate
    }
}
