//! Floods against a swarm member, from unknown senders and from a peer. Memory stays bounded, rejections are counted,
//! and honest messages arrive afterwards.

use std::time::Duration;

use gossip_core::Order;
use gossip_core::swarm::{Config, Event, Stats, Swarm};
use stats_alloc::Region;
use testkit::swarm::forge::{
    Author, LEAF, MessageCopy, NEEDS, PLAIN, ack, ask, have, kind, nat_info, peer, ping,
};
use testkit::swarm::security::Security;
use testkit::swarm::{FakePeer, Net, PER_SUBTREE};

use crate::{HEAP, lock_heap};

pub(crate) const LIAR: FakePeer = FakePeer { name: 7, address: 100 };

const WINDOW: usize = 32 << 10;

/// Heap of a member with a few peers, and of one with a full window.
const IDLE: usize = 8 << 10;
const FULL: usize = 6 * WINDOW;

pub(crate) fn config() -> Config {
    Config::default().with(|config| {
        config.broadcast.window_bytes = WINDOW;
        config.broadcast.max_payload = WINDOW / 4;
        config.broadcast.max_origins = 64;
    })
}

/// Returns three members, of which the first has the liar as a peer.
pub(crate) fn net_of(security: Security, config: &Config) -> Net {
    let mut net = Net::joined(3, security, config);
    assert!(net.handshake(LIAR, 0));
    net.outside.clear();
    net
}

fn net() -> Net {
    net_of(Security::default(), &config())
}

fn author(generation: u64) -> Author {
    Author { generation: generation as u32, ..Author::open(100) }
}

/// Returns one of many fake peers, spread over all names.
fn fake_peer(number: u64) -> FakePeer {
    FakePeer { name: number.wrapping_mul(0x9e37_79b9_7f4a_7c15), address: 1_000 + number as u32 }
}

/// Sends the first member the liar's messages for the numbers from 1 to `count`.
fn flood(net: &mut Net, count: u64, message: impl Fn(u64) -> Vec<u8>) {
    for first in (1..=count).step_by(8) {
        let messages: Vec<_> = (first..=count).take(8).map(&message).collect();
        net.inject(LIAR, 0, &messages.concat()).unwrap();
    }
}

/// Asserts that the first member has at most `max` bytes of heap, and still receives messages. Returns its counters.
#[track_caller]
fn check(mut net: Net, max: usize) -> Stats {
    let clone = net.members[0].clone();
    let stats = *clone.stats();
    let region = Region::new(HEAP);
    net.members[0] = clone;
    let heap = region.change().bytes_deallocated;
    assert!(heap <= max, "{heap} bytes of heap");
    net.packets.clear();
    net.events.clear();
    net.call(1, |swarm, now| swarm.publish(now, b"honest", Order::Fifo)).unwrap();
    net.run_for(Duration::from_millis(5));
    let received = net.events.iter().filter(|event| {
        matches!(event, (0, Event::Message(message) | Event::Pending { message, .. })
            if message.payload == b"honest")
    });
    assert_eq!(received.count(), 1);
    stats
}

#[test]
fn unknown_senders_use_no_memory_and_obey_the_amplification_limit() {
    let _guard = lock_heap();
    let mut net = net();
    for number in 0..3_000 {
        let sender = fake_peer(number);
        let message = match number % 6 {
            0 => ping(sender.name, NEEDS, true, 0, PLAIN),
            1 => ack(sender.name, number.to_le_bytes(), NEEDS, true, true, PLAIN),
            2 => peer(kind::REFERRAL, number, sender.address),
            3 => have(0, number, 1, 1, 0),
            4 => ask(number, 1, 100),
            _ => MessageCopy::new(&author(number), 1).message(),
        };
        let packet = net.packet(sender, 0, &message);
        let allowed = if number % 6 == 0 { 3 * packet.bytes.len() } else { 0 };
        net.receive(packet).unwrap();
        assert!(net.outside.drain(..).map(|packet| packet.bytes.len()).sum::<usize>() <= allowed);
    }
    assert_eq!(check(net, IDLE).datagrams.unsolicited, 2_500);
}

#[test]
fn guest_peers_are_limited_per_subtree_and_in_total() {
    let _guard = lock_heap();
    let mut net = net();
    let own = net.members[0].position();
    let mut offer = |number, difference| {
        net.handshake(FakePeer { name: own ^ difference, ..fake_peer(number) }, 0)
    };
    assert_eq!((0..100).filter(|&number| offer(number, 1 << 20 | number)).count(), PER_SUBTREE);
    for number in 100..1_500 {
        offer(number, fake_peer(number).name >> (number / 24));
    }
    // No guest beyond 256 peers, and six others in each subtree.
    assert!((256..=256 + 6 * 96).contains(&check(net, IDLE + (32 << 10)).contacts.gained));
}

/// A hub accepts at most `max_leaves` leaves, and they displace none of its other peers.
#[test]
fn hub_accepts_at_most_max_leaves() {
    let _guard = lock_heap();
    let mut net = net_of(Security::default(), &config().with(|config| config.max_leaves = 200));
    let taken =
        (0..1_000).filter(|number| net.handshake_with(fake_peer(*number), 0, nat_info(LEAF, 0)));
    assert_eq!(taken.count(), 200);
    check(net, IDLE + (8 << 10));
}

/// A peer moves to another address only with its 32-bit cookie and a reply from that address.
#[test]
fn peer_changes_its_address_only_with_its_cookie() {
    let _guard = lock_heap();
    let mut net = net();
    let [here, there] = [1, 2].map(|it| FakePeer { name: 9, ..fake_peer(it) });
    assert!(net.handshake_with(here, 0, nat_info(0, 7)));
    // Anybody can forge a ping from its address.
    net.inject(here, 0, &ping(here.name, NEEDS, false, 0, nat_info(0, 8))).unwrap();
    assert!(!net.handshake(there, 0) && !net.handshake_with(there, 0, nat_info(0, 8)));
    assert!(net.handshake_with(there, 0, nat_info(0, 7)));
    assert_eq!(check(net, IDLE).contacts.moved, 1);
}

#[test]
fn forged_nat_info_does_not_turn_a_member_into_a_leaf() {
    let _guard = lock_heap();
    let mut net = Net::joined(5, Security::default(), &config());
    let own = net.members[0].position();
    let honest = |net: &Net| net.members[0].contacts().filter(|it| *it.address() < 5).count();
    for number in 0..60 {
        let liar = FakePeer { name: own ^ 1 << number, ..fake_peer(number) };
        let nat = |seen| nat_info(LEAF * (number % 2) as u8, seen);
        assert!(net.handshake_with(liar, 0, nat(number as u8)));
        // A connection attempt fails just after the liar has made the member recheck all its peers.
        let _ = net.inject(liar, 0, &peer(kind::REFERRAL, !own ^ number, 5_000 + number as u32));
        net.run_for(Duration::from_millis(50));
        net.inject(liar, 0, &ping(liar.name, NEEDS, false, 0, nat(200))).unwrap();
        net.now = net.now + Duration::from_millis(20);
        net.wake(0);
        assert!(!net.members[0].is_leaf() && honest(&net) == 4, "after liar {number}");
    }
}

#[test]
fn forged_address_changes_do_not_keep_a_dead_peer_alive() {
    let _guard = lock_heap();
    let mut net = net();
    let liar = fake_peer(1);
    assert!(net.handshake_with(liar, 0, nat_info(0, 0)));
    for seen in 1..20 {
        net.inject(liar, 0, &ping(liar.name, NEEDS, false, 0, nat_info(0, seen))).unwrap();
        net.call(0, Swarm::network_changed);
        net.run_for(Duration::from_secs(1));
    }
    assert!(net.members[0].contacts().all(|contact| *contact.address() != LIAR.address));
}

#[test]
fn copy_after_a_peering_refusal_in_the_same_datagram_is_ignored() {
    let _guard = lock_heap();
    let mut net = net();
    let messages =
        [ping(LIAR.name, 0, false, u64::MAX, PLAIN), MessageCopy::new(&author(0), 1).message()];
    net.inject(LIAR, 0, &messages.concat()).unwrap();
    assert_eq!(check(net, IDLE).broadcast.learned, 0);
}

/// After its first half minute, a leaf keeps the hubs that answer, whatever names other hubs choose.
#[test]
fn new_hubs_do_not_displace_the_hubs_of_a_leaf() {
    let _guard = lock_heap();
    let mut net = Net::joined(1, Security::default(), &config());
    let hubs = [1, 2, 3].map(fake_peer);
    for _ in 0..40 {
        for (hub, seen) in hubs.into_iter().zip(1..) {
            net.handshake_with(hub, 0, nat_info(0, seen));
        }
        net.run_for(Duration::from_secs(1));
    }
    let own = net.members[0].position();
    for number in 4..10 {
        let close = FakePeer { name: own ^ number, ..fake_peer(number) };
        assert!(
            !net.handshake_with(close, 0, nat_info(0, number as u8)) && !net.handshake(close, 0)
        );
    }
    assert!(net.members[0].is_leaf() && net.members[0].contacts().len() == hubs.len());
}

#[test]
fn flood_of_referrals_causes_few_pings() {
    let _guard = lock_heap();
    let mut net = net();
    let own = net.members[0].position();
    flood(&mut net, 2_000, |number| {
        peer(
            kind::REFERRAL,
            own ^ fake_peer(number).name >> (number % 60),
            fake_peer(number).address,
        )
    });
    assert!(net.outside.len() <= 64);
    assert!(check(net, 2 * IDLE).contacts.not_tried > 1_000);
}

#[test]
fn announcements_of_unknown_origins_are_bounded() {
    let _guard = lock_heap();
    let mut net = net();
    flood(&mut net, 8_000, |number| have(0, number, 1 << 62, 1, 0));
    assert_eq!(check(net, 2 * IDLE).broadcast.unknown_origin, 8_000 - 64);
}

#[test]
fn heads_are_bounded() {
    let _guard = lock_heap();
    let mut net = net();
    flood(&mut net, 8_000, |number| MessageCopy::new(&author(number), 1 << 62).head([0; 3]));
    check(net, FULL);
}

#[test]
fn new_origins_evict_old_ones() {
    let _guard = lock_heap();
    let mut net = net();
    flood(&mut net, 2_000, |number| MessageCopy::new(&author(number), 2).message());
    assert_eq!(check(net, FULL).broadcast.lost, 2_000 - 64);
}

#[test]
fn holes_are_bounded() {
    let _guard = lock_heap();
    let mut net = net();
    flood(&mut net, 4_000, |number| {
        MessageCopy { predecessor: 0, ..MessageCopy::new(&author(0), 2 * number) }.message()
    });
    assert_eq!(check(net, FULL).broadcast.refused, 4_000 - 1_024);
}

#[test]
fn expired_holes_free_their_memory() {
    let _guard = lock_heap();
    let mut net = net();
    for author in (0..32).map(author) {
        flood(&mut net, 1_000, |number| {
            MessageCopy { predecessor: 0, ..MessageCopy::new(&author, 2 * number) }.message()
        });
    }
    // Somebody goes on publishing, so the window is never empty.
    for _ in 0..6 {
        net.call(1, |swarm, now| swarm.publish(now, b"tick", Order::Fifo)).unwrap();
        net.run_for(Duration::from_secs(20));
    }
    // The queues of a busy member keep their capacity. The holes of one origin take 40 kB.
    check(net, FULL);
}

/// Returns a fragment of an endless payload that begins with number 1.
fn fragment(author: &Author, sequence: u64, index: u64) -> MessageCopy<'_> {
    let fragment = Some([sequence - 1, index, 1 << 16]);
    MessageCopy {
        fragment,
        predecessor: 0,
        payload: &[0; 1_000],
        ..MessageCopy::new(author, sequence)
    }
}

#[test]
fn endless_payload_is_refused() {
    let _guard = lock_heap();
    let mut net = net();
    flood(&mut net, 1_000, |number| fragment(&author(0), number, number - 1).message());
    assert!(check(net, FULL).screening.too_large > 0);
}

#[test]
fn fragments_stay_within_the_window() {
    let _guard = lock_heap();
    let mut net = net();
    let author = author(0);
    flood(&mut net, 1_000, |number| {
        // The last fragment of each payload is missing.
        let payload = number / 7;
        let index = number % 7;
        let copy = fragment(&author, 8 * payload + index + 1, index);
        MessageCopy { fragment: Some([index, index, 8]), ..copy }.message()
    });
    assert!(check(net, FULL).broadcast.evicted > 900);
}

#[test]
fn unvalidated_messages_stay_within_the_window() {
    let _guard = lock_heap();
    let mut net = net_of(Security::default(), &config().with(|config| config.judge = true));
    flood(&mut net, 1_000, |number| {
        MessageCopy { payload: &[0; 1_000], level: Some(0), ..MessageCopy::new(&author(0), number) }
            .message()
    });
    assert!(net.packets.is_empty());
    assert!(check(net, FULL).broadcast.evicted > 900);
}

#[test]
fn unacked_forwarded_copies_are_bounded() {
    let _guard = lock_heap();
    let mut net = net();
    let own = net.members[0].position();
    for bit in 0..60 {
        assert!(net.handshake(FakePeer { name: own ^ 1 << bit, ..fake_peer(bit) }, 0));
    }
    flood(&mut net, 1_200, |number| {
        MessageCopy { level: Some(0), ..MessageCopy::new(&author(0), number) }.message()
    });
    assert!(check(net, FULL + (1 << 20)).broadcast.not_passed_on > 30_000);
}

#[test]
fn fragments_around_a_lost_number_stay_within_the_window() {
    let _guard = lock_heap();
    let mut net = net();
    let author = author(0);
    flood(&mut net, 1_000, |number| {
        let sequence = number + u64::from(number > 1);
        MessageCopy { recent: 0, payload: &[], ..fragment(&author, sequence, number - 1) }.message()
    });
    assert!(net.events.iter().any(|event| matches!(event, (0, Event::Gap { first: 1, .. }))));
    assert!(check(net, FULL).broadcast.evicted > 500);
}

#[test]
fn order_holds_after_a_flood_evicts_an_unordered_payload() {
    let _guard = lock_heap();
    let mut net = net();
    let first = author(0);
    flood(&mut net, 2, |number| {
        let fragment = Some([number - 1, number - 1, 2]);
        MessageCopy {
            fragment,
            predecessor: number,
            is_ordered: false,
            ..MessageCopy::new(&first, number + 1)
        }
        .message()
    });
    flood(&mut net, 100, |number| {
        MessageCopy {
            payload: &[0; 1_000],
            ..MessageCopy::new(&author(2 + number % 4), number.div_ceil(4))
        }
        .message()
    });
    net.events.clear();
    flood(&mut net, 1, |_| MessageCopy::new(&first, 4).message());
    assert_eq!(net.events, []);
    flood(&mut net, 1, |_| MessageCopy::new(&first, 1).message());
    assert_eq!(net.events.len(), 2);
}

#[test]
fn unordered_messages_behind_a_hole_are_bounded() {
    let _guard = lock_heap();
    let mut net = net();
    flood(&mut net, 6_000, |number| {
        MessageCopy { is_ordered: false, ..MessageCopy::new(&author(0), number + 1) }.message()
    });
    assert!(check(net, FULL).broadcast.lost > 0);
}

#[test]
fn unordered_messages_with_cyclic_predecessors_are_bounded() {
    let _guard = lock_heap();
    let mut net = net();
    let author = author(0);
    flood(&mut net, 6_000, |number| {
        // The second fragment comes first, and names the first one as its predecessor.
        let index = number % 2;
        let copy = MessageCopy::new(&author, number + 2 * index - 1);
        MessageCopy { is_ordered: false, fragment: Some([index, index, 2]), ..copy }.message()
    });
    check(net, FULL);
}

#[test]
fn reorder_buffers_free_their_memory() {
    let _guard = lock_heap();
    let mut net = net();
    for author in (0..40).map(author) {
        // The first one comes last.
        flood(&mut net, 140, |number| MessageCopy::new(&author, number % 140 + 1).message());
    }
    check(net, FULL + 40 * (4 << 10));
}

#[test]
fn extra_fragments_for_a_complete_message_create_no_holes() {
    let _guard = lock_heap();
    let mut net = net_of(Security::default(), &config().with(|it| it.judge = true));
    let author = author(0);
    flood(&mut net, 1, |_| MessageCopy::new(&author, 1).message());
    flood(&mut net, 5_000, |number| {
        // A sequence number right after those that are claimed to have expired is always accepted.
        let claim = MessageCopy {
            recent: (1 << 30) - 2 * number,
            ..fragment(&author, (1 << 30) + number, 1)
        };
        [claim, fragment(&author, 3 * number, 1)]
            .map(|copy| MessageCopy { payload: &[], ..copy }.message())
            .concat()
    });
    assert!(check(net, FULL).broadcast.forged >= 5_000);
}

#[test]
fn long_backlog_expires_about_as_fast_as_it_arrived() {
    let _guard = lock_heap();
    let mut net = net_of(Security::default(), &Config::default());
    let author = author(0);
    let start = std::time::Instant::now();
    flood(&mut net, 10_000, |number| {
        MessageCopy { fragment: Some([0, 0, 2]), ..MessageCopy::new(&author, number) }.message()
    });
    let arrival_time = start.elapsed();
    net.events.clear();
    net.now = net.now + Config::default().broadcast.window;
    net.wake(0);
    assert_eq!(net.events.len(), 10_000);
    assert!(start.elapsed() < 50 * arrival_time, "{:?} after {arrival_time:?}", start.elapsed());
}
