//! The node's knowledge of the members: the lattice of records and the table that holds them.

mod accusation;
mod addresses;
mod changes;
pub(crate) mod event;
pub(crate) mod handle;
mod merge;
pub(crate) mod message;
pub(crate) mod owner;
pub(crate) mod ranking;
mod record;
#[cfg(feature = "serde")]
mod serialize;
mod slot;
pub(crate) mod stats;
mod table;
#[cfg(test)]
mod tests;
mod text;
mod zones;

pub(crate) use accusation::{Accusation, Accusers, Level};
pub use changes::Changes;
pub(crate) use merge::{Change, Merge};
pub(crate) use record::{Claim, Meta, Phase, VERSIONS};
pub use record::{Member, Status};
pub(crate) use slot::Slot;
pub(crate) use table::{Table, fits};
