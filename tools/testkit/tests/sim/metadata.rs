//! New metadata reaches all members.

use std::time::Duration;

use gossip_core::{CommandError, Config, Event, MAX_META, MemberEvent, Status};
use gossip_sim::{Network, Sim, SimConfig};

#[test]
fn all_members_see_the_last_of_many_updates() {
    for (loss, requests) in [(0.0, true), (0.2, false)] {
        let mut config = Config::lan();
        config.requests.enabled = requests;
        let setup = SimConfig::new(22).network(Network::lan().loss(loss));
        let mut sim = Sim::formed_cluster(40, setup, &config);
        let subject = sim.id(3);
        sim.record(move |logged| match &logged.event {
            Event::Member(MemberEvent::Updated { member, .. }) => member.id() == subject,
            _ => false,
        });
        for version in 0..10 {
            let meta = [version; MAX_META];
            sim.command(3, |node, now| node.set_meta(now, &meta)).unwrap();
            sim.run_for(Duration::from_millis(50));
        }
        let everywhere = |sim: &Sim| {
            let mut tables = (0..40).map(|index| sim.node(index).member(&subject));
            tables.all(|member| member.is_some_and(|member| member.meta() == [9; MAX_META]))
        };
        let took = sim.run_until(Duration::from_secs(20), everywhere);
        assert!(took.is_some_and(|took| took < Duration::from_secs(5)), "{took:?}");
        assert!(sim.log().len() >= 39, "every other node reports the update at least once");
        sim.run_until_converged(Duration::from_secs(20));
    }
}

/// The node receives nothing for the lifetime of a rumour, which is too short for others to suspect it.
#[test]
fn node_learns_an_update_whose_rumor_it_missed() {
    let mut sim = Sim::formed_cluster(40, SimConfig::new(24), &Config::lan());
    sim.run_for(Duration::from_secs(5));
    sim.set_node_loss(0, 1.0, 0.0);
    sim.command(3, |node, now| node.set_meta(now, b"new")).unwrap();
    sim.run_for(Duration::from_millis(2_500));
    sim.set_node_loss(0, 0.0, 0.0);
    let subject = sim.id(3);
    let knows = |sim: &Sim| sim.node(0).member(&subject).is_some_and(|it| it.meta() == b"new");
    assert!(!knows(&sim));
    let took = sim.run_until(Duration::from_secs(60), knows);
    assert!(took.is_some_and(|took| took < Duration::from_secs(30)), "{took:?}");
}

#[test]
fn oversized_metadata_is_refused_with_the_limit() {
    let mut sim = Sim::cluster(1, SimConfig::new(23), &Config::lan());
    let refused = sim.command(0, |node, now| node.set_meta(now, &[0; MAX_META + 1]));
    assert_eq!(refused, Err(CommandError::TooLarge { limit: MAX_META }));
}

#[test]
fn update_comes_before_suspicion() {
    let config = SimConfig { backlog: 0, ..SimConfig::new(1) };
    let mut sim = Sim::formed_cluster(6, config, &Config::lan());
    sim.run_for(Duration::from_secs(5));
    let id = sim.id(1);
    sim.record(move |logged| {
        let member = match &logged.event {
            Event::Member(event) => event.member(),
            _ => None,
        };
        logged.node == 0 && member.is_some_and(|member| member.id() == id)
    });
    sim.pause(0);
    sim.command(1, |node, now| node.set_meta(now, b"v2")).unwrap();
    sim.run_for(Duration::from_millis(300));
    sim.cut(|from, to| from == 1 || to == 1);
    let suspected = sim.run_until(Duration::from_secs(20), |sim| {
        (2..6).all(|index| sim.node(index).member(&id).unwrap().status() == Status::Suspect)
    });
    suspected.expect("suspected");
    sim.resume(0);
    sim.run_for(Duration::from_millis(100));
    sim.heal();
    sim.run_for(Duration::from_secs(20));
    let kinds: Vec<_> = sim.log().iter().map(|logged| kind(&logged.event)).collect();
    assert_eq!(kinds, ["updated to v2", "suspected", "refuted"]);
}

fn kind(event: &Event<u32>) -> &'static str {
    match event {
        Event::Member(MemberEvent::Updated { member, .. }) if member.meta() == b"v2" => {
            "updated to v2"
        }
        Event::Member(MemberEvent::Suspected { .. }) => "suspected",
        Event::Member(MemberEvent::Refuted { .. }) => "refuted",
        _ => "other",
    }
}
