//! The way of a message around the ring: a node cuts its part into smaller ones, and sends the message
//! to a member of each, which does the same with it.
//!
//! Delegation over a ring is known from broadcast in distributed hash tables. Here the routing table
//! is the whole membership, so a tree needs neither links nor upkeep.
//!
//! Receipts set the pace of large payloads: a node has a few hundred fragments on their way, and the next
//! leave as these are acknowledged. Small messages do not wait for these, only for the first
//! answer of an [unverified member](super::parking).

use alloc::collections::VecDeque;
use core::time::Duration;

use hashbrown::HashMap;

use super::draft::Draft;
use super::flight::Flight;
use super::message::{OriginName, Part, Range, Span};
use super::parking::Parking;
use super::ring::{self, PARTS, Ring, STEP};
use crate::context::Context;
use crate::deadline::Deadlines;
use crate::detector::timing::ack_timeout;
use crate::hash::Key;
use crate::id::ShortId;
use crate::journal::window::Window;
use crate::rtt::Rtt;
use crate::zone::label::Zone;
use crate::zone::round_trips;
use crate::{Address, Instant, NodeId, queue};

/// Number of copies without an acknowledgement, all messages together, and of fragments among them: these
/// fill the buffers of sockets, which take a few hundred datagrams.
const MAX_COPIES: usize = 1 << 14;
const MAX_FRAGMENTS: usize = 512;

/// Number of parked copies that cannot leave, after which this node looks at no further ones for now.
const LOOKED_AT: usize = 16;

/// Number of copies for a part until this node gives it up: to one member after the other, or all to the
/// only member. After the third the node waits twice as long each time.
const TRIES: u8 = 7;
const PROMPT_TRIES: u8 = 3;

/// Number of silences in a row after which a member is unresponsive. A copy that left before the last one ended is
/// part of it: they may have shared a datagram.
const SILENCES: u8 = 3;

/// Time for which an unresponsive member gets no part of which it is not the only member.
const SHUNNED: Duration = Duration::from_secs(3);

/// Number of members of which a node counts the silences.
const MAX_SILENT: usize = 4_096;

/// The least patience with an acknowledgement.
const MIN_PATIENCE: Duration = Duration::from_millis(10);

/// A copy that its receiver has not acknowledged.
#[derive(Clone, Debug)]
struct Sent {
    forward: Forward,
    span: Option<Span>,
    tries: u8,
    /// The number of tries in all.
    max_tries: u8,
    at: Instant,
}

/// Names a copy: its receiver, and the message as its acknowledgement names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct CopyId {
    to: NodeId,
    origin: ShortId,
    sequence: u32,
}

/// The recent silences of a member.
#[derive(Clone, Copy, Debug)]
struct Silence {
    count: u8,
    until: Instant,
    /// Until then a copy for the member is retransmitted although it is unresponsive.
    retried_until: Instant,
}

/// A message to pass on.
#[derive(Clone, Copy, Debug)]
pub(super) struct Forward {
    pub(super) origin: NodeId,
    pub(super) name: OriginName,
    pub(super) sequence: u64,
    pub(super) turn: usize,
    pub(super) is_fragment: bool,
    /// Bytes that count in the flight: none unless this node published it, in one datagram.
    pub(super) own_bytes: usize,
}

/// A message that has yet to leave for a part of the ring, after so many tries.
#[derive(Clone, Copy, Debug)]
pub(super) struct Unsent {
    forward: Forward,
    span: Span,
    tries: u8,
}

/// The copies that this node waits for, and the members that do not answer.
#[derive(Clone, Debug)]
pub(super) struct Delegations {
    sent: Deadlines<CopyId, Sent>,
    /// The number of fragments among them.
    fragments: usize,
    /// The fragments that wait for receipts of others.
    waiting: VecDeque<Unsent>,
    pub(super) parking: Parking<Unsent>,
    silent: HashMap<NodeId, Silence, Key>,
    pub(super) flight: Flight,
}

impl Delegations {
    pub(super) fn new(secret: Key) -> Self {
        Self {
            sent: Deadlines::new(secret),
            fragments: 0,
            waiting: VecDeque::new(),
            parking: Parking::new(secret),
            silent: HashMap::with_hasher(secret),
            flight: Flight::EMPTY,
        }
    }

    pub(super) fn next_timeout(&self) -> Option<Instant> {
        self.sent.next()
    }

    pub(super) fn postpone(&mut self, pause: Duration) {
        self.sent.postpone(pause, |sent| sent.at = sent.at + pause);
    }

    /// Returns the time to wait for an acknowledgement.
    pub(super) fn patience<A>(cx: &Context<'_, A>) -> Duration {
        bounded(cx, cx.paths.patience())
    }

    /// Returns the time to wait for one member, which depends on its zone.
    pub(super) fn patience_with<A: Address>(cx: &Context<'_, A>, to: &NodeId) -> Duration {
        let Some(zones) = end_zones(cx, to) else { return Self::patience(cx) };
        let near = cx.paths.near_patience();
        if zones[0] == zones[1] && near.is_some() {
            return bounded(cx, near);
        }
        let Some(rtt) = round_trips::between(cx.table, cx.store, zones) else {
            return Self::patience(cx);
        };
        let timeout = cx.config.detector.probe_timeout;
        // The queues of busy members show nearby.
        bounded(cx, near.or(Some(Duration::ZERO)))
            + cx.paths.backed_off(rtt * 3 / 2).min(2 * timeout)
    }

    /// Returns whether a fragment may leave now.
    pub(super) fn has_room(&self) -> bool {
        self.fragments < MAX_FRAGMENTS && self.waiting.is_empty()
    }

    /// Sends a message to one member of each part of a span. Fragments wait for their turn.
    pub(super) fn pass_on<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        forward: Forward,
        span: Span,
        parts: usize,
    ) {
        let table = cx.table;
        for part in ring::parts(table, span, forward.name.short, parts) {
            if forward.is_fragment && !self.has_room() {
                self.waiting.extend(part.span(table).map(|span| Unsent {
                    forward,
                    span,
                    tries: 0,
                }));
            } else {
                self.begin(cx, forward, part, 0);
            }
        }
    }

    /// Sends a fragment to a member that asked for it, unless it is on its way there.
    pub(super) fn give<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        forward: Forward,
        to: NodeId,
    ) {
        let id = CopyId { to, origin: forward.name.short, sequence: forward.sequence as u32 };
        match self.sent.get(&id) {
            None => self.pass_on(cx, forward, Span::All(Range::only(cx.table.short(&to))), 1),
            // The backoff is for silent members, and this one has just shown that it is not.
            Some(sent) if sent.tries > 0 && sent.at + Self::patience_with(cx, &to) <= cx.now => {
                self.send(cx, to, Sent { at: cx.now, ..sent.clone() });
            }
            Some(_) => {}
        }
    }

    /// Sends the copies that have waited for receipts, as far as there is room now.
    pub(super) fn send_waiting<A: Address>(&mut self, cx: &mut Context<'_, A>, window: &Window) {
        let mut stuck = 0;
        for _ in 0..self.parking.parked() {
            let parked = self.parking.parked();
            let Some(unsent) = self.parking.unpark() else { break };
            self.flight.on_end(unsent.forward.own_bytes);
            let has_no_room = unsent.forward.is_fragment && self.fragments >= MAX_FRAGMENTS;
            if has_no_room {
                self.waiting.push_back(unsent);
            } else {
                self.resume(cx, window, unsent);
            }
            // Either way something is on its way, and its end brings the next look.
            stuck += usize::from(has_no_room || self.parking.parked() == parked);
            if stuck == LOOKED_AT {
                break;
            }
        }
        while self.fragments < MAX_FRAGMENTS
            && let Some(unsent) = queue::pop(&mut self.waiting)
        {
            self.resume(cx, window, unsent);
        }
    }

    fn resume<A: Address>(&mut self, cx: &mut Context<'_, A>, window: &Window, unsent: Unsent) {
        let Unsent { forward, span, tries } = unsent;
        if window.has(&forward.name, forward.sequence) {
            self.begin(cx, forward, Ring::of(cx.table, span), tries);
        }
    }

    /// Sends a message to a member of a part.
    fn begin<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        forward: Forward,
        part: Ring,
        tries: u8,
    ) {
        let (table, place) = (cx.table, place(&forward, tries));
        // A span of zones may hold the origin, which passes nothing on a second time.
        let other = |id: &NodeId| *id != forward.origin;
        let responsive = |id: &NodeId| other(id) && !self.is_shunned(cx.now, id);
        let known = forward
            .is_fragment
            .then(|| part.nearest(table, place, &|id| responsive(id) && table.is_verified(id)));
        let to = known
            .flatten()
            .or_else(|| part.nearest(table, place, &responsive))
            .or_else(|| part.nearest(table, place, &other));
        let Some(to) = to else { return };
        if self.sent.len() >= MAX_COPIES {
            cx.stats.broadcast.not_passed_on += 1;
            return;
        }
        let span = part.span(table).filter(|_| !part.is_single(table));
        // An unresponsive member that is alone in its part gets one message at a time with all tries, and others once.
        let is_alone = span.is_none() && self.is_shunned(cx.now, &to);
        let max_tries = match self.silent.get_mut(&to).filter(|_| is_alone) {
            Some(silence) if cx.now < silence.retried_until => 1,
            Some(silence) => {
                silence.retried_until = cx.now + Self::patience(cx) * (1 << (TRIES - PROMPT_TRIES));
                TRIES
            }
            None => TRIES,
        };
        self.offer(cx, to, Sent { forward, span, tries, max_tries, at: cx.now });
    }

    /// Sends a copy, or parks it until its receiver has answered a ping. No small one waits for an unresponsive member:
    /// it would hold up the publisher.
    fn offer<A: Address>(&mut self, cx: &mut Context<'_, A>, to: NodeId, sent: Sent) {
        let Sent { forward, tries, .. } = sent;
        let is_hopeless = !forward.is_fragment && self.is_shunned(cx.now, &to);
        if is_hopeless || self.parking.admit(cx, to, forward.is_fragment) {
            return self.send(cx, to, sent);
        }
        let span = sent.span.unwrap_or_else(|| Span::All(Range::only(cx.table.short(&to))));
        if self.parking.park(Unsent { forward, span, tries }) {
            self.flight.on_sent(forward.own_bytes);
        } else {
            cx.stats.broadcast.not_passed_on += 1;
        }
    }

    fn send<A: Address>(&mut self, cx: &mut Context<'_, A>, to: NodeId, sent: Sent) {
        let part = sent.span.map_or(Part::Leaf, Part::Span);
        let Forward { name: origin, sequence, .. } = sent.forward;
        cx.send(to, Draft::Copies { origin, first: sequence, count: 1, part });
        let id = CopyId { to, origin: origin.short, sequence: sequence as u32 };
        if let Some(before) = self.sent.remove(&id) {
            self.on_end(&to, &before.forward);
        }
        self.flight.on_sent(sent.forward.own_bytes);
        self.fragments += usize::from(sent.forward.is_fragment);
        let wait =
            Self::patience_with(cx, &to) * (1 << (sent.tries + 1).saturating_sub(PROMPT_TRIES));
        self.sent.set(id, cx.now + wait, sent);
    }

    /// Notes that a copy is no longer on its way.
    fn on_end(&mut self, to: &NodeId, forward: &Forward) {
        self.parking.on_end(to);
        self.flight.on_end(forward.own_bytes);
        self.fragments -= usize::from(forward.is_fragment);
    }

    /// Handles the acknowledgement of a copy.
    pub(super) fn on_received<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        from: NodeId,
        origin: ShortId,
        sequence: u32,
    ) {
        let Some(sent) = self.sent.remove(&CopyId { to: from, origin, sequence }) else { return };
        self.on_end(&from, &sent.forward);
        self.silent.remove(&from);
        if sent.tries == 0 {
            let round_trip = cx.now.saturating_duration_since(sent.at);
            match end_zones(cx, &from) {
                Some([own, other]) if own == other => cx.paths.on_near_answer(round_trip),
                _ => cx.paths.on_answer(round_trip),
            }
            if sent.forward.own_bytes > 0 {
                self.flight.on_receipt(cx.now, sent.forward.own_bytes, round_trip);
            }
        }
    }

    /// Hands over the parts of members that have been silent for too long.
    pub(super) fn on_timeout<A: Address>(&mut self, cx: &mut Context<'_, A>, window: &Window) {
        while let Some((CopyId { to, .. }, sent)) = self.sent.pop(cx.now) {
            self.on_end(&to, &sent.forward);
            self.on_silence(cx.now, to, sent.at);
            if sent.tries == 0 {
                let patience = Self::patience(cx);
                cx.paths.back_off(cx.now, patience);
                self.flight.on_loss();
            }
            let sent = Sent { tries: sent.tries + 1, at: cx.now, ..sent };
            let is_here = window.has(&sent.forward.name, sent.forward.sequence);
            match self.next(cx, to, &sent).filter(|_| is_here) {
                Some(to) => {
                    cx.stats.broadcast.handed_over += 1;
                    self.offer(cx, to, sent);
                }
                None => cx.stats.broadcast.abandoned += 1,
            }
        }
    }

    /// Returns the member that gets a part after another was silent.
    fn next<A: Address>(&self, cx: &Context<'_, A>, silent: NodeId, sent: &Sent) -> Option<NodeId> {
        if sent.tries >= sent.max_tries {
            return None;
        }
        let Some(span) = sent.span else {
            let is_live = cx.table.get(&silent).is_some_and(|slot| slot.member.status().is_live());
            return is_live.then_some(silent);
        };
        let place = place(&sent.forward, sent.tries);
        let ring = Ring::of(cx.table, span);
        let other = |id: &NodeId| *id != sent.forward.origin;
        let fits = |id: &NodeId| other(id) && *id != silent && !self.is_shunned(cx.now, id);
        ring.nearest(cx.table, place, &fits).or_else(|| ring.nearest(cx.table, place, &other))
    }

    fn on_silence(&mut self, now: Instant, member: NodeId, sent_at: Instant) {
        if self.silent.len() >= MAX_SILENT && !self.silent.contains_key(&member) {
            self.silent.retain(|_, silence| silence.until > now);
            if self.silent.len() >= MAX_SILENT {
                return;
            }
        }
        let first = Silence { count: 0, until: sent_at, retried_until: sent_at };
        let silence = self.silent.entry(member).or_insert(first);
        if sent_at + SHUNNED >= silence.until {
            (silence.count, silence.until) = (silence.count.saturating_add(1), now + SHUNNED);
        }
    }

    fn is_shunned(&self, now: Instant, member: &NodeId) -> bool {
        let silence = self.silent.get(member);
        silence.is_some_and(|silence| silence.count >= SILENCES && silence.until > now)
    }
}

/// Returns a patience within its bounds, or a guess without one.
fn bounded<A>(cx: &Context<'_, A>, patience: Option<Duration>) -> Duration {
    let longest = ack_timeout(cx, Rtt::UNKNOWN);
    patience.unwrap_or(longest / 16).clamp(MIN_PATIENCE.min(longest), longest)
}

/// Returns the zones of this node and of a member, if messages go by zones. The members without one may be anywhere.
fn end_zones<A: Address>(cx: &Context<'_, A>, to: &NodeId) -> Option<[Zone; 2]> {
    let zones = cx.table.zones.is_divided().then(|| [cx.table.own_zone(), cx.table.zone(to)]);
    zones.filter(|zones| *zones != [Zone::NONE; 2])
}

/// Returns where in its part the member is that gets a message: elsewhere with each try.
fn place(forward: &Forward, tries: u8) -> usize {
    forward.turn + STEP * usize::from(tries)
}

/// Returns the number of parts that a node cuts its span into.
pub(super) const fn parts(is_own_fragment: bool) -> usize {
    // The origin of a large payload sends each fragment once, to a member of its own turn.
    if is_own_fragment { 1 } else { PARTS }
}
