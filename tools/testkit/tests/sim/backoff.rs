//! Nodes back off under congestion, and only then.

use std::time::Duration;

use gossip_core::Config;
use gossip_sim::{Fault, Link, Network, SharedLink, Sim, SimConfig};

const SECOND: Duration = Duration::from_secs(1);

fn highest_level(sim: &Sim) -> u8 {
    sim.present().map(|node| sim.node(node).backoff_level()).max().unwrap()
}

/// Returns 40 nodes at two sites, right after an outage of their 128 kbit/s link.
fn after_outage(config: &Config) -> Sim {
    after_outage_of(Link::mbit(0.128), config)
}

fn after_outage_of(link: Link, config: &Config) -> Sim {
    let mut sim = Sim::formed_cluster(40, SimConfig::new(5), config);
    sim.run_for(20 * SECOND);
    sim.set_shared_link(&SharedLink::between(0..20, 20..40), Some(link.queue(SECOND / 2)));
    sim.apply(&Fault::Partition((0..20).collect()));
    sim.run_for(30 * SECOND);
    sim.heal();
    sim
}

#[test]
fn link_of_512_kbit_recovers_from_an_outage_within_seconds() {
    let mut sim = after_outage_of(Link::mbit(0.512), &Config::lan());
    sim.forbid_false_deaths();
    sim.run_until_all_know_all(15 * SECOND);
    assert_eq!(sim.run_until(75 * SECOND, |sim| !sim.all_know_all()), None);
    assert_eq!(highest_level(&sim), 0);
}

#[test]
fn backoff_follows_an_outage_and_ends() {
    let mut sim = after_outage(&Config::lan());
    assert_eq!(highest_level(&sim), 0);
    sim.forbid_false_deaths();
    assert!(sim.run_until(15 * SECOND, |sim| highest_level(sim) > 0).is_some());
    sim.run_until_all_know_all(30 * SECOND);
    assert_eq!(*sim.node(0).config(), Config::lan());
    sim.run_for(90 * SECOND);
    assert_eq!(highest_level(&sim), 0);
    assert!(sim.crash_and_watch(7, 5 * SECOND).last.is_some());
}

#[test]
fn failures_during_a_backoff_are_detected() {
    let can_only_send = Fault::OneWay { from: (0..40).collect(), to: vec![7, 8, 9] };
    for fault in [Fault::Crash(7), can_only_send] {
        let mut sim = after_outage(&Config::lan());
        sim.run_for(15 * SECOND);
        assert!(highest_level(&sim) > 0 && sim.knows(0, 7));
        sim.apply(&fault);
        assert!(sim.run_until(90 * SECOND, |sim| !sim.knows(0, 7)).is_some(), "{fault:?}");
    }
}

#[test]
fn random_loss_does_not_sustain_a_backoff() {
    for has_streams in [false, true] {
        let mut sim = after_outage(&Config::lan().with(|it| it.requests.enabled = has_streams));
        sim.run_for(15 * SECOND);
        assert!(highest_level(&sim) > 0);
        sim.end_faults();
        sim.set_network(Network::lan().loss(0.2));
        assert!(sim.run_until(150 * SECOND, |sim| highest_level(sim) == 0).is_some());
    }
}

#[test]
fn long_partition_heals_without_backoff_on_a_fast_link() {
    let mut sim = after_outage(&Config::lan());
    sim.end_faults();
    assert_eq!(sim.run_until(30 * SECOND, |sim| highest_level(sim) > 0), None);
    assert!(sim.all_know_all());
}

#[test]
fn backoff_after_a_short_partition_ends_within_seconds() {
    let mut sim = Sim::formed_cluster(30, SimConfig::new(1), &Config::lan());
    sim.run_for(20 * SECOND);
    sim.apply(&Fault::Partition((0..30).step_by(3).collect()));
    sim.run_for(5 * SECOND);
    sim.heal();
    assert!(sim.run_until(SECOND, |sim| highest_level(sim) > 0).is_some());
    sim.run_for(2 * SECOND);
    assert!(sim.crash_and_watch(4, 6 * SECOND).last.is_some());
    // The last refutations may restart a backoff here and there. By time alone, no level would have fallen yet.
    let backing_off = sim.present().filter(|&node| sim.node(node).backoff_level() > 0).count();
    assert!(backing_off <= 2, "{backing_off}");
}

#[test]
fn failed_probes_of_the_only_peer_do_not_delay_marking_it_as_dead() {
    let mut sim = Sim::formed_cluster(2, SimConfig::new(1), &Config::lan());
    // After two refutations, a suspicion lasts 3 s longer.
    for _ in 0..2 {
        sim.apply(&Fault::Partition(vec![0]));
        sim.run_for(8 * SECOND);
        sim.heal();
        sim.run_until_all_know_all(60 * SECOND);
        sim.run_for(70 * SECOND);
    }
    assert!(sim.crash_and_watch(0, 8 * SECOND).last.is_some());
}

#[test]
fn lifeguard_detector_never_backs_off() {
    let mut sim = after_outage(&Config::lan().lifeguard());
    assert_eq!(sim.run_until(15 * SECOND, |sim| highest_level(sim) > 0), None);
}

#[test]
fn restarts_cause_no_backoff() {
    let mut sim = Sim::formed_cluster(20, SimConfig::new(2), &Config::lan());
    (0..20).for_each(|node| sim.set_seeds(node, [0]));
    for (batch, downtime) in [(1..5, 1), (5..9, 2), (9..13, 8)] {
        for node in batch {
            sim.schedule(10 * SECOND, Fault::Crash(node));
            sim.schedule((10 + downtime) * SECOND, Fault::Restart(node));
        }
        assert_eq!(sim.run_until(25 * SECOND, |sim| highest_level(sim) > 0), None);
    }
}
