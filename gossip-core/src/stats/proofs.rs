//! Counters of proofs.

use super::counters::counters;

counters! {
    /// Counters of a signed node. In an open cluster they stay zero.
    ProofStats {
        /// Signatures that were valid.
        valid,
        /// Claims, keys and messages refused because they had no signature.
        missing,
        /// Claims, accusers, keys and messages refused because a signature was wrong.
        forged,
        /// Newcomers refused by the `Admission` of this node.
        not_admitted,
        /// Accusations ignored because no known member had signed them.
        unfounded,
    }
}
