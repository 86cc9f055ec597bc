//! A member that floods others with forged broadcast messages. Memory stays bounded, honest messages arrive, rejections
//! are counted, and the amplification limit holds.

use std::time::Duration;

use gossip_core::stats::BroadcastStats;
use gossip_core::{Config, Event, Order, Topic, TopicEvent};
use stats_alloc::Region;
use testkit::driven::{Input, Outputs};
use testkit::forge::{
    Forge, MessageCopy, Point, Record, kind, messages as messages_in, put_ask, put_have,
    put_received,
};
use testkit::net::{CLUSTER, Net, Packet, id};

use crate::{HEAP, lock_heap};

/// Number of honest hosts. The hostile member is the one after them, and does not run.
const HONEST: usize = 3;
const HOSTILE: usize = HONEST;

/// An address without a member.
const UNVERIFIED: u32 = 1_000;

/// The highest sequence number.
const MAX_SEQUENCE: u64 = 1 << 62;

/// The whole ring.
const ALL: Option<(u32, u32)> = Some((0, u32::MAX));

/// Heap of a node in a small cluster that retains no messages, including the packets in flight.
const FIXED: usize = 256 << 10;

/// Heap of 2^14 unacked copies.
const COPIES: usize = 6 << 20;

fn config() -> Config {
    Config::lan().with(|config| {
        config.broadcast.window_bytes = 64 << 10;
        config.broadcast.max_payload = 8 << 10;
        config.broadcast.max_origins = 64;
    })
}

fn news() -> Topic {
    Topic::new("news")
}

/// Returns a network in which all honest hosts subscribe, and the hostile one has gone silent.
fn net(config: &Config) -> Net {
    let mut net = Net::joined(HONEST + 1, config);
    net.hosts[HOSTILE].up = false;
    for host in 0..HONEST {
        net.apply(host, &Input::Subscribe { topic: news() });
        net.hosts[host].events.clear();
    }
    net
}

/// Returns the short id and the target tag of a host's current generation.
fn generation(net: &Net, host: usize) -> (u32, u32) {
    let forge = Forge::new(CLUSTER);
    let local = net.hosts[host].driven.node.local();
    (forge.short(local.id()), forge.target_tag(local.id(), local.incarnation().into()))
}

/// Returns a forged copy that its receiver should forward to all members.
fn copy(origin: (u32, u32), sequence: u64) -> MessageCopy<'static> {
    MessageCopy { origin, sequence, recent: 0, topic: 1, range: ALL, payload: b"forged" }
}

/// Hands messages to a host, as if the hostile member had sent them from an address.
fn inject_from(net: &mut Net, host: usize, from: u32, messages: &[u8]) -> (usize, Outputs) {
    let forge = Forge::new(CLUSTER);
    let bytes = forge.datagram(forge.short(id(HOSTILE)), messages);
    let len = bytes.len();
    (len, net.apply(host, &Input::Datagram { from, bytes }).expect("the host runs"))
}

fn inject(net: &mut Net, host: usize, messages: &[u8]) {
    let (_, outputs) = inject_from(net, host, HOSTILE as u32, messages);
    assert_eq!(outputs.result, Ok(()));
}

fn stats(net: &Net, host: usize) -> BroadcastStats {
    net.hosts[host].driven.node.stats().broadcast
}

/// Asserts that every honest host reports a message from one of them exactly once.
fn check_delivery(net: &mut Net, from: usize, payload: &[u8]) {
    for host in &mut net.hosts {
        host.events.clear();
    }
    let publish = Input::Publish { topic: news(), payload: payload.into(), order: Order::Fifo };
    net.apply(from, &publish);
    net.run_for(Duration::from_secs(10), true);
    for host in &net.hosts[..HONEST] {
        let deliveries = host.events.iter().filter(|event| {
            matches!(event, Event::Topic(TopicEvent::Published { origin, payload: received, .. })
                if *origin == id(from) && received == payload)
        });
        assert_eq!(deliveries.count(), 1, "{:?}", host.events);
    }
}

/// Returns the number of messages of a kind in datagrams.
fn count(packets: &[Packet], kind: u8) -> usize {
    let kinds = packets.iter().flat_map(|packet| messages_in(&packet.bytes));
    kinds.filter(|(found, _)| *found == kind).count()
}

/// Runs a flood against host 0. Returns by how many bytes the heap grew.
fn growth(net: &mut Net, flood: impl FnOnce(&mut Net)) -> usize {
    net.keeps_events = false;
    let region = Region::new(HEAP);
    flood(net);
    net.packets.clear();
    net.requests.clear();
    let change = region.change();
    net.keeps_events = true;
    // These two counters include reallocations.
    change.bytes_allocated.saturating_sub(change.bytes_deallocated)
}

/// Floods of acks, announcements and retransmission requests take bounded memory.
#[test]
fn flood_of_acks_announcements_and_requests_takes_bounded_memory() {
    let _guard = lock_heap();
    let mut net = net(&config());
    let own = generation(&net, 0);
    let honest = generation(&net, 1);
    let hostile = generation(&net, HOSTILE);
    let heap = growth(&mut net, |net| {
        for number in 0..5_000u64 {
            let mut messages = Vec::new();
            let high = MAX_SEQUENCE >> (number % 60);
            let acks: Vec<_> = (0..40).map(|at| (own.0, (40 * number + at) as u32)).collect();
            put_received(&mut messages, &acks);
            for origin in [honest, hostile, (hostile.0, 7), (number as u32, 7)] {
                let announcements =
                    [(origin, high, 9), (origin, high, u16::MAX), (origin, u64::MAX, 1)];
                put_have(
                    &mut messages,
                    &announcements.map(|(origin, high, count)| {
                        (origin, high, u64::from(count).min(high) as u16)
                    }),
                );
                put_ask(&mut messages, &[(origin, high, u16::MAX), (origin, u64::MAX, u16::MAX)]);
            }
            inject(net, 0, &messages);
        }
    });
    println!("{heap} bytes of heap after 200,000 acks, 60,000 announcements and 40,000 requests");
    assert!(heap < FIXED, "{heap} bytes of heap");
    check_delivery(&mut net, 0, b"of the flooded");
    check_delivery(&mut net, 2, b"of another");
}

#[test]
fn flood_of_copies_stays_within_the_window() {
    let _guard = lock_heap();
    let config = config();
    let mut net = net(&config);
    let hostile = generation(&net, HOSTILE);
    let heap = growth(&mut net, |net| {
        for number in 0..5_000u64 {
            let mut messages = Vec::new();
            for at in 0..20 {
                // Small numbers, holes, and ranges that overlap.
                let sequence = 1 + number * 30 + at * (1 + number % 3);
                let range = Some((number as u32 * 77_777, (at as u32) << 27));
                MessageCopy { range, ..copy(hostile, sequence) }.put(&mut messages);
            }
            inject(net, 0, &messages);
        }
    });
    println!("{heap} bytes of heap after 100,000 copies");
    let bound = FIXED + COPIES + 4 * config.broadcast.window_bytes;
    assert!(heap < bound, "{heap} bytes of heap");
    let seen = stats(&net, 0);
    assert_eq!(seen.learned + seen.repeated, 100_000);
    assert!(seen.evicted > 10_000);
    check_delivery(&mut net, 0, b"of the flooded");
    check_delivery(&mut net, 1, b"of another");
}

#[test]
fn counts_messages_from_unknown_origins() {
    let _guard = lock_heap();
    let mut net = net(&config());
    let hostile = generation(&net, HOSTILE);
    for number in 0..1_000 {
        let mut messages = Vec::new();
        copy((number, 7), 1).put(&mut messages);
        copy((hostile.0, number), 1).put(&mut messages);
        put_have(&mut messages, &[((number, 7), 9, 9)]);
        put_ask(&mut messages, &[((hostile.0, number), 1, 9)]);
        inject(&mut net, 0, &messages);
    }
    assert_eq!(stats(&net, 0).unknown_origin, 4_000);
    assert_eq!(stats(&net, 0).learned, 0);
}

#[test]
fn extreme_sequence_numbers_do_not_stop_delivery() {
    let _guard = lock_heap();
    let mut net = net(&config());
    let origins = [1, 2, HOSTILE].map(|host| generation(&net, host));
    for origin in origins {
        for sequence in [1, MAX_SEQUENCE - 1, MAX_SEQUENCE, MAX_SEQUENCE + 1, u64::MAX] {
            for recent in [0, sequence - 1, sequence] {
                let mut messages = Vec::new();
                MessageCopy { recent, ..copy(origin, sequence) }.put(&mut messages);
                let (_, outputs) = inject_from(&mut net, 0, HOSTILE as u32, &messages);
                assert_eq!(outputs.result.is_ok(), sequence <= MAX_SEQUENCE && recent < sequence);
            }
        }
    }
    // The origins learn of the forgeries, and start new generations.
    net.run_for(Duration::from_secs(60), true);
    for host in 0..HONEST {
        check_delivery(&mut net, host, b"later");
    }
    assert!(stats(&net, 0).lost >= MAX_SEQUENCE);
}

/// Forged sequence numbers do not silence a publisher, because it continues above them.
#[test]
fn publisher_continues_above_forged_sequence_numbers() {
    let _guard = lock_heap();
    let mut net = net(&config());
    check_delivery(&mut net, 2, b"before");
    let origin = generation(&net, 2);
    let mut messages = Vec::new();
    copy(origin, 1_000).put(&mut messages);
    inject(&mut net, 0, &messages);
    net.run_for(Duration::from_secs(5), true);
    assert_eq!(stats(&net, 2).forged, 1);
    assert_eq!(generation(&net, 2), origin, "the generation is unchanged");
    check_delivery(&mut net, 2, b"after");
}

/// A forged sequence number above 2^61 makes the publisher start a new generation.
#[test]
fn huge_forged_sequence_number_starts_a_new_generation() {
    let _guard = lock_heap();
    let mut net = net(&config());
    check_delivery(&mut net, 2, b"before");
    let origin = generation(&net, 2);
    let mut messages = Vec::new();
    copy(origin, MAX_SEQUENCE).put(&mut messages);
    inject(&mut net, 0, &messages);
    net.run_for(Duration::from_secs(60), true);
    assert!(stats(&net, 2).forged >= 1);
    assert_ne!(generation(&net, 2), origin);
    check_delivery(&mut net, 2, b"after");
}

#[test]
fn invented_origins_evict_no_honest_one() {
    let _guard = lock_heap();
    let config = config();
    let mut net = net(&config);
    check_delivery(&mut net, 1, b"before");
    let forge = Forge::new(CLUSTER);
    let heap = growth(&mut net, |net| {
        for number in 0..1_000 {
            let point = Point { epoch: 1, nonce: 1, number: 0 };
            let member = id(100 + number);
            let mut messages = Vec::new();
            Record::new(member, 100 + number as u32).put(&mut messages);
            inject(net, 0, &messages);
            messages.clear();
            let origin = (forge.short(member), forge.target_tag(member, point));
            put_have(&mut messages, &[(origin, 9, 9)]);
            inject(net, 0, &messages);
        }
    });
    println!("{heap} bytes of heap with 1,000 members that do not exist");
    let before = stats(&net, 0);
    let mut messages = Vec::new();
    let old = MessageCopy { recent: 0, ..copy(generation(&net, 1), 1) };
    old.put(&mut messages);
    inject(&mut net, 0, &messages);
    assert_eq!(stats(&net, 0).repeated, before.repeated + 1, "it is remembered");
}

#[test]
fn unverified_address_gets_at_most_three_times_its_bytes() {
    let _guard = lock_heap();
    let mut net = net(&config());
    for number in 0..40u8 {
        let payload = vec![number; 100];
        net.apply(1, &Input::Publish { topic: news(), payload, order: Order::Fifo });
    }
    net.run_for(Duration::from_secs(1), true);
    let honest = generation(&net, 1);
    let hostile = generation(&net, HOSTILE);
    let mut copies = 0;
    let mut pings = 0;
    for number in 0..200 {
        let mut messages = Vec::new();
        copy(hostile, 1 + number).put(&mut messages);
        MessageCopy { range: None, ..copy(hostile, 500 + number) }.put(&mut messages);
        put_ask(&mut messages, &[(honest, 1, u16::MAX), (hostile, 1, u16::MAX)]);
        put_have(&mut messages, &[(honest, 1 << 40, 9), (hostile, 1 << 50, u16::MAX)]);
        net.tapped = Some(Vec::new());
        let (received, outputs) = inject_from(&mut net, 0, UNVERIFIED, &messages);
        assert_eq!(outputs.result, Ok(()));
        let sent = net.tapped.take().unwrap();
        let (sent, others): (Vec<_>, Vec<_>) =
            sent.into_iter().partition(|packet| packet.to == UNVERIFIED);
        let bytes: usize = sent.iter().map(|packet| packet.bytes.len()).sum();
        assert!(bytes <= 3 * received, "{bytes} bytes for {received}");
        copies += count(&sent, kind::COPY);
        pings += count(&sent, kind::PING);
        assert_eq!(count(&others, kind::COPY), 0, "nothing is forwarded");
    }
    assert!(copies > 0, "a part of the request is served");
    assert_eq!(pings, 200, "each request triggers address validation");
    net.tapped = Some(Vec::new());
    net.run_for(Duration::from_secs(5), true);
    let later = net.tapped.take().unwrap().into_iter().filter(|packet| packet.to == UNVERIFIED);
    assert_eq!(later.count(), 0);
}

#[test]
fn ack_from_behind_a_nat_validates_only_its_source() {
    let _guard = lock_heap();
    let mut net = net(&config());
    for number in 0..40u8 {
        let payload = vec![number; 100];
        net.apply(1, &Input::Publish { topic: news(), payload, order: Order::Fifo });
    }
    net.run_for(Duration::from_secs(1), true);
    let mut request = Vec::new();
    put_ask(&mut request, &[(generation(&net, 1), 1, 40)]);
    let ask_from = |net: &mut Net, address| {
        net.tapped = Some(Vec::new());
        inject_from(net, 0, address, &request);
        net.tapped.take().unwrap()
    };
    let limited = ask_from(&mut net, UNVERIFIED);
    let mut messages = limited.iter().flat_map(|packet| messages_in(&packet.bytes));
    let (_, ping) = messages.find(|(kind, _)| *kind == kind::PING).unwrap();
    // The nonce, a digest, "acquainted", and no appointment.
    let ack = [&[kind::ACK, 11], &ping[..4], &[0, 0, 0, 0, 1, 0, 0]].concat();
    for (address, is_validated) in [(UNVERIFIED + 1, false), (UNVERIFIED, true)] {
        inject_from(&mut net, 0, address, &ack);
        assert_eq!(count(&ask_from(&mut net, address), kind::COPY) == 40, is_validated);
    }
}

/// A forged member record directs only a few datagrams at a third party.
#[test]
fn address_in_a_forged_record_gets_few_copies() {
    let _guard = lock_heap();
    let mut net = net(&config());
    // The hostile member claims that another one is at an address that never answers.
    let mut messages = Vec::new();
    Record::new(id(50), UNVERIFIED).put(&mut messages);
    for host in 0..HONEST {
        inject(&mut net, host, &messages);
    }
    net.tapped = Some(Vec::new());
    for number in 0..100u8 {
        let publish =
            Input::Publish { topic: news(), payload: vec![number; 1_000], order: Order::Fifo };
        net.apply(usize::from(number) % HONEST, &publish);
        net.run_for(Duration::from_millis(20), true);
    }
    let tapped = net.tapped.take().unwrap();
    let sent = tapped.iter().filter(|packet| packet.to == UNVERIFIED).count();
    // Each host sends only a few copies, with their retransmissions.
    assert!(sent <= 8 * HONEST, "{sent} datagrams");
}
