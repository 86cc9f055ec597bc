//! Handlers for pings, acks and indirect probes.

use core::time::Duration;

use super::message::{Ack, DetectorMessage, Ping, PingRequest};
use super::relay::relay_nonce;
use super::rings::round_duration;
use crate::member::Slot;
use crate::membership::Membership;
use crate::membership::claim::LocalCondition;
use crate::membership::protocol::{Notice, Protocols};
use crate::transport::draft::{ClaimDraft, DetectorDraft, Draft};
use crate::transport::source::{Reply, Source, Via};
use crate::{Address, NodeId};

impl<A: Address> Membership<A> {
    pub(crate) fn on_detector_message(
        &mut self,
        protocols: &mut Protocols<'_, A>,
        message: DetectorMessage,
        source: &mut Source<'_, A>,
        reply: &mut Reply,
    ) {
        match message {
            DetectorMessage::Ping(ping) => self.on_ping(protocols, ping, source, reply),
            DetectorMessage::Ack(ack) => self.on_ack(protocols, ack, source, reply),
            DetectorMessage::PingRequest(request) => self.on_ping_request(request, source),
            DetectorMessage::IndirectAck(ack) => {
                let Some(relay) = source.member else { return };
                let cx = &mut self.state.cx();
                let nonce = relay_nonce(cx.table, &relay, ack.nonce);
                if let Some(id) = self.detector.on_indirect_ack(cx, relay, nonce) {
                    self.detector.on_answer(cx, id);
                }
            }
            DetectorMessage::Nack(nack) => {
                let Some(relay) = source.member else { return };
                self.detector.on_nack(&self.state.table, relay, nack.nonce);
            }
        }
    }

    fn on_ping(
        &mut self,
        protocols: &mut Protocols<'_, A>,
        ping: Ping,
        source: &Source<'_, A>,
        reply: &mut Reply,
    ) {
        if self.claim.on_ping(&mut self.state, ping.nonce) {
            return;
        }
        if !self.state.table.is_for_this_node(ping.target_tag) {
            // The ping is for a previous process at this address, so introduce this node.
            self.state.stats.detector.pings_misdirected += 1;
            if let Some(of) = source.member
                && !self.state.table.is_live_at(&of, source.address)
            {
                self.cx().respond(source, reply, Draft::Claim(ClaimDraft::Standing { of }));
            }
            reply.own_record = true;
            return;
        }
        if self.is_duplicate(source) {
            if let Some(draft) = self.claim.on_duplicate_ping(&self.state, ping.nonce) {
                self.cx().respond(source, reply, Draft::Claim(draft));
            }
            return;
        }
        if ping.ring != Ping::BACK {
            self.claim.on_reached(self.state.now);
        }
        let members_differ = ping.digest != self.state.table.records.digest();
        let keys_differ = self
            .shared_replica(protocols, source.member)
            .is_some_and(|(keys, _)| ping.keys != keys.digest());
        let is_known = source.member.is_some();
        let appointment = if is_known { self.appointment_millis(ping.ring) } else { None };
        let table = &self.state.table;
        let sender = source.member.and_then(|id| table.get(&id));
        let is_live = sender.is_some_and(|slot| slot.status().is_live());
        let at_claimed_address = sender.filter(|slot| slot.member.claim.address == *source.address);
        let is_verified = at_claimed_address.is_some_and(Slot::is_verified);
        let mut ping_back = None;
        if let Some(Slot { member, .. }) = at_claimed_address
            && !is_verified
            && (members_differ || keys_differ)
        {
            // Anti-entropy will exceed the amplification limit, so verify the sender now.
            let target_tag = table.generation_tag(member);
            ping_back = Some((table.cookie(&member.id, 0), target_tag));
        }
        // A sender that is listed as departed or at another address must learn so, to refute it.
        let is_listed_correctly = is_live && at_claimed_address.is_some();
        let ack = DetectorDraft::Ack {
            nonce: ping.nonce,
            acquainted: is_known,
            standing_of: if is_listed_correctly { None } else { source.member },
            with_record: is_known && !is_live,
            ping_back,
            // The roots of both sets would exceed the amplification limit.
            differs: [members_differ && is_known, keys_differ && is_verified],
            appointment,
        };
        if let Some(id) = source.member
            && is_live
            && is_verified
            && source.via == Via::Datagram
        {
            self.on_digests(protocols, id, ping.digest, ping.keys);
        }
        self.cx().respond(source, reply, Draft::Detector(ack));
    }

    /// Returns whether the source uses this node's short id from another address, and no member shares that short id.
    fn is_duplicate(&self, source: &Source<'_, A>) -> bool {
        let table = &self.state.table;
        source.sender == table.local().short
            && *source.address != table.local_claim().address
            && table.by_short(source.sender).is_some()
    }

    pub(crate) fn condition(&self) -> LocalCondition {
        LocalCondition {
            is_degraded: self.detector.is_degraded(&self.state),
            is_cut_off: self.detector.is_cut_off(&self.state),
        }
    }

    /// Returns the milliseconds until the monitor in `ring` should ping again.
    ///
    /// If the wait overflows the ack's field, a punctual monitor gets no appointment, and so pings one round later. Any
    /// other monitor gets the maximum, until it is on time.
    fn appointment_millis(&mut self, ring: u8) -> Option<u16> {
        let wait = self.detector.appointment(&self.state.cx(), ring)?;
        let tolerance = self.state.config.detector.probe_interval / 8;
        let is_on_time = wait + tolerance >= round_duration(&self.state.config);
        match u16::try_from(wait.as_millis()) {
            Ok(wait) => Some(wait.max(1)),
            Err(_) => (!is_on_time).then_some(u16::MAX),
        }
    }

    fn on_ack(
        &mut self,
        protocols: &mut Protocols<'_, A>,
        ack: Ack,
        source: &mut Source<'_, A>,
        reply: &mut Reply,
    ) {
        let via_stream = source.via == Via::Reply;
        let appointment = (ack.appointment != Ack::NO_APPOINTMENT)
            .then(|| Duration::from_millis(u64::from(ack.appointment)));
        let cx = &mut self.state.cx();
        let probed = self.detector.on_ack(cx, ack.nonce, via_stream, appointment);
        if let Some(id) = probed {
            self.detector.ping_other_groups(cx, &id);
            protocols.notify(self, Notice::Probed { id });
        }
        let probed = probed.or_else(|| {
            protocols.iter_mut().find_map(|protocol| protocol.on_ack(self, source.member, &ack))
        });
        let table = &self.state.table;
        let pinged = || source.member.filter(|id| ack.nonce == table.cookie(id, 0));
        let Some(id) = probed.or_else(pinged) else {
            if ack.nonce == table.source_cookie(source.address) {
                self.state.transport.outbox.unverified.validate(table.address_hash(source.address));
            } else if !self.claim.on_duplicate_ack(&mut self.state, ack.nonce)
                && let Some(from) = source.member
            {
                self.claim.on_leave_ack(&mut self.state, from, ack.nonce);
            }
            return;
        };
        self.claim.on_ack(&self.state);
        let cx = &mut self.state.cx();
        self.detector.on_heard(cx, id);
        self.detector.on_reached(cx);
        self.detector.on_answer(cx, id);
        let was_verified = self.state.table.is_verified(&id);
        let now = self.state.now;
        let table = &mut self.state.table;
        // A probe's nonce may have gone to the previous address. A cookie depends on the address.
        let is_stale =
            table.get(&id).is_some_and(Slot::has_moved) && ack.nonce != table.cookie(&id, 0);
        let is_from_claimed_address =
            !via_stream && !is_stale && table.verify(now, &id, source.address);
        // A node behind NAT acks from another address.
        let is_reached =
            is_from_claimed_address || (!via_stream && table.verify_by_cookie(now, &id, ack.nonce));
        if is_reached {
            if !was_verified {
                self.detector.on_verified(&mut self.state.cx(), &id);
                if let Some(hash) = self.state.table.claimed_hash(&id) {
                    self.state.transport.outbox.unverified.on_verified(hash);
                }
            }
            source.has_answered = source.member == Some(id);
            if source.has_answered && !is_from_claimed_address {
                self.validate_nat_mapping(&id, source.address);
            }
            protocols.notify(self, Notice::Reached { id });
        } else if !was_verified {
            // The ack came over a stream, through NAT or after a move. A cookie ping can verify the address.
            self.cx().reset_backoff(&id);
            self.cx().ping_once(id, None);
        }
        if is_from_claimed_address {
            // Lift the amplification limit.
            reply.bytes = None;
        }
        self.on_digests(protocols, id, ack.digest, ack.keys);
        if !ack.acquainted {
            let cx = &mut self.cx();
            cx.respond(source, reply, Draft::record(cx.table.local().short));
        }
    }

    /// Passes a peer's member list digest and key digest to anti-entropy.
    fn on_digests(
        &mut self,
        protocols: &mut Protocols<'_, A>,
        from: NodeId,
        members: u32,
        keys: u32,
    ) {
        let cx = &mut self.state.cx();
        self.replication.on_digest(cx, cx.table, from, members);
        self.startup.on_digest(cx, from, members);
        protocols.notify(self, Notice::Digest { from, digest: keys });
    }

    /// Records that a verified member sends from `source` instead of its claimed address.
    fn validate_nat_mapping(&mut self, id: &NodeId, source: &A) {
        let table = &mut self.state.table;
        let hash = table.address_hash(source);
        if let Some(proofs) = &mut table.proofs {
            proofs.note_address(id, hash);
        }
        if let Some(slot) = table.get(id) {
            self.state.transport.outbox.unverified.validate(table.mapping_hash(slot, source));
        }
    }

    fn on_ping_request(&mut self, request: PingRequest, source: &Source<'_, A>) {
        let table = &self.state.table;
        if let Some(id) = source.member
            && table.get(&id).is_some_and(|slot| slot.member.claim.address == *source.address)
            && table.visible(&request.target).is_some()
        {
            let cx = &mut self.state.cx();
            self.detector.on_ping_request(cx, id, request.target, request.nonce);
        }
    }
}
