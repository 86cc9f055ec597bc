//! The calls of this node: those that wait for a slot, and those that are open.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::mem::take;

use gossip_core::{Bottleneck, CommandError, Instant, NodeId, QueryEvent, QueryId, Topic};

use super::CallError;
use crate::Node;
use crate::wait::backlog::{Backlog, Blocked, Started, Ticket};
use crate::wait::notifier::Notifiers;
use crate::wait::outcome::Outcome;

pub(crate) type CallOutcome = Outcome<Result<Vec<u8>, CallError>>;

/// A member and a topic. `None` only stands for the end of a member's lanes, so it sorts last.
type Lane = (NodeId, Reverse<Option<Topic>>);

/// The place of a waiting call: whether it needs a stream, and its ticket.
pub(crate) type Place = (bool, Ticket<Lane>);

#[derive(Debug, Default)]
pub(crate) struct Calls {
    /// Those that fit into a datagram, and those that need a stream and so have more to wait for.
    waiting: [Backlog<Lane, Waiting>; 2],
    open: BTreeMap<QueryId, Open>,
}

#[derive(Debug)]
struct Waiting {
    topic: Topic,
    payload: Vec<u8>,
    outcome: CallOutcome,
}

#[derive(Debug)]
struct Open {
    deadline: Instant,
    answer: Option<Vec<u8>>,
    outcome: CallOutcome,
}

impl Calls {
    pub(crate) fn has_waiting(&self) -> bool {
        self.waiting.iter().any(|backlog| !backlog.is_empty())
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.waiting.iter().filter_map(Backlog::deadline).min()
    }

    /// Makes a call. Returns its place if it has to wait.
    pub(crate) fn call(
        &mut self,
        (node, now): (&mut Node, Instant),
        (to, topic, deadline): (NodeId, Topic, Instant),
        payload: &[u8],
        outcome: CallOutcome,
    ) -> Result<Option<Place>, CallError> {
        if payload.len() > node.max_call() {
            return Err(CallError::Command(CommandError::TooLarge { limit: node.max_call() }));
        }
        let (is_large, lane) = (payload.len() > node.max_question(), (to, Reverse(Some(topic))));
        let waiting = &mut self.waiting[usize::from(is_large)];
        if waiting.has_waiting(lane) || node.call_bottleneck(to, topic, payload.len()).is_some() {
            let call = Waiting { topic, payload: payload.to_vec(), outcome };
            return Ok(Some((is_large, waiting.push(lane, deadline, call))));
        }
        let id = start(node, now, (to, topic, deadline), payload)?;
        self.open.insert(id, Open { deadline, answer: None, outcome });
        Ok(None)
    }

    pub(crate) fn withdraw(&mut self, (is_large, ticket): Place) {
        self.waiting[usize::from(is_large)].remove(ticket);
    }

    /// Makes the next call of each size that need not wait any longer. Returns whether there was one.
    pub(crate) fn start_next(
        &mut self,
        node: &mut Node,
        now: Instant,
        due: &mut Notifiers,
    ) -> bool {
        let mut has_started = false;
        // Large ones first: small ones have fewer limits, and would take each slot that becomes free.
        for waiting in self.waiting.iter_mut().rev() {
            let next =
                waiting.start_next(|lane @ (to, _), deadline, Waiting { topic, payload, .. }| {
                    match node.call_bottleneck(to, *topic, payload.len()) {
                        None => Ok(start(node, now, (to, *topic, deadline), payload)),
                        Some(Bottleneck::Topic) => Err(Blocked::UpTo(lane)),
                        Some(Bottleneck::Member) => Err(Blocked::UpTo((to, Reverse(None)))),
                        Some(Bottleneck::Node) => Err(Blocked::All),
                    }
                });
            let Some(Started {
                deadline,
                operation: Waiting { outcome, .. },
                outcome: started,
                ..
            }) = next
            else {
                continue;
            };
            has_started = true;
            match started {
                Ok(id) => drop(self.open.insert(id, Open { deadline, answer: None, outcome })),
                Err(error) => outcome.set(Err(error), due),
            }
        }
        has_started
    }

    /// Handles an event of queries. Returns it if it belongs to no call.
    pub(crate) fn on_event(
        &mut self,
        (node, now): (&Node, Instant),
        event: QueryEvent,
        due: &mut Notifiers,
    ) -> Option<QueryEvent> {
        match event {
            QueryEvent::Answered { id, payload, .. } if self.open.contains_key(&id) => {
                self.open.get_mut(&id)?.answer = Some(payload);
            }
            QueryEvent::Refused { id, .. } => {
                self.open.remove(&id)?.outcome.set(Err(CallError::Leaving), due);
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
    pub(crate) fn end_waiting(&mut self, now: Instant, error: CallError, due: &mut Notifiers) {
        for waiting in &mut self.waiting {
            while let Some((_, call)) = waiting.pop_expired(now) {
                call.outcome.set(Err(error), due);
            }
        }
    }

    pub(crate) fn end_open(&mut self, node: &mut Node, error: CallError, due: &mut Notifiers) {
        for (id, Open { answer, outcome, .. }) in take(&mut self.open) {
            node.cancel_query(id);
            outcome.set(answer.ok_or(error), due);
        }
    }
}

fn start(
    node: &mut Node,
    now: Instant,
    (to, topic, deadline): (NodeId, Topic, Instant),
    payload: &[u8],
) -> Result<QueryId, CallError> {
    let called = node.call(now, to, topic, payload, deadline.saturating_duration_since(now));
    called.map_err(|error| match error {
        CommandError::Stopped => CallError::Stopped,
        error => CallError::Command(error),
    })
}
