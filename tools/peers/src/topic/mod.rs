//! Topic throughput of gossip, plain UDP and iroh-gossip on loopback.

mod gossip;
mod iroh;
mod plain;
mod run;

use clap::builder::RangedU64ValueParser;
use clap::{Args, value_parser};
use gossip_core::Config;
use serde_json::{Map, Value, json};

use self::run::{Run, Task, run};
use crate::Error;
use crate::table::{self, Spread};

/// Options for `topic`.
#[derive(Clone, Debug, Args)]
pub struct Topic {
    /// Number of subscribers, 1 to 100.
    #[arg(long, value_name = "N", default_value_t = 20)]
    #[arg(value_parser = value_parser!(u8).range(1..=100))]
    subscribers: u8,
    /// Messages per round, 100 to 1000000. Default: 20000, and proportionally fewer above 1 KiB.
    #[arg(long, value_name = "N")]
    #[arg(value_parser = value_parser!(u32).range(100..=1_000_000))]
    messages: Option<u32>,
    /// Payload size in bytes, 4 to 32768. Can be repeated.
    #[arg(long = "payload", value_name = "BYTES", default_values_t = [64, 1_024])]
    #[arg(value_parser = value_parser!(u16).range(4..=32_768))]
    payloads: Vec<u16>,
    /// Maximum datagram size of all gossip nodes in bytes, 256 to 65000.
    #[arg(long, value_name = "BYTES", default_value_t = Config::lan().datagram_budget)]
    #[arg(value_parser = RangedU64ValueParser::<usize>::new().range(256..=65_000))]
    datagram_budget: usize,
    /// Rounds per system and payload size, 1 to 1000.
    #[arg(long, value_name = "N", default_value_t = 5)]
    #[arg(value_parser = value_parser!(u32).range(1..=1_000))]
    rounds: u32,
    /// Print only one JSON object.
    #[arg(long)]
    json: bool,
}

/// A system: its name, and one round of it.
struct System(&'static str, fn(Task) -> Result<Run, Error>);

const SYSTEMS: [System; 3] = [
    System("gossip", |task| run(task, gossip::start)),
    System("plain UDP", |task| run(task, plain::start)),
    System("iroh-gossip", |task| run(task, iroh::start)),
];

/// The indexes of gossip and of the baseline in `SYSTEMS`.
const OURS: usize = 0;
const PLAIN: usize = 1;

/// Returns the default number of messages in a round. Nodes keep recent messages, so its bytes are bounded.
fn default_messages(payload: u16) -> u32 {
    20_000 * 1_024 / u32::from(payload).max(1_024)
}

/// The rounds of all systems with one size of messages.
struct Rounds {
    task: Task,
    runs: [Vec<Run>; SYSTEMS.len()],
}

impl Rounds {
    fn measure(task: Task, count: u32) -> Result<Self, Error> {
        let mut runs = SYSTEMS.map(|_| Vec::new());
        for round in 0..count as usize {
            // No system always comes first.
            for index in (0..SYSTEMS.len()).map(|turn| (round + turn) % SYSTEMS.len()) {
                let System(name, run) = SYSTEMS[index];
                runs[index].push(run(task).map_err(|error| format!("{name}: {error}"))?);
            }
        }
        Ok(Self { task, runs })
    }

    fn messages_per_second(&self, system: usize) -> Spread {
        Spread::new(self.runs[system].iter().map(|run| run.messages_per_second).collect())
    }

    fn cpu_us(&self, system: usize) -> Spread {
        Spread::new(self.runs[system].iter().map(|run| run.cpu_us).collect())
    }

    /// Returns the CPU of a system relative to that of plain UDP in the same round.
    fn cpu_ratio(&self, system: usize) -> Spread {
        let pairs = self.runs[system].iter().zip(&self.runs[PLAIN]);
        Spread::new(pairs.map(|(run, plain)| run.cpu_us / plain.cpu_us).collect())
    }

    /// Returns the datagrams per delivery of a system that counts them.
    fn datagrams(&self, system: usize) -> Option<Spread> {
        self.runs[system].iter().map(|run| run.datagrams).collect::<Option<_>>().map(Spread::new)
    }

    fn object(&self) -> Value {
        let of_system = |(index, System(name, _)): (usize, &System)| {
            let figures = json!({
                "messages_per_second": self.messages_per_second(index).median,
                "cpu_us": self.cpu_us(index).median,
                "cpu_ratio": self.cpu_ratio(index).median,
                "datagrams_per_delivery": self.datagrams(index).map(|spread| spread.median),
            });
            ((*name).to_owned(), figures)
        };
        let systems: Map<_, _> = SYSTEMS.iter().enumerate().map(of_system).collect();
        json!({ "payload": self.task.payload, "messages": self.task.messages, "systems": systems })
    }

    fn rows(&self) -> [Vec<String>; 4] {
        let row = |title: String, figure: fn(&Self, usize) -> Spread, decimals| {
            let cells = (0..SYSTEMS.len()).map(|system| figure(self, system).show(decimals));
            [title].into_iter().chain(cells).collect()
        };
        let datagrams = (0..SYSTEMS.len())
            .map(|system| self.datagrams(system).map_or("-".to_owned(), |spread| spread.show(2)));
        let Task { messages, payload, .. } = self.task;
        [
            row(
                format!("{messages} x {payload} bytes: messages / s"),
                Self::messages_per_second,
                0,
            ),
            row("  CPU per delivery, us".to_owned(), Self::cpu_us, 2),
            row("  to that of plain UDP".to_owned(), Self::cpu_ratio, 2),
            ["  datagrams per delivery".to_owned()].into_iter().chain(datagrams).collect(),
        ]
    }
}

/// Measures all systems with each size of messages, and prints the results.
///
/// # Errors
///
/// Fails if the system refuses the sockets, or if a subscriber misses a message.
pub fn measure(options: Topic) -> Result<(), Error> {
    let Topic { subscribers, messages, payloads, datagram_budget, rounds, json } = options;
    let measure = |payload: u16| {
        let messages = messages.unwrap_or(default_messages(payload));
        let task = Task {
            subscribers: subscribers.into(),
            messages,
            payload: payload.into(),
            datagram_budget,
        };
        Rounds::measure(task, rounds)
    };
    let sizes: Vec<Rounds> = payloads.into_iter().map(measure).collect::<Result<_, _>>()?;
    if json {
        // The top-level fields are gossip's figures for its worst payload size.
        let ours = |figure: fn(&Rounds, usize) -> Spread| {
            Spread::new(sizes.iter().map(|size| figure(size, OURS).median).collect())
        };
        let datagrams = sizes.iter().filter_map(|size| size.datagrams(OURS));
        let object = json!({
            "subscribers": subscribers, "rounds": rounds, "datagram_budget": datagram_budget,
            "cpu_ratio": ours(Rounds::cpu_ratio).max,
            "messages_per_second": ours(Rounds::messages_per_second).min,
            "datagrams_per_delivery": datagrams.map(|spread| spread.median).reduce(f64::max),
            "sizes": sizes.iter().map(Rounds::object).collect::<Vec<_>>(),
        });
        println!("{object}");
        return Ok(());
    }
    println!("1 publisher and {subscribers} subscribers on loopback, all on one worker thread;");
    println!("gossip sends datagrams of up to {datagram_budget} bytes;");
    println!("median (min to max) of {rounds} rounds");
    let header: Vec<_> = [""].into_iter().chain(SYSTEMS.map(|System(name, _)| name)).collect();
    let mut table = table::new(&header);
    table.add_rows(sizes.iter().flat_map(Rounds::rows));
    println!("{}", table::right(table));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_systems_deliver_all_messages() {
        let task = Task { subscribers: 7, messages: 500, payload: 64, datagram_budget: 1_200 };
        let rounds = Rounds::measure(task, 1).unwrap();
        assert!((0..SYSTEMS.len()).all(|system| rounds.cpu_us(system).median > 0.0));
    }

    #[test]
    fn large_payloads_take_a_datagram_per_fragment() {
        let task = Task { subscribers: 3, messages: 100, payload: 20_000, datagram_budget: 1_200 };
        let rounds = Rounds::measure(task, 1).unwrap();
        assert!(rounds.datagrams(OURS).unwrap().median > 20_000.0 / 1_500.0);
        assert_eq!(rounds.datagrams(PLAIN), None);
    }

    #[test]
    fn larger_budget_takes_fewer_datagrams() {
        let task = Task { subscribers: 3, messages: 100, payload: 20_000, datagram_budget: 8_900 };
        let datagrams = run(task, gossip::start).unwrap().datagrams.unwrap();
        assert!(datagrams < 20_000.0 / 1_500.0);
    }

    #[test]
    fn ratio_compares_runs_of_the_same_round() {
        let runs = |cpu: [f64; 3]| {
            cpu.map(|cpu_us| Run { messages_per_second: 1.0, cpu_us, datagrams: None }).into()
        };
        let runs = [runs([2.0, 9.0, 4.0]), runs([1.0, 3.0, 8.0]), runs([1.0; 3])];
        let task = Task { subscribers: 1, messages: 1, payload: 64, datagram_budget: 1_200 };
        assert_eq!(Rounds { task, runs }.cpu_ratio(OURS).array(), [0.5, 2.0, 3.0]);
    }
}
