//! The handle of a running node.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use gossip_core::events::{SendId, Verdict};
use gossip_core::{CommandError, Delivery, Instant, NodeId, Stats, Topic};

use crate::direct::{CallError, SendError};
use crate::engine::{State, members};
use crate::error::{SetAddressError, SnapshotError};
use crate::lease::LeaseHandle;
use crate::members::Owners;
use crate::metrics::{ConnectionStats, Metric};
use crate::queries::Questions;
use crate::queues::lease_status::LeaseStatus;
use crate::resolver::parse_seeds;
use crate::seeds::SeedOutcome;
use crate::sockets::address::advertisable;
use crate::sockets::exposure;
use crate::{
    Engine, Error, Events, Keys, Member, Node, Pending, Query, Seal, TopicHandle, Warning, Watch,
};

/// A handle to a running node.
///
/// The handle is cheap to clone and can be used from any task or thread. When the last clone is dropped, the node stops
/// without leaving, which its peers treat as a crash. Call [`leave`](Self::leave) to stop gracefully. If the
/// [keys file](crate::Builder::keys_file) lacks a change, that drop blocks until it has been written.
///
/// Reads such as [`members`](Self::members) return this node's local view and send nothing. Operations that take time
/// start when you call the method and return a [`Pending`], which you can await or block on.
///
/// | To | Use |
/// | --- | --- |
/// | Wait for the cluster | [`ready`](Self::ready), [`join`](Self::join) |
/// | List and follow members | [`live_members`](Self::live_members), [`events`](Self::events), [`watch`](Self::watch) |
/// | Replicate state | [`set_tag`](Self::set_tag), [`keys`](Self::keys) |
/// | Broadcast to all members | [`topic`](Self::topic), [`query`](Self::query) |
/// | Talk to one member | [`call`](Self::call), [`send_reliable`](Self::send_reliable) |
/// | Shard or serialise work | [`owner_of`](Self::owner_of), [`lease`](Self::lease) |
/// | Stop | [`leave`](Self::leave), [`shutdown`](Self::shutdown) |
///
/// A method that returns a [`CommandError`] has changed nothing.
///
/// # Readiness and convergence
///
/// Seven methods report whether the node is up to date. *Settled* in their names means converged. Most applications
/// need only the first two.
///
/// | Method | Waits | Condition | Use it |
/// | --- | --- | --- | --- |
/// | [`ready`](Self::ready) | Yes | The node has joined, and has the members and keys. | At startup |
/// | [`is_ready`](Self::is_ready) | No | The same, but later changes do not reset it. | In a readiness probe |
/// | [`settled`](Self::settled) | Yes | The member list has converged. | After a membership change |
/// | [`is_settled`](Self::is_settled) | No | The same. | In a status display |
/// | [`Keys::settled`] | Yes | Earlier writes have been exchanged with peers. | Between a write and an exit |
/// | [`Keys::is_caught_up`] | No | The node has the cluster's keys, and keeps up. | During a rolling restart |
/// | [`Keys::is_settled`] | No | The same, and a peer has this node's last write. | In a status display |
///
/// All but `settled` and `is_settled` need [readiness](crate::Readiness). The member list of a node that reaches none
/// of its seeds counts as converged once its join has timed out. [`why_not_ready`](Self::why_not_ready) returns what
/// the node waits for.
#[derive(Clone)]
#[must_use = "the node stops when its last handle is dropped"]
pub struct Gossip(Arc<StopOnDrop>);

/// Formats the id, the address and the number of live peers.
impl fmt::Debug for Gossip {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (address, live_peers) =
            self.read(|node| (*node.local().address(), node.live_peer_count()));
        let mut debug = f.debug_struct("Gossip");
        debug.field("id", &self.id()).field("address", &address).field("live_peers", &live_peers);
        debug.finish_non_exhaustive()
    }
}

/// Stops the node when the last handle is dropped.
struct StopOnDrop(Arc<Engine>);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.shared.stop();
        // The process may exit before the driver runs again.
        self.0.save_unsaved_keys();
    }
}

/// **This node**: its identity, and the tags and address that other members see.
impl Gossip {
    pub(crate) fn new(engine: Arc<Engine>) -> Self {
        Self(Arc::new(StopOnDrop(engine)))
    }

    pub(crate) fn engine(&self) -> &Arc<Engine> {
        &self.0.0
    }

    /// Returns the id of this node.
    ///
    /// It changes only if another process has the same id, as after a machine was cloned. See
    /// [`Builder::id`](crate::Builder::id).
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.engine().id()
    }

    /// Returns this node's own entry in the member list.
    #[must_use]
    pub fn local(&self) -> Member {
        self.read(|node| node.local().clone())
    }

    /// Returns the address that the sockets are bound to.
    ///
    /// This may differ from the advertised address, which is part of [`local`](Self::local).
    #[must_use]
    pub fn local_addr(&self) -> SocketAddr {
        self.engine().local_addr()
    }

    /// Sets one of this node's [`Tags`](gossip_core::Tags) and gossips the change to all members.
    ///
    /// The other tags are unchanged.
    ///
    /// # Errors
    ///
    /// - [`CommandError::NotTags`] if the node has raw metadata instead of tags.
    /// - [`CommandError::TooLarge`] if the tags together would exceed the metadata limit.
    /// - [`CommandError::Stopped`] if the node has stopped.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # fn run(gossip: gossip_driver::Gossip) -> Result<(), gossip_core::CommandError> {
    /// gossip.set_tag("version", "2.0")?;
    /// for member in gossip.live_members() {
    ///     println!("{} runs {}", member.id(), member.tag("version").unwrap_or("something else"));
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn set_tag(&self, key: &str, value: &str) -> Result<(), CommandError> {
        self.engine().command_node(|node, now| node.set_tag(now, key, value))
    }

    /// Removes one of this node's [`Tags`](gossip_core::Tags), if it is set.
    ///
    /// # Errors
    ///
    /// - [`CommandError::NotTags`] if the node has raw metadata instead of tags.
    /// - [`CommandError::Stopped`] if the node has stopped.
    pub fn remove_tag(&self, key: &str) -> Result<(), CommandError> {
        self.engine().command_node(|node, now| node.remove_tag(now, key))
    }

    /// Replaces this node's metadata, including its name and other tags, and gossips the change to all members.
    ///
    /// # Errors
    ///
    /// - [`CommandError::TooLarge`] if `meta` exceeds [`MAX_META`](gossip_core::MAX_META) bytes, or does not fit in a
    ///   small [`Config::datagram_budget`](gossip_core::Config::datagram_budget).
    /// - [`CommandError::Stopped`] if the node has stopped.
    pub fn set_meta(&self, meta: &[u8]) -> Result<(), CommandError> {
        self.engine().command_node(|node, now| node.set_meta(now, meta))
    }

    /// Changes the advertised address, for example after the NAT's public address has changed.
    ///
    /// The sockets stay bound to [`local_addr`](Self::local_addr). This also turns off automatic address detection.
    ///
    /// # Errors
    ///
    /// - [`SetAddressError::Address`] if the address cannot be advertised.
    /// - [`SetAddressError::Insecure`] if it is not loopback, and the node started with neither encryption nor
    ///   [`insecure`](crate::Builder::insecure).
    /// - [`SetAddressError::Command`] with [`CommandError::Stopped`] if the node has stopped.
    pub fn set_address(&self, address: SocketAddr) -> Result<(), SetAddressError> {
        let address = advertisable(address)?;
        let mut state = self.engine().shared.lock();
        exposure::check(state.local_address.plaintext, [&address])?;
        state.local_address.is_explicit = true;
        drop(state);
        Ok(self.engine().command_node(|node, now| node.set_address(now, address))?)
    }
}

/// **Joining**: finding the cluster through seeds, and waiting until it has converged (`settled` in the API).
impl Gossip {
    /// Joins a cluster through the given seeds, each as `host:port`, and reports the outcome for each.
    ///
    /// The seeds are contacted concurrently, and the outcomes are in the order of `seeds`. One successful seed is
    /// enough. A seed that is this node's own address succeeds with this node's id.
    ///
    /// If a name resolves to several addresses, any of them may respond. Name resolution and the join each time out
    /// after [`JoinConfig::timeout`](gossip_core::config::JoinConfig::timeout).
    ///
    /// A seed that fails keeps the node from [founding](Self::ready) a cluster. The node keeps retrying the last 64
    /// addresses that did not respond, and until it is ready, the names that did not resolve. It does not follow DNS
    /// changes. For that, use [`Builder::seeds`](crate::Builder::seeds) or [`set_seeds`](Self::set_seeds).
    ///
    /// # Cancel safety
    ///
    /// Dropping the [`Pending`] does not cancel the join.
    pub fn join<S: ToString>(
        &self,
        seeds: impl IntoIterator<Item = S>,
    ) -> Pending<Vec<SeedOutcome>> {
        self.engine().join(seeds.into_iter().map(|seed| seed.to_string()).collect(), false)
    }

    /// Like [`join`](Self::join), but forgets the seeds that fail, so that a typo cannot keep the node from being
    /// ready.
    pub fn join_once<S: ToString>(
        &self,
        seeds: impl IntoIterator<Item = S>,
    ) -> Pending<Vec<SeedOutcome>> {
        self.engine().join(seeds.into_iter().map(|seed| seed.to_string()).collect(), true)
    }

    /// Replaces the seeds set by [`Builder::seeds`](crate::Builder::seeds).
    ///
    /// The node joins through the new seeds in the background. Seeds that were already in the list are not contacted
    /// again, and removed ones are no longer retried.
    ///
    /// # Errors
    ///
    /// Returns [`Error::NoPort`] for the first seed that is malformed or has port 0. The seeds are then unchanged.
    pub fn set_seeds<S: ToString>(&self, seeds: impl IntoIterator<Item = S>) -> Result<(), Error> {
        self.engine().set_seeds(parse_seeds(seeds)?);
        Ok(())
    }

    /// Waits until the member list has converged.
    ///
    /// The list has converged when it matches those of the peers that this node last synced with, and no join is in
    /// progress. Resolves to `true`, or to `false` if the node stops first.
    ///
    /// **A node that reaches none of its seeds also counts as converged** once
    /// [`JoinConfig::timeout`](gossip_core::config::JoinConfig::timeout) has passed, although it keeps retrying them.
    /// At startup you usually want [`ready`](Self::ready), which waits for the seeds and the keys.
    ///
    /// # Examples
    ///
    /// Wait for at least one peer, then for convergence:
    ///
    /// ```no_run
    /// # async fn run(gossip: gossip_driver::Gossip) {
    /// gossip.until(|node| node.live_peer_count() > 0).await;
    /// gossip.settled().await;
    /// # }
    /// ```
    #[doc(alias = "converged")]
    pub fn settled(&self) -> Pending<bool> {
        self.engine().shared.until(State::is_settled)
    }

    /// Returns `true` if the member list has converged.
    ///
    /// See [`settled`](Self::settled) for the definition.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        self.engine().shared.view(State::is_settled)
    }
}

/// **Members**: this node's current view of the member list.
impl Gossip {
    /// Returns all known members, **including dead members and members that have left**.
    ///
    /// Departed members stay in the list for
    /// [`MembersConfig::retention`](gossip_core::config::MembersConfig::retention), because a partition may heal and
    /// bring them back. Use [`live_members`](Self::live_members) to exclude them.
    #[must_use]
    pub fn members(&self) -> Vec<Member> {
        self.read(members)
    }

    /// Returns the members that are up, suspect or leaving, including this node until it has left.
    ///
    /// A suspect has missed some probes. Most suspects recover a moment later, so keep using them.
    ///
    /// Do not use this list as a quorum. An isolated node cannot tell a partition from a crash of all its peers, so it
    /// may keep them listed, and both sides of a partition may count a majority. Checking for isolation only shortens
    /// that overlap, because a node needs seconds to detect it. Use a [`lease`](Self::lease) instead.
    #[must_use]
    pub fn live_members(&self) -> Vec<Member> {
        self.read(|node| node.live_members().cloned().collect())
    }

    /// Returns the member with the given id, or `None` if it is not in the member list.
    #[must_use]
    pub fn member(&self, id: &NodeId) -> Option<Member> {
        self.read(|node| node.member(id).cloned())
    }

    /// Returns the number of live members, excluding this node.
    #[must_use]
    pub fn live_peer_count(&self) -> usize {
        self.read(Node::live_peer_count)
    }

    /// Returns the evidence that a member is suspect or dead: who suspects it, and how the probes failed.
    ///
    /// Returns `None` if the member is neither. See [`Node::why`](gossip_core::Node::why).
    #[must_use]
    pub fn why(&self, id: &NodeId) -> Option<Verdict> {
        self.read(|node| node.why(id))
    }

    /// Removes a dead or left member from the member list on all nodes.
    ///
    /// Without this call, the member is removed after
    /// [`MembersConfig::retention`](gossip_core::config::MembersConfig::retention).
    ///
    /// An [isolated](gossip_core::Node::is_isolated) node also accepts a live peer. That removal is local, and lasts
    /// until the peer responds.
    ///
    /// # Errors
    ///
    /// - [`CommandError::UnknownMember`] if the id is not in the member list.
    /// - [`CommandError::Live`] if the member is this node, or is live while this node is not isolated.
    /// - [`CommandError::Stopped`] if the node has stopped.
    #[doc(alias = "prune")]
    pub fn forget(&self, id: NodeId) -> Result<(), CommandError> {
        self.engine().command_node(|node, now| node.forget(now, id))
    }
}

/// **Changes**: subscribing to events, and waiting for a condition or a value.
impl Gossip {
    /// The number of updates that a subscription from [`events`](Self::events) buffers.
    pub const EVENTS: usize = crate::queues::events::DEFAULT_CAPACITY;

    /// Subscribes to the node's events, starting with a snapshot of the member list.
    ///
    /// Topic messages and queries are not included. Use [`topic`](Self::topic) and [`questions`](Self::questions) for
    /// those. The subscription buffers [`EVENTS`](Self::EVENTS) updates, and [`Events`] describes what happens when it
    /// lags.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// use gossip_driver::{Event, Gossip, MemberEvent, Update};
    ///
    /// async fn log_failures(gossip: &Gossip) {
    ///     let mut events = gossip.events();
    ///     while let Some(update) = events.next().await {
    ///         if let Update::Event(Event::Member(MemberEvent::Failed { member, why })) = update {
    ///             println!("{} is dead: {why}", member.id());
    ///         }
    ///     }
    /// }
    /// ```
    #[must_use]
    pub fn events(&self) -> Events {
        self.events_with_capacity(Self::EVENTS)
    }

    /// Like [`events`](Self::events), but buffers up to `capacity` updates (at least one).
    ///
    /// A capacity below [`EVENTS`](Self::EVENTS) also limits the number of reliable payloads.
    #[must_use]
    pub fn events_with_capacity(&self, capacity: usize) -> Events {
        Events::new(self.engine(), capacity.max(1))
    }

    /// Waits until `condition` returns `true`.
    ///
    /// Resolves to `true`, or to `false` if the node stops first. The waiting task or thread evaluates `condition`
    /// after every change. Like a [`read`](Self::read) closure, it runs under the node's lock, so it must not modify
    /// the node or take another lock. A state that lasts only briefly may be missed.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn run(gossip: gossip_driver::Gossip) {
    /// gossip.until(|node| node.live_peer_count() == 4).await;
    /// # }
    /// ```
    pub fn until(&self, condition: impl Fn(&Node) -> bool + Send + 'static) -> Pending<bool> {
        self.engine().shared.until(move |state| condition(&state.node))
    }

    /// Returns a [`Watch`] on a value computed from the node's state.
    ///
    /// The waiting task or thread evaluates `compute`. Like a [`read`](Self::read) closure, it runs under the node's
    /// lock, so it must not modify the node or take another lock. The watch wakes you only when the result differs from
    /// the previous one.
    ///
    /// Each wait evaluates `compute` when it begins and before it times out. In between, a change of a member, a key or
    /// this node's own state triggers an evaluation at once. Other traffic triggers at most one every 100 ms, so a
    /// value computed from counters or RTTs can lag by that long.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn run(gossip: gossip_driver::Gossip) {
    /// let mut names = gossip.watch(|node| {
    ///     let live = node.members().filter(|member| member.status().is_live());
    ///     live.map(|member| member.meta().to_vec()).collect::<Vec<_>>()
    /// });
    /// while names.changed().await { // on a plain thread: `names.wait()`
    ///     println!("{:?}", names.get());
    /// }
    /// # }
    /// ```
    #[must_use = "a watch does nothing unless you wait on it"]
    pub fn watch<T: PartialEq>(
        &self,
        compute: impl FnMut(&Node) -> T + Send + 'static,
    ) -> Watch<T> {
        Watch::new(Arc::clone(self.engine()), compute)
    }

    /// Calls `f` with a consistent view of the node's state and returns its result.
    ///
    /// The node is locked while `f` runs, so keep `f` short. It may read this node and other nodes through their
    /// handles, but it must not modify them.
    ///
    /// # Deadlocks
    ///
    /// Take no lock in `f`, such as a `Mutex` of your application. A thread that uses the node while it holds that lock
    /// would wait for `f`, and the node would hang until its peers mark it as dead. Copy what `f` needs beforehand. A
    /// node that stays locked for five seconds logs a warning.
    ///
    /// # Panics
    ///
    /// Panics if `f` modifies this node or receives from one of its subscriptions. Also panics, after five seconds, if
    /// `f` modifies another node on which a closure is waiting for this one.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # fn run(gossip: gossip_driver::Gossip) {
    /// let is_isolated = gossip.read(|node| node.is_isolated());
    /// # }
    /// ```
    pub fn read<R>(&self, f: impl FnOnce(&Node) -> R) -> R {
        self.engine().read(f)
    }
}

/// **Data**: the key-value store, topics, queries, calls and direct sends.
impl Gossip {
    /// Returns the replicated key-value store.
    #[must_use]
    pub fn keys(&self) -> Keys<'_> {
        Keys(self.engine())
    }

    /// Returns a handle for publishing and subscribing to the topic with the given name.
    ///
    /// Any string is a valid name, and topics do not need to be created.
    #[must_use]
    pub fn topic(&self, name: &str) -> TopicHandle {
        TopicHandle::new(Arc::clone(self.engine()), name)
    }

    /// Returns a builder for a query on the given topic.
    ///
    /// Nothing is sent until you call [`Query::ask`]. The topic is any string. It is independent of the
    /// publish/subscribe [`topic`](Self::topic) with the same name.
    pub fn query(&self, topic: &str) -> Query {
        Query::new(self.engine(), Topic::new(topic))
    }

    /// Calls one member and waits for its response (an RPC).
    ///
    /// The member, which may be this node, receives the call from [`questions`](Self::questions). It receives each call
    /// at most once, even across a restart, and recognises a duplicate for one minute within its last 12,288 calls.
    /// Concurrent calls may arrive in any order.
    ///
    /// The call starts immediately, so to run many calls concurrently, collect them first and await them afterwards. It
    /// ends with the response, when the member declines, dies, leaves or restarts, or after `timeout`.
    /// [`leave`](Self::leave) waits for calls in progress on both sides.
    ///
    /// # Limits
    ///
    /// The payload and the response are each limited to [`max_frame`](gossip_core::config::RequestsConfig::max_frame),
    /// 1 MiB by default, or to one datagram if `requests.enabled` is off. Beyond the following limits a call waits for
    /// its turn, which counts towards `timeout`. Overload never fails a call before its timeout. Once calls time out
    /// and the oldest waiting one is short of time, the newest goes first (LIFO), so that only the excess fails.
    ///
    /// | Resource | Limit |
    /// | --- | --- |
    /// | Bytes in flight | What the link carries without a long queue |
    /// | Open calls | 96 per member and topic, 128 per member, 1,024 in total |
    /// | Open calls above 1,050 bytes, which use pooled TCP connections | 4 MiB per member and topic, 16 requests or 1 MiB in flight per member and [size class](gossip_core::RequestInfo::size_class), fewer while many members are busy |
    /// | Calls that the member is handling | 512 or 16 MiB per topic, 768 or 32 MiB in total, plus a reserve for new callers |
    ///
    /// # Errors
    ///
    /// Resolves to a [`CallError`] if there is no response. Except after `Command` and `Leaving`, the member may still
    /// have handled the call, so retry only idempotent calls.
    ///
    /// # Cancel safety
    ///
    /// Dropping the [`Pending`] cancels a call that is still waiting for its turn. A call that has been sent is not
    /// cancelled, and counts towards the limits until it ends.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # use gossip_driver::direct::CallError;
    /// # use gossip_driver::{Gossip, NodeId};
    /// # async fn run(gossip: Gossip, owner: NodeId) -> Result<(), CallError> {
    /// let value = gossip.call(owner, "get", "user 7", Duration::from_secs(1)).await?;
    /// # Ok(())
    /// # }
    /// ```
    #[doc(alias = "rpc")]
    pub fn call(
        &self,
        to: NodeId,
        topic: &str,
        payload: impl AsRef<[u8]>,
        timeout: Duration,
    ) -> Pending<Result<Vec<u8>, CallError>> {
        self.engine().call(to, Topic::new(topic), payload.as_ref(), timeout)
    }

    /// Subscribes to incoming [queries](Self::query) and [calls](Self::call) on the given topic.
    ///
    /// The node declines queries and calls on a topic that has no subscription, so subscribe before other members start
    /// calling.
    #[doc(alias = "rpc")]
    #[must_use = "queries and calls are declined once this is dropped"]
    pub fn questions(&self, topic: &str) -> Questions {
        Questions::new(self.engine(), Topic::new(topic))
    }

    /// Sends `payload` to another member over TCP and waits for the acknowledgement.
    ///
    /// The member receives the payload from [`events`](Self::events), as
    /// [`MessageEvent::Received`](gossip_core::MessageEvent::Received). It arrives at most once, and concurrent sends
    /// may arrive in any order. The limit is 1,048,494 bytes by default.
    ///
    /// Success means that the payload is queued in at least one of the member's subscriptions, and in every
    /// subscription that was read within `requests.timeout`. To know that the application has also processed it, use
    /// [`call`](Self::call).
    ///
    /// The member refuses the payload while it has no subscription, while an active subscription is full, or while it
    /// does not know this node yet. This node then retries with backoff until `timeout`. A send also waits while 16
    /// sends or 1 MiB of its [size class](gossip_core::RequestInfo::size_class) are in flight to that member, or fewer
    /// while the link is full or many members are busy. Under overload the newest goes first, as for
    /// [calls](Self::call). [`leave`](Self::leave) waits for sends in progress.
    ///
    /// It is retried if its connection fails. An attempt lasts at least `requests.timeout`, so a payload that need not
    /// wait is sent even with a zero timeout, and may arrive after it.
    ///
    /// It fails at once if the member leaves, or is dead and refuses connections. Any other death may be refuted, so
    /// the send continues for up to `requests.timeout`.
    ///
    /// Once an attempt may have arrived, the only error is [`SendError::Unconfirmed`]. The retries then end after six
    /// times `requests.timeout`, or when the member restarts.
    ///
    /// # Errors
    ///
    /// Resolves to a [`SendError`]. The payload may have arrived only if the error is [`SendError::Unconfirmed`].
    ///
    /// # Cancel safety
    ///
    /// Dropping the [`Pending`] cancels a send that is still waiting. A started send continues, unless the member
    /// refuses its first attempt.
    pub fn send_reliable(
        &self,
        to: NodeId,
        payload: impl AsRef<[u8]>,
        timeout: Duration,
    ) -> Pending<Result<(), SendError>> {
        self.engine().send_reliable(to, payload.as_ref(), timeout)
    }

    /// Sends `payload` to another member without waiting.
    ///
    /// The member receives it from [`events`](Self::events), as
    /// [`MessageEvent::Received`](gossip_core::MessageEvent::Received).
    ///
    /// With [`Delivery::Datagram`] the payload is limited to 1,118 bytes by default, and may be lost without either
    /// side being notified.
    ///
    /// With [`Delivery::Request`] it is sent over TCP, and an event with the returned id reports the outcome:
    /// [`MessageEvent::Delivered`](gossip_core::MessageEvent::Delivered) once the member has queued it, or
    /// [`MessageEvent::Failed`](gossip_core::MessageEvent::Failed). A failed payload may still have arrived, unless
    /// [`Refused`](gossip_core::MessageEvent::Refused) or [`Unsent`](gossip_core::MessageEvent::Unsent) came first.
    /// [`send_reliable`](Self::send_reliable) waits instead of failing with `Busy`, and also retries a refusal.
    ///
    /// # Errors
    ///
    /// - [`CommandError::TooLarge`] if the payload does not fit in a datagram or frame.
    /// - [`CommandError::UnknownMember`] or [`CommandError::NotLive`] if `to` is not a live member.
    /// - [`CommandError::Ourselves`] if `to` is this node.
    /// - [`CommandError::RequestsDisabled`] for [`Delivery::Request`] if `requests.enabled` is off.
    /// - [`CommandError::Busy`] if too many sends are in progress.
    /// - [`CommandError::Stopped`] if the node has stopped.
    pub fn send(
        &self,
        to: NodeId,
        payload: &[u8],
        delivery: Delivery,
    ) -> Result<SendId, CommandError> {
        self.engine().command_node(|node, now| node.send(now, to, payload, delivery))
    }
}

/// **Placement**: choosing members by lease, by key or by RTT.
impl Gossip {
    /// Returns a handle to the lease with the given name, for work that only one member may do at a time.
    ///
    /// The cluster needs [voters](crate::Builder::seat). See the [`lease`](crate::lease) module for the guarantees.
    #[must_use = "a lease is not requested until you call `acquire`"]
    pub fn lease(&self, name: &str) -> LeaseHandle {
        LeaseHandle::new(self.engine(), name)
    }

    /// Returns how many leases this node holds and awaits, whether it votes, and whether it reaches a quorum.
    #[must_use]
    pub fn lease_status(&self) -> LeaseStatus {
        self.engine().shared.view(|state| state.lease_status(self.now()))
    }

    /// Returns the member that owns `key`, by rendezvous hashing over the members that are up or suspect.
    ///
    /// Nodes with the same member list compute the same owner, on every platform and in every release. When a member
    /// joins or leaves, only its own share of the keys moves. See [`Node::owner_of`](gossip_core::Node::owner_of) for
    /// the hash.
    ///
    /// A node that is leaving or has stopped owns nothing, so it returns another member, or `None` if there is none. To
    /// follow ownership changes, use [`watch`](Self::watch) rather than member events, because a node receives no
    /// member event when it leaves.
    ///
    /// Ownership is a hint, not a lock. Until the member lists converge, a key may have two owners or none:
    ///
    /// | Situation | Owner |
    /// | --- | --- |
    /// | The owner has crashed | None, until the crash is detected |
    /// | The owner is falsely marked as dead | Two, until it refutes |
    /// | A node has just started | The node claims too many keys until it is [`ready`](Self::ready) |
    /// | The network is partitioned | One on each side |
    /// | A node is isolated | It keeps its keys, and takes those of the peers that it presumes dead |
    ///
    /// Use a [`lease`](Self::lease) for work that must not run twice.
    ///
    /// With many jobs, let only the owner of each job acquire its lease, which spreads the leases across the members.
    /// To make duplicate work rarer without leases, start no new work while
    /// [`Node::is_isolated`](gossip_core::Node::is_isolated) is `true`.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # fn run(gossip: gossip_driver::Gossip) {
    /// if gossip.owner_of("user 7").is_some_and(|owner| owner.id() == gossip.id()) {
    ///     println!("this node caches user 7");
    /// }
    /// # }
    /// ```
    #[must_use]
    pub fn owner_of(&self, key: impl AsRef<[u8]>) -> Option<Member> {
        self.read(|node| node.owner_of(key).cloned())
    }

    /// Returns a builder that selects the owners of `key` with filters, weights and zone spreading.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # fn run(gossip: gossip_driver::Gossip) {
    /// let caches = gossip.owners("user 7").among(|member| member.tag("role") == Some("cache"));
    /// for replica in caches.apart("zone").take(3) {
    ///     println!("{replica}");
    /// }
    /// # }
    /// ```
    pub fn owners(&self, key: impl AsRef<[u8]>) -> Owners<'_> {
        Owners::new(self.engine(), key.as_ref())
    }

    /// Returns the members that are up and match `fits`, nearest first.
    ///
    /// The order is this node, its zone, its region and then all other members, each group sorted by RTT. Ties are
    /// broken differently on each node, which spreads the load. See [`Node::nearest`](gossip_core::Node::nearest).
    ///
    /// `fits` has the same restrictions as a [`read`](Self::read) closure.
    #[must_use]
    pub fn nearest(&self, fits: impl FnMut(&Member) -> bool) -> Vec<Member> {
        self.read(|node| node.nearest(fits).into_iter().cloned().collect())
    }

    /// Returns the estimated RTT between any two members, without sending anything.
    ///
    /// The estimate comes from this node's probes if it has one, and otherwise from the members' `zone` tags. Returns
    /// `None` if neither is available. See [`Node::rtt`](gossip_core::Node::rtt).
    #[must_use]
    pub fn rtt(&self, one: &NodeId, other: &NodeId) -> Option<Duration> {
        self.read(|node| node.rtt(one, other))
    }
}

/// **Operations**: encryption keys, metrics and diagnostics.
impl Gossip {
    /// Returns the node's keyring, for rotating encryption keys or enabling encryption in a running cluster.
    #[must_use]
    pub fn seal(&self) -> Seal<'_> {
        Seal(self.engine())
    }

    /// Returns the current value of every counter and gauge.
    ///
    /// The [`metrics`](crate::metrics) module lists them and shows how to export them.
    #[must_use]
    pub fn metrics(&self) -> Vec<Metric> {
        self.engine().metrics_snapshot().list()
    }

    /// Returns the protocol's counters, accumulated since the node started.
    #[must_use]
    pub fn stats(&self) -> Stats {
        self.read(|node| *node.stats())
    }

    /// Returns counters for incoming connections that this node closed.
    #[must_use]
    pub fn connection_stats(&self) -> ConnectionStats {
        self.engine().connection_stats()
    }

    /// Returns the most recent error from loading or writing the [snapshot](crate::Builder::snapshot).
    ///
    /// These errors do not stop the node. The error is kept after a later write succeeds, so use
    /// [`write_failures`](Self::write_failures) for the current state.
    #[must_use]
    pub fn snapshot_error(&self) -> Option<Arc<SnapshotError>> {
        self.engine().shared.view(|state| state.snapshot_writer.as_ref()?.error.clone())
    }

    /// Returns a [`Warning::FileNotWritten`] for each file whose last write failed.
    ///
    /// The node retries the snapshot and the keys file every few seconds. A file leaves the list once it has been
    /// written.
    #[must_use]
    pub fn write_failures(&self) -> Vec<Warning> {
        self.engine().shared.view(|state| {
            let failures = state.warning_filter.write_failures().cloned();
            failures.map(|(path, reason)| Warning::FileNotWritten { path, reason }).collect()
        })
    }

    /// Returns the warnings that still apply, for a status page.
    ///
    /// A warning about a seed, discovery or a file is listed until the problem is resolved. The node cannot observe the
    /// end of dropped data, rejected packets or failed connections, so it lists the latest of each kind until three
    /// times `join.timeout` (30 s by default) have passed without another. For leases, see
    /// [`lease_status`](Self::lease_status).
    #[must_use]
    pub fn current_warnings(&self) -> Vec<Warning> {
        let mut warnings = self.engine().shared.view(|state| state.current_warnings(self.now()));
        warnings.extend(self.write_failures());
        warnings
    }

    /// Returns the node's current time, for comparison with the timestamps in a [`Verdict`].
    #[must_use]
    pub fn now(&self) -> Instant {
        self.engine().now()
    }
}

/// **Stopping**: leaving the cluster, or shutting down without notice.
impl Gossip {
    /// Leaves the cluster gracefully and stops the node.
    ///
    /// Peers see the node as left rather than dead. Joins in progress fail with
    /// [`SeedError::Stopped`](crate::error::SeedError::Stopped), and the node's [leases](crate::lease::Lease) are lost.
    ///
    /// For up to [`Config::leave_timeout`](gossip_core::Config::leave_timeout) (5 s by default), the node waits until:
    ///
    /// - its calls and reliable sends have finished, including the calls it is handling;
    /// - a remaining member has its shared keys, for which a node with writes finishes its join, and all live members
    ///   have its topic messages;
    /// - enough members know that it is leaving.
    ///
    /// Calls, sends, keys and messages get at most 92% of the timeout, which restarts while a buffered burst of
    /// messages drains. Abandoned messages cause [`Warning::MessagesUnsent`], and abandoned keys
    /// [`KeyEvent::NotHandedOver`](gossip_core::KeyEvent::NotHandedOver). The result resolves once the sockets are
    /// closed and the files are written.
    ///
    /// # Cancel safety
    ///
    /// Dropping the [`Pending`] does not cancel the leave, but dropping the last handle stops the node immediately.
    pub fn leave(&self) -> Pending<()> {
        self.engine().leave();
        self.engine().stopped()
    }

    /// Stops the node immediately, without leaving.
    ///
    /// Peers treat this as a crash and mark the node as dead. The result resolves once the sockets are closed and the
    /// files are written.
    pub fn shutdown(&self) -> Pending<()> {
        self.engine().shared.stop();
        self.engine().stopped()
    }

    /// Waits until the node has stopped for any reason, its sockets are closed and its files are written.
    ///
    /// This does not stop the node, and waiting has no cost while the node runs.
    pub fn stopped(&self) -> Pending<()> {
        self.engine().stopped()
    }

    /// Makes the node [`leave`](Self::leave) when the process receives SIGTERM or SIGINT (Ctrl-C).
    ///
    /// A second signal stops the node immediately. The result resolves like [`stopped`](Self::stopped).
    ///
    /// The first call starts a thread named `gossip-signals`, which waits for the signals (on non-Unix systems it polls
    /// every 100 ms). Your application's own handlers still run. See [`set_exit_on_signal`](Self::set_exit_on_signal)
    /// for signals that arrive after the node has stopped.
    ///
    /// Requires the `signal` feature, which the adapters enable by default.
    ///
    /// # Errors
    ///
    /// Returns an error if the signal handlers cannot be installed or the thread cannot be spawned.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # fn run(gossip: gossip_driver::Gossip) -> std::io::Result<()> {
    /// gossip.leave_on_signal()?.wait(); // in async code: `.await`
    /// # Ok(())
    /// # }
    /// ```
    #[cfg(feature = "signal")]
    pub fn leave_on_signal(&self) -> std::io::Result<Pending<()>> {
        self.engine().leave_on_signal()?;
        Ok(self.engine().stopped())
    }

    /// Sets whether SIGTERM and SIGINT terminate the process after its nodes have stopped.
    ///
    /// [`leave_on_signal`](Self::leave_on_signal) replaces the default action of these signals. If `exits` is `true`, a
    /// signal that arrives after all such nodes have stopped terminates the process one second later. The setting is
    /// process-wide.
    ///
    /// On Linux the default is `true`, unless the process already handled or ignored the signal before the first call
    /// to `leave_on_signal`. Other systems do not report this, so the default there is `false`. Pass `false` if you
    /// install a handler later, for example with `tokio::signal::ctrl_c`.
    #[cfg(feature = "signal")]
    pub fn set_exit_on_signal(exits: bool) {
        *crate::engine::signals::EXITS.lock() = Some(exits);
    }
}

#[cfg(test)]
mod tests {
    use std::panic::{RefUnwindSafe, UnwindSafe};

    use super::*;

    #[test]
    fn handle_may_be_used_where_panics_are_caught() {
        fn is_safe<T: UnwindSafe + RefUnwindSafe + Send + Sync>() {}
        is_safe::<Gossip>();
    }
}
