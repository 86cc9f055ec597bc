//! Payloads from one application to another.

pub(crate) mod encode;
pub(crate) mod handle;
pub(crate) mod limits;
pub(crate) mod message;
pub(crate) mod recent;
pub(crate) mod send;
