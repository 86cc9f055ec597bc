//! Draws message edits from a fuzz input.

use crate::choices::Choices;
use crate::forge::put_varint;
use crate::tamper::Tamper;

/// Numbers at which arithmetic on a field may overflow.
pub(super) const EXTREMES: [u64; 6] = [0, 1, u32::MAX as u64, 1 << 63, u64::MAX - 1, u64::MAX];

/// Draws an edit that overwrites a few bytes, or replaces some with a varint.
pub(super) fn draw(choices: &mut Choices<'_>, kinds: &[u8]) -> Tamper {
    let kind = choices.pick(kinds);
    let offset = choices.byte().cast_signed();
    let removed = choices.below(8);
    let mut inserted = Vec::new();
    if choices.flag() {
        put_varint(&mut inserted, choices.pick(&EXTREMES));
    } else {
        inserted = choices.bytes(removed);
    }
    Tamper { kind, offset, removed, inserted }
}
