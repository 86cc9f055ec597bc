//! The bodies of the fuzz targets, with the allocator by which they check the heap.

use std::alloc::System;

use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};
pub use testkit::fuzz::*;
pub use testkit::liar;

#[global_allocator]
static HEAP: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;
