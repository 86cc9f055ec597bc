//! The scenario that every target runs.

use core::fmt;
use core::hash::Hasher;
use core::time::Duration;

use gossip_core::{Event, KeyEvent, Node, Scope};

use crate::{Cluster, Switch, id};

/// The key under which each station publishes its reading.
const READING: &[u8] = b"reading";

/// Number of keys with owners in the trace.
const KEYS: u8 = 64;

const STAGE_TIMEOUT: Duration = Duration::from_mins(10);

/// The result of the scenario.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// Number of members that each station knows at the end.
    pub members: u32,
    /// A hash of all frames, with time, sender, receiver and every byte, and of the owners of some keys.
    pub trace: u64,
}

/// Runs the scenario with 2 to [`MEMBERS`](crate::MEMBERS) stations, and calls `report` with each stage and its time in
/// milliseconds.
///
/// The stations form a cluster and, if they have keys, publish their readings. The last station is then isolated until
/// it is marked as dead, and rejoins.
///
/// # Panics
///
/// Panics if a stage fails.
pub fn run_scenario(
    stations: u16,
    switch: Switch,
    mut report: impl FnMut(u64, fmt::Arguments<'_>),
) -> Outcome {
    let mut cluster = Cluster::new(stations, 1, switch);
    let millis = |cluster: &Cluster| cluster.now.as_micros() / 1_000;

    run_until(&mut cluster, Cluster::has_converged);
    report(millis(&cluster), format_args!("{stations} stations have met"));

    if cfg!(feature = "keys") {
        for station in 0..stations {
            let value = station.to_le_bytes();
            let written = cluster
                .on(station, |node, now| node.set_key(now, Scope::Own, READING, &value, None));
            assert!(written.is_ok(), "a reading is within the quota");
        }
        let changes = run_until(&mut cluster, all_know_readings);
        assert!(changes >= stations * (stations - 1), "the stations watch their events");
        report(millis(&cluster), format_args!("{stations} stations know all readings"));
    }

    let last = stations - 1;
    cluster.isolated = Some(last);
    run_until(&mut cluster, is_last_dead);
    report(millis(&cluster), format_args!("station {last} is lost"));

    cluster.isolated = None;
    run_until(&mut cluster, Cluster::has_converged);
    report(millis(&cluster), format_args!("station {last} is found"));

    assert!(
        !cfg!(feature = "keys") || all_know_readings(&cluster),
        "a silent station keeps its keys"
    );
    for key in 0..KEYS {
        let owner = cluster.nodes[0].owner_of([key]).expect("all stations are there");
        cluster.trace.write(&owner.address().to_le_bytes());
    }
    let trace = cluster.trace.finish();
    report(millis(&cluster), format_args!("trace {trace:016x}"));
    Outcome { members: cluster.nodes[0].members().count() as u32, trace }
}

/// Runs until `is_done`, and returns the number of key changes that the stations reported.
fn run_until(cluster: &mut Cluster, is_done: fn(&Cluster) -> bool) -> u16 {
    let deadline = cluster.now + STAGE_TIMEOUT;
    let mut changes = 0;
    while !is_done(cluster) {
        assert!(cluster.now < deadline, "the cluster takes too long");
        cluster.step(deadline, &mut |_, event| {
            changes += u16::from(matches!(event, Event::Key(KeyEvent::Changed { .. })));
        });
    }
    changes
}

fn all_know_readings(cluster: &Cluster) -> bool {
    let knows = |node: &Node<u16>, station: u16| {
        let value = node.keys().get(&id(station), READING);
        value.is_some_and(|value| value.value == station.to_le_bytes())
    };
    let stations = 0..cluster.nodes.len() as u16;
    cluster.nodes.iter().all(|node| stations.clone().all(|station| knows(node, station)))
}

fn is_last_dead(cluster: &Cluster) -> bool {
    let last = cluster.nodes.len() - 1;
    let lists_last = |node: &Node<u16>| {
        node.member(&id(last as u16)).is_some_and(|member| member.status().is_live())
    };
    !cluster.nodes[..last].iter().any(lists_last)
}
