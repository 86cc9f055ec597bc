//! Completion of requests: replies, retries and failures.

use super::Membership;
use super::context::State;
use super::protocol::{Notice, Protocols};
use super::repair::message::SyncEnd;
use super::replication::exchange_by_datagram;
use crate::replica::Set;
use crate::transport::requests::reliable::ReliableSend;
use crate::transport::requests::{Delivered, InFlight, RequestKind};
use crate::{Address, ConnectionOutcome, Event, MessageEvent, RequestId};

impl<A: Address> Membership<A> {
    pub(crate) fn on_connection(&mut self, id: RequestId, outcome: ConnectionOutcome) {
        let Some(request) = self.state.transport.requests.ping_mut(id) else { return };
        request.is_accepted = outcome == ConnectionOutcome::Accepted;
        let request = request.clone();
        self.detector.on_connection(&mut self.state.cx(), &request, outcome);
    }

    /// Completes a request after its reply was handled. `is_acked` applies to payloads, and `end` to anti-entropy
    /// pages.
    pub(crate) fn on_replied(
        &mut self,
        protocols: &mut Protocols<'_, A>,
        request: InFlight,
        is_acked: bool,
        end: Option<SyncEnd>,
        delivered: Delivered,
    ) {
        // An earlier attempt may still arrive, so this refusal does not make a new send safe.
        if let RequestKind::Payload(send) = &request.kind
            && send.attempts.may_have_arrived
            && !is_acked
        {
            return self.retry_request(protocols, request, ConnectionOutcome::Closed);
        }
        self.adjust_window(&request);
        let cx = &mut self.state.cx();
        match request.kind {
            RequestKind::Payload(ReliableSend { id, .. }) if is_acked => {
                cx.emit(Event::Message(MessageEvent::Delivered { id }));
            }
            RequestKind::Payload(ReliableSend { id, .. }) => {
                cx.emit(Event::Message(MessageEvent::Refused { id }));
                cx.emit(Event::Message(MessageEvent::Failed { id }));
            }
            RequestKind::Ping { .. } => self.detector.on_request_ended(cx, &request),
            RequestKind::Records(set, rest) if !rest.is_empty() => {
                cx.request(request.to, RequestKind::Records(set, rest));
            }
            RequestKind::Sync { set: Set::Members, .. } => {
                let next_page = self.replication.on_page_reply(cx, cx.table, &request, end);
                if end.is_some()
                    && let Some((first, retries_left)) = next_page
                {
                    cx.request(request.to, RequestKind::sync(Set::Members, first, retries_left));
                }
            }
            _ => protocols
                .notify(self, Notice::Replied { request: &request, is_acked, end, delivered }),
        }
    }

    /// Retries a closed request if that is safe, and otherwise fails it.
    pub(crate) fn retry_request(
        &mut self,
        protocols: &mut Protocols<'_, A>,
        request: InFlight,
        outcome: ConnectionOutcome,
    ) {
        let to = request.to;
        match self.state.transport.requests.retry(self.state.now, request, outcome) {
            Some(request) => self.on_request_failed(protocols, &request),
            None => (self.review_sends)(&mut self.state, to),
        }
    }

    fn adjust_window(&mut self, request: &InFlight) {
        let State { now, paths, transport, .. } = &mut self.state;
        let Some(operation) = &request.operation else { return };
        // A member that this node does not monitor may be much farther than the mean.
        let guess = paths.rtt().smoothed().unwrap_or_default().max(operation.timeout() / 4);
        let rtt = self.detector.rtt(&request.to).unwrap_or(guess);
        // A caller that waits for less than an RTT does not expect an ack.
        let expects_ack = rtt < operation.timeout();
        // A lone response may be late because it has waited for a window of one, which it must not keep from expiring.
        let is_lone_response =
            matches!(request.kind, RequestKind::Answer(_)) && operation.concurrent == 1;
        if *now < operation.awaited.end || (expects_ack && !is_lone_response) {
            transport.requests.slots.adjust_window(*now, operation, rtt);
        }
    }

    /// Precedes a reliable send. A program that makes none does not link the code that reviews them.
    pub(super) fn enable_send_reviews(&mut self) {
        self.review_sends = |State { now, table, config, transport, .. }, to| {
            transport.requests.review_sends(*now, table, to, config.requests.timeout);
        };
    }

    pub(crate) fn on_request_failed(
        &mut self,
        protocols: &mut Protocols<'_, A>,
        request: &InFlight,
    ) {
        self.state.stats.traffic.requests_failed += 1;
        self.adjust_window(request);
        match request.kind {
            RequestKind::Payload(ReliableSend { id, .. }) => {
                self.emit(Event::Message(MessageEvent::Failed { id }));
            }
            RequestKind::Ping { .. } => {
                self.detector.on_request_ended(&mut self.state.cx(), request);
            }
            RequestKind::Sync { set: Set::Members, first, .. } => {
                exchange_by_datagram(&mut self.cx(), Set::Members, request.to, first);
            }
            _ => protocols.notify(self, Notice::RequestFailed { request }),
        }
    }
}
