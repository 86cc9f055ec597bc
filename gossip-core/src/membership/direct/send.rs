//! Sending of direct messages.

use crate::membership::Membership;
use crate::membership::context::Context;
use crate::transport::draft::{DirectDraft, Draft};
use crate::wire::max_body;
use crate::{Address, CommandError, Config, NodeId, SendId};

/// Size of a payload message's own fields: the sender's id, the target tag, and the length with any sequence number.
const PAYLOAD_OVERHEAD: usize = 16 + 4 + 5;

/// How a payload is delivered to a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Delivery {
    /// Best-effort delivery in a single datagram, which may be lost without notice. The receiver discards duplicates.
    Datagram,
    /// Reliable delivery over a stream. The outcome is reported as
    /// [`MessageEvent::Delivered`](crate::MessageEvent::Delivered) or
    /// [`MessageEvent::Failed`](crate::MessageEvent::Failed).
    Request,
}

impl Delivery {
    pub(crate) fn max_payload(self, config: &Config) -> Result<usize, CommandError> {
        let whole = match self {
            Self::Datagram => config.datagram_budget,
            Self::Request if config.requests.enabled => config.requests.max_frame,
            Self::Request => return Err(CommandError::RequestsDisabled),
        };
        Ok(max_body(whole) - PAYLOAD_OVERHEAD)
    }
}

impl<A: Address> Context<'_, A> {
    /// Checks the size and the receiver of a payload.
    pub(crate) fn check_payload(
        &self,
        to: NodeId,
        len: usize,
        delivery: Delivery,
    ) -> Result<(), CommandError> {
        let limit = delivery.max_payload(self.config)?;
        if len > limit {
            return Err(CommandError::TooLarge { limit });
        }
        if to == self.table.local_id() {
            return Err(CommandError::Ourselves);
        }
        self.check_live(to)
    }

    pub(crate) fn check_live(&self, id: NodeId) -> Result<(), CommandError> {
        let member = self.table.member(&id).ok_or(CommandError::UnknownMember)?;
        if member.status().is_live() { Ok(()) } else { Err(CommandError::NotLive) }
    }
}

impl<A: Address> Membership<A> {
    pub(crate) fn send_datagram(
        &mut self,
        to: NodeId,
        payload: &[u8],
    ) -> Result<SendId, CommandError> {
        self.ensure_running()?;
        let cx = &mut self.cx();
        cx.check_payload(to, payload.len(), Delivery::Datagram)?;
        let target_tag = cx.table.member(&to).map_or(0, |member| cx.table.generation_tag(member));
        let id = cx.transport.requests.next_send();
        let number = (id.0 % u64::from(u16::MAX)) as u16 + 1;
        let draft = DirectDraft::Payload { target_tag, bytes: payload.into(), number };
        if cx.enqueue_to(to, Draft::Direct(draft)) { Ok(id) } else { Err(CommandError::Busy) }
    }
}
