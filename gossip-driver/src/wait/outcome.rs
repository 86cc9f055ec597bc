//! A oneshot channel from the engine to a caller.

use std::sync::Arc;

use parking_lot::Mutex;

use super::{Notifier, Notifiers, Pending};

/// A slot for one result, which the caller takes without locking the node. Clones share the slot.
#[derive(Clone)]
pub(crate) struct Outcome<T> {
    value: Arc<Mutex<Option<T>>>,
    done: Notifier,
}

impl<T: Send + 'static> Outcome<T> {
    pub(crate) fn new() -> Self {
        Self { value: Arc::default(), done: Notifier::default() }
    }

    /// Sets the outcome, and adds the caller to those that are woken once the node is unlocked.
    pub(crate) fn set(self, value: T, due: &mut Notifiers) {
        *self.value.lock() = Some(value);
        due.push(self.done);
    }

    /// Takes the outcome if it is set.
    pub(crate) fn take(&self) -> Option<T> {
        self.value.lock().take()
    }

    /// Waits for the outcome. Calls `withdraw` if the caller stops waiting before it has come.
    pub(crate) fn pending(self, withdraw: impl FnOnce() + Send + 'static) -> Pending<T> {
        let done = self.done.clone();
        Pending::with_cleanup(&done, move || self.take(), withdraw)
    }
}
