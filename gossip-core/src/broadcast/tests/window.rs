//! The bounds of kept messages.

use super::message::{Ask, Have};
use super::*;

/// A window of ten messages with payloads of 288 bytes.
fn narrow() -> Config {
    Config::lan().with(|config| {
        config.broadcast.max_payload = 1_024;
        config.broadcast.window_bytes = 4_096;
    })
}

const PAYLOAD: &[u8] = &[7; 288];

/// Returns a copy of a message that waits for nothing.
fn copy(bench: &Bench, origin: u32, sequence: u64) -> Copy<'static> {
    let origin = bench.name(origin);
    Copy { origin, predecessor: 0, payload: PAYLOAD, ..bench.copy(sequence) }
}

/// Returns the numbers of an origin's messages that the node still has for others.
fn kept(bench: &mut Bench, origin: u32) -> Vec<u64> {
    let ask = Ask { origin: bench.name(origin), first: 1, count: 1_000 };
    let answer = bench.broadcast.on_ask(&mut bench.world.cx(), ask, None, 1_000);
    let mut kept = answer.map(|(_, numbers)| numbers.to_vec()).unwrap_or_default();
    kept.reverse();
    kept
}

#[test]
fn oldest_messages_leave_a_full_window() {
    let mut bench = Bench::with(narrow(), 3);
    // Three origins take turns, so none of them fills half.
    for sequence in 1..=7 {
        for origin in 1..=3 {
            let copy = copy(&bench, origin, sequence);
            assert_eq!(bench.reports([copy]), [Told(sequence, PAYLOAD.to_vec())]);
        }
    }
    assert_eq!(bench.world.stats.broadcast.evicted, 21 - 10);
    assert_eq!(kept(&mut bench, 1), [5, 6, 7]);
    assert_eq!(kept(&mut bench, 2), [5, 6, 7]);
    assert_eq!(kept(&mut bench, 3), [4, 5, 6, 7]);
}

#[test]
fn busy_origin_pushes_out_only_its_own_messages() {
    let mut bench = Bench::with(narrow(), 3);
    for sequence in 1..=5 {
        let copy = copy(&bench, 2, sequence);
        bench.take(copy);
    }
    for sequence in 1..=500 {
        let copy = copy(&bench, 1, sequence);
        bench.take(copy);
    }
    assert_eq!(kept(&mut bench, 2), [1, 2, 3, 4, 5]);
    assert_eq!(kept(&mut bench, 1), [496, 497, 498, 499, 500]);
}

#[test]
fn old_messages_leave_nothing_behind() {
    let mut bench = Bench::new(3);
    for sequence in 1..=3 {
        let copy = bench.copy(sequence);
        bench.take(copy);
    }
    bench.pass(Duration::from_millis(29_999));
    assert_eq!(kept(&mut bench, 1), [1, 2, 3]);
    bench.pass(Duration::from_millis(1));
    assert!(bench.broadcast.is_idle());
    bench.pass(Duration::from_secs(1));
    assert_eq!(bench.broadcast.next_timeout(&bench.world), None);
}

#[test]
fn message_that_came_late_is_not_passed_on_late() {
    let mut bench = Bench::new(3);
    bench.pass(Duration::from_secs(60));
    let copy = Copy { age: 20_000, ..bench.copy(1) };
    assert_eq!(bench.reports([copy]), [told(1)]);
    bench.pass(Duration::from_millis(9_999));
    let named = |bench: &mut Bench| bench.broadcast.summary(&bench.world.cx()).to_vec();
    let name = Have { origin: bench.name(1), high: 1, count: 1, age: 29_999 };
    assert_eq!(named(&mut bench), [name]);
    assert_eq!(kept(&mut bench, 1), [1]);
    bench.pass(Duration::from_millis(1));
    assert_eq!(named(&mut bench), []);
    assert!(kept(&mut bench, 1).is_empty());
}

#[test]
fn names_do_not_push_out_origins_with_messages() {
    let config = Config::lan().with(|config| config.broadcast.max_origins = 3);
    let mut bench = Bench::with(config, 20);
    let one = bench.copy(1);
    assert_eq!(bench.reports([one]), [told(1)]);
    for origin in 2..=20 {
        let have = Have { origin: bench.name(origin), high: 9, count: 9, age: 0 };
        assert_eq!(
            bench.broadcast.on_have(&mut bench.world.cx(), have, (id(2), true)),
            Taken::Here
        );
    }
    assert_eq!(bench.broadcast.journal.window.len(), 3);
    assert_eq!(bench.reports([one]), [], "not twice");
    assert_eq!(bench.world.stats.broadcast.repeated, 1);
}
