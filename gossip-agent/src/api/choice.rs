//! The choice of members: the owners of a key, the nearest ones, and how far apart two are.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use gossip_tokio::Member;
use serde::Deserialize;
use utoipa::IntoParams;

use super::error::{Answer, Refusal};
use super::input::{Name, Options};
use super::members::find_live;
use super::types::{self, Distance};
use crate::agent::state::{Agent, millis, name_of};

/// The options of a URL in their order. A struct could not take one that is repeated.
type Pairs = Vec<(String, String)>;

/// The members to choose from.
#[derive(Default, IntoParams)]
#[into_params(parameter_in = Query)]
struct Among {
    /// Only members with this tag, as in `role=cache`. Repeatable.
    #[param(required = false)]
    tag: Vec<String>,
    /// Largest number of members. Without it, /v1/owners lists one and /v1/nearest all.
    count: Option<usize>,
}

/// A key, and how its owners are spread.
#[derive(Default, IntoParams)]
#[into_params(parameter_in = Query)]
struct Placement {
    /// Any text that names the work or the data.
    #[param(required = true)]
    key: Option<String>,
    /// A tag in which the owners differ as far as they can, such as `zone`.
    apart: Option<String>,
    /// A tag with the weight of each member, which is 1 without it.
    weight: Option<String>,
}

/// Two members.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Path)]
pub(super) struct Ends {
    /// Name of a member, its id or the first digits of it.
    member: String,
    /// The same of another one.
    other: String,
}

impl Among {
    /// Takes an option. The others of the route have these names.
    fn take(&mut self, name: &str, value: String, others: &str) -> Answer<()> {
        match name {
            "tag" if value.contains('=') => self.tag.push(value),
            "tag" => return Err(Refusal::bad(format!("the tag `{value}` must be KEY=VALUE"))),
            "count" => {
                let wrong =
                    |_| Refusal::bad(format!("the count `{value}` is no number of members"));
                self.count = Some(value.parse().map_err(wrong)?);
            }
            _ => {
                let text = format!("`{name}` is no option: choose among {others}tag, count");
                return Err(Refusal::bad(text));
            }
        }
        Ok(())
    }

    fn fits(&self, member: &Member) -> bool {
        let mut tags = self.tag.iter().filter_map(|tag| tag.split_once('='));
        tags.all(|(key, value)| member.tag(key) == Some(value))
    }
}

/// List the owners of a key
///
/// All agents and libraries that know the same members name the same ones, in the same order.
#[utoipa::path(
    get,
    path = "/v1/owners",
    params(Placement, Among),
    responses((status = 200, body = [types::Member]))
)]
pub(super) async fn owners(
    State(agent): State<Arc<Agent>>,
    Options(options): Options<Pairs>,
) -> Answer<Json<Vec<types::Member>>> {
    let (mut placement, mut among) = (Placement::default(), Among::default());
    for (name, value) in options {
        match name.as_str() {
            "key" => placement.key = Some(value),
            "apart" => placement.apart = Some(value),
            "weight" => placement.weight = Some(value),
            name => among.take(name, value, "key, apart, weight, ")?,
        }
    }
    let Placement { key, apart, weight } = placement;
    let key = key.ok_or_else(|| Refusal::bad("name a key, as in /v1/owners?key=job-7"))?;
    let owners = agent.gossip.owners(key).among(|member| among.fits(member));
    let owners = apart.iter().fold(owners, |owners, tag| owners.apart(tag));
    let owners = weight.iter().fold(owners, |owners, tag| owners.weighted(tag));
    let owners = owners.take(among.count.unwrap_or(1));
    Ok(Json(owners.iter().map(|member| describe(&agent, member)).collect()))
}

/// List the members that are up, the nearest first
///
/// This agent comes first, then its zone, its region and all others, each by round trip. Nothing is sent for it.
#[utoipa::path(
    get,
    path = "/v1/nearest",
    params(Among),
    responses((status = 200, body = [types::Member]))
)]
pub(super) async fn nearest(
    State(agent): State<Arc<Agent>>,
    Options(options): Options<Pairs>,
) -> Answer<Json<Vec<types::Member>>> {
    let mut among = Among::default();
    options.into_iter().try_for_each(|(name, value)| among.take(&name, value, ""))?;
    let members = agent.gossip.nearest(|member| among.fits(member));
    let members = members.iter().take(among.count.unwrap_or(usize::MAX));
    Ok(Json(members.map(|member| describe(&agent, member)).collect()))
}

/// Tell the round trip between any two members
///
/// It is that between their zones, unless this agent is one of them and watches the other.
#[utoipa::path(
    get,
    path = "/v1/members/{member}/rtt/{other}",
    params(Ends),
    responses((status = 200, body = Distance))
)]
pub(super) async fn distance(
    State(agent): State<Arc<Agent>>,
    Name(Ends { member, other }): Name<Ends>,
) -> Answer<Json<Distance>> {
    let ends = [find_live(&agent.gossip, &member)?, find_live(&agent.gossip, &other)?];
    let [from, to] = ends.each_ref().map(name_of);
    if let Some(gone) = ends.iter().find(|member| !member.status().is_live()) {
        let text = format!("{} is not live: its status is {}", name_of(gone), gone.status());
        return Err(Refusal::new(StatusCode::NOT_FOUND, text));
    }
    if let Some(rtt) = agent.gossip.rtt(&ends[0].id(), &ends[1].id()) {
        return Ok(Json(Distance { from, to, rtt_ms: millis(rtt) }));
    }
    let reason = match ends.iter().find(|member| member.tag("zone").is_none_or(str::is_empty)) {
        Some(member) => format!("{} names no zone in a tag `zone`", name_of(member)),
        None => {
            "zones are measured some seconds after a change, if no member is of the first release"
                .into()
        }
    };
    let text = format!("the round trip between {from} and {to} is unknown: {reason}");
    Err(Refusal::new(StatusCode::NOT_FOUND, text))
}

/// Describes a member with the round trip by which the node ranks it.
fn describe(agent: &Agent, member: &Member) -> types::Member {
    let rtt = agent.gossip.rtt(&agent.gossip.id(), &member.id());
    types::Member { rtt_ms: rtt.map(millis), ..agent.describe(member) }
}
