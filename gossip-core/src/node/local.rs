//! The identity and initial state of a node.

use alloc::string::String;
use alloc::vec::Vec;

use crate::signed::Identity;
use crate::util::hash::HashKey;
use crate::{Address, Epoch, Instant, KeyRing, MAX_ADDRESS, NodeId, Tags};

/// The identity and initial state of a node, passed to [`Node::new`](crate::Node::new).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Local<A> {
    /// The node's id. Keep it across restarts to remain the same member.
    pub id: NodeId,
    /// The node's generation number, which must increase with every restart.
    pub epoch: Epoch,
    /// The advertised address, at which other members reach this node.
    pub address: A,
    /// The cluster name.
    ///
    /// Nodes with different cluster names ignore each other. Choose a unique name, because two clusters with the same
    /// name merge as soon as any of their nodes meet.
    pub cluster: String,
    /// Application-defined metadata, visible to all members.
    ///
    /// The limit is [`MAX_META`](crate::MAX_META) bytes, or less if
    /// [`Config::datagram_budget`](crate::Config::datagram_budget) is small.
    pub meta: Vec<u8>,
    /// The cluster's encryption keys. If the keyring is empty, traffic is plaintext and only the cluster name
    /// authenticates it.
    pub key_ring: KeyRing,
    /// The signing key, in signed mode.
    pub(super) identity: Option<Identity>,
}

impl<A> Local<A> {
    /// Creates a description with an empty cluster name, no metadata and no encryption keys.
    pub fn new(id: NodeId, epoch: Epoch, address: A) -> Self {
        let cluster = String::new();
        let meta = Vec::new();
        let key_ring = KeyRing::default();
        Self { id, epoch, address, cluster, meta, key_ring, identity: None }
    }

    /// Enables signed mode, in which the node signs its own records and rejects unsigned records from other nodes.
    ///
    /// This replaces the id with the id of `identity`. Signed and unsigned nodes treat each other as different
    /// clusters, so enable it on all nodes or on none.
    #[cfg(feature = "signed")]
    #[must_use]
    pub fn signed(self, identity: Identity) -> Self {
        Self { id: identity.id(), identity: Some(identity), ..self }
    }

    /// Sets the cluster name.
    #[must_use]
    pub fn cluster(self, name: impl Into<String>) -> Self {
        Self { cluster: name.into(), ..self }
    }

    /// Sets the keyring, which the node uses to encrypt and authenticate its traffic.
    #[must_use]
    #[doc(alias = "encryption")]
    pub fn key_ring(self, keys: impl Into<KeyRing>) -> Self {
        Self { key_ring: keys.into(), ..self }
    }

    /// Sets the metadata, replacing any tags.
    #[must_use]
    pub fn meta(self, meta: impl Into<Vec<u8>>) -> Self {
        Self { meta: meta.into(), ..self }
    }

    /// Sets the metadata to the given [`Tags`], as in `local.tags([("zone", "a")])`.
    #[must_use]
    pub fn tags<K: Into<String>, V: Into<String>>(
        self,
        tags: impl IntoIterator<Item = (K, V)>,
    ) -> Self {
        self.meta(Tags::from_iter(tags).to_meta())
    }

    /// Returns bytes that distinguish this process from any other with the same entropy.
    pub(super) fn process_name(&self, cluster: HashKey, start: Instant) -> Vec<u8>
    where
        A: Address,
    {
        let mut name = [cluster.to_bytes(), self.id.0].concat();
        name.extend(start.as_micros().to_le_bytes());
        name.extend(self.epoch.get().to_le_bytes());
        let mut address = [0; MAX_ADDRESS];
        name.extend_from_slice(postcard::to_slice(&self.address, &mut address).unwrap_or(&mut []));
        name
    }
}
