//! Handling of received direct messages.

use super::message::Payload;
use crate::member::Slot;
use crate::membership::Membership;
use crate::transport::draft::{DirectDraft, Draft};
use crate::transport::source::{Reply, Source, Via};
use crate::{Address, Event, MessageEvent, NodeId};

impl<A: Address> Membership<A> {
    /// Delivers a payload to the application, and acks it if it came over a stream.
    ///
    /// Drops duplicates, payloads for another generation, payloads from the wrong source, and those over an unverified
    /// source's rate limit. Refuses a reliable payload if the application has no room.
    pub(crate) fn on_payload(
        &mut self,
        payload: Payload<'_>,
        source: &Source<'_, A>,
        reply: &mut Reply,
    ) {
        let Payload { from, target_tag, bytes, number } = payload;
        let has_no_room = self.refuses_payloads && source.via == Via::Request;
        if has_no_room || !self.state.table.is_for_this_node(target_tag) {
            self.state.stats.direct.payloads_refused += 1;
            return;
        }
        let Some(slot) = self.sender_of_payload(&from, source) else {
            self.state.stats.direct.payloads_misattributed += 1;
            return;
        };
        let generation_tag = self.state.table.target_tag(&from, slot.member.incarnation());
        let is_verified = slot.is_verified();
        if source.via == Via::Datagram && !is_verified {
            if !self.payload_limits.take(self.state.now, source.address) {
                self.state.stats.direct.payloads_limited += 1;
                return;
            }
            self.cx().ping_back(&from, source, reply);
        }
        if number != 0 && !self.recent_payloads.insert(self.state.now, generation_tag, number) {
            return;
        }
        let kept =
            self.emit(Event::Message(MessageEvent::Received { from, payload: bytes.into() }));
        if kept && source.via == Via::Request {
            let ack = DirectDraft::Ack { nonce: target_tag };
            self.cx().respond(source, reply, Draft::Direct(ack));
        }
    }

    /// Returns the member that a payload names, if the envelope names it as well. A datagram must also
    /// come from the address that the member claims.
    fn sender_of_payload(&self, from: &NodeId, source: &Source<'_, A>) -> Option<&Slot<A>> {
        let slot = self.state.table.visible(from).filter(|slot| slot.short == source.sender)?;
        let is_source_valid =
            source.via != Via::Datagram || slot.member.claim.address == *source.address;
        (is_source_valid && source.sender != self.state.table.local().short).then_some(slot)
    }
}
