//! Fetching a peer's [history](crate::keys::store::history), so that knowledge of deleted keys outlives each member.
//!
//! A node requests a peer's history page by page: four times after startup, first from the member that admitted it,
//! then once per `keys.grace`, and earlier after 64 new gaps.
//!
//! The first page travels by datagram, because most histories fit into one. After two lost datagrams it is also
//! requested on a stream. Further pages use a stream unless that fails.
//!
//! The node may apply a page only if it has all keys that the peer had at the time, or it would treat the missing keys
//! as removed. It applies a page immediately if the fingerprints are equal. Otherwise it keeps the page until it has
//! completed a [sweep](super::sweep) of that peer that began at least `detector.probe_timeout` later. Sweep
//! replies have no nonce, so the ack that starts the sweep must be a datagram, which follows all older replies.
//!
//! A response omits the shared writers and removals if the history digests are equal, and the expiries unless the
//! request has a different digest of them. It includes a live owner only if that owner wrote in the last 10 s, and only
//! up to the first gap. If the fingerprints differ, any recent writer with more than 64 gaps is cut in the same way.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

use crate::keys::context::StoreContext;
use crate::keys::message::HistoryPage;
use crate::membership::context::Context;
use crate::transport::draft::KeysDraft;
use crate::transport::requests::RequestKind;
use crate::util::backoff::Backoff;
use crate::wire::keys::HistoryPosition;
use crate::{Address, Instant, NodeId};

/// Number of requests for one page before a node gives up on the peer.
const MAX_TRIES: u8 = 6;

/// Number of lost datagrams after which the path may pass only streams.
const DATAGRAM_TRIES: u8 = 2;

/// Number of fetches that soon follow the first, because the first peer may be new and have little history.
const EARLY_REPEATS: u8 = 3;

/// Minimum pause between two fetches, per datagram of history fetched.
const MIN_PAUSE: Duration = Duration::from_secs(1);

/// Number of new gaps in the local history that trigger an early fetch, and the minimum pause before it.
const GAP_THRESHOLD: usize = 64;
const GAP_PAUSE: Duration = Duration::from_secs(10);

/// Number of pages that may wait for a sweep. They also stop at `requests.max_frame` bytes.
const MAX_PAGES: usize = 64;

/// The generation of the peer whose history is fetched.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Source {
    id: NodeId,
    generation_tag: u32,
}

#[derive(Clone, Copy, Debug)]
enum Stage {
    /// The next fetch starts at `due`, or after `earliest` if the history has more than `gaps` gaps.
    Idle { due: Instant, earliest: Instant, gaps: usize },
    /// A page request is in flight. On a stream, the transport has the timeout.
    Requesting { source: Source, timeout: Option<Instant>, tries: u8 },
    /// Pages wait for a sweep that begins after `ready`. By then, no older reply from the peer is still in transit.
    Waiting { source: Source, ready: Instant },
}

/// This node's fetch of a peer's history.
#[derive(Clone, Debug)]
pub(crate) struct HistoryFetch {
    stage: Stage,
    /// Where the next page begins, or `None` after the last one.
    next_page: Option<HistoryPosition>,
    /// The first page that is not applied yet. The next fetch resumes there if this one fails.
    resume_at: HistoryPosition,
    /// Whether the last fetch came from the member that this newcomer waited for.
    is_from_seed: bool,
    /// The pages that wait for a sweep.
    pages: Vec<Box<[u8]>>,
    /// The size of this fetch so far, in datagrams.
    size: u32,
    /// Whether a stream has failed in this fetch.
    has_stream_failed: bool,
    /// Number of complete fetches.
    finished: u8,
}

impl HistoryFetch {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            stage: Stage::Idle { due: now, earliest: now, gaps: 0 },
            next_page: None,
            resume_at: HistoryPosition::FIRST,
            is_from_seed: false,
            pages: Vec::new(),
            size: 0,
            has_stream_failed: false,
            finished: 0,
        }
    }

    /// Makes the first fetch due, because any earlier one came from a newcomer or has failed.
    pub(super) fn expect(&mut self, now: Instant) {
        let Self { resume_at, is_from_seed, .. } = *self;
        *self = Self { resume_at, is_from_seed, ..Self::new(now) };
    }

    pub(super) fn is_running(&self) -> bool {
        !matches!(self.stage, Stage::Idle { .. })
    }

    pub(super) fn has_arrived(&self) -> bool {
        self.finished > 0
    }

    /// Returns the earliest start of the sweep that pages are waiting for, if any are.
    pub(super) fn sweep_from(&self) -> Option<Instant> {
        let Stage::Waiting { ready, .. } = self.stage else { return None };
        Some(ready)
    }

    /// Returns the peer whose waiting pages can be applied after a round that starts at `round_start`.
    pub(super) fn source_to_sweep(&self, round_start: Instant) -> Option<NodeId> {
        let Stage::Waiting { source, ready } = self.stage else { return None };
        (ready <= round_start).then_some(source.id)
    }

    /// Starts a fetch from a peer that has just confirmed, if one is due.
    pub(super) fn begin_if_due<A: Address>(
        &mut self,
        cx: &mut StoreContext<'_, A>,
        with: NodeId,
        is_seed: bool,
    ) {
        let Stage::Idle { due, earliest, gaps } = self.stage else { return };
        let has_gaps = earliest <= cx.now && cx.store.history.gaps() > gaps;
        if due > cx.now && !has_gaps {
            return;
        }
        if let Some(source) = source_of(cx, with) {
            debug_assert!(self.pages.is_empty(), "no page outlives its fetch");
            if is_seed && !self.is_from_seed {
                // The pages so far may have come from a newcomer, whose history is incomplete.
                self.resume_at = HistoryPosition::FIRST;
            }
            self.is_from_seed = is_seed;
            self.next_page = Some(self.resume_at);
            self.size = 0;
            self.has_stream_failed = false;
            self.request_page(cx, source, 0);
        }
    }

    /// Requests the next page, or abandons the fetch if the peer has restarted or ignored too many requests.
    fn request_page<A: Address>(&mut self, cx: &mut Context<'_, A>, source: Source, tries: u8) {
        debug_assert!(self.pages.len() < MAX_PAGES, "the requested page has room to wait");
        // A peer that has restarted may no longer have the protocol for keys.
        if tries >= MAX_TRIES || source_of(cx, source.id) != Some(source) {
            return self.give_up(cx.now);
        }
        let from = self.next_page.unwrap_or(HistoryPosition::FIRST);
        if self.pages.is_empty() {
            self.resume_at = from;
        }
        let prefers_stream = (self.size > 0 || tries == DATAGRAM_TRIES) && !self.has_stream_failed;
        let is_streamed = prefers_stream && cx.request(source.id, RequestKind::History(from));
        let mut timeout = None;
        // On a lossy path, another datagram for the first page is faster than a handshake.
        if !is_streamed || self.size == 0 {
            cx.send(source.id, KeysDraft::HistoryRequest { from });
            // Most losses are random, so the timeout doubles only after every second one.
            timeout = Some(cx.now + Backoff::new(tries / 2).delay(cx.timing.probe_timeout()));
        }
        self.stage = Stage::Requesting { source, timeout, tries: tries + 1 };
    }

    /// Handles the end of a request on a stream, and falls back to datagrams if it has not brought its page.
    pub(crate) fn on_request_ended<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        to: NodeId,
        from: HistoryPosition,
    ) {
        if let Stage::Requesting { source, timeout: None, tries } = self.stage
            && (source.id, self.next_page) == (to, Some(from))
        {
            self.has_stream_failed = true;
            self.request_page(cx, source, tries);
        }
    }

    /// Handles a page. If the fingerprints match (`is_equal`), the caller has already applied it.
    pub(super) fn on_page<A: Address>(
        &mut self,
        cx: &mut StoreContext<'_, A>,
        from: NodeId,
        page: &HistoryPage<'_>,
        is_equal: bool,
    ) {
        let Stage::Requesting { source, .. } = self.stage else { return };
        let is_repeated = page.place.is_some() && page.place <= self.next_page;
        if source.id != from || is_repeated {
            return;
        }
        self.next_page = page.place;
        self.size += 1 + (page.extracts.len() / cx.config.datagram_budget) as u32;
        // A full history takes about 64 bytes for each key that fits into the store.
        if self.size > MAX_PAGES as u32 + cx.config.keys.max / 4 {
            // This node could not hold the rest, so readiness must not wait for it.
            self.finished = self.finished.max(1);
            self.resume_at = HistoryPosition::FIRST;
            return self.give_up(cx.now);
        }
        if !is_equal && !page.extracts.is_empty() {
            self.pages.push(page.extracts.into());
        }
        self.stage = Stage::Waiting { source, ready: cx.now + cx.config.detector.probe_timeout };
        let bytes: usize = self.pages.iter().map(|page| page.len()).sum();
        let has_room = self.pages.len() < MAX_PAGES && bytes < cx.config.requests.max_frame;
        if self.pages.is_empty() || (self.next_page.is_some() && has_room) {
            self.request_next_page(cx);
        }
    }

    /// Takes the pages that are safe to apply now that `peer` has confirmed in a round that started at `began`. The
    /// caller must apply them, and then call [`request_next_page`](Self::request_next_page).
    pub(super) fn take_pages<A: Address>(
        &mut self,
        cx: &Context<'_, A>,
        peer: NodeId,
        began: Instant,
    ) -> Option<Vec<Box<[u8]>>> {
        let Stage::Waiting { source, ready } = self.stage else { return None };
        if source.id != peer || began < ready {
            return None;
        }
        if source_of(cx, peer) != Some(source) {
            // The peer has restarted, and may have lost keys that its pages cover.
            self.give_up(cx.now);
            return None;
        }
        Some(core::mem::take(&mut self.pages))
    }

    /// Requests the next page, or finishes the fetch and schedules the next one.
    pub(super) fn request_next_page<A: Address>(&mut self, cx: &mut StoreContext<'_, A>) {
        let Stage::Waiting { source, .. } = self.stage else { return };
        if self.next_page.is_some() {
            return self.request_page(cx, source, 0);
        }
        self.resume_at = HistoryPosition::FIRST;
        let min_pause = MIN_PAUSE.saturating_mul(self.size);
        let pause = if self.finished < EARLY_REPEATS {
            Backoff::new(self.finished).delay(min_pause)
        } else {
            cx.config.keys.grace
        };
        let gaps = cx.store.history.gaps() + GAP_THRESHOLD;
        self.stage =
            Stage::Idle { due: cx.now + pause, earliest: cx.now + GAP_PAUSE + min_pause, gaps };
        self.finished = self.finished.saturating_add(1);
    }

    /// Abandons the fetch and its pages. The next peer that confirms after a short pause is asked instead.
    pub(super) fn give_up(&mut self, now: Instant) {
        self.stage = Stage::Idle { due: now + MIN_PAUSE, earliest: now + MIN_PAUSE, gaps: 0 };
        self.pages = Vec::new();
    }

    /// Drops the pages of a peer, if they wait for the sweep that has failed.
    pub(super) fn on_sweep_failed(&mut self, now: Instant, peer: NodeId) {
        if matches!(self.stage, Stage::Waiting { source, .. } if source.id == peer) {
            self.give_up(now);
        }
    }

    pub(super) fn next_timeout(&self) -> Option<Instant> {
        match self.stage {
            Stage::Requesting { timeout, .. } => timeout,
            _ => None,
        }
    }

    pub(super) fn on_timeout<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        if let Stage::Requesting { source, timeout: Some(timeout), tries } = self.stage
            && timeout <= cx.now
        {
            self.request_page(cx, source, tries);
        }
    }
}

fn source_of<A: Address>(cx: &Context<'_, A>, id: NodeId) -> Option<Source> {
    let slot = cx.table.get(&id)?;
    Some(Source { id, generation_tag: cx.table.target_tag(&id, slot.member.incarnation()) })
}
