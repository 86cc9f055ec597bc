//! This node's queued and open calls.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::mem::take;

use gossip_core::events::QueryId;
use gossip_core::{Bottleneck, CommandError, Instant, NodeId, QueryEvent, RequestInfo, Topic};

use super::CallError;
use crate::Node;
use crate::wait::{Backlog, Blocked, Notifiers, Outcome, Started, Ticket, Timeout};

pub(crate) type CallOutcome = Outcome<Result<Vec<u8>, CallError>>;

/// A member, a size class and a topic. `None` sorts last, and is used only to skip all topics.
type Lane = (NodeId, u8, Reverse<Option<Topic>>);

/// The position of a queued call.
pub(crate) struct Place {
    is_large: bool,
    ticket: Ticket<Lane>,
}

/// The arguments of a call.
#[derive(Clone, Copy)]
pub(crate) struct Call<'a> {
    pub(crate) to: NodeId,
    pub(crate) topic: Topic,
    pub(crate) deadline: Instant,
    pub(crate) payload: &'a [u8],
}

impl Call<'_> {
    fn start(self, node: &mut Node, now: Instant) -> Result<QueryId, CallError> {
        let timeout = self.deadline.saturating_duration_since(now);
        node.call(now, self.to, self.topic, self.payload, timeout).map_err(|error| match error {
            CommandError::Stopped => CallError::Stopped,
            error => CallError::Command(error),
        })
    }
}

#[derive(Default)]
pub(crate) struct Calls {
    /// Queued calls that fit in a datagram.
    small: Backlog<Lane, Waiting>,
    /// Queued calls that need a connection, and so are subject to more limits.
    large: Backlog<Lane, Waiting>,
    open: BTreeMap<QueryId, Open>,
}

struct Waiting {
    topic: Topic,
    payload: Vec<u8>,
    outcome: CallOutcome,
}

struct Open {
    lane: Lane,
    started_at: Instant,
    deadline: Instant,
    answer: Option<Vec<u8>>,
    outcome: CallOutcome,
}

impl Calls {
    pub(crate) fn has_waiting(&self) -> bool {
        !self.small.is_empty() || !self.large.is_empty()
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.small.deadline().into_iter().chain(self.large.deadline()).min()
    }

    /// Starts a call, or queues it and returns its position.
    pub(crate) fn call(
        &mut self,
        node: &mut Node,
        now: Instant,
        call: Call<'_>,
        outcome: CallOutcome,
    ) -> Result<Option<Place>, CallError> {
        let Call { to, topic, deadline, payload } = call;
        if payload.len() > node.max_call() {
            return Err(CallError::Command(CommandError::TooLarge { limit: node.max_call() }));
        }
        let is_large = payload.len() > node.max_question();
        let lane = (to, RequestInfo::size_class(payload.len()), Reverse(Some(topic)));
        let waiting = self.backlog(is_large);
        if waiting.has_waiting(lane) || node.call_bottleneck(to, topic, payload.len()).is_some() {
            let call = Waiting { topic, payload: payload.to_vec(), outcome };
            let ticket = waiting.push(lane, Timeout { start: now, deadline }, call);
            return Ok(Some(Place { is_large, ticket }));
        }
        let id = call.start(node, now)?;
        self.open.insert(id, Open { lane, started_at: now, deadline, answer: None, outcome });
        Ok(None)
    }

    pub(crate) fn withdraw(&mut self, place: Place) {
        self.backlog(place.is_large).remove(place.ticket);
    }

    fn backlog(&mut self, is_large: bool) -> &mut Backlog<Lane, Waiting> {
        if is_large { &mut self.large } else { &mut self.small }
    }

    /// Starts the next queued call of each size that has capacity. Returns whether there was one.
    pub(crate) fn start_next(
        &mut self,
        node: &mut Node,
        now: Instant,
        due: &mut Notifiers,
    ) -> bool {
        let mut has_started = false;
        // Large calls go first, because small calls have fewer limits and would take every free slot.
        for waiting in [&mut self.large, &mut self.small] {
            let next = waiting.start_next(now, |lane @ (to, class, _), deadline, call| {
                let Waiting { topic, payload, .. } = call;
                match node.call_bottleneck(to, *topic, payload.len()) {
                    None => Ok(Call { to, topic: *topic, deadline, payload }.start(node, now)),
                    Some(Bottleneck::Topic) => Err(Blocked::UpTo(lane)),
                    Some(Bottleneck::Member) => Err(Blocked::UpTo((to, class, Reverse(None)))),
                    Some(Bottleneck::Node) => Err(Blocked::All),
                }
            });
            let Some(Started { ticket: (lane, _), timeout, operation, outcome: started }) = next
            else {
                continue;
            };
            let outcome = operation.outcome;
            let deadline = timeout.deadline;
            has_started = true;
            match started {
                Ok(id) => {
                    self.open.insert(
                        id,
                        Open { lane, started_at: now, deadline, answer: None, outcome },
                    );
                }
                Err(error) => outcome.set(Err(error), due),
            }
        }
        has_started
    }

    /// Handles a query event. Returns it if it belongs to no call.
    pub(crate) fn on_event(
        &mut self,
        node: &Node,
        now: Instant,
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
                let Open { lane, started_at, deadline, answer, outcome } = self.open.remove(&id)?;
                let error = if declined > 0 {
                    CallError::Declined
                } else if node.is_stopped() {
                    CallError::Stopped
                } else if deadline <= now {
                    CallError::TimedOut
                } else {
                    CallError::Gone
                };
                let elapsed = now.saturating_duration_since(started_at);
                for waiting in [&mut self.small, &mut self.large] {
                    waiting.record_latency(lane, elapsed, answer.is_some());
                    if answer.is_none() && error == CallError::TimedOut {
                        waiting.on_timeout(now, lane);
                    }
                }
                outcome.set(answer.ok_or(error), due);
            }
            event => return Some(event),
        }
        None
    }

    /// Ends the waiting calls whose deadline is `now` or earlier.
    pub(crate) fn end_waiting(&mut self, now: Instant, error: CallError, due: &mut Notifiers) {
        for waiting in [&mut self.small, &mut self.large] {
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
