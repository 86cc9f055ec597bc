//! Dispatch of membership messages to the components that decode, handle and encode them.

use super::Membership;
use super::claim::message::ClaimMessage;
use super::detector::message::DetectorMessage;
use super::direct::message::Payload;
use super::join::message::JoinMessage;
use super::protocol::Protocols;
use super::repair::message::RepairMessage;
use super::rumor::Rumors;
use super::rumor::message::RumorMessage;
use crate::member::message::MemberMessage;
use crate::member::{Group, Phase};
use crate::replica::{Set, View};
use crate::transport::draft::{ClaimDraft, DetectorDraft, Draft, RumorDraft};
use crate::transport::source::{Reply, Source};
use crate::wire::keys::ClockReading;
use crate::wire::kind::{
    CLAIM_KINDS, DETECTOR_KINDS, DIRECT_KINDS, JOIN_KINDS, MEMBER_KINDS, REPAIR_KINDS, RUMOR_KINDS,
    group,
};
use crate::wire::{ReadError, Writer};
use crate::{Address, Incarnation, NodeId, Status};

enum Message<'a, A> {
    Detector(DetectorMessage),
    Member(MemberMessage<'a, A>),
    Rumor(RumorMessage<'a>),
    Repair(RepairMessage<'a>),
    Join(JoinMessage),
    Direct(Payload<'a>),
    Claim(ClaimMessage),
}

impl<'a, A: Address> Message<'a, A> {
    /// Decodes one message body. Trailing bytes belong to a later version, and are ignored.
    fn read(kind: u8, body: &'a [u8]) -> Result<Self, ReadError> {
        match group(kind) {
            DETECTOR_KINDS => DetectorMessage::read(kind, body).map(Self::Detector),
            MEMBER_KINDS => MemberMessage::read(kind, body).map(Self::Member),
            RUMOR_KINDS => RumorMessage::read(kind, body).map(Self::Rumor),
            REPAIR_KINDS => {
                RepairMessage::read(kind, body).map(|(_, message)| Self::Repair(message))
            }
            JOIN_KINDS => JoinMessage::read(kind, body).map(Self::Join),
            DIRECT_KINDS => Payload::read(kind, body).map(Self::Direct),
            CLAIM_KINDS => ClaimMessage::read(kind, body).map(Self::Claim),
            _ => Err(ReadError::Unknown),
        }
    }
}

impl<A: Address> Membership<A> {
    /// Checks that a membership message is well formed.
    pub(crate) fn check(kind: u8, body: &[u8]) -> Result<(), ReadError> {
        Message::<A>::read(kind, body).map(drop)
    }

    /// Passes a message to its handler. Inlining it would make every datagram pay for the setup of all handlers.
    #[inline(never)]
    pub(crate) fn on_message(
        &mut self,
        protocols: &mut Protocols<'_, A>,
        kind: u8,
        body: &[u8],
        source: &mut Source<'_, A>,
        reply: &mut Reply,
    ) {
        let Ok(message) = Message::read(kind, body) else { return };
        match message {
            Message::Detector(message) => {
                self.on_detector_message(protocols, message, source, reply);
            }
            Message::Member(message) => self.on_member_message(protocols, message, source, reply),
            Message::Rumor(RumorMessage::Adverts(_, items)) => {
                let cx = &mut self.state.cx();
                self.replication.on_adverts(cx, cx.table, items, source, reply);
            }
            Message::Repair(message) => {
                if source.proven_member().is_some_and(|id| self.on_exchange_reply(id, &message)) {
                    return;
                }
                let cx = &mut self.state.cx();
                if let Some(answer) =
                    self.replication.on_message(cx, cx.table, message, source, reply)
                {
                    cx.respond(source, reply, answer.into());
                }
            }
            Message::Join(message) => self.on_join_message(message, source, reply),
            Message::Direct(payload) => self.on_payload(payload, source, reply),
            Message::Claim(ClaimMessage::Rank(rank)) => {
                reply.own_record |= self.claim.on_rank(&mut self.state, rank, source.protection);
            }
            Message::Claim(ClaimMessage::Standing(standing)) => {
                let filtered = if self.is_signed() {
                    self.filter_standing(standing, reply)
                } else {
                    Some(standing)
                };
                if let Some(standing) = filtered {
                    let condition = self.condition();
                    reply.own_record |=
                        self.claim.on_standing(&mut self.state, standing, condition);
                }
            }
        }
    }

    /// Corrects a sender whose claim is older than this node's record of it. The correction precedes all other replies,
    /// because the amplification limit may leave little room.
    #[inline]
    pub(crate) fn correct_sender(&mut self, source: &Source<'_, A>, reply: &mut Reply) {
        if let Some((id, incarnation, phase)) = reply.sender_claim.take() {
            self.send_correction(id, incarnation, phase, source, reply);
        }
    }

    fn send_correction(
        &mut self,
        id: NodeId,
        incarnation: Incarnation,
        phase: Phase,
        source: &Source<'_, A>,
        reply: &mut Reply,
    ) {
        let Some(slot) = self.state.table.get(&id) else { return };
        let known = (slot.member.incarnation(), slot.member.claim.phase);
        let is_gone = match slot.status() {
            Status::Dead => true,
            Status::Left => phase != Phase::Left,
            _ => false,
        };
        if slot.status() == Status::Dead && known == (incarnation, phase) {
            self.cx().respond(source, reply, Draft::Claim(ClaimDraft::Death { of: id }));
        } else if is_gone || known > (incarnation, phase) {
            self.cx().respond(source, reply, Draft::Claim(ClaimDraft::Record { of: id }));
        }
    }

    /// Sends the replies that have accumulated while handling a datagram or frame.
    pub(crate) fn finish_reply(
        &mut self,
        protocols: &mut Protocols<'_, A>,
        source: &Source<'_, A>,
        reply: &mut Reply,
    ) {
        if !self.replication.difference.is_empty() {
            let cx = &mut self.state.cx();
            self.replication.finish_reply(cx, cx.table, source, reply);
        }
        if reply.involves_protocols {
            for protocol in protocols.iter_mut().rev() {
                protocol.finish_reply(self, source, reply);
            }
        }
        if !reply.owners.is_empty() {
            let items = core::mem::take(&mut reply.owners);
            let want = RumorDraft::Want { set: Set::Members, items, padded: false };
            self.cx().respond(source, reply, want.into());
        }
        if reply.own_record {
            // The record goes last, so that the ack fits the amplification limit. Other members get the rumour:
            // notifying all accusers directly does not help, even at 50% loss.
            let own = Draft::record(self.state.table.local().short);
            self.cx().respond(source, reply, own);
        }
    }

    /// Writes as much of a membership draft as fits. Returns whether the draft has more to write.
    pub(crate) fn encode(
        &mut self,
        protocols: &mut Protocols<'_, A>,
        to: Option<NodeId>,
        draft: &mut Draft,
        writer: &mut Writer<'_>,
    ) -> bool {
        let replica = self.shared_replica(protocols, to);
        let has_rumors = !self.replication.rumors.is_idle()
            || replica.is_some_and(|(_, rumors)| !rumors.is_idle());
        let replica = replica.map(|(view, _)| view);
        let cx = &mut self.state.cx();
        match draft {
            Draft::Detector(draft) => {
                draft.write(cx, replica, writer);
                let is_ping = matches!(draft, DetectorDraft::Ping { .. });
                if is_ping || matches!(draft, DetectorDraft::Ack { .. }) {
                    for protocol in protocols.iter_mut() {
                        protocol.piggyback(self, to, is_ping, writer);
                    }
                    if has_rumors && to.is_some_and(|to| self.state.table.is_verified(&to)) {
                        self.write_adverts(protocols, to, writer);
                    }
                }
            }
            Draft::Join(draft) => {
                let stamp = ClockReading(replica.and_then(|_| protocols.clock_reading(cx.now)));
                draft.write(cx, stamp, self.startup.status(), &mut self.seeds, to, writer);
            }
            Draft::Direct(draft) => draft.write(cx, replica, writer),
            Draft::Claim(draft) => draft.write(cx, writer),
            _ => return self.replication.encode(cx, cx.table, to, draft, writer),
        }
        false
    }

    /// Returns an attached protocol's records and rumours, unless the peer is known not to run that protocol.
    #[inline]
    pub(super) fn shared_replica<'p>(
        &self,
        protocols: &'p Protocols<'_, A>,
        with: Option<NodeId>,
    ) -> Option<(View<'p>, &'p Rumors)> {
        let is_outside = |view: View<'_>| {
            with.is_some_and(|id| self.state.table.is_outside(&id, Group::of(view.set())))
        };
        protocols.replica().filter(|(view, _)| !is_outside(*view))
    }

    /// Adds the adverts of old rumours to a ping or ack.
    fn write_adverts(
        &mut self,
        protocols: &Protocols<'_, A>,
        to: Option<NodeId>,
        writer: &mut Writer<'_>,
    ) {
        let replica = self.shared_replica(protocols, to);
        let cx = &mut self.state.cx();
        self.replication.rumors.piggyback(cx, cx.table, to, writer);
        if let Some((view, rumors)) = replica {
            rumors.piggyback(cx, view, to, writer);
        }
    }
}
