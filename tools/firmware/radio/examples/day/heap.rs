//! An allocator that finds the peak heap usage of any station.

use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use crate::STATIONS;

/// The station whose code runs, or `STATIONS` for none.
static RUNNING: AtomicUsize = AtomicUsize::new(STATIONS);
static USED: [AtomicUsize; STATIONS] = [const { AtomicUsize::new(0) }; STATIONS];
static PEAK: AtomicUsize = AtomicUsize::new(0);

#[global_allocator]
static METER: Meter = Meter;

struct Meter;

// SAFETY: the system allocator does the work, and the counting does not affect it.
unsafe impl GlobalAlloc for Meter {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if let Some(used) = USED.get(RUNNING.load(Relaxed)) {
            PEAK.fetch_max(used.fetch_add(layout.size(), Relaxed) + layout.size(), Relaxed);
        }
        // SAFETY: the caller upholds the system allocator's contract.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        if let Some(used) = USED.get(RUNNING.load(Relaxed)) {
            used.fetch_sub(layout.size(), Relaxed);
        }
        // SAFETY: the caller upholds the system allocator's contract.
        unsafe { System.dealloc(pointer, layout) }
    }
}

/// Charges further allocations to this station, or to none.
pub(crate) fn charge(station: Option<u16>) {
    RUNNING.store(station.map_or(STATIONS, usize::from), Relaxed);
}

/// Returns the peak since the previous call, in bytes.
pub(crate) fn take_peak() -> usize {
    PEAK.swap(0, Relaxed)
}
