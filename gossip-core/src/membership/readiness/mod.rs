//! Readiness: whether a node has the cluster's members and keys, or has good reason to assume that there is no cluster.
//!
//! [`Readiness`] documents the four rules. A node that is not ready runs a [`Search`]:
//!
//! - It polls members with joins, whose welcomes carry their sender's status.
//! - If one is ready, the node runs an [`exchange`] with it.
//! - Otherwise one node runs a [`census`] of all members, and founds the cluster. The others then join it.

mod census;
mod exchange;
mod search;

use alloc::boxed::Box;
use core::time::Duration;

use search::Search;

use super::Membership;
use super::context::Context;
use super::join::message::{JoinStatus, Welcome};
use super::protocol::{Notice, Protocols};
use super::repair::message::RepairMessage;
use crate::util::log::debug;
use crate::util::rng::Rng;
use crate::{Address, Config, Instant, NodeId};

/// Whether a node knows the cluster's members and keys, returned by [`Node::readiness`](crate::Node::readiness).
///
/// Until a node is ready, the absence of a member or key means nothing. Four rules make it ready:
///
/// 1. **Join.** It has exchanged members, keys and deletion history with a ready member once. Silent seeds and later
///    changes do not matter.
/// 2. **Found.** No live member is ready, and none has had a silent seed for half of
///    [`join.timeout`](crate::JoinConfig::timeout). They then merge their keys. The delay lets an existing cluster find
///    a seed that has lost its data. No timer overrides a silent seed, and a node without seeds is its own seed.
/// 3. **Restart.** [Saved peers](crate::Node::set_hints) count as seeds until `join.timeout` after the first live peer.
///    A node that is its own seed and [was ready](crate::Node::restore_readiness) then needs only a majority of its
///    seeds, and no delay.
/// 4. **Override.** The application has called [`Node::bootstrap`](crate::Node::bootstrap).
///
/// A seed is *silent* unless a live member has its address, or has responded there. Readiness is permanent, unless a
/// node without seeds gets one before its first peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Readiness {
    /// The node may lack members and keys.
    Searching(SearchCause),
    /// The node has the members of a ready member, and waits for its keys.
    Syncing,
    /// The node has the cluster's members and keys, or has founded the cluster.
    Ready,
}

/// What a [searching](Readiness::Searching) node waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SearchCause {
    /// Seeds or saved peers are [silent](crate::Node::awaited_seeds), or [not known yet](crate::Node::expect_seeds).
    SilentSeeds,
    /// An existing cluster may still contact this node or another newcomer.
    FoundingDelay,
    /// This member is not ready either, and has a silent seed, is in its founding delay, or is still syncing.
    WaitingMember(NodeId),
    /// This member has yet to respond, or to found the cluster.
    Member(NodeId),
    /// This member is ready, and has yet to send its member list.
    Source(NodeId),
    /// This member was ready, but died before this node had its keys. The node waits until it returns or is
    /// [forgotten](crate::Node::forget), or another ready member responds.
    DeadSource(NodeId),
}

/// The readiness of a node.
#[derive(Clone, Debug)]
pub(crate) struct Startup {
    /// `None` while the node is ready.
    search: Option<Box<Search>>,
    /// Whether the node was ready in the run that wrote its files.
    pub(crate) was_ready: bool,
    /// Whether it has been ready in this run.
    has_been_ready: bool,
    /// Whether the node is ready only for as long as it has no seed.
    is_provisional: bool,
    rng: Rng,
}

impl Startup {
    pub(super) fn new(now: Instant, config: &Config, entropy: &[u8; 32]) -> Self {
        Self {
            search: Some(Search::new(now, config)),
            was_ready: false,
            has_been_ready: false,
            is_provisional: false,
            rng: Rng::new(entropy, "readiness"),
        }
    }

    pub(super) fn next_timeout(&self) -> Option<Instant> {
        self.search.as_ref().map(|search| search.next_timeout())
    }

    /// Returns the status for a welcome.
    pub(super) fn status(&self) -> JoinStatus {
        self.search.as_ref().map_or(JoinStatus::Ready, |search| search.status)
    }

    /// Handles a member's join.
    pub(super) fn on_join(&mut self, from: NodeId, nonce: u32) {
        if let Some(search) = &mut self.search {
            search.remember_joiner(from, nonce);
        }
    }

    /// Handles the digest of a peer's members.
    pub(super) fn on_digest<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        peer: NodeId,
        digest: u32,
    ) {
        if let Some(exchange) = self.search.as_mut().and_then(|search| search.exchange_with(peer)) {
            exchange.on_digest(cx, digest);
        }
    }

    /// Extends all waits after this process was paused, because it could not hear from anybody meanwhile.
    pub(super) fn postpone(&mut self, pause: Duration) {
        if let Some(search) = &mut self.search {
            // The packets that have queued up must be handled before any deadline.
            search.postpone(pause + Duration::from_millis(1));
        }
    }

    /// Handles a digest that shows that a peer has the same keys.
    pub(crate) fn on_equal_keys(&mut self, peer: NodeId) {
        if let Some(census) = self.search.as_mut().and_then(|search| search.census.as_mut()) {
            census.on_equal_keys(peer);
        }
    }

    /// Handles the end of the fetch of a peer's keys and history.
    pub(super) fn on_fetched(&mut self, peer: NodeId, is_complete: bool) {
        if let Some(exchange) = self.search.as_mut().and_then(|search| search.exchange_with(peer)) {
            exchange.on_fetched(is_complete);
        }
    }
}

impl<A: Address> Membership<A> {
    pub(crate) fn readiness(&self) -> Readiness {
        self.startup.search.as_ref().map_or(Readiness::Ready, |search| search.readiness)
    }

    pub(crate) fn is_ready(&self) -> bool {
        self.startup.search.is_none()
    }

    pub(crate) fn bootstrap(&mut self) {
        if let Some(search) = &mut self.startup.search {
            search.force(&self.state.cx());
        }
    }

    /// Applies the rules. Every input and command ends with it.
    pub(super) fn review_readiness(&mut self) {
        if self.startup.search.is_none() && !self.startup.is_provisional {
            return;
        }
        let Self { startup, seeds, state, .. } = self;
        let cx = &mut state.cx();
        if startup.is_provisional && !seeds.is_empty(cx.table) {
            debug!(cx, "no longer ready: there is a seed now");
            startup.search = Some(Search::new(cx.now, cx.config));
            seeds.on_unready();
        }
        startup.is_provisional &= startup.search.is_none() && cx.table.live_count() == 0;
        let Some(search) = &mut startup.search else { return };
        // A node that has lost its first seed again needs no second delay.
        let was_ready = startup.was_ready || (startup.has_been_ready && seeds.is_empty(cx.table));
        if search.advance(cx, seeds, &mut startup.rng, was_ready) {
            debug!(cx, "ready");
            search.welcome_joiners(cx);
            startup.search = None;
            startup.has_been_ready = true;
            startup.is_provisional = seeds.is_empty(cx.table) && cx.table.live_count() == 0;
            seeds.on_ready(cx.table);
        }
    }

    /// Handles a welcome that has admitted this node, once the records in its packet are merged.
    pub(super) fn on_admitted(
        &mut self,
        protocols: &mut Protocols<'_, A>,
        welcome: Welcome,
        is_poll: bool,
    ) {
        let cx = &mut self.state.cx();
        self.seeds.prune_aliases(cx.table);
        if !is_poll {
            self.replication.reconciler.catch_up(cx);
        }
        if welcome.id == cx.table.local_id() {
            return;
        }
        if let Some(search) = &mut self.startup.search {
            search.on_welcome(cx, &welcome);
        } else if !is_poll {
            // The seed may be on the other side of a partition.
            protocols.notify(self, Notice::Fetch { seed: welcome.id, stamp: welcome.stamp });
        }
    }

    /// Passes an anti-entropy message about members to the exchange. Returns whether nothing else should handle it.
    pub(super) fn on_exchange_reply(&mut self, from: NodeId, message: &RepairMessage<'_>) -> bool {
        let exchange = self.startup.search.as_mut().and_then(|search| search.exchange_with(from));
        exchange.is_some_and(|exchange| exchange.on_reply(&mut self.state.cx(), message))
    }
}
