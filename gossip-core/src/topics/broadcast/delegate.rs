//! Delegation: a node splits its part of the ring, and sends the message to one member of each smaller part.
//!
//! The technique comes from broadcast in distributed hash tables. Here the routing table is the whole member list, so
//! the tree needs neither links nor maintenance. This module decides who gets a copy, and [congestion
//! control](crate::congestion) decides when.
//!
//! # Choice of the delegate
//!
//! A node leaves itself out, and splits the rest of its range into five parts of about equal size. An interactive
//! message goes to the first live member of each. Bulk packets rotate through all members of a part, stripe by stripe,
//! because one relay with more than its share would limit the throughput. A member that reports less load is preferred.
//! The origin treats the whole ring as one part for a bulk packet, and whenever its uplink is congested.
//!
//! A node accepts one range per bulk packet, and two per other message. At most five copies or two fragments are in
//! flight to an unverified member, and a ping accompanies them.
//!
//! # Zones
//!
//! A node that is responsible for several zones keeps its own. It delegates the others in groups that split no region
//! except its own, and never to the origin. Acks from nearby members are so frequent that they would hide all other RTT
//! samples, so they have their own estimate, and a copy that crosses zones uses the surveyor's RTT.
//!
//! # Timeouts
//!
//! An unacknowledged copy is retransmitted at most six times. A range moves to another live member if the delegate is
//! slower than others, has missed two timeouts in a row (three for a fragment in flight), or has missed one for a small
//! message while the sender has no backlog.
//!
//! After two timeouts, a member gets no range for three seconds if there is an alternative, and only one
//! fragment or half a datagram of small copies at a time.

use super::ring::{STEP, Segment};
use super::{Broadcast, ring, timeout};
use crate::congestion::{Class, Cost, Estimate, Loss, Packet};
use crate::journal::kept::KeptMessage;
use crate::journal::message::{OriginName, Part, Span};
use crate::member::Group;
use crate::membership::context::Context;
use crate::transport::draft::BroadcastDraft;
use crate::{Address, DetectorEvent, Event, Instant, NodeId};

/// Maximum number of transmissions for one part of the ring, across all of its members.
const MAX_TRIES: u8 = 7;

/// Number of members of a part among which a node looks for the least loaded one.
const CANDIDATES: usize = 6;

/// A message, and the part of the ring that a copy of it is for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Route {
    origin: NodeId,
    name: OriginName,
    pub(super) sequence: u64,
    part: Part,
}

pub(super) fn packet(
    now: Instant,
    origin: NodeId,
    name: OriginName,
    kept: &KeptMessage,
    part: Part,
) -> Packet<Route> {
    kept.packet(name, now, Route { origin, name, sequence: kept.sequence, part })
}

pub(super) fn estimate<A: Address>(cx: &Context<'_, A>, to: &NodeId) -> Estimate {
    Estimate {
        timeout: timeout::for_member(cx, to),
        rtt: None,
        is_verified: cx.table.is_verified(to),
    }
}

impl Broadcast {
    /// Splits a span into parts, and sends the message to one member of each.
    pub(super) fn forward<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        mut packet: Packet<Route>,
        span: Span,
        parts: usize,
    ) {
        let table = cx.table;
        for part in ring::split_span(table, span, packet.route.name.short, parts) {
            let Some(to) = self.choose_relay(cx, &packet, part, None) else { continue };
            let span = if part.is_single(table) { None } else { part.span(table) };
            packet.route.part = span.map_or(Part::Leaf, Part::Span);
            packet.is_delegated = span.is_some();
            if !self.push(cx, to, packet) {
                cx.stats.broadcast.not_passed_on += 1;
            }
        }
        self.transmit(cx);
    }

    /// Chooses the relay for a part: the next member in the rotation, unless another candidate is less loaded. Each
    /// retry starts at a different position, and avoids the `last` relay if possible.
    fn choose_relay<A: Address>(
        &self,
        cx: &Context<'_, A>,
        packet: &Packet<Route>,
        part: Segment,
        last: Option<NodeId>,
    ) -> Option<NodeId> {
        // A span of zones may contain the origin, which would not forward its own message again.
        let is_not_origin = |id: &NodeId| *id != packet.route.origin;
        // Interactive messages keep their tree, so that knowledge of silent members stays useful.
        let part =
            if packet.is_bulk() { part.rotated(self.sender.stripe(packet) as usize) } else { part };
        let first = STEP * usize::from(packet.tries);
        if part.is_single(cx.table) {
            return part.nearest(cx.table, first, &is_not_origin);
        }
        let cost = |id: &NodeId| self.sender.cost(cx.now, *id);
        let is_eligible =
            |id: &NodeId| is_not_origin(id) && Some(*id) != last && !cost(id).is_silent;
        // Verifying a member costs a ping. The detours of many relays even out, unlike the origin's.
        let prefers_verified = packet.is_bulk() && !packet.is_own && !self.sender.has_backlog();
        let candidate_at = |position, other_than: Option<NodeId>| {
            let is_candidate = |id: &NodeId| Some(*id) != other_than && is_eligible(id);
            let is_verified = |id: &NodeId| cx.table.is_verified(id) && is_candidate(id);
            let verified = if prefers_verified {
                part.nearest(cx.table, position, &is_verified)
            } else {
                None
            };
            let id = verified.or_else(|| part.nearest(cx.table, position, &is_candidate))?;
            Some((id, cost(&id).of(packet.is_bulk())))
        };
        let Some((mut best, mut best_cost)) = candidate_at(first, None) else {
            return part.nearest(cx.table, first, &is_not_origin);
        };
        for step in 1..CANDIDATES {
            if best_cost == Cost::default() {
                break;
            }
            // A slow member may be the only other one in this zone. Small messages then take a relay outside it.
            let slow = (packet.class == Class::Batched && best_cost.of(false) != Cost::default())
                .then_some(best);
            if let Some((id, cost)) = candidate_at(first + STEP * step, slow)
                && cost < best_cost
            {
                best = id;
                best_cost = cost;
            }
        }
        Some(best)
    }

    /// Queues a packet for a member. Returns whether there was space.
    fn push<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        to: NodeId,
        packet: Packet<Route>,
    ) -> bool {
        let is_queued = self.sender.push(cx.now, to, packet, || estimate(cx, &to));
        // The ack of a copy can be guessed, so only a ping verifies the address.
        if self.sender.needs_ping(cx.now, to) {
            cx.ping_once(to, None);
        }
        is_queued
    }

    /// Sends the copies for which the congestion windows have space.
    pub(super) fn transmit<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        let now = cx.now;
        let window = &self.journal.window;
        let table = cx.table;
        let is_wanted = |to, packet: &Packet<Route>| {
            // A packet that was queued just now has already been checked.
            if packet.since == now && packet.tries == 0 {
                return true;
            }
            window.has(&packet.route.name, packet.route.sequence)
                && (packet.is_delegated || table.is_live_in(&to, Group::Topics))
        };
        while let Some((to, packet)) = self.sender.poll_transmit(now, is_wanted) {
            let Route { name: origin, sequence: first, part, .. } = packet.route;
            cx.send(to, BroadcastDraft::Copies { origin, first, count: 1, part });
        }
    }

    /// Retransmits lost copies, and reassigns the parts of silent members.
    pub(super) fn retransmit<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        while let Some((from, packet, loss)) = self.sender.poll_lost(cx.now) {
            if loss == Loss::Timeout && packet.tries == 1 {
                let timeout = timeout::for_any_member(cx);
                cx.paths.back_off(cx.now, timeout);
            }
            if self.sender.take_black_hole(from) {
                cx.emit(Event::Detector(DetectorEvent::LargeDatagramsLost { id: from }));
            }
            let Route { name, sequence, .. } = packet.route;
            if packet.tries < MAX_TRIES
                && self.journal.window.has(&name, sequence)
                && let Some(to) = self.next_relay(cx, from, &packet, loss)
                && self.push(cx, to, packet)
            {
                cx.stats.broadcast.handed_over += 1;
            } else {
                cx.stats.broadcast.abandoned += 1;
            }
        }
        self.transmit(cx);
    }

    /// Returns the target for retransmitting a packet that `last` has not acknowledged.
    fn next_relay<A: Address>(
        &self,
        cx: &Context<'_, A>,
        last: NodeId,
        packet: &Packet<Route>,
        loss: Loss,
    ) -> Option<NodeId> {
        let is_live = cx.table.is_live_in(&last, Group::Topics);
        match packet.route.part {
            Part::Span(span)
                if !is_live || self.sender.should_hand_over(cx.now, last, packet, loss) =>
            {
                self.choose_relay(cx, packet, Segment::of(cx.table, span), Some(last))
            }
            _ => is_live.then_some(last),
        }
    }
}
