//! Quota accounting.

use core::ops::{Add, AddAssign, Sub, SubAssign};

use super::reserved::{SYSTEM_PREFIX, is_reserved};
use crate::KeysConfig;

/// A limit that a replicated key can exceed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Limit {
    Keys,
    Bytes,
    OwnerKeys,
    OwnerBytes,
    /// The size of one record.
    Frame,
    /// The size of one key, for a node without streams.
    Datagram,
}

impl Limit {
    pub(crate) fn setting(self) -> &'static str {
        match self {
            Self::Keys => "keys.max",
            Self::Bytes => "keys.max_bytes",
            Self::OwnerKeys => "keys.max_per_member",
            Self::OwnerBytes => "keys.max_bytes_per_member",
            Self::Frame => "requests.max_frame",
            Self::Datagram => "datagram_budget",
        }
    }
}

/// A number of keys, and their total size including values. Tombstones do not count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Usage {
    pub(crate) keys: usize,
    pub(crate) bytes: usize,
}

impl Usage {
    pub(super) fn fits(self, limit: Self) -> bool {
        self.keys <= limit.keys && self.bytes <= limit.bytes
    }
}

impl Add for Usage {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { keys: self.keys + other.keys, bytes: self.bytes + other.bytes }
    }
}

impl Sub for Usage {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self { keys: self.keys - other.keys, bytes: self.bytes - other.bytes }
    }
}

impl AddAssign for Usage {
    fn add_assign(&mut self, other: Self) {
        *self = *self + other;
    }
}

impl SubAssign for Usage {
    fn sub_assign(&mut self, other: Self) {
        *self = *self - other;
    }
}

/// A set of keys to which the store's limits apply separately, so that data cannot crowd out leases or keyrings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pool {
    /// The shared keys, and the application's node-owned keys.
    Data,
    /// The node-owned keys that are reserved, or have the prefix `gossip/`.
    System,
}

impl Pool {
    pub(super) fn of(is_shared: bool, key: &[u8]) -> Self {
        let is_system = !is_shared && (is_reserved(key) || key.starts_with(SYSTEM_PREFIX));
        if is_system { Self::System } else { Self::Data }
    }
}

/// The usage of each [`Pool`], by its discriminant.
pub(super) type Pools = [Usage; 2];

/// The limits of a store.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// The limit for all keys of one [`Pool`] together.
    pub(super) store: Usage,
    /// The quota for the keys that one member owns.
    pub(super) owner: Usage,
}

impl Limits {
    /// Returns the limits for local writes.
    pub(super) fn own(config: &KeysConfig) -> Self {
        Self {
            store: Usage { keys: config.max as usize, bytes: config.max_bytes },
            owner: Usage {
                keys: config.max_per_member as usize,
                bytes: config.max_bytes_per_member,
            },
        }
    }

    /// Returns the limits for replicated records, so that a write that succeeds locally fits on every node.
    ///
    /// The store gets 12.5% headroom, because several members can fill it concurrently. An owner gets twice its quota,
    /// because its deletions can arrive after its new keys.
    pub(super) fn with_headroom(self) -> Self {
        let Self { store, owner } = self;
        let eighth = Usage { keys: store.keys / 8, bytes: store.bytes / 8 };
        Self { store: store + eighth, owner: owner + owner }
    }
}
