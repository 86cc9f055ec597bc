//! What an agent knows about the members beyond the node's own table: events, history and measurements.

pub(crate) mod events;
pub(crate) mod inquiry;
pub(super) mod memory;
pub(crate) mod spread;
pub(crate) mod watcher;
