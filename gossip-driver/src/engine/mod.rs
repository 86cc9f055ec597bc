//! The engine: the core's node and the driver's queues behind one lock.
//!
//! [`State`] is the data behind the lock, and [`io`] has the methods that an adapter's loop calls. Each feature has a
//! file that connects its queues to the core.

mod cause;
mod connections;
mod direct;
#[cfg(feature = "mdns")]
mod discovery;
pub(crate) mod driven;
mod events;
mod files;
mod io;
mod leases;
mod metrics;
mod queries;
mod ready;
mod revisions;
mod seeds;
#[cfg(feature = "signal")]
pub(crate) mod signals;
mod state;
#[cfg(test)]
mod tests;
mod topics;
mod waiters;

use std::fmt;
use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, RefUnwindSafe, UnwindSafe, catch_unwind};
use std::sync::Arc;
#[cfg(feature = "signal")]
use std::sync::atomic::AtomicBool;
use std::time::Instant;

use gossip_core::{CommandError, Config, NodeId};
use parking_lot::Mutex;

pub(crate) use self::ready::LastRun;
pub(crate) use self::state::{State, members};
use crate::clock::Clock;
use crate::connections::budget::IdleBudget;
use crate::connections::incoming::Connections;
use crate::connections::streams::Pools;
#[cfg(feature = "metrics")]
use crate::metrics::exporter::Exporter;
use crate::shared::link::Link;
use crate::shared::{DriverState, Shared};
use crate::wait::Notifier;
use crate::{Node, Pending};

/// A node behind a lock, shared by the application's handles and the adapter's driver.
///
/// Each method takes the lock separately. The [`adapter`](crate::adapter) module describes the full loop.
pub struct Engine {
    pub(crate) shared: Arc<Shared<State>>,
    pub(crate) link: Arc<Link>,
    /// Notified after each query event. Topic subscribers have their own notifiers.
    pub(crate) delivered: Notifier,
    /// Locked after the state, if both are.
    pub(crate) connections: Mutex<Connections>,
    pub(crate) idle_budget: IdleBudget,
    pub(crate) streams: Pools,
    #[cfg(feature = "metrics")]
    pub(crate) exporter: Exporter,
    /// Notified after each write to the keys file, and at the end.
    keys_written: Notifier,
    /// Held while the snapshot is being written.
    file_lock: Mutex<()>,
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
        f.debug_struct("Engine").field("id", &self.id()).finish_non_exhaustive()
    }
}

impl Engine {
    pub(crate) fn new(clock: Clock, state: State, idle_budget: IdleBudget) -> Self {
        let id = state.id.clone();
        let config = state.node.config().clone();
        let link = Link::new(id.clone(), state.local_address.bound, clock);
        #[cfg(feature = "metrics")]
        let exporter = Exporter::new(&state.node);
        Self {
            delivered: state.delivered.clone(),
            shared: Shared::new(&link, id.clone(), state, move |entry| entry.log(id.get())),
            link,
            connections: Mutex::new(Connections::new(&config.requests, idle_budget.clone())),
            idle_budget,
            streams: Pools::default(),
            #[cfg(feature = "metrics")]
            exporter,
            keys_written: Notifier::default(),
            file_lock: Mutex::default(),
            #[cfg(feature = "signal")]
            is_signalled: AtomicBool::new(false),
            config,
        }
    }

    /// Begins the join.
    pub(crate) fn start(&self, last_run: &LastRun, is_bootstrapped: bool) {
        self.shared.command(|state, now| {
            state.start_join(now, last_run);
            if is_bootstrapped {
                state.node.bootstrap(now);
            }
        });
    }

    pub(crate) fn id(&self) -> NodeId {
        self.link.id.get()
    }

    pub(crate) fn local_addr(&self) -> SocketAddr {
        self.link.local_addr
    }

    /// Returns the runtime's current time, which may differ from the system's in tests.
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

    /// Calls `f` with the node under the read lock.
    pub(crate) fn read<R>(&self, f: impl FnOnce(&Node) -> R) -> R {
        self.shared.view(|state| f(&state.node))
    }

    /// Runs a command of the node, unless the driver has stopped.
    pub(crate) fn command_node<R>(
        &self,
        f: impl FnOnce(&mut Node, gossip_core::Instant) -> Result<R, CommandError>,
    ) -> Result<R, CommandError> {
        self.shared.command(|State { node, driver, .. }, now| {
            driver.ensure_running()?;
            f(node, now)
        })
    }

    /// Waits until the driver has stopped.
    pub(crate) fn stopped(&self) -> Pending<()> {
        self.shared.after_stop(|shared| shared.link.join_thread())
    }

    /// Starts leaving, which also fails pending joins and ends the node's leases.
    pub(crate) fn leave(&self) {
        self.shared.command(|state, now| {
            if state.driver == DriverState::Running {
                state.driver = DriverState::Leaving;
                state.joins.stop();
                let clocks = state.clocks(now);
                state.leases.leave(&mut state.node, clocks);
                state.report_backlog(now);
            }
            state.node.leave(now);
        });
    }

    /// Writes the files and ends discovery, then completes all pending operations. The driver has already closed its
    /// sockets.
    pub(crate) fn finish(self: &Arc<Self>) {
        self.shared.stop();
        let may_block = {
            let mut state = self.shared.lock();
            state.shut_down_node();
            state.snapshot_writer.is_some()
                || state.keys_writer.is_some()
                || state.seeds.discovery.thread.is_some()
        };
        if may_block {
            self.spawn_file_write(|engine| {
                let save = || {
                    engine.save_last_keys();
                    engine.save_snapshot();
                };
                // A log subscriber may panic, which must not leave callers waiting for the shutdown.
                let _ = catch_unwind(AssertUnwindSafe(save));
                engine.join_discovery();
                // No background write may be in progress once the shutdown has completed.
                let _file_lock = engine.file_lock.lock();
                engine.end();
            });
        } else {
            self.end();
        }
    }

    /// Waits until the discovery thread has withdrawn the node's announcement.
    fn join_discovery(&self) {
        let Some(thread) = self.shared.lock().seeds.discovery.thread.take() else { return };
        thread.thread().unpark();
        let _ = thread.join();
    }

    fn end(&self) {
        self.shared.end(|state| {
            state.joins.stop();
            state.topic_subscribers.end();
            state.callers.end_lost(&mut state.node);
            state.revisions.on_stop();
            state.has_delivered = true;
        });
        self.keys_written.notify();
        #[cfg(feature = "metrics")]
        self.export_metrics();
    }
}
