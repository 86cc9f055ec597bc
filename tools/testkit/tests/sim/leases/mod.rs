//! Leases. The simulator checks in each run that no two nodes hold one, and that terms grow.

mod clocks;
mod limits;
mod liveness;
mod load;
mod warnings;

use std::time::Duration;

use gossip_core::lease::{LeaseEvent, LeaseWarning, Leases, Seat};
use gossip_core::{Config, Event};
use gossip_sim::{App, Cx, Fault, Latency, Network, Sim, SimConfig, random_leases};

const T: Duration = Leases::DURATION;
const NAME: &str = "janitor";

/// Records its events.
#[derive(Default)]
struct Listener {
    events: Vec<LeaseEvent>,
    query_events: usize,
}

impl App for Listener {
    fn on_event(&mut self, _: &mut Cx<'_>, event: &Event<u32>) {
        self.query_events += usize::from(matches!(event, Event::Query(_)));
    }

    fn on_lease_event(&mut self, _: &mut Cx<'_>, event: &LeaseEvent) {
        self.events.push(event.clone());
    }
}

/// Returns five nodes that know each other. The first `seats` are voters, and have finished abstaining.
fn cluster_in(setup: SimConfig, config: &Config, seats: usize) -> Sim {
    let mut sim = Sim::with_apps(5, setup, config, |_| Listener::default());
    (0..5).for_each(|node| sim.set_seeds(node, 0..5));
    sim.set_seats(0..seats);
    sim.run_until_all_know_all(Duration::from_secs(60));
    sim.run_for(2 * T);
    sim
}

fn cluster(seats: usize) -> Sim {
    cluster_in(SimConfig::new(1), &Config::lan(), seats)
}

fn acquire(sim: &mut Sim, node: usize, name: &str) {
    sim.call(node, |_: &mut Listener, cx| cx.acquire_lease(name)).unwrap();
}

fn release(sim: &mut Sim, node: usize, name: &str) {
    sim.call(node, |_: &mut Listener, cx| cx.release_lease(name));
}

fn holder(sim: &Sim, name: &str) -> Option<usize> {
    sim.lease_holder(name).map(|(node, _)| node)
}

#[track_caller]
fn run_until_held_by(sim: &mut Sim, node: usize, limit: Duration) -> Duration {
    sim.run_until(limit, |sim| holder(sim, NAME) == Some(node)).expect("the lease in time")
}

/// Lets node 3 hold the lease and node 4 wait for it.
fn contend(mut sim: Sim) -> Sim {
    acquire(&mut sim, 3, NAME);
    run_until_held_by(&mut sim, 3, T);
    acquire(&mut sim, 4, NAME);
    sim.run_for(2 * T);
    sim
}

fn events(sim: &Sim, node: usize) -> &[LeaseEvent] {
    &sim.app::<Listener>(node).unwrap().events
}

fn warnings(sim: &Sim, node: usize) -> Vec<LeaseWarning> {
    let warning = |event: &LeaseEvent| match event {
        LeaseEvent::Warning(warning) => Some(warning.clone()),
        _ => None,
    };
    events(sim, node).iter().filter_map(warning).collect()
}

#[test]
fn random_faults_preserve_mutual_exclusion() {
    let counts: Vec<_> = (0..16).map(random_leases).collect();
    assert!(counts.iter().map(|it| it.tenures).sum::<usize>() > 100, "{counts:?}");
    assert!(counts.iter().map(|it| it.resizes).sum::<usize>() > 30, "{counts:?}");
}

#[test]
#[should_panic(expected = "holds the lease \"janitor\", and so does node 0")]
fn the_simulator_reports_two_holders() {
    let mut strangers =
        Sim::with_apps(2, SimConfig::new(1), &Config::lan(), |_| Listener::default());
    for node in 0..2 {
        strangers.set_seat(node, Seat::new(0, 1).ok());
        acquire(&mut strangers, node, NAME);
        strangers.run_for(2 * T);
    }
}

#[test]
fn a_holder_keeps_its_term_and_all_see_its_hint() {
    let mut sim = contend(cluster(3));
    sim.run_for(10 * T);
    let (_, term) = sim.lease_holder(NAME).unwrap();
    assert_eq!(events(&sim, 3), [LeaseEvent::Acquired { name: NAME.into(), term }]);
    assert_eq!(events(&sim, 4), []);
    assert_eq!(Leases::holder(sim.node(0), NAME), Some((sim.id(3), term)));
    assert!(sim.apps::<Listener>().all(|(_, app)| app.query_events == 0));
}

#[test]
fn minority_of_voters_grants_no_lease() {
    let mut sim = cluster(4);
    sim.apply(&Fault::Partition(vec![0, 1]));
    (0..5).for_each(|node| acquire(&mut sim, node, NAME));
    assert_eq!(sim.run_until(10 * T, |sim| holder(sim, NAME).is_some()), None);
}

#[test]
fn a_tenure_counts_from_the_request_and_ends_a_tenth_early() {
    let one_way = Duration::from_millis(200);
    let network = Network { latency: Latency::Constant(one_way), ..Network::lan() };
    let mut sim = cluster_in(SimConfig::new(1).network(network), &Config::wan(), 3);
    acquire(&mut sim, 3, NAME);
    run_until_held_by(&mut sim, 3, T);
    let left = sim.call(3, |_: &mut Listener, cx| cx.tenure(NAME).unwrap().remaining(cx.clocks()));
    assert_eq!(left, T * 9 / 10 - 2 * one_way);
}

#[test]
fn a_candidate_without_a_majority_releases_its_grants() {
    let mut sim = cluster(3);
    // Node 3 reaches only voter 0, and node 4 needs that voter.
    sim.cut(|from, to| matches!((from, to), (3, 1 | 2) | (4, 2)));
    acquire(&mut sim, 3, NAME);
    sim.run_for(T);
    acquire(&mut sim, 4, NAME);
    run_until_held_by(&mut sim, 4, 3 * T);
}

#[test]
fn a_release_hands_the_lease_over() {
    let mut sim = contend(cluster(3));
    release(&mut sim, 3, NAME);
    run_until_held_by(&mut sim, 4, Duration::from_millis(1_500));
}

#[test]
fn recently_crashed_voter_does_not_delay_the_next_attempt() {
    let mut sim = cluster(3);
    acquire(&mut sim, 3, NAME);
    sim.run_for(T);
    sim.crash(2);
    acquire(&mut sim, 4, NAME);
    sim.run_for(Duration::from_millis(10));
    release(&mut sim, 3, NAME);
    run_until_held_by(&mut sim, 4, T / 6);
}

#[test]
fn restarted_voters_grant_nothing_until_earlier_grants_expire() {
    let mut sim = contend(cluster(3));
    sim.apply(&Fault::Partition(vec![3]));
    (0..3).for_each(|seat| sim.restart(seat));
    assert!(run_until_held_by(&mut sim, 4, 2 * T) >= T);
}

#[test]
fn a_holder_that_sleeps_loses_the_lease_by_its_wall_clock() {
    let mut sim = contend(cluster(3));
    let (_, term) = sim.lease_holder(NAME).unwrap();
    sim.sleep(3);
    run_until_held_by(&mut sim, 4, T + Duration::from_secs(1));
    sim.resume(3);
    sim.run_for(Duration::ZERO);
    assert_eq!(events(&sim, 3).last(), Some(&LeaseEvent::Lost { name: NAME.into(), term }));
}

#[test]
fn a_candidate_whose_wall_clock_is_behind_still_gets_a_greater_term() {
    let mut sim = cluster(3);
    sim.apply(&Fault::WallClock { node: 4, ahead: -86_400 });
    let mut sim = contend(sim);
    release(&mut sim, 3, NAME);
    run_until_held_by(&mut sim, 4, Duration::from_millis(1_500));
}

#[test]
fn renewal_and_failover_work_at_rtts_of_up_to_an_eighth_of_the_duration() {
    let latency = Latency::Uniform { min: T / 64, max: T / 16 };
    let network = Network { latency, ..Network::lan().loss(0.01) };
    for seed in 1..6 {
        let mut sim = contend(cluster_in(SimConfig::new(seed).network(network), &Config::wan(), 3));
        sim.run_for(Duration::from_mins(5));
        assert!(matches!(events(&sim, 3), [LeaseEvent::Acquired { .. }]), "seed {seed}");
        sim.crash(3);
        run_until_held_by(&mut sim, 4, T + Duration::from_secs(1));
    }
}

#[test]
fn stalled_holder_is_replaced_as_fast_as_a_crashed_one() {
    let [stalled, crashed] = [Fault::Pause(3), Fault::Crash(3)].map(|fault| {
        let mut sim = contend(cluster(3));
        sim.apply(&fault);
        run_until_held_by(&mut sim, 4, 2 * T)
    });
    assert!(stalled < crashed + T / 20, "{stalled:?}, {crashed:?}");
}

#[test]
fn holder_keeps_its_lease_when_a_clone_joins() {
    // The checks assume that an id has one process at a time.
    let mut sim = cluster_in(SimConfig { checks: false, ..SimConfig::new(1) }, &Config::lan(), 3);
    acquire(&mut sim, 4, NAME);
    sim.run_for(T);
    let held = sim.lease_holder(NAME);
    assert!(held.is_some());

    let mut clone = gossip_sim::local(4);
    clone.epoch = gossip_core::Epoch::new(2).unwrap();
    clone.address = 100;
    let clone = sim.add(clone, Config::lan());
    sim.join(clone, [0]);
    assert_eq!(sim.run_until(3 * T, |sim| sim.lease_holder(NAME) != held), None);
    assert!(sim.node(clone).is_stopped());
}
