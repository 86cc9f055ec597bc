//! The callers that wait for the outcomes of calls and reliable sends.

use std::collections::BTreeMap;

use gossip_core::events::{QueryId, SendId};
use gossip_core::{CommandError, Instant, MessageEvent, QueryEvent};

use super::{CallError, SendError};
use crate::Node;
use crate::wait::{Notifiers, Outcome};

/// A caller, and what the events so far mean for it.
pub(crate) struct Caller<T, E> {
    outcome: Outcome<Result<T, E>>,
    deadline: Instant,
    result: Option<Result<T, E>>,
}

impl<T: Send + 'static, E: Send + 'static> Caller<T, E> {
    pub(crate) fn new(outcome: Outcome<Result<T, E>>, deadline: Instant) -> Self {
        Self { outcome, deadline, result: None }
    }

    /// Completes the wait, with `error` unless an earlier event has decided the result.
    fn end(self, error: E, due: &mut Notifiers) {
        self.outcome.set(self.result.unwrap_or(Err(error)), due);
    }
}

#[derive(Default)]
pub(crate) struct Callers {
    pub(crate) calls: BTreeMap<QueryId, Caller<Vec<u8>, CallError>>,
    pub(crate) sends: BTreeMap<SendId, Caller<(), SendError>>,
    /// The callers to wake.
    pub(crate) due: Notifiers,
}

impl Callers {
    /// Handles a query event. Returns it if it belongs to no call.
    pub(crate) fn on_query(
        &mut self,
        node: &Node,
        now: Instant,
        event: QueryEvent,
    ) -> Option<QueryEvent> {
        let (QueryEvent::Answered { id, .. }
        | QueryEvent::Refused { id, .. }
        | QueryEvent::Unsent { id }
        | QueryEvent::Finished { id, .. }) = event
        else {
            return Some(event);
        };
        let Some(caller) = self.calls.get_mut(&id) else { return Some(event) };
        let is_late = caller.deadline <= now;
        let error = |otherwise| match (node.is_stopped(), is_late) {
            (true, _) => CallError::Stopped,
            (false, true) => CallError::TimedOut,
            (false, false) => otherwise,
        };
        match event {
            QueryEvent::Answered { payload, .. } => caller.result = Some(Ok(payload)),
            QueryEvent::Refused { .. } => caller.result = Some(Err(CallError::Leaving)),
            QueryEvent::Finished { declined, .. } => {
                let error = if declined > 0 { CallError::Declined } else { error(CallError::Gone) };
                self.calls.remove(&id)?.end(error, &mut self.due);
            }
            _ => caller.result = Some(Err(error(CallError::Command(CommandError::NotLive)))),
        }
        None
    }

    /// Handles a message event. Returns whether it belongs to one of these sends.
    pub(crate) fn on_message(&mut self, node: &Node, now: Instant, event: &MessageEvent) -> bool {
        let (MessageEvent::Delivered { id }
        | MessageEvent::Refused { id }
        | MessageEvent::Unsent { id }
        | MessageEvent::Failed { id }) = event
        else {
            return false;
        };
        let Some(caller) = self.sends.get_mut(id) else { return false };
        let error = match event {
            MessageEvent::Refused { .. } => SendError::Refused,
            MessageEvent::Unsent { .. } if node.is_stopped() => {
                SendError::Command(CommandError::Stopped)
            }
            MessageEvent::Unsent { .. } if caller.deadline <= now => SendError::TimedOut,
            MessageEvent::Unsent { .. } => SendError::Command(CommandError::NotLive),
            _ => {
                if matches!(event, MessageEvent::Delivered { .. }) {
                    caller.result = Some(Ok(()));
                }
                if let Some(caller) = self.sends.remove(id) {
                    caller.end(SendError::Unconfirmed, &mut self.due);
                }
                return true;
            }
        };
        caller.result = Some(Err(error));
        true
    }

    /// Ends the waits whose events may be lost, or will not come because the node has stopped.
    pub(crate) fn end_lost(&mut self, node: &mut Node) {
        let error = if node.is_stopped() { CallError::Stopped } else { CallError::Lagged };
        for (id, caller) in
            Vec::from_iter(self.calls.extract_if(.., |id, _| !node.is_call_queued(*id)))
        {
            node.cancel_query(id);
            caller.end(error, &mut self.due);
        }
        for (_, caller) in self.sends.extract_if(.., |id, _| !node.is_send_pending(*id)) {
            caller.end(SendError::Unconfirmed, &mut self.due);
        }
    }
}
