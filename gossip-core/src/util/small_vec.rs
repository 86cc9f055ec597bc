//! Filling a `SmallVec` with little code.

use smallvec::{Array, SmallVec};

/// Like `collect`, whose two loops take three times the flash at each call site.
pub(crate) fn collect<A: Array>(items: impl Iterator<Item = A::Item>) -> SmallVec<A> {
    let mut collected = SmallVec::new();
    for item in items {
        collected.push(item);
    }
    collected
}
