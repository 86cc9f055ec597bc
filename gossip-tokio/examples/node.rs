//! Runs a node, prints its events, and leaves on Ctrl-C. A second Ctrl-C stops it immediately.
//!
//! `cargo run -p gossip-tokio --example node -- --bind 127.0.0.1:7946 --join 127.0.0.1:7947`
//!
//! Across machines, create a key with `(umask 077; openssl rand -base64 32 > gossip.key)`, copy it to each, and
//! add `--key-file gossip.key`.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use gossip_tokio::{Error, Event, JoinEvent, KeyRing, Report, Update};

/// Runs one node and prints its events. Ctrl-C leaves the cluster, and a second Ctrl-C stops the node immediately.
#[derive(Parser)]
#[command(name = "node")]
struct Args {
    /// The address to listen on (UDP and TCP).
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:7946")]
    bind: String,
    /// The address that peers use to reach this node, if it differs from the bind address.
    #[arg(long, value_name = "HOST:PORT")]
    advertise: Option<String>,
    /// A node to join. Repeat the option, or separate several with commas.
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    join: Vec<String>,
    /// The name of the cluster.
    #[arg(long, default_value = "")]
    cluster: String,
    /// A file with the encryption key. Any address other than loopback needs one.
    #[arg(long = "key-file", value_name = "FILE", value_parser = read_keyring)]
    keyring: Option<KeyRing>,
    /// Metadata that all members see.
    #[arg(long, default_value = "")]
    meta: String,
    /// A snapshot file, with which a restarted node keeps its id and rejoins without seeds.
    #[arg(long, value_name = "FILE")]
    snapshot: Option<PathBuf>,
}

fn read_keyring(path: &str) -> Result<KeyRing, Box<dyn std::error::Error + Send + Sync>> {
    Ok(std::fs::read_to_string(path)?.parse()?)
}

#[tokio::main]
async fn main() -> ExitCode {
    match run(Args::parse()).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {}", Report(&error));
            ExitCode::FAILURE
        }
    }
}

async fn run(args: Args) -> Result<(), Error> {
    let mut builder = gossip_tokio::bind(args.bind).cluster(args.cluster).meta(args.meta);
    if let Some(address) = args.advertise {
        builder = builder.advertise(address);
    }
    if let Some(keyring) = args.keyring {
        builder = builder.key_ring(keyring);
    }
    if let Some(file) = args.snapshot {
        builder = builder.snapshot(file);
    }
    let gossip = builder.seeds(&args.join).start().await?;
    println!("{:.8} at {}; press Ctrl-C to leave", gossip.id(), gossip.local_addr());
    if let Some(error) = gossip.snapshot_error() {
        println!("{}", Report(&*error));
    }

    let stopped = gossip.leave_on_signal().map_err(Error::System)?;
    let mut events = gossip.events();
    // Seeds are retried indefinitely. `join` also reports the outcome of one attempt at each.
    let joining = gossip.join(args.join);
    let join = tokio::spawn(async {
        for outcome in joining.await {
            println!("{outcome}");
        }
    });
    while let Some(update) = events.next().await {
        if !matches!(update, Update::Event(Event::Join(JoinEvent::Finished { .. }))) {
            println!("{update}");
        }
    }
    join.abort();
    stopped.await;
    Ok(())
}
