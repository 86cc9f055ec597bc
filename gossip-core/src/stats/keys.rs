//! Counters of the replicated keys.

use super::counters::{counters, message_counters};
use crate::wire::kind::{CLOCK, HISTORY, KEY, KEY_WANT, PIECE, PIECE_WANT};

counters! {
    /// Counters of the replicated keys.
    KeyStats {
        /// Received records that changed a key.
        learned,
        /// Received records that changed nothing.
        known,
        /// Records refused because the store was full.
        full,
        /// Records refused because their owner has as many keys, or bytes, as it may.
        over_quota,
        /// Records refused because their version is implausible, or leaves no room for another.
        implausible,
        /// Records that came after their end.
        ended,
        /// Removed keys that somebody brought back, and that this node removed again.
        buried,
        /// Records of owners, or of lives of owners, that this node does not know.
        ownerless,
        /// Large values fetched by request.
        fetched,
        /// Versions of this node's own keys that it did not write, and surpassed.
        refuted,
        /// New lives that this node began because it could not surpass a version of its own keys.
        renewed,
    }
}

message_counters! {
    /// Keys and requests for them.
    KeyMessages {
        /// Records of keys.
        key = KEY,
        /// Requests for keys.
        key_want = KEY_WANT,
        /// Pages of histories.
        key_history = HISTORY,
        /// Wall clocks.
        wall_clock = CLOCK,
        /// Requests for pieces of large values.
        key_piece_want = PIECE_WANT,
        /// Pieces of large values.
        key_piece = PIECE,
    }
}
