//! Membership: the base of a node. It knows the members, detects failures, and spreads and repairs records.

pub(crate) mod claim;
pub(crate) mod context;
pub(crate) mod detector;
pub(crate) mod direct;
pub(crate) mod dormant;
pub(crate) mod effect;
pub(crate) mod join;
pub(crate) mod paths;
pub(crate) mod records;
pub(crate) mod repair;
pub(crate) mod rumor;
pub(crate) mod signatures;
#[cfg(test)]
pub(crate) mod testing;
pub(crate) mod view;
