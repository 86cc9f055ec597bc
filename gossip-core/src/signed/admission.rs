//! The members that a signed node admits.

use alloc::vec::Vec;

use sha2::{Digest, Sha256};

use crate::NodeId;

/// The members that a signed node admits. All nodes of a cluster should have the same rule.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Admission {
    /// Everybody with a key: each node makes its own.
    #[default]
    Anyone,
    /// The nodes with these ids.
    Listed(Vec<NodeId>),
    /// The nodes that carry a [`Certificate`] of the authority with this key.
    Certified(PublicKey),
}

/// The public key of an [`Identity`](crate::Identity), which is no secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct PublicKey(pub [u8; 32]);

impl PublicKey {
    /// Returns the id of the node with this key: the first half of a SHA-256.
    #[must_use]
    pub fn id(&self) -> NodeId {
        let hash = Sha256::new().chain_update(b"gossip id").chain_update(self.0).finalize();
        let mut id = [0; 16];
        id.copy_from_slice(&hash[..16]);
        NodeId(id)
    }
}

/// The signature of an authority, which admits one node to one cluster. It is no secret, and never expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Certificate(pub [u8; 64]);
