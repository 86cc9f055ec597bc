//! The repair of what the tree missed: names, summaries and requests.

use alloc::vec::Vec;
use core::time::Duration;

use smallvec::SmallVec;

use super::delegate::{Delegations, Forward};
use super::draft::Draft;
use super::message::{Ask, Have, Span};
use super::ring::Ring;
use super::{Broadcast, Taken, find_origin, forward};
use crate::context::Context;
use crate::deadline::Deadlines;
use crate::hash::Key;
use crate::journal::origin::Origin;
use crate::rng::Rng;
use crate::{Address, Instant, NodeId, time};

/// Numbers of members that hear the names of doubted messages, in each round.
const ROUNDS: [usize; 3] = [6, 6, 3];

/// Number of parts of the ring in which all members hear the names of doubted messages, in one round, and of the
/// members of one.
const MAX_PARTS: usize = 8;
const MAX_IN_PART: usize = 256;

/// Number of origins in a summary, and of the last messages that a summary begins with.
const MAX_NAMED: usize = 16;
const MAX_RECENT: usize = 64;

/// Least time for which messages wait for those before them if their origin died or left.
const ORPHANED: Duration = Duration::from_secs(2);

/// Number of times for an answer that they wait at least: enough for two questions.
const ORPHANED_PATIENCES: u32 = 8;

/// The names of messages that wait to be sent, and the requests for those that are missing.
#[derive(Clone, Debug)]
pub(super) struct Repair {
    rng: Rng,
    next_round: Option<Instant>,
    /// The number of rounds since the last doubt.
    round: usize,
    /// The parts of the ring that were handed over since the last round, because a member was silent.
    parts: Vec<Span>,
    /// The origins with holes, each with the last member that named a later message.
    holes: Deadlines<NodeId, Option<NodeId>>,
    /// The origin with which the next summary begins.
    next_named: usize,
}

impl Repair {
    pub(super) fn new(entropy: &[u8; 32], secret: Key) -> Self {
        Self {
            rng: Rng::new(entropy, "broadcast"),
            next_round: None,
            round: 0,
            parts: Vec::new(),
            holes: Deadlines::new(secret),
            next_named: 0,
        }
    }

    /// Notes that members in a part of the ring may lack a message: those that took the part may each have relied
    /// on another one.
    pub(super) fn doubt_part(&mut self, part: Option<Span>) {
        let new = part.filter(|part| !self.parts.contains(part));
        if self.parts.len() < MAX_PARTS {
            self.parts.extend(new);
        }
    }

    /// Sets when this node asks again for what is missing of an origin.
    pub(super) fn ask_again(&mut self, origin: NodeId, at: Instant) {
        self.holes.set(origin, at, None);
    }

    pub(super) fn next_timeout(&self) -> Option<Instant> {
        time::earliest([self.next_round, self.holes.next()])
    }

    pub(super) fn postpone(&mut self, pause: Duration) {
        self.holes.postpone(pause, |_| ());
    }
}

impl Broadcast {
    /// Names a message to random members in the next rounds: perhaps some lack it.
    pub(super) fn doubt<A: Address>(&mut self, cx: &mut Context<'_, A>, origin: NodeId) {
        if origin == cx.table.local().member.id {
            self.doubt_own();
        }
        let Some(origin) = self.journal.window.get_mut(&origin) else { return };
        origin.is_doubted = true;
        self.repair.round = 0;
        self.repair.next_round.get_or_insert(cx.now + cx.config.rumors.interval / 4);
    }

    /// Names the doubted messages to a few members.
    pub(super) fn name<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        if self.repair.next_round.is_none_or(|at| at > cx.now) {
            return;
        }
        self.repair.next_round = None;
        let Some(&count) = ROUNDS.get(self.repair.round) else {
            self.journal.window.clear_doubts();
            return;
        };
        for to in cx.table.sample(&mut self.repair.rng, count, |_| true) {
            cx.send(to, Draft::Doubted);
        }
        for part in self.repair.parts.drain(..) {
            let part = Ring::of(cx.table, part);
            part.live(cx.table).take(MAX_IN_PART).for_each(|to| cx.send(to, Draft::Doubted));
        }
        self.repair.round += 1;
        self.repair.next_round = Some(cx.now + cx.config.rumors.interval);
    }

    /// Returns the names of the newest messages of the doubted origins.
    pub(super) fn doubted<A: Address>(&self, cx: &Context<'_, A>) -> Vec<Have> {
        // A doubt arises as soon as a member of this node's zone is late.
        let settled = Delegations::patience_with(cx, &cx.table.local().member.id);
        let doubted = self.journal.window.origins().iter().filter(|origin| origin.is_doubted);
        doubted.filter_map(|origin| self.journal.window.have(origin, cx.now, settled)).collect()
    }

    /// Returns a summary: the origins of what arrived last, then others in turn. Messages that are
    /// probably still on their way to some members need no name.
    pub(super) fn summary<A>(&mut self, cx: &Context<'_, A>) -> SmallVec<[Have; MAX_NAMED]> {
        let settled = 2 * Delegations::patience(cx);
        let mut named = SmallVec::<[Have; MAX_NAMED]>::new();
        let mut name = |origin: &Origin, most: usize| {
            if named.iter().all(|have| have.origin != origin.name) {
                named.extend(self.journal.window.have(origin, cx.now, settled));
            }
            named.len() >= most
        };
        let mut recent = self.journal.window.recent(cx.now, settled).take(MAX_RECENT);
        recent.any(|origin| name(origin, MAX_NAMED / 2));
        let origins = self.journal.window.origins();
        let start = self.repair.next_named % origins.len().max(1);
        let mut looked_at = 0;
        let (behind, before) = (&origins[start..], &origins[..start]);
        let mut others = behind.iter().chain(before).inspect(|_| looked_at += 1);
        others.any(|origin| name(origin, MAX_NAMED));
        self.repair.next_named = start + looked_at;
        named
    }

    /// Handles the name of a message that a member holds.
    pub(crate) fn on_have<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        have: Have,
        (from, is_at_its_address): (NodeId, bool),
    ) -> Taken {
        let Have { high, count, .. } = have;
        let Some(id) = find_origin(cx.table, have.origin) else {
            cx.stats.broadcast.unknown_origin += 1;
            return Taken::UnknownOrigin;
        };
        if !have.is_sound() {
            return Taken::Here;
        }
        if id == cx.table.local().member.id {
            // Nobody has signed a name.
            let is_signed = cx.table.proofs.is_some();
            return if is_signed { Taken::Here } else { self.on_own(cx, high) };
        }
        let gone = high - u64::from(count);
        let floor = if self.journal.is_young(cx.now, have.age) { gone } else { high };
        let is_known =
            self.journal.window.get(&id).is_some_and(|origin| origin.name == have.origin);
        self.meet(cx, id, have.origin, floor).lower(floor);
        if from == id && is_known && is_at_its_address {
            self.note_gone(cx, id, gone);
        }
        if let Some(origin) = self.journal.window.get_mut(&id) {
            origin.seen.tell(cx.now, high);
        }
        if Duration::from_millis(have.age.into()) >= Delegations::patience_with(cx, &from) {
            self.seek_now(cx, id, from);
        } else {
            // It is probably on its way.
            self.seek(cx, id, Some(from));
        }
        Taken::Here
    }

    /// Notes the numbers that no member has any more, as their origin says. Those right below what is still missing
    /// are given up with the next message: a liar must not void what the origin will say, and only
    /// that message shows how many are lost.
    fn note_gone<A: Address>(&mut self, cx: &mut Context<'_, A>, id: NodeId, gone: u64) {
        if let Some(origin) = self.journal.window.get_mut(&id) {
            origin.gone = gone;
        }
        self.journal.give_up(cx, id, gone);
    }

    /// Asks a member at once for what is missing, unless this node has just asked.
    fn seek_now<A: Address>(&mut self, cx: &mut Context<'_, A>, id: NodeId, from: NodeId) {
        let patience = Delegations::patience(cx);
        let has_room = self.has_room_for(cx, &id);
        let Some(origin) = self.journal.window.get_mut(&id) else { return };
        if !origin.seen.has_holes() {
            return;
        }
        // The copies that this node doubts would come again.
        if has_room && origin.ask_after <= cx.now && !origin.is_disputed_by(from) {
            origin.ask_after = cx.now + 2 * patience;
            cx.send(from, Draft::Ask { origin: id });
        }
        self.seek(cx, id, Some(from));
    }

    /// Sees to it that this node asks for what is missing of an origin, first a member that has a later
    /// message.
    pub(super) fn seek<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        id: NodeId,
        from: Option<NodeId>,
    ) {
        let Some(origin) = self.journal.window.get(&id) else { return };
        let Some((_, noticed)) = origin.seen.holes().next_back() else {
            self.repair.holes.remove(&id);
            return;
        };
        let soon = (cx.now + 2 * Delegations::patience(cx)).min(give_up_at(cx, origin));
        let known = self.repair.holes.entry(&id).map(|(at, source)| (at, *source));
        let (at, source) = known.unwrap_or((soon, None));
        // A new hole does not wait until this node asks for older ones again.
        let at = if noticed == cx.now { at.min(soon) } else { at };
        self.repair.holes.set(id, at, from.or(source));
    }

    /// Handles the end of a member: nobody has the rest of what it has begun.
    pub(crate) fn on_gone<A>(&mut self, cx: &Context<'_, A>, id: &NodeId) {
        if self.journal.window.get(id).is_some_and(|origin| origin.place_in_line().is_some()) {
            self.repair.holes.set(*id, cx.now + ORPHANED, None);
        }
    }

    /// Asks for what is missing, and gives up what has been missing for too long.
    pub(super) fn repair_holes<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        while let Some((id, source)) = self.repair.holes.pop(cx.now) {
            self.journal.give_up_old(cx, id, hold(cx, &id));
            let patience = Delegations::patience(cx);
            if !self.journal.window.get(&id).is_some_and(|origin| origin.seen.has_holes()) {
                if !is_live(cx, &id) {
                    self.journal.lose_payloads(cx, &id);
                }
                continue;
            }
            if !self.has_room_for(cx, &id) {
                self.repair.holes.set(id, cx.now + patience, source);
                continue;
            }
            let Some(origin) = self.journal.window.get_mut(&id) else { continue };
            // Every other time the origin, which surely has it, and then another member if the source did not
            // help: it may not answer, or lie.
            origin.asks_origin = !origin.asks_origin;
            let source = source.filter(|_| origin.asked == 0);
            let source = if origin.asks_origin { source } else { Some(id) };
            origin.on_request();
            let wait = 2 * patience * (1 << origin.asked.min(5));
            origin.ask_after = cx.now + 2 * patience;
            let of = source.or_else(|| {
                let drawn = cx.table.sample(&mut self.repair.rng, 1, |_| true);
                drawn.first().copied()
            });
            let at = (cx.now + wait).min(give_up_at(cx, origin));
            self.repair.holes.set(id, at, of);
            if let Some(of) = of {
                cx.send(of, Draft::Ask { origin: id });
            }
        }
    }

    /// Returns whether there is room for what is missing of an origin.
    fn has_room_for<A>(&self, cx: &Context<'_, A>, id: &NodeId) -> bool {
        let max = cx.config.broadcast.window_bytes;
        self.journal
            .window
            .get(id)
            .is_some_and(|origin| self.journal.window.has_room_for(origin, max))
    }

    /// Returns the numbers of the messages that answer a request, at most `max`, the last first. Others
    /// may lack them too.
    ///
    /// A member `from` which this node has verified gets fragments like those of any payload, at the pace of its
    /// receipts, unless this node is behind with others.
    pub(crate) fn on_ask<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        ask: Ask,
        from: Option<NodeId>,
        max: usize,
    ) -> Option<(NodeId, SmallVec<[u64; 4]>)> {
        let Some(id) = find_origin(cx.table, ask.origin) else {
            cx.stats.broadcast.unknown_origin += 1;
            return None;
        };
        let origin = self.journal.window.get(&id).filter(|origin| origin.name == ask.origin)?;
        let mut numbers = SmallVec::new();
        let mut fragments = SmallVec::<[Forward; 4]>::new();
        for kept in origin.answer(ask, cx.now, cx.config.broadcast.window).take(max) {
            if kept.fragment.is_some() && from.is_some() {
                fragments.push(forward(id, ask.origin, kept, 0));
            } else {
                numbers.push(kept.sequence);
            }
        }
        if !fragments.is_empty() && id == cx.table.local().member.id {
            self.doubt_own();
        }
        if let Some(from) = from.filter(|_| self.delegations.has_room()) {
            fragments.into_iter().for_each(|forward| self.delegations.give(cx, forward, from));
        }
        numbers.first()?;
        numbers.reverse();
        self.doubt(cx, id);
        Some((id, numbers))
    }
}

/// Returns when this node gives up the oldest hole.
fn give_up_at<A: Address>(cx: &Context<'_, A>, origin: &Origin) -> Instant {
    let noticed = origin.seen.holes().next().map_or(cx.now, |(_, noticed)| noticed);
    noticed + hold(cx, &origin.id)
}

/// Returns how long messages of an origin wait for those before them: one that is gone has no more to give.
fn hold<A: Address>(cx: &Context<'_, A>, origin: &NodeId) -> Duration {
    let hold = cx.config.broadcast.hold.min(cx.config.broadcast.window);
    let orphaned = ORPHANED.max(ORPHANED_PATIENCES * Delegations::patience(cx));
    if is_live(cx, origin) { hold } else { hold.min(orphaned) }
}

fn is_live<A: Address>(cx: &Context<'_, A>, id: &NodeId) -> bool {
    cx.table.get(id).is_some_and(|slot| slot.member.status().is_live())
}
