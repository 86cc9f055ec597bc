//! Handlers for pings, acks and indirect probes.

use core::time::Duration;

use super::RINGS;
use super::message::{Ack, DetectorMessage, Ping, PingRequest};
use super::relay::relay_nonce;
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
                if let Some(relay) = source.member {
                    let nonce = relay_nonce(&self.state.table, &relay, ack.nonce);
                    if let Some(id) =
                        self.detector.on_indirect_ack(&mut self.state.cx(), relay, nonce)
                    {
                        self.detector.on_answer(&mut self.state.cx(), id);
                    }
                }
            }
            DetectorMessage::Nack(nack) => {
                if let Some(relay) = source.member {
                    self.detector.on_nack(&self.state.table, relay, nack.nonce);
                }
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
            // The sender means an earlier node at this address: introduce the current one.
            self.state.stats.detector.pings_misdirected += 1;
            if let Some(of) =
                source.member.filter(|id| !self.state.table.is_live_at(id, source.address))
            {
                self.cx().respond(source, reply, Draft::Claim(ClaimDraft::Standing { of }));
            }
            reply.own_record = true;
            return;
        }
        if ping.ring != Ping::BACK {
            self.claim.on_reached(self.state.now);
        }
        let nonce = ping.nonce;
        let differs = ping.digest != self.state.table.records.digest();
        let keys_differ = self
            .shared_replica(protocols, source.member)
            .is_some_and(|(keys, _)| ping.keys != keys.digest());
        let mut ack = DetectorDraft::Ack {
            nonce,
            acquainted: false,
            standing_of: None,
            with_record: false,
            ping_back: None,
            differs: [false; 2],
            appointment: None,
        };
        if let Some(id) = source.member {
            let appointment = self.appointment_millis(ping.ring);
            let slot = self.state.table.get(&id);
            let live = slot.is_some_and(|slot| slot.status().is_live());
            let here = slot.filter(|slot| slot.member.claim.address == *source.address);
            let verified = here.is_some_and(|slot| slot.is_verified());
            // A sender that differs will soon need more bytes than an unverified one may get.
            let unverified = here.filter(|slot| !slot.is_verified() && (differs || keys_differ));
            let ping_back = unverified.map(|slot| {
                let tag = self.state.table.target_tag(&id, slot.member.incarnation());
                (self.state.table.cookie(&id, 0), tag)
            });
            ack = DetectorDraft::Ack {
                nonce,
                acquainted: true,
                // A live sender that this node believes to be dead should learn of it, to refute.
                standing_of: (!live || here.is_none()).then_some(id),
                with_record: !live,
                ping_back,
                // An unverified sender gets too few bytes for both.
                differs: [differs, keys_differ && verified],
                appointment,
            };
            if live && verified && source.via == Via::Datagram {
                self.on_digests(protocols, id, [ping.digest, ping.keys]);
            }
        }
        self.cx().respond(source, reply, Draft::Detector(ack));
    }

    /// Returns this node's condition, by its own evidence.
    pub(crate) fn condition(&self) -> LocalCondition {
        LocalCondition {
            is_degraded: self.detector.is_degraded(&self.state),
            is_cut_off: self.detector.is_cut_off(&self.state),
        }
    }

    /// Returns the milliseconds until a monitor in this ring should ping again. If they do not fit into an ack, a
    /// monitor that is on time gets none and pings a round later; any other gets the maximum, until it is on time.
    fn appointment_millis(&mut self, ring: u8) -> Option<u16> {
        let wait = self.detector.appointment(&self.state.cx(), ring)?;
        let interval = self.state.config.detector.probe_interval;
        let is_on_time = wait + interval / 8 >= interval * u32::from(RINGS);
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
            self.detector.ping_other_groups(&mut self.state.cx(), &id);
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
        self.detector.on_heard(&mut self.state.cx(), id);
        self.detector.on_reached(&mut self.state.cx());
        self.detector.on_answer(&mut self.state.cx(), id);
        let was_verified = self.state.table.is_verified(&id);
        let now = self.state.now;
        let table = &mut self.state.table;
        // A probe's nonce may have gone to the previous address. A cookie depends on the address.
        let is_stale =
            table.get(&id).is_some_and(Slot::has_moved) && ack.nonce != table.cookie(&id, 0);
        let is_here = !via_stream && !is_stale && table.verify(now, &id, source.address);
        // A node behind a NAT answers from elsewhere.
        let is_reached = is_here || !via_stream && table.verify_by_cookie(now, &id, ack.nonce);
        if is_reached {
            if !was_verified {
                self.detector.on_verified(&mut self.state.cx(), &id);
                if let Some(hash) = self.state.table.claimed_hash(&id) {
                    self.state.transport.outbox.unverified.on_verified(hash);
                }
            }
            source.has_answered = source.member == Some(id);
            if source.has_answered && !is_here {
                let address = self.state.table.address_hash(source.address);
                let proofs = self.state.table.proofs.as_mut();
                proofs.into_iter().for_each(|proofs| proofs.note_address(&id, address));
                let table = &self.state.table;
                let mapping = table.get(&id).map(|slot| table.mapping_hash(slot, source.address));
                mapping
                    .into_iter()
                    .for_each(|mapping| self.state.transport.outbox.unverified.validate(mapping));
            }
            protocols.notify(self, Notice::Reached { id });
        } else if !was_verified {
            self.ping_unverified(id);
        }
        if is_here {
            reply.bytes = None;
        }
        self.on_digests(protocols, id, [ack.digest, ack.keys]);
        if !ack.acquainted {
            let cx = &mut self.cx();
            cx.respond(source, reply, Draft::record(cx.table.local().short));
        }
    }

    /// Records the digests of a member's two sets of records.
    fn on_digests(
        &mut self,
        protocols: &mut Protocols<'_, A>,
        from: NodeId,
        [members, digest]: [u32; 2],
    ) {
        let cx = &mut self.state.cx();
        self.replication.on_digest(cx, cx.table, from, members);
        protocols.notify(self, Notice::Digest { from, digest });
    }

    /// Pings a member whose answer to a probe did not verify it: it came over a stream or from behind a NAT, or the
    /// member has moved.
    fn ping_unverified(&mut self, id: NodeId) {
        self.cx().reset_backoff(&id);
        self.cx().ping_once(id, None);
    }

    fn on_ping_request(&mut self, request: PingRequest, source: &Source<'_, A>) {
        let table = &self.state.table;
        let origin = source.member.and_then(|id| table.get(&id));
        let here = origin.filter(|slot| slot.member.claim.address == *source.address);
        if let Some(slot) = here.filter(|_| table.visible(&request.target).is_some()) {
            let id = slot.member.id;
            let cx = &mut self.state.cx();
            self.detector.on_ping_request(cx, id, request.target, request.nonce);
        }
    }
}
