//! An attacker that invents members, or sends each member a different record.

use std::time::Duration;

use gossip_core::{Config, Member, NodeId, Status};
use testkit::driven::Input;
use testkit::forge::{Accusation, Forge, LEFT, NOT_A_RUMOR, Point, Record};
use testkit::net::{CLUSTER, Net, id};

const HONEST: usize = 4;

/// The id of a member that does not exist, and an address without a host.
const INVENTED: usize = 100;
const UNUSED_ADDRESS: u32 = 200;

/// Hands a forged record to a host.
fn inject(net: &mut Net, host: usize, record: &Record) {
    let mut messages = Vec::new();
    record.put(&mut messages);
    let bytes = Forge::new(CLUSTER).datagram(0, &messages);
    net.apply(host, &Input::Datagram { from: UNUSED_ADDRESS, bytes });
}

/// Returns a record that is not spread as a rumour, so that only its receiver knows it at first.
fn record(member: usize) -> Record {
    Record { round: NOT_A_RUMOR, ..Record::new(id(member), UNUSED_ADDRESS) }
}

/// Returns whether all hosts have equal member lists, with exactly the hosts as live members.
fn has_converged(net: &Net) -> bool {
    let fingerprint = net.hosts[0].driven.node.fingerprint();
    let is_live = |member: &Member<u32>, of: NodeId| member.id() == of && member.status().is_live();
    net.nodes().all(|node| {
        let lists = |host| node.members().any(|member| is_live(member, id(host)));
        node.fingerprint() == fingerprint && (0..HONEST).all(lists) && !lists(INVENTED)
    })
}

#[test]
fn members_converge_if_only_one_lists_an_invented_member_as_live() {
    for level in [1, 2] {
        let mut net = Net::joined(HONEST, &Config::lan());
        let alive = record(INVENTED);
        let accusation = Accusation { point: alive.point, level, accusers: Vec::new() };
        let died = Record { accusation: Some(accusation), ..alive.clone() };
        inject(&mut net, 0, &alive);
        for host in 1..HONEST {
            inject(&mut net, host, &died);
        }
        assert!(!has_converged(&net));
        net.run_until(60, has_converged);
    }
}

#[test]
fn members_converge_after_forged_epochs_beyond_the_maximum() {
    for phase in [0, LEFT] {
        let mut net = Net::joined(HONEST, &Config::lan());
        let mut lie = Record { phase, meta: vec![7; 400], ..record(0) };
        let last = (1 << 43) - 1;
        for epoch in (last..last + 200).chain((last + 200..).step_by(1 << 10).take(8)) {
            lie.point = Point { epoch, nonce: u32::MAX, number: u32::MAX };
            inject(&mut net, 1, &lie);
        }
        assert!(!has_converged(&net));
        net.run_until(600, has_converged);
    }
}

/// A thousand fake members delay failure detection by a few seconds at most.
#[test]
fn crash_is_detected_among_invented_members() {
    let mut net = Net::joined(20, &Config::lan());
    for member in 0..1_000 {
        inject(&mut net, 0, &Record::new(id(INVENTED + member), UNUSED_ADDRESS + member as u32));
    }
    net.run_for(Duration::from_secs(10), true);
    net.isolate(19);
    net.run_until(8, |net| net.all_know(19, Status::Dead));
}

#[test]
fn spoofed_records_direct_few_datagrams_at_their_address() {
    const HOSTS: usize = 20;
    let mut net = Net::joined(HOSTS, &Config::lan());
    let mut messages = Vec::new();
    for member in 0..24 {
        Record::new(id(INVENTED + member), UNUSED_ADDRESS).put(&mut messages);
    }
    let bytes = Forge::new(CLUSTER).datagram(0, &messages);
    net.tapped = Some(Vec::new());
    net.apply(0, &Input::Datagram { from: UNUSED_ADDRESS, bytes });
    net.run_for(Duration::from_secs(60), true);
    let sent = net.tapped.iter().flatten().filter(|packet| packet.to == UNUSED_ADDRESS).count();
    assert!((1..10 * HOSTS).contains(&sent), "{sent} datagrams in a minute");
}
