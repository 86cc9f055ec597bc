//! One measurement of one system, in a network of its own.

use std::thread;
use std::time::{Duration, Instant};

use serde::Serialize;

use super::deliveries::Deliveries;
use super::network::{Limited, Network};
use super::process::Processes;
use super::systems::System;
use super::uplink::{Counters, Uplink};
use crate::Error;

/// Time between the last connection and the first payload.
const WARM_UP: Duration = Duration::from_secs(1);

/// The parameters of a measurement.
#[derive(Clone, Copy, Debug)]
pub(super) struct Task {
    pub(super) uplink: Uplink,
    pub(super) limited: Limited,
    pub(super) publishing: Duration,
    /// Longest wait for outstanding deliveries after `publishing`.
    pub(super) drain: Duration,
}

/// The result of a measurement.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Run {
    pub(super) owed: usize,
    pub(super) heard: usize,
    /// Payload bytes per second that every subscriber received, and their share of the uplink's rate.
    pub(super) goodput: f64,
    pub(super) goodput_share: f64,
    /// Totals of all limited uplinks.
    pub(super) sent_bytes: u64,
    pub(super) dropped_packets: u64,
    pub(super) dropped_bytes: u64,
}

pub(super) fn run(system: System, task: Task) -> Result<Run, Error> {
    let network = Network::new(task.uplink, task.limited)?;
    let mut processes = Processes::start(system, &network)?;
    thread::sleep(WARM_UP);

    let begin = Instant::now();
    let deadline = begin + task.publishing + task.drain;
    let mut deliveries = Deliveries::default();
    processes.publish(task.publishing)?;
    while !deliveries.is_done()
        && let Some((member, report)) = processes.next(deadline)?
    {
        deliveries.record(begin.elapsed(), member, report);
    }

    let counters = network.counters()?;
    let goodput = deliveries.goodput(task.publishing);
    Ok(Run {
        owed: deliveries.expected(),
        heard: deliveries.completed(),
        goodput,
        goodput_share: goodput / f64::from(task.uplink.bytes_per_second()),
        sent_bytes: counters.iter().map(|uplink| uplink.sent_bytes).sum(),
        dropped_packets: counters.iter().map(|uplink| uplink.dropped_packets).sum(),
        dropped_bytes: counters.iter().map(Counters::dropped_bytes).sum(),
    })
}
