//! The drafts of replicated keys.

use alloc::vec::Vec;

use crate::id::ShortIds;
use crate::wire::keys::{HistoryPosition, Import, ImportStatus, PieceWant, ValuePosition};

/// A message about histories, clocks or large values, not yet written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum KeysDraft {
    /// A request for the history of the receiver.
    HistoryRequest {
        from: HistoryPosition,
    },
    /// A page of this node's history, and what the receiver has in common with this node.
    Page {
        from: HistoryPosition,
        has_same_history: bool,
        /// Whether the receiver keeps expiries, and has other ones than this node.
        needs_expiries: bool,
        has_same_keys: bool,
    },
    /// The wall clock of this node, and whether it asks for that of the receiver.
    Clock {
        asks: bool,
    },
    /// The record of a key that has expired here, with its signature, for the owner.
    Expired(Vec<u8>),
    WantPieces(PieceWant),
    /// The pieces of a value from `next` up to the offset `end`, in at most `left` datagrams or frames.
    Pieces {
        next: ValuePosition,
        end: u32,
        /// The sync version to send if it is retained.
        version: Option<u32>,
        left: u8,
    },
    /// An empty piece of each of these values.
    Offers(ShortIds),
    Import(Import),
    ImportStatus(ImportStatus),
}
