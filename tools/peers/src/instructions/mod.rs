//! Instruction counts of idle gossip and foca nodes, measured with Valgrind's callgrind.

mod foca;
mod gossip;
mod run;

use std::process::{self, Command, Stdio};
use std::{env, fs};

use clap::{Args, ValueEnum, value_parser};
use serde::Serialize;
use serde_json::json;

use self::run::{COUNTED, WINDOW, run};
use crate::{Error, table};

/// Options for `instructions`.
#[derive(Clone, Copy, Debug, Args)]
pub struct Instructions {
    /// Number of nodes, 2 to 4000.
    #[arg(long, value_name = "N", default_value_t = 1_000)]
    #[arg(value_parser = value_parser!(u32).range(2..=4_000))]
    nodes: u32,
    /// Print only one JSON object.
    #[arg(long)]
    json: bool,
}

/// Options of one idle cluster in this process.
#[derive(Clone, Copy, Debug, Args)]
pub struct Idle {
    system: System,
    nodes: u32,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum System {
    Gossip,
    Foca,
}

/// The figures of one system.
#[derive(Clone, Copy, Debug, Serialize)]
struct Count {
    instructions_per_datagram: f64,
    instructions_per_node_s: f64,
}

impl Idle {
    /// Runs the cluster and prints the number of its datagrams, for the process that started this one.
    ///
    /// # Errors
    ///
    /// Fails if a node does not know all others.
    pub fn run(self) -> Result<(), Error> {
        let datagrams = match self.system {
            System::Gossip => run(self.nodes, gossip::Node::new),
            System::Foca => run(self.nodes, foca::Node::new),
        };
        println!("{}", datagrams?);
        Ok(())
    }
}

/// Runs a cluster under callgrind.
fn count(system: &str, nodes: u32) -> Result<Count, Error> {
    let profile = env::temp_dir().join(format!("peers-{}.callgrind", process::id()));
    let mut command = Command::new("valgrind");
    command.args(["--quiet", "--tool=callgrind", &format!("--toggle-collect={COUNTED}")]);
    command.arg(format!("--callgrind-out-file={}", profile.display()));
    command.arg(env::current_exe()?).args(["idle", system, &nodes.to_string()]);
    let output = command.stdin(Stdio::null()).stderr(Stdio::inherit()).output();
    let output = output.map_err(|error| format!("cannot run valgrind: {error}"))?;
    // The profile is removed even if the cluster has failed.
    let text = fs::read_to_string(&profile);
    if text.is_ok() {
        fs::remove_file(&profile)?;
    }
    if !output.status.success() {
        return Err(format!("the {system} cluster ended with {}", output.status).into());
    }
    let text = text?;
    let total = text.lines().find_map(|line| line.strip_prefix("summary: ")?.parse().ok());
    let total: f64 = total.filter(|total| *total > 0.0).ok_or("callgrind has counted nothing")?;
    let datagrams: f64 = String::from_utf8(output.stdout)?.trim().parse()?;
    Ok(Count {
        instructions_per_datagram: total / datagrams,
        instructions_per_node_s: total / f64::from(nodes) / WINDOW.as_secs_f64(),
    })
}

/// Counts for a cluster of each system and prints the results.
///
/// # Errors
///
/// Fails if Valgrind is missing, or a cluster does not form.
pub fn measure(Instructions { nodes, json }: Instructions) -> Result<(), Error> {
    let ours = count("gossip", nodes)?;
    let theirs = count("foca", nodes)?;
    if json {
        let ratio = ours.instructions_per_node_s / theirs.instructions_per_node_s;
        let systems = json!({ "gossip": ours, "foca": theirs });
        println!("{}", json!({ "nodes": nodes, "ratio": ratio, "systems": systems }));
        return Ok(());
    }
    println!("instructions of {nodes} idle nodes, in {} s of virtual time", WINDOW.as_secs());
    let mut table = table::new(&["", "gossip", "foca", "ratio"]);
    let mut row = |title: &str, of: fn(Count) -> f64| {
        let [one, other] = [ours, theirs].map(|count| table::number(of(count), 0));
        table.add_row([title.to_owned(), one, other, table::ratio(of(ours), of(theirs))]);
    };
    row("per datagram", |count| count.instructions_per_datagram);
    row("per node and second", |count| count.instructions_per_node_s);
    println!("{}", table::right(table));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_nodes_of_both_systems_ping_and_ack() {
        for datagrams in [run(20, gossip::Node::new), run(20, foca::Node::new)] {
            let each = datagrams.unwrap() as f64 / 20.0 / WINDOW.as_secs_f64();
            assert!((1.9..2.5).contains(&each), "{each} per node and second");
        }
    }
}
