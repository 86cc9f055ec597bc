//! The secret key of a node.

use core::fmt::{self, Debug};

use ed25519_dalek::{Signature as Ed25519, Signer, SigningKey, VerifyingKey};
use zeroize::Zeroize;

use super::{Admission, Certificate, PublicKey, Signature, Statement, digest, signed_bytes};
use crate::NodeId;
use crate::util::hash::HashKey;

/// The secret key of a signed node, from which its id follows.
///
/// [`Local::signed`](crate::Local::signed) takes it. Two identities with one id are equal, [`Debug`] shows
/// the id alone, and the memory is overwritten when an identity is dropped.
#[derive(Clone)]
pub struct Identity {
    key: SigningKey,
    id: NodeId,
    certificate: Option<Certificate>,
    admission: Admission,
}

impl Identity {
    /// Creates the identity of 32 secret bytes. They must be random and, like the id, survive restarts.
    #[must_use]
    pub fn new(mut secret: [u8; 32]) -> Self {
        let key = SigningKey::from_bytes(&secret);
        secret.zeroize();
        let id = PublicKey(key.verifying_key().to_bytes()).id();
        Self { key, id, certificate: None, admission: Admission::Anyone }
    }

    /// Returns the id of the node.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// Returns the public key.
    #[must_use]
    pub fn public_key(&self) -> PublicKey {
        PublicKey(self.key.verifying_key().to_bytes())
    }

    /// Restricts the members that the node admits.
    #[must_use]
    pub fn admit(self, admission: Admission) -> Self {
        Self { admission, ..self }
    }

    /// Adds the certificate with which an authority admits the node.
    #[must_use]
    pub fn certified(self, certificate: Certificate) -> Self {
        Self { certificate: Some(certificate), ..self }
    }

    /// Admits a node to the cluster with this name, as its authority. See [`Admission::Certified`].
    #[must_use]
    pub fn certify(&self, cluster: &str, id: NodeId) -> Certificate {
        let cluster = HashKey::of_signed_cluster(cluster).to_bytes();
        Certificate(self.sign(&signed_bytes(cluster, Statement::Admission, &id, &digest(&[]))))
    }

    pub(super) fn certificate(&self) -> Option<&Certificate> {
        self.certificate.as_ref()
    }

    pub(super) fn admission(&self) -> &Admission {
        &self.admission
    }

    pub(super) fn sign(&self, message: &[u8]) -> Signature {
        self.key.sign(message).to_bytes()
    }
}

impl PartialEq for Identity {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id
    }
}

impl Eq for Identity {}

impl Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Identity({})", self.id)
    }
}

/// Returns whether a signature is valid, by the strict rules: nobody can change one that is.
pub(crate) fn is_valid(key: &PublicKey, message: &[u8], signature: &Signature) -> bool {
    let signature = Ed25519::from_bytes(signature);
    VerifyingKey::from_bytes(&key.0).is_ok_and(|key| key.verify_strict(message, &signature).is_ok())
}
