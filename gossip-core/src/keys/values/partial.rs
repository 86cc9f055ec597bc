//! Reassembly of one value from its pieces.

use alloc::vec::Vec;

use super::MAX_PIECES;
use crate::keys::message::Piece;
use crate::keys::store::sequence::KeyWriter;

/// Number of pieces that may wait behind a gap.
const MAX_REORDERED: usize = 2 * MAX_PIECES as usize;

/// Identifies the version of a value, so that pieces of different versions are never mixed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Identity {
    writer: KeyWriter,
    pub(super) stamp: u64,
    len: usize,
    /// The sync version, because two values can have the same stamp.
    pub(super) version: [u8; 4],
}

impl Identity {
    pub(super) fn of(piece: &Piece<'_>) -> Self {
        let Piece { record, version, .. } = *piece;
        Self { writer: record.writer, stamp: record.stamp, len: record.value.len(), version }
    }
}

/// The bytes of a value that have arrived.
#[derive(Clone, Debug, Default)]
pub(super) struct Partial {
    /// The bytes before the first gap.
    pub(super) prefix: Vec<u8>,
    /// The offsets and bytes of later pieces, in order.
    reordered: Vec<(usize, Vec<u8>)>,
}

impl Partial {
    /// Returns the length of the first gap, if pieces wait behind it.
    pub(super) fn gap(&self) -> Option<usize> {
        self.reordered.first().map(|(offset, _)| offset - self.prefix.len())
    }

    pub(super) fn add(&mut self, offset: usize, bytes: &[u8]) {
        if offset <= self.prefix.len() {
            self.append(offset, bytes);
            while self.reordered.first().is_some_and(|(offset, _)| *offset <= self.prefix.len()) {
                let (offset, bytes) = self.reordered.remove(0);
                self.append(offset, &bytes);
            }
        } else if let Err(index) = self.reordered.binary_search_by_key(&offset, |(offset, _)| *offset)
            && self.reordered.len() < MAX_REORDERED
            // Only datagrams are reordered.
            && bytes.len() <= usize::from(u16::MAX)
        {
            self.reordered.insert(index, (offset, bytes.into()));
        }
    }

    fn append(&mut self, offset: usize, bytes: &[u8]) {
        debug_assert!(offset <= self.prefix.len(), "the prefix has no gaps");
        let new = bytes.get(self.prefix.len() - offset..).unwrap_or_default();
        self.prefix.extend_from_slice(new);
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn overlapping_pieces_in_any_order_yield_the_value(pieces in vec((0..200_usize, 1..50_usize), 0..100)) {
            let value: Vec<u8> = (0..250).collect();
            let mut partial = Partial::default();
            for (offset, len) in pieces {
                partial.add(offset, &value[offset..offset + len]);
                prop_assert!(partial.reordered.len() <= MAX_REORDERED);
            }
            while let offset @ ..250 = partial.prefix.len() {
                let len = partial.gap().unwrap_or(250 - offset);
                partial.add(offset, &value[offset..offset + len]);
            }
            prop_assert_eq!(partial.prefix, value);
        }
    }
}
