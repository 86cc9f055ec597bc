//! Broadcast by delegation over the ring of members.
//!
//! - *Delegation*: the origin splits the ring into five parts and sends the message to one member of each, which
//!   immediately does the same with its part. Each member receives one copy within log5 n hops. If there are zones, the
//!   ring is split by region and zone first.
//! - *Failover*: a member acknowledges its copy. If it stays silent, another member gets its part.
//! - *[Stability checks](stability)*: before an origin drops messages early, it waits until all members have them, or
//!   until a timeout.
//!
//! There is no tree to build or repair, so the first message costs no more than any other. Plumtree, by contrast,
//! floods first and learns a tree from the result.
//!
//! No message is delayed for batching, but copies and acks that are queued for the same member share datagrams.
//! Membership datagrams overtake them, because a flood of messages must not make members look dead.
//!
//! The [journal](crate::journal) handles ordering, gaps, and the anti-entropy that finds what delegation missed.
//!
//! An outgoing message passes through [`publish`], [`flow`], [`delegate`] and [`encode`], and stays in [`retention`]
//! until it is confirmed or expires. Incoming messages enter at [`handle`]. [`repair`] and [`source`] fetch missing
//! ones.
//!
//! # Backpressure
//!
//! A message passes through two buffers and a queue at its origin. Each fills when its feedback is late.
//!
//! ```text
//! publish -> send buffer -> queue of a peer -> in flight -> relays -> all members
//!                 |                               (acks)            (stability checks)
//!                 +-> retransmit buffer, until confirmed or expired
//! ```
//!
//! [`Broadcast::publish`] never waits. It returns `Busy` if the [send buffer](crate::journal::publisher) refuses the
//! message, or if the [retransmit buffer](retention) could not hold it. [`Broadcast::report_ready`] emits `Ready` once
//! the send buffer is empty and both congestion control and the retransmit buffer have room. A driver makes its own
//! `publish` wait by queueing the message and retrying.
//!
//! [`Broadcast::room`] decides what may leave the send buffer. Two feedback loops limit it:
//!
//! - **[Congestion control](crate::congestion) protects the links**, and sees only the first hop. Queueing delay in the
//!   acks shrinks the congestion windows, so own packets queue, and the sender reports no room. The same happens while
//!   most relays report an overload in their acks.
//! - **[Flow control](flow) protects the receivers' buffers**, end to end. A message is *unconfirmed* until a
//!   [stability check](stability) has covered it, or it expires. Unconfirmed fragments use up credit, and all
//!   unconfirmed messages fill the retransmit buffer.
//!
//! The effect depends on what is slow:
//!
//! - If it is **the uplink or most relays**, the publisher slows down to their rate.
//! - If it is **one relay**, less loaded members take over. A relay never waits: if its queues are full it drops
//!   copies, and their receivers request them.
//! - If it is **one receiver**, that member keeps a stability check open, and the publisher stalls once its credit or
//!   its retransmit buffer is used up. After five probe intervals the check ends without the member, which gets gaps
//!   for the messages that are dropped before it fetches them.
//! - If it is **a subscribing application**, the publisher never notices, because nodes acknowledge and confirm on
//!   arrival. The application is told of the loss if its queue overflows.
//!
//! Swarms share the send buffer and congestion control, but have a rate limit instead of stability checks. So they may
//! wait for slow peers, but never for a slow member further away.

mod copy_acks;
mod delegate;
mod encode;
mod flow;
mod handle;
mod publish;
mod recheck;
mod repair;
mod retention;
mod ring;
mod signatures;
mod source;
mod stability;
mod timeout;

use alloc::boxed::Box;
use core::time::Duration;

use delegate::Route;
use flow::Flow;
use recheck::Recheck;
use retention::Retention;
use stability::Checks;

use crate::congestion::{Load, Packet, Sender};
use crate::events::Report;
use crate::events::topic::TopicEvent;
use crate::journal::author::{Author, AuthorRef, Generation};
use crate::journal::kept::ForwardState;
use crate::journal::message::{CopyAck, MessageCopy, OriginName, Part};
use crate::journal::origin::CompleteMessage;
use crate::journal::publisher::Publisher;
use crate::journal::topic::Topic;
use crate::journal::{Arrival, Format, Host, Journal};
use crate::member::Table;
use crate::membership::cached_timer::Timer;
use crate::membership::context::Context;
use crate::membership::effect::Effect;
use crate::stats::broadcast::BroadcastStats;
use crate::util::hash::HashKey;
use crate::util::log::{Prefix, debug};
use crate::wire::kind::{ASK, HEADS};
use crate::{
    Address, BroadcastConfig, Config, Epoch, Event, Incarnation, Instant, Member, NodeId, time,
};

/// The outcome of a copy that arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// This node has the message. A copy that was pushed is acknowledged.
    Accepted,
    /// There is no room for the message, or its age is unconfirmed. It will be fetched again.
    Refused,
    /// This node does not know the origin, or not this generation of it.
    UnknownOrigin,
    /// A forged message in this node's name has used up its sequence numbers. Members would ignore its messages until
    /// it starts a new generation.
    NeedsNewGeneration,
}

/// The broadcast state of one node.
#[derive(Clone, Debug)]
pub(crate) struct Broadcast {
    pub(crate) journal: Journal<NodeId>,
    pub(crate) sender: Sender<NodeId, Route>,
    publisher: Publisher,
    flow: Flow,
    retention: Retention,
    checks: Checks,
    recheck: Option<Recheck>,
    copy_acks: copy_acks::DelayedAcks,
    /// Whether this signed node has ever agreed with peers on the member list.
    pub(crate) knows_members: bool,
}

impl Broadcast {
    pub(crate) fn new(now: Instant, own: OriginName, config: &Config, secret: HashKey) -> Self {
        let format = Format::new(HEADS, ASK, config.datagram_budget);
        Self {
            journal: Journal::new(
                now,
                own,
                format,
                Topic::QUERIES,
                config.broadcast.window,
                config.queues.max_pending,
                secret,
            ),
            sender: Sender::new(
                config.datagram_budget,
                &config.broadcast,
                config.queues.max_pending,
                secret,
            ),
            publisher: Publisher::default(),
            flow: Flow::new(config),
            retention: Retention::default(),
            checks: Checks::new(secret),
            recheck: None,
            copy_acks: copy_acks::DelayedAcks::new(),
            knows_members: false,
        }
    }

    /// Returns whether this node has never heard of a message.
    pub(crate) fn is_idle(&self) -> bool {
        self.journal.window.origins().is_empty()
    }

    /// Handles a copy. `from` is its sender, if the copy can be attributed to a member.
    fn on_copy<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        copy: &MessageCopy<'_>,
        from: Option<NodeId>,
    ) -> Outcome {
        let name = copy.origin;
        if self.is_own(cx, name) {
            return self.on_own(cx, copy.sequence);
        }
        let Some(id) = self.origin_or_insert(cx, name) else {
            cx.stats.broadcast.unknown_origin += 1;
            return Outcome::UnknownOrigin;
        };
        let mut kept = match self.journal.record_copy(cx, copy, repair::sender(cx.table, from, id))
        {
            Arrival::New(kept) => kept,
            Arrival::Refused => return Outcome::Refused,
            Arrival::Duplicate => {
                self.on_duplicate(cx, id, copy);
                return Outcome::Accepted;
            }
        };
        kept.signature = cx.table.proofs.as_ref().map(|proofs| Box::new(*proofs.last_signature()));
        let packet = delegate::packet(cx.now, id, name, &kept, copy.part);
        self.sender.on_received(&packet);
        self.journal.keep(cx, name, kept, from);
        if !self.journal.window.has(&name, copy.sequence) {
            // The window was full, and evicted the message immediately.
            return Outcome::Refused;
        }
        if let Part::Span(span) = copy.part {
            self.forward(cx, packet, span, ring::FANOUT);
        }
        self.advance_check_if_caught_up(cx, name);
        Outcome::Accepted
    }

    /// Forwards a duplicate if it is the first copy that carries a span.
    ///
    /// A small message is also forwarded for a second span: after a lost ack two relays split the same part, and each
    /// may rely on the other. This is disabled under congestion, when most acks are lost and it would multiply the
    /// traffic at every hop.
    fn on_duplicate<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        id: NodeId,
        copy: &MessageCopy<'_>,
    ) {
        let Part::Span(span) = copy.part else { return };
        let Some(kept) = self.journal.window.message_mut(&copy.origin, copy.sequence) else {
            return;
        };
        // Later fragments have revealed the same hole to the span's members, so they fetch this fragment themselves.
        let is_inner = kept.fragment.is_some_and(|it| it.remaining() > 0);
        if is_inner {
            return;
        }
        kept.forward_state = match kept.forward_state {
            ForwardState::NotForwarded => ForwardState::Forwarded,
            ForwardState::Forwarded if !copy.class().is_bulk() && !cx.timing.is_congested() => {
                ForwardState::ForwardedTwice
            }
            _ => return,
        };
        let packet = delegate::packet(cx.now, id, copy.origin, kept, copy.part);
        self.forward(cx, packet, span, ring::FANOUT);
    }

    /// Handles a batch of acks, ordered from oldest to newest.
    fn on_copy_acks<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        from: NodeId,
        load: Load,
        copy_acks: impl DoubleEndedIterator<Item = CopyAck>,
    ) {
        let window = &mut self.journal.window;
        let ids = copy_acks.rev().map(CopyAck::id).inspect(|id| self.publisher.on_ack(window, *id));
        let mut is_draining = false;
        let on_acked = |packet: &Packet<Route>| {
            is_draining |= packet.is_own && packet.route.sequence <= self.retention.drains_through;
        };
        if let Some(rtt) = self.sender.on_acks(cx.now, from, load, ids, None, on_acked) {
            timeout::on_rtt(cx, &from, rtt);
        }
        self.retention.on_response(from);
        if is_draining {
            cx.push(Effect::RestartLeaveTimeout);
        }
        // The first ping may be lost.
        if self.sender.needs_ping(cx.now, from) {
            cx.ping_once(from, None);
        }
        self.fill_windows(cx);
    }

    /// Records that a member has answered a ping to the address that it claims.
    pub(crate) fn on_ping_ack<A: Address>(&mut self, cx: &mut Context<'_, A>, from: NodeId) {
        self.sender.on_ping_ack(from);
        self.fill_windows(cx);
    }

    /// Sends what the congestion windows have space for, and lets the application fill the rest.
    fn fill_windows<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        self.transmit(cx);
        self.send_buffered(cx);
        self.report_ready(cx);
    }

    /// Resolves an origin's name to a member id, using the journal or the member list.
    fn publisher_of<A: Address>(&self, table: &Table<A>, name: OriginName) -> Option<NodeId> {
        let known = self.journal.window.get(&name).map(|origin| origin.author.id);
        known.or_else(|| find_origin(table, name).map(|member| member.id))
    }

    /// Like [`Self::publisher_of`], but also inserts an unknown origin into the journal.
    fn origin_or_insert<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        name: OriginName,
    ) -> Option<NodeId> {
        if let Some(origin) = self.journal.window.get(&name) {
            return Some(origin.author.id);
        }
        let author = author(cx.table, name)?;
        let id = author.id;
        self.journal.insert_origin(cx, name, author);
        Some(id)
    }

    pub(crate) fn on_timeout<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        self.send_copy_acks(cx);
        self.sender.sweep(cx.now, cx.config.broadcast.window);
        self.retransmit(cx);
        self.send_buffered(cx);
        self.advance_due_checks(cx);
        self.send_requests(cx);
        if let Some(recheck) = self.recheck.filter(|recheck| recheck.due <= cx.now) {
            self.recheck = recheck.ping(cx);
        }
        self.drop_own(cx);
        self.journal.expire(cx);
        self.report_ready(cx);
    }

    pub(crate) fn postpone(&mut self, pause: Duration) {
        self.sender.postpone(pause);
        self.journal.postpone(pause);
        self.checks.postpone(pause, |check| check.postpone(pause));
    }
}

impl Timer for Broadcast {
    fn next_timeout(&self) -> Option<Instant> {
        time::earliest([
            self.sender.next_timeout(),
            self.next_tick(),
            self.own_timeout(),
            self.checks.next(),
            self.recheck.map(|recheck| recheck.due),
            self.copy_acks.next_timeout(),
            self.journal.wants.next(),
            self.journal.window.next_timeout(),
        ])
    }
}

impl<A: Address> Host for Context<'_, A> {
    fn now(&self) -> Instant {
        self.now
    }

    fn log_prefix(&self) -> Prefix {
        Context::log_prefix(self)
    }

    fn limits(&self) -> &BroadcastConfig {
        &self.config.broadcast
    }

    fn stats(&mut self) -> &mut BroadcastStats {
        &mut self.stats.broadcast
    }

    fn timeout(&self) -> Duration {
        timeout::for_fetch(self)
    }

    fn reorder_delay(&self) -> Duration {
        2 * self.timeout()
    }

    fn is_current_generation(&self, author: &Author) -> bool {
        self.table
            .get(&author.id)
            .is_some_and(|slot| generation(&slot.member) == author.generation())
    }

    fn deliver(&mut self, author: &Author, message: CompleteMessage) {
        self.report(Report::Message(author.id, message));
    }

    fn report_gap(&mut self, author: Option<&Author>, topic: Topic, first: u64, last: u64) {
        let origin = author.map_or(self.table.local().member.id, |author| author.id);
        debug!(self, "gap from {first} to {last} in the messages of {origin:.8} on topic {topic}");
        self.emit(Event::Topic(TopicEvent::Gap { topic, origin, first, last }));
    }
}

/// Returns the member whose current generation has this name.
fn find_origin<A: Address>(table: &Table<A>, name: OriginName) -> Option<&Member<A>> {
    table.of_generation(name.short, name.generation_tag)
}

/// Returns the author for a name, if that is a member's current generation.
fn author<A: Address>(table: &Table<A>, name: OriginName) -> Option<Author> {
    let member = find_origin(table, name)?;
    let (epoch, nonce) = generation(member);
    Some(Author::new(member.id, epoch, nonce, table.proofs.as_deref()))
}

fn generation<A>(member: &Member<A>) -> Generation {
    (member.epoch().get(), member.incarnation().nonce)
}

/// Returns an author's origin name, or `None` if its epoch is invalid.
pub(crate) fn name_of<A: Address>(table: &Table<A>, author: AuthorRef<'_>) -> Option<OriginName> {
    let incarnation =
        Incarnation { epoch: Epoch::new(author.epoch)?, nonce: author.nonce, number: 0 };
    Some(OriginName {
        short: table.short(&author.id),
        generation_tag: table.target_tag(&author.id, incarnation),
    })
}

#[cfg(test)]
mod tests;
