//! Helpers for unit tests.

// Public where the tests of the adapters include it.
#[allow(unreachable_pub)]
pub(crate) mod listener;
pub(crate) mod logged;
