//! Topics, and the order of their messages.

use alloc::vec::Vec;
use core::fmt::{self, Display};

use serde::{Deserialize, Serialize};

use crate::util::hash::HashKey;

/// A publish/subscribe topic, identified by a 64-bit hash of its name.
///
/// All nodes compute the same hash for a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Topic {
    /// The *short hash*: the low half, which every copy and query carries. Predecessors refer to it, because members
    /// of 0.1.4 know no other half, and would otherwise overlook losses.
    pub(crate) short: u32,
    /// The *check*: the high half, or zero if it is unknown. Continuations omit it, and so do members of 0.1.4.
    pub(crate) check: u32,
}

impl Topic {
    /// The topic of broadcast queries. No name hashes to it.
    pub(crate) const QUERIES: Self = Self::from_short(0);

    /// The topic `gossip/lease`. Its queries have limits of their own, so the application cannot starve renewals.
    pub(crate) const LEASES: Self = Self { short: 0x2c07_3e03, check: 0xd90b_7518 };

    /// Returns the topic with this name.
    #[must_use]
    pub fn new(name: &str) -> Self {
        let hash = HashKey::new(0, 2).hash(name.as_bytes());
        Self { short: (hash as u32).max(1), check: ((hash >> 32) as u32).max(1) }
    }

    /// Returns a topic without a check.
    pub(crate) const fn from_short(short: u32) -> Self {
        Self { short, check: 0 }
    }

    /// Returns whether both may be the same topic. An unknown check matches any other.
    pub(crate) fn matches(self, other: Self) -> bool {
        self.short == other.short
            && (self.check == other.check || self.check == 0 || other.check == 0)
    }
}

/// Displays the low 32 bits of the hash in hexadecimal, as in `9c1e55aa`.
impl Display for Topic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}", self.short)
    }
}

/// The topics that the application reads, sorted.
#[derive(Clone, Debug, Default)]
pub(crate) struct TopicSet(Vec<Topic>);

impl TopicSet {
    pub(crate) fn insert(&mut self, topic: Topic) {
        if let Err(index) = self.0.binary_search(&topic) {
            self.0.insert(index, topic);
        }
    }

    /// Removes a topic, and returns whether it was present.
    pub(crate) fn remove(&mut self, topic: Topic) -> bool {
        self.0.binary_search(&topic).map(|index| self.0.remove(index)).is_ok()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Topic> {
        self.0.iter().copied()
    }

    /// Returns the topics with a short hash.
    pub(crate) fn with_short(&self, short: u32) -> &[Topic] {
        let rest = &self.0[self.0.partition_point(|topic| topic.short < short)..];
        &rest[..rest.iter().take_while(|topic| topic.short == short).count()]
    }

    /// Returns the topics that [match](Topic::matches) a received one.
    pub(crate) fn matching(&self, topic: Topic) -> impl Iterator<Item = Topic> {
        self.with_short(topic.short).iter().copied().filter(move |own| own.matches(topic))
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
        assert_eq!(Topic::from_short(0x1a).to_string(), "0000001a");
    }

    #[test]
    fn check_separates_topics_with_the_same_short_hash() {
        let [one, other] = ["tenant-15336", "tenant-32048"].map(Topic::new);
        assert_eq!(one.short, other.short);
        assert!(!one.matches(other));
        assert!(one.matches(Topic::from_short(other.short)));
        assert!(!one.matches(Topic::from_short(other.short + 1)));
    }
}
