//! Waiting for a condition, in async code and on plain threads alike.

mod budget;
mod notifier;
mod outcome;
mod reader;

use std::fmt;
use std::future::poll_fn;
use std::ops::ControlFlow;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

pub(crate) use self::budget::Budget;
use self::notifier::Listener;
pub(crate) use self::notifier::{Notifier, Notifiers};
pub(crate) use self::outcome::Outcome;
pub(crate) use self::reader::{Queue, Reader, reader_methods};

/// A wait until `ready` returns a value. It calls `ready` after each notification of `changed`.
pub(crate) struct Until<F> {
    changed: Notifier,
    ready: F,
    listener: Option<Listener>,
}

pub(crate) fn until<F>(changed: &Notifier, ready: F) -> Until<F> {
    Until { changed: changed.clone(), ready, listener: None }
}

impl<F, T> Future for Until<F>
where
    F: FnMut() -> Option<T> + Unpin,
{
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<T> {
        let Self { changed, ready, listener } = &mut *self;
        poll_until(changed, listener, ready, cx)
    }
}

/// Waits until `ready` breaks with a value. It calls `ready` after each notification of `changed`, and at the instant
/// with which `ready` continues. `sleep` waits until an instant.
pub(crate) async fn until_with_timer<T, S: Future>(
    changed: &Notifier,
    sleep: impl Fn(Instant) -> S,
    mut ready: impl FnMut() -> ControlFlow<T, Instant>,
) -> T {
    let mut listener = None;
    let mut timer = pin!(None);
    let mut armed = None;
    poll_fn(|cx| {
        loop {
            changed.listen(&mut listener, cx.waker());
            let due = match ready() {
                ControlFlow::Break(value) => return Poll::Ready(value),
                ControlFlow::Continue(due) => due,
            };
            // A timer that fires early only costs a call.
            if armed.is_none_or(|armed| due < armed) {
                timer.set(Some(sleep(due)));
                armed = Some(due);
            }
            if timer.as_mut().as_pin_mut().is_none_or(|timer| timer.poll(cx).is_pending()) {
                return Poll::Pending;
            }
            armed = None;
        }
    })
    .await
}

/// Polls `ready`, and listens to `changed` while it returns nothing.
fn poll_until<T>(
    changed: &Notifier,
    listener: &mut Option<Listener>,
    mut ready: impl FnMut() -> Option<T>,
    cx: &mut Context<'_>,
) -> Poll<T> {
    if let Some(value) = ready() {
        return Poll::Ready(value);
    }
    changed.listen(listener, cx.waker());
    // Once more, so as not to miss a change in between.
    ready().map_or(Poll::Pending, Poll::Ready)
}

/// The waker of a thread that waits.
struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

impl<F, T> Until<F>
where
    F: FnMut() -> Option<T>,
{
    /// Blocks until `ready` returns a value. Returns `None` if the deadline comes first.
    pub(crate) fn wait(mut self, deadline: Option<Instant>) -> Option<T> {
        let waker = Waker::from(Arc::new(Unpark(thread::current())));
        let mut cx = Context::from_waker(&waker);
        loop {
            let Self { changed, ready, listener } = &mut self;
            if let Poll::Ready(value) = poll_until(changed, listener, ready, &mut cx) {
                return Some(value);
            }
            let Some(deadline) = deadline else {
                thread::park();
                continue;
            };
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return None;
            }
            thread::park_timeout(left);
        }
    }
}

/// The result of an operation that is in progress.
///
/// Await it on any runtime, or call [`wait`](Self::wait) to block the current thread. Unlike most futures, it is not
/// lazy: the operation starts when the method that returns it is called.
///
/// # Cancel safety
///
/// Dropping a `Pending` does not cancel an operation that has started. It does cancel a
/// [publish](crate::TopicHandle::publish), [call](crate::Gossip::call), [reliable send](crate::Gossip::send_reliable)
/// or [lease acquisition](crate::lease::LeaseHandle::acquire) that is still waiting for its turn.
///
/// A `Pending` is therefore **not cancel safe**: repeating a dropped operation may perform it twice. To use it in a
/// `select!` loop, create it once and poll it by mutable reference. It is [`Unpin`]. Note that `select!` evaluates the
/// expression of a branch even if its precondition is false, which starts the operation.
///
/// # Cooperative scheduling
///
/// After a node has completed 1,024 publishes, calls or reliable sends in a row without waiting, the next one yields to
/// the runtime once, so that a loop cannot starve other tasks.
///
/// A yield delays only the result, so a publish that is polled only once, or loses a biased `select!`, may have
/// succeeded. To publish only if there is room, use [`try_publish`](crate::TopicHandle::try_publish). The blocking
/// methods never yield.
#[must_use = "await this or call `wait`; to ignore the result, drop it explicitly"]
pub struct Pending<T> {
    result: Until<Box<dyn FnMut() -> Option<T> + Send>>,
    /// The budget that the first poll is charged to.
    budget: Option<Arc<Budget>>,
}

impl<T> Pending<T> {
    pub(crate) fn new(
        changed: &Notifier,
        ready: impl FnMut() -> Option<T> + Send + 'static,
    ) -> Self {
        Self { result: until(changed, Box::new(ready)), budget: None }
    }

    /// Like [`new`](Self::new), but calls `clean_up` if the caller stops waiting before `ready` has returned a value.
    pub(crate) fn with_cleanup(
        changed: &Notifier,
        mut ready: impl FnMut() -> Option<T> + Send + 'static,
        clean_up: impl FnOnce() + Send + 'static,
    ) -> Self {
        let mut on_drop = OnDrop(Some(clean_up));
        Self::new(changed, move || ready().inspect(|_| on_drop.disarm()))
    }

    /// Makes the operation yield once if `budget` is spent.
    pub(crate) fn with_budget(self, budget: &Arc<Budget>) -> Self {
        Self { budget: Some(Arc::clone(budget)), ..self }
    }

    /// Returns an operation that has completed.
    pub(crate) fn ready(value: T) -> Self
    where
        T: Send + 'static,
    {
        let mut value = Some(value);
        Self::new(&Notifier::default(), move || value.take())
    }

    /// Converts the result.
    #[cfg(feature = "typed")]
    pub(crate) fn map<U: 'static>(self, convert: fn(T) -> U) -> Pending<U>
    where
        T: 'static,
    {
        let Until { changed, mut ready, .. } = self.result;
        Pending { budget: self.budget, ..Pending::new(&changed, move || ready().map(convert)) }
    }

    /// Blocks the current thread until the operation completes.
    ///
    /// Do not call this from async code.
    pub fn wait(self) -> T {
        self.result.wait(None).expect("waits without a deadline")
    }

    /// Blocks the current thread until the operation completes, or returns `None` after `timeout`.
    ///
    /// A timeout has the same effect as dropping the `Pending`. Do not call this from async code.
    pub fn wait_timeout(self, timeout: Duration) -> Option<T> {
        self.result.wait(Instant::now().checked_add(timeout))
    }
}

impl<T> Future for Pending<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<T> {
        let budget = self.budget.take();
        let result = Pin::new(&mut self.result);
        match budget {
            Some(budget) => budget.poll(cx, |cx| result.poll(cx)),
            None => result.poll(cx),
        }
    }
}

impl<T> fmt::Debug for Pending<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pending").finish_non_exhaustive()
    }
}

struct OnDrop<F: FnOnce()>(Option<F>);

impl<F: FnOnce()> OnDrop<F> {
    fn disarm(&mut self) {
        self.0 = None;
    }
}

impl<F: FnOnce()> Drop for OnDrop<F> {
    fn drop(&mut self) {
        if let Some(run) = self.0.take() {
            run();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    struct Counter(AtomicU32);

    impl Wake for Counter {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::SeqCst);
        }
    }

    /// Returns a value that is pending until it exceeds two.
    fn above_two() -> (Arc<AtomicU32>, Notifier, Pending<u32>) {
        let value = Arc::new(AtomicU32::new(0));
        let changed = Notifier::default();
        let read = Arc::clone(&value);
        let pending = Pending::new(&changed, move || {
            Some(read.load(Ordering::SeqCst)).filter(|&value| value > 2)
        });
        (value, changed, pending)
    }

    #[test]
    fn each_change_wakes_future_until_ready() {
        let (value, changed, mut pending) = above_two();
        let counter = Arc::new(Counter(AtomicU32::new(0)));
        let waker = Waker::from(Arc::clone(&counter));
        let mut cx = Context::from_waker(&waker);

        for step in 0..3 {
            value.store(step, Ordering::SeqCst);
            assert!(Pin::new(&mut pending).poll(&mut cx).is_pending());
            assert_eq!(counter.0.load(Ordering::SeqCst), step);
            changed.notify();
        }
        value.store(3, Ordering::SeqCst);
        assert_eq!(Pin::new(&mut pending).poll(&mut cx), Poll::Ready(3));
    }

    #[test]
    fn thread_waits_until_ready() {
        let (value, changed, pending) = above_two();
        let waiting = thread::spawn(move || pending.wait());
        for step in 0..4 {
            value.store(step, Ordering::SeqCst);
            changed.notify();
        }
        assert_eq!(waiting.join().unwrap(), 3);
    }

    #[test]
    fn thread_stops_waiting_at_timeout() {
        let (_value, _changed, pending) = above_two();
        assert_eq!(pending.wait_timeout(Duration::from_millis(1)), None);
    }
}
