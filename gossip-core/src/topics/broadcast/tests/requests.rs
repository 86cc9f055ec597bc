//! When a node requests missing messages: in a full window, during a backoff, and over a one-way link.

use super::window::{copy, small_window};
use super::*;

/// Less than the shortest interval between two requests.
const STEP: Duration = Duration::from_millis(50);

/// Drains the sent requests, and returns the origin of each.
fn requested_origins(bench: &mut Bench) -> Vec<OriginName> {
    let origin = |(_, draft)| match draft {
        BroadcastDraft::Journal(JournalDraft::Request { origin, .. }) => Some(origin),
        _ => None,
    };
    bench.sent().into_iter().filter_map(origin).collect()
}

/// Returns a copy of a message that has to wait for the previous one of its origin.
fn ordered(bench: &Bench, origin: u32, sequence: u64) -> MessageCopy<'static> {
    let predecessor = u64::from(sequence > 1);
    MessageCopy { predecessor, ..copy(bench, origin, sequence) }
}

/// Returns a node whose window is full of messages from members 1 and 2 that wait for their first 49. Member 1 has the
/// lower id, so it is first in the queue.
fn full_window() -> Bench {
    let mut bench = Bench::with(small_window(), 3);
    for sequence in 50..54 {
        bench.receive(ordered(&bench, 1, sequence));
        bench.receive(ordered(&bench, 2, sequence));
    }
    bench
}

#[test]
fn origin_whose_first_hole_stays_open_does_not_starve_another_in_a_full_window() {
    let mut bench = full_window();
    // Later messages of member 1 keep arriving, but its first one never does.
    for sequence in 54..74 {
        bench.advance(STEP);
        bench.receive(ordered(&bench, 1, sequence));
    }
    let origins = requested_origins(&mut bench);
    assert_eq!(origins[..3], [bench.name(1); 3]);
    assert!(origins.contains(&bench.name(2)));
}

#[test]
fn stalled_origin_is_still_requested_while_another_progresses_in_a_full_window() {
    let mut bench = full_window();
    for sequence in 1..=20 {
        bench.advance(STEP);
        // A larger payload would evict waiting messages, and so make room for both origins.
        let answer =
            MessageCopy { part: Part::Answer, payload: b"", ..ordered(&bench, 2, sequence) };
        bench.receive(answer);
    }
    let origins = requested_origins(&mut bench);
    let count = origins.iter().filter(|origin| **origin == bench.name(1)).count();
    assert!(count > 3, "it counts as stalled after three requests, and got {count}");
}

#[test]
fn detector_backoff_does_not_delay_requests() {
    let requests_at = |level: u8| {
        let mut bench = Bench::with(Config::lan(), 9);
        for member in 1..=level {
            bench.world.back_off(member.into());
            bench.world.wait(1_000);
        }
        assert_eq!(bench.world.timing.backoff.level(), level);
        // With this RTT, the timeout is at its upper bound at every level.
        bench.world.paths.on_rtt_sample(Duration::from_millis(200));
        for _ in 0..8 {
            let now = bench.world.now;
            bench.world.paths.back_off(now, Duration::ZERO);
        }
        bench.reports([bench.copy(1), bench.copy(3)]);
        bench.advance(Duration::from_secs(5));
        bench.requests().len()
    };
    assert_eq!([requests_at(0), requests_at(4)], [5, 5]);
}

/// Over a one-way link the node marks the sender as dead, and then handles its pushes as [`Part::Pulled`].
#[test]
fn pushes_over_a_one_way_link_do_not_postpone_the_request_for_an_older_hole() {
    let mut bench = Bench::new(3);
    bench.reports([bench.copy(1), bench.copy(3)]);
    for sequence in 4..=5 {
        bench.advance(STEP);
        bench.receive(MessageCopy { part: Part::Pulled, ..bench.copy(sequence) });
    }
    assert_eq!(bench.requests(), [(id(1), [(2, 2)].into())]);
}

/// The node does not acknowledge such pushes, so their retransmissions are no sign of a queue.
#[test]
fn retransmission_over_a_one_way_link_does_not_delay_later_requests() {
    let mut bench = Bench::new(3);
    bench.reports([bench.copy(1), bench.copy(3)]);
    bench.advance(STEP);
    let age = STEP.as_millis() as u32;
    bench.receive(MessageCopy { age, part: Part::Pulled, ..bench.copy(3) });
    bench.receive(MessageCopy { age, ..bench.copy(2) });
    bench.receive(bench.copy(5));
    bench.advance(Duration::from_millis(99));
    assert_eq!(bench.requests(), [(id(1), [(4, 4)].into())]);
}
