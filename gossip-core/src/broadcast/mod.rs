//! Messages to all members: delegation over the ring of members, and the repair of what is lost.
//!
//! - *Delegate*: the origin cuts the ring of all members into five parts and sends the message to a
//!   member of each, which does the same with its part, at once. Each member receives one copy, over
//!   log5 n hops. Where there are zones, the ring is cut by region and zone first.
//! - *Hand over*: a member acknowledges its copy. If it is silent for too long, another member
//!   gets its part.
//! - *Name*: a message that was not acknowledged at once is named to random members, and so is every
//!   message where much is lost. A member that lacks it asks.
//! - *Summaries*: pings and acks name the newest message of each origin, so all members come to have
//!   what any of them has.
//! - *Stability checks*: an origin keeps its messages until all members have them.
//!
//! Order and gaps are the business of the [journal](crate::journal).

mod age;
mod delegate;
pub(crate) mod draft;
pub(crate) mod event;
mod flight;
pub(crate) mod handle;
pub(crate) mod message;
mod parking;
mod payload;
mod publish;
mod receipts;
mod repair;
mod ring;
mod stability;
pub(crate) mod stats;
pub(crate) mod topic;

use alloc::boxed::Box;
use core::time::Duration;

use delegate::{Delegations, Doubt, Forward, parts};
use event::TopicEvent;
use message::{Copy, OriginName, Part, Receipt, Span};
use publish::Publisher;
use repair::Repair;
use stability::Calls;
use stats::BroadcastStats;
use topic::Topic;

use crate::context::{Context, Machine, State};
use crate::hash::Key;
use crate::journal::kept::{Duty, Kept};
use crate::journal::origin::{Origin, Whole};
use crate::journal::{Arrival, Host, Journal};
use crate::member::Table;
use crate::node::effect::Effect;
use crate::node::event::Report;
use crate::{Address, BroadcastConfig, Config, Event, Instant, NodeId, time};

/// The outcome of a copy that arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Taken {
    /// The message is here. A copy that was pushed is acknowledged.
    Here,
    /// There is no room for it, or nobody vouches for its age. It comes again.
    Refused,
    /// This node does not know the origin, or not in this life.
    UnknownOrigin,
    /// The origin is this node, which never published the message. It would be ignored unless this node
    /// begins a new life.
    Surpasses,
}

/// The messages to all members, as one node knows them.
#[derive(Clone, Debug)]
pub(crate) struct Broadcast {
    pub(crate) journal: Journal<NodeId>,
    delegations: Delegations,
    publisher: Publisher,
    calls: Calls,
    receipts: receipts::Waiting,
    repair: Repair,
}

impl Broadcast {
    pub(crate) fn new(
        now: Instant,
        own: NodeId,
        config: &Config,
        entropy: &[u8; 32],
        secret: Key,
    ) -> Self {
        Self {
            journal: Journal::new(now, own, Topic::QUERIES, config.broadcast.window, secret),
            delegations: Delegations::new(secret),
            publisher: Publisher::default(),
            calls: Calls::new(secret),
            receipts: receipts::Waiting::default(),
            repair: Repair::new(entropy, secret),
        }
    }

    /// Returns whether this node keeps no message.
    pub(crate) fn is_idle(&self) -> bool {
        self.journal.window.is_empty()
    }

    /// Returns the time within which a member should answer.
    pub(crate) fn patience<A>(cx: &Context<'_, A>) -> Duration {
        Delegations::patience(cx)
    }

    /// Handles a copy. `from` is the member that sent it, if it came from where that member is.
    pub(crate) fn on_copy<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        copy: &Copy<'_>,
        from: Option<NodeId>,
    ) -> Taken {
        let Some(id) = find_origin(cx.table, copy.origin) else {
            cx.stats.broadcast.unknown_origin += 1;
            return Taken::UnknownOrigin;
        };
        if id == cx.table.local().member.id {
            return self.on_own(cx, copy.sequence);
        }
        let floor = copy.floor();
        let origin = self.meet(cx, id, copy.origin, floor);
        origin.active = cx.now;
        origin.begin(floor, copy.surplus);
        if self.doubts_age(cx, id, copy, from) {
            return Taken::Refused;
        }
        let mut kept = match self.journal.note(cx, id, copy) {
            Arrival::New(kept) => kept,
            Arrival::Refused => return Taken::Refused,
            Arrival::Repeated => {
                self.on_repeated(cx, id, copy);
                return Taken::Here;
            }
        };
        kept.signature = cx.table.proofs.as_ref().map(|proofs| Box::new(*proofs.checked()));
        let forward = forward(id, copy.origin, &kept, 0);
        let base = kept.base();
        let may_release = self.keep(cx, id, kept);
        if !self.journal.window.has(&id, copy.sequence) {
            // There was no room.
            self.seek(cx, id, from);
            return Taken::Refused;
        }
        if let Part::Span(span) = copy.part {
            self.pass_on(cx, forward, span);
        }
        if is_astray(cx.table, copy.part, from) || cx.paths.lose_much() {
            self.doubt(cx, id);
        }
        if may_release {
            self.journal.release(cx, id, base);
        }
        self.answer_call(cx, id);
        self.seek(cx, id, from);
        Taken::Here
    }

    /// Passes on a message that this node had already, if the copy brings the first span for it.
    fn on_repeated<A: Address>(&mut self, cx: &mut Context<'_, A>, id: NodeId, copy: &Copy<'_>) {
        let kept =
            self.journal.window.get_mut(&id).and_then(|origin| origin.get_mut(copy.sequence));
        if let (Some(kept), Part::Span(span)) =
            (kept.filter(|kept| kept.duty == Duty::Open), copy.part)
        {
            kept.duty = Duty::Done;
            let forward = forward(id, copy.origin, kept, 0);
            self.pass_on(cx, forward, span);
        } else if matches!(copy.part, Part::Span(Span::InZone(_) | Span::Zones(..))) {
            // A member that moves may get a span in each of its zones.
            self.doubt(cx, id);
        }
    }

    /// Returns whether a copy is no news: this node has dealt with the message, or published it.
    pub(crate) fn knows<A: Address>(
        &self,
        cx: &Context<'_, A>,
        id: &NodeId,
        copy: &Copy<'_>,
    ) -> bool {
        if *id == cx.table.local().member.id {
            return copy.sequence <= self.own_last() && copy.origin == self.own_name(cx);
        }
        self.journal.window.get(id).is_some_and(|origin| {
            let is_met = origin.name == copy.origin && origin.is_confirmed;
            is_met && origin.seen.contains(copy.sequence)
        })
    }

    /// Handles acknowledgements of copies.
    pub(crate) fn on_received<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        from: NodeId,
        receipts: impl Iterator<Item = Receipt>,
    ) {
        for receipt in receipts {
            self.delegations.on_received(cx, from, receipt.origin, receipt.sequence);
        }
        self.publisher.on_heard(from);
        self.delegations.parking.on_heard(cx, from);
        self.delegations.send_waiting(cx, &self.journal.window);
        self.note_doubts(cx);
        self.send_fragments(cx);
        self.report_room(cx);
    }

    /// Sends a message to the members in a span.
    fn pass_on<A: Address>(&mut self, cx: &mut Context<'_, A>, forward: Forward, span: Span) {
        self.delegations.pass_on(cx, forward, span, parts(false));
        self.note_doubts(cx);
    }

    fn note_doubts<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        while let Some(Doubt { origin, part }) = self.delegations.doubts.pop() {
            self.doubt(cx, origin);
            self.repair.doubt_part(part);
        }
    }

    /// Returns an origin in its present life. A new one begins above a floor.
    fn meet<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        id: NodeId,
        name: OriginName,
        floor: u64,
    ) -> &mut Origin {
        if let Some(other) = self.journal.displaced_by(id, name, cx.config.broadcast.max_origins) {
            self.end(cx, &other);
        }
        self.journal.meet(cx.now, id, name, floor)
    }

    /// Ends the life of an origin, and its stability check.
    fn end<A: Address>(&mut self, cx: &mut Context<'_, A>, id: &NodeId) {
        self.journal.end(cx, id);
        self.calls.remove(id);
    }

    /// Keeps a message, and asks again for what had to make room. Returns whether the application may have messages
    /// now.
    fn keep<A: Address>(&mut self, cx: &mut Context<'_, A>, id: NodeId, kept: Kept) -> bool {
        let entry = self.journal.keep(cx, id, kept);
        entry.forgotten.iter().for_each(|origin| self.seek(cx, *origin, None));
        entry.may_release
    }
}

impl<A> Host<NodeId> for Context<'_, A> {
    fn now(&self) -> Instant {
        self.now
    }

    fn limits(&self) -> &BroadcastConfig {
        &self.config.broadcast
    }

    fn stats(&mut self) -> &mut BroadcastStats {
        &mut self.stats.broadcast
    }

    fn deliver(&mut self, origin: NodeId, whole: Whole) {
        if whole.topic == Topic::QUERIES {
            let question = whole.payload.into_vec();
            self.push(Effect::Question { from: origin, age: whole.age, question });
        } else {
            self.report(Report::Message(origin, whole));
        }
    }

    fn report_gap(&mut self, origin: NodeId, topic: Topic, (first, last): (u64, u64)) {
        self.emit(Event::Topic(TopicEvent::Gap { topic, origin, first, last }));
    }
}

/// Returns whether a copy shows that its sender and this node disagree about a zone, as while a member moves. Some may
/// be left out then.
fn is_astray<A: Address>(table: &Table<A>, part: Part, from: Option<NodeId>) -> bool {
    match part {
        Part::Span(Span::InZone(_)) => from.is_some_and(|id| table.zone(&id) != table.own_zone()),
        Part::Span(Span::Zones(first, last)) => !(first..=last).contains(&table.own_zone()),
        _ => false,
    }
}

/// Returns the member that an origin's name stands for.
fn find_origin<A: Address>(table: &Table<A>, name: OriginName) -> Option<NodeId> {
    table.of_life(name.short, name.life).map(|member| member.id)
}

fn forward(origin: NodeId, name: OriginName, kept: &Kept, own_bytes: usize) -> Forward {
    let Kept { sequence, .. } = *kept;
    let is_fragment = kept.fragment.is_some();
    Forward { origin, short: name.short, sequence, turn: kept.turn(), is_fragment, own_bytes }
}

#[cfg(test)]
mod tests;

impl<A: Address> Machine<A> for Broadcast {
    fn next_timeout(&self, _: &State<A>) -> Option<Instant> {
        time::earliest([
            self.delegations.next_timeout(),
            self.publisher.next_timeout(),
            self.own_timeout(),
            self.calls.next(),
            self.receipts.next_timeout(),
            self.repair.next_timeout(),
            self.journal.window.next_timeout(),
        ])
    }

    fn on_timeout(&mut self, state: &mut State<A>) {
        let cx = &mut state.cx();
        self.send_receipts(cx);
        self.delegations.on_timeout(cx, &self.journal.window);
        self.delegations.send_waiting(cx, &self.journal.window);
        self.note_doubts(cx);
        self.send_fragments(cx);
        self.go_on_with_calls(cx);
        self.name(cx);
        self.repair_holes(cx);
        self.drop_own(cx);
        self.journal.expire(cx);
        self.report_room(cx);
    }

    fn postpone(&mut self, _: &State<A>, pause: Duration) {
        self.delegations.postpone(pause);
        self.repair.postpone(pause);
        self.journal.window.postpone(pause);
        self.calls.postpone(pause, |call| call.postpone(pause));
    }
}
