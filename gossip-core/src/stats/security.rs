//! Counters of encryption and signatures.

use super::counters::{counters, message_counters};
use crate::wire::kind::KEY_SHARE;

counters! {
    /// Encryption counters.
    SealStats {
        /// Datagrams and frames encrypted.
        sealed,
        /// Datagrams and frames decrypted.
        opened,
        /// Application messages dropped because their datagram was not encrypted for this node's current generation.
        misdirected,
        /// Keyring changes that this node could not announce because its key-value store was full.
        unannounced,
    }
}

message_counters! {
    /// Wire messages for encryption key distribution.
    SealMessages {
        /// Encryption keys shared with another member.
        gift = KEY_SHARE,
    }
}

counters! {
    /// Signature counters. They remain zero unless the node is in signed mode.
    ProofStats {
        /// Valid signatures.
        valid,
        /// Member records, keys and messages rejected because they were unsigned.
        missing,
        /// Member records, suspicions, keys and messages rejected because of an invalid signature.
        forged,
        /// New members rejected by this node's `Admission` policy.
        not_admitted,
        /// Suspicions and death reports ignored because no known member had signed them.
        unfounded,
    }
}
