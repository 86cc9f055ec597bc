//! `.ci/run durable`

mod etcd;
mod gossip;

use std::net::TcpListener;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use bytes::Bytes;
use clap::Parser;
use tokio::process::Child;
use tokio::task::{JoinSet, LocalSet};

const MEMBERS: usize = 3;

const VALUE: Bytes = Bytes::from_static(&[b'v'; 100]);

/// Durable writes of three gossip agents and of three etcd members (requires Linux and `etcd`)
///
/// Setup:
/// - Both clusters run on loopback with their defaults, and keep their data in --dir. They take turns.
/// - The agents encrypt their gossip, and their HTTP API checks a token. etcd uses plaintext gRPC.
/// - Each client sends its next write once the last has succeeded. Values have 100 bytes.
/// - Clients use either one member, which for etcd is the leader, or all three. An agent's clients have a
///   connection each, and an etcd member's clients share one.
/// - All --keys are written once before the first round.
///
/// Metrics, as medians over the rounds:
/// - Successful writes per second, and their median and 99th percentile latency.
/// - Bytes that all members together wrote to the disk, per write (`write_bytes` in /proc/PID/io).
///
/// Interpretation:
/// - etcd also gives consensus: a write succeeds once two members have synced it, and is linearizable. An
///   agent's write succeeds once that agent has synced it. Its peers sync it in the background.
#[derive(Parser)]
#[command(verbatim_doc_comment)]
struct Options {
    /// The program `gossip`
    #[arg(long)]
    agent: PathBuf,
    /// A directory on the disk to measure
    #[arg(long, default_value = ".")]
    dir: PathBuf,
    /// The number of distinct keys
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..))]
    keys: u64,
    /// The duration of each measurement
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// The number of rounds
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..))]
    rounds: u64,
}

/// Three running members. Dropping it kills them.
trait Cluster {
    type Client: Client + 'static;

    fn processes(&self) -> &[Child];

    /// Connects to a member. Member 0 is the leader, if there is one.
    async fn connect(&self, member: usize) -> Result<Self::Client>;
}

trait Client {
    /// Writes a key, and waits until that is durable.
    async fn put(&mut self, key: String, value: Bytes) -> Result<()>;
}

#[derive(Clone, Copy)]
struct Load {
    clients: usize,
    members: usize,
}

/// Writes per second, the median and p99 latency in milliseconds, and disk bytes per write.
type Sample = [f64; 4];

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    LocalSet::new().run_until(compare(Options::parse())).await
}

async fn compare(options: Options) -> Result<()> {
    let dir = tempfile::tempdir_in(&options.dir)?;
    let agents = gossip::Agents::start(&options.agent, dir.path()).await?;
    let etcd = etcd::Members::start(dir.path()).await?;
    let filling = Load { clients: 64, members: MEMBERS };
    write(&agents, filling, options.keys, |write| write < options.keys).await?;
    write(&etcd, filling, options.keys, |write| write < options.keys).await?;

    println!(
        "| Clients | Members used | System | Writes/s | Median (ms) | p99 (ms) | Disk bytes per write |"
    );
    println!("| --- | --- | --- | --- | --- | --- | --- |");
    for (clients, members) in [(1, 1), (64, 1), (64, MEMBERS)] {
        let load = Load { clients, members };
        let mut ours = Vec::new();
        let mut theirs = Vec::new();
        for _ in 0..options.rounds {
            ours.push(measure(&agents, load, &options).await?);
            theirs.push(measure(&etcd, load, &options).await?);
        }
        for (system, samples) in [("gossip", ours), ("etcd", theirs)] {
            let median =
                |figure: usize| quantile(samples.iter().map(|it| it[figure]).collect(), 0.5);
            let [rate, latency, p99, bytes] = std::array::from_fn(median);
            println!(
                "| {clients} | {members} | {system} | {rate:.0} | {latency:.2} | {p99:.2} | {bytes:.0} |"
            );
        }
    }
    Ok(())
}

async fn measure(cluster: &impl Cluster, load: Load, options: &Options) -> Result<Sample> {
    let bytes_before = disk_bytes(cluster)?;
    let begin = Instant::now();
    let end = begin + Duration::from_secs(options.seconds);
    let latencies = write(cluster, load, options.keys, |_| Instant::now() < end).await?;
    let writes = latencies.len() as f64;
    let rate = writes / begin.elapsed().as_secs_f64();
    // Replication and compaction must not run into the other system's turn.
    tokio::time::sleep(Duration::from_secs(2)).await;
    let bytes = (disk_bytes(cluster)? - bytes_before) as f64 / writes;
    Ok([rate, quantile(latencies.clone(), 0.5), quantile(latencies, 0.99), bytes])
}

/// Writes the keys in turn for as long as `continues` accepts the number of the write. Returns the latencies.
async fn write<C: Cluster>(
    cluster: &C,
    load: Load,
    keys: u64,
    continues: impl Fn(u64) -> bool,
) -> Result<Vec<f64>> {
    let mut idle = Vec::new();
    for client in 0..load.clients {
        idle.push(cluster.connect(client % load.members).await?);
    }
    let mut busy = JoinSet::new();
    let mut latencies = Vec::new();
    let mut next = 0;
    loop {
        while continues(next)
            && let Some(mut client) = idle.pop()
        {
            let key = format!("key/{:08}", next % keys);
            next += 1;
            busy.spawn_local(async move {
                let begin = Instant::now();
                client.put(key, VALUE).await.map(|()| (client, begin.elapsed()))
            });
        }
        let Some(finished) = busy.join_next().await else { return Ok(latencies) };
        let (client, latency) = finished??;
        latencies.push(latency.as_secs_f64() * 1e3);
        idle.push(client);
    }
}

fn disk_bytes(cluster: &impl Cluster) -> Result<u64> {
    let of_process = |process: &Child| {
        let io = std::fs::read_to_string(format!(
            "/proc/{}/io",
            process.id().context("a member has ended")?
        ))?;
        let bytes = io.lines().find_map(|line| line.strip_prefix("write_bytes: "));
        Ok(bytes.context("the kernel does not count I/O")?.parse::<u64>()?)
    };
    cluster.processes().iter().map(of_process).sum()
}

fn quantile(mut values: Vec<f64>, share: f64) -> f64 {
    values.sort_by(f64::total_cmp);
    values[((values.len() - 1) as f64 * share).round() as usize]
}

/// Returns two distinct free addresses for each member.
fn free_addresses() -> Result<Vec<[String; 2]>> {
    let listeners: Vec<_> =
        (0..2 * MEMBERS).map(|_| TcpListener::bind("127.0.0.1:0")).collect::<Result<_, _>>()?;
    let addresses: Vec<_> =
        listeners.iter().map(TcpListener::local_addr).collect::<Result<_, _>>()?;
    Ok(addresses.as_chunks().0.iter().map(|pair| pair.map(|it| it.to_string())).collect())
}
