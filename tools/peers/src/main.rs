//! `cargo run --release --manifest-path tools/peers/Cargo.toml -- --help`

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use gossip_peers::broadcast::{self, Broadcast};
use gossip_peers::calls::{self, Calls};
use gossip_peers::instructions::{self, Idle, Instructions};
use gossip_peers::keys::{self, Keys};
use gossip_peers::links::{self, Links, Member};
use gossip_peers::simulated::{self, Simulated};
use gossip_peers::sockets::{self, Cluster, Sockets};
use gossip_peers::swarm::{self, Swarm};
use gossip_peers::topic::{self, Topic};
use gossip_peers::{Error, packets};

/// Measures the gossip engine beside foca, chitchat, iroh-gossip and gossipsub in one run.
#[derive(Parser)]
#[command(name = "peers", arg_required_else_help = false)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Clusters on loopback: how they meet, and the cost of idle ones.
    Sockets(Sockets),
    /// Clusters in one simulated network: how they meet, and the traffic of idle ones.
    Sim(Simulated),
    /// The cost of a packet for a node with 100 or 10,000 members.
    Packet,
    /// The instructions of idle nodes, beside foca. It needs Valgrind.
    Instructions(Instructions),
    /// Keys on loopback, beside chitchat: how old the values are that others read, and their cost.
    Keys(Keys),
    /// Messages to all members in one simulated network, beside foca and iroh-gossip.
    Broadcast(Broadcast),
    /// A topic on loopback at full speed, beside plain UDP and iroh-gossip.
    Topic(Topic),
    /// Calls to one member on loopback, beside a plain request and response over TCP.
    Calls(Calls),
    /// Swarms in one simulated network, beside iroh-gossip: messages, crashes and a split.
    Swarm(Swarm),
    /// A publisher on a rate-limited uplink, beside gossipsub and plain TCP. It needs Linux and root.
    Links(Links),
    /// One cluster, in the process that measures it.
    #[command(hide = true)]
    Cluster(Cluster),
    /// One idle cluster, in the process whose instructions are counted.
    #[command(hide = true)]
    Idle(Idle),
    /// One member of `links`, in its network namespace.
    #[command(hide = true)]
    Member(Member),
}

fn main() -> ExitCode {
    let args = match Args::try_parse() {
        Ok(args) => args,
        Err(help) if !help.use_stderr() => help.exit(),
        Err(error) => return fail(error.to_string().lines().next().unwrap_or_default()),
    };
    match run(args.command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => fail(&format!("error: {error}")),
    }
}

fn run(command: Command) -> Result<(), Error> {
    match command {
        Command::Sockets(sockets) => sockets::measure(sockets),
        Command::Sim(simulated) => simulated::measure(simulated),
        Command::Packet => packets::measure(),
        Command::Instructions(options) => instructions::measure(options),
        Command::Keys(keys) => keys::measure(keys),
        Command::Broadcast(broadcast) => broadcast::measure(broadcast),
        Command::Topic(topic) => topic::measure(topic),
        Command::Calls(options) => calls::measure(options),
        Command::Swarm(swarm) => swarm::measure(swarm),
        Command::Links(links) => links::measure(links),
        Command::Cluster(cluster) => cluster.run(),
        Command::Idle(idle) => idle.run(),
        Command::Member(member) => member.run(),
    }
}

fn fail(line: &str) -> ExitCode {
    eprintln!("{line}");
    ExitCode::FAILURE
}
