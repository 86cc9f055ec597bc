//! Filling a `SmallVec` with little code.

use smallvec::SmallVec;

/// Like `collect`, whose two loops take three times the flash at each call site.
pub(crate) fn collect<T, const N: usize>(items: impl Iterator<Item = T>) -> SmallVec<T, N> {
    let mut collected = SmallVec::new();
    for item in items {
        collected.push(item);
    }
    collected
}
