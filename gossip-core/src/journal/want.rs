//! The retry state of the requests for one origin, and the choice of the peer to ask.

use alloc::boxed::Box;
use core::time::Duration;

use super::Host;
use super::age_report::AgeReport;
use super::seen::Span;
use crate::Instant;

/// The state of the requests for an origin's missing messages, named after gossipsub's IWANT.
#[derive(Clone, Debug)]
pub(crate) struct Want<P> {
    /// The last peer that announced or sent a later message, unless it turned out to lack the same messages.
    pub(crate) source: Option<P>,
    /// The peer that last sent the first missing message on request, unless it lacks the next one. It is asked once
    /// more: the rest may still be queued there, and another peer would send the same again.
    pub(crate) responder: Option<P>,
    /// When the first missing message last arrived, or the requests began.
    pub(super) progress_at: Instant,
    /// The number of consecutive heads whose senders no longer retain the first missing message.
    pub(crate) evictions: u8,
    /// How late the response to the last request may be, in milliseconds.
    pub(super) lateness: u16,
    /// Whether that request stayed within a zone.
    pub(super) is_in_zone: bool,
    /// The number of requests since the last response.
    pub(super) tries: u8,
    /// The total number of requests. Peers rotate by this count, because a peer may keep responding only in part.
    pub(crate) turn: u16,
    /// In a swarm, the subtrees from this level on probably lack the same messages.
    pub(crate) level: u8,
    /// The numbers that the last request covered.
    pub(super) requested: Span,
    /// Until when the response to the last request may still arrive. No timer sends another request before then.
    pub(super) response_deadline: Instant,
    /// The number at which the next request starts. If the holes do not fit in one request, requests cycle through
    /// them.
    pub(super) next: u64,
    /// The number that was announced, if the origin is unknown. It is unsigned, so it stays out of the window.
    pub(super) announced: u64,
    /// A peer's age report that a second peer has yet to confirm.
    pub(super) unconfirmed_report: Option<Box<(P, AgeReport)>>,
}

impl<P: Copy + Eq> Want<P> {
    pub(crate) const fn new(now: Instant) -> Self {
        Self {
            responder: None,
            progress_at: now,
            evictions: 0,
            lateness: 0,
            is_in_zone: false,
            source: None,
            tries: 0,
            turn: 0,
            level: u8::MAX,
            requested: Span { first: 0, last: 0 },
            response_deadline: Instant::ORIGIN,
            next: 0,
            announced: 0,
            unconfirmed_report: None,
        }
    }

    /// Records that the first missing message has arrived, perhaps from a `responder`.
    pub(super) fn on_progress(&mut self, now: Instant, responder: Option<P>) {
        self.progress_at = now;
        self.evictions = 0;
        self.tries = 0;
        self.responder = responder.or(self.responder);
    }

    /// Returns the response deadline for a request that is sent now.
    pub(super) fn deadline(&self, host: &impl Host) -> Instant {
        host.now() + Duration::from_millis(self.lateness.into()).max(2 * host.timeout())
    }

    /// Moves on to the next peer.
    pub(super) fn on_request(&mut self) {
        self.tries = self.tries.saturating_add(1);
        self.turn = self.turn.wrapping_add(1);
        self.responder = None;
    }

    /// Records a peer's head, which it sends if it cannot serve the first missing message.
    pub(super) fn on_head(&mut self, from: Option<P>, has_more: bool, has_evicted: bool) {
        self.source.take_if(|source| !has_more && Some(*source) == from);
        self.responder.take_if(|responder| Some(*responder) == from);
        self.evictions = if has_evicted { self.evictions.saturating_add(1) } else { 0 };
    }

    /// Returns the state without the peers that must not be asked.
    pub(crate) fn among(self, is_allowed: impl Fn(&P) -> bool) -> Self {
        Self {
            source: self.source.filter(&is_allowed),
            responder: self.responder.filter(&is_allowed),
            ..self
        }
    }

    /// Chooses the peer to ask, in this order:
    ///
    /// 1. the responder;
    /// 2. `preferred` on odd turns, or the source on the first try;
    /// 3. the `count` `peers` round-robin, from an offset given by `salt`, so that even a single holder is found.
    pub(crate) fn choose(
        &self,
        preferred: Option<P>,
        salt: u32,
        mut peers: impl Iterator<Item = P>,
        count: usize,
    ) -> Option<P> {
        let is_odd = self.turn % 2 == 1;
        let chosen = if is_odd {
            preferred
        } else if self.tries == 0 {
            self.source
        } else {
            None
        };
        let turn = usize::from(if preferred.is_some() { self.turn / 2 } else { self.turn });
        self.responder
            .or(chosen)
            .or_else(|| peers.nth((salt as usize / 2 + turn).checked_rem(count)?))
    }

    /// Returns whether an age report waits for a second peer to confirm it.
    pub(crate) fn is_age_unconfirmed(&self) -> bool {
        self.unconfirmed_report.is_some()
    }
}
