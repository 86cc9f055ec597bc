//! Swarms of gossip and iroh-gossip in the same simulated network.

mod figures;
mod gossip;
mod heap;
mod iroh;
mod members;
mod run;
mod trial;

use std::time::Duration;

use clap::{Args, value_parser};
use gossip_sim::Network;
use serde_json::json;

use self::gossip::GossipMembers;
use self::run::{Run, Task, run};
use crate::Error;
use crate::broadcast::{IDLE_TIMEOUT, IrohCluster, loss};

/// Options for `swarm`.
#[derive(Clone, Copy, Debug, Args)]
pub struct Swarm {
    /// Number of members, 25 to 100000.
    #[arg(long, value_name = "N", default_value_t = 500)]
    #[arg(value_parser = value_parser!(u32).range(25..=100_000))]
    nodes: u32,
    /// Packet loss probability, 0 to 0.9.
    #[arg(long, value_name = "P", default_value_t = 0.0, value_parser = loss)]
    loss: f64,
    /// Number of messages per series (one publisher, then changing publishers), 1 to 1000.
    #[arg(long, value_name = "N", default_value_t = 20)]
    #[arg(value_parser = value_parser!(u16).range(1..=1_000))]
    messages: u16,
    /// Interval between messages in milliseconds, 1 to 60000.
    #[arg(long, value_name = "MS", default_value_t = 1_000)]
    #[arg(value_parser = value_parser!(u64).range(1..=60_000))]
    interval: u64,
    /// Duration of the partition in seconds, 1 to 86400.
    #[arg(long, value_name = "S", default_value_t = 180)]
    #[arg(value_parser = value_parser!(u64).range(1..=86_400))]
    split: u64,
    /// Seconds until iroh-gossip is notified of a broken connection, 0 to 3600.
    #[arg(long, value_name = "S", default_value_t = IDLE_TIMEOUT.as_secs())]
    #[arg(value_parser = value_parser!(u64).range(..=3_600))]
    idle_timeout: u64,
    /// Random seed.
    #[arg(long, value_name = "N", default_value_t = 1)]
    seed: u64,
    /// Print only one JSON object.
    #[arg(long)]
    json: bool,
}

/// Measures swarms of both systems and prints the results.
///
/// # Errors
///
/// Fails if a member refuses to publish.
pub fn measure(options: Swarm) -> Result<(), Error> {
    let Swarm { nodes, loss, messages, interval, split, idle_timeout, seed, json } = options;
    let runs = both(options)?;
    if json {
        let [gossip, iroh_gossip] = runs;
        let object = json!({
            "nodes": nodes, "loss": loss, "messages": messages, "interval_ms": interval,
            "split_s": split, "idle_timeout_s": idle_timeout, "seed": seed,
            "systems": { "gossip": gossip, "iroh_gossip": iroh_gossip },
        });
        println!("{object}");
    } else {
        println!(
            "{nodes} members in one simulated network, 0.5 to 2 ms one way, loss {loss}, seed {seed};"
        );
        println!("series of {messages} messages, {interval} ms apart; a split of {split} s;");
        println!("cost per member and message; median (minimum to maximum) of the messages");
        println!("{}", figures::table(&runs));
        println!("Iroh-gossip is told of a broken connection after {idle_timeout} s.");
        println!("QUIC's handshakes, acknowledgements, keep-alives and memory are not counted.");
    }
    Ok(())
}

/// Runs both systems, in the order of the table.
fn both(options: Swarm) -> Result<[Run; 2], Error> {
    let Swarm { nodes, loss, messages, interval, split, idle_timeout, seed, .. } = options;
    let split = Duration::from_secs(split);
    let idle_timeout = Duration::from_secs(idle_timeout);
    let interval = Duration::from_millis(interval);
    let task = Task { nodes, messages: messages.into(), interval, split, seed };
    let network = Network::lan().loss(loss);
    Ok([
        run(task, || GossipMembers::new(network, seed))?,
        run(task, || IrohCluster::new(nodes, network, seed, idle_timeout))?,
    ])
}

#[cfg(test)]
mod tests {
    use super::*;

    const SMALL: Swarm = Swarm {
        nodes: 40,
        loss: 0.0,
        messages: 3,
        interval: 1_000,
        split: 10,
        idle_timeout: 30,
        seed: 1,
        json: false,
    };

    #[test]
    fn both_systems_deliver_after_a_crash_and_a_short_partition() {
        for run in both(SMALL).unwrap() {
            let mut messages = run.one_publisher.messages.iter().chain(&run.crash_50.minute_later);
            assert!(messages.all(|reach| reach.share == 1.0), "{run:?}");
            assert!((1.0..1.1).contains(&run.one_publisher.copies), "{run:?}");
            assert_eq!(run.split.share, 1.0);
        }
    }

    #[test]
    fn seed_determines_figures() {
        let figures = || {
            let mut runs = both(Swarm { loss: 0.05, split: 60, ..SMALL }).unwrap();
            // The allocator counts for the other tests too.
            for run in &mut runs {
                run.idle.heap_bytes = None;
            }
            runs
        };
        assert_eq!(figures(), figures());
    }
}
