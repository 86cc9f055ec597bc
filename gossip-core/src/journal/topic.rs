//! Topics, and the order of their messages.

use core::fmt::{self, Display};

use serde::{Deserialize, Serialize};

use crate::util::hash::HashKey;

/// A topic: the name of a stream of messages to all members, as a hash of four bytes.
///
/// All nodes compute the same hash of a name. Two names can share one: among 100 topics with a
/// probability of one in a million. Their messages then arrive on both.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Topic(#[serde(with = "postcard::fixint::le")] pub(crate) u32);

impl Topic {
    /// The topic of questions to all members. No name has it.
    pub(crate) const QUERIES: Self = Self(0);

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

/// The order in which a node reports the messages of one origin on one topic.
///
/// No order holds between messages of different origins, or on different topics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Order {
    /// As they arrive.
    None,
    /// As they were published. A message waits for those before it, for at most
    /// [`BroadcastConfig::hold`](crate::BroadcastConfig::hold).
    #[default]
    Fifo,
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use super::*;

    #[test]
    fn topic_is_same_on_all_nodes() {
        // As in the vectors of the wire.
        assert_eq!(Topic::new("deploy").to_string(), "401ca319");
        assert_ne!(Topic::new("deploy"), Topic::new("cache"));
        assert_eq!(Topic(0x1a).to_string(), "0000001a");
    }
}
