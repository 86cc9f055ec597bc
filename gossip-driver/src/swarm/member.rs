//! The member of one swarm behind its lock, and the conditions to wait for.

use std::fmt;
use std::net::SocketAddr;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use gossip_core::swarm::{Local, PublishError};
use gossip_core::{Instant, NodeId, Order};

use super::Core;
use super::builder::{Blocked, Settings};
use super::state::State;
use crate::entropy::entropy;
use crate::seeds::resolve::{Resolver, seed};
use crate::shared::DriverState;
use crate::shared::lock::Lock;
use crate::topics::publishers::{Published, Refusal};
use crate::wait::notifier::Notifier;
use crate::{Error, Link, Pending, trace};

pub(super) struct Member {
    pub(super) id: NodeId,
    pub(super) name: String,
    pub(super) state: Lock<State>,
    /// Whether the state is ending, for a look without the lock. It never becomes false again.
    is_ending: AtomicBool,
    /// Notified after each input and command.
    pub(super) changed: Notifier,
    /// Notified after each update for the readers.
    pub(super) published: Notifier,
    /// Notified when the member has stopped.
    pub(super) ended: Notifier,
    blocked: Blocked,
    resolver: Resolver,
    link: Arc<Link>,
}

// A closure that panics can only read the state.
impl UnwindSafe for Member {}
impl RefUnwindSafe for Member {}

impl fmt::Debug for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Member")
            .field("id", &self.id)
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

impl Member {
    pub(super) fn new(link: &Arc<Link>, mut settings: Settings) -> Result<Arc<Self>, Error> {
        let id = settings.id()?;
        let local = Local::new(id).name(&*settings.name).key_ring(settings.key_ring);
        #[cfg(feature = "signed")]
        let local = match settings.identity {
            Some(identity) => local.signed(identity),
            None => local,
        };
        let entropy = entropy().map_err(Error::System)?;
        let core = Core::new(link.clock.now(), local, settings.config, entropy)?;
        let member = Self {
            id,
            name: settings.name,
            state: Lock::new(State::new(&link.clock, core, settings.backlog)),
            is_ending: AtomicBool::new(false),
            changed: Notifier::default(),
            published: Notifier::default(),
            ended: Notifier::default(),
            blocked: settings.blocked,
            resolver: Resolver::default(),
            link: Arc::clone(link),
        };
        member.set_seeds(settings.seeds)?;
        Ok(Arc::new(member))
    }

    /// Passes an input to the member. Once it is unlocked, notifies all waiters and writes the log.
    fn with<R>(&self, f: impl FnOnce(&mut State, Instant) -> R) -> R {
        let mut state = self.state.lock();
        let now = self.link.clock.now();
        state.follow_wall_clock(now, &self.link.clock);
        let result = f(&mut state, now);
        let news = state.settle(now);
        self.is_ending.store(state.is_ending(), Ordering::Release);
        drop(state);
        self.changed.notify();
        if news.has_published {
            self.published.notify();
        }
        news.served.iter().for_each(Notifier::notify);
        news.log.iter().for_each(|update| update.log(self.id, &self.name));
        result
    }

    /// Passes a command to the member as [`with`](Self::with) does, and wakes the driver.
    pub(super) fn command<R>(&self, f: impl FnOnce(&mut State, Instant) -> R) -> R {
        let result = self.with(f);
        self.link.wake_driver();
        result
    }

    pub(super) fn handle_datagram(&self, from: SocketAddr, datagram: &mut [u8]) {
        if !self.blocked.contains(from) {
            let result = self.with(|state, now| state.handle_datagram(now, from, datagram));
            trace::received(self.id, from, datagram.len(), result);
        }
    }

    /// Writes the next datagram to `buf`. Returns its length and its receiver.
    pub(super) fn poll_datagram(&self, buf: &mut [u8]) -> Option<(usize, SocketAddr)> {
        loop {
            let transmit = self.state.lock().core.poll_transmit(self.link.clock.now(), buf)?;
            if !self.blocked.contains(transmit.to) {
                trace::sent(self.id, transmit.to, transmit.bytes.len());
                return Some((transmit.bytes.len(), self.link.reachable(transmit.to)));
            }
        }
    }

    pub(super) fn handle_timeout(self: &Arc<Self>) {
        let names = self.with(State::handle_timeout);
        let member = Arc::clone(self);
        self.resolver.resolve_seeds(names, move |name, result| {
            member.command(|state, now| state.seed_resolved(now, name, result));
        });
    }

    pub(super) fn set_seeds(&self, seeds: impl IntoIterator<Item: ToString>) -> Result<(), Error> {
        let seeds =
            seeds.into_iter().map(|text| seed(&text.to_string())).collect::<Result<_, _>>()?;
        self.command(|state, now| state.set_seeds(now, seeds));
        Ok(())
    }

    /// Publishes a message. Without room or a contact, it waits for its turn.
    pub(super) fn publish(
        self: &Arc<Self>,
        payload: &[u8],
        order: Order,
    ) -> Pending<Published<PublishError>> {
        let published = self.command(|state, now| match state.publish(now, payload, order) {
            Err(error) if error.is_temporary() => {
                Err(state.publishers.wait((), order, payload.into()))
            }
            published => Ok(published),
        });
        match published {
            Ok(published) => Pending::ready(published),
            Err((ticket, done)) => {
                let waiting = Waiting { member: Arc::clone(self), ticket };
                Pending::new(&done, move || {
                    waiting.member.state.lock().publishers.take(waiting.ticket)
                })
            }
        }
    }

    /// Returns whether the member has left or is told to stop. It may still have datagrams to send.
    pub(super) fn is_ending(&self) -> bool {
        self.is_ending.load(Ordering::Acquire)
    }

    /// Tells the driver to let the member go.
    pub(super) fn stop(&self) {
        self.command(|state, _| {
            if state.driver == DriverState::Running {
                state.driver = DriverState::Stopping;
            }
        });
    }

    /// Ends all waiting: the driver has let the member go.
    pub(super) fn end(&self) {
        self.resolver.clear();
        self.with(|state, _| state.driver = DriverState::Stopped);
        self.published.notify();
        self.ended.notify();
    }
}

/// A caller that waits to publish. Dropping it withdraws its message.
struct Waiting {
    member: Arc<Member>,
    ticket: u64,
}

impl Drop for Waiting {
    fn drop(&mut self) {
        // The next one may be smaller, and have room.
        self.member.command(|state, _| state.publishers.withdraw((), self.ticket));
    }
}
