//! Counters of joining.

use super::counters::{counters, message_counters};
use crate::wire::kind::{JOIN, WELCOME};

message_counters! {
    /// Messages of joining.
    JoinMessages {
        /// Requests to be admitted.
        join = JOIN,
        /// Answers to them.
        welcome = WELCOME,
    }
}
