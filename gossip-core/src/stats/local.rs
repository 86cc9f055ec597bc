//! Counters of the own claim.

use super::counters::{counters, message_counters};
use crate::wire::kind::STANDING;

counters! {
    /// Counters of this node's own claim.
    LocalStats {
        /// Accusations of this node's present incarnation that it heard.
        accusations,
        /// Refutations of accusations against this node.
        refutations,
        /// Claims and accusations that this node could not surpass: it is at the last incarnation.
        unrefutable,
    }
}

message_counters! {
    /// Messages about the receiver's own claim.
    ClaimMessages {
        /// Statements of what the sender believes of the receiver.
        standing = STANDING,
    }
}
