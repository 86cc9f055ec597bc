//! Waiting until a node has joined and converged.

use std::sync::Arc;
use std::time::Duration;

use gossip_core::Instant;

use crate::node::engine::State;
use crate::node::readiness::JoinProgress;
use crate::shared::{DriverState, Shared};
use crate::{Gossip, NotReady, Pending};

/// **Readiness**: one wait for the join, the members and the keys.
impl Gossip {
    /// Waits until this node has joined its cluster, and its members and keys have converged. It can then read the keys
    /// that its peers had at the call, and its own earlier writes have reached them: three peers, or all of a smaller
    /// cluster. Busy writers of keys do not hold it up, not even this node itself.
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # async fn run(gossip: gossip_driver::Gossip) -> Result<(), gossip_driver::error::NotReady> {
    /// gossip.ready(Duration::from_secs(30)).await?; // on a plain thread: `.wait()?`
    /// let limit = gossip.keys().get_shared("limits/web");
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// A node that has seeds or members in its snapshot, or has been told to [`join`](Self::join), needs a live peer: a
    /// join that timed out does not count. A node without peers and without seeds, or whose only seed is itself, is
    /// ready at once.
    ///
    /// **The first node of a cluster whose seeds name all nodes times out** with [`NotReady::NoMember`] while the
    /// others are down, since it cannot tell that from a partition. It keeps running and contacting its seeds, so a
    /// program that may serve alone accepts this error. If only some seeds are down, the wait lasts for the rest of
    /// [`JoinConfig::timeout`](gossip_core::JoinConfig::timeout), so choose a longer `timeout` than that.
    ///
    /// # Errors
    ///
    /// Completes with what was still missing after `timeout`, or with [`NotReady::Stopped`] as soon as the node leaves
    /// or stops.
    pub fn ready(&self, timeout: Duration) -> Pending<Result<(), NotReady>> {
        let shared = &self.engine().shared;
        let ticket = shared.command(|state, now| state.readiness.begin(now + timeout));
        let guard = ForgetOnDrop { shared: Arc::clone(shared), ticket };
        Pending::new(&shared.changed, move || guard.take_outcome())
    }

    /// Returns whether this node has joined its cluster and has caught up with its members and keys; see
    /// [`ready`](Self::ready), which need not be called first.
    ///
    /// It suits a readiness probe: unlike [`is_settled`](Self::is_settled), it stays `true` while members and keys
    /// change. It turns `false` when the node leaves or stops, or needs a live peer and has none left.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.engine().shared.view(|state| state.readiness.is_ready())
    }
}

/// Drops a waiter when its caller stops waiting.
struct ForgetOnDrop {
    shared: Arc<Shared<State>>,
    ticket: u64,
}

impl ForgetOnDrop {
    fn take_outcome(&self) -> Option<Result<(), NotReady>> {
        self.shared.lock().readiness.take(self.ticket)
    }
}

impl Drop for ForgetOnDrop {
    fn drop(&mut self) {
        self.shared.lock().readiness.forget(self.ticket);
    }
}

impl State {
    /// Updates the readiness after an input. Returns whether the node has something new to send.
    pub(crate) fn advance_readiness(&mut self, now: Instant) -> bool {
        let progress = self.join_progress();
        self.readiness.advance(now, &mut self.node, progress)
    }

    fn join_progress(&self) -> JoinProgress {
        if self.driver != DriverState::Running || self.node.is_stopped() {
            return JoinProgress::Stopped;
        }
        match self.node.live_peer_count() {
            0 if self.has_other_seeds() => JoinProgress::Searching,
            0 => JoinProgress::Standalone,
            _ if self.is_joining_or_stopped() => JoinProgress::Resolving,
            _ => JoinProgress::Joined,
        }
    }

    /// Returns whether any seed, configured or of a join, may be another node.
    fn has_other_seeds(&self) -> bool {
        let (own_seeds, advertised) = (&self.joins.own_seeds, *self.node.local().address());
        own_seeds.has_joined_others()
            || self.seeds.address_lists().any(|seed| !own_seeds.is_own(seed, advertised))
    }
}
