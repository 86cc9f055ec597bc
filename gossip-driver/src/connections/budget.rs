//! The budget for idle connections. File descriptors belong to the process, so all its nodes share one budget.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};

/// Idle connections are only a cache, so they take this fraction of the open-file limit.
const DIVISOR: usize = 8;

/// The usual soft limit on Linux. It also stands in where the limit is unknown.
const USUAL_FILE_LIMIT: usize = 1_024;

/// The most idle connections, however high the limit is, because each also has buffers.
const MAX_IDLE: usize = 1_024;

/// A limit on idle connections, both dialed and accepted. Its clones count together.
#[derive(Clone, Debug)]
pub(crate) struct IdleBudget {
    used: Arc<AtomicUsize>,
    pub(crate) max: usize,
}

impl IdleBudget {
    /// Returns the budget of this process, for its present open-file limit.
    pub(crate) fn of_process() -> Self {
        static USED: LazyLock<Arc<AtomicUsize>> = LazyLock::new(Arc::default);
        let limit = file_limit().unwrap_or(USUAL_FILE_LIMIT);
        Self { used: Arc::clone(&USED), max: (limit / DIVISOR).clamp(1, MAX_IDLE) }
    }

    /// Returns a budget that depends on neither the system nor other nodes, so that a test is repeatable.
    pub(crate) fn isolated() -> Self {
        Self { used: Arc::default(), max: USUAL_FILE_LIMIT / DIVISOR }
    }

    pub(crate) fn free(&self) -> usize {
        self.max.saturating_sub(self.used.load(Ordering::Relaxed))
    }

    pub(crate) fn acquire(&self) -> Option<IdlePermit> {
        let used = self.used.fetch_add(1, Ordering::Relaxed);
        let permit = IdlePermit(Arc::clone(&self.used));
        (used < self.max).then_some(permit)
    }
}

/// One connection's part of the budget, until it is dropped.
#[derive(Debug)]
pub(crate) struct IdlePermit(Arc<AtomicUsize>);

impl Drop for IdlePermit {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(any(target_os = "linux", target_os = "android", target_vendor = "apple"))]
fn file_limit() -> Option<usize> {
    use nix::sys::resource::{Resource, getrlimit};
    getrlimit(Resource::RLIMIT_NOFILE).ok()?.0.try_into().ok()
}

#[cfg(not(any(target_os = "linux", target_os = "android", target_vendor = "apple")))]
fn file_limit() -> Option<usize> {
    None
}

#[cfg(test)]
mod tests {
    use std::iter::from_fn;

    use super::*;

    #[test]
    fn clones_share_the_permits() {
        let budget = IdleBudget::isolated();
        let other = budget.clone();
        let mut permits = Vec::from_iter(from_fn(|| budget.acquire()));
        assert_eq!(permits.len(), 128);
        assert!(other.acquire().is_none());
        permits.pop();
        assert_eq!(other.free(), 1);
        assert_eq!(IdleBudget::isolated().free(), 128);
    }
}
