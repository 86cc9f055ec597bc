//! Counters of repair.

use super::counters::{counters, message_counters};
use crate::wire::kind::{
    DIGESTS, KEY_DIGESTS, KEY_ROOTS, KEY_SYNC, KEY_SYNC_END, ROOTS, SYNC, SYNC_END,
};

counters! {
    /// Counters of repair.
    RepairStats {
        /// Synchronisations begun with another member.
        syncs,
        /// Exchanges of whole records, where equal versions hid a difference.
        exchanges,
        /// Records and comparisons dropped because too much repair waited for its pace. The receivers
        /// request them again.
        deferred,
    }
}

message_counters! {
    /// Messages of repair.
    RepairMessages {
        /// Lists of the records in a range.
        sync = SYNC,
        /// Ends of the replies to such lists.
        sync_end = SYNC_END,
        /// Digests of the sixteen parts of the table.
        roots = ROOTS,
        /// Digests of the sixteen parts below a prefix.
        digests = DIGESTS,
        /// Lists of the keys in a range.
        key_sync = KEY_SYNC,
        /// Ends of the replies to such lists.
        key_sync_end = KEY_SYNC_END,
        /// Digests of the sixteen parts of the keys.
        key_roots = KEY_ROOTS,
        /// Digests of the sixteen parts of the keys below a prefix.
        key_digests = KEY_DIGESTS,
    }
}
