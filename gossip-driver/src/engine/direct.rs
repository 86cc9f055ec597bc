//! Starts calls, responses and reliable sends when the node has capacity, and reports their outcomes.

use std::mem::{replace, take};
use std::sync::Arc;
use std::time::Duration;

use gossip_core::{CommandError, Delivery, Instant, NodeId, Topic};

use super::{Engine, State};
use crate::clock::NEVER;
use crate::direct::calls::Call;
use crate::direct::queues::Direct;
use crate::direct::{CallError, SendError};
use crate::wait::{Outcome, Pending, Timeout};

/// The longest timeout that the core gives a call. The deadline here must agree, to tell a timeout from a lost member.
const MAX_TIMEOUT: Duration = Duration::from_millis(u32::MAX as u64);

impl State {
    /// Ends the open calls and the sends in flight, since the node has lost events.
    pub(crate) fn end_lagged_direct(&mut self) {
        self.direct.calls.end_open(&mut self.node, CallError::Lagged, &mut self.direct.due);
        self.direct.sends.end_in_flight(&mut self.direct.due);
        self.direct.may_have_room = true;
    }

    /// Ends all calls and sends, since the node has stopped.
    pub(crate) fn end_direct(&mut self) {
        let Direct { calls, sends, due, .. } = &mut self.direct;
        calls.end_waiting(NEVER, CallError::Stopped, due);
        calls.end_open(&mut self.node, CallError::Stopped, due);
        sends.end(due);
    }

    /// Starts the operations that were waiting for capacity. Returns whether the node may have output now.
    pub(crate) fn serve_direct(&mut self, now: Instant) -> bool {
        let mut has_output = false;
        if take(&mut self.direct.may_have_room) {
            while self.start_next(now) {
                has_output = true;
                // Many local calls in a row must not fill the queue of the node's events.
                self.drain_events(now);
            }
        }
        has_output | self.report_backlog(now)
    }

    /// Tells the node whether leaving has to wait for the driver. Returns whether that has changed.
    pub(crate) fn report_backlog(&mut self, now: Instant) -> bool {
        let Direct { calls, answers, sends, has_backlog, .. } = &mut self.direct;
        let has_data = calls.has_waiting() || !answers.is_empty() || !sends.is_empty();
        let is_waiting = has_data || self.leases.release_at().is_some();
        let has_changed = replace(has_backlog, is_waiting) != is_waiting;
        if has_changed {
            self.node.set_backlog(now, is_waiting);
            self.drain_events(now);
        }
        has_changed
    }

    fn start_next(&mut self, now: Instant) -> bool {
        let Direct { calls, answers, sends, due, .. } = &mut self.direct;
        let node = &mut self.node;
        let was_full = answers.is_full();
        let has_answered = answers.start_next(node, now);
        self.has_delivered |= was_full && has_answered;
        // Start one operation of each kind, so that no kind takes all request slots.
        has_answered | calls.start_next(node, now, due) | sends.start_next(node, now, due)
    }
}

impl Engine {
    pub(crate) fn call(
        self: &Arc<Self>,
        to: NodeId,
        topic: Topic,
        payload: &[u8],
        timeout: Duration,
    ) -> Pending<Result<Vec<u8>, CallError>> {
        let outcome = Outcome::new();
        let called = self.shared.command(|State { node, driver, direct, .. }, now| {
            driver.ensure_running().or(Err(CallError::Stopped))?;
            let deadline = now + timeout.min(MAX_TIMEOUT);
            direct.calls.call(node, now, Call { to, topic, deadline, payload }, outcome.clone())
        });
        let pending = match called {
            Ok(None) => outcome.pending(|| ()),
            Ok(Some(place)) => {
                outcome.pending(self.withdrawal(move |direct| direct.calls.withdraw(place)))
            }
            Err(error) => Pending::ready(Err(error)),
        };
        self.link.cooperative(pending)
    }

    pub(crate) fn send_reliable(
        self: &Arc<Self>,
        to: NodeId,
        payload: &[u8],
        timeout: Duration,
    ) -> Pending<Result<(), SendError>> {
        let outcome = Outcome::new();
        let queued = self.shared.command(|State { node, driver, direct, .. }, now| {
            driver.ensure_running()?;
            let limit = node.max_payload(Delivery::Request)?;
            if payload.len() > limit {
                return Err(CommandError::TooLarge { limit });
            }
            if node.member(&to).is_some_and(|member| !member.status().is_live()) {
                return Err(CommandError::NotLive);
            }
            direct.may_have_room = true;
            Ok(direct.sends.push(
                to,
                Timeout { start: now, deadline: now + timeout },
                payload,
                outcome.clone(),
            ))
        });
        let pending = match queued {
            Ok(ticket) => {
                outcome.pending(self.withdrawal(move |direct| direct.sends.withdraw(ticket)))
            }
            Err(error) => Pending::ready(Err(SendError::Command(error))),
        };
        self.link.cooperative(pending)
    }

    /// Returns a function that takes an operation out of its backlog.
    fn withdrawal<F: FnOnce(&mut Direct)>(self: &Arc<Self>, remove: F) -> impl FnOnce() + use<F> {
        let engine = Arc::clone(self);
        move || {
            engine.shared.command(|State { direct, .. }, _| {
                remove(direct);
                // The next operation may be small enough to fit.
                direct.may_have_room = true;
            });
        }
    }
}
