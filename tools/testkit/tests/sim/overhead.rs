//! One change costs a few datagrams per member, so it does not overload a slow link.

use std::time::Duration;

use gossip_core::Config;
use gossip_sim::{Link, SharedLink, Sim, SimConfig, local};

const SECOND: Duration = Duration::from_secs(1);

fn cluster(members: usize) -> Sim {
    let mut sim = Sim::formed_cluster(members, SimConfig::new(members as u64), &Config::lan());
    sim.run_for(20 * SECOND);
    sim
}

fn change_tag(sim: &mut Sim) {
    sim.command(1, |node, now| node.set_meta(now, b"new")).unwrap();
}

fn all_have_the_tag(sim: &Sim) -> bool {
    sim.present().all(|node| sim.node(node).member(&sim.id(1)).unwrap().meta() == b"new")
}

/// Returns the datagrams per member that a change causes on top of the idle traffic.
fn cost(members: usize, change: fn(&mut Sim)) -> f64 {
    let sent = |change: fn(&mut Sim)| {
        let mut sim = cluster(members);
        change(&mut sim);
        sim.run_for(8 * SECOND);
        sim.total_traffic().datagrams as f64
    };
    (sent(change) - sent(|_| ())) / members as f64
}

#[test]
fn tag_change_costs_at_most_six_datagrams_per_member() {
    for members in [12, 100] {
        let cost = cost(members, change_tag);
        assert!((1.0..=6.0).contains(&cost), "{cost} with {members} members");
    }
}

#[test]
fn death_costs_at_most_thirty_datagrams_per_member() {
    let cost = cost(100, |sim| sim.crash(1));
    assert!((2.0..=30.0).contains(&cost), "{cost}");
}

#[test]
fn tag_change_join_and_leave_need_no_adverts() {
    let mut sim = cluster(100);
    let first_round = Config::lan().rumors.interval;
    change_tag(&mut sim);
    assert!(sim.run_until(first_round, all_have_the_tag).is_some());
    let joiner = sim.add(local(100), Config::lan());
    sim.join(joiner, [0]);
    assert!(sim.run_until(first_round, |sim| (0..100).all(|it| sim.knows(it, joiner))).is_some());
    sim.run_for(5 * SECOND);
    sim.leave(2);
    assert!(sim.run_until(first_round, |sim| (3..100).all(|it| !sim.knows(it, 2))).is_some());
}

#[test]
fn dead_members_in_the_tree_only_delay_an_update() {
    let mut sim = cluster(100);
    (50..100).for_each(|node| sim.crash(node));
    change_tag(&mut sim);
    assert!(sim.run_until(SECOND, all_have_the_tag).is_some());
}

#[test]
fn one_change_on_a_slow_link_causes_no_false_death() {
    let crash: fn(&mut Sim) = |sim| sim.crash(1);
    for (change, mbit) in [(crash, 0.192), (change_tag, 0.096)] {
        let mut sim = cluster(60);
        let link = Link::mbit(mbit).queue(2 * SECOND);
        sim.set_shared_link(&SharedLink::between(0..30, 30..60), Some(link));
        sim.run_for(20 * SECOND);
        change(&mut sim);
        sim.run_for(40 * SECOND);
        assert!(sim.all_know_all());
        assert_eq!(sim.false_deaths(), 0);
    }
}
