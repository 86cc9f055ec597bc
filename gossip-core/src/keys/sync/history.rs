//! The exchange of histories, which preserves the key versions that a member has seen after that member is gone.
//!
//! A node requests a peer's history page by page: four times after startup, first from the member that admitted it,
//! then once per `keys.grace`, and earlier after 64 new gaps.
//!
//! The node may apply a page only if it has all keys that the peer had at the time, or it would treat the missing keys
//! as removed. It applies a page immediately if the fingerprints are equal. Otherwise it keeps the page until it has
//! completed a [sweep](super::sweep) of that peer that began at least `detector.probe_timeout` later.
//!
//! A response omits the shared keys if the history digests are equal. It includes a live owner only if that owner wrote
//! in the last 10 s, and only up to the first gap. If the fingerprints differ, any recent writer with more than 64 gaps
//! is cut in the same way, and minor version 1 does not respond at all. A node whose welcome carried a hybrid clock
//! responds only after its own first exchange.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

use crate::keys::context::StoreContext;
use crate::keys::message::HistoryPage;
use crate::transport::draft::KeysDraft;
use crate::wire::keys::HistoryPosition;
use crate::{Address, Instant, NodeId};

/// Number of requests for one page before a node gives up on the peer.
const MAX_TRIES: u8 = 3;

/// Number of exchanges that follow the first one soon, because a peer that is new itself has little history.
const EARLY_REPEATS: u8 = 3;

/// Minimum pause between two exchanges, per page.
const MIN_PAUSE: Duration = Duration::from_secs(1);

/// Number of new gaps in its history that trigger an early exchange, and the minimum pause before it.
const GAP_THRESHOLD: usize = 64;
const GAP_PAUSE: Duration = Duration::from_secs(10);

/// Number of pages that may wait for a sweep.
const MAX_PAGES: usize = 64;

/// The peer whose history is requested, and the tag of its generation.
type Source = (NodeId, u32);

#[derive(Clone, Copy, Debug)]
enum Stage {
    /// The next exchange begins at `due`, or from `earliest` on if the history has more than this many `gaps`.
    Idle {
        due: Instant,
        earliest: Instant,
        gaps: usize,
    },
    Requesting {
        source: Source,
        timeout: Instant,
        tries: u8,
    },
    /// Pages wait for a sweep that begins after `ready`. By then no earlier answer of the peer is still on its way.
    Waiting {
        source: Source,
        ready: Instant,
    },
}

/// This node's fetch of a peer's history.
#[derive(Clone, Debug)]
pub(super) struct Exchange {
    stage: Stage,
    /// Where the next page begins, or `None` after the last one.
    place: Option<HistoryPosition>,
    /// The pages that wait for a sweep, and the number of all pages so far.
    pages: Vec<Box<[u8]>>,
    count: u32,
    /// Number of exchanges that have ended.
    ended: u8,
    /// Whether a member with keys has admitted this node, so the cluster has a history.
    pub(super) is_expected: bool,
}

impl Exchange {
    pub(super) fn new(now: Instant) -> Self {
        let stage = Stage::Idle { due: now, earliest: now, gaps: 0 };
        Self { stage, place: None, pages: Vec::new(), count: 0, ended: 0, is_expected: false }
    }

    /// Returns whether the first exchange is in progress.
    pub(super) fn is_first(&self) -> bool {
        self.ended == 0 && !matches!(self.stage, Stage::Idle { .. })
    }

    pub(super) fn has_ended_once(&self) -> bool {
        self.ended > 0
    }

    /// Returns the peer whose pages wait for a sweep, and the earliest start of that sweep.
    pub(super) fn awaited_sweep(&self) -> Option<(NodeId, Instant)> {
        match self.stage {
            Stage::Waiting { source, ready } => Some((source.0, ready)),
            _ => None,
        }
    }

    /// Begins an exchange if it is time, with a peer whose keys are equal or were swept.
    pub(super) fn begin_if_due<A: Address>(
        &mut self,
        cx: &mut StoreContext<'_, A>,
        with: NodeId,
        is_equal: bool,
    ) {
        let Stage::Idle { due, earliest, gaps } = self.stage else { return };
        let has_gaps = earliest <= cx.now && cx.store.history.gaps() > gaps;
        if due > cx.now && !has_gaps {
            return;
        }
        let claim = cx.table.get(&with).map(|slot| &slot.member.claim);
        if claim.is_some_and(|it| it.always_shares_history() || is_equal && it.supports_histories())
            && let Some(source) = source_of(cx, with)
        {
            (self.place, self.count) = (Some(HistoryPosition::FIRST), 0);
            self.request_page(cx, source, 0);
        }
    }

    fn request_page<A>(&mut self, cx: &mut StoreContext<'_, A>, source: Source, tries: u8) {
        let timeout = cx.now + cx.timing.probe_timeout();
        self.stage = Stage::Requesting { source, timeout, tries: tries + 1 };
        cx.send(
            source.0,
            KeysDraft::HistoryRequest { from: self.place.unwrap_or(HistoryPosition::FIRST) },
        );
    }

    /// Handles a page, which this node has learnt already if its sender's keys are `equal`.
    pub(super) fn on_page<A>(
        &mut self,
        cx: &mut StoreContext<'_, A>,
        from: NodeId,
        page: &HistoryPage<'_>,
        is_equal: bool,
    ) {
        let Stage::Requesting { source, .. } = self.stage else { return };
        let is_repeated = page.place.is_some() && page.place <= self.place;
        if source.0 != from || is_repeated {
            return;
        }
        (self.place, self.count) = (page.place, self.count.saturating_add(1));
        // A full history takes about 64 bytes for each key that fits into the store.
        if self.count > MAX_PAGES as u32 + cx.config.keys.max / 4 {
            return self.give_up(cx.now);
        }
        if !is_equal && !page.extracts.is_empty() {
            self.pages.push(page.extracts.into());
        }
        self.stage = Stage::Waiting { source, ready: cx.now + cx.config.detector.probe_timeout };
        if self.pages.is_empty() || self.place.is_some() && self.pages.len() < MAX_PAGES {
            self.request_next_page(cx);
        }
    }

    /// Returns the pages that waited for a peer, which was swept in a round that `began` then.
    /// [`request_next_page`](Self::request_next_page) must follow.
    pub(super) fn take_pages<A: Address>(
        &mut self,
        cx: &StoreContext<'_, A>,
        peer: NodeId,
        began: Instant,
    ) -> Option<Vec<Box<[u8]>>> {
        let Stage::Waiting { source, ready } = self.stage else { return None };
        if source.0 != peer || began < ready {
            return None;
        }
        if source_of(cx, peer) != Some(source) {
            // It has restarted, and may have lost the keys.
            self.give_up(cx.now);
            return None;
        }
        Some(core::mem::take(&mut self.pages))
    }

    /// Requests the next page, or ends the exchange after the last one.
    pub(super) fn request_next_page<A>(&mut self, cx: &mut StoreContext<'_, A>) {
        let Stage::Waiting { source, .. } = self.stage else { return };
        if self.place.is_some() {
            return self.request_page(cx, source, 0);
        }
        let min_pause = MIN_PAUSE.saturating_mul(self.count);
        let pause = if self.ended < EARLY_REPEATS {
            min_pause * (1 << self.ended)
        } else {
            cx.config.keys.grace
        };
        let gaps = cx.store.history.gaps() + GAP_THRESHOLD;
        self.stage =
            Stage::Idle { due: cx.now + pause, earliest: cx.now + GAP_PAUSE + min_pause, gaps };
        self.ended = self.ended.saturating_add(1);
    }

    /// Drops the pages of a peer that does not answer, and asks another one soon.
    pub(super) fn give_up(&mut self, now: Instant) {
        self.stage = Stage::Idle { due: now + MIN_PAUSE, earliest: now + MIN_PAUSE, gaps: 0 };
        self.pages = Vec::new();
        self.ended = self.ended.max(1);
    }

    /// Drops the pages of a peer, if they wait for the sweep that has failed.
    pub(super) fn on_sweep_failed(&mut self, now: Instant, peer: NodeId) {
        if self.awaited_sweep().is_some_and(|(source, _)| source == peer) {
            self.give_up(now);
        }
    }

    pub(super) fn next_timeout(&self) -> Option<Instant> {
        match self.stage {
            Stage::Requesting { timeout, .. } => Some(timeout),
            _ => None,
        }
    }

    pub(super) fn on_timeout<A>(&mut self, cx: &mut StoreContext<'_, A>) {
        match self.stage {
            Stage::Requesting { timeout, tries: MAX_TRIES.., .. } if timeout <= cx.now => {
                self.give_up(cx.now);
            }
            Stage::Requesting { source, timeout, tries } if timeout <= cx.now => {
                self.request_page(cx, source, tries);
            }
            _ => {}
        }
    }
}

fn source_of<A: Address>(cx: &StoreContext<'_, A>, id: NodeId) -> Option<Source> {
    let slot = cx.table.get(&id)?;
    Some((id, cx.table.target_tag(&id, slot.member.incarnation())))
}
