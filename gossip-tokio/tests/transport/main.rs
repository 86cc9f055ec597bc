//! Nodes over connections: what the conformance suite does not cover.

#[cfg(feature = "tls")]
mod certificates;
mod custom;
mod evidence;
mod faults;
mod hosts;
mod links;
mod load_balancer;
mod network;
mod nodes;
mod options;
mod overload;
mod pooling;
mod repeatability;
#[cfg(feature = "tls")]
mod resumption;
mod retries;
mod sharing;
mod tcp;
#[cfg(feature = "tls")]
mod tls;
mod topics;
mod watch;

use std::net::SocketAddr;
use std::time::Duration;

use gossip_tokio::{Event, Events, Gossip, MemberEvent, Update, Warning};

/// Limit for anything that a test waits for.
const TIMEOUT: Duration = Duration::from_mins(2);

async fn done<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(TIMEOUT, future).await.expect("it takes too long")
}

/// Waits until all nodes know each other.
async fn converge(nodes: &[Gossip]) {
    let peers = nodes.len() - 1;
    for node in nodes {
        assert!(done(node.until(move |node| node.live_peer_count() == peers)).await);
    }
}

async fn warning(events: &mut Events) -> Warning {
    loop {
        if let Update::Warning(warning) = done(events.next()).await.expect("the node runs") {
            return warning;
        }
    }
}

/// Waits for the warning about a refused connection.
async fn refusal(events: &mut Events) -> (SocketAddr, String) {
    loop {
        if let Warning::ConnectionRefused { peer, reason } = warning(events).await {
            return (peer, reason);
        }
    }
}

/// Takes the events so far. Returns the addresses of the members that were suspected or marked as dead.
fn suspects(events: &mut Events) -> Vec<SocketAddr> {
    let suspect = |update| match update {
        Update::Event(Event::Member(
            MemberEvent::Suspected { member } | MemberEvent::Failed { member, .. },
        )) => Some(*member.address()),
        Update::Lagged { .. } => panic!("events are lost"),
        _ => None,
    };
    std::iter::from_fn(|| events.try_next()).filter_map(suspect).collect()
}

/// Returns the value of the metric `gossip_streams_{name}`.
fn metric(node: &Gossip, name: &str) -> usize {
    let name = format!("gossip_streams_{name}");
    let metric = node.metrics().into_iter().find(|metric| metric.name == name);
    metric.expect("the metric exists").samples[0].value as usize
}
