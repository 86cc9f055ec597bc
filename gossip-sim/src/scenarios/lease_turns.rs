//! Members take turns at a lease through the incidents of routine operation, which never cost the quorum.

use std::time::Duration;

use gossip_core::lease::{LeaseEvent, Leases};
use gossip_core::{Config, Event, Instant, Targets, Topic};

use crate::random::Random;
use crate::{App, Cx, Fault, Latency, Network, Sim, SimConfig};

const NODES: usize = 6;
const INCIDENTS: usize = 5;

/// The lease that its holders release and request again.
const JOB: &str = "job";
/// The lease that its holders keep.
const LEADER: &str = "leader";

/// The topic whose queries all members accept, and none answers.
const SLOW_TOPIC: &str = "slow";

/// A random stream that no node uses.
const STREAM: u64 = u64::MAX;

/// Runs a randomised test of the survival and fairness of leases.
///
/// Six nodes, three or five of them voters, take turns at one lease and compete to keep another. One incident follows
/// another: a rolling restart, a flood of queries, or one node that crashes, leaves, pauses, is cut off or has a clock
/// that is two hours ahead.
///
/// # Panics
///
/// Panics with the seed if [`Sim::check_lease_liveness`] or any other invariant is violated, or if a node gets no turn
/// after the last incident.
pub fn random_lease_turns(seed: u64) {
    let mut random = Random::new(seed, STREAM);
    let max = Duration::from_millis([2, 2, 30, 150][random.below(4) as usize]);
    let network = Network { latency: Latency::Uniform { min: max / 8, max }, ..Network::lan() };
    let config = if max.as_millis() > 30 { Config::wan() } else { Config::lan() };
    let longest_turn_ms = [100, 1_000, 3_000][random.below(3) as usize];
    let worker = move |cx: &mut Cx<'_>| Worker::new(cx, longest_turn_ms);
    let mut sim = Sim::with_apps(NODES, SimConfig::new(seed).network(network), &config, worker);
    for node in 0..NODES {
        sim.set_seeds(node, 0..NODES);
    }
    let voters = [3, 5][random.below(2) as usize];
    sim.set_seats(0..voters);
    sim.check_lease_liveness(2 * max);
    for _ in 0..INCIDENTS {
        sim.run_for(3 * Leases::DURATION);
        run_incident(&mut sim, &mut random);
    }
    let end = sim.now();
    let all_had_turns = |sim: &Sim| sim.apps::<Worker>().all(|(_, it)| it.last_turn > Some(end));
    assert!(sim.run_until(Duration::from_secs(60), all_had_turns).is_some(), "a node gets no turn");
}

fn run_incident(sim: &mut Sim, random: &mut Random) {
    let node = random.below(NODES as u64) as usize;
    let others = (0..NODES).filter(|&other| other != node).collect();
    let fault = match random.below(9) {
        0 | 1 => return restart_voters(sim),
        2 => return sim.call(node, |_: &mut Worker, cx| flood_queries(cx)),
        3 => Fault::Crash(node),
        4 => Fault::Leave(node),
        5 => Fault::Pause(node),
        6 => Fault::Partition(vec![node]),
        7 => Fault::OneWay { from: others, to: vec![node] },
        _ => Fault::WallClock { node, ahead: 7_200 },
    };
    sim.apply(&fault);
    if matches!(fault, Fault::WallClock { .. }) && random.below(2) == 0 {
        sim.restart(node);
    }
    sim.run_for(Duration::from_millis(random.below(15_000)));
    if fault == Fault::Leave(node) {
        // It may still be leaving, and so count as present.
        sim.restart(node);
    }
    sim.end_faults();
}

/// Restarts each voter as soon as the previous one votes.
fn restart_voters(sim: &mut Sim) {
    for node in 0..NODES {
        if sim.seat(node).is_some() {
            sim.restart(node);
            let waited = sim.run_until(2 * Leases::DURATION, |sim| sim.is_voting(node));
            assert!(waited.is_some(), "node {node} does not vote");
        }
    }
}

fn flood_queries(cx: &mut Cx<'_>) {
    while cx.query(Topic::new(SLOW_TOPIC), b"", &Targets::All, 2 * Leases::DURATION).is_ok() {}
}

struct Worker {
    longest_turn_ms: u64,
    /// When it last acquired the job's lease, in virtual time.
    last_turn: Option<Instant>,
    release_at: Option<Instant>,
}

impl Worker {
    fn new(cx: &mut Cx<'_>, longest_turn_ms: u64) -> Self {
        cx.accept_queries(Topic::new(SLOW_TOPIC));
        assert_eq!(cx.acquire_lease(JOB), Ok(()));
        assert_eq!(cx.acquire_lease(LEADER), Ok(()));
        Self { longest_turn_ms, last_turn: None, release_at: None }
    }
}

impl App for Worker {
    fn on_event(&mut self, _: &mut Cx<'_>, _: &Event<u32>) {}

    fn on_lease_event(&mut self, cx: &mut Cx<'_>, event: &LeaseEvent) {
        if matches!(event, LeaseEvent::Acquired { name, .. } if name == JOB) {
            self.last_turn = Some(cx.time);
            let turn = Duration::from_millis(cx.random.below(self.longest_turn_ms));
            self.release_at = Some(cx.now() + turn);
        }
    }

    fn due(&self) -> Option<Instant> {
        self.release_at
    }

    fn on_timeout(&mut self, cx: &mut Cx<'_>) {
        self.release_at = None;
        cx.release_lease(JOB);
        assert_eq!(cx.acquire_lease(JOB), Ok(()));
    }
}
