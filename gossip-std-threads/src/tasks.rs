//! A minimal executor, which runs the futures of connections on the driver's thread.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Instant;

use mio::Token;
use mio::event::Event;

pub(crate) struct Tasks {
    /// No token is used twice.
    tasks: BTreeMap<Token, Task>,
    next: usize,
    schedule: Arc<Schedule>,
}

struct Task {
    future: Pin<Box<dyn Future<Output = ()> + Send>>,
    handle: Arc<TaskHandle>,
}

struct Schedule {
    woken: Mutex<BTreeSet<Token>>,
    timers: Mutex<BTreeSet<(Instant, Token)>>,
    driver: Waker,
}

impl Tasks {
    pub(crate) fn new(driver: Waker) -> Self {
        let schedule = Schedule { woken: Mutex::default(), timers: Mutex::default(), driver };
        Self { tasks: BTreeMap::new(), next: 0, schedule: Arc::new(schedule) }
    }

    /// Adds a task and polls it once.
    pub(crate) fn spawn<F>(&mut self, task: impl FnOnce(Arc<TaskHandle>) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let token = Token(self.next);
        self.next += 1;
        let handle = Arc::new(TaskHandle {
            token,
            is_readable: AtomicBool::new(true),
            is_closed: AtomicBool::new(false),
            schedule: Arc::clone(&self.schedule),
        });
        self.tasks.insert(token, Task { future: Box::pin(task(Arc::clone(&handle))), handle });
        self.poll(token);
    }

    /// Polls the task of an event's socket, if there is one.
    pub(crate) fn handle_event(&mut self, event: &Event) {
        let Some(Task { handle, .. }) = self.tasks.get(&event.token()) else { return };
        handle.is_readable.store(true, Ordering::Relaxed);
        handle.is_closed.fetch_or(event.is_read_closed() || event.is_error(), Ordering::Relaxed);
        self.poll(event.token());
    }

    fn poll(&mut self, token: Token) {
        let Some(Task { future, handle }) = self.tasks.get_mut(&token) else { return };
        let waker = Waker::from(Arc::clone(handle));
        if future.as_mut().poll(&mut Context::from_waker(&waker)).is_ready() {
            self.tasks.remove(&token);
        }
    }

    /// Polls the tasks that have been woken, or whose timers have expired.
    pub(crate) fn poll_woken(&mut self) {
        let now = Instant::now();
        let mut woken = std::mem::take(&mut *lock(&self.schedule.woken));
        woken.extend(
            lock(&self.schedule.timers).range(..(now, Token(usize::MAX))).map(|(_, token)| token),
        );
        for token in woken {
            self.poll(token);
        }
    }

    /// Returns when to call [`poll_woken`](Self::poll_woken).
    pub(crate) fn deadline(&self, now: Instant) -> Option<Instant> {
        if !lock(&self.schedule.woken).is_empty() {
            return Some(now);
        }
        lock(&self.schedule.timers).first().map(|(deadline, _)| *deadline)
    }
}

/// A task's waker and timer, and the readiness of its socket.
pub(crate) struct TaskHandle {
    /// The token with which to register the task's socket.
    pub(crate) token: Token,
    is_readable: AtomicBool,
    is_closed: AtomicBool,
    schedule: Arc<Schedule>,
}

impl TaskHandle {
    /// Returns whether a read may succeed. The end of a stream can share its event with the last bytes.
    pub(crate) fn is_readable(&self) -> bool {
        self.is_readable.load(Ordering::Relaxed) || self.is_closed.load(Ordering::Relaxed)
    }

    pub(crate) fn clear_readable(&self) {
        self.is_readable.store(false, Ordering::Relaxed);
    }

    pub(crate) fn sleep_until(self: &Arc<Self>, deadline: Instant) -> Sleep {
        lock(&self.schedule.timers).insert((deadline, self.token));
        Sleep { task: Arc::clone(self), deadline }
    }
}

impl Wake for TaskHandle {
    fn wake(self: Arc<Self>) {
        lock(&self.schedule.woken).insert(self.token);
        self.schedule.driver.wake_by_ref();
    }
}

pub(crate) struct Sleep {
    task: Arc<TaskHandle>,
    deadline: Instant,
}

impl Future for Sleep {
    type Output = ();

    fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<()> {
        if self.deadline <= Instant::now() { Poll::Ready(()) } else { Poll::Pending }
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        lock(&self.task.schedule.timers).remove(&(self.deadline, self.task.token));
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
