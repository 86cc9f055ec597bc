//! The tasks and threads that wait for a change.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;

use smallvec::SmallVec;

/// Wakes the tasks and threads that wait for a change. Clones share the same waiters.
///
/// A waker may run foreign code, and even drop the task that waits: its executor may have ended. So none is
/// called, cloned or dropped under a lock.
#[derive(Clone, Debug, Default)]
pub(crate) struct Notifier(Arc<Mutex<Waiters>>);

/// The notifiers to call once the state is unlocked.
pub(crate) type Notifiers = SmallVec<Notifier, 4>;

#[derive(Debug, Default)]
struct Waiters {
    /// The wakers by the number of their registration, ascending.
    wakers: VecDeque<(u64, Waker)>,
    next: u64,
}

impl Waiters {
    fn position(&self, number: u64) -> Result<usize, usize> {
        self.wakers.binary_search_by_key(&number, |(number, _)| *number)
    }
}

impl Notifier {
    /// Wakes all current waiters.
    pub(crate) fn notify(&self) {
        let Some(end) = self.lock().wakers.back().map(|(number, _)| number + 1) else { return };
        while let Some(waker) = self.take_before(end) {
            waker.wake();
        }
    }

    /// Takes a waker that was registered before this number.
    fn take_before(&self, end: u64) -> Option<Waker> {
        let wakers = &mut self.lock().wakers;
        let is_waiting = wakers.front().is_some_and(|(number, _)| *number < end);
        if is_waiting { wakers.pop_front().map(|(_, waker)| waker) } else { None }
    }

    /// Lets `listener` wait for the next notification.
    pub(crate) fn listen(&self, listener: &mut Option<Listener>, waker: &Waker) {
        let number = listener.as_ref().map(|listener| listener.number);
        let waker = waker.clone();
        let mut waiting = self.lock();
        if let Some(position) = number.and_then(|number| waiting.position(number).ok()) {
            let before = std::mem::replace(&mut waiting.wakers[position].1, waker);
            drop(waiting);
            drop(before);
            return;
        }
        let number = waiting.next;
        waiting.next += 1;
        waiting.wakers.push_back((number, waker));
        drop(waiting);
        match listener {
            Some(listener) => listener.number = number,
            None => *listener = Some(Listener { notifier: self.clone(), number }),
        }
    }

    /// Returns whether a call notifies those that wait.
    #[cfg(test)]
    pub(crate) fn is_notified_by(&self, call: impl FnOnce()) -> bool {
        let mut listener = None;
        self.listen(&mut listener, Waker::noop());
        call();
        self.lock().wakers.is_empty()
    }

    fn lock(&self) -> MutexGuard<'_, Waiters> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A registration with a [`Notifier`]. Dropping it deregisters the waker.
#[derive(Debug)]
pub(crate) struct Listener {
    notifier: Notifier,
    /// The number of the last registration.
    number: u64,
}

impl Drop for Listener {
    fn drop(&mut self) {
        let mut waiting = self.notifier.lock();
        let position = waiting.position(self.number).ok();
        let waker = position.and_then(|position| waiting.wakers.remove(position));
        drop(waiting);
        drop(waker);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};
    use std::task::Wake;

    use super::*;

    /// A waker that counts, and drops a listener as that of an ended executor drops its task.
    #[derive(Default)]
    struct Ended {
        wakes: AtomicU32,
        task: Mutex<Option<Listener>>,
    }

    impl Wake for Ended {
        fn wake(self: Arc<Self>) {
            self.wakes.fetch_add(1, Ordering::Relaxed);
            let task = self.task.lock().unwrap().take();
            drop(task);
        }
    }

    #[test]
    fn waker_may_drop_a_listener() {
        let (notifier, ended) = (Notifier::default(), Arc::new(Ended::default()));
        let waker = Waker::from(Arc::clone(&ended));
        let (mut task, mut other) = (None, None);
        notifier.listen(&mut task, &waker);
        notifier.listen(&mut other, &waker);
        *ended.task.lock().unwrap() = task;
        notifier.notify();
        notifier.notify();
        assert_eq!(ended.wakes.load(Ordering::Relaxed), 2, "each is woken once");
    }

    #[test]
    fn last_waker_counts_until_listener_is_dropped() {
        let notifier = Notifier::default();
        let [first, last] = [(); 2].map(|()| Arc::new(Ended::default()));
        let mut listener = None;
        notifier.listen(&mut listener, &Waker::from(Arc::clone(&first)));
        notifier.listen(&mut listener, &Waker::from(Arc::clone(&last)));
        notifier.notify();
        notifier.listen(&mut listener, &Waker::from(Arc::clone(&first)));
        drop(listener);
        notifier.notify();
        let wakes = [first, last].map(|waker| waker.wakes.load(Ordering::Relaxed));
        assert_eq!(wakes, [0, 1]);
        assert!(notifier.lock().wakers.is_empty());
    }
}
