//! Candidates compete for leases under random faults, while the number of voters changes.

use std::ops::Range;
use std::time::Duration;

use gossip_core::lease::{LeaseEvent, Leases, Seat};
use gossip_core::{Config, Event};

use crate::random::Random;
use crate::{App, Cx, Fault, Latency, Network, Sim, SimConfig};

const NODES: usize = 6;
const MAX_SEATS: usize = 5;
const STEPS: usize = 80;
const NAMES: [&str; 2] = ["janitor", "clerk"];

/// A random stream that no node uses.
const STREAM: u64 = u64::MAX;

/// The outcome of a [`random_leases`] run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LeaseCounts {
    /// The number of steps after which a lease had a new fencing token.
    pub tenures: usize,
    /// The number of times that the test started to add or remove a voter.
    pub resizes: usize,
}

/// Runs a randomised test of mutual exclusion for leases.
///
/// Six nodes compete for two leases over 80 random steps, in about two minutes of virtual time. The steps include
/// crashes, restarts, leaves, pauses, stalls, sleep, one-way and two-way partitions, packet loss, slow links and
/// releases. Rolling restarts add or remove one of up to five voters. Monotonic clock rates differ by up to 5%, and
/// wall clocks by up to 2 s.
///
/// # Panics
///
/// Panics with the seed if two nodes hold a lease at the same time, if a fencing token does not increase, if a lease
/// has no stable holder after the last fault, or if any other invariant is violated.
pub fn random_leases(seed: u64) -> LeaseCounts {
    let mut scenario = Scenario::new(seed);
    for _ in 0..STEPS {
        scenario.step();
        // Short pauses put a fault into the middle of a round.
        let longest = [10, 1_000, 3_000, 6_000][scenario.draw(0..4)];
        let pause = scenario.draw(0..longest) as u64;
        scenario.sim.run_for(Duration::from_millis(pause));
        scenario.count_tenures();
    }
    scenario.check_recovery();
    scenario.counts
}

/// Requests all leases at startup, and checks that each is alternately acquired and lost.
struct Candidate {
    terms: [Option<u64>; NAMES.len()],
}

impl Candidate {
    fn new(cx: &mut Cx<'_>) -> Self {
        let mut candidate = Self { terms: [None; NAMES.len()] };
        candidate.acquire_all(cx);
        candidate
    }

    fn acquire_all(&mut self, cx: &mut Cx<'_>) {
        for name in NAMES {
            assert_eq!(cx.acquire_lease(name), Ok(()));
        }
    }

    fn release(&mut self, cx: &mut Cx<'_>, lease: usize) {
        cx.release_lease(NAMES[lease]);
        self.terms[lease] = None;
    }
}

impl App for Candidate {
    fn on_event(&mut self, _: &mut Cx<'_>, _: &Event<u32>) {}

    fn on_lease_event(&mut self, _: &mut Cx<'_>, event: &LeaseEvent) {
        let (name, before, after) = match event {
            LeaseEvent::Acquired { name, term } => (name, None, Some(*term)),
            LeaseEvent::Lost { name, term } => (name, Some(*term), None),
            _ => return,
        };
        for (_, term) in NAMES.iter().zip(&mut self.terms).filter(|(it, _)| *it == name) {
            assert_eq!(*term, before, "{event:?}");
            *term = after;
        }
    }
}

/// A cluster and its randomness.
struct Scenario {
    sim: Sim,
    random: Random,
    /// The number of voters that nodes are configured with when they start. Node `i` has seat `i`.
    seats: usize,
    /// Whether machines sleep. If not, wall clocks step instead: a wall clock that is set back hides a sleep.
    has_sleep: bool,
    terms: [u64; NAMES.len()],
    counts: LeaseCounts,
}

impl Scenario {
    fn new(seed: u64) -> Self {
        let mut random = Random::new(seed, STREAM);
        let max = Duration::from_millis([2, 2, 30, 200][random.below(4) as usize]);
        let latency = Latency::Uniform { min: max / 4, max };
        let reorder_delay = Duration::from_millis(800);
        let network = Network { latency, duplicate: 0.05, reorder: 0.05, reorder_delay, loss: 0.0 };
        let config = SimConfig::new(seed).network(network);
        let sim = Sim::with_apps(NODES, config, &Config::lan(), Candidate::new);
        let seats = 2 + random.below(4) as usize;
        let has_sleep = random.below(4) != 0;
        let mut scenario = Self {
            sim,
            random,
            seats,
            has_sleep,
            terms: [0; NAMES.len()],
            counts: LeaseCounts::default(),
        };
        for node in 0..NODES {
            for fault in [scenario.clock_rate(node), scenario.wall_clock(node)] {
                scenario.sim.apply(&fault);
            }
            scenario.sim.set_seeds(node, 0..NODES);
        }
        scenario.sim.set_seats(0..seats);
        scenario
    }

    fn draw(&mut self, range: Range<usize>) -> usize {
        range.start + self.random.below(range.len() as u64) as usize
    }

    fn step(&mut self) {
        let lease = self.draw(0..NAMES.len());
        // If the lease has a holder, half of the steps target it.
        let node = if let Some((holder, _)) = self.sim.lease_holder(NAMES[lease])
            && self.draw(0..2) == 0
        {
            holder
        } else {
            self.draw(0..NODES)
        };
        let can_act = self.sim.is_running(node) && self.sim.is_present(node);
        match self.draw(0..12) {
            0 | 1 if can_act => {
                let reacquires = self.draw(0..2) == 0;
                self.sim.call(node, |app: &mut Candidate, cx| {
                    app.release(cx, lease);
                    if reacquires {
                        app.acquire_all(cx);
                    }
                });
            }
            2 if can_act => self.sim.call(node, Candidate::acquire_all),
            3 | 4 => self.roll_seats(),
            5 => self.sim.heal(),
            _ => self.inject_fault(node),
        }
    }

    /// Restarts a node whose seat is out of date. If there is none, begins to add or remove a seat.
    fn roll_seats(&mut self) {
        let stale = self.stale_seats();
        if !stale.is_empty() {
            let node = stale[self.draw(0..stale.len())];
            self.sim.restart(node);
            return;
        }
        let grows = self.seats == 1 || (self.seats < MAX_SEATS && self.draw(0..2) == 0);
        self.seats = if grows { self.seats + 1 } else { self.seats - 1 };
        self.counts.resizes += 1;
        for node in 0..NODES {
            self.sim.set_seat(node, Seat::new(node, self.seats).ok());
        }
    }

    fn stale_seats(&self) -> Vec<usize> {
        let is_stale = |&node: &usize| self.sim.seat(node) != Seat::new(node, self.seats).ok();
        (0..NODES).filter(is_stale).collect()
    }

    /// Injects a fault, targeting this node if the fault has a target. A stopped or suspended node returns after a
    /// while.
    fn inject_fault(&mut self, node: usize) {
        let others = || (0..NODES).filter(|&other| other != node).collect();
        let fault = match self.draw(0..16) {
            0 => Fault::Crash(node),
            1 => Fault::Leave(node),
            2 | 3 => Fault::Restart(node),
            4 => Fault::Pause(node),
            5 => Fault::Stall(node),
            6 | 7 if self.has_sleep => Fault::Sleep(node),
            6 | 7 => self.wall_clock(node),
            8 => Fault::Partition(vec![node]),
            9 => Fault::Partition(self.some_nodes()),
            10 => Fault::OneWay { from: others(), to: vec![node] },
            11 => Fault::OneWay { from: self.some_nodes(), to: self.some_nodes() },
            12 => Fault::Loss(self.draw(0..40) as f64 / 100.0),
            13 => self.clock_rate(node),
            14 => {
                let by = Duration::from_millis(self.draw(0..1_500) as u64);
                Fault::Slow { from: node, to: self.draw(0..NODES), by }
            }
            _ => Fault::Heal,
        };
        self.sim.apply(&fault);
        if fault == Fault::Leave(node) && self.sim.is_running(node) {
            // The leave has released the node's leases without an event.
            self.sim.call(node, |app: &mut Candidate, _| app.terms.fill(None));
        }
        let after = Duration::from_millis(self.draw(0..10_000) as u64);
        match fault {
            Fault::Crash(_) | Fault::Leave(_) => self.sim.schedule(after, Fault::Restart(node)),
            Fault::Pause(_) | Fault::Stall(_) | Fault::Sleep(_) => {
                self.sim.schedule(after, Fault::Resume(node));
            }
            _ => {}
        }
    }

    fn some_nodes(&mut self) -> Vec<usize> {
        let mut nodes = Vec::new();
        for node in 0..NODES {
            if self.draw(0..2) == 0 {
                nodes.push(node);
            }
        }
        nodes
    }

    fn clock_rate(&mut self, node: usize) -> Fault {
        Fault::ClockRate { node, rate: [975_000, 1_000_000, 1_025_000][self.draw(0..3)] }
    }

    fn wall_clock(&mut self, node: usize) -> Fault {
        Fault::WallClock { node, ahead: self.draw(0..3) as i64 - 1 }
    }

    fn count_tenures(&mut self) {
        for (name, last) in NAMES.iter().zip(&mut self.terms) {
            let Some((_, term)) = self.sim.lease_holder(name) else { continue };
            if *last != term {
                *last = term;
                self.counts.tenures += 1;
            }
        }
    }

    fn check_recovery(&mut self) {
        // Wait for the scheduled restarts and resumes.
        self.sim.run_for(Duration::from_secs(10));
        self.sim.end_faults();
        for node in self.stale_seats() {
            self.sim.restart(node);
        }
        self.sim.run_until_all_know_all(Duration::from_mins(2));
        self.sim.run_until_converged(Duration::from_secs(60));
        for node in 0..NODES {
            self.sim.call(node, Candidate::acquire_all);
        }
        self.sim.run_for(4 * Leases::DURATION);
        let holders = NAMES.map(|name| self.sim.lease_holder(name));
        assert!(holders.iter().all(Option::is_some), "a lease has no holder: {holders:?}");
        self.sim.run_for(2 * Leases::DURATION);
        assert_eq!(NAMES.map(|name| self.sim.lease_holder(name)), holders, "a holder has changed");
    }
}
