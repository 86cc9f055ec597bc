//! User applications that run on simulated nodes.

use std::any::Any;
use std::time::Duration;

use gossip_core::events::{QueryId, QuestionId, SendId};
use gossip_core::lease::{Clocks, LeaseError, LeaseEvent, Tenure};
use gossip_core::{
    CommandError, Delivery, Event, Instant, Node, NodeId, Order, Scope, Targets, Topic,
};

use crate::host::leases::HostedLeases;
use crate::invariants::writes::{Write, Writes};
use crate::random::Random;
use crate::report::notes::Notes;

/// Your application logic, written as a state machine that runs on a simulated node.
///
/// An application shares its node's process: it is dropped when the process dies, and created again on restart. It runs
/// when the node reports an event, when its deadline passes, and when a test invokes it with
/// [`Sim::call`](crate::Sim::call). It interacts with the node through [`Cx`]. The [crate
/// documentation](crate#testing-your-application) has an example.
pub trait App: Any + Send {
    /// Handles an event from the node. The node's state already reflects the event.
    fn on_event(&mut self, cx: &mut Cx<'_>, event: &Event<u32>);

    /// Handles an event about a lease that the application has [requested](Cx::acquire_lease), or about the node's
    /// role as a voter (`seat` in the API).
    ///
    /// The queries that implement leases are not passed to [`on_event`](Self::on_event).
    fn on_lease_event(&mut self, _cx: &mut Cx<'_>, _event: &LeaseEvent) {}

    /// Handles the deadline returned by [`due`](Self::due).
    ///
    /// Afterwards, `due` must return a time in the future or `None`. Otherwise the simulation panics.
    fn on_timeout(&mut self, _cx: &mut Cx<'_>) {}

    /// Returns the application's next deadline, on the node's clock ([`Cx::now`]).
    fn due(&self) -> Option<Instant> {
        None
    }
}

/// The context passed to an [`App`], which gives access to its node, clocks and random numbers.
pub struct Cx<'a> {
    pub(crate) now: Instant,
    pub(crate) wall: u64,
    pub(crate) index: usize,
    pub(crate) node: &'a mut Node<u32>,
    pub(crate) leases: &'a mut HostedLeases,
    pub(crate) random: &'a mut Random,
    pub(crate) notes: &'a mut Notes,
    pub(crate) writes: &'a mut Writes,
    pub(crate) time: Instant,
}

impl Cx<'_> {
    /// Returns the time on the node's monotonic clock. It equals [`Sim::now`](crate::Sim::now) unless a fault has
    /// affected that clock.
    #[must_use]
    pub const fn now(&self) -> Instant {
        self.now
    }

    /// Returns the node's monotonic and wall clocks, for use with [`Tenure::is_held`] and [`Tenure::remaining`].
    #[must_use]
    pub const fn clocks(&self) -> Clocks {
        Clocks::new(self.now, self.wall)
    }

    /// Returns the node's index in the simulation.
    #[must_use]
    pub const fn index(&self) -> usize {
        self.index
    }

    /// Returns the node's id.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.node.local().id()
    }

    /// Returns the node, for reading its member list and keys.
    #[must_use]
    pub const fn node(&self) -> &Node<u32> {
        self.node
    }

    /// Returns this application's own deterministic random number generator.
    #[must_use]
    pub const fn random(&mut self) -> &mut Random {
        self.random
    }

    /// Sends a payload to one member.
    ///
    /// # Errors
    ///
    /// See [`Node::send`].
    pub fn send(
        &mut self,
        to: NodeId,
        payload: &[u8],
        delivery: Delivery,
    ) -> Result<SendId, CommandError> {
        self.node.send(self.now, to, payload, delivery)
    }

    /// Publishes a message to all members.
    ///
    /// # Errors
    ///
    /// See [`Node::publish`].
    pub fn publish(
        &mut self,
        topic: Topic,
        payload: &[u8],
        order: Order,
    ) -> Result<u64, CommandError> {
        self.node.publish(self.now, topic, payload, order)
    }

    /// Subscribes to a topic; see [`Node::subscribe`].
    pub fn subscribe(&mut self, topic: Topic) {
        self.node.subscribe(topic);
    }

    /// Unsubscribes from a topic; see [`Node::unsubscribe`].
    pub fn unsubscribe(&mut self, topic: Topic) {
        self.node.unsubscribe(topic);
    }

    /// Sends a query.
    ///
    /// # Errors
    ///
    /// See [`Node::query`].
    pub fn query(
        &mut self,
        topic: Topic,
        payload: &[u8],
        targets: &Targets,
        timeout: Duration,
    ) -> Result<QueryId, CommandError> {
        self.node.query(self.now, topic, payload, targets, timeout)
    }

    /// Accepts queries on a topic; see [`Node::accept_queries`].
    pub fn accept_queries(&mut self, topic: Topic) {
        self.node.accept_queries(topic);
    }

    /// Responds to a query.
    ///
    /// # Errors
    ///
    /// See [`Node::answer`].
    pub fn answer(&mut self, question: QuestionId, answer: &[u8]) -> Result<(), CommandError> {
        self.node.answer(self.now, question, answer)
    }

    /// Sets a key, and records the write for [`Sim::check_writes`](crate::Sim::check_writes).
    ///
    /// # Errors
    ///
    /// See [`Node::set_key`].
    pub fn set_key(
        &mut self,
        scope: Scope,
        key: &[u8],
        value: &[u8],
        ttl: Option<Duration>,
    ) -> Result<(), CommandError> {
        self.node.set_key(self.now, scope, key, value, ttl)?;
        self.writes.record(scope, key, Write::set(self.index, self.time, value, ttl));
        Ok(())
    }

    /// Removes a key, and returns whether the node had it. If it did, the removal is recorded for
    /// [`Sim::check_writes`](crate::Sim::check_writes).
    ///
    /// # Errors
    ///
    /// See [`Node::remove_key`].
    pub fn remove_key(&mut self, scope: Scope, key: &[u8]) -> Result<bool, CommandError> {
        let existed = self.node.remove_key(self.now, scope, key)?;
        if existed {
            self.writes.record(scope, key, Write::removal(self.index, self.time));
        }
        Ok(existed)
    }

    /// Replaces the node's metadata.
    ///
    /// # Errors
    ///
    /// See [`Node::set_meta`].
    pub fn set_meta(&mut self, meta: &[u8]) -> Result<(), CommandError> {
        self.node.set_meta(self.now, meta)
    }

    /// Starts competing for a lease. The node keeps competing, even after it loses the lease, until you release it.
    ///
    /// The cluster needs voters, which you appoint with [`Sim::set_seats`](crate::Sim::set_seats).
    ///
    /// # Errors
    ///
    /// See [`Leases::acquire`](gossip_core::lease::Leases::acquire).
    pub fn acquire_lease(&mut self, name: &str) -> Result<(), LeaseError> {
        self.leases.acquire(self.clocks(), name)
    }

    /// Releases a lease or stops waiting for it, without reporting an event; see
    /// [`Leases::release`](gossip_core::lease::Leases::release).
    pub fn release_lease(&mut self, name: &str) {
        let now = self.clocks();
        self.leases.release(self.node, now, name);
    }

    /// Returns the node's [`Tenure`] of a lease, or `None` if it does not currently hold the lease.
    #[must_use]
    pub fn tenure(&self, name: &str) -> Option<Tenure> {
        self.leases.machine.tenure(name).filter(|tenure| tenure.is_held(self.clocks()))
    }

    /// Releases all leases and starts a graceful [leave](Node::leave). The process and the application keep running.
    pub fn leave(&mut self) {
        let now = self.clocks();
        self.leases.leave(self.node, now);
    }

    /// Adds a line to the history that is printed when a property fails; see [`Sim::always`](crate::Sim::always).
    pub fn note(&mut self, text: impl Into<String>) {
        self.notes.add_text(self.time, self.index, text.into());
    }
}

/// Creates the application of a node.
pub(crate) type AppFactory = Box<dyn FnMut(&mut Cx<'_>) -> Box<dyn App> + Send>;

/// An application and its random number generator.
pub(crate) struct HostedApp {
    pub(crate) app: Box<dyn App>,
    pub(crate) random: Random,
}

impl HostedApp {
    pub(crate) fn due(&self) -> Option<Instant> {
        self.app.due()
    }

    pub(crate) fn is_due(&self, now: Instant) -> bool {
        self.app.due().is_some_and(|due| due <= now)
    }
}
