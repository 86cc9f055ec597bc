//! One publisher on a rate-limited uplink, on real sockets in network namespaces: this engine, gossipsub and plain TCP.

mod deliveries;
mod member;
mod namespace;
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

/// Options of a measurement on rate-limited links.
#[derive(Clone, Debug, Args)]
pub struct Links {
    /// Rate of an uplink in Mbit/s, 1 to 100. Repeat it for several rates.
    #[arg(long = "uplink", value_name = "MBIT", default_values_t = [1, 20])]
    #[arg(value_parser = value_parser!(u32).range(1..=100))]
    uplinks: Vec<u32>,
    /// Length of an uplink's queue in milliseconds, 1 to 10000.
    #[arg(long, value_name = "MS", default_value_t = 300)]
    #[arg(value_parser = value_parser!(u32).range(1..=10_000))]
    queue: u32,
    /// Whose uplinks are limited.
    #[arg(long, value_name = "WHOSE", value_enum, default_value_t = Limited::All)]
    limited: Limited,
    /// Time for which the publisher publishes in seconds, 1 to 600.
    #[arg(long, value_name = "S", default_value_t = 10)]
    #[arg(value_parser = value_parser!(u64).range(1..=600))]
    seconds: u64,
    /// Longest wait for outstanding deliveries after that in seconds, 0 to 600.
    #[arg(long, value_name = "S", default_value_t = 4)]
    #[arg(value_parser = value_parser!(u64).range(0..=600))]
    drain: u64,
    /// A system to measure. Repeat it for several.
    #[arg(long = "system", value_name = "NAME", value_enum)]
    #[arg(default_values_t = System::value_variants().to_vec())]
    systems: Vec<System>,
    /// Print the figures as one JSON object only.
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
