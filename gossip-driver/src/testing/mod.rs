//! Helpers for unit tests.

// Public where the tests of the adapters include it.
#[allow(unreachable_pub)]
pub(crate) mod listener;
pub(crate) mod logged;
pub(crate) mod paused;

use std::ops::Range;

/// The bytes of an encrypted datagram that identify the sender's sequence of nonces.
pub(crate) const SESSION_NAME: Range<usize> = 25..31;
