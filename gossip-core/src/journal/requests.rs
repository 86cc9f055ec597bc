//! Requests for missing messages.
//!
//! Each origin with holes has one [`Want`], with a timer. Copies, heads and haves that reveal a hole
//! [schedule](Journal::schedule_request) it. When it fires, [`Journal::poll_request`] first gives up the overdue holes,
//! and then requests the rest, with exponential backoff. The `Want` ends with the last hole.
//!
//! A request lists whole holes, and is padded to a third of a full datagram plus a ping. It goes first to the member
//! that revealed a later message, and then in turn to the origin and to other members. Its maximum age is the
//! requester's uptime plus 1/48 of `broadcast.hold` (at least two timeouts), capped at `broadcast.window`.
//!
//! A hole is not requested, and a request is not repeated, while copies [arrive that
//! late](crate::congestion::Lateness). So repair backs off as soon as it delays first transmissions.
//!
//! The maximum age of a delayed request is stale, so the requester may still need a head's old number unless the head
//! marks it as dropped.

use alloc::vec::Vec;
use core::time::Duration;

use super::draft::JournalDraft;
use super::kept::age_of;
use super::message::{Ask, Have, OriginName as Name};
use super::origin::Origin;
use super::seen::Span;
use super::want::Want;
use super::{Host, Journal};
use crate::util::backoff::Backoff;

/// Maximum number of holes in a request, if the datagram has room for them. It is part of the protocol: a responder
/// takes a request with this many for a truncated one.
pub(super) const MAX_HOLES_PER_REQUEST: usize = 48;

/// Number of unanswered requests after which an update about an origin no longer brings the timer forward. With more, a
/// stream of updates defeats the backoff. With fewer, a new source waits for the backoff sooner.
const EAGER_TRIES: u8 = 8;

/// Minimum number of requests within `hold`. With fewer, messages expire before a reconnected member has found a peer
/// that has them. With more, a hole that nobody can fill costs more requests.
const TRIES_PER_HOLD: u32 = 48;

/// Maximum number of times that the request interval doubles. [`TRIES_PER_HOLD`] also limits the interval.
const MAX_DOUBLINGS: u8 = 6;

/// Number of requests for an origin that is known only from a [`Have`]. With more, an invented origin costs more
/// traffic. With fewer, a real one is more often left to the comparison of heads.
const UNKNOWN_ORIGIN_TRIES: u8 = 6;

/// One peer's haves of unknown origins may take one in this many pending requests, but at least [`MIN_PEER_SHARE`].
/// With a larger share, fewer lying peers can lock out the rest.
const PEER_SHARES: usize = 16;
const MIN_PEER_SHARE: usize = 4;

impl<P: Copy + Eq> Journal<P> {
    /// Returns the maximum age in milliseconds of the messages that this member needs, with slack for an unknown RTT.
    pub(super) fn max_age(&self, host: &impl Host) -> u32 {
        let uptime = Duration::from_millis(age_of(host.now(), self.horizon.deliver_since));
        (uptime + self.max_request_interval(host)).min(self.window.retention).as_millis() as u32
    }

    /// Returns the longest time between two requests.
    pub(super) fn max_request_interval(&self, host: &impl Host) -> Duration {
        (host.hold() / TRIES_PER_HOLD).max(2 * host.timeout())
    }

    /// Returns the extra time for which copies may be in flight. The cap leaves most of `hold` for requests.
    fn lateness(&self, host: &impl Host) -> Duration {
        self.lateness.get(host.now()).min(host.hold() / 8)
    }

    /// Records that the last request for an origin has stayed within this member's zone. The lateness of a congested
    /// link between sites must not slow down such requests.
    pub(crate) fn on_request_in_zone(&mut self, host: &impl Host, name: Name) {
        if let Some(want) = self.wants.get_mut(&name) {
            want.is_in_zone = true;
            want.lateness = 0;
            want.response_deadline = want.deadline(host);
        }
    }

    /// Returns the number of rounds, of two requests each, since the lowest missing message last arrived. For a third
    /// of `hold`, other repairs within the zone also count as progress, because they share a link.
    pub(crate) fn stalled_rounds(&self, host: &impl Host, want: &Want<P>) -> u64 {
        let since =
            self.zone_progress_at.clamp(want.progress_at, want.progress_at + host.hold() / 3);
        // The cap gives each member of a zone a turn to bypass its gateway before the messages expire.
        let round =
            (2 * self.max_request_interval(host)).max(self.lateness(host)).min(host.hold() / 16);
        host.now().saturating_duration_since(since).as_micros() as u64
            / (round.as_micros() as u64).max(1)
    }

    /// Schedules a request for an origin's holes after `wait`, unless one is due earlier. Cancels it if there are no
    /// holes.
    pub(super) fn schedule_request(
        &mut self,
        host: &impl Host,
        name: Name,
        source: Option<P>,
        wait: Duration,
    ) -> Option<&mut Want<P>> {
        let Some(noticed) = self.window.get(&name).and_then(Origin::first_noticed) else {
            self.wants.remove(&name);
            return None;
        };
        let known = self.wants.entry(&name).map(|(at, want)| (at, want.clone()));
        // The timer fires at the latest when the oldest hole is overdue.
        let (at, want) = known.unwrap_or((noticed + host.hold(), Want::new(host.now())));
        let due = want.response_deadline.max(host.now() + wait);
        let at = if want.tries < EAGER_TRIES { at.min(due) } else { at };
        self.wants.set(name, at, Want { source: source.or(want.source), ..want });
        self.wants.get_mut(&name)
    }

    /// Records that a response has brought a new message, and delays the next request until the rest can have arrived.
    pub(super) fn on_response(&mut self, host: &impl Host, name: Name) {
        let Some(want) = self.wants.get(&name).cloned() else { return };
        if want.is_in_zone {
            self.zone_progress_at = host.now();
        }
        let response_deadline = want.deadline(host);
        self.wants.set(name, response_deadline, Want { tries: 0, response_deadline, ..want });
    }

    /// Reschedules the requests after a copy was kept.
    pub(super) fn on_arrival(&mut self, host: &impl Host, name: Name, from: Option<P>) {
        // A new hole does not wait for the backoff of older holes.
        let newest = self.window.get(&name).and_then(|origin| origin.seen.holes().next_back());
        let has_no_new_hole = newest.is_some_and(|(_, noticed)| noticed != host.now());
        if let Some(want) =
            self.wants.get_mut(&name).filter(|want| has_no_new_hole && want.announced == 0)
        {
            want.source = from.or(want.source);
        } else if let Some(want) = self.schedule_request(host, name, from, host.reorder_delay()) {
            want.announced = 0;
        }
    }

    /// Schedules a request to a peer that may have missing messages. If `wait` is zero, it may return the request for
    /// immediate sending.
    pub(super) fn request_missing(
        &mut self,
        host: &impl Host,
        name: Name,
        from: Option<P>,
        wait: Duration,
    ) -> Option<JournalDraft> {
        let want = self.schedule_request(host, name, from, wait.max(host.reorder_delay()))?;
        // A peer whose age report is unconfirmed would only repeat it.
        let is_unconfirmed =
            want.unconfirmed_report.as_deref().is_some_and(|&(reporter, _)| Some(reporter) == from);
        // A response in progress is not interrupted, because a second peer would send the same copies again.
        let is_due = wait.is_zero()
            && from.is_some()
            && want.response_deadline <= host.now()
            && want.responder.is_none()
            && !is_unconfirmed;
        if is_due { self.build_request(host, name) } else { None }
    }

    /// Handles a peer's [`Have`]. If `wait` is zero, it may return a request for immediate sending.
    ///
    /// A have is unsigned, so it can cause requests but never a gap.
    pub(crate) fn on_have(
        &mut self,
        host: &mut impl Host,
        have: Have,
        from: P,
        wait: Duration,
    ) -> Option<JournalDraft> {
        let now = host.now();
        let name = have.origin;
        if let Some(origin) = self.window.get_mut(&name) {
            origin.seen.record_announced(now, have.high);
            if have.high <= origin.seen.floor() {
                return None;
            }
            return self.request_missing(host, name, Some(from), wait);
        }
        // The origin is unknown and may be invented, so each peer gets only a share of the pending requests.
        let source = Some(from);
        let announced = have.high;
        let share = || self.wants.values().filter(|want| want.source == source).count();
        let has_room = || {
            self.wants.len() < self.max_pending
                && share() < (self.max_pending / PEER_SHARES).max(MIN_PEER_SHARE)
        };
        let known = self.wants.entry(&name).map(|(at, want)| (at, want.clone()));
        match known.or_else(|| has_room().then_some((now + wait, Want::new(now)))) {
            Some((at, want)) => self.wants.set(name, at, Want { source, announced, ..want }),
            None => host.stats().unknown_origin += 1,
        }
        None
    }

    /// Handles the end of a truncated response, and returns the request for the remainder.
    pub(super) fn on_next(
        &mut self,
        host: &impl Host,
        name: Name,
        sequence: u64,
    ) -> Option<JournalDraft> {
        let want = self.wants.get_mut(&name).filter(|want| sequence > want.requested.first)?;
        want.next = sequence;
        self.build_request(host, name)
    }

    /// Gives up overdue holes, and returns the next due request with its origin and its state.
    pub(crate) fn poll_request(
        &mut self,
        host: &mut impl Host,
    ) -> Option<(Name, JournalDraft, Want<P>)> {
        let now = host.now();
        while let Some((name, want)) = self.wants.pop(now) {
            self.give_up_overdue(host, name);
            let backoff = Backoff::new(want.tries.saturating_sub(1).min(MAX_DOUBLINGS));
            let interval = backoff.delay(2 * host.timeout()).min(self.max_request_interval(host));
            // The timer also fires for overdue holes, while the last response may still be arriving.
            let is_early = now < want.response_deadline;
            let mut due = if is_early { want.response_deadline } else { now + interval };
            if let Some(origin) = self.window.get(&name) {
                let Some(noticed) = origin.first_noticed() else { continue };
                due = due.min(noticed + host.hold());
            } else if want.announced == 0 || want.tries >= UNKNOWN_ORIGIN_TRIES {
                // The origin was removed, or nobody has served it. Only a have vouched for it, so there is no gap.
                continue;
            }
            self.wants.set(name, due, want.clone());
            if !is_early && let Some(request) = self.build_request(host, name) {
                self.wants.get_mut(&name)?.on_request();
                if let Some(origin) = self.window.get_mut(&name) {
                    origin.unanswered_requests = origin.unanswered_requests.saturating_add(1);
                }
                return Some((name, request, want));
            }
        }
        None
    }

    /// Returns the request for the next holes of an origin, if there is space for their messages.
    fn build_request(&mut self, host: &impl Host, name: Name) -> Option<JournalDraft> {
        let mut max_age = self.max_age(host);
        let lateness = self.lateness(host);
        let lag = self.lag.get(host.now()).max(lateness);
        let round = 2 * self.max_request_interval(host);
        let want = self.wants.get_mut(&name)?;
        let from = core::mem::take(&mut want.next);
        let mut spans = Vec::new();
        match self.window.get(&name) {
            // The origin is known only from a have.
            None => spans.push(Span { first: want.announced, last: want.announced }),
            Some(origin) if self.window.has_room_for(origin, host.limits().window_bytes) => {
                let mut missing = origin.missing(from, host.now(), lag, host.timeout());
                for span in missing.by_ref().take(self.format.max_holes) {
                    spans.push(span);
                    // An open range already covers all later holes.
                    if Ask::of(name, span).is_open() {
                        break;
                    }
                }
                want.next = missing.next().map_or(0, |span| span.first);
                // Nothing above a deliverable message predates this member, however old it claims to be.
                let needs_all_ages = origin.deliver_from <= origin.seen.floor();
                if needs_all_ages {
                    max_age = self.window.retention.as_millis() as u32;
                }
            }
            // Other origins go first in a full window.
            Some(_) => {}
        }
        want.requested = Span { first: spans.first()?.first, last: spans.last()?.last };
        // A longer wait would leave too few tries to find a message before it expires.
        want.lateness = lateness.min(round).as_millis() as u16;
        want.response_deadline = want.deadline(host);
        want.is_in_zone = false;
        Some(JournalDraft::Request { origin: name, spans, max_age })
    }
}
