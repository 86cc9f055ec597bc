//! Counters of the member table.

use super::counters::{counters, message_counters};
use crate::wire::kind::{RECORD, WANT, WIDE_RECORD};

counters! {
    /// Counters of the member table.
    MemberStats {
        /// Received records that changed the table.
        records_learned,
        /// Received records that changed nothing.
        records_known,
        /// Records too large for a datagram of this node's budget.
        records_oversize,
        /// Newcomers refused because the table was full.
        refused,
        /// Members dropped from a full table for newcomers.
        dropped,
        /// Received records refused because their epoch is implausible.
        implausible,
        /// Received records refused because no node can have their address.
        not_assignable,
    }
}

message_counters! {
    /// Records and requests for them.
    MemberMessages {
        /// Records.
        record = RECORD,
        /// Requests for records.
        want = WANT,
        /// Records with room for further forms of addresses.
        wide_record = WIDE_RECORD,
    }
}
