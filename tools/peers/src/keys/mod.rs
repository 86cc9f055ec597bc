//! Key replication in gossip and chitchat, on loopback in this process.

mod chitchat;
mod gossip;
mod readers;
mod run;

use std::time::Duration;

use clap::{Args, value_parser};
use serde_json::json;

use self::chitchat::ChitchatCluster;
use self::gossip::GossipCluster;
use self::run::{Run, Task, run};
use crate::{Error, table};

/// Options for `keys`.
#[derive(Clone, Copy, Debug, Args)]
pub struct Keys {
    /// Number of nodes, 2 to 200.
    #[arg(long, value_name = "N", default_value_t = 40)]
    #[arg(value_parser = value_parser!(u16).range(2..=200))]
    nodes: u16,
    /// Number of keys per node, 1 to 1000.
    #[arg(long, value_name = "N", default_value_t = 5)]
    #[arg(value_parser = value_parser!(u16).range(1..=1_000))]
    keys: u16,
    /// Writes per second across the cluster, 1 to 1000.
    #[arg(long, value_name = "N", default_value_t = 10)]
    #[arg(value_parser = value_parser!(u32).range(1..=1_000))]
    updates: u32,
    /// Duration of the idle window and of the write window in seconds, 1 to 3600.
    #[arg(long, value_name = "S", default_value_t = 30)]
    #[arg(value_parser = value_parser!(u32).range(1..=3_600))]
    seconds: u32,
    /// chitchat's gossip interval in milliseconds, 10 to 60000. gossip uses 100 ms.
    #[arg(long, value_name = "MS", default_value_t = 1_000)]
    #[arg(value_parser = value_parser!(u32).range(10..=60_000))]
    interval: u32,
    /// Print only one JSON object.
    #[arg(long)]
    json: bool,
}

/// A figure: title, decimals to show, and accessor.
struct Figure(&'static str, usize, fn(&Run) -> f64);

const FIGURES: [Figure; 6] = [
    Figure("until all read all, s", 2, |run| run.ready_s),
    Figure("staleness: median, ms", 1, |run| run.staleness_s_median * 1e3),
    Figure("  99 %, ms", 1, |run| run.staleness_s_p99 * 1e3),
    Figure("  worst, ms", 1, |run| run.staleness_s_max * 1e3),
    Figure("bytes sent / s during changes", 0, |run| run.bytes_per_node_s),
    Figure("bytes sent / s when idle", 0, |run| run.idle_bytes_per_node_s),
];

/// Measures a cluster of each system and prints the results.
///
/// # Errors
///
/// Fails if the system refuses the sockets, or if a node never reads a change.
pub fn measure(options: Keys) -> Result<(), Error> {
    let Keys { nodes, keys, updates, seconds, interval, json } = options;
    let task = Task {
        nodes: nodes.into(),
        keys: keys.into(),
        updates,
        window: Duration::from_secs(seconds.into()),
    };
    let ours = run(task, GossipCluster::start)?;
    let chitchat_interval = Duration::from_millis(interval.into());
    let theirs = run(task, |readers| ChitchatCluster::start(readers, chitchat_interval))?;
    if json {
        let object = json!({
            "nodes": nodes, "keys": keys, "updates": updates, "seconds": seconds,
            "interval_ms": interval, "systems": { "gossip": ours, "chitchat": theirs },
        });
        println!("{object}");
        return Ok(());
    }
    println!("{nodes} nodes on loopback in one process, {keys} keys each, {updates} changes / s;");
    println!("gossip interval of chitchat {interval} ms; windows of {seconds} s, bytes per node");
    let mut table = table::new(&["", "gossip", "chitchat", "ratio"]);
    for Figure(title, decimals, of) in FIGURES {
        let ours = of(&ours);
        let theirs = of(&theirs);
        let [one, other] = [ours, theirs].map(|figure| table::number(figure, decimals));
        table.add_row([title.to_owned(), one, other, table::ratio(ours, theirs)]);
    }
    println!("{}", table::right(table));
    Ok(())
}
