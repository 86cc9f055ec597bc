//! Replicated keys.

use std::future::ready;
use std::time::Duration;

use axum::extract::State;
use axum::http::header::{IF_MATCH, IF_NONE_MATCH, IF_UNMODIFIED_SINCE};
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use axum::{Extension, Json};
use futures_util::StreamExt;
use gossip_core::Instant;
use gossip_tokio::keys::KeyChange;
use gossip_tokio::{Node, NodeId, Scope};
use serde::Deserialize;
use utoipa::IntoParams;

use super::durability::until_safe;
use super::error::{ApiError, ApiResult};
use super::gate::Stale;
use super::input::{AgentState, Name, Options, Payload};
use super::members::find_live;
use super::streams::{permit, serve};
use crate::api_types::{self, KeyValue};
use crate::state::Agent;

/// The path parameter that names a key.
#[derive(Deserialize, IntoParams)]
pub(super) struct Key {
    /// The key, which may contain slashes.
    key: String,
}

/// The query parameters that select keys to list.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct ListParams {
    /// Return only keys with this prefix.
    #[serde(default)]
    prefix: String,
    /// Maximum number of keys to return. The first keys in byte order are kept.
    limit: Option<usize>,
}

/// The query parameter that selects keys to watch.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Prefix {
    /// Watch only keys with this prefix.
    #[serde(default)]
    prefix: String,
}

/// The owner of a key.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Owner {
    /// Name or id of the member that owns the key, or empty for this node. Omit it for a shared key.
    owner: Option<String>,
}

/// The query parameters of a write.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Write {
    /// Use a key owned by this node instead of a shared key. Read it back with `owner`.
    #[serde(default)]
    own: bool,
    /// TTL in milliseconds, at least 1. Ignored by `DELETE`.
    ttl_ms: Option<u64>,
    /// Write a default, which applies only if the shared key is absent, and loses to every other write. Not for
    /// `DELETE`.
    #[serde(default)]
    default: bool,
}

impl Write {
    fn scope(&self) -> Scope {
        if self.own { Scope::Own } else { Scope::Shared }
    }
}

/// List keys
///
/// Returns shared and node-owned keys from this agent's copy of the store, sorted by key. Reads are eventually
/// consistent. The keys of a dead owner remain until the member is forgotten, so check `owner_status`.
#[utoipa::path(get, path = "/v1/kv", params(ListParams), responses((status = 200, body = [KeyValue])))]
pub(super) async fn list(
    State(agent): AgentState,
    Options(ListParams { prefix, limit }): Options<ListParams>,
) -> Json<Vec<KeyValue>> {
    let keys: Vec<_> = agent.gossip.read(|node| {
        let keys = node.keys().with_prefix(prefix.as_bytes()).take(limit.unwrap_or(usize::MAX));
        keys.map(|key| with_expiry(node, key.into())).collect()
    });
    let mut keys: Vec<_> = keys.into_iter().map(|key| describe(&agent, key)).collect();
    // Keys that are not UTF-8 come last.
    keys.sort_by(|a, b| a.key.cmp(&b.key));
    Json(keys)
}

/// Read a key
///
/// Reads a shared key, or a node-owned key if `owner` is given. Returns 404 if the key does not exist.
#[utoipa::path(
    get,
    path = "/v1/kv/{*key}",
    params(Key, Owner),
    responses((status = 200, body = KeyValue))
)]
pub(super) async fn get(
    State(agent): AgentState,
    Name(Key { key }): Name<Key>,
    Options(Owner { owner }): Options<Owner>,
) -> ApiResult<Json<KeyValue>> {
    let gossip = &agent.gossip;
    let owner = match owner.as_deref() {
        None => None,
        Some("") => Some(gossip.id()),
        Some(owner) => Some(find_live(gossip, owner)?.id()),
    };
    let value = gossip.read(|node| find(node, owner, key.as_bytes()));
    value.map(|value| Json(describe(&agent, value))).ok_or_else(|| unknown(&key, owner.is_some()))
}

/// Set a key
///
/// The request body is the raw value. A shared key is safe once this succeeds: the agent has synced it to disk or, if
/// it is ephemeral, a peer has it. Replication continues in the background. The last write wins. There is no
/// check-and-set, so a request with `If-Match`, `If-None-Match` or `If-Unmodified-Since` fails with 400.
///
/// Returns 413 if the value is too large, and 507 if a limit of the store is reached. It also returns 507 if the write
/// is not safe within 30 s, although it may still take effect.
#[utoipa::path(
    put,
    path = "/v1/kv/{*key}",
    params(Key, Write),
    request_body(content = [u8], content_type = "application/octet-stream"),
    responses((status = 204))
)]
pub(super) async fn set(
    State(agent): AgentState,
    Name(Key { key }): Name<Key>,
    Options(write): Options<Write>,
    headers: HeaderMap,
    Payload(value): Payload,
) -> ApiResult<StatusCode> {
    refuse_conditions(&headers)?;
    let keys = agent.gossip.keys();
    let written = match write.ttl_ms {
        None if write.default && !write.own => keys.set_default(&key, &value).map(drop),
        _ if write.default => {
            return Err(ApiError::bad_request(
                "a default is a shared key without a TTL: remove `own` and `ttl_ms`",
            ));
        }
        Some(0) => return Err(ApiError::bad_request("ttl_ms must be at least 1")),
        Some(ttl) => keys.set_for(write.scope(), &key, &value, Duration::from_millis(ttl)),
        None => keys.set(write.scope(), &key, &value),
    };
    written.map_err(|error| {
        ApiError::from_write_error(&agent, error, keys.exceeded_limit(write.scope(), &key, &value))
    })?;
    if !write.own {
        until_safe(&agent).await?;
    }
    Ok(StatusCode::NO_CONTENT)
}

/// Remove a key
///
/// Returns 404 if the key does not exist, and 507 if the removal of a shared key is not safe, as for a write. A request
/// with `If-Match`, `If-None-Match` or `If-Unmodified-Since` fails with 400.
#[utoipa::path(delete, path = "/v1/kv/{*key}", params(Key, Write), responses((status = 204)))]
pub(super) async fn remove(
    State(agent): AgentState,
    Name(Key { key }): Name<Key>,
    Options(write): Options<Write>,
    headers: HeaderMap,
) -> ApiResult<StatusCode> {
    refuse_conditions(&headers)?;
    if write.default {
        return Err(ApiError::bad_request("`default` applies only to a write"));
    }
    let removed = agent.gossip.keys().remove(write.scope(), &key)?;
    // A missing key waits too, because a retried removal must not report it as gone before that is safe.
    if !write.own {
        until_safe(&agent).await?;
    }
    if removed { Ok(StatusCode::NO_CONTENT) } else { Err(unknown(&key, write.own)) }
}

/// Watch keys
///
/// Streams a `set` for each existing key, then `ready`, then every change. A change in the owner's status is not
/// reported, nor is a TTL renewal with the same value.
#[utoipa::path(
    get,
    path = "/v1/kv-watch",
    params(Prefix),
    responses((status = 200, body = api_types::KeyChange, content_type = "text/event-stream"))
)]
pub(super) async fn watch(
    State(agent): AgentState,
    Options(Prefix { prefix }): Options<Prefix>,
    stale: Option<Extension<Stale>>,
) -> ApiResult<Response> {
    let permit = permit(&agent)?;
    let keys = agent.gossip.keys();
    let changes = if stale.is_some() { keys.watch_stale(prefix) } else { keys.watch(prefix) };
    let changes = changes.filter_map(move |change| ready(describe_change(&agent, change)));
    Ok(serve(permit, changes))
}

/// Refuses a conditional write, which no agent can decide for the whole cluster. The status is not 412, after which a
/// client would read the key and retry indefinitely.
fn refuse_conditions(headers: &HeaderMap) -> ApiResult<()> {
    let conditions = [IF_MATCH, IF_NONE_MATCH, IF_UNMODIFIED_SINCE];
    match conditions.iter().find(|name| headers.contains_key(*name)) {
        Some(name) => Err(ApiError::bad_request(format!(
            "conditional writes are not supported, because the last write wins: remove the header `{name}`, and use a \
             lease for mutual exclusion"
        ))),
        None => Ok(()),
    }
}

fn unknown(key: &str, is_own: bool) -> ApiError {
    let text = if is_own {
        format!("this member owns no key {key}: `gossip kv ls` lists all keys and their owners")
    } else {
        format!(
            "there is no shared key {key}: `gossip kv ls` lists all keys, and \
             `gossip kv get --own=MEMBER` reads a node-owned one"
        )
    };
    ApiError::new(StatusCode::NOT_FOUND, text)
}

/// A key, and when it expires.
struct Entry {
    key: gossip_tokio::keys::KeyValue,
    expiry: Option<Instant>,
}

fn find(node: &Node, owner: Option<NodeId>, key: &[u8]) -> Option<Entry> {
    let value = match &owner {
        None => node.keys().get_shared(key),
        Some(owner) => node.keys().get(owner, key),
    };
    Some(with_expiry(node, value?.into()))
}

fn with_expiry(node: &Node, key: gossip_tokio::keys::KeyValue) -> Entry {
    let expiry = node.keys().expires_at(key.owner, &key.key);
    Entry { key, expiry }
}

fn describe(agent: &Agent, Entry { key, expiry }: Entry) -> KeyValue {
    let ttl = expiry.map(|at| at.saturating_duration_since(agent.gossip.now()));
    KeyValue {
        key: key.key.as_slice().into(),
        value: key.value.as_slice().into(),
        owner: key.owner.map(|owner| owner.to_string()),
        owner_name: key.owner.map(|owner| agent.name(&owner)),
        owner_status: key.owner_status.map(|status| status.to_string()),
        ttl_ms: ttl.map(|ttl| (ttl.as_millis() as u64).max(1)),
    }
}

fn describe_change(agent: &Agent, change: KeyChange) -> Option<api_types::KeyChange> {
    match change {
        KeyChange::Set(key) => {
            // The key is read again with its expiry. If it has just expired, it would otherwise seem to have no TTL.
            let key = agent.gossip.read(|node| find(node, key.owner, &key.key))?;
            Some(api_types::KeyChange::Set(describe(agent, key)))
        }
        KeyChange::Removed { owner, key } => Some(api_types::KeyChange::Removed {
            key: key.as_slice().into(),
            owner: owner.map(|owner| owner.to_string()),
            owner_name: owner.map(|owner| agent.name(&owner)),
        }),
        KeyChange::Ready => Some(api_types::KeyChange::Ready),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;
    use crate::state::leases::Leases;

    #[tokio::test]
    async fn watch_does_not_report_a_vanished_key_as_permanent() {
        let gossip = gossip_tokio::bind("127.0.0.1:0").start().await.unwrap();
        let agent = Agent::new(gossip, "test".into(), PathBuf::new(), None, Leases::default());
        let keys = agent.gossip.keys();
        keys.set_for(Scope::Shared, "a", "1", Duration::from_hours(1)).unwrap();
        let change = KeyChange::Set(keys.get_shared("a").unwrap());
        keys.remove(Scope::Shared, "a").unwrap();
        assert!(describe_change(&agent, change).is_none());
    }
}
