//! Query counters.

use super::counters::{counters, message_counters};
use crate::wire::kind::{ANSWER, QUESTION};

counters! {
    /// Query counters.
    QueryStats {
        /// Queries started by this node.
        asked,
        /// Incoming queries that were passed to the application or declined immediately.
        questions,
        /// Duplicate incoming queries.
        repeated,
        /// Incoming queries deferred because too many were awaiting a response, and calls refused while leaving.
        refused,
        /// Responses that matched no open query, or came from a member that was not queried or had already responded.
        unexpected,
    }
}

message_counters! {
    /// Wire messages for queries and calls.
    QueryMessages {
        /// Queries sent to an individual member.
        question = QUESTION,
        /// Responses.
        answer = ANSWER,
    }
}
