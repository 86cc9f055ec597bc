//! Counts the accepted messages that no peer has acknowledged, when the publisher gives them up.

use super::Publisher;
use crate::congestion::PacketId;
use crate::journal::kept::{ForwardState, KeptMessage};
use crate::journal::origin::Origin;
use crate::journal::topic::Topic;
use crate::journal::window::Window;

impl Publisher {
    /// Records a node's ack, even if its packet is no longer in flight.
    pub(crate) fn on_ack(&self, window: &mut Window, id: PacketId) {
        let own = window.own;
        let last = self.numbering.last;
        let distance = (last as u32).wrapping_sub(id.sequence);
        if id.origin == own.short
            && let Some(kept) = window.message_mut(&own, last.saturating_sub(distance.into()))
        {
            kept.forward_state = ForwardState::Forwarded;
        }
    }

    /// Records that all members have the messages up to a sequence number, even if acks were lost.
    pub(crate) fn on_delivered(&mut self, sequence: u64) {
        self.delivered = sequence;
    }

    /// Returns 1 if a piece that is being dropped is the first unacknowledged one of its message.
    pub(crate) fn count_unsent(&mut self, kept: &KeptMessage) -> u64 {
        let is_unsent = kept.forward_state == ForwardState::NotForwarded
            && kept.sequence > self.delivered
            && kept.base() != self.unsent_payload
            && kept.topic != Topic::QUERIES;
        if is_unsent && kept.fragment.is_some() {
            self.unsent_payload = kept.base();
        }
        is_unsent.into()
    }

    /// Returns the number of unsent messages in the retransmit buffer of this member's origin, except for a payload that
    /// is still in the send buffer.
    pub(crate) fn count_unacked(&mut self, own: Option<&Origin>) -> u64 {
        let buffered = self.large().map(|large| large.base);
        let retained = own.into_iter().flat_map(|own| own.kept.tail(0));
        retained.filter(|it| Some(it.base()) != buffered).map(|it| self.count_unsent(it)).sum()
    }

    /// Returns the number of unsent messages in both buffers.
    pub(crate) fn count_abandoned(&mut self, own: Option<&Origin>) -> u64 {
        let unacked = self.count_unacked(own);
        let is_cut_off = self.large().is_some_and(|large| large.base != self.unsent_payload);
        let waiting = self.queue.iter().filter(|message| message.topic != Topic::QUERIES);
        unacked + u64::from(is_cut_off) + waiting.count() as u64
    }
}
