//! One run of one cluster: an idle window, then a window of writes.

use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde::Serialize;

use super::readers::Readers;
use crate::Error;

/// Timeout for all nodes to read all keys.
const LIMIT: Duration = Duration::from_mins(2);

/// Time before the idle window begins.
const WARM_UP: Duration = Duration::from_secs(5);

/// The nodes of one system, which run until it is dropped.
pub(super) trait KeyCluster {
    /// Sets a key of a node.
    fn set(&self, node: usize, key: &str, value: &str) -> Result<(), Error>;

    /// Returns the bytes that all nodes have sent, without the headers of UDP, TCP and IP.
    fn bytes(&self) -> u64;
}

/// The parameters of a measurement.
#[derive(Clone, Copy, Debug)]
pub(super) struct Task {
    pub(super) nodes: usize,
    /// Number of keys of each node.
    pub(super) keys: usize,
    /// Number of changes per second in the whole cluster.
    pub(super) updates: u32,
    /// Length of either window.
    pub(super) window: Duration,
}

/// The result of one run.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Run {
    /// Seconds from the first start of a node until all nodes had read all keys.
    pub(super) ready_s: f64,
    /// Seconds from a change until another node reads the new value, over all changes and nodes.
    pub(super) staleness_s_median: f64,
    pub(super) staleness_s_p99: f64,
    pub(super) staleness_s_max: f64,
    pub(super) bytes_per_node_s: f64,
    /// The same before the changes.
    pub(super) idle_bytes_per_node_s: f64,
}

/// Runs a cluster in this process.
pub(super) fn run<C: KeyCluster>(
    task: Task,
    start: impl FnOnce(&Arc<Readers>) -> Result<C, Error>,
) -> Result<Run, Error> {
    let readers = Readers::new(task.nodes, task.keys);
    let begin = Instant::now();
    let cluster = start(&readers)?;
    let count = readers.keys();
    for number in 0..count {
        set(&cluster, &readers, number)?;
    }
    wait(&readers, 0..count)?;
    let ready_s = begin.elapsed().as_secs_f64();

    sleep(WARM_UP);
    let rate = |before: u64, begin: Instant| {
        let sent = (cluster.bytes() - before) as f64;
        sent / task.nodes as f64 / begin.elapsed().as_secs_f64()
    };
    let begin = Instant::now();
    let before = cluster.bytes();
    sleep(task.window);
    let idle_bytes_per_node_s = rate(before, begin);

    let begin = Instant::now();
    let before = cluster.bytes();
    let changes = task.updates * task.window.as_secs() as u32;
    let mut written = Vec::new();
    for change in 0..changes {
        sleep((task.window * change / changes).saturating_sub(begin.elapsed()));
        written.push(Instant::now());
        set(&cluster, &readers, count + change as usize)?;
    }
    sleep(task.window.saturating_sub(begin.elapsed()));
    let bytes_per_node_s = rate(before, begin);
    wait(&readers, count..count + changes as usize)?;
    let staleness = readers.staleness(&written);
    let at = |percent: usize| staleness[((staleness.len() - 1) * percent).div_ceil(100)];
    Ok(Run {
        ready_s,
        staleness_s_median: at(50),
        staleness_s_p99: at(99),
        staleness_s_max: at(100),
        bytes_per_node_s,
        idle_bytes_per_node_s,
    })
}

/// Sets the key of a number to a value that contains it.
fn set(cluster: &impl KeyCluster, readers: &Readers, number: usize) -> Result<(), Error> {
    cluster.set(readers.owner(number), &readers.key(number), &Readers::value(number))
}

/// Waits until all nodes have read the values with these numbers, or later ones.
fn wait(readers: &Readers, numbers: std::ops::Range<usize>) -> Result<(), Error> {
    let begin = Instant::now();
    while let Some((node, number)) = readers.find_unread(numbers.clone()) {
        if begin.elapsed() > LIMIT {
            return Err(format!("node {node} has not read value {number} after {LIMIT:?}").into());
        }
        sleep(Duration::from_millis(5));
    }
    Ok(())
}
