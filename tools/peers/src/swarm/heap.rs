//! The memory of state machines.

use std::hint::black_box;

use stats_alloc::{INSTRUMENTED_SYSTEM, Region};

/// Behind a feature, because counting slows each allocation, and other commands measure time.
#[cfg(feature = "heap")]
#[global_allocator]
static ALLOCATOR: &stats_alloc::StatsAlloc<std::alloc::System> = &INSTRUMENTED_SYSTEM;

/// Returns the mean bytes of some values and all that they own, if allocations are counted.
pub(super) fn mean<T>(values: Vec<T>) -> Option<f64> {
    let count = values.len();
    let values = values.into_boxed_slice();
    let region = Region::new(&INSTRUMENTED_SYSTEM);
    drop(black_box(values));
    cfg!(feature = "heap").then(|| region.change().bytes_deallocated as f64 / count as f64)
}
