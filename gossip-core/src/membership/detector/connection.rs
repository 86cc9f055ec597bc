//! Evidence from a probe's TCP connection, which the member's kernel accepts or refuses even if its process is silent.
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
    /// Handles the outcome of a connection attempt, if it belongs to a TCP ping.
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
        self.update_suspicion(cx, &request.to, |suspicion| {
            if let Some(evidence) = &mut suspicion.evidence {
                evidence.connection = Some(outcome);
            }
        });
    }

    /// Handles the end of a TCP ping. A process that closes an accepted connection is not stalled, even if it did not
    /// reply.
    pub(crate) fn on_request_ended<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        request: &InFlight,
    ) {
        // A driver's timer may fire slightly early.
        let tolerance = cx.config.detector.probe_interval / 16;
        let is_timeout = request.deadline <= cx.now + tolerance;
        if request.connection == Some(ConnectionOutcome::Accepted) && !is_timeout {
            self.on_connection(cx, request, ConnectionOutcome::Closed);
        }
    }
}
