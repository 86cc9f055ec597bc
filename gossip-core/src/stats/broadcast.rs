//! Counters of broadcasts.

use super::counters::{counters, message_counters};
use crate::wire::kind::{ASK, COPY, HAVE, HEADS, RECEIVED, STABILITY_ANSWER, STABILITY_CHECK};

counters! {
    /// Counters of messages to all members.
    BroadcastStats {
        /// Messages that this node published.
        published,
        /// Messages of others that arrived first here, fragments counted singly.
        learned,
        /// Copies of messages that this node had.
        repeated,
        /// Copies sent again because a member did not acknowledge the first, or another one.
        handed_over,
        /// Parts of the ring that this node gave up, because nobody in them acknowledged a copy.
        abandoned,
        /// Sequence numbers that this node gave up waiting for.
        lost,
        /// Copies, names and requests of an origin that this node did not know, or not in that life.
        unknown_origin,
        /// Copies of a sequence number that their origin never used.
        forged,
        /// Messages of others dropped early, because the window was full. Members that lack them ask others.
        evicted,
        /// Copies not passed on, because too many were not acknowledged yet.
        not_passed_on,
        /// Copies refused, because too much before them was missing. This node asks for them later.
        refused,
    }
}

message_counters! {
    /// Messages of broadcasts.
    BroadcastMessages {
        /// Copies.
        copy = COPY,
        /// Acknowledgements of copies.
        received = RECEIVED,
        /// Names of messages.
        have = HAVE,
        /// Requests for messages.
        ask = ASK,
        /// Questions whether all members have everything.
        stability_check = STABILITY_CHECK,
        /// Answers to these.
        stability_answer = STABILITY_ANSWER,
        /// The last sequence numbers of publishers, and their comparison.
        heads = HEADS,
    }
}
