//! Commands that choose members: by key, or by distance.

use super::members::{namesakes, print};
use super::text::{millis, pairs, plain, say, say_json};
use super::{Ask, Client, Fault};
use crate::api::types::{Distance, Member};
use crate::cli::{Nearest, Owners};
use crate::client::part;

/// Prints the owners of a key, the first one first.
pub(super) async fn owners(options: &Owners) -> Result<(), Fault> {
    let Owners { key, count, tags, apart, weight, ask } = options;
    let options = [
        ("key", Some(key.clone())),
        ("count", Some(count.to_string())),
        ("apart", apart.clone()),
        ("weight", weight.clone()),
    ];
    list("/v1/owners", options, tags, ask).await
}

/// Prints the members that are up, the nearest first.
pub(super) async fn nearest(options: &Nearest) -> Result<(), Fault> {
    let Nearest { tags, count, ask } = options;
    list("/v1/nearest", [("count", count.map(|count| count.to_string()))], tags, ask).await
}

/// Prints the members with these tags that a route lists.
async fn list<const N: usize>(
    route: &str,
    options: [(&str, Option<String>); N],
    tags: &[String],
    ask: &Ask,
) -> Result<(), Fault> {
    let tags = pairs(tags)?.into_iter().map(|(key, value)| ("tag", Some(format!("{key}={value}"))));
    let option = |(name, value): (&str, Option<String>)| Some(format!("{name}={}", part(&value?)));
    let options: Vec<_> = options.into_iter().chain(tags).filter_map(option).collect();
    let members: Vec<Member> =
        Client::new(ask)?.get(&format!("{route}?{}", options.join("&"))).await?;
    print(&members, &namesakes(&members), ask)
}

/// Prints the round trip between two members.
pub(super) async fn distance(one: &str, other: &str, ask: &Ask) -> Result<(), Fault> {
    let path = format!("/v1/members/{}/rtt/{}", part(one), part(other));
    let distance: Distance = Client::new(ask)?.get(&path).await?;
    if ask.json {
        return say_json(&distance);
    }
    let Distance { from, to, rtt_ms } = distance;
    say(format_args!("{} between {} and {}", millis(rtt_ms), plain(&from), plain(&to)))
}
