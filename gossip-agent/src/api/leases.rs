//! Leases.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use gossip_core::lease::{LeaseError, Leases};
use serde::Deserialize;
use tokio::time::timeout;
use utoipa::IntoParams;

use super::error::{ApiError, ApiResult};
use super::input::{Name, Options};
use super::types::lease::{Grant, Holder, MAX_WAIT};
use crate::agent::leases::Refusal;
use crate::agent::state::Agent;

/// A lease.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Path)]
pub(super) struct Lease {
    /// The name of the lease: 1 to 128 bytes, which may contain slashes.
    name: String,
}

/// The wait for a lease.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Wait {
    /// Longest wait, 1 to 50000, which is the default. Even a free lease takes an RTT to the seats.
    wait_ms: Option<u64>,
}

/// The client that holds a lease.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Client {
    /// The `id` of the grant.
    id: String,
}

/// Return a hint of who holds a lease
///
/// The status is 404 if no live member announces it.
#[utoipa::path(
    get,
    path = "/v1/leases/{*name}",
    params(Lease),
    responses((status = 200, body = Holder))
)]
pub(super) async fn holder(
    State(agent): State<Arc<Agent>>,
    Name(Lease { name }): Name<Lease>,
) -> ApiResult<Json<Holder>> {
    let (id, term) = agent.gossip.read(|node| Leases::holder(node, &name)).ok_or_else(|| {
        let reason = seat_fault(&agent).map(|fault| format!(": {fault}")).unwrap_or_default();
        ApiError::new(
            StatusCode::NOT_FOUND,
            format!("no live member holds the lease {name:?}{reason}"),
        )
    })?;
    Ok(Json(Holder { member: id.to_string(), name: agent.name(&id), term }))
}

/// Returns what keeps the seats from granting leases, as far as their keys tell.
fn seat_fault(agent: &Agent) -> Option<String> {
    let seats = agent.gossip.read(Leases::seats);
    for (index, (member, seat)) in seats.iter().enumerate() {
        if let Some((rival, other)) = seats[..index].iter().find(|it| it.1.conflicts_with(*seat)) {
            let (member, rival) = (agent.name(member), agent.name(rival));
            return Some(format!(
                "the seat {seat} of {member} conflicts with the seat {other} of {rival}"
            ));
        }
    }
    let Some(count) = seats.iter().map(|(_, seat)| seat.count()).min() else {
        return Some(
            "no member has a seat; start three agents with --seat 0/3, 1/3 and 2/3".into(),
        );
    };
    let (live, needed) = (seats.len(), count / 2 + 1);
    (live < needed)
        .then(|| format!("it needs {needed} of {count} seats, but live members have only {live}"))
}

/// Wait for a lease, and acquire it
///
/// The status is 409 if the wait ends first. The wait counts against `remaining_ms`, so renew before starting the work.
#[utoipa::path(
    post,
    path = "/v1/leases/{*name}",
    params(Lease, Wait),
    responses((status = 200, body = Grant))
)]
pub(super) async fn acquire(
    State(agent): State<Arc<Agent>>,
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
    let grant = timeout(wait, agent.leases.acquire(&agent.gossip, &name)).await.map_err(|_| {
        let text = "the lease has another holder, or no majority of the seats answers: try again";
        ApiError::new(StatusCode::CONFLICT, text)
    })?;
    Ok(Json(grant?))
}

/// Renew a lease
///
/// Read a monotonic clock and the wall clock before each request, and stop the work before either has advanced by
/// `remaining_ms`, unless a later answer extends that. Never wait to be told: the agent may be gone. After 503 (the
/// agent leaves) or 404 (it does not know the id), stop within the time of the last answer, and release. After 409 the
/// lease has ended already, so stop at once.
#[utoipa::path(
    put,
    path = "/v1/leases/{*name}",
    params(Lease, Client),
    responses((status = 200, body = Grant))
)]
pub(super) async fn renew(
    State(agent): State<Arc<Agent>>,
    Name(Lease { name }): Name<Lease>,
    Options(Client { id }): Options<Client>,
) -> ApiResult<Json<Grant>> {
    Ok(Json(agent.leases.renew(&name, &id)?))
}

/// Release a lease
///
/// Stop the work first: the next holder may start at once. Without a release, the agent keeps the lease until the last
/// `remaining_ms` has passed.
#[utoipa::path(
    delete,
    path = "/v1/leases/{*name}",
    params(Lease, Client),
    responses((status = 204))
)]
pub(super) async fn release(
    State(agent): State<Arc<Agent>>,
    Name(Lease { name }): Name<Lease>,
    Options(Client { id }): Options<Client>,
) -> ApiResult<StatusCode> {
    agent.leases.release(&name, &id)?;
    Ok(StatusCode::NO_CONTENT)
}

impl From<Refusal> for ApiError {
    fn from(refusal: Refusal) -> Self {
        let status = match refusal {
            Refusal::Node(LeaseError::Command(error)) => return error.into(),
            Refusal::Node(LeaseError::TooMany) => StatusCode::INSUFFICIENT_STORAGE,
            Refusal::Node(_) => StatusCode::BAD_REQUEST,
            Refusal::Leaving => StatusCode::SERVICE_UNAVAILABLE,
            Refusal::Lost => StatusCode::CONFLICT,
            Refusal::Unknown => StatusCode::NOT_FOUND,
        };
        Self::new(status, refusal.to_string())
    }
}
