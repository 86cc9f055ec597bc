//! Topics: messages to all members, and queries.

pub(crate) mod broadcast;
pub(crate) mod query;
