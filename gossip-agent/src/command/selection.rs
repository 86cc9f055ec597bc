//! Commands that choose members: by key, or by distance.

use super::input::tag_filters;
use super::members::{print, retain_named};
use super::output::{duplicate_names, millis, print_json, print_json_list, print_line};
use crate::api_types::Member;
use crate::cli::{ClientOptions, Nearest, Owners, Stale};
use crate::client::{CliError, CliResult, Client, url_encode};
use crate::util::text::{print_stderr, sanitize};

/// Prints the owners of a shard key, primary owner first.
pub(super) async fn owners(options: &Owners) -> CliResult {
    let Owners { key, count, tags, apart, weight, stale, common } = options;
    let options = [
        ("owners", Some(key.clone())),
        ("count", Some(count.to_string())),
        ("apart", apart.clone()),
        ("weight", weight.clone()),
    ];
    let owners = list(&options, tags, *stale, common).await?;
    // Otherwise a typo in a tag name would silently change the owners.
    for key in apart.iter().chain(weight) {
        if owners.iter().all(|owner| !owner.tags.contains_key(key)) {
            print_stderr(format_args!("note: no owner has the tag `{}`", sanitize(key)));
        }
    }
    let mut weights = owners.iter().filter_map(|owner| owner.tags.get(weight.as_ref()?));
    let is_weight =
        |text: &str| text.trim().parse().is_ok_and(|it: f64| it.is_finite() && it >= 0.0);
    if let Some(text) = weights.find(|text| !is_weight(text)) {
        print_stderr(format_args!(
            "note: `{}` is not a valid weight, and counts as 1",
            sanitize(text)
        ));
    }
    Ok(())
}

/// Prints the members that are up, the nearest first.
pub(super) async fn nearest(options: &Nearest) -> CliResult {
    let Nearest { tags, count, stale, common } = options;
    let count = count.map(|count| count.to_string());
    list(&[("nearest", Some("true".into())), ("count", count)], tags, *stale, common).await?;
    Ok(())
}

/// Prints and returns the members that match the options and tags. Fails if there are none.
async fn list(
    options: &[(&str, Option<String>)],
    tags: &[String],
    stale: Stale,
    common: &ClientOptions,
) -> CliResult<Vec<Member>> {
    let mut query = Vec::new();
    for (name, value) in options {
        if let Some(value) = value {
            query.push(format!("{name}={}", url_encode(value)));
        }
    }
    for (key, value) in tag_filters(tags)? {
        let filter = value.map(|value| format!("{key}={value}")).unwrap_or(key);
        query.push(format!("tag={}", url_encode(&filter)));
    }
    let members: Vec<Member> =
        Client::gated(common, stale)?.get(&format!("/v1/members?{}", query.join("&"))).await?;
    if members.is_empty() {
        return Err(CliError::Refused("no members match: see `gossip members`".into()));
    }
    if common.json {
        print_json_list("members", &members)?;
    } else {
        print(&members, &duplicate_names(&members))?;
    }
    Ok(members)
}

/// Prints the estimated RTT between two members.
pub(super) async fn distance(
    one: &str,
    other: &str,
    stale: Stale,
    common: &ClientOptions,
) -> CliResult {
    let path = format!("/v1/members?from={}", url_encode(one));
    let mut members: Vec<Member> = Client::gated(common, stale)?.get(&path).await?;
    members.retain(|member| !["dead", "left"].contains(&member.status.as_str()));
    retain_named(&mut members, other, |member| [&member.name, &member.id]);
    let text = match &members[..] {
        [Member { name, rtt_ms: Some(rtt), .. }] if common.json => {
            return print_json(&serde_json::json!({ "from": one, "to": name, "rtt_ms": rtt }));
        }
        [Member { name, rtt_ms: Some(rtt), .. }] => {
            return print_line(format_args!(
                "{} between {} and {}",
                millis(*rtt),
                sanitize(one),
                sanitize(name)
            ));
        }
        [_] => format!(
            "the RTT between {one} and {other} is unknown: both need a `zone` tag, and zones are \
             measured a few seconds after a change"
        ),
        [] => format!("no live member is named {other}: see `gossip members`"),
        _ => format!("several members match {other}: use an id instead"),
    };
    Err(CliError::Refused(text))
}
