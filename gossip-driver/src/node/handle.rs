//! The handle of a running node.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use gossip_core::{CommandError, Delivery, Instant, NodeId, SendId, Stats, Topic, Verdict};

use crate::metrics::Metric;
use crate::node::address::advertisable;
use crate::node::engine::{State, members};
use crate::{
    CallError, ConnectionStats, Engine, Error, Events, Keys, LeaseHandle, Member, Node, Owners,
    Pending, Query, Questions, Seal, SeedOutcome, SendError, SetAddressError, SnapshotError,
    TopicHandle, Warning, Watch,
};

/// The handle of a running node. Threads and tasks share it by cloning.
///
/// A method that takes time begins at the call and returns a [`Pending`], which async code awaits
/// and a thread waits for. Dropping the `Pending` only ends the waiting. When the last clone of the
/// handle is dropped, the node stops without leaving, as if it had crashed.
#[derive(Clone)]
#[must_use = "the node stops when its last handle is dropped"]
pub struct Gossip(Arc<StopOnDrop>);

/// Writes the id, the address and the number of live peers: handles are part of structs that programs log.
impl fmt::Debug for Gossip {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (address, live_peers) =
            self.read(|node| (*node.local().address(), node.live_peer_count()));
        let mut debug = f.debug_struct("Gossip");
        debug.field("id", &self.id()).field("address", &address).field("live_peers", &live_peers);
        debug.finish_non_exhaustive()
    }
}

/// Stops the node when the last handle is gone.
struct StopOnDrop(Arc<Engine>);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.shared.stop();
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
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.engine().id()
    }

    /// Returns this node as the other members see it.
    #[must_use]
    pub fn local(&self) -> Member {
        self.read(|node| node.local().clone())
    }

    /// Returns the address to which the sockets are bound. Others reach this node at the address of
    /// [`local`](Self::local).
    #[must_use]
    pub fn local_addr(&self) -> SocketAddr {
        self.engine().local_addr()
    }

    /// Sets one of this node's [`Tags`](gossip_core::Tags), which all members will see. The other tags
    /// stay.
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
    ///
    /// # Errors
    ///
    /// [`CommandError::NotTags`] if the metadata holds something else;
    /// [`TooLarge`](CommandError::TooLarge) with the limit for all tags together;
    /// [`Stopped`](CommandError::Stopped).
    pub fn set_tag(&self, key: &str, value: &str) -> Result<(), CommandError> {
        self.engine().command_node(|node, now| node.set_tag(now, key, value))
    }

    /// Removes one of this node's [`Tags`](gossip_core::Tags). Nothing changes if it has no such tag.
    ///
    /// # Errors
    ///
    /// [`CommandError::NotTags`] if the metadata holds something else;
    /// [`Stopped`](CommandError::Stopped).
    pub fn remove_tag(&self, key: &str) -> Result<(), CommandError> {
        self.engine().command_node(|node, now| node.remove_tag(now, key))
    }

    /// Changes this node's metadata, which all members see.
    ///
    /// # Errors
    ///
    /// [`CommandError::TooLarge`] with the limit, which is [`MAX_META`](gossip_core::MAX_META) bytes
    /// or what fits in a small [`Config::datagram_budget`](gossip_core::Config::datagram_budget);
    /// [`CommandError::Stopped`].
    pub fn set_meta(&self, meta: &[u8]) -> Result<(), CommandError> {
        self.engine().command_node(|node, now| node.set_meta(now, meta))
    }

    /// Changes the address at which others reach this node: its host or NAT has another one now. The
    /// sockets stay bound to [`local_addr`](Self::local_addr). A node that found its address by itself looks for no
    /// other one from now on.
    ///
    /// # Errors
    ///
    /// [`SetAddressError::Address`] if others cannot reach that address;
    /// [`SetAddressError::Command`] with [`CommandError::Stopped`].
    pub fn set_address(&self, address: SocketAddr) -> Result<(), SetAddressError> {
        let address = advertisable(address)?;
        self.engine().shared.lock().local_address.set_explicit();
        Ok(self.engine().command_node(|node, now| node.set_address(now, address))?)
    }
}

/// **Joining**: finding the cluster through seeds, and waiting until it has converged (`settled` in the API).
impl Gossip {
    /// Joins a cluster through seeds, given as `host:port`, all at the same time. Completes with one
    /// outcome per seed, in the order given. One seed that answers is enough. A seed that is this
    /// node's own address answers with its own id.
    ///
    /// A name may resolve to several addresses; any of them will do. The resolution of names, and
    /// the answers of seeds, each have [`JoinConfig::timeout`](gossip_core::JoinConfig::timeout).
    ///
    /// It asks once. The node does keep contacting the addresses that did not answer, the newest 64
    /// of all joins, but it resolves no name again. To keep trying, whatever the name stands for
    /// later, set [`Builder::seeds`](crate::Builder::seeds) or call [`set_seeds`](Self::set_seeds).
    pub fn join<S: ToString>(
        &self,
        seeds: impl IntoIterator<Item = S>,
    ) -> Pending<Vec<SeedOutcome>> {
        self.engine().join(seeds.into_iter().map(|seed| seed.to_string()).collect())
    }

    /// Replaces the seeds of [`Builder::seeds`](crate::Builder::seeds), and joins through the new ones
    /// in the background. Seeds that stay among them are not contacted anew.
    ///
    /// # Errors
    ///
    /// [`Error::NoPort`] with the first seed that has port 0, or none that is valid. Nothing changed.
    pub fn set_seeds<S: ToString>(&self, seeds: impl IntoIterator<Item = S>) -> Result<(), Error> {
        self.engine().set_seeds(seeds.into_iter().map(|seed| seed.to_string()).collect())
    }

    /// Waits until the cluster has settled as far as this node can see: the last few members that it
    /// heard from had the same member table, and no join is in progress. Completes with `false` if the
    /// node stopped before.
    ///
    /// **A node that found no seed has settled, too.** It is alone after
    /// [`JoinConfig::timeout`](gossip_core::JoinConfig::timeout), if its network is cut at the start for
    /// instance, and goes on to look for its seeds. A node that has seeds waits for a member first:
    ///
    /// ```no_run
    /// # async fn run(gossip: gossip_driver::Gossip) {
    /// gossip.until(|node| node.live_peer_count() > 0).await;
    /// gossip.settled().await;
    /// # }
    /// ```
    pub fn settled(&self) -> Pending<bool> {
        self.engine().shared.until(State::is_settled)
    }

    /// Returns whether the cluster has settled as far as this node can see; see
    /// [`settled`](Self::settled).
    #[must_use]
    pub fn is_settled(&self) -> bool {
        self.engine().shared.view(State::is_settled)
    }
}

/// **Members**: the member table, as this node sees it now.
impl Gossip {
    /// Returns all known members: this node, the live ones, and **also the dead and those that
    /// left**, for as long as the [retention](gossip_core::MembersConfig::retention). For the live
    /// ones alone see [`live_members`](Self::live_members).
    #[must_use]
    pub fn members(&self) -> Vec<Member> {
        self.read(members)
    }

    /// Returns the live members: up, leaving or suspect. This node is one of them until it has
    /// left.
    #[must_use]
    pub fn live_members(&self) -> Vec<Member> {
        self.read(|node| node.live_members().cloned().collect())
    }

    /// Returns one member, if this node knows it.
    #[must_use]
    pub fn member(&self, id: &NodeId) -> Option<Member> {
        self.read(|node| node.member(id).cloned())
    }

    /// Returns the number of live members, without this node.
    #[must_use]
    pub fn live_peer_count(&self) -> usize {
        self.read(Node::live_peer_count)
    }

    /// Returns why a member is suspected or dead; see [`Node::why`](gossip_core::Node::why).
    #[must_use]
    pub fn why(&self, id: &NodeId) -> Option<Verdict> {
        self.read(|node| node.why(id))
    }

    /// Removes a departed member before its
    /// [`MembersConfig::retention`](gossip_core::MembersConfig::retention) is over: here, and on all
    /// members that the update reaches.
    ///
    /// # Errors
    ///
    /// [`CommandError::UnknownMember`], [`Live`](CommandError::Live),
    /// [`Stopped`](CommandError::Stopped).
    pub fn forget(&self, id: NodeId) -> Result<(), CommandError> {
        self.engine().command_node(|node, now| node.forget(now, id))
    }
}

/// **Changes**: following events, and waiting for a condition or a value.
impl Gossip {
    /// Number of updates that a subscription of [`events`](Self::events) holds.
    pub const EVENTS: usize = 1_024;

    /// Subscribes to events, without those of topics and queries, which have readers of their own. The
    /// subscriber may lag by [`EVENTS`](Self::EVENTS) updates.
    #[must_use]
    pub fn events(&self) -> Events {
        self.events_with_capacity(Self::EVENTS)
    }

    /// Subscribes to events. The subscriber may lag by `capacity` updates, at least one.
    #[must_use]
    pub fn events_with_capacity(&self, capacity: usize) -> Events {
        Events::new(self.engine(), capacity.max(1))
    }

    /// Waits until `condition` holds, as in `gossip.until(|node| node.live_peer_count() == 4)`. Completes
    /// with `false` if the node stopped before.
    ///
    /// The waiting thread or task calls `condition` after each change, under the rules of
    /// [`read`](Self::read): `condition` may ask nodes, but not command them.
    pub fn until(&self, condition: impl Fn(&Node) -> bool + Send + 'static) -> Pending<bool> {
        self.engine().shared.until(move |state| condition(&state.node))
    }

    /// Follows a value of the node. The [`Watch`] yields when the value differs:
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
    ///
    /// The waiting thread or task calls `compute` after each change, under the rules of
    /// [`read`](Self::read): `compute` may ask nodes, but not command them.
    #[must_use = "a watch yields only if it is waited for"]
    pub fn watch<T: PartialEq>(
        &self,
        compute: impl FnMut(&Node) -> T + Send + 'static,
    ) -> Watch<T> {
        Watch::new(Arc::clone(self.engine()), compute)
    }

    /// Calls `f` with the node and returns the result: `gossip.read(|node| node.fingerprint())`.
    ///
    /// The node does not change before `f` returns, so `f` should be brief. It may ask this node and others through
    /// their handles, but not command them.
    ///
    /// # Panics
    ///
    /// `f` commands the node that it reads, or reads its events. Or it commands another node, where a closure
    /// waits in turn for this one.
    pub fn read<R>(&self, f: impl FnOnce(&Node) -> R) -> R {
        self.engine().read(f)
    }
}

/// **Data**: replicated keys, topics, queries, calls and direct messages.
impl Gossip {
    /// Returns the replicated keys: those that one member owns, and those that all members share.
    #[must_use]
    pub fn keys(&self) -> Keys<'_> {
        Keys::new(self.engine())
    }

    /// Returns a topic, on which members publish messages to all: by its name, which is any text.
    #[must_use]
    pub fn topic(&self, name: &str) -> TopicHandle {
        TopicHandle::new(Arc::clone(self.engine()), name)
    }

    /// Returns a query on a topic, which asks nothing yet. The topic is any text, hashed to four bytes.
    /// Messages on a [`topic`](Self::topic) of this name have nothing to do with it.
    pub fn query(&self, topic: &str) -> Query {
        Query::new(self.engine(), Topic::new(topic))
    }

    /// Calls one member, which may be this node, and waits for its answer. The member's program reads
    /// [`questions`](Self::questions) of the topic, and gets each call at most once. The payload and the answer may
    /// each have [`max_frame`](gossip_core::RequestsConfig::max_frame) bytes, 1 MiB by default.
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # use gossip_driver::api::{CallError, Gossip, NodeId};
    /// # async fn run(gossip: Gossip, owner: NodeId) -> Result<(), CallError> {
    /// let value = gossip.call(owner, "get", "user 7", Duration::from_secs(1)).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// Up to 32 calls are open on one topic of a member. Further ones wait for their turn, which counts towards
    /// `timeout`, and dropping the `Pending` withdraws such a call. Concurrent calls may arrive in any order.
    /// [`leave`](Self::leave) waits for calls on both sides.
    ///
    /// # Errors
    ///
    /// See [`CallError`]. A call that timed out may have been handled, so repeat only those that are idempotent.
    pub fn call(
        &self,
        to: NodeId,
        topic: &str,
        payload: impl AsRef<[u8]>,
        timeout: Duration,
    ) -> Pending<Result<Vec<u8>, CallError>> {
        self.engine().call((to, Topic::new(topic)), payload.as_ref(), timeout)
    }

    /// Accepts the questions on a topic: those that members ask with [`query`](Self::query) or [`call`](Self::call).
    #[must_use = "members get no answer unless the questions are read"]
    pub fn questions(&self, topic: &str) -> Questions {
        Questions::new(self.engine(), Topic::new(topic))
    }

    /// Sends `payload` to another member over a stream, and waits until that member's program has it in its queue of
    /// [`events`](Self::events), as [`MessageEvent::Received`](gossip_core::MessageEvent::Received). It arrives at most
    /// once. To know that the program has also handled it, use [`call`](Self::call).
    ///
    /// While the member has no subscription, or one that is being read is full, the payload waits on this node, up to
    /// `timeout`. Dropping the `Pending` withdraws a payload that waits. Concurrent payloads may arrive in any order.
    /// [`leave`](Self::leave) waits for them.
    ///
    /// # Errors
    ///
    /// See [`SendError`], which tells whether the payload may have arrived.
    pub fn send_reliable(
        &self,
        to: NodeId,
        payload: impl AsRef<[u8]>,
        timeout: Duration,
    ) -> Pending<Result<(), SendError>> {
        self.engine().send_reliable(to, payload.as_ref(), timeout)
    }

    /// Sends `payload` to one member, without waiting. Its subscribers receive it as
    /// [`MessageEvent::Received`](gossip_core::MessageEvent::Received).
    ///
    /// For a payload sent by request, an event with the returned id follows:
    /// [`MessageEvent::Delivered`](gossip_core::MessageEvent::Delivered) if the member's program has it in its queue,
    /// or [`MessageEvent::Failed`](gossip_core::MessageEvent::Failed). [`send_reliable`](Self::send_reliable) waits for
    /// room and for the outcome.
    ///
    /// # Errors
    ///
    /// [`CommandError::TooLarge`] with the limit, if it does not fit in a datagram or a frame;
    /// [`CommandError::UnknownMember`], [`NotLive`](CommandError::NotLive),
    /// [`Ourselves`](CommandError::Ourselves) for this node's own id,
    /// [`RequestsDisabled`](CommandError::RequestsDisabled), [`Busy`](CommandError::Busy),
    /// [`Stopped`](CommandError::Stopped).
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
    /// Returns a lease by its name, for work that only one member may do at a time. Some members need a
    /// [`seat`](crate::Builder::seat).
    #[must_use = "nothing is asked before `acquire`"]
    pub fn lease(&self, name: &str) -> LeaseHandle {
        LeaseHandle::new(self.engine(), name)
    }

    /// Returns the owner of a key, which all nodes with the same members agree on; see
    /// [`Node::owner_of`](gossip_core::Node::owner_of). A node that is leaving or has stopped, for any reason, owns
    /// nothing: it names another member, or `None` if it knows no other.
    ///
    /// While views differ, as in a partition, a key has several owners. Work that must not run twice needs a
    /// [`lease`](Self::lease).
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

    /// Returns the first `count` members in the order of a key, the [owner](Self::owner_of) first:
    /// for replicas. There are fewer if there are fewer members.
    #[must_use]
    pub fn owners_of(&self, key: impl AsRef<[u8]>, count: usize) -> Vec<Member> {
        self.read(|node| node.owners_of(key, count).into_iter().cloned().collect())
    }

    /// Begins a choice of the owners of a key by their properties.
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

    /// Returns the members that are up and fit, the nearest first, which is this node if it fits; see
    /// [`Node::nearest`](gossip_core::Node::nearest). `fits` runs like a closure of [`read`](Self::read).
    #[must_use]
    pub fn nearest(&self, fits: impl FnMut(&Member) -> bool) -> Vec<Member> {
        self.read(|node| node.nearest(fits).into_iter().cloned().collect())
    }

    /// Returns the round-trip time between any two members, as probes have measured it, or else that between their
    /// zones; see [`Node::rtt`](gossip_core::Node::rtt).
    #[must_use]
    pub fn rtt(&self, one: &NodeId, other: &NodeId) -> Option<Duration> {
        self.read(|node| node.rtt(one, other))
    }
}

/// **Operations**: encryption keys, metrics and diagnostics.
impl Gossip {
    /// Returns the encryption keys of this node: to rotate them, or to turn on encryption in a running cluster.
    #[must_use]
    pub fn seal(&self) -> Seal<'_> {
        Seal::new(self.engine())
    }

    /// Returns all counters and gauges of this node, as [`metrics`](crate::metrics) describes them. Written as text,
    /// they are what Prometheus reads.
    #[must_use]
    pub fn metrics(&self) -> Vec<Metric> {
        self.engine().metrics()
    }

    /// Returns the counters of this node since its start.
    #[must_use]
    pub fn stats(&self) -> Stats {
        self.read(|node| *node.stats())
    }

    /// Returns the counters of connections that this node refused or closed.
    #[must_use]
    pub fn connection_stats(&self) -> ConnectionStats {
        self.engine().connection_stats()
    }

    /// Returns the last error of the file of [`Builder::snapshot`](crate::Builder::snapshot), if
    /// there was one: it was damaged at the start, or cannot be written. The node runs all the same.
    #[must_use]
    pub fn snapshot_error(&self) -> Option<Arc<SnapshotError>> {
        self.engine().shared.view(|state| state.snapshot_writer.as_ref()?.error.clone())
    }

    /// Returns a [`Warning::FileNotWritten`] for each file whose last write failed: the snapshot, the keys file, or
    /// both. The node retries every few seconds, and the list is empty again once it has succeeded.
    #[must_use]
    pub fn write_failures(&self) -> Vec<Warning> {
        self.engine().shared.view(|state| {
            let failures = state.warning_filter.write_failures().cloned();
            failures.map(|(path, reason)| Warning::FileNotWritten { path, reason }).collect()
        })
    }

    /// Returns the time of this node, in which a [`Verdict`] tells when something happened.
    #[must_use]
    pub fn now(&self) -> Instant {
        self.engine().now()
    }
}

/// **Stopping**: leaving the cluster, or shutting down without notice.
impl Gossip {
    /// Leaves the cluster and stops; the other members see this node leave, not fail. Joins in
    /// progress end with [`SeedError::Stopped`](crate::SeedError::Stopped).
    ///
    /// The node's [leases](crate::Lease) end. Completes when enough members know, the calls and reliable sends in
    /// progress have ended and all live members have this node's messages, or after
    /// [`Config::leave_timeout`](gossip_core::Config::leave_timeout), and when the sockets are closed
    /// and the snapshot is written.
    pub fn leave(&self) -> Pending<()> {
        self.engine().leave();
        self.engine().stopped()
    }

    /// Stops without leaving: the other members will declare this node dead.
    ///
    /// Completes when the sockets are closed and the snapshot is written.
    pub fn shutdown(&self) -> Pending<()> {
        self.engine().shared.stop();
        self.engine().stopped()
    }

    /// Waits until the node has stopped for any reason, its sockets are closed and the snapshot is written. It stops
    /// nothing itself, and costs nothing while the node runs.
    pub fn stopped(&self) -> Pending<()> {
        self.engine().stopped()
    }

    /// Leaves the cluster when the system asks the process to end: by SIGTERM, or by SIGINT as after
    /// Ctrl-C. A second signal stops the node without leaving.
    ///
    /// From the call on a thread, `gossip-signals`, waits for these signals; outside of Unix it looks for them ten
    /// times per second. Other handlers of the program still run. For a signal that comes when all such nodes have
    /// stopped, see [`set_exit_on_signal`](Self::set_exit_on_signal).
    ///
    /// Completes when the node has stopped for any reason, its sockets are closed and the snapshot is
    /// written. Needs the feature `signal`, which is on by default in the adapters.
    ///
    /// ```no_run
    /// # fn run(gossip: gossip_driver::Gossip) -> std::io::Result<()> {
    /// gossip.leave_on_signal()?.wait(); // in async code: `.await`
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The system refuses the handlers or the thread.
    #[cfg(feature = "signal")]
    pub fn leave_on_signal(&self) -> std::io::Result<Pending<()>> {
        self.engine().leave_on_signal()?;
        Ok(self.engine().stopped())
    }

    /// Sets whether SIGTERM and SIGINT end the process, a second later, once all nodes that
    /// [leave on a signal](Self::leave_on_signal) have stopped. It applies to the whole process.
    ///
    /// By default a signal does so only if the program neither handled nor ignored it before the first call of
    /// `leave_on_signal`. Only Linux reports that, so on other systems the default is `false`. A program that installs
    /// its own handler later passes `false`.
    #[cfg(feature = "signal")]
    pub fn set_exit_on_signal(exits: bool) {
        crate::node::engine::signals::set_exit_on_signal(exits);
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
