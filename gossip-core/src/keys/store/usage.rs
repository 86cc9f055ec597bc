//! The room that keys take in the store, and its limits.

use core::ops::{Add, AddAssign, Sub, SubAssign};

use crate::{Config, KeysConfig};

/// A limit that a replicated key can exceed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Limit {
    Keys,
    Bytes,
    OwnerKeys,
    OwnerBytes,
    /// The size of one record on the wire.
    Record,
}

impl Limit {
    pub(crate) fn setting(self, config: &Config) -> &'static str {
        match self {
            Self::Keys => "keys.max",
            Self::Bytes => "keys.max_bytes",
            Self::OwnerKeys => "keys.max_per_member",
            Self::OwnerBytes => "keys.max_bytes_per_member",
            Self::Record if config.requests.enabled => "requests.max_frame",
            Self::Record => "datagram_budget",
        }
    }
}

/// A number of keys, and the bytes of them and their values. Removed keys take nothing.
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

/// The limits of one writing application, and the wider ones for what other members have accepted. A write that one
/// member accepted must find space on all, even if they receive other writes meanwhile.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// Limit of all keys.
    pub(super) store: Usage,
    /// Limit of the keys that one member owns, and of the shared keys that it created.
    pub(super) owner: Usage,
}

impl Limits {
    /// Returns the limits of the writes of this node.
    pub(super) fn own(config: &KeysConfig) -> Self {
        let store = Usage { keys: config.max as usize, bytes: config.max_bytes };
        let (keys, bytes) = (config.max_per_member as usize, config.max_bytes_per_member);
        Self { store, owner: Usage { keys, bytes } }
    }

    /// Returns the limits of the writes of others: an eighth more of all, since several members may take the last
    /// place concurrently, and twice the keys of an owner, since its removals may come after its new keys.
    pub(super) fn of_others(self) -> Self {
        let Self { store, owner } = self;
        let eighth = Usage { keys: store.keys / 8, bytes: store.bytes / 8 };
        Self { store: store + eighth, owner: owner + owner }
    }
}
