//! Counters of messages between applications.

use super::counters::{counters, message_counters};
use crate::wire::kind::PAYLOAD;

counters! {
    /// Counters of messages between applications.
    DirectStats {
        /// Payloads refused because they were for another node or an earlier life.
        payloads_refused,
        /// Payloads refused because the source was not the member that they name.
        payloads_misattributed,
        /// Payloads refused because an unverified source sent too many.
        payloads_limited,
    }
}

message_counters! {
    /// Messages between applications.
    DirectMessages {
        /// Payloads.
        payload = PAYLOAD,
    }
}
