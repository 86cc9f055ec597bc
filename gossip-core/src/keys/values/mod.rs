//! Transfer of values that do not fit into a datagram.
//!
//! Rumours and anti-entropy only *offer* such a value, as a record without it. The receiver downloads it, because only
//! the receiver knows what is already in transit. It requests one byte range, a *part*, at a time. The part arrives in
//! one *piece* on a stream, or in up to 16 pieces by datagram.
//!
//! - [`download`] decides what to request, and from whom. Across zones, only the gateway downloads.
//! - [`peer`] sizes each request so that it finishes well before its timeout, and backs off after failures.
//! - [`wanted`] tracks who offers a value, and [`partial`] keeps its bytes across failures and changes of the source.
//! - [`upload`] serves a few members at a time. The others retry, usually at a member that has just finished.
//! - [`retained`] lets a download finish the version that it began, even if the value is rewritten.
//!
//! Where streams fail, such as behind a UDP-only firewall, the same parts travel as datagrams.

pub(super) mod download;
mod handle;
mod partial;
mod peer;
pub(super) mod retained;
#[cfg(test)]
mod tests;
pub(super) mod upload;
mod wanted;

/// Number of datagrams that a node sends for one request.
const MAX_PIECES: u8 = 16;

/// Size of the first part from a member. It is also the largest value that a page of keys includes.
const FIRST_PART: usize = 32 << 10;
