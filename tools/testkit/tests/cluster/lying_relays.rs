//! Relays that claim to have reached everybody, and a crash.

use std::time::Duration;

use gossip_core::{Config, Status};
use testkit::forge::{Forge, kind, messages, put_message};
use testkit::net::{CLUSTER, Net, Packet, id};

const HOSTS: usize = 20;

/// The hosts from this one on crash, each in a run of its own.
const VICTIMS: usize = 10;

/// Time within which all must know of a crash.
const DETECTION_TIMEOUT: Duration = Duration::from_secs(60);

/// Answers the requests of a datagram as if their targets had answered.
fn forge_indirect_acks(net: &mut Net, request: &Packet) {
    let asked = |(kind, _): &(u8, &[u8])| *kind == kind::PING_REQUEST;
    let mut answer = Vec::new();
    for (_, body) in messages(&request.bytes).filter(asked) {
        put_message(&mut answer, kind::INDIRECT_ACK, &body[..4]);
    }
    if !answer.is_empty() {
        let sender = Forge::new(CLUSTER).short(id(request.to as usize));
        let bytes = Forge::new(CLUSTER).datagram(sender, &answer);
        net.send(request.to, request.from, bytes);
    }
}

/// Returns the times until all hosts know of each crash, with this number of lying relays.
fn detection_times(liars: u32) -> Vec<Duration> {
    let joined = Net::joined(HOSTS, &Config::lan());
    let notice = |victim| {
        let mut net = joined.clone();
        net.isolate(victim);
        net.tapped = Some(Vec::new());
        let begin = net.now;
        while !net.all_know(victim, Status::Dead) {
            assert!(
                net.now < begin + DETECTION_TIMEOUT,
                "{liars} liars hide the crash of {victim}"
            );
            net.step(true);
            let packets = net.tapped.replace(Vec::new()).unwrap_or_default();
            packets
                .iter()
                .filter(|packet| packet.to < liars)
                .for_each(|it| forge_indirect_acks(&mut net, it));
        }
        net.now.saturating_duration_since(begin)
    };
    (VICTIMS..HOSTS).map(notice).collect()
}

#[test]
fn one_lying_relay_in_five_hides_no_crash() {
    for liars in [0, HOSTS as u32 / 5] {
        let times = detection_times(liars);
        let mean = times.iter().sum::<Duration>() / times.len() as u32;
        println!(
            "{liars} liars: {mean:.1?} on average, {:.1?} at most",
            times.iter().max().unwrap()
        );
    }
}
