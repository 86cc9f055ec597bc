//! Counters of rumours.

use super::counters::{counters, message_counters};
use crate::wire::kind::{ADVERTS, KEY_ADVERTS};

counters! {
    /// Counters of rumours.
    RumorStats {
        /// Rumours dropped because too many were active. Repair delivers their records.
        dropped,
        /// Advertised records not requested because too many requests were open.
        wants_dropped,
    }
}

message_counters! {
    /// Messages of rumours.
    RumorMessages {
        /// Lists of advertised records.
        adverts = ADVERTS,
        /// Lists of advertised keys.
        key_adverts = KEY_ADVERTS,
    }
}
