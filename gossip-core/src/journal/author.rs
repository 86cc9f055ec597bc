//! The process that published a message, in a cluster or a swarm.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::NodeId;
use crate::signed::{Certificate, Proofs, PublicKey, Refusal};

/// One generation of a member. It can outlive the member's record, so it holds everything needed to verify signatures.
///
/// `C` is a box in the journal and a borrowed slice on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Author<C = Box<[u8]>> {
    pub(crate) id: NodeId,
    /// The epoch of a node. Zero in a swarm.
    pub(crate) epoch: u64,
    /// A random number that the process picks at startup.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) nonce: u32,
    /// The public key, followed by the certificate if there is one. Empty in unsigned mode.
    pub(crate) credentials: C,
}

/// An epoch and a nonce, which order the generations of a node.
pub(crate) type Generation = (u64, u32);

/// An author on the wire.
pub(crate) type AuthorRef<'a> = Author<&'a [u8]>;

impl Author {
    pub(crate) fn new(id: NodeId, epoch: u64, nonce: u32, proofs: Option<&Proofs>) -> Self {
        let credentials = match proofs.and_then(|proofs| proofs.credentials(&id)) {
            Some((key, Some(certificate))) => [&key.0[..], &certificate.0].concat(),
            Some((key, None)) => key.0.to_vec(),
            None => Vec::new(),
        };
        Self { id, epoch, nonce, credentials: credentials.into() }
    }

    pub(crate) fn to_ref(&self) -> AuthorRef<'_> {
        let Self { id, epoch, nonce, ref credentials } = *self;
        Author { id, epoch, nonce, credentials }
    }

    pub(super) fn is_signed(&self) -> bool {
        !self.credentials.is_empty()
    }

    pub(crate) fn generation(&self) -> Generation {
        (self.epoch, self.nonce)
    }
}

impl AuthorRef<'_> {
    /// The valid lengths of credentials: none, a public key, or a public key and a certificate.
    pub(crate) const CREDENTIAL_LENGTHS: [usize; 3] = [0, 32, 32 + 64];

    pub(crate) fn into_owned(self) -> Author {
        let Self { id, epoch, nonce, credentials } = self;
        Author { id, epoch, nonce, credentials: credentials.into() }
    }

    pub(crate) fn key(self) -> Option<PublicKey> {
        self.credentials.first_chunk().copied().map(PublicKey)
    }

    /// Checks that the credentials belong to the id, and that this member admits it.
    pub(crate) fn admit(self, proofs: Option<&Proofs>) -> Result<(), Refusal> {
        // A signed member requires the id's own key, and an unsigned member requires that there is none.
        if self.key().map(|key| key.id()) != proofs.map(|_| self.id) {
            return Err(Refusal::Forged);
        }
        let certificate = self.credentials.last_chunk().copied().map(Certificate);
        proofs.map_or(Ok(()), |proofs| proofs.admit(&self.id, certificate.as_ref()))
    }
}
