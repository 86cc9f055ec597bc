//! Inputs: datagrams, requests, replies and timeouts.

use alloc::vec::Vec;

use smallvec::SmallVec;

use super::Node;
use super::message::{Message, messages};
use super::opening::Opened;
use crate::id::ShortId;
use crate::keys::message::Message as StoreMessage;
use crate::keys::transfer::Delivered;
use crate::member::Phase;
use crate::membership::detector::message::Message as DetectorMessage;
use crate::membership::direct::message::Message as DirectMessage;
use crate::membership::repair::message::{Message as RepairMessage, SyncEnd};
use crate::membership::rumor::message::Message as RumorMessage;
use crate::replica::Set;
use crate::seal::ring::SealMode;
use crate::transport::draft::{BroadcastDraft, ClaimDraft, Draft, RequestKind, RumorDraft};
use crate::transport::source::{Reply, Source, Via};
use crate::wire::kind::{RECORD, WIDE_RECORD};
use crate::wire::{CHECK, Carrier, SEAL, Writer};
use crate::{Address, Instant, Reject, RequestId, Status};

/// Length of the longest datagram that any network carries.
const MAX_DATAGRAM: usize = 65_535;

impl<A: Address> Node<A> {
    /// Handles a datagram that arrived from `from`.
    ///
    /// # Errors
    ///
    /// The datagram is not for this node or not well-formed. Only a counter changed, and perhaps the
    /// outcome of a join through `from`. The driver need not react.
    #[inline(never)]
    pub fn handle_datagram(
        &mut self,
        now: Instant,
        from: &A,
        datagram: &mut [u8],
    ) -> Result<(), Reject> {
        self.advance(now);
        let from = from.clone().canonical();
        let len = datagram.len();
        let opened = match self.open(datagram, MAX_DATAGRAM, Carrier::Datagram) {
            Ok(opened) => opened,
            Err(reject) => {
                if matches!(reject, Reject::Cluster | Reject::UnknownKey(_) | Reject::Version(_)) {
                    self.seeds.on_foreign(&from);
                }
                return Err(reject);
            }
        };
        self.state.stats.traffic.datagrams_received += 1;
        self.state.stats.traffic.datagram_bytes_received += len as u64;
        let mut source = self.source(&from, &opened.content, Via::Datagram);
        let mut reply = Reply::new(&source, len, Vec::new());
        if !source.is_verified
            && source.is_ours
            && self.unverified.on_heard(self.state.table.address_hash(&from))
        {
            reply.bytes = None;
        }
        self.receive(&opened, &mut source, &mut reply);
        self.run_effects();
        Ok(())
    }

    /// Notes that a node of another cluster, or of another version, is at this address. A join
    /// through it then ends with [`JoinError::OtherCluster`](crate::JoinError::OtherCluster).
    ///
    /// A driver that has a carrier of requests can find that out by the
    /// [`empty_frame`](Self::empty_frame).
    pub fn handle_foreign(&mut self, from: &A) {
        self.seeds.on_foreign(&from.clone().canonical());
    }

    /// Handles a request that arrived from `from`, and writes the reply frame to `reply`. The frame
    /// is never empty, and the former content of `reply` is lost.
    ///
    /// # Errors
    ///
    /// As for [`handle_datagram`](Self::handle_datagram); there is no reply then.
    #[inline(never)]
    pub fn handle_request(
        &mut self,
        now: Instant,
        from: &A,
        frame: &mut [u8],
        reply: &mut Vec<u8>,
    ) -> Result<(), Reject> {
        self.advance(now);
        reply.clear();
        let (max_frame, len) = (self.state.config.requests.max_frame, frame.len());
        let opened = self.open(frame, max_frame, Carrier::Request)?;
        self.state.stats.traffic.requests_received += 1;
        self.state.stats.traffic.frame_bytes_received += len as u64;
        let from = from.clone().canonical();
        let mut source = self.source(&from, &opened.content, Via::Request);
        let drafts = core::mem::take(&mut self.reply_drafts);
        let mut answer = Reply::new(&source, 0, drafts);
        self.receive(&opened, &mut source, &mut answer);
        let mut drafts = answer.drafts;
        let carrier = Carrier::Reply(opened.content.tag);
        let envelope = self.envelope_at(&from, source.member, Some(source.form), carrier);
        let mut writer = Writer::frame(reply, max_frame, envelope, self.own_id);
        for mut draft in drafts.drain(..) {
            self.encode(&mut writer, source.member, &mut draft);
        }
        self.reply_drafts = drafts;
        let (len, sent) = writer.finish();
        self.close(reply, carrier);
        self.state.stats.traffic.frame_bytes_sent += len as u64;
        self.count_sent(&sent);
        self.run_effects();
        Ok(())
    }

    /// Handles the reply to request `id`.
    ///
    /// # Errors
    ///
    /// As for [`handle_datagram`](Self::handle_datagram); [`Reject::Unexpected`] if the request
    /// has timed out or was answered before. After a malformed reply the request stays in flight
    /// until it times out.
    #[inline(never)]
    pub fn handle_reply(
        &mut self,
        now: Instant,
        id: RequestId,
        frame: &mut [u8],
    ) -> Result<(), Reject> {
        self.advance(now);
        let (max_frame, len) = (self.state.config.requests.max_frame, frame.len());
        let Some(carrier) = self.requests.carrier_of_reply(id) else {
            self.state.stats.rejected.unexpected += 1;
            return Err(Reject::Unexpected);
        };
        let opened = self.open_uncounted(frame, max_frame, carrier)?;
        let Some(request) = self.requests.close(id) else {
            self.state.stats.rejected.unexpected += 1;
            return Err(Reject::Unexpected);
        };
        self.count_known(opened.known);
        self.state.stats.traffic.frame_bytes_received += len as u64;
        let sender = opened.content.sender;
        let slot = self.state.table.get(&request.to);
        let from = slot.unwrap_or(self.state.table.local()).member.claim.address.clone();
        let is_sender = slot.is_some_and(|slot| slot.short == sender);
        let mut source = self.source(&from, &opened.content, Via::Reply);
        source.member = Some(request.to);
        if is_sender {
            self.detector.on_heard(&mut self.state.cx(), request.to);
        }
        let learned = self.records_learned();
        let mut reply = Reply::new(&source, 0, Vec::new());
        let (mut end, mut taken) = (None, false);
        for (kind, body, message) in messages(opened.content.messages, opened.known) {
            match message {
                Message::Repair(set, RepairMessage::SyncEnd(message)) => {
                    end = Some((set, message));
                }
                Message::Detector(DetectorMessage::Ack(ack)) if request.is_taken_by(ack.nonce) => {
                    taken = true;
                }
                // Or the peer could keep a push going for ever, and with it other synchronisations away.
                Message::Store(StoreMessage::Want(_)) if request.is_push() => {}
                message => self.dispatch(kind, body, message, &mut source, &mut reply, sender),
            }
        }
        self.finish_reply(&source, &mut reply);
        let progress = self.records_learned() > learned;
        let end = end.filter(|(_, end): &(Set, SyncEnd)| progress || !end.more);
        self.on_replied(request, taken, end, Delivered { bytes: len, is_progress: progress });
        self.run_effects();
        Ok(())
    }

    fn records_learned(&self) -> u64 {
        self.state.stats.members.records_learned + self.state.stats.keys.learned
    }

    /// Handles the failure of request `id`: the receiver did not answer, or the carrier broke. A
    /// request that is not in flight is ignored.
    #[inline(never)]
    pub fn handle_request_failed(&mut self, now: Instant, id: RequestId) {
        self.advance(now);
        if let Some(request) = self.requests.close(id) {
            self.on_request_failed(request);
        }
        self.run_effects();
    }

    /// Handles the deadline that [`poll_timeout`](Self::poll_timeout) returned. A call before the
    /// deadline does no harm.
    #[inline(never)]
    pub fn handle_timeout(&mut self, now: Instant) {
        self.advance(now);
        if self.stopped {
            return;
        }
        self.expire_members();
        self.state.is_blocked |= self.is_blocked();
        for machine in &mut machines!(self, mut)[..7] {
            machine.on_timeout(&mut self.state);
        }
        self.expire_keys();
        for machine in &mut machines!(self, mut)[7..11] {
            machine.on_timeout(&mut self.state);
        }
        self.converge();
        self.survey_zones();
        for machine in &mut machines!(self, mut)[11..] {
            machine.on_timeout(&mut self.state);
        }
        self.rotate_keys();
        self.run_effects();
    }

    /// Handles all messages of a datagram or request.
    fn receive(&mut self, opened: &Opened<'_>, source: &mut Source<'_, A>, reply: &mut Reply) {
        if let Some(id) = source.member.filter(|_| source.is_verified) {
            self.detector.on_heard(&mut self.state.cx(), id);
        }
        let sender = opened.content.sender;
        for (kind, body, message) in messages(opened.content.messages, opened.known) {
            if ![RECORD, WIDE_RECORD].contains(&kind) {
                self.tell_sender(source, reply);
            }
            self.dispatch(kind, body, message, source, reply, sender);
        }
        self.tell_sender(source, reply);
        self.finish_reply(source, reply);
    }

    fn dispatch(
        &mut self,
        kind: u8,
        body: &[u8],
        message: Message<'_, A>,
        source: &mut Source<'_, A>,
        reply: &mut Reply,
        sender: ShortId,
    ) {
        self.state.stats.received.count(kind, 1);
        if self.stopped {
            return;
        }
        if !source.is_ours && message.is_for_one_life() {
            self.state.stats.seal.misdirected += 1;
            return;
        }
        if message.is_question() && !reply.take_question() {
            self.state.stats.traffic.replies_limited += 1;
            return;
        }
        if self.state.table.proofs.is_none() {
            self.route(message, source, reply, sender);
        } else if let Some(message) = self.proven(message, body, source, reply) {
            self.route(message, source, reply, sender);
        }
    }

    /// Passes a message to its handler. Inlined, each datagram would pay for the setup of all handlers.
    #[inline(never)]
    fn route(
        &mut self,
        message: Message<'_, A>,
        source: &mut Source<'_, A>,
        reply: &mut Reply,
        sender: ShortId,
    ) {
        match message {
            Message::Detector(message) => self.on_detector_message(message, source, reply),
            Message::Member(message) => self.on_member_message(message, source, reply, sender),
            Message::Rumor(RumorMessage::Adverts(set, items)) => {
                self.on_adverts(set, items, source, reply);
            }
            Message::Repair(set, message) => self.on_repair_message(set, message, source, reply),
            Message::Store(message) => self.on_store_message(message, source, reply),
            Message::Join(message) => self.on_join_message(message, source, reply, sender),
            Message::Direct(DirectMessage::Payload(payload)) => {
                self.on_payload(payload, source, reply, sender);
            }
            Message::Claim(message) => {
                let situation = self.situation();
                reply.own_record |= self.claim.on_message(&mut self.state, message, situation);
            }
            Message::Broadcast(message) => self.on_broadcast_message(message, source, reply),
            Message::Query(message) => self.on_query_message(message, source),
            Message::Seal(message) => self.on_seal_message(message, source),
            Message::Padding | Message::Unknown => {}
        }
    }

    /// Tells a sender that showed up with less than this node knows of it. The record comes before
    /// all other answers, since little may fit.
    fn tell_sender(&mut self, source: &Source<'_, A>, reply: &mut Reply) {
        let Some((id, incarnation, phase)) = reply.shown.take() else { return };
        let Some(slot) = self.state.table.get(&id) else { return };
        let known = (slot.member.incarnation(), slot.member.claim.phase);
        let is_gone = match slot.member.status() {
            Status::Dead => true,
            Status::Left => phase != Phase::Left,
            _ => false,
        };
        if slot.member.status() == Status::Dead && known == (incarnation, phase) {
            self.respond(source, reply, Draft::Claim(ClaimDraft::Death { of: id }));
        } else if is_gone || known > (incarnation, phase) {
            self.respond(source, reply, Draft::Claim(ClaimDraft::Record { of: id }));
        }
    }

    /// Answers the differences found in a datagram or frame.
    fn finish_reply(&mut self, source: &Source<'_, A>, reply: &mut Reply) {
        if !reply.receipts.is_empty() {
            let receipts = core::mem::take(&mut reply.receipts);
            let received = BroadcastDraft::Received(receipts);
            self.respond(source, reply, Draft::Broadcast(received));
        }
        for set in Set::ALL {
            if !reply.differences[set].is_empty() {
                let difference = core::mem::take(&mut reply.differences[set]);
                self.answer_difference(set, difference, source, reply);
            }
        }
        if !reply.owners.is_empty() {
            let items = SmallVec::from_slice(&core::mem::take(&mut reply.owners));
            let want = RumorDraft::Want { set: Set::Members, items, padded: false };
            self.respond(source, reply, Draft::Rumor(want));
        }
        if reply.own_record {
            // After all else, since an ack to an unverified address comes first. Other members
            // hear by rumour. To tell all accusers at once changed nothing, even at 50 % loss.
            self.respond(source, reply, Draft::record(self.own_id));
        }
    }

    /// Sends a message back on the way by which the question came.
    pub(crate) fn respond(&mut self, source: &Source<'_, A>, reply: &mut Reply, draft: Draft) {
        match source.via {
            Via::Datagram => {
                let seal = if self.seal_mode() == SealMode::Plain { 0 } else { SEAL - CHECK };
                let is_signed = self.state.table.proofs.is_some();
                let reserve = draft.reserve(is_signed).map(|reserve| reserve + seal);
                let max_len = reply.take_bytes(reserve);
                let answered = Some((max_len, source.form));
                self.enqueue_answer(source.address.clone(), source.member, draft, answered);
            }
            Via::Request => reply.push(draft),
            // A reply can only be followed by another request.
            Via::Reply => {
                if let (Draft::Rumor(RumorDraft::Records(set, items)), Some(to)) =
                    (draft, source.member)
                {
                    self.request(to, RequestKind::Records(set, items));
                }
            }
        }
    }
}
