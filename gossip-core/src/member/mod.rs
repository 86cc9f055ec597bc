//! The member list (`Table`), and the lattice of records that it holds.
//!
//! `record` and `accusation` define the replicated state, and `slot` adds what only this node knows about a member.
//! `table` stores the slots, and `merge` applies updates and keeps the indexes (`addresses`, `groups`, `zone`) current.
//!
//! A departed (dead or left) member stays listed for `members.retention`, so that a stale record is not mistaken for a
//! newcomer. While the table is at most half full, it keeps a hidden tombstone for another day. A node that was offline
//! and still shows the member as live then learns of the departure instead of resurrecting the member.
//!
//! After a partition or a suspended machine, two nodes can date a departure differently, and neither can prove its
//! date. The first expiry therefore hides the member on all nodes, and the last expiry removes it from their
//! fingerprints. If the older date simply won, a forged age could end the retention on other nodes. If the younger date
//! simply won, a forgotten member and its keys would reappear.

mod accusation;
mod addresses;
mod annotations;
mod changes;
mod groups;
pub(crate) mod limits;
mod merge;
pub(crate) mod message;
mod peers;
mod presumed;
pub(crate) mod ranking;
mod record;
mod replica;
#[cfg(feature = "serde")]
mod serialize;
mod slot;
mod table;
pub(crate) mod tags;
#[cfg(test)]
mod tests;
mod text;
pub(crate) mod zone;
mod zones;

pub(crate) use accusation::{Accusation, Accusers, Level};
pub(crate) use annotations::Annotation;
pub use changes::Changes;
pub(crate) use groups::Group;
pub(crate) use merge::{Change, Merge};
pub(crate) use peers::Sample;
pub(crate) use record::{Claim, Meta, Phase, Presumption, VERSIONS};
pub use record::{Member, Status};
pub(crate) use slot::Slot;
pub(crate) use table::Table;
