//! Handling of received direct messages.

use super::message::{Payload, Sender};
use crate::member::Slot;
use crate::membership::Membership;
use crate::transport::draft::{DirectDraft, Draft};
use crate::transport::source::{Reply, Source, Via};
use crate::wire::SendSequence;
use crate::{Address, Event, MessageEvent};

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
        let ack = Draft::Direct(DirectDraft::Ack { nonce: target_tag });
        let sequence = match from {
            Sender::Sequence(sequence) if source.via == Via::Request => Some(sequence),
            _ => None,
        };
        if let Some(SendSequence { slot, number }) = sequence
            && let Some(last) = self.delivered_payloads.last(slot).filter(|last| number <= *last)
        {
            self.state.stats.direct.payloads_repeated += 1;
            // The sender of an older payload has given up, unless it was restored from a VM snapshot.
            if number == last {
                self.cx().respond(source, reply, ack);
            }
            return;
        }
        let has_no_room = (self.refuses_payloads && source.via == Via::Request)
            || sequence
                .is_some_and(|it| !self.delivered_payloads.has_room(self.state.now, it.slot));
        if has_no_room || !self.state.table.is_for_this_node(target_tag) {
            self.state.stats.direct.payloads_refused += 1;
            return;
        }
        let Some(slot) = self.sender_of_payload(from, source) else {
            self.state.stats.direct.payloads_misattributed += 1;
            return;
        };
        let from = slot.member.id;
        let generation_tag = self.state.table.generation_tag(&slot.member);
        let is_verified = slot.is_verified();
        if source.via == Via::Datagram && !is_verified {
            let hash = self.state.table.address_hash(source.address);
            if !self.payload_limits.take(self.state.now, hash) {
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
            if let Some(sequence) = sequence {
                self.delivered_payloads.insert(self.state.now, sequence);
            }
            self.cx().respond(source, reply, ack);
        }
    }

    /// Returns the member that a payload names, if the envelope names it as well. A datagram must also
    /// come from the address that the member claims.
    fn sender_of_payload(&self, from: Sender, source: &Source<'_, A>) -> Option<&Slot<A>> {
        let table = &self.state.table;
        let is_named = |id| match from {
            Sender::Id(named) => named == id,
            Sender::Sequence(sequence) => sequence.slot >> 32 == table.cluster.hash_id(&id) >> 32,
        };
        let mut candidates = table.records.all_by_short(source.sender);
        let slot = candidates.find(|slot| !slot.expired && is_named(slot.member.id))?;
        let is_source_valid =
            source.via != Via::Datagram || slot.member.claim.address == *source.address;
        (is_source_valid && source.sender != table.local().short).then_some(slot)
    }
}
