//! The cost of a call on loopback, compared with an open TCP connection and with tonic.

mod gossip;
mod grpc;
mod run;
mod system;
#[path = "../../src/table.rs"]
mod table;
mod tcp;
mod tls;

use anyhow::{Context, Result};
use clap::{Parser, value_parser};

use crate::run::{Run, Sample};
use crate::system::System;
use crate::table::Spread;

/// Latency and CPU time of calls on loopback, compared with TCP and tonic
///
/// Setup:
/// - A client calls a server in the same process, which echoes the payload. Every response is checked.
/// - Each run starts every system afresh, one after another, and warms it up with ten calls.
/// - All TLS is mutual TLS 1.3, with rustls, ring and the same cipher suite. Nagle's algorithm is off.
/// - tonic sends a protobuf `BytesValue` on one channel, without a router or a deadline. Its HTTP/2
///   windows and frames are large enough for a whole payload.
///
/// Metrics, as the median and range over all runs:
/// - A run's duration and the process's CPU time (client and server), divided by the number of calls.
/// - That CPU time relative to the baseline: an open connection with like encryption and threading.
/// - TCP connections opened per run, including setup. Only Linux reports them, and it counts the whole
///   network namespace.
#[derive(Parser)]
#[command(verbatim_doc_comment)]
pub struct Calls {
    /// Systems to measure.
    #[arg(long, value_delimiter = ',')]
    #[arg(default_value = "tcp,tokio,tonic,tls,tokio-tls,tonic-tls,tcp-threads,smol,threads")]
    system: Vec<System>,
    /// Sizes of each request and response in bytes.
    #[arg(long, value_delimiter = ',', default_value = "100,4096,1048576")]
    #[arg(value_parser = value_parser!(u32).range(1..=1 << 20))]
    payload: Vec<u32>,
    /// Number of calls per run [default: 4000, or fewer to send at most 100 MiB]
    #[arg(long, value_parser = value_parser!(u32).range(1..))]
    calls: Option<u32>,
    /// Number of runs.
    #[arg(long, default_value_t = 5, value_parser = value_parser!(u32).range(1..))]
    runs: u32,
    /// Give tokio two worker threads instead of one.
    #[arg(long)]
    threads: bool,
}

/// Prints a table for each payload size.
///
/// # Errors
///
/// A socket fails, or a call has no or a wrong answer.
pub fn measure(options: &Calls) -> Result<()> {
    tls::install_provider();
    for &size in &options.payload {
        let calls = options.calls.unwrap_or(((100 << 20) / size).min(4_000));
        let mut rows = Vec::from_iter(options.system.iter().copied().map(Row::new));
        for _ in 0..options.runs {
            for Row { system, samples } in &mut rows {
                let sample = system.measure(Run::new(size, calls), options.threads);
                samples.push(sample.with_context(|| format!("{system} with {size} bytes"))?);
            }
        }
        println!("{calls} calls of {size} bytes");
        print(&rows);
    }
    Ok(())
}

struct Row {
    system: System,
    samples: Vec<Sample>,
}

impl Row {
    fn new(system: System) -> Self {
        Self { system, samples: Vec::new() }
    }

    fn cpu(&self) -> Spread {
        Spread::new(self.samples.iter().map(|sample| sample.cpu_micros).collect())
    }
}

fn print(rows: &[Row]) {
    let mut table =
        table::new(&["system", "µs per call", "CPU µs per call", "CPU ratio", "connections"]);
    for row in rows {
        let latency = Spread::new(row.samples.iter().map(|sample| sample.micros).collect());
        let baseline = rows.iter().find(|other| other.system == row.system.baseline());
        let ratio = baseline.map(|baseline| {
            let ratio = table::ratio(row.cpu().median, baseline.cpu().median);
            format!("{ratio} × {}", baseline.system)
        });
        let connections: Option<_> = row.samples.iter().map(|sample| sample.connections).collect();
        table.add_row([
            row.system.to_string(),
            latency.show(1),
            row.cpu().show(1),
            ratio.unwrap_or_default(),
            connections.map(|counts| Spread::new(counts).show(0)).unwrap_or_default(),
        ]);
    }
    println!("{}", table::right(table));
}
