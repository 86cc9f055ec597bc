//! A node's builder, its startup, and the [`Gossip`](handle::Gossip) handle.

pub(crate) mod builder;
pub(crate) mod handle;
pub(crate) mod options;
pub(crate) mod owners;
pub(crate) mod prepare;
mod ready;
pub(crate) mod start;
pub(crate) mod watch;
