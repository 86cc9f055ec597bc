//! The agent, its members and its tags.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use gossip_tokio::members::Verdict;
use gossip_tokio::{Gossip, Member, Node, NodeId, Report, Status};
use serde::Deserialize;
use utoipa::IntoParams;

use super::error::{ApiError, ApiResult};
use super::gate::Need;
use super::input::{AgentState, Input, Name, Options};
use crate::api_types::{
    Info, Join, Joined, MIN_ID_PREFIX, Reach, RoundTrip, Spread, TagChange, Tags, Why,
};
use crate::diagnostics::{self, propagation};
use crate::state::{Agent, name_of, problems};

/// A member.
#[derive(Deserialize, IntoParams)]
pub(super) struct Named {
    /// Member name, id, or id prefix of at least four digits. An ambiguous value returns 409.
    member: String,
}

/// The query parameter that ends a measurement early.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Extent {
    /// Stop as soon as one member has responded.
    #[serde(default)]
    first: bool,
}

/// Show the agent's status
#[utoipa::path(get, path = "/v1/info", responses((status = 200, body = Info)))]
pub(super) async fn info(State(agent): AgentState) -> Json<Info> {
    let gossip = &agent.gossip;
    let local = gossip.local();
    let mut members = BTreeMap::new();
    for member in gossip.members() {
        *members.entry(member.status().to_string()).or_default() += 1;
    }
    let checks = agent.own_tags().checks();
    Json(Info {
        version: env!("CARGO_PKG_VERSION").into(),
        id: gossip.id().to_string(),
        name: name_of(&local),
        cluster: agent.cluster.clone(),
        address: local.address().to_string(),
        bind: gossip.local_addr().to_string(),
        epoch: local.epoch().get(),
        pid: std::process::id(),
        uptime_s: agent.started.elapsed().as_secs_f64(),
        members,
        settled: gossip.is_settled() && gossip.keys().is_caught_up(),
        ready: agent.why_not_ready().is_none(),
        isolated: gossip.read(Node::is_isolated),
        backoff_level: gossip.read(Node::backoff_level),
        health: gossip.read(Node::health),
        seal: gossip.seal().mode().to_string(),
        key: gossip.seal().keys().first().map(|key| key.key.id().to_string()),
        transport: agent.transport().clone(),
        seat: agent.leases.seat.map(|seat| seat.to_string()),
        data_dir: agent.data_dir.get().map(|path| path.display().to_string()),
        clocks: agent.clocks(),
        file_errors: gossip.write_failures().iter().map(ToString::to_string).collect(),
        checks,
        problems: problems::current(&agent),
    })
}

/// Explain why a member is suspect or dead
///
/// Returns 404 if no member suspects it, or if this agent has no record of the suspicion.
#[utoipa::path(
    get,
    path = "/v1/members/{member}/why",
    params(Named),
    responses((status = 200, body = Why))
)]
pub(super) async fn why(
    State(agent): AgentState,
    Name(Named { member: name }): Name<Named>,
) -> ApiResult<Json<Why>> {
    let is_suspect_or_dead = |status| matches!(status, Status::Suspect | Status::Dead);
    let member = find_or_wait(&agent, &name, is_suspect_or_dead).await?;
    let Some(verdict) = agent.gossip.why(&member.id()) else {
        let name = agent.name(&member.id());
        let text = match member.status() {
            status if status.is_live() => format!("{name} is {status}: no member suspects it"),
            status => format!("{name} is {status}, and this agent has no record of a suspicion"),
        };
        return Err(ApiError::new(StatusCode::NOT_FOUND, text));
    };
    let now = agent.gossip.now();
    let seconds = |at| now.saturating_duration_since(at).as_secs_f64();
    Ok(Json(Why {
        text: format_evidence(&agent, &verdict),
        accusers: verdict.accusers.iter().map(|id| agent.name(id)).collect(),
        suspected_s: seconds(verdict.suspected),
        declared_s: verdict.declared.map(seconds),
        presumed: verdict.presumed,
        connection: verdict.probe.and_then(|probe| probe.connection).map(|it| it.to_string()),
        member: agent.describe(&member),
    }))
}

/// Measure how fast a member's latest update propagated
///
/// Queries up to 256 other live members for when they received the update. The result does not depend on synchronised
/// clocks.
#[utoipa::path(
    get,
    path = "/v1/members/{member}/spread",
    params(Named),
    responses((status = 200, body = Spread))
)]
pub(super) async fn spread(
    State(agent): AgentState,
    Name(Named { member: name }): Name<Named>,
) -> ApiResult<Json<Spread>> {
    let member = find_or_wait(&agent, &name, Status::is_live).await?;
    Ok(Json(propagation::measure(&agent, &member).await?))
}

/// Returns the evidence as one line, with the names of the suspecting members.
fn format_evidence(agent: &Agent, verdict: &Verdict) -> String {
    let mut text = verdict.to_string();
    for id in &verdict.accusers {
        text = text.replace(&format!("{id:.8}"), &agent.name(id));
    }
    text
}

/// Forget a departed member
///
/// Removes a dead or left member from every member list. Returns 409 for a live member, unless the agent is isolated.
/// An isolated agent removes a live peer only from its own list, until that peer responds.
#[utoipa::path(delete, path = "/v1/members/{member}", params(Named), responses((status = 204)))]
pub(super) async fn forget(
    State(agent): AgentState,
    Name(Named { member: name }): Name<Named>,
) -> ApiResult<StatusCode> {
    let member = find_or_wait(&agent, &name, |status| !status.is_live()).await?;
    agent.gossip.forget(member.id())?;
    Ok(StatusCode::NO_CONTENT)
}

/// Join a cluster
///
/// Contacts each seed and returns its result. The status is 200 even if every seed fails. A seed that fails is not
/// retried.
#[utoipa::path(
    post,
    path = "/v1/join",
    request_body = Join,
    responses((status = 200, body = [Joined]))
)]
pub(super) async fn join(
    State(agent): AgentState,
    Input(Join { seeds }): Input<Join>,
) -> ApiResult<Json<Vec<Joined>>> {
    if seeds.is_empty() {
        return Err(ApiError::bad_request("at least one seed is required, as in 10.0.0.1:7946"));
    }
    let outcomes = agent.gossip.join_once(seeds).await;
    let joined = outcomes.into_iter().map(|outcome| Joined {
        id: outcome.result.as_ref().ok().map(ToString::to_string),
        error: outcome.result.as_ref().err().map(|error| Report(error).to_string()),
        seed: outcome.seed,
    });
    Ok(Json(joined.collect()))
}

/// List this node's tags
///
/// The list includes tags that a failing health check has withdrawn.
#[utoipa::path(get, path = "/v1/tags", responses((status = 200, body = Tags)))]
pub(super) async fn tags(State(agent): AgentState) -> Json<Tags> {
    Json(Tags(agent.own_tags().all.iter().map(|(key, value)| (key.into(), value.into())).collect()))
}

/// Change this node's tags
///
/// Applies all changes atomically, and returns the resulting tags. Changes other than to `name` survive a restart,
/// unless the agent has neither a data directory nor a `tags-file`. Returns 413 if the tags would exceed their size
/// limit, which is 512 bytes by default, and 507 if they have changed but cannot be saved.
#[utoipa::path(
    patch,
    path = "/v1/tags",
    request_body = TagChange,
    responses((status = 200, body = Tags))
)]
pub(super) async fn change_tags(
    State(agent): AgentState,
    Input(TagChange { set, remove }): Input<TagChange>,
) -> ApiResult<Json<Tags>> {
    let is_name = |key: &String| key == "name";
    if remove.iter().any(is_name) || set.get("name").is_some_and(String::is_empty) {
        let text = "the tag `name` is the node's name and cannot be removed or empty: set another name \
             instead";
        return Err(ApiError::bad_request(text));
    }
    // `gossip tags` lists the tags this way, which must not touch the tags file.
    if remove.is_empty() && set.is_empty() {
        return Ok(tags(State(agent)).await);
    }
    agent.change_tags(&remove, &set)?;
    agent.own_tags().record(&remove, &set);
    // The API has only one thread, which must keep renewing leases.
    let saver = Arc::clone(&agent);
    if let Ok(Err(reason)) = tokio::task::spawn_blocking(move || saver.save_tags()).await {
        return Err(ApiError::new(StatusCode::INSUFFICIENT_STORAGE, reason));
    }
    Ok(tags(State(agent)).await)
}

/// Measure the RTT to every other live member
#[utoipa::path(get, path = "/v1/rtt", params(Extent), responses((status = 200, body = [RoundTrip])))]
pub(super) async fn round_trips(
    State(agent): AgentState,
    Options(Extent { first }): Options<Extent>,
) -> ApiResult<Json<Vec<RoundTrip>>> {
    Ok(Json(diagnostics::round_trips(&agent, first).await?))
}

/// Probe the links between all members
///
/// Runs the same check as `gossip reachability`, which can take 8 seconds, and returns one report per live member. The
/// status is 200 even if links are faulty.
#[utoipa::path(get, path = "/v1/reachability", responses((status = 200, body = [Reach])))]
pub(super) async fn reachability(State(agent): AgentState) -> ApiResult<Json<Vec<Reach>>> {
    Ok(Json(diagnostics::reachability(&agent).await?))
}

/// Finds a live member by its name or id.
pub(super) fn find_live(gossip: &Gossip, text: &str) -> ApiResult<Member> {
    find(gossip, text, Status::is_live)
}

/// Like [`find`], but reports that there is no such member only once the agent has the member list.
async fn find_or_wait(
    agent: &Agent,
    text: &str,
    is_wanted: fn(Status) -> bool,
) -> ApiResult<Member> {
    if let Ok(member) = find(&agent.gossip, text, is_wanted) {
        return Ok(member);
    }
    Need::Members.wait(agent).await?;
    find(&agent.gossip, text, is_wanted)
}

/// Finds a member by name, id or id prefix. If several match, as after a restart with a new id, it picks the only one
/// with a wanted status.
fn find(gossip: &Gossip, text: &str, is_wanted: impl Fn(Status) -> bool) -> ApiResult<Member> {
    let mut found = gossip.members();
    if found.iter().any(|member| name_of(member) == text) {
        found.retain(|member| name_of(member) == text);
    } else {
        let digits = text.to_ascii_lowercase();
        found.retain(|member| {
            text.len() >= MIN_ID_PREFIX && member.id().to_string().starts_with(&digits)
        });
    }
    if found.iter().filter(|member| is_wanted(member.status())).count() == 1 {
        found.retain(|member| is_wanted(member.status()));
    }
    match found.len() {
        0 => {
            let text = format!("no member is named {text}: see `gossip members`");
            Err(ApiError::new(StatusCode::NOT_FOUND, text))
        }
        1 => Ok(found.remove(0)),
        count => {
            let ids = list_ids(found.iter().map(|it| (it.id(), it.status())).collect());
            let text = format!("{count} members match {text}: use one of the ids {ids}");
            Err(ApiError::new(StatusCode::CONFLICT, text))
        }
    }
}

/// Lists up to five members by id and status, with the live ones first.
fn list_ids(mut members: Vec<(NodeId, Status)>) -> String {
    members.sort_by_key(|(_, status)| !status.is_live());
    let listed = members.iter().take(5).map(|(id, status)| format!("{id:.8} ({status})"));
    listed.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn live_member_is_listed_however_often_it_has_restarted() {
        let run = |number: u128| {
            let status = if number == 9 { Status::Up } else { Status::Left };
            (NodeId::from_u128(number << 96), status)
        };
        assert_eq!(
            list_ids((1..=9).map(run).collect()),
            "00000009 (up), 00000001 (left), 00000002 (left), 00000003 (left), 00000004 (left)"
        );
    }
}
