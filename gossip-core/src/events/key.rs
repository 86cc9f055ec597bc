//! Key-value store events.

use alloc::boxed::Box;
use core::fmt::{self, Display};

use crate::NodeId;

/// A change in the key-value store.
///
/// Events do not carry values. Read the current value with [`Node::keys`](crate::Node::keys).
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub enum KeyEvent {
    /// A key was created, or its value changed.
    Changed {
        /// The owner, or `None` for a shared key.
        owner: Option<NodeId>,
        /// The key.
        key: Box<[u8]>,
    },
    /// A key was removed, or its TTL expired.
    Removed {
        /// The owner, or `None` for a shared key.
        owner: Option<NodeId>,
        /// The key.
        key: Box<[u8]>,
    },
    /// All keys owned by a member were dropped because it restarted, left or was forgotten.
    Voided {
        /// The member that owned the keys.
        owner: NodeId,
    },
    /// The store is full, so this node is rejecting new keys from its peers. It fetches them once it has capacity, and
    /// does not repeat the event until then.
    StoreFull,
    /// The timestamps of shared keys are far ahead of the wall clock, because a member wrote while its clock was wrong.
    ///
    /// Members now order writes by the time elapsed since that write, as precisely as their latency allows. Until the
    /// wall clock catches up, which takes twice the lead, a write made before a node has joined may lose to an earlier
    /// write.
    StampsAhead {
        /// The lead in milliseconds. It shrinks by half a second per second.
        ahead: u64,
    },
    /// This node left before a peer confirmed that it had all shared keys, so some writes may be lost.
    NotHandedOver,
    /// This node lacks keys that peers have, because they exceed one of its limits. Raise the setting on this node, or
    /// remove keys.
    ///
    /// Until it has the keys, the node is not [caught up](crate::Keys::is_caught_up) and passes no barrier. Meanwhile
    /// it reports each per-member limit once per owner, and each other limit once, up to 16 events in total.
    ///
    /// Beyond twice `keys.max_per_member`, all nodes keep the same subset of the owner's keys. This can evict keys that
    /// the node already had, each with a [`Removed`](Self::Removed) event.
    #[non_exhaustive]
    Refused {
        /// The owner of the first refused key, or `None` for a shared key.
        owner: Option<NodeId>,
        /// The name of the setting, such as `keys.max_per_member` or `requests.max_frame`.
        setting: &'static str,
    },
}

/// Writes one line, such as `key service/web of 2f02fd80 changed`.
impl Display for KeyEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (owner, key, change) = match self {
            Self::Changed { owner, key } => (owner, key, "changed"),
            Self::Removed { owner, key } => (owner, key, "was removed"),
            Self::Voided { owner } => return write!(f, "dropped all keys owned by {owner:.8}"),
            Self::StoreFull => {
                return f.write_str("the key-value store is full (`keys.max` or `keys.max_bytes`)");
            }
            Self::StampsAhead { ahead } => {
                let seconds = ahead / 1_000;
                return write!(f, "shared key timestamps are {seconds} s ahead of the wall clock");
            }
            Self::NotHandedOver => {
                return f.write_str("left before a peer confirmed that it has all shared keys");
            }
            Self::Refused { owner, setting } => {
                match owner {
                    Some(owner) => write!(f, "refusing keys owned by {owner:.8}")?,
                    None => f.write_str("refusing shared keys")?,
                }
                return write!(f, ": raise `{setting}` on this node, or remove keys");
            }
        };
        match owner {
            Some(owner) => write!(f, "key {} of {owner:.8} {change}", key.escape_ascii()),
            None => write!(f, "shared key {} {change}", key.escape_ascii()),
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use super::*;

    #[test]
    fn key_event_is_displayed_on_one_line() {
        let owner = NodeId::from_u128(7 << 96);
        let key = Box::from(&b"service/web"[..]);
        let changed = KeyEvent::Changed { owner: Some(owner), key };
        assert_eq!(changed.to_string(), "key service/web of 00000007 changed");
        let removed = KeyEvent::Removed { owner: None, key: Box::new(*b"\n") };
        assert_eq!(removed.to_string(), r"shared key \n was removed");
        assert_eq!(KeyEvent::Voided { owner }.to_string(), "dropped all keys owned by 00000007");
        assert_eq!(
            KeyEvent::Refused { owner: Some(owner), setting: "keys.max" }.to_string(),
            "refusing keys owned by 00000007: raise `keys.max` on this node, or remove keys"
        );
        assert_eq!(
            KeyEvent::StoreFull.to_string(),
            "the key-value store is full (`keys.max` or `keys.max_bytes`)"
        );
    }
}
