//! The queues between the core and the application: unread items for each kind of subscription, and callers that wait
//! to publish or to acquire a lease. Each queue defines its own limits and overflow policy.

pub(crate) mod events;
pub(crate) mod keys;
pub(crate) mod lease_status;
pub(crate) mod leases;
pub(crate) mod publishers;
pub(crate) mod queries;
pub(crate) mod topics;
