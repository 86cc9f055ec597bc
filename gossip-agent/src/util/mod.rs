//! Helpers that the agent and the CLI share.

pub(crate) mod env;
pub(crate) mod net;
pub(crate) mod prose;
pub(crate) mod service;
pub(crate) mod socket_path;
pub(crate) mod text;
