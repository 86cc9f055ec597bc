//! A small cluster on a perfect network: nodes join, one fails and restarts, and another leaves.

use gossip_core::events::LocalEvent;
use gossip_core::stats::RejectStats;
use gossip_core::{Config, Event, MemberEvent, Status};
use testkit::driven::Input;
use testkit::net::{Net, id};

#[test]
fn cluster_sees_failure_restart_and_leave() {
    let mut net = Net::joined(10, &Config::lan());

    net.isolate(9);
    net.run_until(60, |net| net.all_know(9, Status::Dead));
    for host in &net.hosts[..9] {
        let failed = |event: &&Event<u32>| match event {
            Event::Member(MemberEvent::Failed { member, .. }) => member.id() == id(9),
            _ => false,
        };
        assert_eq!(host.events.iter().filter(failed).count(), 1);
    }
    check_nothing_rejected(&net);

    net.isolated.clear();
    net.restart(9, 9);
    net.apply(9, &Input::Join { seeds: vec![3] });
    net.run_until(10, |net| net.all_see(9));

    net.apply(4, &Input::Leave);
    net.run_until(10, |net| net.hosts[4].driven.node.is_stopped());
    assert!(net.hosts[4].events.contains(&Event::Local(LocalEvent::Left)));
    net.run_until(10, |net| net.all_know(4, Status::Left));
    check_nothing_rejected(&net);
}

fn check_nothing_rejected(net: &Net) {
    for node in net.nodes() {
        assert_eq!(node.stats().rejected, RejectStats::default());
    }
}
