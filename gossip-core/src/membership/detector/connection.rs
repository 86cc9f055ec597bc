//! The evidence in a probe's connection, which the member's kernel answers even if its process does not.
//!
//! An accepted connection means that the process exists but is stalled, so the member stays a suspect for longer. That
//! time is bounded, because a proxy may accept on behalf of a dead host. A refused connection means that the process is
//! gone. A firewall may refuse on behalf of a live one, so a refusal never shortens a suspicion, and counts only in the
//! local view of an isolated node (`search`).

use super::FailureDetector;
use crate::membership::context::Context;
use crate::transport::requests::{InFlight, RequestKind};
use crate::{Address, ConnectionOutcome};

impl FailureDetector {
    /// Handles the outcome of a request's connection. Only those of pings count.
    pub(crate) fn on_connection<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        request: &InFlight,
        outcome: ConnectionOutcome,
    ) {
        let RequestKind::Ping { nonce } = request.kind else { return };
        if !cx.rules.uses_connections || outcome == ConnectionOutcome::Unanswered {
            return;
        }
        if let Some(probe) = self.probes.get_mut(&nonce).or(self.self_checks.deferred(&request.to))
        {
            probe.connection = outcome;
        }
        self.search.on_connection(request.to, outcome);
        self.update_evidence(cx, &request.to, outcome);
    }

    /// Handles the end of a request. Whoever closes an accepted connection, with or without a reply, is not stalled.
    pub(crate) fn on_request_ended<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        request: &InFlight,
    ) {
        // The timer of a driver may fire a little early.
        let is_timeout = request.deadline <= cx.now + cx.config.detector.probe_interval / 16;
        if request.is_accepted && !is_timeout {
            self.on_connection(cx, request, ConnectionOutcome::Closed);
        }
    }
}
