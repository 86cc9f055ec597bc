//! The agent's readiness, its reload and its end.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;

use super::error::{ApiError, ApiResult};
use super::types::{Ready, Reloaded};
use crate::agent::state::Agent;

/// Report whether the agent is ready
///
/// It is ready once it has joined its cluster and received the keys, and stays ready while members and keys change. An
/// agent without other seeds than itself is ready at once. The status is 503 otherwise, and `error` has the reason.
#[utoipa::path(get, path = "/v1/ready", responses((status = 200, body = Ready)))]
pub(super) async fn ready(State(agent): State<Arc<Agent>>) -> ApiResult<Json<Ready>> {
    match agent.why_not_ready() {
        None => Ok(Json(Ready { ready: true })),
        Some(reason) => Err(ApiError::new(StatusCode::SERVICE_UNAVAILABLE, reason)),
    }
}

/// Reload the settings
///
/// This does what SIGHUP does. Invalid settings change nothing, and the status is 422.
#[utoipa::path(post, path = "/v1/reload", responses((status = 200, body = Reloaded)))]
pub(super) async fn reload(State(agent): State<Arc<Agent>>) -> ApiResult<Json<Reloaded>> {
    let Some(outcome) = agent.reloads.request().await else {
        let text = "this agent reloads no settings: it is stopping, or part of a demo";
        return Err(ApiError::new(StatusCode::CONFLICT, text));
    };
    outcome.map(Json).map_err(|text| ApiError::new(StatusCode::UNPROCESSABLE_ENTITY, text))
}

/// Leave the cluster and stop
#[utoipa::path(post, path = "/v1/leave", responses((status = 204)))]
pub(super) async fn leave(State(agent): State<Arc<Agent>>) -> StatusCode {
    agent.leave().await;
    StatusCode::NO_CONTENT
}
