//! Applications: state machines of a user, one on each node.

use std::any::Any;
use std::time::Duration;

use gossip_core::lease::{Clocks, LeaseError, LeaseEvent, Tenure};
use gossip_core::{
    CommandError, Delivery, Event, Instant, Node, NodeId, Order, QueryId, QuestionId, Scope,
    SendId, Targets, Topic,
};

use crate::host::leases::HostedLeases;
use crate::invariants::writes::{Write, Writes};
use crate::random::Random;
use crate::report::notes::Notes;

/// A state machine that runs on a simulated node, in the process of the node: it is dropped when
/// the process ends, and made anew when it starts.
///
/// The machine acts when the node has an event for it, when its deadline passes, and when a test
/// calls it with [`Sim::call`](crate::Sim::call). Its actions go through [`Cx`].
pub trait App: Any + Send {
    /// Handles an event of the node. The node's table already contains the change.
    fn on_event(&mut self, cx: &mut Cx<'_>, event: &Event<u32>);

    /// Handles an event of the leases that the application [wants](Cx::acquire_lease), or of the node's seat. The
    /// queries of leases do not reach [`on_event`](Self::on_event).
    fn on_lease_event(&mut self, _cx: &mut Cx<'_>, _event: &LeaseEvent) {}

    /// Handles the deadline, at [`due`](Self::due) or later. Afterwards, the deadline must be in the
    /// future, or there must be none.
    fn on_timeout(&mut self, _cx: &mut Cx<'_>) {}

    /// Returns the next deadline by the clock of the node, which [`Cx::now`] reads.
    fn due(&self) -> Option<Instant> {
        None
    }
}

/// The surroundings of an application while it acts: its node, its clock, and its randomness.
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
    /// Returns the time by the clock of the node. It differs from [`Sim::now`](crate::Sim::now) only after a fault of
    /// the clock.
    #[must_use]
    pub const fn now(&self) -> Instant {
        self.now
    }

    /// Returns both clocks of the node, for [`Tenure::is_held`] and [`Tenure::remaining`].
    #[must_use]
    pub const fn clocks(&self) -> Clocks {
        Clocks::new(self.now, self.wall)
    }

    /// Returns the number of the node.
    #[must_use]
    pub const fn index(&self) -> usize {
        self.index
    }

    /// Returns the id of the node.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.node.local().id()
    }

    /// Returns the node, to read its table and its keys.
    #[must_use]
    pub const fn node(&self) -> &Node<u32> {
        self.node
    }

    /// Returns a source of randomness that no other node shares. Equal runs draw equal numbers.
    #[must_use]
    pub const fn random(&mut self) -> &mut Random {
        self.random
    }

    /// Sends a payload to a member: [`Node::send`].
    ///
    /// # Errors
    ///
    /// Those of [`Node::send`].
    pub fn send(
        &mut self,
        to: NodeId,
        payload: &[u8],
        delivery: Delivery,
    ) -> Result<SendId, CommandError> {
        self.node.send(self.now, to, payload, delivery)
    }

    /// Publishes a message to all members: [`Node::publish`].
    ///
    /// # Errors
    ///
    /// Those of [`Node::publish`].
    pub fn publish(
        &mut self,
        topic: Topic,
        payload: &[u8],
        order: Order,
    ) -> Result<u64, CommandError> {
        self.node.publish(self.now, topic, payload, order)
    }

    /// Lets the node report the messages on a topic: [`Node::subscribe`].
    pub fn subscribe(&mut self, topic: Topic) {
        self.node.subscribe(topic);
    }

    /// Ends the reports of messages on a topic: [`Node::unsubscribe`].
    pub fn unsubscribe(&mut self, topic: Topic) {
        self.node.unsubscribe(topic);
    }

    /// Sends a query to members: [`Node::query`].
    ///
    /// # Errors
    ///
    /// Those of [`Node::query`].
    pub fn query(
        &mut self,
        topic: Topic,
        payload: &[u8],
        targets: &Targets,
        timeout: Duration,
    ) -> Result<QueryId, CommandError> {
        self.node.query(self.now, topic, payload, targets, timeout)
    }

    /// Lets the node report the queries on a topic: [`Node::accept_queries`].
    pub fn accept_queries(&mut self, topic: Topic) {
        self.node.accept_queries(topic);
    }

    /// Answers a query: [`Node::answer`].
    ///
    /// # Errors
    ///
    /// Those of [`Node::answer`].
    pub fn answer(&mut self, question: QuestionId, answer: &[u8]) -> Result<(), CommandError> {
        self.node.answer(self.now, question, answer)
    }

    /// Sets a key, optionally with a TTL: [`Node::set_key`]. [`Sim::check_writes`](crate::Sim::check_writes) then
    /// expects the value on all nodes.
    ///
    /// # Errors
    ///
    /// Those of [`Node::set_key`].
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

    /// Removes a key, and returns whether the node had it: [`Node::remove_key`]. If so,
    /// [`Sim::check_writes`](crate::Sim::check_writes) expects it on no node.
    ///
    /// # Errors
    ///
    /// Those of [`Node::remove_key`].
    pub fn remove_key(&mut self, scope: Scope, key: &[u8]) -> Result<bool, CommandError> {
        let was_there = self.node.remove_key(self.now, scope, key)?;
        if was_there {
            self.writes.record(scope, key, Write::removal(self.index, self.time));
        }
        Ok(was_there)
    }

    /// Changes the metadata of the node: [`Node::set_meta`].
    ///
    /// # Errors
    ///
    /// Those of [`Node::set_meta`].
    pub fn set_meta(&mut self, meta: &[u8]) -> Result<(), CommandError> {
        self.node.set_meta(self.now, meta)
    }

    /// Competes for a lease until it is released, and again whenever it is lost:
    /// [`Leases::acquire`](gossip_core::lease::Leases::acquire). Some nodes need [seats](crate::Sim::set_seats).
    ///
    /// # Errors
    ///
    /// Those of [`Leases::acquire`](gossip_core::lease::Leases::acquire).
    pub fn acquire_lease(&mut self, name: &str) -> Result<(), LeaseError> {
        self.leases.acquire(self.clocks(), name)
    }

    /// Ends the tenure of a lease, or the wait for it, without an event:
    /// [`Leases::release`](gossip_core::lease::Leases::release).
    pub fn release_lease(&mut self, name: &str) {
        let now = self.clocks();
        self.leases.release(self.node, now, name);
    }

    /// Returns the tenure of a lease, if the node holds it now.
    #[must_use]
    pub fn tenure(&self, name: &str) -> Option<Tenure> {
        self.leases.machine.tenure(name).filter(|tenure| tenure.is_held(self.clocks()))
    }

    /// Releases all leases, and lets the node leave: [`Node::leave`]. Its process stays, with the application.
    pub fn leave(&mut self) {
        let now = self.clocks();
        self.leases.leave(self.node, now);
    }

    /// Writes a line into the report of a broken property; see [`Sim::always`](crate::Sim::always).
    pub fn note(&mut self, text: impl Into<String>) {
        self.notes.add_text(self.time, self.index, text.into());
    }
}

/// Creates the application of a node.
pub(crate) type AppFactory = Box<dyn FnMut(&mut Cx<'_>) -> Box<dyn App> + Send>;

/// An application with its randomness.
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
