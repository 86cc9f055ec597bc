//! Messages to all members: commands, and what arrives.

use super::{Taken, name_of, repair};
use crate::id::ShortId;
use crate::journal::draft::Draft as JournalDraft;
use crate::journal::message::heads::Message as JournalMessage;
use crate::journal::message::{Copy, Have, Message, Part, Receipt};
use crate::node::Node;
use crate::transport::draft::{BroadcastDraft, Draft};
use crate::transport::source::{Reply, Source, Via};
use crate::{Address, CommandError, Instant, NodeId, Order, Topic};

impl<A: Address> Node<A> {
    /// Publishes a message to all members, this node included if it subscribes to the topic. Returns
    /// the sequence number.
    ///
    /// The message reaches all members that stay live and reachable: this node keeps it until they have it. A
    /// payload that does not fit into a datagram leaves in several, as fast as members acknowledge them.
    ///
    /// # Errors
    ///
    /// - [`CommandError::TooLarge`] if the payload exceeds
    ///   [`BroadcastConfig::max_payload`](crate::BroadcastConfig::max_payload).
    /// - [`CommandError::Busy`] if too much is not acknowledged yet, members still lack a
    ///   [window](crate::BroadcastConfig::window_bytes) of messages, or a large payload is leaving. [`TopicEvent::Ready`](crate::TopicEvent::Ready) follows when there is room again.
    /// - [`CommandError::Stopped`].
    pub fn publish(
        &mut self,
        now: Instant,
        topic: Topic,
        payload: &[u8],
        order: Order,
    ) -> Result<u64, CommandError> {
        self.advance(now);
        self.ensure_running()?;
        let published = self.broadcast.publish(&mut self.state.cx(), topic, payload, order);
        self.run_effects();
        published
    }

    /// Reports the messages on a topic from now on, as [`TopicEvent`](crate::TopicEvent)s.
    pub fn subscribe(&mut self, topic: Topic) {
        self.broadcast.journal.subscribe(topic);
    }

    /// Ends the reports of messages on a topic. The node still passes them on.
    pub fn unsubscribe(&mut self, topic: Topic) {
        self.broadcast.journal.unsubscribe(topic);
    }

    /// Takes the next event if it is a message on a topic, without copying its payload. Returns `None` if another event
    /// is next, or none.
    ///
    /// For the highest rates of messages, call it before each [`poll_event`](Self::poll_event). That one returns all
    /// messages that this one has not taken.
    #[cfg(target_has_atomic = "ptr")]
    #[must_use = "a message is returned once"]
    pub fn poll_message(&mut self) -> Option<crate::TopicMessage> {
        use crate::events::Report;

        let events = &mut self.state.events;
        let Report::Message(..) = events.peek()? else { return None };
        let Report::Message(origin, whole) = events.pop()? else { return None };
        let (topic, sequence, hops) = (whole.topic, whole.number, whole.hops);
        let payload = whole.payload.into_shared();
        Some(crate::TopicMessage { topic, origin, sequence, hops, payload })
    }

    pub(crate) fn on_broadcast_message(
        &mut self,
        message: Message<'_>,
        source: &Source<'_, A>,
        reply: &mut Reply,
    ) {
        match message {
            Message::Copy(copy) => self.on_copy(copy, source, reply),
            Message::Received(items, load) => {
                let receipts = items.iter().map(Receipt::from_bytes);
                if let Some(from) = source.member {
                    self.broadcast.on_received(&mut self.state.cx(), (from, load), receipts);
                }
            }
            Message::Have(items) => {
                let Some(from) = source.member else { return };
                for have in items.iter().map(Have::from_bytes) {
                    let taken = self.broadcast.on_have(&mut self.state.cx(), have, from);
                    self.on_taken(taken, have.origin.short, reply);
                }
            }
            Message::Ask(asks) => {
                let from = self.live_sender(source).filter(|_| source.is_verified);
                let budget = &mut reply.take_answer();
                if let Some(answer) =
                    self.broadcast.on_ask(&mut self.state.cx(), asks, from, budget)
                {
                    self.answer_member(answer, source, reply);
                }
            }
            Message::Heads(message) => self.on_heads(message, source, reply),
            Message::StabilityCheck(question) => {
                if let Some(from) = self.live_sender(source) {
                    self.broadcast.on_stability_check(&mut self.state.cx(), from, question);
                }
            }
            Message::StabilityAnswer(answer) => {
                if let Some(from) = self.live_sender(source) {
                    self.broadcast.on_stability_answer(&mut self.state.cx(), from, answer);
                }
            }
        }
    }

    /// Takes a copy. Its range counts only if it comes from where a live member is: a forged source must not make this
    /// node pass on what others sent.
    fn on_copy(&mut self, copy: Copy<'_>, source: &Source<'_, A>, reply: &mut Reply) {
        let from = self.live_sender(source);
        let is_pushed = copy.part != Part::Pulled;
        if from.is_none() && is_pushed {
            self.locate_sender(source, reply);
        }
        let part = if from.is_some() { copy.part } else { Part::Pulled };
        let witness = self.witness(source);
        let taken = self.broadcast.on_copy(&mut self.state.cx(), &Copy { part, ..copy }, witness);
        if let Some(from) = from.filter(|_| taken == Taken::Here && is_pushed) {
            let receipt = Receipt { origin: copy.origin.short, sequence: copy.sequence as u32 };
            if copy.fragment.is_some() {
                let is_relayed = matches!(part, Part::Span(_));
                self.broadcast.acknowledge(&mut self.state.cx(), from, receipt, is_relayed);
            } else {
                reply.receipts.push(receipt);
            }
        }
        self.on_taken(taken, copy.origin.short, reply);
    }

    /// Returns the sender, if it is a live member at the address that it claims, or behind a NAT at the address from
    /// which it has answered a ping to that one.
    fn live_sender(&self, source: &Source<'_, A>) -> Option<NodeId> {
        let table = &self.state.table;
        let slot = table.get(&source.member.filter(|_| source.via == Via::Datagram)?)?;
        let is_here = slot.member.claim.address == *source.address
            || self.unverified.is_validated(table.mapping_hash(slot, source.address));
        (slot.member.status().is_live() && is_here).then_some(slot.member.id)
    }

    /// Pings a live member in whose name a copy has come from elsewhere. If it is behind a NAT, its answer shows that.
    fn locate_sender(&mut self, source: &Source<'_, A>, reply: &mut Reply) {
        let slot = source.member.and_then(|id| self.state.table.get(&id));
        let live =
            slot.filter(|slot| slot.member.status().is_live() && source.via == Via::Datagram);
        if let Some(id) = live.map(|slot| slot.member.id)
            && !core::mem::replace(&mut reply.has_pinged, true)
        {
            self.state.cx().greet(id, None);
        }
    }

    /// Returns the sender. A signed one has to be at its address, or to have answered this node from behind a NAT.
    fn witness(&self, source: &Source<'_, A>) -> Option<NodeId> {
        let Some(proofs) = &self.state.table.proofs else { return source.member };
        let address = || self.state.table.address_hash(source.address);
        let is_behind_nat =
            |id: &_| source.via == Via::Datagram && proofs.answers_from(id, address());
        self.live_sender(source).or_else(|| source.member.filter(is_behind_nat))
    }

    fn on_taken(&mut self, taken: Taken, origin: ShortId, reply: &mut Reply) {
        match taken {
            Taken::Here | Taken::Refused => {}
            Taken::UnknownOrigin => reply.want_owner(origin),
            Taken::Surpasses => {
                let situation = self.situation();
                self.claim.begin_life(&mut self.state, situation);
            }
        }
    }

    fn on_heads(&mut self, message: JournalMessage<'_>, source: &Source<'_, A>, reply: &mut Reply) {
        let Some(from) = source.member else { return };
        let witness = self.witness(source);
        let (journal, cx) = (&mut self.broadcast.journal, &mut self.state.cx());
        if let JournalMessage::Head(head) = message {
            let Some(name) = name_of(cx.table, head.author) else { return };
            let taken = self.broadcast.on_head(cx, name, &head, witness);
            return self.on_taken(taken, name.short, reply);
        }
        match journal.on_message(cx, message, || reply.take_answer() > 0) {
            Some(heads) if heads.is_answer() => self.answer_member(heads, source, reply),
            draft => repair::send(cx, Some(from), draft),
        }
    }

    /// Sends messages or heads back. An unverified source gets little, and is pinged, so that it gets more the next
    /// time.
    fn answer_member(&mut self, answer: JournalDraft, source: &Source<'_, A>, reply: &mut Reply) {
        // The answer takes all bytes that are left.
        if let Some(id) = source.member.filter(|_| reply.bytes.is_some()) {
            self.ping_back(&id, source, reply);
        }
        self.respond(source, reply, Draft::Broadcast(BroadcastDraft::Journal(answer)));
    }
}
