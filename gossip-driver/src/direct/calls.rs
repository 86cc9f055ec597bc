//! The calls of this node: those that wait for a slot, and those that are open.

use std::collections::BTreeMap;
use std::mem::take;

use gossip_core::{CommandError, Instant, NodeId, QueryEvent, QueryId, Topic};

use super::CallError;
use super::backlog::{Backlog, Started, Ticket};
use super::outcome::Outcome;
use crate::Node;
use crate::wait::notifier::Notifiers;

pub(super) type Lane = (NodeId, Topic);
pub(super) type CallOutcome = Outcome<Result<Vec<u8>, CallError>>;

#[derive(Debug, Default)]
pub(super) struct Calls {
    pub(super) waiting: Backlog<Lane, (Vec<u8>, CallOutcome)>,
    open: BTreeMap<QueryId, Open>,
}

#[derive(Debug)]
struct Open {
    deadline: Instant,
    answer: Option<Vec<u8>>,
    outcome: CallOutcome,
}

impl Calls {
    /// Makes a call. Returns its ticket if it has to wait.
    pub(super) fn call(
        &mut self,
        (node, now): (&mut Node, Instant),
        (lane, deadline): (Lane, Instant),
        payload: &[u8],
        outcome: CallOutcome,
    ) -> Result<Option<Ticket<Lane>>, CallError> {
        // The node reports a payload that is too large before it reports `Busy`.
        let is_queued = self.waiting.has_waiting(lane) && payload.len() <= node.max_call();
        match if is_queued { None } else { start(node, now, lane, deadline, payload) } {
            Some(started) => {
                self.open.insert(started?, Open { deadline, answer: None, outcome });
                Ok(None)
            }
            None => Ok(Some(self.waiting.push(lane, deadline, (payload.to_vec(), outcome)))),
        }
    }

    /// Makes the next call that need not wait any longer. Returns whether there was one.
    pub(super) fn start_next(
        &mut self,
        node: &mut Node,
        now: Instant,
        due: &mut Notifiers,
    ) -> bool {
        let next = self
            .waiting
            .start_next(|lane, deadline, (payload, _)| start(node, now, lane, deadline, payload));
        let Some(Started { deadline, operation: (_, outcome), outcome: started, .. }) = next else {
            return false;
        };
        match started {
            Ok(id) => drop(self.open.insert(id, Open { deadline, answer: None, outcome })),
            Err(error) => outcome.set(Err(error), due),
        }
        true
    }

    /// Handles an event of queries. Returns it if it belongs to no call.
    pub(super) fn on_event(
        &mut self,
        (node, now): (&Node, Instant),
        event: QueryEvent,
        due: &mut Notifiers,
    ) -> Option<QueryEvent> {
        match event {
            QueryEvent::Answered { id, payload, .. } if self.open.contains_key(&id) => {
                self.open.get_mut(&id)?.answer = Some(payload);
            }
            QueryEvent::Finished { id, declined, .. } if self.open.contains_key(&id) => {
                let Open { deadline, answer, outcome } = self.open.remove(&id)?;
                let error = match () {
                    () if declined > 0 => CallError::Declined,
                    () if node.is_stopped() => CallError::Stopped,
                    () if deadline <= now => CallError::TimedOut,
                    () => CallError::Gone,
                };
                outcome.set(answer.ok_or(error), due);
            }
            event => return Some(event),
        }
        None
    }

    /// Ends the waiting calls whose deadline is `now` or earlier.
    pub(super) fn end_waiting(&mut self, now: Instant, error: CallError, due: &mut Notifiers) {
        while let Some((_, outcome)) = self.waiting.pop_expired(now) {
            outcome.set(Err(error), due);
        }
    }

    pub(super) fn end_open(&mut self, node: &mut Node, error: CallError, due: &mut Notifiers) {
        for (id, Open { answer, outcome, .. }) in take(&mut self.open) {
            node.cancel_query(id);
            outcome.set(answer.ok_or(error), due);
        }
    }
}

/// Passes a call to the node. Returns `None` if it has to wait.
fn start(
    node: &mut Node,
    now: Instant,
    (to, topic): Lane,
    deadline: Instant,
    payload: &[u8],
) -> Option<Result<QueryId, CallError>> {
    match node.call(now, to, topic, payload, deadline.saturating_duration_since(now)) {
        Ok(id) => Some(Ok(id)),
        Err(CommandError::Busy) => None,
        Err(CommandError::Stopped) => Some(Err(CallError::Stopped)),
        Err(error) => Some(Err(CallError::Command(error))),
    }
}
