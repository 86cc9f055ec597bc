//! Keyed hashes: under a key that all nodes of a cluster share, or under a node's secret key.

use core::hash::{BuildHasher, Hasher};

use siphasher::sip::SipHasher13;

use crate::id::ShortId;
use crate::{Incarnation, NodeId};

/// A SipHash-1-3 key.
///
/// Hashes under the *cluster's* key are equal on all its nodes and appear on the wire. Hashes under a
/// *secret* key place ids in hash tables, so that no sender can choose ids that collide.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HashKey(u64, u64);

impl HashKey {
    pub(crate) const fn new(k0: u64, k1: u64) -> Self {
        Self(k0, k1)
    }

    /// Returns the key of the cluster with this name.
    pub(crate) fn of_cluster(name: &str) -> Self {
        Self::of_bytes(name.as_bytes())
    }

    /// Returns the key of the signed cluster with this name. Unsigned nodes treat it as another cluster.
    pub(crate) fn of_signed_cluster(name: &str) -> Self {
        Self::of_bytes(&[name.as_bytes(), b"\0signed"].concat())
    }

    /// Returns the key of the swarm with this name. Signed swarms, unsigned swarms and clusters ignore each other.
    pub(crate) fn of_swarm(name: &str, is_signed: bool) -> Self {
        let kind: &[u8] = if is_signed { b"\0signed swarm" } else { b"\0swarm" };
        Self::of_bytes(&[name.as_bytes(), kind].concat())
    }

    /// Returns both words, the lowest byte first.
    pub(crate) fn to_bytes(self) -> [u8; 16] {
        (u128::from(self.1) << 64 | u128::from(self.0)).to_le_bytes()
    }

    /// Derives a key from these bytes.
    pub(crate) fn of_bytes(bytes: &[u8]) -> Self {
        Self(Self(0, 0).hash(bytes), Self(0, 1).hash(bytes))
    }

    pub(crate) fn hash(self, bytes: &[u8]) -> u64 {
        SipHasher13::new_with_keys(self.0, self.1).hash(bytes)
    }

    /// Returns the [hash](Self::hash) of an id.
    #[cfg_attr(not(target_os = "none"), inline)]
    #[cfg_attr(target_os = "none", inline(never))]
    pub(crate) fn hash_id(self, id: &NodeId) -> u64 {
        self.hasher_after(id).finish()
    }

    /// Returns a hasher that has taken an id. Whole words take half the time of a slice.
    #[inline]
    fn hasher_after(self, id: &NodeId) -> SipHasher13 {
        let mut hasher = SipHasher13::new_with_keys(self.0, self.1);
        for word in id.as_bytes().as_chunks().0 {
            // A hasher takes the bytes of a number as they are in memory.
            hasher.write_u64(u64::from_ne_bytes(*word));
        }
        hasher
    }

    /// Returns the tag that marks the datagrams of this cluster.
    pub(crate) fn tag(self) -> [u8; 4] {
        (self.hash(b"gossip") as u32).to_le_bytes()
    }

    /// Returns the tag and the checksum key of this cluster.
    pub(crate) fn mark(self) -> ClusterMark {
        ClusterMark { tag: self.tag(), key: Self(self.hash(b"check 0"), self.hash(b"check 1")) }
    }

    /// Returns the short id of a node.
    pub(crate) fn short(self, id: &NodeId) -> ShortId {
        ShortId(self.hash_id(id) as u32)
    }

    /// Returns the tag by which a ping names its target: one generation of one node.
    pub(crate) fn target_tag(self, id: &NodeId, incarnation: Incarnation) -> u32 {
        let (epoch, nonce) = incarnation.generation();
        let mut hasher = self.hasher_after(id);
        hasher.write_u64(epoch.get().to_le());
        hasher.write_u32(nonce.to_le());
        hasher.finish() as u32
    }
}

/// The tag that identifies a cluster's datagrams and frames, and the key of their checksum.
///
/// The checksum detects corruption, and changes by a sender that does not know the cluster name. In plaintext, it takes
/// the place of the authentication tag.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClusterMark {
    pub(crate) tag: [u8; 4],
    pub(crate) key: HashKey,
}

impl ClusterMark {
    /// Returns the checksum of these bytes.
    pub(crate) fn check(self, bytes: &[u8]) -> [u8; 4] {
        (self.key.hash(bytes) as u32).to_le_bytes()
    }
}

impl BuildHasher for HashKey {
    type Hasher = FoldedHasher;

    fn build_hasher(&self) -> FoldedHasher {
        FoldedHasher { state: self.0, factor: self.1 | 1 }
    }
}

/// A hasher for hash tables: one folded multiplication per word. With a secret key this prevents
/// chosen collisions by anyone who cannot observe bucket positions.
pub(crate) struct FoldedHasher {
    state: u64,
    factor: u64,
}

impl Hasher for FoldedHasher {
    #[cfg_attr(not(target_os = "none"), inline)]
    #[cfg_attr(target_os = "none", inline(never))]
    fn write_u64(&mut self, word: u64) {
        let product = u128::from(self.state ^ word) * u128::from(self.factor);
        self.state = product as u64 ^ (product >> 64) as u64;
    }

    fn write_u32(&mut self, word: u32) {
        self.write_u64(word.into());
    }

    fn write_usize(&mut self, word: usize) {
        self.write_u64(word as u64);
    }

    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        let (words, rest) = bytes.as_chunks();
        words.iter().for_each(|word| self.write_u64(u64::from_le_bytes(*word)));
        if !rest.is_empty() {
            self.write_u64(rest.iter().rfold(0, |word, byte| word << 8 | u64::from(*byte)));
        }
    }

    fn finish(&self) -> u64 {
        self.state
    }
}
