//! What leaves and enters a node: the queues of datagrams and requests, and the limits on replies.

pub(crate) mod draft;
pub(crate) mod requests;
pub(crate) mod source;
pub(crate) mod unverified;
