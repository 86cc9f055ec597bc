//! Tests of the sender alone. The simulator tests it on links.

use alloc::vec::Vec;

use proptest::prelude::*;

use super::*;

const DATAGRAM: usize = 1_200;
const LIFETIME: Duration = Duration::from_secs(30);

/// A sender whose peers are numbers.
struct Bench {
    sender: Sender<u8, u32>,
    now: Instant,
    last: u32,
}

fn id(sequence: u32) -> PacketId {
    PacketId { origin: ShortId(1), sequence, level: 0 }
}

impl Bench {
    fn new() -> Self {
        let now = Instant::from_micros(100 * SECOND);
        Self {
            sender: Sender::new(
                DATAGRAM,
                &crate::Config::lan().broadcast,
                1_024,
                HashKey::new(1, 2),
            ),
            now,
            last: 0,
        }
    }

    fn packet(&mut self, is_bulk: bool) -> Packet<u32> {
        self.last += 1;
        let id = id(self.last);
        let since = self.now;
        let bytes = if is_bulk { DATAGRAM as u32 } else { 100 };
        Packet {
            is_repair: false,
            id,
            route: 0,
            since,
            tries: 0,
            class: Class::new(is_bulk, false),
            is_own: true,
            is_delegated: true,
            bytes,
            payload_hash: 0,
        }
    }

    fn push(&mut self, peer: u8, packet: Packet<u32>) -> bool {
        let estimate =
            Estimate { timeout: Duration::from_millis(100), rtt: None, is_verified: true };
        self.sender.push(self.now, peer, packet, || estimate)
    }

    fn push_bulk(&mut self, peer: u8, count: usize) {
        for _ in 0..count {
            let packet = self.packet(true);
            assert!(self.push(peer, packet));
        }
    }

    /// Returns the peers and sequence numbers of the packets that leave.
    fn sent(&mut self) -> Vec<(u8, u32)> {
        let sent = core::iter::from_fn(|| self.sender.poll_transmit(self.now, |_, _| true));
        sent.map(|(peer, packet)| (peer, packet.id.sequence)).collect()
    }

    fn ack(&mut self, peer: u8, load: Load, latest_first: &[u32]) -> Option<Duration> {
        let ids = latest_first.iter().copied().map(id);
        self.sender.on_acks(self.now, peer, load, ids, None, |_| ())
    }

    fn wait(&mut self, millis: u64) {
        self.now = after(self.now, millis * MILLISECOND);
    }

    /// Advances to the next losses.
    fn lost(&mut self) -> Vec<(u32, Loss)> {
        while let Some(at) = self.sender.next_timeout() {
            self.now = self.now.max(at);
            let lost = core::iter::from_fn(|| self.sender.poll_lost(self.now));
            let lost: Vec<_> = lost.map(|(_, packet, loss)| (packet.id.sequence, loss)).collect();
            if !lost.is_empty() {
                return lost;
            }
        }
        Vec::new()
    }
}

#[test]
fn all_peers_share_the_initial_window_and_small_packets_overtake() {
    let mut bench = Bench::new();
    (0..4).for_each(|peer| bench.push_bulk(peer, 10));
    assert_eq!(bench.sent().len(), 10);
    let small = bench.packet(false);
    bench.push(3, small);
    assert_eq!(bench.sent(), [(3, 41)]);
}

#[test]
fn packet_is_lost_once_a_later_one_is_acknowledged() {
    let mut bench = Bench::new();
    bench.push_bulk(0, 3);
    bench.sent();
    bench.wait(40);
    assert_eq!(bench.ack(0, Load::NONE, &[3, 1]), Some(Duration::from_millis(40)));
    let acked_at = bench.now;
    assert_eq!(bench.lost(), [(2, Loss::Dropped)]);
    assert!(micros_between(acked_at, bench.now) < 40 * MILLISECOND);
}

#[test]
fn silent_peer_gets_two_packets_and_then_loses_its_delegated_ones() {
    let mut bench = Bench::new();
    bench.push_bulk(0, 11);
    assert_eq!(bench.sent().len(), 6);
    assert_eq!(bench.lost(), (1..=6).map(|it| (it, Loss::Timeout)).collect::<Vec<_>>());
    assert_eq!(bench.sent(), [(0, 7), (0, 8)]);
    let unsent = bench.lost().into_iter().filter(|(_, loss)| *loss == Loss::Unsent);
    assert!(unsent.map(|(sequence, _)| sequence).eq(9..=11));
    assert!(bench.sender.cost(bench.now, 0) > bench.sender.cost(bench.now, 1));
}

#[test]
fn queue_survives_a_second_of_timeouts_at_a_short_rtt() {
    let mut bench = Bench::new();
    bench.push_bulk(0, 1);
    bench.sent();
    bench.wait(2);
    bench.ack(0, Load::NONE, &[1]);
    for _ in 0..100 {
        let packet = Packet { is_delegated: false, ..bench.packet(true) };
        bench.push(0, packet);
    }
    let began = bench.now;
    while !bench.sent().is_empty() {
        bench.lost();
    }
    assert_eq!(bench.sender.len(), 0);
    assert!((SECOND..3 * SECOND).contains(&micros_between(began, bench.now)));
}

#[test]
fn queue_for_a_lagging_peer_does_not_count_as_backlog() {
    for is_lagging in [false, true] {
        let mut bench = Bench::new();
        bench.push_bulk(0, 200);
        bench.sent();
        bench.wait(100);
        bench.ack(0, Load::new(0, is_lagging), &[1]);
        bench.wait(400);
        bench.sent();
        assert_eq!(bench.sender.has_backlog(), !is_lagging);
    }
}

#[test]
fn retransmission_overtakes_late_packets() {
    let mut bench = Bench::new();
    let mut queue = queue::Queue::new();
    (0..3).for_each(|_| queue.push(bench.packet(true)));
    bench.wait(6_000);
    let lost = queue.pop(true, bench.now).unwrap();
    queue.push(Packet { tries: 1, since: bench.now, ..lost });
    assert_eq!(queue.pop(true, bench.now).unwrap().id, lost.id);
}

#[test]
fn small_packets_for_a_silent_peer_do_not_wait_for_each_other() {
    let mut bench = Bench::new();
    for _ in 0..2 {
        bench.push_bulk(0, 1);
        bench.sent();
        bench.lost();
    }
    for _ in 0..3 {
        let small = bench.packet(false);
        bench.push(0, small);
    }
    assert_eq!(bench.sent().len(), 3);
}

/// A short RTT that never was would look like a standing queue from then on.
#[test]
fn ambiguous_ack_gives_no_rtt_sample() {
    let mut bench = Bench::new();
    let [twice, repeated] = [false; 2].map(|is_bulk| bench.packet(is_bulk));
    bench.push(0, twice);
    bench.sent();
    bench.wait(40);
    bench.push(0, twice);
    bench.push(0, repeated);
    assert_eq!(bench.sent(), [(0, 1), (0, 2)]);
    assert_eq!(bench.ack(0, Load::NONE, &[1]), None);
    assert_eq!(bench.ack(0, Load::NONE, &[9, 2]), None);
    assert_eq!(bench.sender.len(), 0);
}

#[test]
fn ack_of_a_response_does_not_cancel_a_queued_delegation() {
    let mut bench = Bench::new();
    let delegated = bench.packet(true);
    bench.push(0, Packet { is_delegated: false, ..delegated });
    bench.push_bulk(0, 5);
    bench.push(0, delegated);
    assert_eq!(bench.sent().len(), 6);
    bench.wait(40);
    bench.ack(0, Load::NONE, &[1]);
    assert_eq!(bench.sent(), [(0, 1)]);
}

#[test]
fn silent_peer_is_retried_with_one_delegated_packet() {
    let mut bench = Bench::new();
    for _ in 0..2 {
        bench.push_bulk(0, 1);
        bench.sent();
        bench.lost();
    }
    bench.wait(3_000);
    assert!(!bench.sender.cost(bench.now, 0).is_silent);
    bench.push_bulk(0, 1);
    assert!(bench.sender.cost(bench.now, 0).is_silent);
}

#[test]
fn publisher_waits_only_while_most_peers_are_overloaded() {
    let mut bench = Bench::new();
    (0..3).for_each(|peer| bench.push_bulk(peer, 1));
    bench.sent();
    bench.wait(10);
    (0..3).for_each(|peer| _ = bench.ack(peer, Load::NONE, &[u32::from(peer) + 1]));
    let load = Load::new(SECOND, false);
    let has_room = [0, 1].map(|peer| {
        bench.ack(peer, load, &[]);
        bench.sender.has_room(Class::Fragment)
    });
    assert_eq!(has_room, [true, false]);
    assert_eq!(bench.lost(), []);
    assert!(bench.sender.has_room(Class::Fragment));
}

#[test]
fn publisher_waits_for_most_first_hops_and_not_for_one() {
    for (acking, accepted) in [(0, 100..250), (1, 100..250), (2, 1_000..1_001)] {
        let mut bench = Bench::new();
        while bench.last < 1_000 && bench.sender.has_room(Class::Interactive) {
            let small = bench.packet(false);
            (0..3).for_each(|peer| _ = bench.push(peer, small));
            let sent = bench.sent();
            bench.wait(1);
            for (peer, sequence) in sent.into_iter().filter(|(peer, _)| *peer < acking) {
                bench.ack(peer, Load::NONE, &[sequence]);
            }
        }
        assert!(accepted.contains(&bench.last), "{acking}: {}", bench.last);
    }
}

#[test]
fn first_rtt_of_a_path_discounts_a_queue_only_if_two_peers_show_it() {
    for (second_delayed_peer, min_rtt) in [(1, 50), (0, 80)] {
        let mut bench = Bench::new();
        for (peer, rtt) in [(0, 40), (1, 40), (0, 70), (second_delayed_peer, 70), (2, 80)] {
            bench.push_bulk(peer, 1);
            bench.sent();
            bench.wait(rtt);
            bench.ack(peer, Load::NONE, &[bench.last]);
        }
        assert_eq!(bench.sender.paths[2].1.rtt.min, Some(min_rtt * MILLISECOND));
    }
}

#[test]
fn unfilled_window_shrinks_on_heavy_loss_only_if_there_is_a_queue() {
    for (queueing_delay, shrinks) in [(0, false), (35, true)] {
        let mut bench = Bench::new();
        for round in 0..40 {
            bench.push_bulk(0, 6);
            let sent = bench.sent();
            bench.wait(if round == 0 { 40 } else { 40 + queueing_delay });
            let arrived: Vec<_> = sent.iter().rev().take(3).map(|it| it.1).collect();
            bench.ack(0, Load::NONE, &arrived);
            bench.lost();
        }
        let size = bench.sender.uplink.window.size;
        assert_eq!(size < 10 * DATAGRAM as u64, shrinks, "{size}");
    }
}

/// Returns a publisher that has begun to batch. Its direct copies had a rate of ten datagrams per second.
fn batching_publisher() -> Bench {
    let mut bench = Bench::new();
    bench.sender.own.batching.start(bench.now, SECOND, Some(10 * DATAGRAM as u64));
    bench
}

#[test]
fn only_bulk_packets_of_other_publishers_count_as_relay_throughput() {
    for is_bulk in [false, true] {
        let mut bench = batching_publisher();
        for _ in 0..500 {
            let packet = bench.packet(is_bulk);
            bench.sender.on_received(&packet);
        }
        bench.wait(2_000);
        let batching = &mut bench.sender.own.batching;
        batching.on_relay_backlog(bench.now);
        batching.on_blocked(bench.now, bench.now, SECOND);
        assert_eq!(batching.avoids_relays(bench.now), !is_bulk);
    }
}

#[test]
fn repeated_reports_of_one_lag_do_not_prevent_a_later_bypass() {
    let mut bench = batching_publisher();
    for _ in 0..10 {
        bench.wait(10);
        bench.sender.own.batching.on_blocked(bench.now, after(bench.now, SECOND), SECOND);
    }
    // The relays carry one datagram in four seconds.
    bench.push_bulk(0, 1);
    bench.wait(4_000);
    let batching = &mut bench.sender.own.batching;
    batching.on_relay_backlog(bench.now);
    batching.on_blocked(bench.now, bench.now, SECOND);
    assert!(batching.avoids_relays(bench.now));
}

proptest! {
    #[test]
    fn no_packet_or_path_leaks(steps in prop::collection::vec((0..6u8, 0..3u8, 0..40u32), 0..300)) {
        let mut bench = Bench::new();
        for (step, peer, number) in steps {
            match step {
                0 | 1 => {
                    let packet = Packet { id: id(number), ..bench.packet(step == 0) };
                    bench.push(peer, packet);
                }
                2 => _ = bench.ack(peer, Load(number as u8 * 4), &[number, number / 2]),
                3 => bench.wait(u64::from(number * number)),
                4 => bench.sender.on_peer_removed(peer),
                _ => while bench.sender.poll_lost(bench.now).is_some() {},
            }
            bench.sent();
        }
        while let Some(at) = bench.sender.next_timeout() {
            bench.now = bench.now.max(at);
            while bench.sender.poll_lost(bench.now).is_some() {}
            bench.sent();
        }
        let Sender { uplink, in_flight, own, .. } = &bench.sender;
        prop_assert_eq!((uplink.window.in_flight, *in_flight, own.queued), (0, 0, [0; 3]));
        prop_assert!(bench.sender.len() == 0 && !bench.sender.has_own());
        bench.sender.sweep(bench.now + LIFETIME, LIFETIME);
        prop_assert!(bench.sender.paths.is_empty());
    }
}
