//! Measures how quickly a cluster detects a crash, and what failure detection costs.
//!
//! `cargo run -p gossip-tokio --example cluster -- --nodes 100`
//!
//! The nodes run in this process, on loopback sockets. They idle for a few seconds, and then one is killed.

use std::time::{Duration, Instant};

use clap::Parser;
use cpu_time::ProcessTime;
use gossip_tokio::{Config, Gossip, Node, Status};
use serde::Serialize;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// Starts nodes on loopback, measures their traffic, and kills one of them.
#[derive(Parser)]
#[command(name = "cluster")]
struct Args {
    /// The number of nodes, from 2 to 1000. Each uses two file descriptors.
    #[arg(long, value_name = "N", default_value_t = 25)]
    #[arg(value_parser = clap::value_parser!(u16).range(2..=1000))]
    nodes: u16,
    /// Print one JSON object.
    #[arg(long)]
    json: bool,
}

/// The results: delays in seconds, and rates per node per second.
#[derive(Debug, Serialize)]
struct Figures {
    nodes: usize,
    meet_s: f64,
    first_notice_s: f64,
    last_notice_s: f64,
    packets_per_node_s: f64,
    bytes_per_node_s: f64,
    cpu_us_per_node_s: f64,
}

type Failure = Box<dyn std::error::Error>;

async fn measure(size: usize, idle: Duration) -> Result<Figures, Failure> {
    let begin = Instant::now();
    let mut nodes: Vec<Gossip> = Vec::new();
    for _ in 0..size {
        let node = gossip_tokio::bind("127.0.0.1:0").cluster("example").config(Config::local());
        // The first node is the seed for the rest.
        nodes.push(node.seeds(nodes.first().map(Gossip::local_addr)).start().await?);
    }
    let (_, meet_s) =
        wait_for_all(&nodes, begin, move |node| node.live_peer_count() == size - 1).await?;

    sleep(Duration::from_secs(2)).await; // let the join traffic die down
    let begin = Instant::now();
    let cpu = ProcessTime::now();
    let (datagrams_before, bytes_before) = sent(&nodes);
    sleep(idle).await;
    let (datagrams_after, bytes_after) = sent(&nodes);
    let node_seconds = begin.elapsed().as_secs_f64() * size as f64;
    let cpu_us_per_node_s = cpu.elapsed().as_secs_f64() * 1e6 / node_seconds;

    let victim = nodes.swap_remove(size / 2);
    let id = victim.id();
    let begin = Instant::now();
    victim.shutdown().await; // looks like a crash
    let is_dead = move |node: &Node| node.member(&id).is_some_and(|m| m.status() == Status::Dead);
    let (first_notice_s, last_notice_s) = wait_for_all(&nodes, begin, is_dead).await?;
    Ok(Figures {
        nodes: size,
        meet_s,
        first_notice_s,
        last_notice_s,
        packets_per_node_s: (datagrams_after - datagrams_before) as f64 / node_seconds,
        bytes_per_node_s: (bytes_after - bytes_before) as f64 / node_seconds,
        cpu_us_per_node_s,
    })
}

/// Waits until a condition holds on all nodes. Returns the delay of the first and the last node, in seconds.
async fn wait_for_all(
    nodes: &[Gossip],
    begin: Instant,
    condition: impl Fn(&Node) -> bool + Clone + Send + 'static,
) -> Result<(f64, f64), Failure> {
    let mut waiting: JoinSet<_> = nodes.iter().map(|node| node.until(condition.clone())).collect();
    let mut times = Vec::new();
    while timeout(Duration::from_secs(60), waiting.join_next()).await?.is_some() {
        times.push(begin.elapsed().as_secs_f64());
    }
    Ok((times[0], times[times.len() - 1]))
}

/// Returns the total number of datagrams and bytes so far.
fn sent(nodes: &[Gossip]) -> (u64, u64) {
    let mut datagrams = 0;
    let mut bytes = 0;
    for node in nodes {
        let traffic = node.stats().traffic;
        datagrams += traffic.datagrams_sent;
        bytes += traffic.datagram_bytes_sent;
    }
    (datagrams, bytes)
}

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let args = Args::parse();
    let figures = measure(args.nodes.into(), Duration::from_secs(4)).await?;
    if args.json {
        println!("{}", serde_json::to_string(&figures)?);
        return Ok(());
    }
    let Figures { nodes, meet_s, first_notice_s, last_notice_s, .. } = figures;
    println!("{nodes} nodes converged after {meet_s:.2} s");
    println!(
        "killed one node: first detected after {first_notice_s:.2} s, known to all after {last_notice_s:.2} s"
    );
    println!(
        "idle, per node per second: {:.1} packets, {:.0} bytes, {:.0} us of CPU",
        figures.packets_per_node_s, figures.bytes_per_node_s, figures.cpu_us_per_node_s
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn all_nodes_detect_a_crash() {
        let figures = measure(5, Duration::from_millis(100)).await.unwrap();
        assert!(figures.first_notice_s > 0.0, "{figures:?}");
        assert!(figures.last_notice_s < 30.0, "{figures:?}");
    }
}
