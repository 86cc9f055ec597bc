//! Messages of the failure detector that arrive: pings, acks, and those of relays.

use core::time::Duration;

use super::RINGS;
use super::message::{Ack, Message as DetectorMessage, Ping, PingRequest};
use super::relay::relayed;
use crate::membership::claim::Situation;
use crate::node::Node;
use crate::replica::PerSet;
use crate::transport::draft::{ClaimDraft, DetectorDraft, Draft};
use crate::transport::source::{Reply, Source, Via};
use crate::{Address, NodeId};

impl<A: Address> Node<A> {
    pub(crate) fn on_detector_message(
        &mut self,
        message: DetectorMessage,
        source: &mut Source<'_, A>,
        reply: &mut Reply,
    ) {
        match message {
            DetectorMessage::Ping(ping) => self.on_ping(ping, source, reply),
            DetectorMessage::Ack(ack) => self.on_ack(ack, source, reply),
            DetectorMessage::PingRequest(request) => self.on_ping_request(request, source),
            DetectorMessage::IndirectAck(ack) => {
                if let Some(relay) = source.member {
                    let nonce = relayed(&self.state.table, &relay, ack.nonce);
                    self.detector.on_indirect_ack(&mut self.state.cx(), relay, nonce);
                }
            }
            DetectorMessage::Nack(nack) => {
                if let Some(relay) = source.member {
                    self.detector.on_nack(&self.state.table, relay, nack.nonce);
                }
            }
        }
    }

    fn on_ping(&mut self, ping: Ping, source: &Source<'_, A>, reply: &mut Reply) {
        if self.claim.on_ping(&mut self.state, ping.nonce) {
            return;
        }
        if !self.state.table.is_for_this_node(ping.target_tag) {
            // The sender means an earlier node at this address: introduce the present one.
            self.state.stats.detector.pings_misdirected += 1;
            if let Some(of) = source.member.filter(|id| !self.is_as_claimed(id, source)) {
                self.respond(source, reply, Draft::Claim(ClaimDraft::Standing { of }));
            }
            reply.own_record = true;
            return;
        }
        if ping.ring != Ping::BACK {
            self.claim.on_reached(self.state.now);
        }
        let nonce = ping.nonce;
        let differs = ping.digest != self.state.table.records.digest();
        let keys_differ = ping.keys != self.state.store.records.digest();
        let mut ack = DetectorDraft::Ack {
            nonce,
            acquainted: false,
            about: None,
            whole: false,
            ping_back: None,
            differs: PerSet::default(),
            appointment: None,
        };
        if let Some(id) = source.member {
            let appointment = self.appoint(ping.ring);
            let slot = self.state.table.get(&id);
            let live = slot.is_some_and(|slot| slot.member.status().is_live());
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
                // A live sender that this node believes to be dead should hear of it, to refute.
                about: (!live || here.is_none()).then_some(id),
                whole: !live,
                ping_back,
                // An unverified sender gets too few bytes for both.
                differs: PerSet { members: differs, keys: keys_differ && verified },
                appointment,
            };
            if live && verified && source.via == Via::Datagram {
                self.on_contact(id, PerSet { members: ping.digest, keys: ping.keys });
            }
        }
        self.respond(source, reply, Draft::Detector(ack));
    }

    /// Returns how this node fares, by its own evidence.
    pub(crate) fn situation(&self) -> Situation {
        Situation {
            is_troubled: self.detector.is_troubled(&self.state),
            is_cut_off: self.detector.is_cut_off(&self.state),
        }
    }

    /// Returns whether a member is live here, at the address from which the message came.
    pub(crate) fn is_as_claimed(&self, id: &NodeId, source: &Source<'_, A>) -> bool {
        let slot = self.state.table.get(id);
        slot.is_some_and(|slot| {
            slot.member.status().is_live() && slot.member.claim.address == *source.address
        })
    }

    /// Returns the milliseconds until a watcher in this ring should come again. Where these are more than
    /// an ack can tell, a watcher that is on time comes a round later without being told, and another one
    /// comes soon, until it is on time.
    fn appoint(&mut self, ring: u8) -> Option<u16> {
        let wait = self.detector.appointment(&self.state.cx(), ring)?;
        let interval = self.state.config.detector.probe_interval;
        let is_on_time = wait + interval / 8 >= interval * u32::from(RINGS);
        match u16::try_from(wait.as_millis()) {
            Ok(wait) => Some(wait.max(1)),
            Err(_) => (!is_on_time).then_some(u16::MAX),
        }
    }

    fn on_ack(&mut self, ack: Ack, source: &mut Source<'_, A>, reply: &mut Reply) {
        let by_request = source.via == Via::Reply;
        let appointment = (ack.appointment != Ack::NO_APPOINTMENT)
            .then(|| Duration::from_millis(u64::from(ack.appointment)));
        let cx = &mut self.state.cx();
        let probed = self.detector.on_ack(cx, ack.nonce, by_request, appointment);
        if let Some(id) = probed {
            self.check_zone(id);
        }
        let probed = probed.or_else(|| self.survey.on_ack(&mut self.state.cx(), ack.nonce));
        let is_of_round = probed.is_none() && self.on_round_ack(source.member, ack.nonce, ack.keys);
        let table = &self.state.table;
        let pinged = || source.member.filter(|id| is_of_round || ack.nonce == table.cookie(id, 0));
        let Some(id) = probed.or_else(pinged) else {
            if ack.nonce == table.source_cookie(source.address) {
                self.unverified.validate(table.address_hash(source.address));
            } else if !self.claim.on_rival_ack(&mut self.state, ack.nonce)
                && let Some(from) = source.member
            {
                self.claim.on_farewell_ack(&mut self.state, from, ack.nonce);
            }
            return;
        };
        self.detector.on_heard(&mut self.state.cx(), id);
        self.detector.on_reached(&mut self.state.cx());
        let was_verified = self.state.table.is_verified(&id);
        let (now, table) = (self.state.now, &mut self.state.table);
        let is_here = !by_request && table.verify(now, &id, source.address);
        // A node behind an address translation answers from elsewhere.
        let is_reached = is_here || !by_request && table.verify_by_cookie(now, &id, ack.nonce);
        if is_reached {
            if !was_verified {
                self.detector.on_verified(&mut self.state.cx(), &id);
            }
            source.has_answered = source.member == Some(id);
            if source.has_answered && !is_here {
                let address = self.state.table.address_hash(source.address);
                let proofs = self.state.table.proofs.as_mut();
                proofs.into_iter().for_each(|proofs| proofs.note_address(&id, address));
                let table = &self.state.table;
                let mapping = table.get(&id).map(|slot| table.mapping_hash(slot, source.address));
                mapping.into_iter().for_each(|mapping| self.unverified.validate(mapping));
            }
            if self.broadcast.sender.awaits_ping_ack(id) {
                self.broadcast.on_ping_ack(&mut self.state.cx(), id);
            }
        } else if !by_request && !was_verified {
            self.greet_translated(id);
        }
        if is_here {
            reply.bytes = None;
        }
        self.on_contact(id, PerSet { members: ack.digest, keys: ack.keys });
        if !ack.acquainted {
            self.respond(source, reply, Draft::record(self.own_id));
        }
    }

    /// Pings a member that answered a probe from another address than it claims. The bound on unverified addresses would withhold
    /// that, since nothing ever comes from the address that it claims.
    fn greet_translated(&mut self, id: NodeId) {
        let table = &self.state.table;
        let Some(slot) = table.get(&id) else { return };
        self.unverified.on_heard(table.address_hash(&slot.member.claim.address));
        self.state.cx().greet(id, None);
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
