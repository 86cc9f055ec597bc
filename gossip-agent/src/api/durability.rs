//! The wait that makes a successful change of shared keys safe.

use std::time::Duration;

use axum::http::StatusCode;
use gossip_tokio::{Node, Readiness, Report};
use tokio::time::timeout;

use super::error::{ApiError, ApiResult};
use crate::state::Agent;

/// The longest wait for the disk or a peer. The CLI waits twice as long.
pub(super) const TIMEOUT: Duration = Duration::from_secs(30);

/// Waits until the changes of shared keys so far are on this agent's disk or, if it is ephemeral, on a peer.
pub(super) async fn until_safe(agent: &Agent) -> ApiResult<()> {
    let keys = agent.gossip.keys();
    if keys.has_file() {
        return match timeout(TIMEOUT, keys.flush()).await {
            Ok(result) => result.map_err(|error| unsafe_change(&Report(&*error).to_string())),
            Err(_) => Err(unsafe_change(&format!("the disk has not responded within {TIMEOUT:?}"))),
        };
    }
    if agent.gossip.read(Node::readiness) != Readiness::Ready {
        return Err(unsafe_change("this agent is ephemeral, and not ready"));
    }
    let reason = match timeout(TIMEOUT, keys.replicated()).await {
        Ok(true) => return Ok(()),
        Ok(false) => "the agent has stopped".into(),
        Err(_) if agent.gossip.read(|node| node.keys().is_refusing()) => {
            "this agent is ephemeral, the cluster's keys exceed its limits, and no peer has confirmed the change".into()
        }
        Err(_) => format!(
            "this agent is ephemeral, and no peer has confirmed the change within {TIMEOUT:?} (it needs one while \
             `join` names another agent, or a dead member is listed)"
        ),
    };
    Err(unsafe_change(&reason))
}

fn unsafe_change(reason: &str) -> ApiError {
    let text = format!("{reason}; the change may still take effect, but a crash can lose it");
    ApiError::new(StatusCode::INSUFFICIENT_STORAGE, text)
}
