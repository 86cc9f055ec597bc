//! The handle of a running member.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use gossip_core::swarm::{PublishError, Stats, Ticket, Verdict};
use gossip_core::{NodeId, Order, SealError, SealKey, SealKeyId};
use tracing::info;

use super::builder::{Builder, Settings};
use super::engine::SwarmEngine;
use super::events::Events;
use super::member::Member;
use super::{Contact, Core};
use crate::shared::publish::Publish;
use crate::{Driven, Error, Pending};

/// The handle of a running member of a swarm. Threads and tasks share it by cloning.
///
/// A method that takes time begins at the call and returns a [`Pending`], which async code awaits and a thread waits
/// for. When the last clone of the handle is dropped, the member stops without leaving, as if it had crashed.
#[derive(Clone)]
#[must_use = "the member stops when its last handle is dropped"]
pub struct Swarm {
    running: Arc<StopOnDrop>,
    order: Order,
}

/// Stops the member when the last handle is gone.
struct StopOnDrop {
    member: Arc<Member>,
    engine: Arc<SwarmEngine>,
}

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.member.shared.stop();
    }
}

impl Swarm {
    pub(super) fn start(engine: Arc<SwarmEngine>, settings: Settings) -> Result<Self, Error> {
        let seeds = settings.seeds.clone();
        let member = Member::new(engine.link(), settings)?;
        engine.add(&member)?;
        let swarm =
            Self { running: Arc::new(StopOnDrop { member, engine }), order: Order::default() };
        info!(node = %swarm.id(), bound = %swarm.local_addr(), swarm = swarm.name(), ?seeds, "started");
        Ok(swarm)
    }

    fn member(&self) -> &Arc<Member> {
        &self.running.member
    }

    /// Returns the id of this member, which is the origin of its messages.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.member().id
    }

    /// Returns the name of the swarm.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.member().name
    }

    /// Returns the address to which the socket is bound.
    #[must_use]
    pub fn local_addr(&self) -> SocketAddr {
        self.running.engine.link().local_addr
    }

    /// Publishes a message to all members, this one included. Completes with the sequence number once the message is
    /// queued, which is mostly at the call. **Await [`leave`](Self::leave) before the program ends**, or its last messages
    /// may never get out.
    ///
    /// It waits while the member has no peer, however long that is, and while it is ahead of its
    /// [rate limit](super::Config::bytes_per_second). Messages leave in the order of the calls.
    /// **Dropping the `Pending` withdraws a message that still waits.**
    ///
    /// # Errors
    ///
    /// [`PublishError::TooLarge`] with the limit; [`Stopped`](PublishError::Stopped).
    pub fn publish(&self, payload: impl AsRef<[u8]>) -> Pending<Result<u64, PublishError>> {
        self.member().shared.publish((), self.order, payload.as_ref())
    }

    /// Publishes as [`publish`](Self::publish) does, if the message need not wait.
    ///
    /// # Errors
    ///
    /// The same as of [`publish`](Self::publish), and [`PublishError::NoContact`] or [`Busy`](PublishError::Busy) if
    /// the message would have to wait.
    pub fn try_publish(&self, payload: impl AsRef<[u8]>) -> Result<u64, PublishError> {
        let payload = payload.as_ref();
        self.member().shared.command(|state, now| state.try_publish(now, (), self.order, payload))
    }

    /// Returns a handle that publishes in this order. It is [`Order::Fifo`] at first. With [`Order::None`] members
    /// report the messages as they arrive, so that none waits for another.
    pub fn order(&self, order: Order) -> Self {
        Self { order, ..self.clone() }
    }

    /// Returns a reader of messages and all other events. The first reader of a member begins at the member's start,
    /// and each further one at the call.
    ///
    /// So a member keeps up to a [backlog](Builder::backlog) for its first reader. One that only passes messages on
    /// saves that memory with `drop(swarm.events())`.
    #[must_use]
    pub fn events(&self) -> Events {
        Events::new(self.member())
    }

    /// Answers an [`Event::Pending`](gossip_core::swarm::Event::Pending), as a member with
    /// [`Config::judge`](super::Config::judge) must. A message that is accepted travels on, and comes as
    /// [`Event::Message`](gossip_core::swarm::Event::Message).
    ///
    /// Returns `false` if the message waits for no verdict: it has one, or has become a gap, or the member has stopped.
    pub fn judge(&self, ticket: Ticket, verdict: Verdict) -> bool {
        self.member()
            .shared
            .command(|state, now| !state.is_ending() && state.core.judge(now, ticket, verdict))
    }

    /// Returns the members with which this one exchanges datagrams. In a large swarm they are a small part of all.
    #[must_use]
    pub fn contacts(&self) -> Vec<Contact> {
        self.read(|core| core.contacts().cloned().collect())
    }

    /// Returns the counters of this member since its start.
    #[must_use]
    pub fn stats(&self) -> Stats {
        self.read(|core| *core.stats())
    }

    /// Calls `f` with the state of the protocol, under the rules of [`Gossip::read`](crate::Gossip::read).
    ///
    /// # Panics
    ///
    /// `f` commands the member that it reads, or reads its events.
    pub fn read<R>(&self, f: impl FnOnce(&Core) -> R) -> R {
        self.member().shared.view(|state| f(&state.core))
    }

    /// Waits until `condition` holds, as in `swarm.until(|core| core.contacts().count() >= 3)`. Completes with `false`
    /// if the member stopped before. `condition` is called after each change, as by [`read`](Self::read).
    pub fn until(&self, condition: impl Fn(&Core) -> bool + Send + 'static) -> Pending<bool> {
        self.member().shared.until(move |state| condition(&state.core))
    }

    /// Replaces the seeds of [`Builder::seeds`].
    ///
    /// # Errors
    ///
    /// [`Error::NoPort`] with the first seed that has port 0, or none that is valid. Nothing changed.
    pub fn set_seeds<S: ToString>(&self, seeds: impl IntoIterator<Item = S>) -> Result<(), Error> {
        self.member().set_seeds(seeds)
    }

    /// Tells this member that the network has changed, as from Wi-Fi to mobile. It checks all peers at once, and is
    /// served at its new address within a few RTTs. A needless call costs a ping per peer, and some seconds of
    /// searching.
    ///
    /// Without this hint an idle member is deaf for up to [`keep_alive`](super::Config::keep_alive), and then catches
    /// up. Either way the socket must be bound to `0.0.0.0` or `[::]`. Each [sibling](Self::sibling) needs its own
    /// call.
    pub fn network_changed(&self) {
        self.member().shared.command(|state, now| state.core.network_changed(now));
    }

    /// Prepares a member of another swarm on the same socket. It starts at once, without a task or thread of its own.
    ///
    /// **It inherits no option**: give it its own seeds, keys and block list. Each member stops on its own, and the
    /// socket is closed after the last.
    pub fn sibling(&self, name: impl Into<String>) -> Builder<Result<Self, Error>> {
        let engine = Arc::clone(&self.running.engine);
        Builder::started_by(|settings| Self::start(engine, settings)).name(name)
    }

    /// Adds a secret key, which opens from now on and seals once it is promoted.
    ///
    /// # Errors
    ///
    /// [`SealError::Known`], [`SealError::Full`], or [`SealError::NoKey`] if the member started without any.
    pub fn add_seal_key(&self, key: SealKey) -> Result<(), SealError> {
        self.member().shared.command(|state, _| state.core.add_seal_key(key))
    }

    /// Seals with this key from now on. Add it on all members first: no member can tell whether all others have it.
    ///
    /// # Errors
    ///
    /// [`SealError::Unknown`].
    pub fn promote_seal_key(&self, id: SealKeyId) -> Result<(), SealError> {
        self.member().shared.command(|state, _| state.core.promote_seal_key(id))
    }

    /// Removes a secret key, which opens nothing any more.
    ///
    /// # Errors
    ///
    /// [`SealError::Unknown`] or [`SealError::Primary`].
    pub fn remove_seal_key(&self, id: SealKeyId) -> Result<(), SealError> {
        self.member().shared.command(|state, _| state.core.remove_seal_key(id))
    }

    /// Hands the published messages over to peers and leaves the swarm, within
    /// [`Config::leave_timeout`](super::Config::leave_timeout). Completes when [`stopped`](Self::stopped) does, with
    /// whether peers have taken the messages. Calls of [`publish`](Self::publish) that still wait fail.
    pub fn leave(&self) -> Pending<bool> {
        self.member().shared.command(|state, now| state.core.leave(now));
        self.after_stop(Core::is_heard)
    }

    /// Stops without notifying its peers. Completes as [`stopped`](Self::stopped) does.
    pub fn shutdown(&self) -> Pending<()> {
        self.member().shared.stop();
        self.stopped()
    }

    /// Waits until the member has stopped for any reason and, if it was the last on its socket, that is closed.
    pub fn stopped(&self) -> Pending<()> {
        self.after_stop(|_| ())
    }

    fn after_stop<T: Send + 'static>(&self, read: fn(&Core) -> T) -> Pending<T> {
        let engine = Arc::clone(&self.running.engine);
        self.member().shared.after_stop(move |shared| {
            if engine.is_closed() {
                shared.link.join_thread();
            }
            shared.view(|state| read(&state.core))
        })
    }
}

impl fmt::Debug for Swarm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut debug = f.debug_struct("Swarm");
        debug.field("name", &self.name()).field("id", &self.id());
        debug.field("local_addr", &self.local_addr()).finish_non_exhaustive()
    }
}
