//! Counters of joining.

use super::counters::{counters, message_counters};
use crate::membership::join::message::{JOIN, WELCOME};

message_counters! {
    /// Messages of joining.
    JoinMessages {
        /// Requests to be admitted.
        join = JOIN,
        /// Answers to them.
        welcome = WELCOME,
    }
}
