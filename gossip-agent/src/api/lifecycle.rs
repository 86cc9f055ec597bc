//! Readiness, reload and leave.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use gossip_core::Status;
use gossip_tokio::{Node, Report};
use serde::Deserialize;
use utoipa::IntoParams;

use super::error::{ApiError, ApiResult};
use super::gate::Need;
use super::input::{AgentState, Options};
use crate::api_types::{Ready, Reloaded};

/// What readiness includes. Unknown parameters are ignored, because probes add some to defeat caches.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Criteria {
    /// With `false`, a voter is ready before it votes.
    voting: Option<bool>,
}

/// Check readiness
///
/// An agent is ready once it has joined or founded its cluster, has received the key-value store and, if it has a seat,
/// votes. It then stays ready until it leaves, even if it is isolated or loses its last peer. Health checks do not
/// affect readiness.
///
/// Returns 503 with the reason in `error` if the agent is not ready. The monitoring token opens this route.
#[utoipa::path(get, path = "/v1/ready", params(Criteria), responses((status = 200, body = Ready)))]
pub(super) async fn ready(
    State(agent): AgentState,
    Options(Criteria { voting }): Options<Criteria>,
) -> ApiResult<Json<Ready>> {
    let is_excused = voting == Some(false)
        && !agent.is_stopping()
        && agent.gossip.lease_status().delays_readiness;
    match agent.why_not_ready() {
        Some(reason) if !is_excused => Err(ApiError::new(StatusCode::SERVICE_UNAVAILABLE, reason)),
        _ => Ok(Json(Ready { ready: true })),
    }
}

/// Start a new cluster without the silent seeds
///
/// Equivalent to `gossip bootstrap`. Responds once the agent has the keys of its live peers, and changes nothing on an
/// agent that is ready. Returns 503 if the agent has found a ready member, and still waits for its keys.
#[utoipa::path(post, path = "/v1/bootstrap", responses((status = 204)))]
pub(super) async fn bootstrap(State(agent): AgentState) -> ApiResult<StatusCode> {
    agent.gossip.bootstrap();
    Need::Keys.wait(&agent).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Reload the configuration
///
/// Equivalent to `gossip reload` or SIGHUP. The status is 200 even if some changes were not applied, so check
/// `not_applied`. An invalid configuration changes nothing and returns 422.
#[utoipa::path(post, path = "/v1/reload", responses((status = 200, body = Reloaded)))]
pub(super) async fn reload(State(agent): AgentState) -> ApiResult<Json<Reloaded>> {
    let Some(outcome) = agent.reloads.request().await else {
        let text = "this agent cannot reload: it is stopping, or is part of a demo";
        return Err(ApiError::new(StatusCode::CONFLICT, text));
    };
    outcome.map(Json).map_err(|text| ApiError::new(StatusCode::UNPROCESSABLE_ENTITY, text))
}

/// Leave the cluster and stop the agent
///
/// Responds once the graceful leave has finished. The agent stops in any case, but the status is 507 if it had shared
/// keys that neither its data directory nor a peer has received.
#[utoipa::path(post, path = "/v1/leave", responses((status = 204)))]
pub(super) async fn leave(State(agent): AgentState) -> ApiResult<StatusCode> {
    agent.leave().await;
    let keys = agent.gossip.keys();
    if agent.gossip.read(|node| node.keys().is_handed_over() || !has_keys_to_lose(node)) {
        return Ok(StatusCode::NO_CONTENT);
    }
    let reason = match keys.flush().await {
        Ok(()) if keys.has_file() => return Ok(StatusCode::NO_CONTENT),
        Ok(()) => "it is ephemeral".to_owned(),
        Err(error) => Report(&*error).to_string(),
    };
    let text = format!(
        "the agent has stopped, but shared keys may be lost: no peer has taken them over, and {reason}"
    );
    Err(ApiError::new(StatusCode::INSUFFICIENT_STORAGE, text))
}

/// Returns whether a node has shared keys, or removals of keys that a remaining member may still have.
fn has_keys_to_lose(node: &Node) -> bool {
    let own = node.local().id();
    let has_peers = node.members().any(|it| it.id() != own && it.status() != Status::Left);
    let keys = node.keys();
    keys.iter().any(|it| it.owner.is_none()) || (has_peers && keys.shared_fingerprint() != 0)
}
