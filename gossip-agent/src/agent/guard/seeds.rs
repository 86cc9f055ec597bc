//! Whether the seeds of a plaintext agent lead to the cluster that its data directory knows.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use futures_util::future::join_all;

use super::record::Record;
use crate::settings::Settings;
use crate::util::net::{NODE_PORT, resolve, with_node_port};

/// Returns whether the new settings look for members, but only in places that the directory does not know.
///
/// Such settings are harmless if the directory has never looked for members, has met none, and has no keys.
pub(super) async fn lead_elsewhere(
    old: &Record,
    peers: &[SocketAddr],
    has_keys: impl FnOnce() -> bool,
    new: &Record,
    settings: &Settings,
) -> bool {
    // An ordinary restart needs no name server.
    if (old.seeds == new.seeds && old.discover == new.discover) || (old.discover && new.discover) {
        return false;
    }
    let own = own_addresses(settings).await;
    let seeds = other_seeds(&new.seeds, &own).await;
    let saved = other_seeds(&old.seeds, &own).await;
    let is_known =
        |address| peers.contains(address) || saved.values().any(|it| it.contains(address));
    if seeds
        .iter()
        .any(|(name, addresses)| saved.contains_key(name) || addresses.iter().any(is_known))
    {
        return false;
    }
    let is_unused = saved.is_empty() && !old.discover && peers.is_empty() && !has_keys();
    (new.discover || !seeds.is_empty()) && !is_unused
}

/// Returns the new seeds that are this agent itself.
pub(super) async fn own_seeds(old: &Record, new: &Record, settings: &Settings) -> BTreeSet<String> {
    // An ordinary restart needs no name server.
    if old.seeds == new.seeds {
        return BTreeSet::new();
    }
    let others = other_seeds(&new.seeds, &own_addresses(settings).await).await;
    new.seeds.iter().filter(|name| !others.contains_key(name)).cloned().collect()
}

/// Resolves seeds, and omits this agent, which may be a seed of any cluster.
async fn other_seeds<'a>(
    names: &'a BTreeSet<String>,
    own: &[SocketAddr],
) -> BTreeMap<&'a String, Vec<SocketAddr>> {
    let mut seeds = BTreeMap::from_iter(names.iter().zip(resolve_each(names).await));
    seeds.retain(|_, addresses| {
        let is_unresolved = addresses.is_empty();
        addresses.retain(|address| !own.contains(address));
        is_unresolved || !addresses.is_empty()
    });
    seeds
}

/// Returns the addresses of each name, and none for a name that does not resolve.
async fn resolve_each(names: &BTreeSet<String>) -> Vec<Vec<SocketAddr>> {
    let lookups = join_all(names.iter().map(|name| resolve(name, NODE_PORT))).await;
    lookups.into_iter().map(Result::unwrap_or_default).collect()
}

/// Returns the addresses at which this agent would reach itself.
async fn own_addresses(settings: &Settings) -> Vec<SocketAddr> {
    let mut own = resolve(&with_node_port(&settings.bind), NODE_PORT).await.unwrap_or_default();
    let Some(&bind) = own.first() else { return own };
    if bind.ip().is_unspecified() {
        let interfaces = if_addrs::get_if_addrs().unwrap_or_default();
        own.extend(interfaces.iter().map(|it| SocketAddr::new(it.ip(), bind.port())));
    }
    if let Some(address) = &settings.advertise {
        own.extend(resolve(address, bind.port()).await.unwrap_or_default());
    }
    own
}
