//! Prometheus HTTP service discovery.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use gossip_tokio::{Member, Tags};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::input::{AgentState, Options};
use crate::state::name_of;
use crate::util::service;

/// The members to list.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Filter {
    /// Name of the tag that holds the port to scrape, as in `metrics=9100`, or a host and port.
    tag: Option<String>,
}

/// A target with its labels.
#[derive(Serialize, ToSchema)]
pub(super) struct TargetGroup {
    /// One address, as `host:port`.
    targets: [String; 1],
    /// `__meta_gossip_name`, `__meta_gossip_id`, `__meta_gossip_cluster`, and one for each tag, as in
    /// `__meta_gossip_tag_zone`.
    labels: BTreeMap<String, String>,
}

/// List Prometheus scrape targets
///
/// Implements Prometheus HTTP service discovery for the members that are up or suspect. With `tag`, members whose tag
/// is missing or holds no valid port are omitted. Without `tag`, each target is the member's gossip address.
#[utoipa::path(
    get,
    path = "/v1/targets",
    params(Filter),
    responses((status = 200, body = [TargetGroup]))
)]
pub(super) async fn targets(
    State(agent): AgentState,
    Options(Filter { tag }): Options<Filter>,
) -> Json<Vec<TargetGroup>> {
    let mut members = agent.gossip.live_members();
    members.retain(|member| service::is_serving(member.status()));
    let group = |member: &Member| {
        let tags: Tags = agent.tags_of(member);
        let target = match &tag {
            Some(key) => target(member, tags.get(key)?)?,
            None => member.address().to_string(),
        };
        Some(TargetGroup { targets: [target], labels: labels(&agent.cluster, member, &tags) })
    };
    Json(members.iter().filter_map(group).collect())
}

/// Returns the target that the value of a tag names, if it is a port or a host with a port.
fn target(member: &Member, value: &str) -> Option<String> {
    if let Some(address) = service::address(value, member.address().ip()) {
        return Some(address.to_string());
    }
    let (host, port) = value.split_once(':')?;
    let is_usual = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    let is_host = !host.is_empty() && host.chars().all(is_usual);
    (is_host && port.parse::<u16>().is_ok()).then(|| value.into())
}

fn labels(cluster: &str, member: &Member, tags: &Tags) -> BTreeMap<String, String> {
    let own =
        [("name", name_of(member)), ("id", member.id().to_string()), ("cluster", cluster.into())];
    let own = own.map(|(label, value)| (format!("__meta_gossip_{label}"), value));
    let tags = tags.iter().map(|(key, value)| {
        let key = key.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        (format!("__meta_gossip_tag_{key}"), value.into())
    });
    own.into_iter().chain(tags).collect()
}
