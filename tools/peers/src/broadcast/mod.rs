//! Broadcast latency and traffic of each library in the same simulated network.

mod foca;
mod gossip;
mod iroh;
mod run;
mod streams;

use std::iter;
use std::time::Duration;

use clap::{Args, value_parser};
use gossip_sim::Network;
use serde_json::json;

use self::foca::FocaCluster;
pub(crate) use self::iroh::{IrohCluster, TOPIC};
pub(crate) use self::run::{Broadcaster, Received, Report, number, payload};
use self::run::{Run, Task, run};
pub(crate) use self::streams::IDLE_TIMEOUT;
use crate::{Error, table};

/// Options for `broadcast`.
#[derive(Clone, Copy, Debug, Args)]
pub struct Broadcast {
    /// Number of nodes, 2 to 4000.
    #[arg(long, value_name = "N", default_value_t = 128)]
    #[arg(value_parser = value_parser!(u32).range(2..=4_000))]
    nodes: u32,
    /// Packet loss probability, 0 to 0.9.
    #[arg(long, value_name = "P", default_value_t = 0.0, value_parser = loss)]
    loss: f64,
    /// Number of messages, each from a random node, 1 to 10000.
    #[arg(long, value_name = "N", default_value_t = 20)]
    #[arg(value_parser = value_parser!(u32).range(1..=10_000))]
    messages: u32,
    /// Interval between messages in milliseconds, 1 to 60000.
    #[arg(long, value_name = "MS", default_value_t = 5_000)]
    #[arg(value_parser = value_parser!(u32).range(1..=60_000))]
    interval: u32,
    /// Random seed.
    #[arg(long, value_name = "N", default_value_t = 1)]
    seed: u64,
    /// Print only one JSON object.
    #[arg(long)]
    json: bool,
}

/// Parses a loss rate at which reliable streams still make progress.
pub(crate) fn loss(text: &str) -> Result<f64, String> {
    match text.parse() {
        Ok(loss) if (0.0..=0.9).contains(&loss) => Ok(loss),
        _ => Err("it must be from 0 to 0.9".into()),
    }
}

/// A figure: title, decimals to show, and accessor.
struct Figure(&'static str, usize, fn(&Run) -> f64);

const FIGURES: [Figure; 7] = [
    Figure("copies received", 2, |run| run.copies),
    Figure("packets sent", 1, |run| run.packets),
    Figure("bytes sent", 0, |run| run.bytes),
    Figure("until 50 % have it, ms", 1, |run| run.delay_s_median * 1e3),
    Figure("  99 %, ms", 1, |run| run.delay_s_p99 * 1e3),
    Figure("  all, ms", 1, |run| run.delay_s_max * 1e3),
    Figure("missed", 0, |run| run.missed as f64),
];

/// Measures a cluster of each system and prints the results.
///
/// # Errors
///
/// Fails if a node refuses to publish.
pub fn measure(options: Broadcast) -> Result<(), Error> {
    let Broadcast { nodes, loss, messages, interval, seed, json } = options;
    let task = Task { nodes, messages, interval: Duration::from_millis(interval.into()), seed };
    let runs = all(task, loss)?;
    if json {
        let [gossip, foca, foca_at_once, iroh_gossip] = runs;
        let systems = json!({
            "gossip": gossip, "foca": foca, "foca_at_once": foca_at_once, "iroh_gossip": iroh_gossip,
        });
        let object = json!({
            "nodes": nodes, "loss": loss, "messages": messages, "interval_ms": interval,
            "seed": seed, "systems": systems,
        });
        println!("{object}");
    } else {
        print(options, &runs);
    }
    Ok(())
}

fn print(options: Broadcast, runs: &[Run; 4]) {
    let Broadcast { nodes, loss, messages, interval, seed, .. } = options;
    println!(
        "{nodes} nodes in one simulated network, 0.5 to 2 ms one way, loss {loss}, seed {seed};"
    );
    println!("{messages} messages, {interval} ms apart; traffic per node and message");
    let mut table = table::new(&["", "gossip", "foca", "foca, at once", "iroh-gossip"]);
    for Figure(title, decimals, of) in &FIGURES {
        let cells = runs.iter().map(|run| table::number(of(run), *decimals));
        table.add_row(iter::once((*title).to_owned()).chain(cells));
    }
    println!("{}", table::right(table));
}

/// Runs all systems, in the order of the table.
fn all(task: Task, loss: f64) -> Result<[Run; 4], Error> {
    let size = task.nodes;
    let seed = task.seed;
    let network = Network::lan().loss(loss);
    Ok([
        run(task, gossip::start(size, network, seed))?,
        run(task, FocaCluster::start(size, network, seed, false))?,
        run(task, FocaCluster::start(size, network, seed, true))?,
        run(task, IrohCluster::start(size, network, seed))?,
    ])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn small(loss: f64) -> [Run; 4] {
        let interval = Duration::from_secs(5);
        all(Task { nodes: 16, messages: 5, interval, seed: 1 }, loss).unwrap()
    }

    #[test]
    fn messages_reach_nodes_of_all_systems() {
        let runs = small(0.0);
        for run in &runs {
            assert!(run.copies > 0.9 && run.bytes > 64.0 && run.delay_s_median < 1.0, "{run:?}");
        }
        // foca has no anti-entropy, so a node can miss a message by chance.
        let [ours, _, _, iroh_gossip] = runs;
        assert_eq!([ours.missed, iroh_gossip.missed], [0, 0]);
    }

    #[test]
    fn seed_determines_figures() {
        assert_eq!(small(0.1), small(0.1));
    }
}
