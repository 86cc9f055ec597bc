//! Tests of single calls, and with threads. [`model`] tests the order of steps.

mod model;

use std::collections::HashMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU32, AtomicUsize};
use std::sync::{Barrier, mpsc};
use std::thread;

use super::*;

/// Spends `ticket` on a fill without effect. Returns whether it fits.
fn fits(fence: &Fence<str>, ticket: Ticket) -> bool {
    fence.fill(ticket, || {})
}

#[test]
fn ticket_is_valid_until_its_key_is_invalidated() {
    let fence = Fence::new();
    let (first, second) = (fence.begin("a"), fence.begin("a"));
    assert!(fits(&fence, first));
    assert_eq!(fence.invalidate("a", || 7), 7);
    assert!(!fence.fill(second, || panic!("the ticket is worthless")));
    assert!(fits(&fence, fence.begin("a")));
}

#[test]
fn invalidation_spares_other_stripes() {
    let fence = Fence::<str>::new();
    let other = (0..).map(|n| format!("{n}")).find(|n| fence.stripe(n) != fence.stripe("a"));
    let ticket = fence.begin(&other.unwrap());
    fence.invalidate("a", || {});
    assert!(fits(&fence, ticket));
}

#[test]
fn keys_fall_into_all_stripes() {
    let fence = Fence::new();
    let mut keys = vec![0; STRIPES];
    (0_u32..64 * 1024).for_each(|key| keys[fence.stripe(&key)] += 1);
    assert!(keys.iter().all(|keys| (1..=256).contains(keys)), "{keys:?}");
}

#[test]
fn ticket_of_another_fence_is_refused() {
    let (fence, other) = (Fence::<u32>::new(), Fence::new());
    assert!(!fence.fill(other.begin(&7), || panic!("the ticket is of another fence")));
}

#[test]
fn flush_revokes_every_ticket() {
    let fence = Fence::new();
    let mut tickets: Vec<_> = (0_u32..64 * 1024).map(|key| fence.begin(&key)).collect();
    tickets.sort_by_key(|ticket| ticket.stripe);
    tickets.dedup_by_key(|ticket| ticket.stripe);
    assert_eq!(tickets.len(), STRIPES);
    assert_eq!(fence.flush(|| 7), 7);
    assert!(tickets.into_iter().all(|ticket| !fence.fill(ticket, || {})));
}

#[test]
fn tickets_are_revoked_before_entries_are_removed() {
    let fence = Fence::new();
    let ticket = fence.begin("a");
    fence.invalidate("a", || assert!(!fits(&fence, ticket)));
    let ticket = fence.begin("a");
    fence.flush(|| assert!(!fits(&fence, ticket)));
}

#[test]
fn invalidation_waits_for_a_running_fill() {
    let fence = Fence::new();
    let ends = &Mutex::new(vec![]);
    let end = |name| ends.lock().unwrap().push(name);
    let (starts, started) = mpsc::channel();
    let ticket = fence.begin("a");
    thread::scope(|scope| {
        let invalidate = || {
            starts.send(()).unwrap();
            fence.invalidate("a", || end("invalidation"));
        };
        assert!(fence.fill(ticket, || {
            scope.spawn(invalidate);
            started.recv().unwrap();
            (0..1_000).for_each(|_| thread::yield_now());
            end("fill");
        }));
    });
    assert_eq!(*ends.lock().unwrap(), ["fill", "invalidation"]);
}

#[test]
fn ticket_is_invalid_for_another_fence() {
    let (fence, other) = (Fence::<str>::new(), Fence::<str>::new());
    assert!(!fits(&fence, other.begin("a")));
}

#[test]
fn fence_works_after_closures_that_panicked() {
    let fence = Fence::new();
    let panics = |call: &dyn Fn()| catch_unwind(AssertUnwindSafe(call)).is_err();
    let ticket = fence.begin("a");
    assert!(panics(&|| {
        fence.fill(fence.begin("a"), || panic!("insert"));
    }));
    assert!(fits(&fence, ticket));

    let ticket = fence.begin("a");
    assert!(panics(&|| fence.invalidate("a", || panic!("remove"))));
    assert!(!fits(&fence, ticket));

    let ticket = fence.begin("a");
    assert!(panics(&|| fence.flush(|| panic!("clear"))));
    assert!(!fits(&fence, ticket));
    assert!(fits(&fence, fence.begin("a")));
}

#[test]
#[should_panic = "a fence must not be used inside a `Fence::fill` closure"]
fn invalidation_within_a_fill_panics() {
    let fence = Fence::new();
    fence.fill(fence.begin("a"), || fence.invalidate("a", || {}));
}

#[test]
fn concurrent_threads_leave_no_stale_entry() {
    const KEYS: usize = 3;
    const READERS: usize = 3;
    const WRITERS: usize = 2;
    let fence = Fence::new();
    let store = [const { AtomicU32::new(0) }; KEYS];
    let cache = Mutex::new(HashMap::new());
    let (filled, refused) = (AtomicUsize::new(0), AtomicUsize::new(0));
    for round in 0..1_000 {
        // Invalidations and fills race when all have written or loaded.
        let race = Barrier::new(READERS + WRITERS);
        let read = |key: usize| {
            let ticket = fence.begin(&key);
            let version = store[key].load(Ordering::SeqCst);
            race.wait();
            let fits = fence.fill(ticket, || {
                thread::yield_now();
                cache.lock().unwrap().insert(key, version);
            });
            let count = if fits { &filled } else { &refused };
            count.fetch_add(1, Ordering::Relaxed);
        };
        let write = |key: usize| {
            store[key].fetch_add(1, Ordering::SeqCst);
            race.wait();
            match round % 8 {
                0 => fence.flush(|| cache.lock().unwrap().clear()),
                _ => drop(fence.invalidate(&key, || cache.lock().unwrap().remove(&key))),
            }
        };
        thread::scope(|scope| {
            let (read, write) = (&read, &write);
            // Each round, others start last and so tend to win.
            for actor in (0..READERS + WRITERS).cycle().skip(round % 5).take(READERS + WRITERS) {
                let key = (actor + round) % KEYS;
                scope.spawn(move || if actor < READERS { read(key) } else { write(key) });
            }
        });
        for (&key, version) in &*cache.lock().unwrap() {
            assert_eq!(*version, store[key].load(Ordering::SeqCst), "key {key} in round {round}");
        }
    }
    let outcomes = (filled.into_inner(), refused.into_inner());
    assert!(outcomes.0 > 0 && outcomes.1 > 0, "filled and refused: {outcomes:?}");
}
