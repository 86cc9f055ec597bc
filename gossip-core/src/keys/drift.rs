//! Clock skew detection: the wall clocks of other members, compared with this node's.
//!
//! A node attaches its wall clock (0x83) to some of its pings, and sends it to members whose clocks differ by more than
//! `keys.max_clock_drift`. While its hybrid clock is that far ahead, it attaches both clocks to pings and acks for
//! unverified members.
//!
//! A wrong clock corrupts no key, because other writers continue from the greatest stamp. But an earlier write can then
//! win over a later one, which operators should know. This module compares and reports. [`handle`](super::handle)
//! adopts a peer's clock.

use alloc::vec::Vec;
use core::time::Duration;

use super::context::StoreContext;
use super::encode::write_clock;
use super::message::WallClock;
use crate::membership::context::Context;
use crate::time::difference;
use crate::transport::draft::KeysDraft;
use crate::wire::Writer;
use crate::{Address, DetectorEvent, Event, Instant, KeyEvent, NodeId};

/// Interval at which this node sends its clock after the initial burst.
const SEND_INTERVAL: Duration = Duration::from_secs(60);

/// Maximum number of remembered peer clocks. It is also the number of pings in the initial burst.
const MAX_CLOCKS: usize = 16;

/// The offsets of recent peers' wall clocks.
#[derive(Clone, Debug)]
pub(crate) struct PeerClocks {
    /// The milliseconds by which each peer's clock is ahead of this node's, oldest sample first.
    offsets: Vec<(NodeId, i64)>,
    /// Number of pings that have carried this node's clock since it last jumped.
    sent: usize,
    /// The earliest time at which another ping carries it.
    due: Instant,
    /// The offset above which two clocks count as different.
    max_drift: Duration,
    /// Whether the application knows that stamps are far ahead of the wall clocks.
    has_reported_stamps: bool,
}

impl PeerClocks {
    pub(crate) fn new(now: Instant, max_drift: Duration) -> Self {
        Self { offsets: Vec::new(), sent: 0, due: now, max_drift, has_reported_stamps: false }
    }

    fn exceeds_drift(&self, ahead: i64) -> bool {
        u128::from(ahead.unsigned_abs()) > self.max_drift.as_millis()
    }

    /// Stores a peer's clock offset, and returns its previous offset.
    fn record_offset(&mut self, id: NodeId, ahead: i64) -> Option<i64> {
        let known = self.offsets.iter().position(|(peer, _)| *peer == id);
        let before = known.map(|known| self.offsets.remove(known).1);
        if self.offsets.len() >= MAX_CLOCKS {
            // Evict a clock that agrees: the others were reported to the application.
            let agrees = self.offsets.iter().position(|(_, ahead)| !self.exceeds_drift(*ahead));
            self.offsets.remove(agrees.unwrap_or(0));
        }
        self.offsets.push((id, ahead));
        before
    }

    /// Iterates over the peers whose offset exceeds `max_drift`.
    pub(crate) fn differing(&self) -> impl Iterator<Item = (NodeId, i64)> {
        self.offsets.iter().copied().filter(|(_, ahead)| self.exceeds_drift(*ahead))
    }

    /// Requests the peers' clocks after the local wall clock has jumped. The offsets cannot simply be adjusted: if the
    /// machine slept, the other clocks have advanced too.
    pub(crate) fn on_wall_clock_step<A: Address>(&mut self, cx: &mut Context<'_, A>, step: i64) {
        if !self.exceeds_drift(step) {
            return;
        }
        self.sent = 0;
        self.due = cx.now;
        for (id, _) in &self.offsets {
            cx.send(*id, KeysDraft::Clock { asks: true });
        }
    }

    /// Piggybacks this node's clock on a ping.
    pub(crate) fn write_clock_if_due<A: Address>(
        &mut self,
        cx: &StoreContext<'_, A>,
        writer: &mut Writer<'_>,
    ) {
        if self.due <= cx.now && write_clock(cx, false, writer) {
            self.sent += 1;
            if self.sent >= MAX_CLOCKS {
                self.due = cx.now + SEND_INTERVAL;
            }
        }
    }

    /// Adds this node's clock for an unverified peer, which may have missed its welcome, while stamps are far ahead.
    pub(crate) fn write_for_newcomer<A: Address>(
        &self,
        cx: &StoreContext<'_, A>,
        to: Option<NodeId>,
        writer: &mut Writer<'_>,
    ) {
        let clock = &cx.store.clock;
        if cx.store.history.len() > 0
            && clock.is_ahead(cx.now, clock.reading(cx.now), self.max_drift)
            && to.is_some_and(|to| !cx.table.is_verified(&to))
        {
            write_clock(cx, false, writer);
        }
    }

    /// Handles a peer's clock. Replies with this node's clock on new skew, so that both sides report it.
    pub(super) fn on_clock<A: Address>(
        &mut self,
        cx: &mut StoreContext<'_, A>,
        clock: WallClock,
        from: NodeId,
    ) {
        let Some(own) = cx.store.clock.wall(cx.now) else { return };
        let ahead = difference(own, clock.millis);
        let differed =
            self.record_offset(from, ahead).is_some_and(|before| self.exceeds_drift(before));
        let differs = self.exceeds_drift(ahead);
        if differs && !differed {
            cx.emit(Event::Detector(DetectorEvent::ClockDiffers { id: from, ahead }));
        } else if differed && !differs {
            cx.emit(Event::Detector(DetectorEvent::ClockAgrees { id: from }));
        }
        if !differs {
            self.check_stamps(cx);
        }
        if clock.asks || (differs && !differed) {
            cx.send(from, KeysDraft::Clock { asks: false });
        }
    }

    /// Reports once that the hybrid clock is far ahead of a wall clock that a peer has confirmed.
    fn check_stamps<A>(&mut self, cx: &mut StoreContext<'_, A>) {
        let lead = cx.store.clock.lead(cx.now, cx.store.clock.reading(cx.now));
        let ahead = lead.filter(|&lead| lead > 0 && self.exceeds_drift(lead));
        if let Some(ahead) = ahead
            && !self.has_reported_stamps
        {
            cx.emit(Event::Key(KeyEvent::StampsAhead { ahead: ahead.unsigned_abs() }));
        }
        self.has_reported_stamps = ahead.is_some();
    }
}
