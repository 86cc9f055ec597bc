//! Waiting until a node has joined and converged.

use std::sync::Arc;
use std::time::Duration;

use crate::engine::State;
use crate::error::{NotReady, NotReadyCause};
use crate::{Gossip, Pending};

/// **Readiness**: waiting for the join, the member list and the keys in one call.
impl Gossip {
    /// Waits until the node has joined the cluster and its member list and keys have converged.
    ///
    /// A node that has just started knows only itself, so call this before acting on the *absence* of a member or key.
    /// On success the node has the keys that three peers (or all peers in a smaller cluster) had at the time of the
    /// call, and those peers have this node's earlier writes. Ongoing writes do not delay it.
    ///
    /// A node needs a live peer to become ready if it has seeds, has called [`join`](Self::join), or has members in its
    /// snapshot that it [did not see leave](crate::files::Snapshot::was_last). Otherwise a node with no peers is ready
    /// immediately, or after the first searches if it [discovers](crate::Builder#method.discover) its seeds.
    ///
    /// A node that has been ready in a cluster is also ready immediately once all its peers have departed or are
    /// presumed dead, unless a `join` is in progress. No peer has confirmed its writes in that case. An
    /// [isolated](gossip_core::Node::is_isolated) node that still lists live peers waits for them.
    ///
    /// **If all nodes share a seed list, the first node to start times out** with [`NotReady::NoMember`], because it
    /// cannot tell that situation from a partition. It keeps running and retrying its seeds, so ignore this error if
    /// your application can run alone.
    ///
    /// If only some seeds are down, the node waits for them until
    /// [`JoinConfig::timeout`](gossip_core::config::JoinConfig::timeout). Choose a longer `timeout` than that. It does
    /// not wait for the members in its snapshot once an established member has admitted it.
    ///
    /// Only an established member, which has the cluster's keys, can confirm them. If the seed has not reached one yet,
    /// the node waits for at most `JoinConfig::timeout`, because the seed's own seeds may never return. Nodes that
    /// list each other as seeds form a cluster without this delay. Once an established member is known, the node waits
    /// for its keys or those of another, even if it dies, until it is [forgotten](Self::forget).
    ///
    /// A [voter](crate::Builder::seat) with other seeds also waits until it votes, a lease duration after its start, so
    /// that a rolling restart keeps the quorum. If only that is missing at the timeout, it logs a warning and is ready
    /// from then on, also for [`is_ready`](Self::is_ready). So choose a `timeout` above the lease duration.
    ///
    /// # Errors
    ///
    /// After `timeout`, resolves to a [`NotReady`] that names the unfinished step. Resolves to [`NotReady::Stopped`] as
    /// soon as the node leaves or stops.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # async fn run(gossip: gossip_driver::Gossip) -> Result<(), gossip_driver::error::NotReady> {
    /// gossip.ready(Duration::from_secs(30)).await?; // on a plain thread: `.wait()?`
    /// let limit = gossip.keys().get_shared("limits/web");
    /// # Ok(())
    /// # }
    /// ```
    pub fn ready(&self, timeout: Duration) -> Pending<Result<(), NotReady>> {
        let shared = &self.engine().shared;
        let ticket = shared.command(|state, now| state.readiness.begin(now + timeout));
        let waiting = Arc::clone(shared);
        let abandoned = Arc::clone(shared);
        Pending::with_cleanup(
            &shared.changed,
            move || waiting.lock().readiness.take(ticket),
            move || abandoned.lock().readiness.forget(ticket),
        )
    }

    /// Returns `true` if the node has joined the cluster and caught up with its members and keys. A voter with other
    /// seeds must also have begun to vote.
    ///
    /// Use this for a readiness probe. You do not need to call [`ready`](Self::ready) first. Unlike
    /// [`is_settled`](Self::is_settled), it stays `true` while members and keys change, and when the node is isolated
    /// or loses its last peer. It becomes `false` when the node leaves or stops, and while a node that has never
    /// had a peer waits for a new seed.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.engine().shared.view(|state| state.readiness.is_ready())
    }

    /// Returns what the node waits for, or `None` if it [is ready](Self::is_ready).
    ///
    /// The node also logs the cause when a wait times out, or after 15 s (with the default settings).
    #[must_use]
    pub fn why_not_ready(&self) -> Option<NotReadyCause> {
        self.engine().shared.view(State::why_not_ready)
    }
}
