//! Events of the replicated keys.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt::{self, Display};

use crate::NodeId;

/// A change of the replicated keys.
///
/// An event names the key. [`Node::keys`](crate::Node::keys) returns its present value.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub enum KeyEvent {
    /// A key is new, or has a new value.
    Changed {
        /// The owner, or `None` for a shared key.
        owner: Option<NodeId>,
        /// The key.
        key: Box<[u8]>,
    },
    /// A key was removed, or its time to live has ended.
    Removed {
        /// The owner, or `None` for a shared key.
        owner: Option<NodeId>,
        /// The key.
        key: Box<[u8]>,
    },
    /// All keys of a member are void: it restarted, left or was forgotten.
    Voided {
        /// The member.
        owner: NodeId,
    },
    /// The store is full, so this node refuses new keys. Reported once until there is room again.
    StoreFull,
    /// This node has dropped shared keys of an old keys file, because the cluster removed them while it was down:
    /// see [`Node::quarantine_shared_keys`](crate::Node::quarantine_shared_keys). A [`Removed`](Self::Removed)
    /// follows for each.
    Dropped {
        /// The keys.
        keys: Vec<Box<[u8]>>,
    },
    /// The stamps of shared keys are far ahead of the wall clock, because a member wrote while its clock was wrong.
    /// Until the wall clock has caught up, a write of a node that has yet to meet a peer may lose to an earlier one.
    StampsAhead {
        /// Milliseconds by which they are ahead. That shrinks by half a second per second.
        ahead: u64,
    },
    /// This node has left before a peer confirmed that it has all shared keys, so some may be lost.
    NotHandedOver,
}

/// Writes one line, such as `key service/web of 2f02fd80 changed`.
impl Display for KeyEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (owner, key, change) = match self {
            Self::Changed { owner, key } => (owner, key, "changed"),
            Self::Removed { owner, key } => (owner, key, "was removed"),
            Self::Voided { owner } => return write!(f, "the keys of {owner:.8} are void"),
            Self::StoreFull => {
                return f.write_str("the store of keys is full (`keys.max` or `keys.max_bytes`)");
            }
            Self::StampsAhead { ahead } => {
                let seconds = ahead / 1_000;
                return write!(f, "stamps of shared keys are {seconds} s ahead of the wall clock");
            }
            Self::NotHandedOver => {
                return f.write_str("left before a peer confirmed that it has all shared keys");
            }
            Self::Dropped { keys } => {
                return write!(f, "keys of an old keys file were dropped: {}", keys.len());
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
    fn event_takes_one_line() {
        let (owner, key) = (NodeId::from_u128(7 << 96), Box::from(&b"service/web"[..]));
        let changed = KeyEvent::Changed { owner: Some(owner), key };
        assert_eq!(changed.to_string(), "key service/web of 00000007 changed");
        let removed = KeyEvent::Removed { owner: None, key: [b'\n'].into() };
        assert_eq!(removed.to_string(), r"shared key \n was removed");
        assert_eq!(KeyEvent::Voided { owner }.to_string(), "the keys of 00000007 are void");
        assert_eq!(
            KeyEvent::StoreFull.to_string(),
            "the store of keys is full (`keys.max` or `keys.max_bytes`)"
        );
    }
}
