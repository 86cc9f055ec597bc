//! The rules of [`Arp`], one at a time. A cluster hides most violations, because gossip tolerates loss.

use std::net::Ipv4Addr;

use smoltcp::time::Instant;
use smoltcp::wire::{
    ArpPacket, EthernetAddress, EthernetFrame, EthernetProtocol, Ipv4Cidr, Ipv4Packet,
};

use crate::arp::Arp;

const GATEWAY: u8 = 254;
const REMOTE: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);

/// A frame, by the last byte of the IP address that it asks for, or of the MAC address that it goes to.
#[derive(Debug, PartialEq)]
enum Sent {
    Request(u8),
    Reply(u8),
    Packet(u8),
}

use Sent::{Packet, Reply, Request};

fn ip(number: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 0, 0, number)
}

fn host(number: u8) -> Arp {
    host_with_mac(number, number)
}

fn host_with_mac(number: u8, mac: u8) -> Arp {
    let mac = EthernetAddress([2, 0, 0, 0, 0, mac]);
    Arp::new(mac, Ipv4Cidr::new(ip(number), 24), Some(ip(GATEWAY)))
}

fn send(arp: &mut Arp, millis: i64, to: Ipv4Addr) {
    let mut packet = Ipv4Packet::new_unchecked(vec![0; 20]);
    packet.set_header_len(20);
    packet.set_total_len(20);
    packet.set_dst_addr(to);
    arp.send(Instant::from_millis(millis), packet.into_inner());
}

/// Delivers the outgoing frames, and returns how many packets reach the receiver's stack.
fn deliver(from: &mut Arp, millis: i64, to: &mut Arp) -> usize {
    let now = Instant::from_millis(millis);
    from.outgoing.drain(..).filter_map(|frame| to.receive(now, &frame)).count()
}

/// Delivers requests and their replies.
fn resolve(arp: &mut Arp, millis: i64, neighbor: &mut Arp) {
    deliver(arp, millis, neighbor);
    deliver(neighbor, millis, arp);
}

fn sent(arp: &mut Arp) -> Vec<Sent> {
    let describe = |frame: Vec<u8>| {
        let frame = EthernetFrame::new_unchecked(&frame);
        let to = frame.dst_addr();
        match frame.ethertype() {
            EthernetProtocol::Arp if to.is_broadcast() => {
                Request(ArpPacket::new_unchecked(frame.payload()).target_protocol_addr()[3])
            }
            EthernetProtocol::Arp => Reply(to.0[5]),
            _ => Packet(to.0[5]),
        }
    };
    arp.outgoing.drain(..).map(describe).collect()
}

/// Returns host 1, which resolved its gateway at time zero.
fn host_with_gateway() -> Arp {
    let mut arp = host(1);
    send(&mut arp, 0, REMOTE);
    resolve(&mut arp, 0, &mut host(GATEWAY));
    assert_eq!(sent(&mut arp), [Packet(GATEWAY)]);
    arp
}

#[test]
fn dead_host_delays_neither_packets_nor_requests_for_others() {
    let mut arp = host_with_gateway();
    send(&mut arp, 0, ip(9));
    send(&mut arp, 0, REMOTE);
    send(&mut arp, 0, ip(2));
    assert_eq!(sent(&mut arp), [Request(9), Packet(GATEWAY), Request(2)]);
}

#[test]
fn dead_host_gets_one_request_per_second() {
    let mut arp = host(1);
    for millis in (0..3_000).step_by(100) {
        send(&mut arp, millis, ip(9));
    }
    assert_eq!(sent(&mut arp), [Request(9), Request(9), Request(9)]);
}

#[test]
fn unresolved_packet_waits_for_one_second() {
    for (reply_at, expected) in [(999, vec![Packet(2)]), (1_000, vec![])] {
        let mut arp = host(1);
        send(&mut arp, 0, ip(2));
        resolve(&mut arp, reply_at, &mut host(2));
        assert_eq!(sent(&mut arp), expected);
    }
}

#[test]
fn entry_stays_in_use_until_its_refresh_finds_another_machine() {
    let mut arp = host_with_gateway();
    send(&mut arp, 59_999, REMOTE);
    assert_eq!(sent(&mut arp), [Packet(GATEWAY)]);
    send(&mut arp, 60_000, REMOTE);
    assert_eq!(sent(&mut arp), [Request(GATEWAY), Packet(GATEWAY)]);

    send(&mut arp, 61_000, REMOTE);
    resolve(&mut arp, 61_000, &mut host_with_mac(GATEWAY, 77));
    send(&mut arp, 61_000, REMOTE);
    assert_eq!(sent(&mut arp), [Packet(77)]);
}

#[test]
fn gratuitous_request_updates_an_entry_but_creates_none() {
    let mut arp = host_with_gateway();
    for (number, mac) in [(GATEWAY, 77), (2, 2)] {
        let mut announcer = host_with_mac(number, mac);
        send(&mut announcer, 0, ip(number));
        deliver(&mut announcer, 0, &mut arp);
    }
    send(&mut arp, 0, REMOTE);
    send(&mut arp, 0, ip(2));
    assert_eq!(sent(&mut arp), [Packet(77), Request(2)]);
}

#[test]
fn request_is_answered_and_resolves_its_sender() {
    let mut arp = host(1);
    let mut peer = host(2);
    send(&mut peer, 0, ip(1));
    deliver(&mut peer, 0, &mut arp);
    send(&mut arp, 0, ip(2));
    assert_eq!(sent(&mut arp), [Reply(2), Packet(2)]);
}

#[test]
fn full_cache_evicts_the_least_recently_used() {
    let mut arp = host_with_gateway();
    for number in 2..=65 {
        send(&mut arp, 0, REMOTE);
        send(&mut arp, 0, ip(number));
        resolve(&mut arp, 0, &mut host(number));
    }
    arp.outgoing.clear();
    for to in [REMOTE, ip(3), ip(2)] {
        send(&mut arp, 0, to);
    }
    assert_eq!(sent(&mut arp), [Packet(GATEWAY), Packet(3), Request(2)]);
}

#[test]
fn packet_without_a_next_hop_is_dropped() {
    let mut arp = host(1);
    for to in [ip(255), Ipv4Addr::BROADCAST, Ipv4Addr::new(224, 0, 0, 1)] {
        send(&mut arp, 0, to);
    }
    assert_eq!(sent(&mut arp), []);

    let mut arp = Arp::new(EthernetAddress([2; 6]), Ipv4Cidr::new(ip(1), 24), None);
    send(&mut arp, 0, REMOTE);
    assert_eq!(sent(&mut arp), []);
}

#[test]
fn packet_for_another_mac_address_is_ignored() {
    let mut arp = host_with_gateway();
    for (receiver, expected) in [(GATEWAY, 1), (2, 0)] {
        send(&mut arp, 0, REMOTE);
        assert_eq!(deliver(&mut arp, 0, &mut host(receiver)), expected);
    }
}

#[test]
fn truncated_request_is_ignored() {
    let mut peer = host(2);
    send(&mut peer, 0, ip(1));
    let request = &peer.outgoing[0];
    let mut arp = host(1);
    for len in 0..request.len() {
        assert_eq!(arp.receive(Instant::ZERO, &request[..len]), None);
    }
    assert_eq!(sent(&mut arp), []);
}
