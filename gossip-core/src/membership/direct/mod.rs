//! Payloads from one application to another.

pub(crate) mod draft;
pub(crate) mod handle;
pub(crate) mod limits;
pub(crate) mod message;
pub(crate) mod recent;
