//! Whether the seeds of a plaintext agent lead to the cluster that its data directory knows.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use futures_util::future::join_all;

use super::record::Record;
use crate::settings::Settings;
use crate::util::net::{NODE_PORT, resolve, with_node_port};

/// Returns whether the new settings look for members, but only in places that the directory does not know.
pub(super) async fn lead_elsewhere(
    old: &Record,
    peers: &[SocketAddr],
    new: &Record,
    settings: &Settings,
) -> bool {
    // An ordinary restart needs no name server.
    if !old.seeds.is_disjoint(&new.seeds) || (old.discover && new.discover) {
        return false;
    }
    let seeds = resolve_each(&new.seeds).await;
    let saved = resolve_each(&old.seeds).await.concat();
    if seeds.iter().flatten().any(|seed| saved.contains(seed) || peers.contains(seed)) {
        return false;
    }
    // A founder often gets the same `join` as the other members later, which names only itself.
    let own = own_addresses(settings).await;
    let is_own = |seed: &Vec<_>| !seed.is_empty() && seed.iter().all(|it| own.contains(it));
    new.discover || !seeds.iter().all(is_own)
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
