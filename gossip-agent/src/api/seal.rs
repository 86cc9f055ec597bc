//! Encryption keys.

use axum::Json;
use axum::extract::State;
use gossip_tokio::seal::{SealKeyId, SealKeyStatus, SealMode};
use gossip_tokio::{SealKey, Suite};
use serde::Deserialize;
use utoipa::IntoParams;

use super::error::{ApiError, ApiResult};
use super::input::{AgentState, Input, Name, Options};
use crate::api_types::{self, NewSealKey, Seal, SealMode as NewMode};

/// The path parameter that names an encryption key.
#[derive(Deserialize, IntoParams)]
pub(super) struct KeyId {
    /// The key id.
    id: String,
}

/// The query parameter that overrides the safety checks.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Force {
    /// Proceed even if this cuts off live members.
    #[serde(default)]
    force: bool,
}

/// List the encryption keys
///
/// Returns the encryption mode and the keyring, without key material.
#[utoipa::path(get, path = "/v1/seal", responses((status = 200, body = Seal)))]
pub(super) async fn show(State(agent): AgentState) -> Json<Seal> {
    let now = agent.gossip.now();
    let seal = agent.gossip.seal();
    let describe = |status: SealKeyStatus| api_types::SealKey {
        id: status.key.id().to_string(),
        suite: match status.key.suite() {
            Suite::XChaCha20Poly1305 => "xchacha20-poly1305".into(),
            suite => format!("{suite:?}").to_lowercase(),
        },
        primary: status.is_primary,
        shareable: status.key.is_shareable(),
        last_used_s: status.last_used.map(|at| now.saturating_duration_since(at).as_secs_f64()),
        missing: status.missing.iter().map(|id| agent.name(id)).collect(),
    };
    let keys = seal.keys().into_iter().map(describe).collect();
    Json(Seal { mode: seal.mode().to_string(), keys })
}

/// Add an encryption key
///
/// Changes only the running agent. Add the key to the key file as well, or it is lost on restart.
#[utoipa::path(
    post,
    path = "/v1/seal/keys",
    request_body = NewSealKey,
    responses((status = 200, body = Seal))
)]
pub(super) async fn add(
    State(agent): AgentState,
    Input(NewSealKey { key, shareable }): Input<NewSealKey>,
) -> ApiResult<Json<Seal>> {
    let key: SealKey = key.trim().parse().map_err(ApiError::bad_request)?;
    let id = key.id();
    let changed = agent.gossip.seal().add(if shareable { key.shareable() } else { key });
    changed.map_err(|error| ApiError::from_seal_error(&agent, error))?;
    tracing::info!(key = %id, "added an encryption key");
    Ok(show(State(agent)).await)
}

/// Make an encryption key the primary key
///
/// Returns 409 while a live member is missing the key, unless `force` is set.
#[utoipa::path(
    post,
    path = "/v1/seal/keys/{id}/promote",
    params(KeyId, Force),
    responses((status = 200, body = Seal))
)]
pub(super) async fn promote(
    State(agent): AgentState,
    Name(KeyId { id }): Name<KeyId>,
    Options(Force { force }): Options<Force>,
) -> ApiResult<Json<Seal>> {
    let id = parse(&id)?;
    let seal = agent.gossip.seal();
    let changed = if force { seal.force_promote(id) } else { seal.promote(id) };
    changed.map_err(|error| ApiError::from_seal_error(&agent, error))?;
    tracing::info!(key = %id, force, "promoted an encryption key to primary");
    Ok(show(State(agent)).await)
}

/// Remove an encryption key
///
/// Returns 409 for the primary key. Unless `force` is set, it also returns 409 for a key that may be the only one
/// shared with a live member.
#[utoipa::path(
    delete,
    operation_id = "remove_seal_key",
    path = "/v1/seal/keys/{id}",
    params(KeyId, Force),
    responses((status = 200, body = Seal))
)]
pub(super) async fn remove(
    State(agent): AgentState,
    Name(KeyId { id }): Name<KeyId>,
    Options(Force { force }): Options<Force>,
) -> ApiResult<Json<Seal>> {
    let id = parse(&id)?;
    let seal = agent.gossip.seal();
    let changed = if force { seal.force_remove(id) } else { seal.remove(id) };
    changed.map_err(|error| ApiError::from_seal_error(&agent, error))?;
    tracing::info!(key = %id, force, "removed an encryption key");
    Ok(show(State(agent)).await)
}

/// Set the encryption mode
///
/// A running agent can only advance from `plain` to `prefer` to `require`. Returns 409 if the change would cut off a
/// live member, unless `force` is set.
#[utoipa::path(
    put,
    path = "/v1/seal/mode",
    request_body = NewMode,
    responses((status = 200, body = Seal))
)]
pub(super) async fn set_mode(
    State(agent): AgentState,
    Input(NewMode { mode, force }): Input<NewMode>,
) -> ApiResult<Json<Seal>> {
    let mode: SealMode = mode.parse().map_err(ApiError::bad_request)?;
    let seal = agent.gossip.seal();
    let changed = if force { seal.force_mode(mode) } else { seal.set_mode(mode) };
    changed.map_err(|error| ApiError::from_seal_error(&agent, error))?;
    tracing::info!(%mode, force, "changed the encryption mode");
    Ok(show(State(agent)).await)
}

fn parse(id: &str) -> ApiResult<SealKeyId> {
    id.parse().map_err(|error| ApiError::bad_request(format!("{error}: see `gossip seal list`")))
}
