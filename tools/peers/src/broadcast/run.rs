//! One run of one cluster in virtual time: it converges, idles, and receives messages.

use std::time::Duration;

use gossip_sim::Traffic;
use gossip_sim::raw::Random;
use serde::Serialize;

use crate::Error;
use crate::simulated::Nodes;

/// Bytes of a payload.
const PAYLOAD: usize = 64;

/// Time in which the nodes join and converge.
const CONVERGENCE: Duration = Duration::from_mins(10);

/// The period of foca's announcements. gossip's pings advertise a message for as long.
const PERIOD: Duration = Duration::from_secs(30);

/// The random number stream that chooses senders.
const STREAM: u64 = u64::MAX;

/// The nodes of one system, which publish messages.
pub(crate) trait Broadcaster: Nodes + Sized {
    /// Publishes a payload to all nodes.
    fn publish(&mut self, sender: u32, payload: &[u8]) -> Result<(), Error>;

    /// Stops the cluster and returns everything that the nodes received.
    fn received(self) -> Received;
}

/// The messages that nodes received from other nodes.
#[derive(Debug, Default)]
pub(crate) struct Received {
    /// Number of payloads that arrived, repeated ones included.
    pub(crate) copies: u64,
    pub(crate) reports: Vec<Report>,
}

/// The first arrival of a message at a node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Report {
    /// The number of the message.
    pub(crate) number: u32,
    /// Microseconds since time zero.
    pub(crate) at: u64,
}

/// The parameters of a measurement.
#[derive(Clone, Copy, Debug)]
pub(super) struct Task {
    pub(super) nodes: u32,
    pub(super) messages: u32,
    /// Time between two messages.
    pub(super) interval: Duration,
    pub(super) seed: u64,
}

impl Task {
    /// Returns the length of either window: whole periods, with one after the last message.
    fn window(self) -> Duration {
        let periods = (self.interval * self.messages).as_micros().div_ceil(PERIOD.as_micros());
        PERIOD * (periods as u32 + 1)
    }
}

/// The result of one run, per message and node.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(super) struct Run {
    /// Copies of the payload that another node than the sender received.
    pub(super) copies: f64,
    /// Packets that a node sent, less those of the idle window.
    pub(super) packets: f64,
    pub(super) bytes: f64,
    /// Seconds from a message until another node has it. Infinite where a node missed it.
    pub(super) delay_s_median: f64,
    pub(super) delay_s_p99: f64,
    pub(super) delay_s_max: f64,
    /// Pairs of a message and a node that missed it.
    pub(super) missed: usize,
}

/// Runs a cluster that begins to join.
pub(super) fn run(task: Task, mut cluster: impl Broadcaster) -> Result<Run, Error> {
    let Task { nodes, messages, interval, seed } = task;
    let size = nodes as usize;
    let window = task.window();
    cluster.run_for(CONVERGENCE);
    let before_idle = cluster.total_traffic(size);
    cluster.run_for(window);
    let after_idle = cluster.total_traffic(size);

    let mut random = Random::new(seed, STREAM);
    for number in 0..messages {
        cluster.publish(random.below(nodes.into()) as u32, &payload(number))?;
        cluster.run_for(interval);
    }
    cluster.run_for(window - interval * messages);

    let idle = after_idle - before_idle;
    let busy = cluster.total_traffic(size) - after_idle;
    let share = f64::from(nodes) * f64::from(messages);
    let added = |of: fn(&Traffic) -> u64| (of(&busy) as f64 - of(&idle) as f64) / share;
    let received = cluster.received();
    let begin = CONVERGENCE + window;
    let delays = delays(&received.reports, |number| begin + interval * number, task);
    let at = |percent: usize| delays[((delays.len() - 1) * percent).div_ceil(100)];
    Ok(Run {
        copies: received.copies as f64 / delays.len() as f64,
        packets: added(|sent| sent.datagrams + sent.frames),
        bytes: added(Traffic::bytes),
        delay_s_median: at(50),
        delay_s_p99: at(99),
        delay_s_max: at(100),
        missed: delays.iter().filter(|delay| delay.is_infinite()).count(),
    })
}

/// Returns the ascending seconds from each message until each other node had it.
fn delays(reports: &[Report], published: impl Fn(u32) -> Duration, task: Task) -> Vec<f64> {
    let delay = |report: &Report| {
        (Duration::from_micros(report.at) - published(report.number)).as_secs_f64()
    };
    let mut delays: Vec<f64> = reports.iter().map(delay).collect();
    delays.resize((task.nodes as usize - 1) * task.messages as usize, f64::INFINITY);
    delays.sort_unstable_by(f64::total_cmp);
    delays
}

/// Returns the payload of the message with this number.
pub(crate) fn payload(number: u32) -> [u8; PAYLOAD] {
    let mut payload = [0; PAYLOAD];
    payload[..4].copy_from_slice(&number.to_le_bytes());
    payload
}

/// Returns the number of the message with this payload.
pub(crate) fn number(payload: &[u8]) -> Option<u32> {
    payload.first_chunk().copied().map(u32::from_le_bytes)
}
