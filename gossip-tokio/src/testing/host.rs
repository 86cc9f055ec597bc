//! The tasks that run at one address, which pause and lose power together.

use std::future::poll_fn;
use std::mem::take;
use std::sync::{Arc, Mutex, Weak};
use std::task::{Context, Poll, Waker, ready};

use gossip_driver::adapter::Engine;
use tokio::sync::Notify;
use tokio::task::{AbortHandle, JoinHandle, JoinSet};

use super::lock;

tokio::task_local! {
    static CURRENT: Arc<Host>;
}

#[derive(Debug, Default)]
pub(crate) struct Host {
    state: Mutex<State>,
    resumed: Notify,
}

#[derive(Debug, Default)]
struct State {
    is_paused: bool,
    /// The tasks that were woken during the pause.
    woken: Vec<Waker>,
    tasks: Vec<AbortHandle>,
    engine: Weak<Engine>,
}

impl Host {
    /// Returns the host of the calling task.
    pub(crate) fn current() -> Option<Arc<Self>> {
        CURRENT.try_with(Arc::clone).ok()
    }

    /// Runs a future whose child tasks belong to this host.
    pub(super) fn enter<F: Future>(
        self: &Arc<Self>,
        future: F,
    ) -> impl Future<Output = F::Output> + use<F> {
        CURRENT.scope(Arc::clone(self), future)
    }

    pub(crate) fn spawn<F>(self: &Arc<Self>, task: F) -> JoinHandle<F::Output>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        let handle = tokio::spawn(self.pausable(task));
        self.register(handle.abort_handle());
        handle
    }

    pub(crate) fn spawn_in(
        self: &Arc<Self>,
        tasks: &mut JoinSet<()>,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        self.register(tasks.spawn(self.pausable(task)));
    }

    fn pausable<F: Future>(self: &Arc<Self>, task: F) -> impl Future<Output = F::Output> + use<F> {
        let host = Arc::clone(self);
        let mut task = Box::pin(task);
        self.enter(poll_fn(move |cx| {
            ready!(host.poll_running(cx));
            task.as_mut().poll(cx)
        }))
    }

    fn poll_running(&self, cx: &Context<'_>) -> Poll<()> {
        let mut state = lock(&self.state);
        if !state.is_paused {
            return Poll::Ready(());
        }
        state.woken.push(cx.waker().clone());
        Poll::Pending
    }

    fn register(&self, task: AbortHandle) {
        let tasks = &mut lock(&self.state).tasks;
        // Pruning only a full list, and leaving as much room again, takes constant time per task.
        if tasks.len() == tasks.capacity() {
            tasks.retain(|task| !task.is_finished());
            tasks.reserve(tasks.len());
        }
        tasks.push(task);
    }

    pub(super) fn set_engine(&self, engine: &Arc<Engine>) {
        lock(&self.state).engine = Arc::downgrade(engine);
    }

    pub(super) fn pause(&self) {
        lock(&self.state).is_paused = true;
    }

    pub(super) fn resume(&self) {
        let mut state = lock(&self.state);
        state.is_paused = false;
        let woken = take(&mut state.woken);
        drop(state);
        // After SIGCONT, tokio also fires its timers before it notices the bytes that wait on connections.
        woken.into_iter().for_each(Waker::wake);
        self.resumed.notify_waiters();
    }

    /// Waits until the host is not paused.
    pub(super) async fn running(&self) {
        loop {
            let resumed = self.resumed.notified();
            if !lock(&self.state).is_paused {
                return;
            }
            resumed.await;
        }
    }

    /// Ends all tasks, and keeps the node from saving its files as it stops.
    pub(super) fn power_off(&self) {
        let State { tasks, engine, .. } = take(&mut *lock(&self.state));
        if let Some(engine) = engine.upgrade() {
            engine.abandon_files();
        }
        tasks.iter().for_each(AbortHandle::abort);
        self.resumed.notify_waiters();
    }
}
