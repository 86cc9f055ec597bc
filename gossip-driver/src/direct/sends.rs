//! The reliable sends of this node. A payload that the receiver refuses is sent again, with exponential backoff.

use std::collections::BTreeMap;
use std::time::Duration;

use gossip_core::{CommandError, Delivery, Instant, MessageEvent, NodeId, SendId};

use super::SendError;
use super::backlog::{Backlog, Started, Ticket};
use super::outcome::Outcome;
use crate::Node;
use crate::wait::notifier::Notifiers;

/// Number of payloads in flight to one member, and their bytes from which on the next one waits.
const MAX_PER_MEMBER: usize = 8;
const MAX_BYTES_PER_MEMBER: usize = 4 << 20;

/// The first and the longest pause after a refusal.
const MIN_BACKOFF: Duration = Duration::from_millis(10);
const MAX_BACKOFF: Duration = Duration::from_millis(320);

pub(super) type SendOutcome = Outcome<Result<(), SendError>>;

#[derive(Debug, Default)]
pub(super) struct Sends {
    pub(super) waiting: Backlog<NodeId, (Vec<u8>, SendOutcome)>,
    in_flight: BTreeMap<SendId, InFlight>,
    /// The members that have refused their last payload.
    backoffs: BTreeMap<NodeId, Backoff>,
}

#[derive(Debug)]
struct InFlight {
    ticket: Ticket<NodeId>,
    deadline: Instant,
    payload: Vec<u8>,
    outcome: SendOutcome,
    is_refused: bool,
}

#[derive(Debug)]
struct Backoff {
    pause: Duration,
    /// The end of the pause, until it has come.
    until: Option<Instant>,
}

impl Sends {
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.in_flight.is_empty()
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        let pauses = self.backoffs.values().filter_map(|backoff| backoff.until);
        let in_flight = self.in_flight.values().map(|send| send.deadline);
        pauses.chain(in_flight).chain(self.waiting.deadline()).min()
    }

    /// Sends the next payload that need not wait any longer. Returns whether there was one.
    pub(super) fn start_next(
        &mut self,
        node: &mut Node,
        now: Instant,
        due: &mut Notifiers,
    ) -> bool {
        let Self { waiting, in_flight, backoffs } = self;
        // The protocol needs requests, too.
        if in_flight.len() >= node.config().requests.max_in_flight.div_ceil(2) {
            return false;
        }
        let next = waiting.start_next(|to, _, (payload, _)| {
            let lens =
                || in_flight.values().filter(|it| it.ticket.0 == to).map(|it| it.payload.len());
            let has_room = match backoffs.get(&to) {
                // One payload is enough to learn whether the member has room again.
                Some(backoff) => backoff.until.is_none() && lens().count() == 0,
                None => {
                    lens().count() < MAX_PER_MEMBER && lens().sum::<usize>() < MAX_BYTES_PER_MEMBER
                }
            };
            let sent = has_room.then(|| node.send(now, to, payload, Delivery::Request));
            sent.filter(|sent| *sent != Err(CommandError::Busy))
        });
        let Some(Started { ticket, deadline, operation: (payload, outcome), outcome: sent }) = next
        else {
            return false;
        };
        match sent {
            Ok(id) => {
                in_flight
                    .insert(id, InFlight { ticket, deadline, payload, outcome, is_refused: false });
            }
            Err(error) => outcome.set(Err(SendError::Command(error)), due),
        }
        true
    }

    /// Handles the outcome of a request. Returns whether it belongs to one of these payloads.
    pub(super) fn on_event(
        &mut self,
        now: Instant,
        event: &MessageEvent,
        due: &mut Notifiers,
    ) -> bool {
        match event {
            MessageEvent::Refused { id } => {
                self.in_flight.get_mut(id).map(|send| send.is_refused = true).is_some()
            }
            MessageEvent::Delivered { id } => {
                let Some(send) = self.in_flight.remove(id) else { return false };
                self.backoffs.remove(&send.ticket.0);
                send.outcome.set(Ok(()), due);
                true
            }
            MessageEvent::Failed { id } => {
                let Some(send) = self.in_flight.remove(id) else { return false };
                if send.is_refused {
                    self.back_off(now, send.ticket.0);
                    self.waiting.insert(send.ticket, send.deadline, (send.payload, send.outcome));
                } else {
                    send.outcome.set(Err(SendError::Unconfirmed), due);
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

    /// Ends the pauses and the sends whose deadline is `now` or earlier. Those that are waiting end with `error`.
    pub(super) fn expire(&mut self, now: Instant, error: SendError, due: &mut Notifiers) {
        while let Some((_, outcome)) = self.waiting.pop_expired(now) {
            outcome.set(Err(error), due);
        }
        self.in_flight.retain(|_, send| {
            if send.deadline <= now {
                send.outcome.share().set(Err(SendError::Unconfirmed), due);
            }
            now < send.deadline
        });
        self.backoffs.retain(|to, backoff| {
            backoff.until.take_if(|until| *until <= now);
            backoff.until.is_some()
                || self.waiting.has_waiting(*to)
                || self.in_flight.values().any(|send| send.ticket.0 == *to)
        });
    }
}
