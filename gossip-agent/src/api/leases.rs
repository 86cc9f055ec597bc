//! Leases.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use gossip_core::lease::{LeaseError, Leases};
use gossip_tokio::keys::KeyValue;
use serde::Deserialize;
use utoipa::IntoParams;

use super::error::{ApiError, ApiResult};
use super::input::{AgentState, Name, Options};
use crate::api_types::lease::{Grant, Holder, LeaseList, MAX_WAIT};
use crate::state::Agent;
use crate::state::leases::Refusal;
use crate::state::leases::voters::Voters;

/// The prefix of the node-owned keys in which members announce the leases that they hold.
const HOLDER_PREFIX: &str = "gossip/lease/";

/// A lease.
#[derive(Deserialize, IntoParams)]
pub(super) struct Lease {
    /// The lease name: 1 to 128 bytes, which may contain slashes.
    name: String,
}

/// The wait for a lease.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Wait {
    /// Maximum time to wait in milliseconds, 1 to 50000 (the default). Even a free lease takes one RTT to the voters.
    wait_ms: Option<u64>,
}

/// The client that holds a lease.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Client {
    /// The `id` returned when the lease was acquired.
    id: String,
}

/// The client that releases a lease.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Release {
    /// The `id` returned when the lease was acquired.
    id: String,
    /// Why the work was stopped early, if renewals failed. The agent logs this, and counts the lease as lost.
    lost: Option<String>,
}

/// List the leases and their voters
///
/// The holders are hints and can be stale.
#[utoipa::path(get, path = "/v1/leases", responses((status = 200, body = LeaseList)))]
pub(super) async fn list_leases(State(agent): AgentState) -> Json<LeaseList> {
    let keys = agent.gossip.keys().with_prefix(HOLDER_PREFIX);
    let mut holders = Vec::from_iter(keys.iter().filter_map(|key| announced_holder(&agent, key)));
    // A former holder's key may still be there, so the highest term must come last.
    holders.sort_by_key(|(_, holder)| holder.term);
    let voters = Voters::of(&agent);
    Json(LeaseList {
        holders: BTreeMap::from_iter(holders),
        voters: voters.describe(),
        seats: voters.seats().unwrap_or(0),
        quorum: voters.quorum().unwrap_or(0),
        fault: voters.fault(),
    })
}

/// Returns the lease that a key announces, and its holder, unless that member has departed.
fn announced_holder(agent: &Agent, key: &KeyValue) -> Option<(String, Holder)> {
    let lease = str::from_utf8(&key.key).ok()?.strip_prefix(HOLDER_PREFIX)?;
    let term = str::from_utf8(&key.value).ok()?.parse().ok()?;
    let id = key.owner?;
    let holder = Holder { member: id.to_string(), name: agent.name(&id), term };
    key.owner_status?.is_live().then(|| (lease.into(), holder))
}

/// Show the holder of a lease
///
/// The result is a hint and can be stale. Returns 404 if no live member announces that it holds the lease.
#[utoipa::path(
    get,
    path = "/v1/leases/{*name}",
    params(Lease),
    responses((status = 200, body = Holder))
)]
pub(super) async fn holder(
    State(agent): AgentState,
    Name(Lease { name }): Name<Lease>,
) -> ApiResult<Json<Holder>> {
    let (id, term) = agent.gossip.read(|node| Leases::holder(node, &name)).ok_or_else(|| {
        let reason =
            Voters::of(&agent).fault().map(|fault| format!(": {fault}")).unwrap_or_default();
        ApiError::new(
            StatusCode::NOT_FOUND,
            format!("no live member holds the lease {name:?}{reason}"),
        )
    })?;
    Ok(Json(Holder { member: id.to_string(), name: agent.name(&id), term }))
}

/// Acquire a lease
///
/// Waits for the lease, and returns 409 if `wait_ms` expires first. The wait counts against `remaining_ms`, so renew
/// once before you start the work, and then about 16 times per `duration_ms`.
///
/// After a 409, repeat the request within `wait_ms` (at most a second) to keep your place in the queue.
#[utoipa::path(
    post,
    path = "/v1/leases/{*name}",
    params(Lease, Wait),
    responses((status = 200, body = Grant))
)]
pub(super) async fn acquire(
    State(agent): AgentState,
    Name(Lease { name }): Name<Lease>,
    Options(Wait { wait_ms }): Options<Wait>,
) -> ApiResult<Json<Grant>> {
    let wait = wait_ms.map_or(MAX_WAIT, Duration::from_millis);
    if wait.is_zero() || wait > MAX_WAIT {
        return Err(ApiError::bad_request(format!(
            "wait_ms must be 1 to {}",
            MAX_WAIT.as_millis()
        )));
    }
    let grant = agent.leases.acquire(&agent.gossip, &name, wait).await?;
    grant.map(Json).ok_or_else(|| {
        let reason = Voters::of(&agent)
            .fault()
            .unwrap_or("the lease is taken, or the wait was too short: try again".into());
        ApiError::new(StatusCode::CONFLICT, reason)
    })
}

/// Renew a lease
///
/// Read a monotonic clock and the wall clock before each request. Stop the work before either clock has advanced by the
/// response's `remaining_ms`, unless a later renewal extends it. Do not wait to be notified of a loss, because the
/// agent may be down.
///
/// After 503 (the agent is leaving) or 404 (unknown id), stop within the remaining time and release the lease. After
/// 409 the lease is already lost, so stop immediately.
#[utoipa::path(
    put,
    path = "/v1/leases/{*name}",
    params(Lease, Client),
    responses((status = 200, body = Grant))
)]
pub(super) async fn renew(
    State(agent): AgentState,
    Name(Lease { name }): Name<Lease>,
    Options(Client { id }): Options<Client>,
) -> ApiResult<Json<Grant>> {
    Ok(Json(agent.leases.renew(&name, &id)?))
}

/// Release a lease
///
/// Stop the work first, because the next holder may start immediately. Without a release, the agent keeps the lease
/// until the last `remaining_ms` has elapsed, even while it is leaving.
#[utoipa::path(
    delete,
    path = "/v1/leases/{*name}",
    params(Lease, Release),
    responses((status = 204))
)]
pub(super) async fn release(
    State(agent): AgentState,
    Name(Lease { name }): Name<Lease>,
    Options(Release { id, lost }): Options<Release>,
) -> ApiResult<StatusCode> {
    agent.leases.release(&name, &id, lost.as_deref())?;
    Ok(StatusCode::NO_CONTENT)
}

impl From<Refusal> for ApiError {
    fn from(refusal: Refusal) -> Self {
        let status = match refusal {
            Refusal::Node(LeaseError::Command(error)) => return error.into(),
            Refusal::Node(LeaseError::TooMany) => StatusCode::INSUFFICIENT_STORAGE,
            Refusal::Node(_) => StatusCode::BAD_REQUEST,
            Refusal::Leaving => StatusCode::SERVICE_UNAVAILABLE,
            Refusal::Lost(_) => StatusCode::CONFLICT,
            Refusal::Unknown => StatusCode::NOT_FOUND,
        };
        Self::new(status, refusal)
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use gossip_tokio::Scope;
    use proptest::prelude::*;

    use super::*;

    /// Lists the leases of an agent that owns a holder key and a seat key.
    #[tokio::main(flavor = "current_thread")]
    async fn list(lease: &str, term: &str, seat: &str) -> LeaseList {
        let gossip = gossip_tokio::bind("127.0.0.1:0").cluster("test").start().await.unwrap();
        gossip.keys().set(Scope::Own, format!("{HOLDER_PREFIX}{lease}"), term).unwrap();
        gossip.keys().set(Scope::Own, "gossip/seat", seat).unwrap();
        let agent = Agent::new(gossip, "test".into(), PathBuf::new(), None, Default::default());
        list_leases(State(agent)).await.0
    }

    proptest! {
        #[test]
        fn list_skips_malformed_holders_and_seats(
            lease in ".{1,8}",
            term in prop_oneof!["[-+ ]?[0-9]{0,21}", ".{0,8}"],
            seat in prop_oneof!["[0-9]{0,2}/ ?[0-9]{0,2}", ".{0,8}"],
        ) {
            let list = list(&lease, &term, &seat);
            prop_assert_eq!(list.holders.get(&lease).map(|holder| holder.term), term.parse().ok());
            let seat = seat.parse::<gossip_core::lease::Seat>().ok();
            prop_assert_eq!(list.voters.len(), usize::from(seat.is_some()));
            prop_assert_eq!(list.seats, seat.map_or(0, |seat| seat.count()));
            prop_assert!(list.quorum <= list.seats);
        }
    }
}
