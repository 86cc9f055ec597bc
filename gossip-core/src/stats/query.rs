//! Counters of queries.

use super::counters::{counters, message_counters};
use crate::wire::kind::{ANSWER, QUESTION};

counters! {
    /// Counters of queries.
    QueryStats {
        /// Queries of this node.
        asked,
        /// Questions of others that reached the application, or that this node declined at once.
        questions,
        /// Questions that arrived again.
        repeated,
        /// Questions refused because too many waited for an answer.
        refused,
        /// Answers to no open query of this node, or from a member that was not asked or had answered.
        unexpected,
    }
}

message_counters! {
    /// Messages of queries.
    QueryMessages {
        /// Questions to single members.
        question = QUESTION,
        /// Answers.
        answer = ANSWER,
    }
}
