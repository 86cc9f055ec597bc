//! Replicated sets of records: the storage and hashing that members and keys share.
//!
//! Both are sets of records, so rumours and anti-entropy are implemented once and instantiated twice per node.
//!
//! [`Records`] stores each record in a numbered *slot*, and indexes it in a Merkle [`Trie`] by its *short id*, a 32-bit
//! hash of its name. The hash of a record's content is its *share* of the set's *fingerprint*, which is the sum of all
//! shares. The protocols access either set through [`Replica`].

mod advert;
mod leaf;
mod prefix;
mod records;
mod set;
mod trie;
mod view;
mod want;

pub(crate) use advert::Advert;
pub(crate) use leaf::grow;
pub(crate) use prefix::{Prefix, Prefixes};
pub(crate) use records::{Entry, Records, only};
pub(crate) use set::Set;
pub(crate) use trie::{Trie, no_share};
pub(crate) use view::{Replica, View};
pub(crate) use want::Want;
