//! Encryption keys.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use gossip_tokio::seal::{SealKeyId, SealKeyStatus, SealMode};
use gossip_tokio::{NodeId, SealKey, Suite};
use serde::Deserialize;
use utoipa::IntoParams;

use super::error::{ApiError, ApiResult};
use super::input::{AgentState, Input, Name, Options};
use crate::api_types::{self, NewSealKey, PeerKey, Seal, SealMode as NewMode};
use crate::state::Agent;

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
/// Returns the encryption mode, the keyring and the keys that only other members accept, without key material.
#[utoipa::path(get, path = "/v1/seal", responses((status = 200, body = Seal)))]
pub(super) async fn show(State(agent): AgentState) -> Json<Seal> {
    Json(describe(&agent))
}

fn describe(agent: &Agent) -> Seal {
    let now = agent.gossip.now();
    let (mode, statuses, mut holders) =
        agent.gossip.read(|node| (node.seal_mode(), node.seal_keys(), node.seal_key_holders()));
    let names = |ids: &[NodeId]| ids.iter().map(|id| agent.name(id)).collect();
    let describe_key = |status: SealKeyStatus| api_types::SealKey {
        id: status.key.id().to_string(),
        suite: match status.key.suite() {
            Suite::XChaCha20Poly1305 => "xchacha20-poly1305".into(),
            suite => format!("{suite:?}").to_lowercase(),
        },
        primary: status.is_primary,
        shareable: status.key.is_shareable(),
        last_used_s: status.last_used.map(|at| now.saturating_duration_since(at).as_secs_f64()),
        missing: names(&status.missing),
        accepted_by: names(&holders.remove(&status.key.id()).unwrap_or_default()),
    };
    let keys = statuses.into_iter().map(describe_key).collect();
    let peer_keys =
        holders.iter().map(|(id, ids)| PeerKey { id: id.to_string(), accepted_by: names(ids) });
    Seal {
        mode: mode.to_string(),
        keys,
        peer_keys: peer_keys.collect(),
        persistent: Some(agent.keyring().is_persistent()),
    }
}

/// Saves a change, and returns the keyring.
fn save(agent: &Agent) -> ApiResult<Json<Seal>> {
    agent.save_keyring().map_err(|text| ApiError::new(StatusCode::INSUFFICIENT_STORAGE, text))?;
    Ok(Json(describe(agent)))
}

/// Add an encryption key
///
/// Like every change to the keyring, it is saved in the agent's data directory, if there is one. Returns 507 if the
/// change was made, but could not be saved.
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
    save(&agent)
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
    save(&agent)
}

/// Remove an encryption key
///
/// Returns 409 for the primary key. Unless `force` is set, it also returns 409 for a key that may be the only one
/// shared with a live member. The key stays removed even if the key file lists it.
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
    // Removing a key that the key file has dropped keeps an outdated file from restoring it.
    if !agent.keyring().is_retired(id) {
        changed.map_err(|error| ApiError::from_seal_error(&agent, error))?;
    }
    agent.keyring().on_removed(id);
    tracing::info!(key = %id, force, "removed an encryption key");
    save(&agent)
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
    save(&agent)
}

fn parse(id: &str) -> ApiResult<SealKeyId> {
    id.parse().map_err(|error| ApiError::bad_request(format!("{error}: see `gossip seal list`")))
}
