//! The results as a table or as JSON.

use serde_json::{Map, Value, json};

use super::network::Limited;
use super::run::Run;
use super::systems::System;
use super::{Links, MEMBERS, PAYLOAD};
use crate::table;

/// The runs of all systems at one rate.
pub(super) struct Rate {
    pub(super) mbit: u32,
    pub(super) runs: Vec<(System, Run)>,
}

impl Rate {
    fn object(&self) -> Value {
        let of_system = |(system, run): &(System, Run)| (system.to_string(), json!(run));
        let systems: Map<_, _> = self.runs.iter().map(of_system).collect();
        json!({ "uplink_mbit": self.mbit, "systems": systems })
    }

    fn rows(&self) -> [Vec<String>; 7] {
        let row = |title: &str, figure: fn(&Run) -> f64, decimals| {
            let cells = self.runs.iter().map(|(_, run)| table::number(figure(run), decimals));
            [title.to_owned()].into_iter().chain(cells).collect()
        };
        [
            row(&format!("{} Mbit/s: deliveries owed", self.mbit), |run| run.owed as f64, 0),
            row("  heard", |run| run.heard as f64, 0),
            row("  goodput, kB/s", |run| run.goodput / 1e3, 1),
            row("  share of the link rate, %", |run| run.goodput_share * 100.0, 1),
            row("  sent by limited uplinks, kB", |run| run.sent_bytes as f64 / 1e3, 0),
            row("  dropped, packets", |run| run.dropped_packets as f64, 0),
            row("  dropped, kB (estimate)", |run| run.dropped_bytes as f64 / 1e3, 0),
        ]
    }
}

pub(super) fn object(options: &Links, rates: &[Rate]) -> Value {
    json!({
        "members": MEMBERS, "payload": PAYLOAD, "queue_ms": options.queue, "limited": options.limited,
        "seconds": options.seconds, "drain_s": options.drain,
        "rates": rates.iter().map(Rate::object).collect::<Vec<_>>(),
    })
}

pub(super) fn print(options: &Links, rates: &[Rate]) {
    let Links { queue, seconds, drain, .. } = options;
    let limited = match options.limited {
        Limited::Publisher => "the publisher's uplink is limited",
        Limited::All => "all uplinks are limited",
    };
    println!("{MEMBERS} members; {limited}, with a queue of {queue} ms;");
    println!(
        "one publishes {} KiB payloads for {seconds} s, then up to {drain} s to drain",
        PAYLOAD >> 10
    );
    let names: Vec<_> = options.systems.iter().map(System::to_string).collect();
    let header: Vec<_> = [""].into_iter().chain(names.iter().map(String::as_str)).collect();
    let mut table = table::new(&header);
    table.add_rows(rates.iter().flat_map(Rate::rows));
    println!("{}", table::right(table));
}
