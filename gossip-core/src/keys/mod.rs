//! Replicated keys.

pub(crate) mod convergence;
pub(crate) mod drift;
pub(crate) mod encode;
pub(crate) mod handle;
pub(crate) mod message;
pub(crate) mod pieces;
pub(crate) mod quarantine;
pub(crate) mod store;
pub(crate) mod survey;
pub(crate) mod transfer;
