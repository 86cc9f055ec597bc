//! The cluster name, if `GOSSIP_CLUSTER` has surrounding whitespace.
//!
//! Some releases keep the whitespace and others trim it, so an upgraded agent has to find out which name its cluster
//! uses. Only positive evidence selects the untrimmed name: a seed also rejects a node with the wrong encryption key.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use gossip_core::{Epoch, Instant, Local, Node, NodeId};
use gossip_driver::adapter::frame;
use gossip_tokio::files::KeysFile;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::Settings;
use super::options::{AgentOptions, Udp};
use crate::util::net::resolve;

/// The default port of a node.
pub(super) const PORT: u16 = 7946;

/// Timeout for probing the seeds with one cluster name.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the value of `GOSSIP_CLUSTER` if it is `cluster` with surrounding whitespace.
pub(crate) fn untrimmed(cluster: &str) -> Option<String> {
    std::env::var("GOSSIP_CLUSTER").ok().filter(|name| name != cluster && name.trim() == cluster)
}

/// Switches to the untrimmed name if the keys file has it or, without such a file, if the seeds accept only that name.
///
/// The keys file even overrides `--cluster`, because it opens under no other name. The seeds do not.
pub(crate) async fn restore_whitespace(settings: &mut Settings, options: &AgentOptions) {
    let trimmed = &settings.cluster;
    let Some(untrimmed) = untrimmed(trimmed) else { return };
    if is_stored(settings, trimmed) {
        return;
    }
    if is_stored(settings, &untrimmed)
        || (!options.has_cluster_flag
            && is_accepted(settings, &untrimmed).await
            && !is_accepted(settings, trimmed).await)
    {
        settings.cluster = untrimmed;
    }
}

/// Returns whether the keys file was written under this name.
fn is_stored(settings: &Settings, cluster: &str) -> bool {
    settings.data_dir.as_ref().is_some_and(|dir| {
        matches!(KeysFile::new(dir.join("keys"), cluster, &settings.config()).load(), Ok(Some(_)))
    })
}

/// Returns whether any seed belongs to the cluster with this name.
async fn is_accepted(settings: &Settings, cluster: &str) -> bool {
    // An agent that uses only streams sends nothing outside them.
    if settings.transport.as_ref().is_some_and(|transport| transport.udp == Udp::Off) {
        return false;
    }
    let seeds = settings.join.iter().map(async |seed| {
        let addresses = resolve(seed, PORT).await.unwrap_or_default();
        let accepts = async |address| probe(settings, cluster, address).await.unwrap_or(false);
        any(addresses.into_iter().map(accepts)).await
    });
    timeout(PROBE_TIMEOUT, any(seeds)).await.unwrap_or(false)
}

/// Runs futures concurrently until one returns `true`.
async fn any(futures: impl Iterator<Item: Future<Output = bool>>) -> bool {
    FuturesUnordered::from_iter(futures).any(std::future::ready).await
}

/// Returns whether a seed accepts an empty frame. Unlike a join, that adds no member.
async fn probe(settings: &Settings, cluster: &str, seed: SocketAddr) -> io::Result<bool> {
    let mut stream = TcpStream::connect(seed).await?;
    let id = NodeId::from_u128(rand::random());
    let local = Local::new(id, Epoch::default(), stream.local_addr()?)
        .cluster(cluster)
        .key_ring(settings.keys.clone().unwrap_or_default());
    let node = Node::new(Instant::ORIGIN, local, settings.config(), rand::random());
    let mut request = node.map_err(io::Error::other)?.empty_frame();
    frame::wrap(&mut request);
    stream.write_all(&request).await?;
    let mut prefix = [0; frame::PREFIX];
    stream.read_exact(&mut prefix).await?;
    Ok(prefix != frame::REFUSAL)
}
