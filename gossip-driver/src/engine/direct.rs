//! Starts calls and reliable sends, and waits for their outcomes.

use std::sync::Arc;
use std::time::Duration;

use gossip_core::{CommandError, Instant, NodeId, Topic};

use super::{Engine, State};
use crate::Node;
use crate::direct::callers::Caller;
use crate::direct::{CallError, SendError};
use crate::wait::{Outcome, Pending};

/// The longest timeout that the core gives a call. The deadline here must agree, to tell a timeout from a lost member.
const MAX_TIMEOUT: Duration = Duration::from_millis(u32::MAX as u64);

impl Engine {
    pub(crate) fn call(
        self: &Arc<Self>,
        to: NodeId,
        topic: Topic,
        payload: &[u8],
        timeout: Duration,
    ) -> Pending<Result<Vec<u8>, CallError>> {
        let outcome = Outcome::new();
        let called = self.shared.command(|State { node, driver, callers, .. }, now| {
            driver.ensure_running()?;
            let id = node.call(now, to, topic, payload, timeout)?;
            callers.calls.insert(id, Caller::new(outcome.clone(), now + timeout.min(MAX_TIMEOUT)));
            Ok(id)
        });
        self.link.cooperative(match called {
            Ok(id) => outcome.pending(self.withdrawal(id, Node::withdraw_call)),
            Err(CommandError::Stopped) => Pending::ready(Err(CallError::Stopped)),
            Err(error) => Pending::ready(Err(CallError::Command(error))),
        })
    }

    pub(crate) fn send_reliable(
        self: &Arc<Self>,
        to: NodeId,
        payload: &[u8],
        timeout: Duration,
    ) -> Pending<Result<(), SendError>> {
        let outcome = Outcome::new();
        let sent = self.shared.command(|State { node, driver, callers, .. }, now| {
            driver.ensure_running()?;
            let id = node.send_reliable(now, to, payload, timeout)?;
            callers.sends.insert(id, Caller::new(outcome.clone(), now + timeout));
            Ok(id)
        });
        self.link.cooperative(match sent {
            Ok(id) => outcome.pending(self.withdrawal(id, Node::withdraw_send)),
            Err(error) => Pending::ready(Err(SendError::Command(error))),
        })
    }

    /// Returns a function that takes an operation out of the node's queue.
    fn withdrawal<I>(
        self: &Arc<Self>,
        id: I,
        withdraw: fn(&mut Node, Instant, I),
    ) -> impl FnOnce() + use<I> {
        let engine = Arc::clone(self);
        move || engine.shared.command(|state, now| withdraw(&mut state.node, now, id))
    }
}
