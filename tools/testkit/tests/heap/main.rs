//! Tests that measure the heap, a file per subject.

mod broadcast_hostile;
mod per_key;
mod per_member;
mod steady_state;
mod swarm_hostile;
mod swarm_idle;
mod swarm_screening;

use std::alloc::System;
use std::sync::{Mutex, MutexGuard, PoisonError};

use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};

#[global_allocator]
static HEAP: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

/// Lets one test run at a time, because they share the heap.
fn lock_heap() -> MutexGuard<'static, ()> {
    static RUNNING: Mutex<()> = Mutex::new(());
    RUNNING.lock().unwrap_or_else(PoisonError::into_inner)
}
