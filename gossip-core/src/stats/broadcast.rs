//! Publish/subscribe counters.

use super::counters::{counters, message_counters};
use crate::wire::kind::{ASK, COPY, HAVE, HEADS, RECEIVED, STABILITY_ANSWER, STABILITY_CHECK};

counters! {
    /// Publish/subscribe counters.
    BroadcastStats {
        /// Messages that this node published.
        published,
        /// New messages received from other members. Each fragment counts separately.
        learned,
        /// Duplicate messages received.
        repeated,
        /// Retransmissions after a missing ack, to the same member or to an alternative one.
        handed_over,
        /// Subtrees of a broadcast that this node gave up on because none of their members sent an ack.
        abandoned,
        /// Sequence numbers that this node stopped waiting for.
        lost,
        /// Messages, announcements and retransmission requests for an unknown publisher or generation.
        unknown_origin,
        /// Messages with a sequence number that their publisher never used.
        forged,
        /// Other members' messages evicted early from a full retransmit buffer. Members that need them ask another
        /// peer.
        evicted,
        /// Messages not forwarded because too much data was unacknowledged.
        not_passed_on,
        /// Messages rejected because too many earlier ones were missing. This node requests them again later.
        refused,
        /// Messages that this node accepted, and that no peer had acknowledged when they expired, or when this node
        /// left or began a new generation.
        unsent,
    }
}

message_counters! {
    /// Wire messages for publish/subscribe.
    BroadcastMessages {
        /// Copies of published messages.
        copy = COPY,
        /// Acks for copies.
        received = RECEIVED,
        /// Announcements of available messages.
        have = HAVE,
        /// Retransmission requests.
        ask = ASK,
        /// Checks of whether all members have received a publisher's messages.
        stability_check = STABILITY_CHECK,
        /// Responses to stability checks.
        stability_answer = STABILITY_ANSWER,
        /// Exchanges of the latest sequence number of each publisher.
        heads = HEADS,
    }
}
