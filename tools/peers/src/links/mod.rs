//! Goodput of gossip, gossipsub and plain TCP over rate-limited uplinks, on real sockets in network namespaces.

mod deliveries;
mod member;
mod network;
mod output;
mod process;
mod run;
mod systems;
mod uplink;

use std::time::Duration;

use clap::{Args, ValueEnum, value_parser};

pub use self::member::Member;
use self::network::Limited;
use self::run::{Task, run};
use self::systems::System;
use self::uplink::Uplink;
use crate::Error;

/// Number of members, the publisher included.
const MEMBERS: u8 = 5;

/// The index of the member that publishes.
const PUBLISHER: u8 = 0;

/// Bytes of a payload.
const PAYLOAD: usize = 128 << 10;

/// Options for `links`.
#[derive(Clone, Debug, Args)]
pub struct Links {
    /// Uplink rate in Mbit/s, 1 to 100. Can be repeated.
    #[arg(long = "uplink", value_name = "MBIT", default_values_t = [1, 20])]
    #[arg(value_parser = value_parser!(u32).range(1..=100))]
    uplinks: Vec<u32>,
    /// Uplink queue length in milliseconds, 1 to 10000.
    #[arg(long, value_name = "MS", default_value_t = 300)]
    #[arg(value_parser = value_parser!(u32).range(1..=10_000))]
    queue: u32,
    /// Which uplinks are limited.
    #[arg(long, value_name = "WHOSE", value_enum, default_value_t = Limited::All)]
    limited: Limited,
    /// Publishing time in seconds, 1 to 600.
    #[arg(long, value_name = "S", default_value_t = 10)]
    #[arg(value_parser = value_parser!(u64).range(1..=600))]
    seconds: u64,
    /// Timeout for outstanding deliveries after publishing, in seconds, 0 to 600.
    #[arg(long, value_name = "S", default_value_t = 4)]
    #[arg(value_parser = value_parser!(u64).range(0..=600))]
    drain: u64,
    /// System to measure. Can be repeated.
    #[arg(long = "system", value_name = "NAME", value_enum)]
    #[arg(default_values_t = System::value_variants().to_vec())]
    systems: Vec<System>,
    /// Print only one JSON object.
    #[arg(long)]
    json: bool,
}

impl Links {
    fn task(&self, mbit: u32) -> Task {
        Task {
            uplink: Uplink { mbit, queue_ms: self.queue },
            limited: self.limited,
            publishing: Duration::from_secs(self.seconds),
            drain: Duration::from_secs(self.drain),
        }
    }
}

/// Measures each system at each rate, and prints the results.
///
/// # Errors
///
/// Fails without Linux, root, iproute2 or util-linux, or if a member fails.
pub fn measure(options: Links) -> Result<(), Error> {
    if !cfg!(target_os = "linux") {
        return Err("links needs Linux, for network namespaces and tc".into());
    }
    let mut rates = Vec::new();
    for &mbit in &options.uplinks {
        let mut runs = Vec::new();
        for &system in &options.systems {
            if !options.json {
                eprintln!("{mbit} Mbit/s: {system}");
            }
            let run = run(system, options.task(mbit));
            runs.push((system, run.map_err(|error| format!("{system}: {error}"))?));
        }
        rates.push(output::Rate { mbit, runs });
    }
    if options.json {
        println!("{}", output::object(&options, &rates));
    } else {
        output::print(&options, &rates);
    }
    Ok(())
}
