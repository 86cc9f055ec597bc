//! Events of the key ring.

use core::fmt::{self, Display};

use crate::id::SealKeyId;

/// A change of this node's key ring that no command made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub enum SealEvent {
    /// Another member passed on a key, which opens from now on.
    /// [`Node::seal_keys`](crate::Node::seal_keys) returns it, for a store of the application. Without
    /// one, the node learns the key again after a restart, as long as another key of its ring is in use.
    KeyLearned {
        /// The key.
        id: SealKeyId,
    },
    /// All live members accept a new key, so it seals from now on; see
    /// [`KeyRing::automatic`](crate::KeyRing::automatic).
    KeyPromoted {
        /// The key.
        id: SealKeyId,
    },
}

impl Display for SealEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::KeyLearned { id } => write!(f, "we learned key {id} from another member"),
            Self::KeyPromoted { id } => write!(f, "all members accept key {id}, and we use it now"),
        }
    }
}
