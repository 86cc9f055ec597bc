//! Direct messages: application payloads for one member, sent as a datagram or reliably over a stream.
//!
//! An unverified source may send 100 datagram payloads per second, with a burst of 64, and is pinged to verify it. A
//! reliable payload is acked in the reply to its request, and only if the application has capacity for it. A reply
//! without an ack therefore tells the sender that this attempt has delivered nothing.

pub(crate) mod delivered;
pub(crate) mod encode;
pub(crate) mod handle;
pub(crate) mod limits;
pub(crate) mod message;
pub(crate) mod recent;
pub(crate) mod send;
