//! The list of members: all of them, the owners of a key, or the nearest ones.

use std::str::FromStr;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use gossip_tokio::{Member, NodeId};
use utoipa::IntoParams;
use utoipa::openapi::Array;

use super::error::{ApiError, ApiResult};
use super::input::{AgentState, Options};
use super::members::find_live;
use crate::api_types::{self, STATUSES};
use crate::state::{Agent, millis};

/// The filter for all statuses of members that have not departed.
const LIVE: &str = "live";

/// The members to list, and their order.
#[derive(Default, IntoParams)]
#[into_params(parameter_in = Query)]
struct Selection {
    #[param(required = false, schema_with = statuses)]
    status: Vec<String>,
    /// Filter by tag: `role=cache`, or `role` for any value. If repeated, a member must have all the tags.
    #[param(required = false)]
    tag: Vec<String>,
    /// Maximum number of members. The default is 1 with `owners`, and unlimited otherwise.
    count: Option<usize>,
    /// List the owners of this shard key, primary owner first. All nodes with the same member list return the same
    /// owners.
    owners: Option<String>,
    /// With `owners`, spread the owners across different values of this tag, such as `zone`, where possible.
    apart: Option<String>,
    /// With `owners`, weight each member by the number in this tag. A missing or invalid weight counts as 1.
    weight: Option<String>,
    /// List the members that are up, nearest first: this agent, its zone, its region, then the rest, each sorted by
    /// RTT.
    nearest: Option<bool>,
    /// Name or id of a live member. `rtt_ms` is then the RTT from that member, if zones or probes provide an estimate.
    from: Option<String>,
}

impl Selection {
    /// Parses the query parameters by hand, because serde cannot collect a repeated parameter into a struct.
    fn read(options: Vec<(String, String)>) -> ApiResult<Self> {
        let mut selection = Self::default();
        for (name, value) in options {
            match name.as_str() {
                "status" => selection.status.extend(value.split(',').map(|it| it.trim().into())),
                "tag" if value.is_empty() => {
                    return Err(ApiError::bad_request("`tag` is empty: expected KEY or KEY=VALUE"));
                }
                "tag" => selection.tag.push(value),
                "count" => set(&mut selection.count, &name, &value)?,
                "owners" => set(&mut selection.owners, &name, &value)?,
                "apart" => set(&mut selection.apart, &name, &value)?,
                "weight" => set(&mut selection.weight, &name, &value)?,
                "nearest" => set(&mut selection.nearest, &name, &value)?,
                "from" => set(&mut selection.from, &name, &value)?,
                _ => {
                    return Err(ApiError::bad_request(format!(
                        "unknown field `{name}`: see /v1/openapi.json"
                    )));
                }
            }
        }
        selection.validate().map_err(ApiError::bad_request)?;
        Ok(selection)
    }

    fn validate(&self) -> Result<(), String> {
        for status in &self.status {
            if status != LIVE && !STATUSES.contains(&status.as_str()) {
                let known = STATUSES.join(", ");
                return Err(format!("unknown status `{status}`: expected one of {known}, {LIVE}"));
            }
        }
        if self.owners.is_some() && self.is_nearest() {
            return Err("`owners` and `nearest` cannot be combined".into());
        }
        if self.owners.is_none() && (self.apart.is_some() || self.weight.is_some()) {
            return Err("`apart` and `weight` require `owners`, as in owners=job-7".into());
        }
        Ok(())
    }

    fn is_nearest(&self) -> bool {
        self.nearest == Some(true)
    }

    fn matches(&self, agent: &Agent, member: &Member) -> bool {
        let has_status = |status: &String| match status.as_str() {
            LIVE => member.status().is_live(),
            status => status == member.status().to_string(),
        };
        let has_tag = |tag: &String| match tag.split_once('=') {
            Some((key, value)) => agent.has_tag(member, key, Some(value)),
            None => agent.has_tag(member, tag, None),
        };
        (self.status.is_empty() || self.status.iter().any(has_status))
            && self.tag.iter().all(has_tag)
    }

    /// Returns the matching members in the requested order.
    fn members(&self, agent: &Agent) -> Vec<Member> {
        let matches = |member: &Member| self.matches(agent, member);
        if let Some(key) = &self.owners {
            let mut owners = agent.gossip.owners(key).among(matches);
            if let Some(tag) = &self.apart {
                owners = owners.apart(tag);
            }
            if let Some(tag) = &self.weight {
                owners = owners.weighted(tag);
            }
            owners.take(self.count.unwrap_or(1))
        } else if self.is_nearest() {
            agent.gossip.nearest(matches)
        } else {
            agent.members().into_iter().filter(matches).collect()
        }
    }
}

/// Returns the schema of the status filter.
fn statuses() -> Array {
    let mut status = api_types::status();
    status.enum_values.get_or_insert_default().push(LIVE.into());
    Array::new(status)
}

/// Reads an option that may be given once.
fn set<T: FromStr>(option: &mut Option<T>, name: &str, value: &str) -> ApiResult<()> {
    let wrong = |_| ApiError::bad_request(format!("invalid value `{value}` for `{name}`"));
    match option.replace(value.parse().map_err(wrong)?) {
        Some(_) => Err(ApiError::bad_request(format!("duplicate field `{name}`"))),
        None => Ok(()),
    }
}

/// List members
///
/// Lists all members by default, including dead and left ones. To filter by `status`, repeat it or pass a list such as
/// `up,suspect`. `live` means up, leaving or suspect. A member must have one of the statuses and all of the tags.
///
/// This agent comes first and the rest are sorted by name, unless `owners` or `nearest` sets the order.
#[utoipa::path(
    get,
    path = "/v1/members",
    params(Selection),
    responses((status = 200, body = [api_types::Member]))
)]
pub(super) async fn members(
    State(agent): AgentState,
    Options(options): Options<Vec<(String, String)>>,
) -> ApiResult<Json<Vec<api_types::Member>>> {
    let selection = Selection::read(options)?;
    let from = match &selection.from {
        Some(name) => Some(find_live_id(&agent, name)?),
        // With `nearest`, show the RTTs by which the node ranked the members.
        None => selection.is_nearest().then(|| agent.gossip.id()),
    };
    let describe = |member: &Member| {
        let mut described = agent.describe(member);
        if let Some(from) = &from {
            described.rtt_ms = agent.gossip.rtt(from, &member.id()).map(millis);
        }
        described
    };
    let members = selection.members(&agent);
    Ok(Json(members.iter().take(selection.count.unwrap_or(usize::MAX)).map(describe).collect()))
}

/// Returns the id of a live member.
fn find_live_id(agent: &Agent, name: &str) -> ApiResult<NodeId> {
    let member = find_live(&agent.gossip, name)?;
    if !member.status().is_live() {
        let text = format!("{name} is not live: its status is {}", member.status());
        return Err(ApiError::new(StatusCode::NOT_FOUND, text));
    }
    Ok(member.id())
}
