//! Key-value store counters.

use super::counters::{counters, message_counters};
use crate::wire::kind::{CLOCK, HISTORY, IMPORT, IMPORT_STATUS, KEY, KEY_WANT, PIECE, PIECE_WANT};

counters! {
    /// Key-value store counters.
    KeyStats {
        /// Received records that changed a key.
        learned,
        /// Received records that were already known.
        known,
        /// Records rejected because the store was full.
        full,
        /// Records rejected because their owner had reached its quota.
        over_quota,
        /// Records rejected because their version was implausible or too high to be superseded.
        implausible,
        /// Records that had already expired on arrival.
        ended,
        /// Removed keys that a peer reintroduced and this node removed again.
        buried,
        /// Records whose owner, or the owner's generation, is unknown to this node.
        ownerless,
        /// Large values fetched over a stream.
        fetched,
        /// Versions of this node's own keys that it had not written and therefore overrode.
        refuted,
        /// New generations that this node started because it could not override a version of one of its own keys.
        renewed,
    }
}

message_counters! {
    /// Wire messages for the key-value store.
    KeyMessages {
        /// Key records.
        key = KEY,
        /// Requests for keys.
        key_want = KEY_WANT,
        /// Pages of version history.
        key_history = HISTORY,
        /// Wall clock readings.
        wall_clock = CLOCK,
        /// Requests for chunks of large values.
        key_piece_want = PIECE_WANT,
        /// Chunks of large values.
        key_piece = PIECE,
        /// Requests that a zone's gateway import keys from another zone.
        key_import = IMPORT,
        /// Responses to those requests.
        key_import_status = IMPORT_STATUS,
    }
}
