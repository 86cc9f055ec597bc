//! Counters of the seal.

use super::counters::{counters, message_counters};
use crate::wire::kind::KEY_SHARE;

counters! {
    /// Counters of sealed datagrams and frames. The others have a check alone.
    SealStats {
        /// Datagrams and frames sealed.
        sealed,
        /// Datagrams and frames opened.
        opened,
        /// Messages of applications dropped: the datagram was not made for the present life of this node.
        misdirected,
        /// Changes of the keys that this node could not announce, because its store of keys is full.
        unannounced,
    }
}

message_counters! {
    /// Messages about keys of the seal.
    SealMessages {
        /// Keys that are passed on.
        gift = KEY_SHARE,
    }
}
