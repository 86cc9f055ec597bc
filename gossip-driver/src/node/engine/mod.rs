//! The engine: the node behind one lock, and the conditions to wait for.

mod adapter;
pub(crate) mod lock;
#[cfg(feature = "signal")]
pub(crate) mod signals;
mod state;
#[cfg(test)]
mod tests;

use std::fmt;
use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, RefUnwindSafe, UnwindSafe, catch_unwind};
#[cfg(feature = "signal")]
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, TryLockError};
use std::time::Instant;

use gossip_core::{CommandError, Config, NodeId};

use self::lock::{Lock, Locked};
pub(crate) use self::state::{DriverState, State, members};
use crate::adapter::link::Link;
use crate::clock::Clock;
#[cfg(feature = "metrics")]
use crate::metrics::exporter::Exporter;
use crate::requests::admission::Admission;
use crate::requests::serving::Serving;
use crate::seeds::resolve::Resolver;
use crate::wait::notifier::Notifier;
use crate::{Node, Pending};

/// A node behind one lock. Handles command it, subscribers hear from it, and an adapter drives it
/// with the verbs of the core.
///
/// The adapter passes what its sockets receive to [`handle_datagram`](Self::handle_datagram),
/// [`Served::handle_request`](crate::adapter::Served::handle_request) and [`handle_reply`](Self::handle_reply). After each of
/// these, and when [`woken`](Self::woken) completes, it drains
/// [`poll_transmit`](Self::poll_transmit) and [`poll_request`](Self::poll_request). It sleeps until
/// [`poll_timeout`](Self::poll_timeout) and then calls [`handle_timeout`](Self::handle_timeout). It
/// goes on until [`is_ending`](Self::is_ending), whatever errors its sockets return. Each call takes
/// the lock on its own.
pub struct Engine {
    state: Lock<State>,
    /// Notified after each input and command.
    pub(crate) changed: Notifier,
    /// Notified after each published event.
    pub(crate) published: Notifier,
    /// Notified after each event of a query. The subscribers of topics have a notifier each.
    pub(crate) delivered: Notifier,
    /// Notified when the driver has stopped, so that those who wait for nothing else sleep until then.
    ended: Notifier,
    pub(crate) link: Arc<Link>,
    pub(crate) resolver: Resolver,
    /// Locked after the state, if both are.
    pub(crate) serving: Mutex<Serving>,
    #[cfg(feature = "metrics")]
    pub(crate) exporter: Exporter,
    /// Held while the log is being written.
    logging: Mutex<()>,
    /// Held while a file is being written.
    saving: Mutex<()>,
    /// Whether a signal has asked the node to leave.
    #[cfg(feature = "signal")]
    is_signalled: AtomicBool,
    pub(crate) config: Config,
}

// A closure that panics can only read the node, and all else is intact after a panic.
impl UnwindSafe for Engine {}
impl RefUnwindSafe for Engine {}

impl fmt::Debug for Engine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Engine").field("id", &self.link.id).finish_non_exhaustive()
    }
}

impl Engine {
    pub(crate) fn new(clock: Clock, state: State) -> Self {
        let (id, config) = (state.node.local().id(), state.node.config().clone());
        let local_addr = state.own_address.bound;
        #[cfg(feature = "metrics")]
        let exporter = Exporter::new(&state.node);
        let requests = &config.requests;
        let serving = Serving::new(Admission::new(requests.timeout, requests.max_frame));
        let engine = Self {
            state: Lock::new(state),
            changed: Notifier::default(),
            published: Notifier::default(),
            delivered: Notifier::default(),
            ended: Notifier::default(),
            link: Link::new(id, local_addr, clock),
            resolver: Resolver::default(),
            serving: Mutex::new(serving),
            #[cfg(feature = "metrics")]
            exporter,
            logging: Mutex::default(),
            saving: Mutex::default(),
            #[cfg(feature = "signal")]
            is_signalled: AtomicBool::new(false),
            config,
        };
        engine.command(|state, now| {
            let known: Vec<_> = state.seeds.addresses().collect();
            state.contact(now, known);
        });
        engine
    }

    pub(crate) fn id(&self) -> NodeId {
        self.link.id
    }

    pub(crate) fn local_addr(&self) -> SocketAddr {
        self.link.local_addr
    }

    #[track_caller]
    pub(crate) fn lock(&self) -> Locked<'_, State> {
        self.state.lock()
    }

    /// Returns the time of the runtime, which may run apart from the system's in tests.
    #[must_use]
    pub fn instant(&self) -> Instant {
        self.link.clock.instant()
    }

    #[cfg(test)]
    pub(crate) fn clock(&self) -> &Clock {
        &self.link.clock
    }

    /// Returns the node's time.
    pub(crate) fn now(&self) -> gossip_core::Instant {
        self.link.clock.now()
    }

    /// Waits for the turn to write a file.
    pub(crate) fn saving(&self) -> MutexGuard<'_, ()> {
        self.saving.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Calls a closure of the application with the node, which does not change meanwhile.
    pub(crate) fn read<R>(&self, f: impl FnOnce(&Node) -> R) -> R {
        self.view(|state| f(&state.node))
    }

    /// Calls a closure with the state, which does not change meanwhile. The closure may ask this node again.
    pub(crate) fn view<R>(&self, f: impl FnOnce(&State) -> R) -> R {
        self.state.view(f)
    }

    /// Passes an input to the node, publishes its events, and notifies all waiters.
    pub(crate) fn with<R>(&self, f: impl FnOnce(&mut State, gossip_core::Instant) -> R) -> R {
        let mut state = self.lock();
        let now = self.link.clock.now();
        // Before the input: after a sleep it may be about anything that happened meanwhile.
        state.follow_wall_clock(now, &self.link.clock);
        let result = f(&mut state, now);
        state.drain_events(now);
        let served = state.serve_publishers(now);
        let has_log = !state.log.is_empty();
        let has_stopped = state.driver == DriverState::Stopped;
        let has_published = std::mem::take(&mut state.has_published);
        let has_delivered = std::mem::take(&mut state.has_delivered);
        let subscribers = state.topic_subscribers.take_due();
        drop(state);
        self.changed.notify();
        if has_stopped {
            self.ended.notify();
        }
        if has_published {
            self.published.notify();
        }
        if has_delivered {
            self.delivered.notify();
        }
        if !served.is_empty() {
            self.link.wake_driver();
        }
        subscribers.iter().chain(&served).for_each(Notifier::notify);
        if has_log {
            self.write_log();
        }
        result
    }

    /// Writes what there is to log, in its order. If a thread is at it already, that one goes on: it may be this one.
    fn write_log(&self) {
        while self.view(|state| !state.log.is_empty()) {
            let _turn = match self.logging.try_lock() {
                Ok(turn) => turn,
                Err(TryLockError::Poisoned(turn)) => turn.into_inner(),
                Err(TryLockError::WouldBlock) => return,
            };
            let log = self.lock().log.take();
            log.into_iter().for_each(|entry| entry.log(self.link.id));
        }
    }

    /// Passes a command to the node as [`with`](Self::with) does, and wakes the driver.
    pub(crate) fn command<R>(&self, f: impl FnOnce(&mut State, gossip_core::Instant) -> R) -> R {
        let result = self.with(f);
        self.link.wake_driver();
        result
    }

    /// Runs a command of the node, unless the driver has stopped.
    pub(crate) fn command_node<R>(
        &self,
        f: impl FnOnce(&mut Node, gossip_core::Instant) -> Result<R, CommandError>,
    ) -> Result<R, CommandError> {
        self.command(|State { node, driver, .. }, now| match driver {
            DriverState::Running | DriverState::Leaving => f(node, now),
            DriverState::Stopping | DriverState::Stopped => Err(CommandError::Stopped),
        })
    }

    /// Waits until `condition` holds. Completes with `false` if the node has stopped.
    pub(crate) fn until(
        self: &Arc<Self>,
        condition: impl Fn(&State) -> bool + Send + 'static,
    ) -> Pending<bool> {
        let engine = Arc::clone(self);
        Pending::new(&self.changed, move || {
            engine.view(|state| match condition(state) {
                false if state.driver != DriverState::Stopped => None,
                holds => Some(holds),
            })
        })
    }

    /// Waits until the driver has stopped.
    pub(crate) fn stopped(self: &Arc<Self>) -> Pending<()> {
        let engine = Arc::clone(self);
        Pending::new(&self.ended, move || {
            let stopped = engine.view(|state| state.driver == DriverState::Stopped);
            stopped.then(|| engine.link.join_thread())
        })
    }

    /// Tells the node to leave, which also ends the waiting for joins.
    pub(crate) fn leave(&self) {
        self.command(|state, now| {
            if state.driver == DriverState::Running {
                state.driver = DriverState::Leaving;
                state.joins.stop();
            }
            state.node.leave(now);
        });
    }

    /// Tells the driver to stop.
    pub(crate) fn stop(&self) {
        self.command(|state, _| {
            if matches!(state.driver, DriverState::Running | DriverState::Leaving) {
                state.driver = DriverState::Stopping;
            }
        });
    }

    /// Ends all waiting once the files are written. The driver has stopped, and its sockets are
    /// closed.
    pub(crate) fn finish(self: &Arc<Self>) {
        self.stop();
        let has_files = {
            let mut state = self.lock();
            state.shut_down_node();
            state.snapshot_writer.is_some() || state.keys_writer.is_some()
        };
        if has_files {
            self.on_file_thread(|engine| {
                let save = || {
                    engine.save_keys();
                    engine.save_snapshot();
                };
                // A log that fails may panic, and others wait for the end.
                let _ = catch_unwind(AssertUnwindSafe(save));
                engine.end();
            });
        } else {
            self.end();
        }
    }

    fn end(&self) {
        self.resolver.clear();
        self.with(|state, _| {
            state.driver = DriverState::Stopped;
            state.joins.stop();
            state.topic_subscribers.end();
        });
        #[cfg(feature = "metrics")]
        self.export_metrics();
        self.published.notify();
        self.delivered.notify();
    }
}
