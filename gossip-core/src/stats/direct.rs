//! Direct message counters.

use super::counters::{counters, message_counters};
use crate::wire::kind::{PAYLOAD, SEQUENCED_PAYLOAD};

counters! {
    /// Counters for direct messages, sent with [`Node::send`](crate::Node::send).
    DirectStats {
        /// Payloads rejected because they were addressed to another node, or to an earlier generation of this node.
        payloads_refused,
        /// Payloads rejected because their source did not match the claimed sender.
        payloads_misattributed,
        /// Payloads rejected by the rate limit for unverified senders.
        payloads_limited,
        /// Attempts of reliable sends that were dropped, because the payload had arrived or its sender had given up.
        payloads_repeated,
    }
}

message_counters! {
    /// Wire messages for [`Node::send`](crate::Node::send).
    DirectMessages {
        /// Application payloads.
        payload = PAYLOAD | SEQUENCED_PAYLOAD,
    }
}
