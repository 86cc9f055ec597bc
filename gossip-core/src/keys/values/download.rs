//! The download queue: which values to request, and from whom.

use alloc::vec::Vec;
use core::time::Duration;

use super::FIRST_PART;
use super::peer::{MIN_PART, Peer, Request};
use super::wanted::{Offer, Wanted};
use crate::id::{ShortId, ShortIds};
use crate::keys::message::{KeyRecord, Piece};
use crate::member::Group;
use crate::membership::cached_timer::Timer;
use crate::membership::context::Context;
use crate::membership::gateway::{Gateway, Route};
use crate::transport::draft::KeysDraft;
use crate::transport::requests::{Delivered, RequestKind};
use crate::util::backoff::Backoff;
use crate::util::rng::Rng;
use crate::wire::keys::{Import, PieceWant, ValuePosition};
use crate::{Address, Instant, NodeId, time};

/// Maximum number of sources whose congestion state is kept.
const MAX_PEERS: usize = 32;

/// Maximum number of requests in flight, to all sources together.
const MAX_REQUESTS: usize = 2;

/// Maximum number of partly downloaded values in memory.
const MAX_STARTED: usize = 4;

/// Number of failures in a row after which a member's offers are dropped. The bytes that have arrived stay.
const MAX_FAILURES: u8 = 8;

/// Time for which a node downloads by datagram after a stream has failed.
const FALLBACK_TIME: Duration = Duration::from_secs(60);

/// Number of bytes below which a part by datagram counts as failed.
const MIN_PROGRESS: usize = 64;

/// How a request has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Progress,
    /// The source has no free upload slot.
    Refused,
    /// The member has nothing that this node lacks.
    Obsolete,
    Failed,
}

/// The downloads of one node.
#[derive(Clone, Debug)]
pub(crate) struct Downloads {
    rng: Rng,
    /// Oldest first.
    wanted: Vec<Wanted>,
    /// Least recently used first.
    peers: Vec<Peer>,
    pub(crate) gateway: Gateway,
    /// The value for which this node polls the gateway.
    polled_key: Option<ShortId>,
    /// Until when downloads use datagrams instead of streams.
    datagrams_until: Instant,
    due: Option<Instant>,
}

impl Downloads {
    pub(crate) fn new(entropy: &[u8; 32]) -> Self {
        Self {
            rng: Rng::new(entropy, "downloads"),
            wanted: Vec::new(),
            peers: Vec::new(),
            gateway: Gateway::default(),
            polled_key: None,
            datagrams_until: Instant::ORIGIN,
            due: None,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.wanted.is_empty()
    }

    pub(crate) fn contains(&self, key: ShortId) -> bool {
        self.position(key).is_some()
    }

    /// Returns whether a key is queued, and its value takes several parts.
    pub(crate) fn contains_large(&self, key: ShortId) -> bool {
        self.position(key).is_some_and(|index| self.wanted[index].is_large())
    }

    /// Returns the number of queued values that fit into one part.
    pub(crate) fn small_count(&self) -> usize {
        self.wanted.iter().filter(|wanted| !wanted.is_large()).count()
    }

    /// Iterates over the keys that have a source.
    pub(crate) fn keys(&self) -> impl Iterator<Item = ShortId> {
        self.wanted.iter().filter(|wanted| !wanted.offers.is_empty()).map(|wanted| wanted.key)
    }

    /// Returns whether anti-entropy has found values in another zone that have yet to arrive.
    pub(crate) fn has_remote_backlog(&self) -> bool {
        self.wanted.iter().any(|wanted| wanted.is_remote() && !wanted.is_rumor())
    }

    /// Queues a value for download, or adds `from` to its sources.
    pub(crate) fn on_offer<A: Address>(
        &mut self,
        cx: &Context<'_, A>,
        from: NodeId,
        key: ShortId,
        record: &KeyRecord<'_>,
    ) {
        let index = self.position(key).unwrap_or(self.wanted.len());
        if index == self.wanted.len() {
            // A single source may fill at most half of the queue.
            let max = cx.config.queues.max_pending;
            if index == max || self.offered_by(from).count() >= max / 2 {
                return;
            }
            self.wanted.push(Wanted::new(key));
        }
        let wanted = &mut self.wanted[index];
        let is_remote = cx.table.is_remote(&from) && !cx.table.is_leaving(&from);
        wanted.round = wanted.round.min(record.round);
        wanted.add_offer(Offer { from, is_remote, stamp: record.stamp, len: record.value.len() });
    }

    /// Drops the offers that a complete record makes obsolete. Returns their rumour's round.
    pub(crate) fn on_record(&mut self, key: ShortId, stamp: u64) -> Option<u8> {
        let index = self.position(key)?;
        let wanted = &mut self.wanted[index];
        let round = wanted.round;
        wanted.offers.retain(|offer| offer.stamp > stamp);
        if wanted.offers.is_empty() {
            self.wanted.remove(index);
        }
        Some(round)
    }

    /// Handles a piece. Returns the value once it is complete.
    pub(super) fn on_piece<A: Address>(
        &mut self,
        cx: &Context<'_, A>,
        from: NodeId,
        piece: &Piece<'_>,
    ) -> Option<Vec<u8>> {
        let index = self.position(piece.at.of)?;
        let request = self.peers.iter_mut().find(|peer| peer.id == from)?.request.as_mut()?;
        if request.keys[..] != [piece.at.of] {
            return None;
        }
        let end = request.on_piece(cx.now, piece);
        let wanted = &mut self.wanted[index];
        let value = if piece.bytes.is_empty() { None } else { wanted.add_piece(piece) };
        if value.is_some() {
            // The store may reject the value, and the same member would send it again.
            wanted.offers.retain(|offer| offer.from != from || offer.stamp > piece.record.stamp);
        }
        if request.deadline.is_some() && (value.is_some() || wanted.partial.prefix.len() >= end) {
            self.finish_datagrams(cx, from, false);
        }
        value
    }

    /// Discards the bytes of a version that the store has overtaken. Otherwise each request would be for the rest of
    /// it, which its source retains as long as it is requested, and never for a later version.
    pub(super) fn on_obsolete_piece(&mut self, piece: &Piece<'_>) {
        if let Some(index) = self.position(piece.at.of)
            && self.wanted[index].has_begun(piece)
        {
            self.wanted[index].clear();
        }
    }

    /// Handles the end of a reply on a stream.
    pub(crate) fn on_reply<A: Address>(
        &mut self,
        cx: &Context<'_, A>,
        from: NodeId,
        reply: Delivered,
    ) {
        let Some((peer, mut request)) = self.take_request(from) else { return };
        peer.on_reply(cx.config, reply.bytes, cx.now.saturating_duration_since(request.sent_at));
        let outcome = match request.received {
            _ if reply.is_progress => Outcome::Progress,
            0 if request.is_refused => Outcome::Refused,
            0 => Outcome::Obsolete,
            received if received < request.len / 2 => Outcome::Failed,
            _ => Outcome::Progress,
        };
        request.received = reply.bytes;
        self.finish(cx, from, &request, outcome);
    }

    /// Handles the failure of a stream. Datagrams take over unless a smaller part may succeed.
    pub(crate) fn on_failure<A: Address>(&mut self, cx: &Context<'_, A>, from: NodeId) {
        let Some((peer, request)) = self.take_request(from) else { return };
        peer.part = MIN_PART;
        if request.len <= FIRST_PART && cx.table.is_live_in(&from, Group::Keys) {
            self.datagrams_until = cx.now + FALLBACK_TIME;
        }
        self.finish(cx, from, &request, Outcome::Failed);
    }

    fn finish_datagrams<A: Address>(&mut self, cx: &Context<'_, A>, from: NodeId, has_loss: bool) {
        let Some((peer, request)) = self.take_request(from) else { return };
        peer.on_datagrams(cx.config, has_loss, cx.now.saturating_duration_since(request.sent_at));
        let outcome = if request.is_refused {
            Outcome::Refused
        } else if request.received >= MIN_PROGRESS.min(request.len) {
            Outcome::Progress
        } else {
            Outcome::Failed
        };
        if outcome == Outcome::Failed && peer.failures >= MAX_FAILURES / 2 {
            // The path may pass only streams.
            self.datagrams_until = cx.now;
        }
        self.finish(cx, from, &request, outcome);
    }

    /// Updates a member's backoff after a request, and moves its downloads to other members if that is due.
    fn finish<A: Address>(
        &mut self,
        cx: &Context<'_, A>,
        from: NodeId,
        request: &Request,
        outcome: Outcome,
    ) {
        let Some(index) = self.peers.iter().position(|peer| peer.id == from) else { return };
        let mut peer = self.peers.remove(index);
        if matches!(outcome, Outcome::Refused | Outcome::Failed) {
            peer.back_off(cx.now, cx.config, &mut self.rng);
        } else {
            peer.failures = 0;
            peer.ready_at = cx.now;
        }
        if outcome == Outcome::Progress {
            self.requeue_changed(request);
        }
        let slice_bytes = peer.slice.add(cx.now, cx.config, request);
        let is_stalled = slice_bytes.is_some_and(|bytes| bytes < MIN_PART);
        for wanted in self.wanted.iter_mut().filter(|wanted| wanted.is_from(from)) {
            if peer.failures >= MAX_FAILURES
                || (outcome == Outcome::Obsolete && request.keys.contains(&wanted.key))
            {
                wanted.offers.remove(0);
            } else if (is_stalled && wanted.on_stall())
                || (outcome == Outcome::Failed && !wanted.is_pinned())
            {
                // Fail over to any other source, even if it has another version.
                wanted.offers.rotate_left(1);
                wanted.part_scale = Backoff::NONE;
            } else if (outcome == Outcome::Refused || slice_bytes.is_some()) && !wanted.is_pinned()
            {
                wanted.switch_source();
            }
        }
        self.peers.push(peer);
    }

    /// Moves the values that have changed during a request to the end of the queue, so that they starve no others.
    fn requeue_changed(&mut self, request: &Request) {
        for &key in &request.keys {
            let Some(index) = self.position(key) else { continue };
            let wanted = &self.wanted[index];
            let has_restarted = request.offset > 0 && wanted.partial.prefix.is_empty();
            if has_restarted || !wanted.is_started() {
                self.wanted[index].clear();
                self.wanted[index..].rotate_left(1);
            }
        }
    }

    /// Handles timeouts, and sends the requests that are possible now.
    pub(crate) fn advance<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        let deadline = |peer: &Peer| peer.request.as_ref()?.deadline;
        while let Some(peer) =
            self.peers.iter().find(|peer| deadline(peer).is_some_and(|at| at <= cx.now))
        {
            self.finish_datagrams(cx, peer.id, true);
        }
        self.update_peers(cx);
        let may_import = self.may_import(cx);
        self.due = (!may_import).then(|| cx.now + cx.timing.probe_timeout());
        for index in 0..self.peers.len() {
            let in_flight = self.peers.iter().filter(|peer| peer.request.is_some()).count();
            let peer = &self.peers[index];
            let has_work = self.offered_by(peer.id).any(|wanted| may_import || !wanted.is_remote());
            if has_work && peer.request.is_none() && in_flight < MAX_REQUESTS {
                if peer.ready_at <= cx.now {
                    self.send_request(cx, index);
                }
                let ready_at = self.peers[index].ready_at;
                if ready_at > cx.now {
                    self.due = time::earliest([self.due, Some(ready_at)]);
                }
            }
            self.due = time::earliest([self.due, deadline(&self.peers[index])]);
        }
    }

    /// Drops the offers of departed members and outdated measurements, and adds the members that are sources now.
    fn update_peers<A: Address>(&mut self, cx: &Context<'_, A>) {
        let is_live = |id: &NodeId| cx.table.is_live_in(id, Group::Keys);
        self.peers.retain(|peer| {
            peer.request.is_some()
                || (is_live(&peer.id) && cx.now < peer.ready_at + cx.config.requests.timeout)
        });
        for index in 0..self.wanted.len() {
            if self.peers.iter().any(|peer| self.wanted[index].is_from(peer.id)) {
                continue;
            }
            self.wanted[index].offers.retain(|offer| is_live(&offer.from));
            if let Some(offer) = self.wanted[index].offers.first() {
                self.add_peer(Peer::new(offer.from, cx.now, cx.config));
            }
        }
        self.wanted.retain(|wanted| wanted.is_started() || !wanted.offers.is_empty());
        if self.wanted.is_empty() {
            self.wanted.shrink_to(MAX_PEERS);
        }
    }

    /// Adds a source. If the list is full, evicts the least recently used idle source, or else does nothing.
    fn add_peer(&mut self, peer: Peer) {
        if self.peers.iter().any(|known| known.id == peer.id) {
            return;
        }
        if self.peers.len() == MAX_PEERS {
            let is_idle =
                |peer: &Peer| peer.request.is_none() && self.offered_by(peer.id).next().is_none();
            let Some(index) = self.peers.iter().position(is_idle) else { return };
            self.peers.remove(index);
        }
        self.peers.push(peer);
    }

    /// Returns whether this node may download from other zones. Otherwise it polls the gateway for the oldest value.
    fn may_import<A: Address>(&mut self, cx: &mut Context<'_, A>) -> bool {
        let Some(wanted) = self.wanted.iter().find(|wanted| wanted.is_remote()) else {
            self.gateway.reset();
            return true;
        };
        if self.polled_key.replace(wanted.key).is_some_and(|key| key != wanted.key) {
            self.gateway.reset();
        }
        let source = wanted.offers[0].from;
        match self.gateway.route(cx, Group::Keys, source) {
            Route::Direct => self.polled_key = None,
            Route::Poll(to) => {
                cx.send(to, KeysDraft::Import(Import { source, key: self.polled_key }));
            }
            Route::Wait => {}
        }
        self.polled_key.is_none()
    }

    /// Sends a source its next request: for a batch of whole values, for one part on a stream, or for one part by
    /// datagram.
    fn send_request<A: Address>(&mut self, cx: &mut Context<'_, A>, index: usize) {
        let has_room = self.make_room();
        let peer = &self.peers[index];
        debug_assert!(peer.request.is_none(), "a source has at most one request in flight");
        let has_streams = cx.config.requests.enabled && self.datagrams_until <= cx.now;
        let is_whole = |wanted: &Wanted| {
            has_streams && !wanted.is_started() && wanted.offers[0].len <= peer.part
        };
        let possible = self
            .offered_by(peer.id)
            .filter(|wanted| has_room || wanted.is_started() || is_whole(wanted));
        // Started values come first, and then the oldest.
        let Some(next) = possible.min_by_key(|wanted| !wanted.is_started()) else { return };
        let mut request = Request {
            keys: ShortIds::inline([next.key]),
            offset: next.partial.prefix.len(),
            len: next.offers[0].len,
            sent_at: cx.now,
            deadline: None,
            received: 0,
            longest: 0,
            is_refused: false,
        };
        let gap = next.partial.gap().unwrap_or(usize::MAX);
        let at = ValuePosition { of: next.key, first: request.offset as u32 };
        let want = |len: usize| PieceWant { at, len: len as u32, version: next.begun_version() };
        let is_sent = if is_whole(next) {
            for wanted in self.offered_by(peer.id) {
                let total = request.len + wanted.offers[0].len;
                if wanted.key != next.key && is_whole(wanted) && total <= peer.part {
                    request.len = total;
                    request.keys.push(wanted.key);
                }
            }
            cx.request(peer.id, RequestKind::Fetch(request.keys.clone()))
        } else if has_streams {
            let scale = next.part_scale.factor() as usize;
            request.len = peer.part.saturating_mul(scale).min(cx.config.requests.max_frame);
            cx.request(peer.id, RequestKind::Part(want(request.len)))
        } else {
            request.len = peer.window.min(gap);
            request.deadline = Some(cx.now + peer.timeout);
            cx.send(peer.id, KeysDraft::WantPieces(want(request.len)));
            true
        };
        let peer = &mut self.peers[index];
        if !is_sent {
            return peer.back_off(cx.now, cx.config, &mut self.rng);
        }
        if request.deadline.is_none() && request.offset == 0 {
            cx.stats.keys.fetched += request.keys.len() as u64;
        }
        peer.request = Some(request);
    }

    /// Returns whether another incomplete value fits into memory. Evicts one that has no source, if necessary.
    fn make_room(&mut self) -> bool {
        if self.wanted.iter().filter(|wanted| wanted.is_started()).count() < MAX_STARTED {
            return true;
        }
        let Some(orphan) = self.wanted.iter().position(|wanted| wanted.offers.is_empty()) else {
            return false;
        };
        self.wanted.remove(orphan);
        true
    }

    fn position(&self, key: ShortId) -> Option<usize> {
        self.wanted.iter().position(|wanted| wanted.key == key)
    }

    /// Iterates over the values whose current source is `member`.
    fn offered_by(&self, member: NodeId) -> impl Iterator<Item = &Wanted> {
        self.wanted.iter().filter(move |wanted| wanted.is_from(member))
    }

    fn take_request(&mut self, from: NodeId) -> Option<(&mut Peer, Request)> {
        let peer = self.peers.iter_mut().find(|peer| peer.id == from)?;
        let request = peer.request.take()?;
        Some((peer, request))
    }
}

impl Timer for Downloads {
    fn next_timeout(&self) -> Option<Instant> {
        self.due
    }
}
