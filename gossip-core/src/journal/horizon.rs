//! The horizon, which bounds the number of heads.
//!
//! A member that forgot a head on its own would learn it again from its peers. Instead, a member that exceeds
//! `broadcast.max_origins` retires all heads that are older than the window, and this horizon travels with the sum.
//! Retired heads stay in memory until their space is needed.
//!
//! Members may disagree about a time by a *margin* of one sixteenth of the window. A member accepts no head from more
//! than a margin before the horizon, and treats messages up to a margin after it as older than itself. On adopting a
//! horizon it cannot rule out a loss, so it reports a gap from 0 to 0 with its own id on each topic, unless it has
//! started or reported such a gap since then.
//!
//! After an idle period that began before the horizon, an origin's first copy is followed by its head.

use core::time::Duration;

use super::author::Author;
use super::kept::{age_of, published_at};
use super::message::OriginName as Name;
use super::origin::Origin;
use super::{Host, Journal};
use crate::Instant;
use crate::wire::Writer;

/// The window's length in margins. With a smaller margin, members would take each other's estimates of one horizon for
/// a later one. With a larger one, more messages after a horizon are skipped.
const MARGINS_PER_WINDOW: i64 = 16;

/// The times before which a member guarantees nothing, in microseconds on its own clock.
#[derive(Clone, Debug)]
pub(super) struct Horizon {
    /// Heads from before this time are retired.
    retired_before: Option<i64>,
    /// Nothing from before this time is delivered: the start of the member, or the horizon.
    pub(super) deliver_since: i64,
    /// When the application was last warned that anything earlier may be lost. Initially the member's start.
    warned: i64,
    /// By how much members may disagree about a time.
    margin: i64,
}

impl Horizon {
    pub(super) fn new(now: Instant, window: Duration) -> Self {
        let now = now.as_signed_micros();
        let margin = window.as_micros() as i64 / MARGINS_PER_WINDOW;
        Self { retired_before: None, deliver_since: now, warned: now, margin }
    }

    /// Returns the age of the horizon in milliseconds, or zero.
    pub(super) fn age(&self, now: Instant) -> u64 {
        self.retired_before.map_or(0, |at| age_of(now, at))
    }

    /// Returns whether all members have retired a head from this time. A head within the margin stays if any member
    /// keeps it.
    pub(super) fn excludes(&self, published: i64) -> bool {
        Some(published + self.margin) < self.retired_before
    }
}

impl<P: Copy + Eq> Journal<P> {
    /// Moves all times back, because this member may have been suspended for `millis` without its clock advancing.
    pub(crate) fn on_sleep(&mut self, millis: u64) {
        let Horizon { retired_before, deliver_since, warned, .. } = &mut self.horizon;
        for time in retired_before.iter_mut().chain([deliver_since, warned]) {
            // The lower bound leaves room for later subtractions.
            *time = time.saturating_add(published_at(Instant::ORIGIN, millis)).max(i64::MIN / 2);
        }
    }

    /// Inserts the origin of a copy.
    pub(crate) fn insert_origin(&mut self, host: &mut impl Host, name: Name, author: Author) {
        self.make_room_for_origin(host, true);
        self.window.insert(Origin::new(host.now(), name, author));
    }

    /// Tries to make room for another origin, and returns whether it succeeded. Only a copy can evict an active origin.
    pub(super) fn make_room_for_origin(&mut self, host: &mut impl Host, is_for_copy: bool) -> bool {
        if self.window.origins().len() < host.limits().max_origins as usize {
            return true;
        }
        // Only a retired origin can be removed for good. Peers would send any other head again.
        if !self.window.least_active().is_some_and(Origin::is_evictable) {
            self.adopt_horizon(host, self.window.retention.as_millis() as u64);
        }
        let Some(victim) = self.window.least_active() else { return false };
        let may_evict = is_for_copy || victim.is_evictable();
        if may_evict {
            self.remove_origin(host, victim.name);
        }
        may_evict
    }

    /// Adopts a horizon that is `age` milliseconds old, unless it is already known or lies within the window.
    pub(crate) fn adopt_horizon(&mut self, host: &mut impl Host, age: u64) {
        let now = host.now();
        let horizon = &mut self.horizon;
        let at = published_at(now, age);
        let is_known = Some(at - horizon.margin) < horizon.retired_before;
        if is_known || !self.window.has_expired(now, at) {
            return;
        }
        horizon.retired_before = Some(at);
        horizon.deliver_since = horizon.deliver_since.max(at + horizon.margin);
        // Retired heads no longer reveal losses, so the application is warned, unless an earlier warning covers that
        // time.
        if horizon.warned < horizon.deliver_since {
            horizon.warned = now.as_signed_micros();
            for topic in self.topics.iter() {
                self.report_gap(host, None, topic, 0, 0);
            }
        }
        self.window.retire_before(at);
    }

    /// Adds the head to the first copy after an idle period that began before the horizon. Members that have forgotten
    /// the origin would otherwise have to ask whether they missed what came before.
    pub(crate) fn write_head_after_idle(
        &self,
        now: Instant,
        origin: &Origin,
        sequence: u64,
        writer: &mut Writer<'_>,
    ) {
        let is_first = sequence > 1 && sequence == origin.last_evicted.sequence + 1;
        if is_first && Some(origin.last_evicted.published) < self.horizon.retired_before {
            self.write_head(now, origin.name, u32::MAX, writer);
        }
    }
}
