//! A minimal executor, which runs the futures of connections on the driver's thread.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Instant;

use mio::Token;

pub(crate) struct Tasks {
    /// No token is used twice.
    tasks: BTreeMap<Token, Task>,
    next: usize,
    schedule: Arc<Schedule>,
}

struct Task {
    future: Pin<Box<dyn Future<Output = ()> + Send>>,
    waker: Waker,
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
    pub(crate) fn spawn<F>(&mut self, task: impl FnOnce(TaskHandle) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let token = Token(self.next);
        self.next += 1;
        let handle = TaskHandle { token, schedule: Arc::clone(&self.schedule) };
        let waker = Waker::from(Arc::new(handle.clone()));
        self.tasks.insert(token, Task { future: Box::pin(task(handle)), waker });
        self.poll(token);
    }

    /// Polls the task with this token, if there is one.
    pub(crate) fn poll(&mut self, token: Token) {
        let Some(Task { future, waker }) = self.tasks.get_mut(&token) else { return };
        if future.as_mut().poll(&mut Context::from_waker(waker)).is_ready() {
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

/// A task's waker and timer.
#[derive(Clone)]
pub(crate) struct TaskHandle {
    /// The token with which to register the task's socket.
    pub(crate) token: Token,
    schedule: Arc<Schedule>,
}

impl TaskHandle {
    pub(crate) fn sleep_until(&self, deadline: Instant) -> Sleep {
        lock(&self.schedule.timers).insert((deadline, self.token));
        Sleep { task: self.clone(), deadline }
    }
}

impl Wake for TaskHandle {
    fn wake(self: Arc<Self>) {
        lock(&self.schedule.woken).insert(self.token);
        self.schedule.driver.wake_by_ref();
    }
}

pub(crate) struct Sleep {
    task: TaskHandle,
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
