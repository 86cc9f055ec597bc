//! Topics, and the order of their messages.

use core::fmt::{self, Display};

use serde::{Deserialize, Serialize};

use crate::util::hash::HashKey;

/// A publish/subscribe topic, identified by a 32-bit hash of its name.
///
/// All nodes compute the same hash for a name. If two names collide, their messages are delivered on both topics. Among
/// 100 topics, the probability of a collision is about one in a million.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Topic(#[serde(with = "postcard::fixint::le")] pub(crate) u32);

impl Topic {
    /// The topic of broadcast queries. No name hashes to it.
    pub(crate) const QUERIES: Self = Self(0);

    /// The topic `gossip/lease`. Its queries have limits of their own, so the application cannot starve renewals.
    pub(crate) const LEASES: Self = Self(0x2c07_3e03);

    /// Returns the topic with this name.
    #[must_use]
    pub fn new(name: &str) -> Self {
        Self((HashKey::new(0, 2).hash(name.as_bytes()) as u32).max(1))
    }
}

/// Displays the hash in hexadecimal, as in `9c1e55aa`.
impl Display for Topic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}", self.0)
    }
}

/// The order in which messages from one publisher on one topic are delivered.
///
/// Messages from different publishers, or on different topics, are never ordered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Order {
    /// Messages are delivered as they arrive.
    None,
    /// Messages are delivered in the order in which they were published. A message waits for its predecessors for at
    /// most [`BroadcastConfig::hold`](crate::BroadcastConfig::hold).
    #[default]
    Fifo,
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use super::*;

    #[test]
    fn topic_hash_is_stable() {
        // The wire test vectors use the same value.
        assert_eq!(Topic::new("deploy").to_string(), "401ca319");
        assert_ne!(Topic::new("deploy"), Topic::new("cache"));
        assert_eq!(Topic(0x1a).to_string(), "0000001a");
    }
}
