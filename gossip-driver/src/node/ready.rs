//! Waiting until a node has joined or founded its cluster.

use std::sync::Arc;
use std::time::Duration;

use crate::engine::State;
use crate::error::{NotReady, NotReadyCause};
use crate::{Gossip, Pending};

/// **Readiness**: waiting for the join, the member list and the keys in one call.
impl Gossip {
    /// Waits until the node has joined the cluster, and has its members and keys.
    ///
    /// A node that has just started knows only itself, so call this before acting on the *absence* of a member or key.
    /// On success the node has the keys that three peers (or all peers in a smaller cluster) had at the time of the
    /// call, and those peers have this node's earlier writes. Ongoing changes do not delay it, and neither do silent
    /// seeds once a ready member has responded.
    ///
    /// If no member is ready, the nodes found a cluster 5 s after the last of their seeds has responded (half of
    /// [`JoinConfig::timeout`](gossip_core::config::JoinConfig::timeout)). **No timeout overrides a silent seed**,
    /// because a node cannot tell a first start from a partition. It waits until the seed responds, or until you call
    /// [`bootstrap`](Self::bootstrap). A node without seeds on port 0 is ready at once, since no cluster can be looking
    /// for it. [`Readiness`](crate::Readiness) has all rules, including those for a restart with files.
    ///
    /// A ready node without a live peer succeeds immediately, unless a [`join`](Self::join) is in progress. No peer has
    /// confirmed its writes in that case. An [isolated](gossip_core::Node::is_isolated) node that still lists live
    /// peers waits for them.
    ///
    /// A [voter](crate::Builder::seat) with other seeds also waits until it votes, a lease duration after its start, so
    /// that a rolling restart keeps the quorum. If only that is missing at the timeout, it logs a warning and is ready
    /// from then on, also for [`is_ready`](Self::is_ready). So choose a `timeout` above the lease duration.
    ///
    /// # Errors
    ///
    /// After `timeout`, resolves to a [`NotReady`] that names the unfinished step. Resolves to [`NotReady::Stopped`] as
    /// soon as the node leaves or stops. After a timeout, the node keeps trying.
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
        let ticket = shared.command(|state, now| state.waiters.begin(now + timeout));
        let waiting = Arc::clone(shared);
        let abandoned = Arc::clone(shared);
        Pending::with_cleanup(
            &shared.changed,
            move || waiting.lock().waiters.take(ticket),
            move || abandoned.lock().waiters.forget(ticket),
        )
    }

    /// Returns `true` if the node has joined the cluster and caught up with its members and keys. A voter with other
    /// seeds must also have begun to vote.
    ///
    /// Use this for a readiness probe. You do not need to call [`ready`](Self::ready) first. Unlike
    /// [`is_settled`](Self::is_settled), it stays `true` while members and keys change, and when the node is isolated
    /// or loses its last peer. It becomes `false` when the node leaves or stops, and when a node that has had neither
    /// a seed nor a peer gets a seed.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.engine().shared.view(State::is_ready)
    }

    /// Makes the node ready without its silent seeds, and without the founding delay.
    ///
    /// The node first fetches the keys of its live peers, and other waiting nodes then join it. If a silent seed does
    /// lead to a cluster, the two merge later, and what was written here overrides that cluster's values. So call this
    /// in a test or on an operator's command, but never at every start.
    pub fn bootstrap(&self) {
        self.engine().shared.command(|state, now| state.node.bootstrap(now));
    }

    /// Returns what the node waits for, or `None` if it [is ready](Self::is_ready).
    ///
    /// The node also logs the cause when a wait times out, or after 15 s (with the default settings).
    #[must_use]
    pub fn why_not_ready(&self) -> Option<NotReadyCause> {
        self.engine().shared.view(State::why_not_ready)
    }
}
