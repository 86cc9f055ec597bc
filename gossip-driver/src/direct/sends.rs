//! This node's reliable sends. A refused payload is retried with exponential backoff.

use std::collections::BTreeMap;
use std::mem::take;
use std::time::Duration;

use gossip_core::{CommandError, Instant, MessageEvent, NodeId, SendId};

use super::SendError;
use crate::Node;
use crate::clock::NEVER;
use crate::wait::backlog::{Backlog, Blocked, Started, Ticket};
use crate::wait::notifier::Notifiers;
use crate::wait::outcome::Outcome;

/// Bytes in flight to one member. One payload may be larger. More would share a slow link, and time out together.
const MAX_BYTES_PER_MEMBER: usize = 1 << 20;

/// The first and the longest pause after a refusal.
const MIN_BACKOFF: Duration = Duration::from_millis(10);
const MAX_BACKOFF: Duration = Duration::from_millis(320);

pub(crate) type SendOutcome = Outcome<Result<(), SendError>>;

#[derive(Debug, Default)]
pub(crate) struct Sends {
    waiting: Backlog<NodeId, (Vec<u8>, SendOutcome)>,
    in_flight: BTreeMap<SendId, InFlight>,
    /// The members that have refused their last payload.
    backoffs: BTreeMap<NodeId, Backoff>,
}

#[derive(Debug)]
struct InFlight {
    ticket: Ticket<NodeId>,
    deadline: Instant,
    payload: Vec<u8>,
    /// `None` once the caller has stopped waiting. The request continues until its own timeout.
    outcome: Option<SendOutcome>,
    is_refused: bool,
}

#[derive(Debug)]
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
            self.in_flight.values().filter(|it| it.outcome.is_some()).map(|it| it.deadline);
        pauses.chain(in_flight).chain(self.waiting.deadline()).min()
    }

    pub(crate) fn push(
        &mut self,
        to: NodeId,
        deadline: Instant,
        payload: &[u8],
        outcome: SendOutcome,
    ) -> Ticket<NodeId> {
        self.waiting.push(to, deadline, (payload.to_vec(), outcome))
    }

    /// Drops a queued payload, or prevents retries of a payload in flight.
    pub(crate) fn withdraw(&mut self, ticket: Ticket<NodeId>) {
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
        let Self { waiting, in_flight, backoffs } = self;
        let next = waiting.start_next(|to, deadline, (payload, _)| {
            let backoff = backoffs.get(&to);
            if backoff.is_some_and(|backoff| backoff.until.is_some()) {
                return Err(Blocked::UpTo(to));
            }
            Blocked::check_requests(node, to)?;
            let lens = in_flight.values().filter(|it| it.ticket.0 == to).map(|it| it.payload.len());
            // After a refusal, one payload is enough to learn whether the member has capacity again.
            let is_full = |bytes| backoff.is_some() || bytes + payload.len() > MAX_BYTES_PER_MEMBER;
            if lens.reduce(|sum, len| sum + len).is_some_and(is_full) {
                return Err(Blocked::UpTo(to));
            }
            // A short timeout ends only the caller's wait.
            let timeout =
                deadline.saturating_duration_since(now).max(node.config().requests.timeout);
            Ok(node.send_with_timeout(now, to, payload, timeout))
        });
        let Some(Started { ticket, deadline, operation: (payload, outcome), outcome: sent }) = next
        else {
            return false;
        };
        match sent {
            Ok(id) => {
                let outcome = Some(outcome);
                in_flight
                    .insert(id, InFlight { ticket, deadline, payload, outcome, is_refused: false });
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
                        self.waiting.insert(send.ticket, send.deadline, (send.payload, outcome));
                    }
                    Some(outcome) => outcome.set(Err(SendError::Unconfirmed), due),
                    None => {}
                }
                true
            }
            _ => false,
        }
    }

    fn back_off(&mut self, now: Instant, to: NodeId) {
        let backoff =
            self.backoffs.entry(to).or_insert(Backoff { pause: MIN_BACKOFF, until: None });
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
        while let Some((to, (_, outcome))) = self.waiting.pop_expired(now) {
            let is_refused = self.backoffs.contains_key(&to);
            let error = if is_refused { SendError::Refused } else { SendError::TimedOut };
            outcome.set(Err(error), due);
        }
        let late = self.in_flight.values_mut().filter(|send| send.deadline <= now);
        for outcome in late.filter_map(|send| send.outcome.take()) {
            outcome.set(Err(SendError::Unconfirmed), due);
        }
        self.backoffs.retain(|to, backoff| {
            backoff.until.take_if(|until| *until <= now);
            backoff.until.is_some()
                || self.waiting.has_waiting(*to)
                || self.in_flight.values().any(|send| send.ticket.0 == *to)
        });
    }
}
