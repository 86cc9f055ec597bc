//! What a run records for tests to read: events, counters, and which node knows which.

pub(crate) mod log;
pub(crate) mod notes;
pub(crate) mod views;
