//! The log entries that wait until the state is unlocked.

use parking_lot::Mutex;

/// Number of entries that wait while the log is blocked. Further ones are dropped.
const MAX_ENTRIES: usize = 1_024;

/// A queue that many threads fill, and that one at a time writes in order.
pub(super) struct LogQueue<E> {
    entries: Mutex<Vec<E>>,
    /// Held by the thread that writes.
    writing: Mutex<()>,
    write: Box<dyn Fn(E) + Send + Sync>,
}

impl<E> LogQueue<E> {
    pub(super) fn new(write: impl Fn(E) + Send + Sync + 'static) -> Self {
        Self { entries: Mutex::default(), writing: Mutex::default(), write: Box::new(write) }
    }

    pub(super) fn extend(&self, new: Vec<E>) {
        let mut entries = self.entries.lock();
        let free = MAX_ENTRIES - entries.len();
        entries.extend(new.into_iter().take(free));
    }

    /// Writes all entries, unless a call in progress will. That call may be on this thread: a `tracing` subscriber may
    /// command the engine.
    pub(super) fn flush(&self) {
        while !self.entries.lock().is_empty() {
            let Some(_writing) = self.writing.try_lock() else { return };
            let entries = std::mem::take(&mut *self.entries.lock());
            entries.into_iter().for_each(&self.write);
        }
    }
}
