//! The node's knowledge of the members: the lattice of records and the table that holds them.

mod accusation;
mod addresses;
mod annotations;
mod changes;
mod groups;
mod merge;
pub(crate) mod message;
mod peers;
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
pub(crate) use record::{Claim, Meta, Phase, VERSIONS};
pub use record::{Member, Status};
pub(crate) use slot::Slot;
pub(crate) use table::Table;
