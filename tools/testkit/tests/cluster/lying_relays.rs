//! Failure detection when some relays forge indirect acks.

use std::time::Duration;

use gossip_core::{Config, Status};
use testkit::forge::{Forge, kind, messages, put_message};
use testkit::net::{CLUSTER, Net, Packet, id};

const HOSTS: usize = 20;

/// The first host that crashes. It and each later one crash in a separate run.
const VICTIMS: usize = 10;

/// Time within which every host must detect a crash.
const DETECTION_TIMEOUT: Duration = Duration::from_secs(60);

/// Responds to the ping requests in a datagram as if their targets had acked.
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
    let detection_time = |victim| {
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
            for packet in packets.iter().filter(|packet| packet.to < liars) {
                forge_indirect_acks(&mut net, packet);
            }
        }
        net.now.saturating_duration_since(begin)
    };
    (VICTIMS..HOSTS).map(detection_time).collect()
}

#[test]
fn crash_is_detected_although_a_fifth_of_the_relays_forge_acks() {
    for liars in [0, HOSTS as u32 / 5] {
        let times = detection_times(liars);
        let mean = times.iter().sum::<Duration>() / times.len() as u32;
        println!(
            "{liars} liars: {mean:.1?} on average, {:.1?} at most",
            times.iter().max().unwrap()
        );
    }
}
