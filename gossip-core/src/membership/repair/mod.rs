//! Anti-entropy (`repair` in the code): compares sets of records and exchanges whatever rumours missed.
//!
//! `reconcile` decides when to compare, and `descent` walks the Merkle trie down to the differing records. All
//! differences that one datagram reveals get a single reply, which takes two thirds of the bytes of separate replies.
//!
//! The trie branches on the hexadecimal *digits* of short ids, so a `u16` bitmap of digits selects among sixteen
//! subtrees. The *roots* are the digests of the top-level subtrees, and a *page* lists the record versions in a range.
//!
//! An attacker can craft two records for one member with the same hash. If two nodes differ and a short list of
//! versions does not show where, they therefore exchange the listed records in full, once per peer.
//!
//! Anti-entropy over UDP is limited to `repair.bytes_per_second`, with a burst of a quarter of a second. Destinations
//! take turns, so a peer that requests endlessly cannot starve a newcomer.

pub(crate) mod branches;
mod descent;
pub(crate) mod encode;
pub(crate) mod message;
mod reconcile;
#[cfg(test)]
mod tests;

pub(crate) use descent::{Difference, differing_digits};
pub(crate) use reconcile::{Method, Reconciler};
