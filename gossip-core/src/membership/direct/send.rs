//! Sending of direct messages.

use alloc::vec::Vec;
use core::time::Duration;

use crate::membership::Membership;
use crate::transport::draft::{DirectDraft, Draft};
use crate::transport::requests::RequestKind;
use crate::transport::requests::reliable::{Attempts, ReliableSend};
use crate::transport::slots::{Traffic, Usage};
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

impl<A: Address> Membership<A> {
    /// Sends a payload whose caller waits for `timeout`. A request lasts at least `min_timeout`.
    pub(crate) fn send(
        &mut self,
        to: NodeId,
        payload: &[u8],
        delivery: Delivery,
        timeout: Duration,
        min_timeout: Duration,
    ) -> Result<SendId, CommandError> {
        self.ensure_running()?;
        let limit = delivery.max_payload(&self.state.config)?;
        if payload.len() > limit {
            return Err(CommandError::TooLarge { limit });
        }
        if to == self.local_id() {
            return Err(CommandError::Ourselves);
        }
        let member = self.state.table.member(&to).ok_or(CommandError::UnknownMember)?;
        if !member.status().is_live() {
            return Err(CommandError::NotLive);
        }
        let address = member.address().clone();
        let target_tag = self.state.table.generation_tag(member);
        let id = self.state.transport.requests.next_send();
        let bytes = Vec::from(payload);
        let accepted = match delivery {
            Delivery::Datagram => {
                let number = (id.0 % u64::from(u16::MAX)) as u16 + 1;
                let draft = DirectDraft::Payload { target_tag, bytes, number, sequence: None };
                self.cx().enqueue(address, Some(to), Draft::Direct(draft))
            }
            Delivery::Request => {
                let timeout = timeout.min(self.state.config.requests.max_timeout());
                let end = self.state.now + timeout;
                let requests = &self.state.transport.requests;
                let sequence = requests.next_sequence(self.state.now, &self.state.table, to);
                let attempts = Attempts::default();
                let kind = RequestKind::Payload(ReliableSend {
                    id,
                    target_tag,
                    bytes,
                    sequence,
                    attempts,
                });
                let deadline = end.max(self.state.now + min_timeout);
                let usage = Usage::new(to, Traffic::Send, payload.len());
                self.enable_send_reviews();
                self.cx().request_with_data(usage, kind, deadline, end)
            }
        };
        if accepted { Ok(id) } else { Err(CommandError::Busy) }
    }
}
