//! The state of a node or a swarm member behind its lock, shared by the driver, the handles and the readers.

pub(crate) mod id;
pub(crate) mod link;
mod lock;
mod log;
pub(crate) mod publish;

use std::sync::Arc;

use gossip_core::{CommandError, Instant};

use self::id::SharedId;
use self::link::Link;
use self::lock::{Lock, Locked};
use self::log::LogQueue;
use crate::clock::Clock;
use crate::resolver::Resolver;
use crate::wait::{Notifier, Notifiers, Pending};

/// A state machine of the core, with the driver's queues around it.
pub(crate) trait Protocol: Send + Sync + 'static {
    type LogEntry: Send;

    fn driver(&self) -> DriverState;

    fn driver_mut(&mut self) -> &mut DriverState;

    /// Reacts to a step of the wall clock. It runs before each input, which may be the first after a suspend.
    fn sync_wall_clock(&mut self, now: Instant, clock: &Clock);

    /// Moves the core's events to the readers, and publishes the messages that need not wait any longer. It runs after
    /// each input.
    fn take_effects(&mut self, now: Instant) -> Effects<Self::LogEntry>;
}

/// The work that must wait until the state is unlocked, because wakers and the log run foreign code.
pub(crate) struct Effects<E> {
    /// Whether the readers of events have something new.
    pub(crate) has_published: bool,
    /// Whether there may be output that the driver does not know of.
    pub(crate) wakes_driver: bool,
    /// The other readers and publishers to wake.
    pub(crate) notifiers: Notifiers,
    pub(crate) log: Vec<E>,
}

/// A protocol behind one lock, and the conditions to wait for.
pub(crate) struct Shared<S: Protocol> {
    state: Lock<S>,
    /// Notified after each input and command.
    pub(crate) changed: Notifier,
    /// Notified after each update for the readers of events, and at the end.
    pub(crate) published: Notifier,
    /// Notified only at the end, so that waiting for it costs nothing.
    pub(crate) stopped: Notifier,
    pub(crate) link: Arc<Link>,
    pub(crate) resolver: Resolver,
    log: LogQueue<S::LogEntry>,
}

impl<S: Protocol> Shared<S> {
    pub(crate) fn new(
        link: &Arc<Link>,
        node: impl Into<SharedId>,
        state: S,
        write_log: impl Fn(S::LogEntry) + Send + Sync + 'static,
    ) -> Arc<Self> {
        Arc::new(Self {
            state: Lock::new(node, state),
            changed: Notifier::default(),
            published: Notifier::default(),
            stopped: Notifier::default(),
            link: Arc::clone(link),
            resolver: Resolver::default(),
            log: LogQueue::new(write_log),
        })
    }

    /// Locks the state for a change that nobody waits for.
    #[track_caller]
    pub(crate) fn lock(&self) -> Locked<'_, S> {
        self.state.lock()
    }

    /// Calls a closure with the state, which does not change meanwhile. The closure may read it again.
    pub(crate) fn view<R>(&self, f: impl FnOnce(&S) -> R) -> R {
        self.state.view(f)
    }

    /// Passes an input to the state. Once that is unlocked, notifies all waiters and writes the log.
    pub(crate) fn update<R>(&self, f: impl FnOnce(&mut S, Instant) -> R) -> R {
        let mut state = self.lock();
        let now = self.link.clock.now();
        state.sync_wall_clock(now, &self.link.clock);
        let result = f(&mut state, now);
        let Effects { has_published, wakes_driver, notifiers, log } = state.take_effects(now);
        let has_stopped = state.driver() == DriverState::Stopped;
        let has_log = !log.is_empty();
        if has_log {
            // Under the lock, so that the entries are in the order of the inputs.
            self.log.extend(log);
        }
        drop(state);
        self.changed.notify();
        if has_stopped {
            self.stopped.notify();
        }
        if has_published || has_stopped {
            self.published.notify();
        }
        if wakes_driver {
            self.link.wake_driver();
        }
        notifiers.iter().for_each(Notifier::notify);
        if has_log {
            self.log.flush();
        }
        result
    }

    /// Runs [`update`](Self::update), and wakes the driver.
    pub(crate) fn command<R>(&self, f: impl FnOnce(&mut S, Instant) -> R) -> R {
        let result = self.update(f);
        self.link.wake_driver();
        result
    }

    /// Waits until `condition` holds. Completes with `false` if the driver stops first.
    pub(crate) fn until(
        self: &Arc<Self>,
        condition: impl Fn(&S) -> bool + Send + 'static,
    ) -> Pending<bool> {
        let shared = Arc::clone(self);
        Pending::new(&self.changed, move || {
            shared.view(|state| {
                let holds = condition(state);
                (holds || state.driver() == DriverState::Stopped).then_some(holds)
            })
        })
    }

    /// Waits until the driver has stopped, and completes with the result of `then`.
    pub(crate) fn after_stop<T>(
        self: &Arc<Self>,
        then: impl Fn(&Self) -> T + Send + 'static,
    ) -> Pending<T> {
        let shared = Arc::clone(self);
        Pending::new(&self.stopped, move || {
            (shared.view(S::driver) == DriverState::Stopped).then(|| then(&shared))
        })
    }

    /// Tells the driver to stop.
    pub(crate) fn stop(&self) {
        self.command(|state, _| {
            if matches!(state.driver(), DriverState::Running | DriverState::Leaving) {
                *state.driver_mut() = DriverState::Stopping;
            }
        });
    }

    /// Marks the driver as stopped, which completes all pending operations. `close` ends the protocol's own queues.
    pub(crate) fn end(&self, close: impl FnOnce(&mut S)) {
        self.resolver.clear();
        self.update(|state, _| {
            *state.driver_mut() = DriverState::Stopped;
            close(state);
        });
    }
}

/// State of the adapter's driver.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum DriverState {
    Running,
    /// The node is leaving, and starts no new joins.
    Leaving,
    /// It will stop, without leaving.
    Stopping,
    /// It has stopped and closed its sockets.
    Stopped,
}

impl DriverState {
    /// Refuses a command once the driver is stopping.
    pub(crate) fn ensure_running(self) -> Result<(), CommandError> {
        match self {
            Self::Running | Self::Leaving => Ok(()),
            Self::Stopping | Self::Stopped => Err(CommandError::Stopped),
        }
    }

    /// Returns what a reader finds: the next item, `Some(None)` if no more will come, or `None` if it has not come
    /// yet.
    pub(crate) fn next_or_end<T>(self, item: Option<T>) -> Option<Option<T>> {
        if item.is_some() || self == Self::Stopped { Some(item) } else { None }
    }
}
