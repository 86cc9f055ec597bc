//! Cooperative scheduling for operations that can complete without the driver, such as a publish without peers.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

/// The number of consecutive immediate completions after which an operation yields. It exceeds the bursts that
/// applications rely on.
const LIMIT: u32 = 1_024;

/// The time between two operations that ends a burst, provided that the driver is running.
const PAUSE: Duration = Duration::from_millis(1);

/// Counts the operations of a node that complete immediately, so that a loop over them yields to its runtime.
///
/// A caller that polls only once cannot tell a yield from backpressure, so only a long burst yields.
#[derive(Debug, Default)]
pub(crate) struct Budget(Mutex<Burst>);

#[derive(Debug, Default)]
struct Burst {
    completions: u32,
    last_start: Option<Instant>,
    has_driver_run: bool,
}

impl Budget {
    fn burst(&self) -> MutexGuard<'_, Burst> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn on_driver_run(&self) {
        self.burst().has_driver_run = true;
    }

    /// Records the start of an operation. A pause alone does not end a burst, because the caller may have blocked the
    /// driver's thread during it.
    pub(crate) fn on_start(&self, now: Instant) {
        let mut burst = self.burst();
        if burst.has_driver_run && burst.last_start.is_some_and(|last| now >= last + PAUSE) {
            *burst = Burst::default();
        }
        burst.last_start = Some(now);
    }

    /// Polls an operation for the first time, or yields instead if the budget is spent.
    pub(super) fn poll<T>(
        &self,
        cx: &mut Context<'_>,
        operation: impl FnOnce(&mut Context<'_>) -> Poll<T>,
    ) -> Poll<T> {
        // The no-op wakers of `std` and `now_or_never` have no data. Their callers have no runtime to yield to.
        if cx.waker().data().is_null() {
            return operation(cx);
        }
        let is_spent = self.burst().completions >= LIMIT;
        let progress = if is_spent {
            cx.waker().wake_by_ref();
            Poll::Pending
        } else {
            operation(cx)
        };
        let mut burst = self.burst();
        burst.completions = if progress.is_ready() { burst.completions + 1 } else { 0 };
        progress
    }
}

#[cfg(test)]
mod tests {
    use std::pin::Pin;
    use std::sync::Arc;
    use std::task::Waker;

    use futures_lite::future::{block_on, poll_once};

    use super::*;
    use crate::wait::Pending;
    use crate::wait::notifier::Notifier;

    fn ready(budget: &Arc<Budget>) -> Pending<()> {
        Pending::ready(()).with_budget(budget)
    }

    fn yields(operation: &mut Pending<()>) -> bool {
        block_on(poll_once(operation)).is_none()
    }

    /// Returns the indices of the operations that yield in a loop with the given interval.
    fn yields_in_loop(interval: Duration, is_driver_running: bool) -> Vec<u32> {
        let budget = Arc::new(Budget::default());
        let start = Instant::now();
        let operate = |&index: &u32| {
            if is_driver_running {
                budget.on_driver_run();
            }
            budget.on_start(start + index * interval);
            yields(&mut ready(&budget))
        };
        (0..3 * LIMIT).filter(operate).collect()
    }

    fn spend(budget: &Arc<Budget>, completions: u32) {
        assert!((0..completions).all(|_| !yields(&mut ready(budget))));
    }

    #[test]
    fn tight_loop_yields_even_if_the_driver_runs_elsewhere() {
        assert_eq!(yields_in_loop(PAUSE / 2, true), [LIMIT, 2 * LIMIT + 1]);
    }

    #[test]
    fn slow_loop_yields_only_if_it_blocks_the_driver() {
        assert_eq!(yields_in_loop(PAUSE, false), [LIMIT, 2 * LIMIT + 1]);
        assert!(yields_in_loop(PAUSE, true).is_empty());
    }

    #[test]
    fn backpressure_refills_the_budget() {
        let budget = Arc::default();
        spend(&budget, LIMIT - 1);
        assert!(yields(&mut Pending::new(&Notifier::default(), || None).with_budget(&budget)));
        spend(&budget, LIMIT);
    }

    #[test]
    fn operation_yields_at_most_once() {
        let budget = Arc::default();
        let mut operation = ready(&budget);
        spend(&budget, LIMIT);
        assert!(yields(&mut operation));
        spend(&budget, LIMIT);
        assert!(!yields(&mut operation));
    }

    #[test]
    fn callers_without_a_runtime_never_yield() {
        let budget = Arc::default();
        spend(&budget, LIMIT);
        let mut cx = Context::from_waker(Waker::noop());
        assert!(Pin::new(&mut ready(&budget)).poll(&mut cx).is_ready());
        assert_eq!(ready(&budget).wait_timeout(Duration::ZERO), Some(()));
    }
}
