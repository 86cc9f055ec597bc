//! Bulk transfer of keys: a node that is missing many keys pulls them, over one stream at a time.
//!
//! Every peer can see what the node is missing, but only the node knows what is already in transit. If peers pushed,
//! the same values would share its link and time out together.
//!
//! A *pass* synchronises all short ids with one source, page by page. It starts where the previous pass stopped, and
//! wraps around. A pass also starts when a sync request lists eight or more keys that the node wants. Pages only
//! offer [large values](super::values).
//!
//! Short ids are hashes, so a page's width determines the size of its reply. The first page covers 1/256 of the short
//! ids. Each further page is at most 16 times as wide, and sized so that its reply takes a third of `requests.timeout`,
//! or has 32 KiB if that is more.
//!
//! While pages arrive on time, this node starts no descent, and ignores those of the source. They would bring the same
//! keys. Its sweeps continue.
//!
//! # Failures
//!
//! After `requests.timeout`, the last other member whose roots differed becomes the source and continues the pass. A
//! hostile source therefore costs at most two timeouts. In this node's zone, a member that differs in many keys also
//! takes over once a page is *late*: after a third of the timeout, if the last page has shown a fast link.
//!
//! A failed page restarts the pass at a width of 1/256.
//! If the first page fails, the node falls back to datagrams and lets peers push. Further passes back off with jitter,
//! and each starts with a quarter of the width.

#[cfg(test)]
mod tests;

use core::time::Duration;

use crate::id::ShortId;
use crate::membership::context::Context;
use crate::replica::Set;
use crate::transport::requests::{Delivered, MAX_RETRIES, RequestKind};
use crate::util::backoff::Backoff;
use crate::util::rng::Rng;
use crate::{Address, Config, Instant, NodeId};

/// Minimum number of keys for which a pass is better than datagrams or pushes.
pub(crate) const BULK_THRESHOLD: usize = 8;

/// Number of short ids.
const ID_SPACE: u64 = 1 << 32;

/// Width of the first page of a pass, and the greatest factor from one page to the next. A fast link needs three pages.
const FIRST_WIDTH: u64 = ID_SPACE / 256;
const MAX_GROWTH: u64 = 16;

/// Size of a reply below which pages do not shrink. The time of a smaller reply shows latency or loss, not bandwidth.
const MIN_REPLY: u64 = 32 << 10;

/// Time for the transfer of a first page, which is [`MIN_REPLY`] at 16 KiB/s.
const FIRST_PAGE_TIME: Duration = Duration::from_secs(2);

/// Number of pages that fit into `requests.timeout`. The margin is for unevenly distributed keys.
const PAGES_PER_TIMEOUT: u64 = 3;

const MAX_BACKOFF: Backoff = Backoff::new(7);

/// The bulk transfer of keys to one node.
#[derive(Clone, Debug)]
pub(crate) struct Transfer {
    /// The first short id of the current page. It wraps around and outlives a pass, so the next source resumes here.
    cursor: ShortId,
    stage: Stage,
    rng: Rng,
    /// Increases with each consecutive pass without a reply.
    backoff: Backoff,
    retry_at: Instant,
    /// Until when the node counts as importing keys from another zone.
    importing_until: Instant,
}

#[derive(Clone, Copy, Debug)]
enum Stage {
    /// Peers cannot trigger a pass before `until`, so that no peer can monopolise this node.
    Cooldown {
        until: Instant,
    },
    Running(Pass),
    /// The last source never replied. Until this time the node assumes that it cannot open streams.
    Failed {
        until: Instant,
    },
}

/// A pass over all short ids. One of its pages is always in flight.
#[derive(Clone, Copy, Debug)]
struct Pass {
    source: NodeId,
    /// Another member with differing keys. It takes over after `turn_ends`, or when a page fails after a reply.
    successor: Option<NodeId>,
    turn_ends: Instant,
    /// Number of short ids that the pass has yet to cover.
    remaining: u64,
    /// Maximum number of short ids in the current page.
    width: u64,
    /// When the current page was requested.
    requested_at: Instant,
    /// When the current page is late. If the pass has had no reply, peers may then push again.
    overdue_at: Instant,
    has_reply: bool,
    /// Whether this node is known to lack keys. Otherwise the pass may only find that the source lacks some.
    lacks_keys: bool,
}

/// The range of short ids to request from a member, both ends included.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Page {
    pub(crate) source: NodeId,
    pub(crate) first: ShortId,
    pub(crate) last: ShortId,
}

impl Transfer {
    pub(crate) fn new(now: Instant, entropy: &[u8; 32]) -> Self {
        Self {
            cursor: ShortId(0),
            stage: Stage::Cooldown { until: now },
            rng: Rng::new(entropy, "transfer"),
            backoff: Backoff::NONE,
            retry_at: now,
            importing_until: now,
        }
    }

    /// Extends the import after anti-entropy has delivered a key or a page from another zone.
    pub(crate) fn on_imported(&mut self, now: Instant, config: &Config) {
        match self.stage {
            Stage::Running(_) => self.importing_until = now + config.requests.timeout,
            Stage::Failed { until } if now < until => {
                self.importing_until = now + config.detector.probe_interval;
            }
            Stage::Failed { .. } | Stage::Cooldown { .. } => {}
        }
    }

    /// Returns whether a pass, or its fallback to datagrams, is bringing keys from another zone.
    pub(crate) fn is_importing(&self, now: Instant) -> bool {
        now < self.importing_until
    }

    /// Returns the current page, if a pass is running.
    pub(crate) fn page(&self) -> Option<Page> {
        let Stage::Running(pass) = &self.stage else { return None };
        let last = ShortId(self.cursor.0 + (pass.width_from(self.cursor) - 1) as u32);
        Some(Page { source: pass.source, first: self.cursor, last })
    }

    /// Returns whether a peer may cause a pass to begin.
    pub(crate) fn may_begin(&self, now: Instant) -> bool {
        matches!(self.stage, Stage::Cooldown { until } | Stage::Failed { until } if until <= now)
    }

    /// Returns whether a pass has had a reply, and its page is not late.
    pub(crate) fn is_on_time(&self, now: Instant) -> bool {
        matches!(self.stage, Stage::Running(pass) if pass.has_reply && now < pass.overdue_at)
    }

    /// Returns whether the source has stopped replying, and this other member can take over.
    pub(crate) fn is_stalled_beside(&self, now: Instant, member: NodeId) -> bool {
        let Stage::Running(pass) = self.stage else { return false };
        pass.has_reply && pass.overdue_at <= now && pass.successor == Some(member)
    }

    /// Returns whether a pass can begin: this node has streams, none is running, and no recent one has failed.
    pub(crate) fn is_available(&self, now: Instant, config: &Config) -> bool {
        config.requests.enabled
            && self.page().is_none()
            && self.can_pull(now)
            && self.retry_at <= now
    }

    /// Returns whether this node seems able to pull keys, so that no peer needs to push them.
    pub(crate) fn can_pull(&self, now: Instant) -> bool {
        match self.stage {
            Stage::Cooldown { .. } => true,
            Stage::Running(pass) => pass.has_reply || now < pass.overdue_at,
            Stage::Failed { until } => until <= now,
        }
    }

    /// Starts a pass and requests its first page. Returns `false` during a backoff, or if the request fails.
    pub(crate) fn pull<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        source: NodeId,
        lacks_keys: bool,
    ) -> bool {
        if cx.now < self.retry_at {
            return false;
        }
        self.begin(cx.now, cx.config, source, lacks_keys);
        self.request_page(cx, MAX_RETRIES)
    }

    /// Requests the current page, if there is one. Returns whether it is in flight.
    pub(crate) fn request_page<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        retries_left: u8,
    ) -> bool {
        while let Some(Page { source, first, last }) = self.page() {
            let kind = RequestKind::Sync { set: Set::Keys, first, last, next: None, retries_left };
            if cx.request(source, kind) {
                return true;
            }
            self.on_failure(cx.now, cx.config);
        }
        false
    }

    /// Begins a pass. After a failure, peers may push until its first reply.
    fn begin(&mut self, now: Instant, config: &Config, source: NodeId, lacks_keys: bool) {
        self.stage = Stage::Running(Pass {
            source,
            successor: None,
            turn_ends: now + config.requests.timeout,
            remaining: ID_SPACE,
            width: FIRST_WIDTH / u64::from(self.backoff.factor().pow(2)),
            requested_at: now,
            overdue_at: if self.can_pull(now) {
                now + config.detector.probe_interval + FIRST_PAGE_TIME
            } else {
                now
            },
            has_reply: false,
            lacks_keys,
        });
    }

    /// Keeps the running pass going even if its source declines, because this node turns out to lack many keys.
    pub(crate) fn on_missing_keys(&mut self) {
        if let Stage::Running(pass) = &mut self.stage {
            pass.lacks_keys = true;
        }
    }

    /// Remembers a member whose keys differ as the next source.
    pub(crate) fn on_difference(&mut self, with: NodeId) {
        if let Stage::Running(pass) = &mut self.stage
            && pass.source != with
        {
            pass.successor = Some(with);
        }
    }

    /// Moves to the next page. If the reply was truncated, that page starts at `rest`.
    pub(crate) fn on_reply(
        &mut self,
        now: Instant,
        config: &Config,
        reply: Delivered,
        rest: Option<ShortId>,
    ) {
        let Stage::Running(mut pass) = self.stage else { return };
        let width = pass.width_from(self.cursor);
        let done = rest.map_or(width, |rest| u64::from(rest.0 - self.cursor.0));
        self.backoff = Backoff::NONE;
        self.advance(done);
        pass.remaining -= done;
        let longest = config.requests.timeout / PAGES_PER_TIMEOUT as u32;
        let expected = now.saturating_duration_since(pass.requested_at) * MAX_GROWTH as u32;
        // On a slow link, a page that takes longer than planned is no sign of a stall.
        pass.overdue_at = now + if expected < longest { longest } else { config.requests.timeout };
        pass.adapt(now, config, reply, if done == 0 { width } else { done });
        if pass.remaining == 0 {
            return self.begin_cooldown(now, config);
        }
        if pass.turn_ends <= now
            && let Some(successor) = pass.successor.take()
        {
            // The next pass finds what the former source has left out.
            pass.source = successor;
            pass.turn_ends = now + config.requests.timeout;
        }
        self.stage = Stage::Running(pass);
    }

    /// Handles a source that declines this node's keys. A pass that expects none in return ends.
    pub(crate) fn on_declined(&mut self, now: Instant, config: &Config) {
        if matches!(self.stage, Stage::Running(Pass { lacks_keys: false, .. })) {
            self.begin_cooldown(now, config);
        }
    }

    /// Handles the failure of a page. A pass that had a reply starts again with narrow pages.
    pub(crate) fn on_failure(&mut self, now: Instant, config: &Config) {
        let Stage::Running(pass) = self.stage else { return };
        if pass.has_reply {
            return self.begin(now, config, pass.successor.unwrap_or(pass.source), pass.lacks_keys);
        }
        // The page may hold a value that is too large for the link. It comes last in the next pass.
        self.advance(pass.width_from(self.cursor));
        self.stage = Stage::Failed { until: now + config.requests.timeout };
        self.retry_at = now + self.backoff.jittered_delay(config.repair.interval, &mut self.rng);
        self.backoff.increase(MAX_BACKOFF);
    }

    fn advance(&mut self, width: u64) {
        self.cursor = ShortId(self.cursor.0.wrapping_add(width as u32));
    }

    pub(crate) fn begin_cooldown(&mut self, now: Instant, config: &Config) {
        self.importing_until = now;
        self.stage = Stage::Cooldown { until: now + config.detector.probe_interval };
    }
}

impl Pass {
    /// Returns the width of the page that begins at `first`. No page wraps around.
    fn width_from(&self, first: ShortId) -> u64 {
        debug_assert!(self.width > 0 && self.remaining > 0, "a running pass has a non-empty page");
        self.width.min(self.remaining).min(ID_SPACE - u64::from(first.0))
    }

    /// Sizes the next page from the throughput of the last one, which covered `width` short ids.
    fn adapt(&mut self, now: Instant, config: &Config, reply: Delivered, width: u64) {
        let bytes = reply.bytes.max(1) as u64;
        let elapsed = now.saturating_duration_since(self.requested_at).as_micros().max(1) as u64;
        let target = config.requests.timeout.as_micros() as u64 / PAGES_PER_TIMEOUT;
        let expected = (bytes * target / elapsed).max(MIN_REPLY).min(bytes * MAX_GROWTH);
        self.width = (width * expected / bytes).clamp(1, ID_SPACE);
        self.requested_at = now;
        self.has_reply = true;
        self.lacks_keys |= reply.is_progress;
    }
}
