//! Cooperative scheduling for operations that can complete without the driver, such as a publish without peers.

use std::sync::atomic::{AtomicU32, Ordering};
use std::task::{Context, Poll};

/// The number of consecutive immediate completions after which an operation yields.
const LIMIT: u32 = 1_024;

/// Counts the operations of a node that complete immediately, so that a loop over them yields to its runtime.
#[derive(Debug, Default)]
pub(crate) struct Budget(AtomicU32);

impl Budget {
    /// Polls an operation for the first time, or yields instead if the budget is spent.
    pub(super) fn poll<T>(
        &self,
        cx: &mut Context<'_>,
        operation: impl FnOnce(&mut Context<'_>) -> Poll<T>,
    ) -> Poll<T> {
        let progress = if self.0.fetch_add(1, Ordering::Relaxed) < LIMIT {
            operation(cx)
        } else {
            cx.waker().wake_by_ref();
            Poll::Pending
        };
        if progress.is_pending() {
            self.0.store(0, Ordering::Relaxed);
        }
        progress
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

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

    fn spend(budget: &Arc<Budget>, completions: u32) {
        assert!((0..completions).all(|_| !yields(&mut ready(budget))));
    }

    #[test]
    fn loop_yields_after_a_fixed_count() {
        let budget = Arc::default();
        let yielded = (0..3 * LIMIT).filter(|_| yields(&mut ready(&budget)));
        assert_eq!(Vec::from_iter(yielded), [LIMIT, 2 * LIMIT + 1]);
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
    fn blocking_callers_never_yield() {
        let budget = Arc::default();
        spend(&budget, LIMIT);
        assert_eq!(ready(&budget).wait_timeout(Duration::ZERO), Some(()));
    }
}
