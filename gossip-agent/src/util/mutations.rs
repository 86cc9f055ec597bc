//! Inputs for the property tests of JSON parsers.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};

/// Insertions that often leave the JSON valid, or that a parser must treat specially.
const TOKENS: &[&str] = &[
    "",
    "0",
    "-",
    "=",
    "\"",
    ",",
    "null",
    "[",
    "{}",
    "\\u0000",
    "\\ud800",
    "\u{feff}",
    "é",
    "18446744073709551615",
];

/// Generates valid texts, such texts with a few edits, and arbitrary bytes.
pub(crate) fn mutations(
    valid: impl Strategy<Value = String> + Clone,
) -> impl Strategy<Value = Vec<u8>> {
    let inserted = prop_oneof![select(TOKENS).prop_map(Vec::from), vec(any::<u8>(), 1)];
    let edits = vec((any::<Index>(), 0..4_usize, inserted), 1..3);
    let edited = (valid.clone(), edits).prop_map(|(text, edits)| {
        let mut bytes = text.into_bytes();
        for (index, removed, inserted) in edits {
            let start = index.index(bytes.len() + 1);
            let end = bytes.len().min(start + removed);
            bytes.splice(start..end, inserted);
        }
        bytes
    });
    prop_oneof![3 => valid.prop_map(Vec::from), 6 => edited, 1 => vec(any::<u8>(), 0..64)]
}
