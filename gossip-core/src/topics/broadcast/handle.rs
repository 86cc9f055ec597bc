//! Dispatch of incoming broadcast messages, and checks of their source address.

use super::recheck::Recheck;
use super::{Outcome, name_of};
use crate::id::ShortId;
use crate::journal::draft::JournalDraft;
use crate::journal::message::heads::HeadsMessage;
use crate::journal::message::{BroadcastMessage, CopyAck, Have, MessageCopy, Part};
use crate::membership::Membership;
use crate::topics::Topics;
use crate::transport::draft::{BroadcastDraft, Draft};
use crate::transport::source::{Reply, Source, Via};
use crate::{Address, NodeId};

impl Topics {
    pub(crate) fn on_broadcast_message<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        message: BroadcastMessage<'_>,
        body: &[u8],
        source: &Source<'_, A>,
        reply: &mut Reply,
    ) {
        if base.is_signed() && !self.is_authentic(base, &message, body, source) {
            return;
        }
        match message {
            BroadcastMessage::Copy(copy) => self.on_copy(base, copy, source, reply),
            BroadcastMessage::Received(items, load) => {
                let copy_acks = items.iter().map(CopyAck::from_bytes);
                if let Some(from) = source.member {
                    self.broadcast.on_copy_acks(&mut base.cx(), from, load, copy_acks);
                }
            }
            BroadcastMessage::Have(items) => {
                let Some(from) = source.member else { return };
                for have in items.iter().map(Have::from_bytes) {
                    let (outcome, request) = self.broadcast.on_have(&mut base.cx(), have, from);
                    send_request(base, request, source, reply);
                    on_outcome(base, outcome, have.origin.short, reply);
                }
            }
            BroadcastMessage::Ask(asks) => {
                let from = if source.is_verified { live_sender(base, source) } else { None };
                let budget = &mut reply.take_answer();
                if let Some(answer) = self.broadcast.on_ask(&mut base.cx(), asks, from, budget) {
                    send_answer(base, answer, source, reply);
                }
            }
            BroadcastMessage::Heads(message) => self.on_heads(base, message, source, reply),
            BroadcastMessage::StabilityCheck(check) => {
                if let Some(from) = live_sender(base, source) {
                    self.broadcast.on_stability_check(&mut base.cx(), from, check);
                }
            }
            BroadcastMessage::StabilityAnswer(answer) => {
                if let Some(from) = live_sender(base, source) {
                    self.broadcast.on_stability_answer(&mut base.cx(), from, answer);
                }
            }
        }
    }

    /// Handles a copy. It is forwarded only if it comes from a live member's address, so that a spoofed datagram cannot
    /// make this node relay traffic.
    fn on_copy<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        copy: MessageCopy<'_>,
        source: &Source<'_, A>,
        reply: &mut Reply,
    ) {
        let from = live_sender(base, source);
        let is_pushed = copy.part != Part::Pulled;
        if from.is_none() && is_pushed {
            locate_sender(base, source, reply);
        }
        let part = if from.is_some() { copy.part } else { Part::Pulled };
        let attributed_sender = attributed_sender(base, source);
        let outcome = self.broadcast.on_copy(
            &mut base.cx(),
            &MessageCopy { part, ..copy },
            attributed_sender,
        );
        if outcome == Outcome::Accepted
            && is_pushed
            && let Some(from) = from
        {
            let copy_ack = CopyAck { origin: copy.origin.short, sequence: copy.sequence as u32 };
            if copy.class().is_bulk() {
                let is_relayed = matches!(part, Part::Span(_));
                self.broadcast.acknowledge(&mut base.cx(), from, copy_ack, is_relayed);
            } else {
                self.copy_acks.push(copy_ack);
            }
        }
        on_outcome(base, outcome, copy.origin.short, reply);
    }

    fn on_heads<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        message: HeadsMessage<'_>,
        source: &Source<'_, A>,
        reply: &mut Reply,
    ) {
        let Some(from) = source.member else { return };
        let attributed_sender = attributed_sender(base, source);
        let journal = &mut self.broadcast.journal;
        let cx = &mut base.cx();
        if let HeadsMessage::Head(head) = message {
            let Some(name) = name_of(cx.table, head.author) else { return };
            let (outcome, request) = self.broadcast.on_head(cx, name, &head, attributed_sender);
            send_request(base, request, source, reply);
            return on_outcome(base, outcome, name.short, reply);
        }
        // The amplification limit leaves no room for buckets beside an ack. The answer to a ping lifts the limit, and
        // repeats the sum.
        let may_compare = reply.bytes.is_none();
        if !may_compare
            && matches!(message, HeadsMessage::Sum { sum, .. } if journal.differs_from(sum))
        {
            cx.ping_back(&from, source, reply);
        }
        let response = journal.on_message(cx, message, may_compare, || reply.take_answer() > 0);
        if may_compare && let HeadsMessage::Sum { sum, .. } = message {
            let is_needed = journal.differs_from(sum) && cx.timing.is_congested();
            self.broadcast.recheck = is_needed.then(|| Recheck::new(cx, from));
        }
        match response {
            Some(heads) if heads.is_answer() => send_answer(base, heads, source, reply),
            request => send_request(base, request, source, reply),
        }
    }
}

/// Returns the sender of a datagram if it is a live member, and the source is its advertised address or a NAT mapping
/// that a ping has validated.
fn live_sender<A: Address>(base: &Membership<A>, source: &Source<'_, A>) -> Option<NodeId> {
    let table = &base.state.table;
    if source.via != Via::Datagram {
        return None;
    }
    let slot = table.get(&source.member?)?;
    let unverified = &base.state.transport.outbox.unverified;
    let is_at_source = slot.member.claim.address == *source.address
        || unverified.is_validated(table.mapping_hash(slot, source.address));
    (slot.status().is_live() && is_at_source).then_some(slot.member.id)
}

/// Pings a live member whose copy came from an unknown address. If the member is behind a NAT, its ack validates the
/// mapping.
fn locate_sender<A: Address>(base: &mut Membership<A>, source: &Source<'_, A>, reply: &mut Reply) {
    if source.via == Via::Datagram
        && !reply.has_pinged
        && let Some(id) = source.member
        && base.state.table.get(&id).is_some_and(|slot| slot.status().is_live())
    {
        reply.has_pinged = true;
        base.cx().ping_once(id, None);
    }
}

/// Returns the member to which a message is attributed. In signed mode, the source must be that member's advertised
/// address, or a NAT mapping from which it has answered this node.
fn attributed_sender<A: Address>(base: &Membership<A>, source: &Source<'_, A>) -> Option<NodeId> {
    let Some(proofs) = &base.state.table.proofs else { return source.member };
    let address = || base.state.table.address_hash(source.address);
    let is_behind_nat = |id: &_| source.via == Via::Datagram && proofs.answers_from(id, address());
    live_sender(base, source).or_else(|| source.member.filter(is_behind_nat))
}

fn on_outcome<A: Address>(
    base: &mut Membership<A>,
    outcome: Outcome,
    origin: ShortId,
    reply: &mut Reply,
) {
    match outcome {
        Outcome::Accepted | Outcome::Refused => {}
        Outcome::UnknownOrigin => reply.want_owner(origin),
        Outcome::NeedsNewGeneration => _ = base.begin_generation(),
    }
}

/// Asks the sender for messages or heads. A request is padded, so the amplification limit must cover it.
fn send_request<A: Address>(
    base: &mut Membership<A>,
    request: Option<JournalDraft>,
    source: &Source<'_, A>,
    reply: &mut Reply,
) {
    let Some((to, request)) = source.member.zip(request) else { return };
    let draft = Draft::Broadcast(BroadcastDraft::Journal(request));
    match source.via {
        Via::Datagram => base.cx().respond(source, reply, draft),
        Via::Request | Via::Reply => base.cx().send(to, draft),
    }
}

/// Responds with messages or heads. Replies to an unverified address are amplification-limited, so this also pings the
/// address to verify it.
fn send_answer<A: Address>(
    base: &mut Membership<A>,
    answer: JournalDraft,
    source: &Source<'_, A>,
    reply: &mut Reply,
) {
    // The ping goes first, because the response uses up the remaining budget.
    if reply.bytes.is_some()
        && let Some(id) = source.member
    {
        base.cx().ping_back(&id, source, reply);
    }
    base.cx().respond(source, reply, Draft::Broadcast(BroadcastDraft::Journal(answer)));
}
