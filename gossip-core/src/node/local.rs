//! The description of a node at its start.

use alloc::string::String;
use alloc::vec::Vec;

use crate::signed::Identity;
use crate::util::hash::HashKey;
use crate::{Address, Epoch, Instant, KeyRing, MAX_ADDRESS, NodeId, Tags};

/// Description of a node at its start.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Local<A> {
    /// The node's id, which survives restarts.
    pub id: NodeId,
    /// The node's present life: larger after each restart.
    pub epoch: Epoch,
    /// The address at which others reach the node.
    pub address: A,
    /// The name of the cluster. Nodes of different clusters ignore each other.
    pub cluster: String,
    /// Bytes that all members see with this one: at most [`MAX_META`](crate::MAX_META), fewer with a small
    /// [`Config::datagram_budget`](crate::Config::datagram_budget).
    pub meta: Vec<u8>,
    /// The secret keys of the cluster. Without any, nothing authenticates datagrams but the name of the
    /// cluster.
    pub key_ring: KeyRing,
    /// The key with which the node signs, if it does.
    pub(super) identity: Option<Identity>,
}

impl<A> Local<A> {
    /// Describes a node of the cluster with the empty name, without metadata.
    pub fn new(id: NodeId, epoch: Epoch, address: A) -> Self {
        let (cluster, meta, key_ring) = (String::new(), Vec::new(), KeyRing::default());
        Self { id, epoch, address, cluster, meta, key_ring, identity: None }
    }

    /// Makes the node sign what it claims, and refuse what others have not signed. The id becomes that of
    /// the identity. All nodes of a cluster sign, or none: to each other they are of different clusters.
    #[cfg(feature = "signed")]
    #[must_use]
    pub fn signed(self, identity: Identity) -> Self {
        Self { id: identity.id(), identity: Some(identity), ..self }
    }

    /// Sets the name of the cluster.
    #[must_use]
    pub fn cluster(self, name: impl Into<String>) -> Self {
        Self { cluster: name.into(), ..self }
    }

    /// Sets the secret keys, which seal all that the node sends.
    #[must_use]
    pub fn key_ring(self, keys: impl Into<KeyRing>) -> Self {
        Self { key_ring: keys.into(), ..self }
    }

    /// Sets the metadata.
    #[must_use]
    pub fn meta(self, meta: impl Into<Vec<u8>>) -> Self {
        Self { meta: meta.into(), ..self }
    }

    /// Sets [`Tags`] in the place of metadata: `local.tags([("zone", "a")])`.
    #[must_use]
    pub fn tags<K: Into<String>, V: Into<String>>(
        self,
        tags: impl IntoIterator<Item = (K, V)>,
    ) -> Self {
        self.meta(Tags::from_iter(tags).to_meta())
    }

    /// Returns bytes that distinguish this process from all others with its entropy.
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
