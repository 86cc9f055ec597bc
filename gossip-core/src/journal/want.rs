//! The state of a member's requests for one origin, and whom it asks next.

use alloc::boxed::Box;
use core::time::Duration;

use super::Host;
use super::age_report::AgeReport;
use super::seen::Span;
use crate::Instant;

/// The state of the requests for what is missing of an origin.
#[derive(Clone, Debug)]
pub(crate) struct Want<P> {
    /// The last peer that announced or sent a later message, unless it has turned out to lack the same.
    pub(crate) source: Option<P>,
    /// The peer that last sent the first missing message on request, unless it lacks the next one. It is asked once
    /// more: the rest may still be queued there, and another peer would send the same again.
    pub(crate) responder: Option<P>,
    /// When the first missing message last arrived, or the requests began.
    pub(super) progress_at: Instant,
    /// The number of consecutive heads whose senders no longer retain that message.
    pub(crate) evictions: u8,
    /// How late the answer to the last request may be, in milliseconds.
    pub(super) lateness: u16,
    /// Whether that request stayed within a zone.
    pub(super) is_in_zone: bool,
    /// The requests since one was answered, and all of them. Peers take turns by the latter: one may answer in part.
    pub(super) tries: u8,
    pub(crate) turn: u16,
    /// In a swarm: the subtrees from this level on probably lack the same.
    pub(crate) level: u8,
    /// The numbers that the last request covered, and when its answer is overdue.
    pub(super) requested: Span,
    pub(super) answer_deadline: Instant,
    /// The number at which the next request begins. Where one cannot name all holes, they take turns.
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
            answer_deadline: Instant::ORIGIN,
            next: 0,
            announced: 0,
            unconfirmed_report: None,
        }
    }

    /// Notes that the first missing message has arrived, perhaps from a `responder`.
    pub(super) fn on_progress(&mut self, now: Instant, responder: Option<P>) {
        self.progress_at = now;
        self.evictions = 0;
        self.tries = 0;
        self.responder = responder.or(self.responder);
    }

    /// Returns until when to wait for an answer from now on.
    pub(super) fn deadline(&self, host: &impl Host) -> Instant {
        host.now() + Duration::from_millis(self.lateness.into()).max(2 * host.timeout())
    }

    /// Moves on to the next peer.
    pub(super) fn on_request(&mut self) {
        self.tries = self.tries.saturating_add(1);
        self.turn = self.turn.wrapping_add(1);
        self.responder = None;
    }

    /// Notes a peer's head, which it sends if it cannot serve the first missing message.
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

    /// Returns the peer to ask: the responder, or the source at first, a `preferred` every other time, and else all
    /// `count` `peers` in turn, from an offset that follows from a `salt`. So the requests find even a single holder.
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
