//! Watches on values computed from the node's state.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::Node;
use crate::engine::Engine;
use crate::shared::DriverState;
use crate::wait::{Notifier, Until, until};

/// A value computed from the node's state, returned by [`Gossip::watch`](crate::Gossip::watch).
///
/// Like `tokio::sync::watch`, it keeps only the latest value, so intermediate values may be skipped. It does not keep
/// the node running.
pub struct Watch<T> {
    engine: Arc<Engine>,
    compute: Box<dyn FnMut(&Node) -> T + Send>,
    value: T,
    revised: Arc<Notifier>,
}

impl<T: PartialEq> Watch<T> {
    pub(crate) fn new(
        engine: Arc<Engine>,
        mut compute: impl FnMut(&Node) -> T + Send + 'static,
    ) -> Self {
        engine.shared.view(|state| Self {
            engine: Arc::clone(&engine),
            value: compute(&state.node),
            compute: Box::new(compute),
            revised: state.revisions.subscribe(),
        })
    }

    /// Returns the most recently seen value.
    ///
    /// This is the value computed when the watch was created or when it last reported a change.
    #[must_use]
    pub fn get(&self) -> &T {
        &self.value
    }

    /// Waits until the value changes, and stores the new value for [`get`](Self::get).
    ///
    /// Returns `false` if the node has stopped and the value is final.
    ///
    /// Each call recomputes the value when it is first polled. If that is too expensive for a busy `select!` loop, wait
    /// in a separate task and forward the values through a channel.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If it is cancelled, the next call still reports the change.
    pub async fn changed(&mut self) -> bool {
        self.next_change().await
    }

    /// Like [`wait`](Self::wait), but also returns `false` after `timeout`.
    pub fn wait_timeout(&mut self, timeout: Duration) -> bool {
        let changed = self.next_change().wait(Instant::now().checked_add(timeout));
        // The value may have changed without a revision.
        changed.or_else(|| self.next_change().wait(Some(Instant::now()))).unwrap_or(false)
    }

    /// Blocks the current thread until the value changes.
    ///
    /// This is the blocking version of [`changed`](Self::changed). Do not call it from async code.
    pub fn wait(&mut self) -> bool {
        self.next_change().wait(None).unwrap_or(false)
    }

    /// Returns a wait that evaluates `compute` when it begins, and then once per revision.
    fn next_change(&mut self) -> Until<impl FnMut() -> Option<bool> + Unpin> {
        let Self { engine, compute, value, revised } = self;
        let mut seen = None;
        until(revised, move || {
            let (next, driver) = engine.shared.view(|state| {
                let revision = Some(state.revisions.current());
                let next = (seen != revision).then(|| compute(&state.node));
                seen = revision;
                (next, state.driver)
            });
            if let Some(next) = next.filter(|next| *next != *value) {
                *value = next;
                return Some(true);
            }
            (driver == DriverState::Stopped).then_some(false)
        })
    }
}

impl<T: fmt::Debug> fmt::Debug for Watch<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watch").field("value", &self.value).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn watch_future_is_send() {
        fn is_send<T: Send>(_: &T) {}
        // Compiles only if an executor with many threads can take it.
        let _ = |mut watch: Watch<Cell<u32>>| is_send(&watch.changed());
    }
}
