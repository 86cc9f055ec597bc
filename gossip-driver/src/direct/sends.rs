//! This node's reliable sends. A refused payload is sent again with exponential backoff. The core retries the rest.

use std::collections::BTreeMap;
use std::mem::take;
use std::time::Duration;

use gossip_core::events::SendId;
use gossip_core::{CommandError, Instant, MessageEvent, NodeId, RequestInfo, Status};

use super::SendError;
use crate::Node;
use crate::clock::NEVER;
use crate::wait::{Backlog, Blocked, Notifiers, Outcome, Started, Ticket, Timeout};

/// A member and a size class.
type Lane = (NodeId, u8);

/// The first and the longest pause after a refusal.
const MIN_BACKOFF: Duration = Duration::from_millis(10);
const MAX_BACKOFF: Duration = Duration::from_millis(320);

pub(crate) type SendOutcome = Outcome<Result<(), SendError>>;

#[derive(Default)]
pub(crate) struct Sends {
    waiting: Backlog<Lane, (Vec<u8>, SendOutcome)>,
    in_flight: BTreeMap<SendId, InFlight>,
    /// The lanes whose member has refused their last payload.
    backoffs: BTreeMap<Lane, Backoff>,
    /// Until when the queues of dead members wait for a refutation, which can come later than the acks.
    grace_periods: BTreeMap<NodeId, Instant>,
}

struct InFlight {
    ticket: Ticket<Lane>,
    timeout: Timeout,
    /// When the request itself times out.
    expiry: Instant,
    payload: Vec<u8>,
    /// `None` once the caller has stopped waiting. The request continues until its own timeout.
    outcome: Option<SendOutcome>,
    is_refused: bool,
}

struct Backoff {
    pause: Duration,
    /// When the pause ends, or `None` once it has.
    until: Option<Instant>,
}

impl Sends {
    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.in_flight.is_empty()
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        let pauses = self.backoffs.values().filter_map(|backoff| backoff.until);
        let in_flight =
            self.in_flight.values().filter(|it| it.outcome.is_some()).map(|it| it.timeout.deadline);
        let grace_periods = self.grace_periods.values().copied();
        pauses.chain(in_flight).chain(grace_periods).chain(self.waiting.deadline()).min()
    }

    pub(crate) fn push(
        &mut self,
        to: NodeId,
        timeout: Timeout,
        payload: &[u8],
        outcome: SendOutcome,
    ) -> Ticket<Lane> {
        self.waiting.push(
            (to, RequestInfo::size_class(payload.len())),
            timeout,
            (payload.to_vec(), outcome),
        )
    }

    /// Drops a queued payload, or stops waiting for a payload in flight.
    pub(crate) fn withdraw(&mut self, ticket: Ticket<Lane>) {
        self.waiting.remove(ticket);
        for send in self.in_flight.values_mut().filter(|it| it.ticket == ticket) {
            send.outcome = None;
        }
    }

    /// Sends the next queued payload that has capacity. Returns whether there was one.
    pub(crate) fn start_next(
        &mut self,
        node: &mut Node,
        now: Instant,
        due: &mut Notifiers,
    ) -> bool {
        let Self { waiting, in_flight, backoffs, grace_periods } = self;
        let next = waiting.start_next(now, |lane @ (to, _), deadline, (payload, _)| {
            // After a refusal, one payload is enough to learn whether the member has capacity again.
            let is_refusing = backoffs.get(&lane).is_some_and(|backoff| {
                backoff.until.is_some() || in_flight.values().any(|send| send.ticket.0 == lane)
            });
            // A death may be refuted, so the queue waits unless the payloads in flight have failed.
            let is_dead = node.member(&to).is_some_and(|member| member.status() == Status::Dead);
            if !is_dead {
                grace_periods.remove(&to);
            } else if in_flight.values().any(|send| send.ticket.0.0 == to) {
                grace_periods.entry(to).or_insert(now + node.config().requests.timeout);
            }
            if is_refusing || grace_periods.contains_key(&to) {
                return Err(Blocked::UpTo(lane));
            }
            match node.send_reliable(now, to, payload, deadline.saturating_duration_since(now)) {
                Err(CommandError::Busy) => Err(Blocked::by_requests(node, to, lane)),
                sent => Ok(sent),
            }
        });
        let Some(Started { ticket, timeout, operation: (payload, outcome), outcome: sent }) = next
        else {
            return false;
        };
        match sent {
            Ok(id) => {
                let outcome = Some(outcome);
                let config = &node.config().requests;
                let expiry =
                    timeout.deadline.max(now + config.timeout).min(now + config.max_timeout());
                in_flight.insert(
                    id,
                    InFlight { ticket, timeout, expiry, payload, outcome, is_refused: false },
                );
            }
            Err(error) => outcome.set(Err(SendError::Command(error)), due),
        }
        true
    }

    /// Handles the outcome of a request. Returns whether it belongs to one of these payloads.
    pub(crate) fn on_event(
        &mut self,
        now: Instant,
        event: &MessageEvent,
        due: &mut Notifiers,
    ) -> bool {
        match event {
            MessageEvent::Refused { id } => {
                let Some(send) = self.in_flight.get_mut(id) else { return false };
                send.is_refused = true;
                true
            }
            MessageEvent::Delivered { id } => {
                let Some(send) = self.in_flight.remove(id) else { return false };
                self.backoffs.remove(&send.ticket.0);
                if let Some(outcome) = send.outcome {
                    outcome.set(Ok(()), due);
                }
                true
            }
            MessageEvent::Failed { id } => {
                let Some(send) = self.in_flight.remove(id) else { return false };
                match send.outcome {
                    Some(outcome) if send.is_refused => {
                        self.back_off(now, send.ticket.0);
                        self.waiting.insert(send.ticket, send.timeout, (send.payload, outcome));
                    }
                    Some(outcome) => outcome.set(Err(SendError::Unconfirmed), due),
                    None => {}
                }
                let (to, _) = send.ticket.0;
                // A send that has run out of time does not show that its member is gone.
                let is_gone = !send.is_refused && now < send.expiry;
                if is_gone && !self.in_flight.values().any(|it| it.ticket.0.0 == to) {
                    self.grace_periods.remove(&to);
                }
                true
            }
            _ => false,
        }
    }

    fn back_off(&mut self, now: Instant, lane: Lane) {
        let backoff =
            self.backoffs.entry(lane).or_insert(Backoff { pause: MIN_BACKOFF, until: None });
        if backoff.until.is_none() {
            backoff.until = Some(now + backoff.pause);
            backoff.pause = (2 * backoff.pause).min(MAX_BACKOFF);
        }
    }

    /// Ends the sends in flight, because their events are lost or will not come.
    pub(crate) fn end_in_flight(&mut self, due: &mut Notifiers) {
        let outcomes = take(&mut self.in_flight).into_values().filter_map(|send| send.outcome);
        outcomes.for_each(|outcome| outcome.set(Err(SendError::Unconfirmed), due));
    }

    /// Ends all sends, because the node has stopped.
    pub(crate) fn end(&mut self, due: &mut Notifiers) {
        self.end_in_flight(due);
        while let Some((_, (_, outcome))) = self.waiting.pop_expired(NEVER) {
            outcome.set(Err(SendError::Command(CommandError::Stopped)), due);
        }
    }

    /// Expires backoffs and sends.
    pub(crate) fn expire(&mut self, now: Instant, due: &mut Notifiers) {
        while let Some((lane, (_, outcome))) = self.waiting.pop_expired(now) {
            let is_refused = self.backoffs.contains_key(&lane);
            let error = if is_refused { SendError::Refused } else { SendError::TimedOut };
            outcome.set(Err(error), due);
        }
        for send in self.in_flight.values_mut().filter(|send| send.timeout.deadline <= now) {
            if let Some(outcome) = send.outcome.take() {
                self.waiting.on_timeout(now, send.ticket.0);
                outcome.set(Err(SendError::Unconfirmed), due);
            }
        }
        self.grace_periods.retain(|_, until| now < *until);
        self.backoffs.retain(|lane, backoff| {
            backoff.until.take_if(|until| *until <= now);
            backoff.until.is_some()
                || self.waiting.has_waiting(*lane)
                || self.in_flight.values().any(|send| send.ticket.0 == *lane)
        });
    }
}
