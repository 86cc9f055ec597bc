//! Eviction and expiry of retained messages.

use super::order::with_continuations;
use super::*;
use crate::journal::message::{Ask, Asks};

/// A window of ten messages with payloads of 288 bytes.
pub(super) fn small_window() -> Config {
    Config::lan().with(|config| {
        config.broadcast.max_payload = 1_024;
        config.broadcast.window_bytes = 4_096;
    })
}

const PAYLOAD: &[u8] = &[7; 288];

/// Returns a copy of a message without a predecessor.
pub(super) fn copy(bench: &Bench, origin: u32, sequence: u64) -> MessageCopy<'static> {
    let origin = bench.name(origin);
    MessageCopy { origin, predecessor: 0, payload: PAYLOAD, ..bench.copy(sequence) }
}

/// Returns the sequence numbers that the node still serves for an origin.
fn kept(bench: &mut Bench, origin: u32) -> Vec<u64> {
    let items = Ask { origin: bench.name(origin), first: 1, count: 1_000 }.to_bytes();
    let asks = Asks { items: crate::wire::Items(&items), max_age: u32::MAX };
    match bench.broadcast.on_ask(&mut bench.world.cx(), asks, None, &mut (1 << 20)) {
        Some(JournalDraft::Answer { spans, .. }) => {
            spans.iter().rev().flat_map(|span| span.first..=span.last).collect()
        }
        _ => Vec::new(),
    }
}

#[test]
fn full_window_evicts_the_oldest_messages() {
    let mut bench = Bench::with(small_window(), 3);
    // Three origins take turns, so none of them fills half.
    for sequence in 1..=7 {
        for origin in 1..=3 {
            let copy = copy(&bench, origin, sequence);
            assert_eq!(bench.reports([copy]), [Delivered(sequence, PAYLOAD.to_vec())]);
        }
    }
    assert_eq!(bench.world.stats.broadcast.evicted, 21 - 10);
    assert_eq!(kept(&mut bench, 1), [5, 6, 7]);
    assert_eq!(kept(&mut bench, 2), [5, 6, 7]);
    assert_eq!(kept(&mut bench, 3), [4, 5, 6, 7]);
}

#[test]
fn busy_origin_evicts_only_its_own_messages() {
    let mut bench = Bench::with(small_window(), 3);
    for sequence in 1..=5 {
        let copy = copy(&bench, 2, sequence);
        bench.receive(copy);
    }
    for sequence in 1..=500 {
        let copy = copy(&bench, 1, sequence);
        bench.receive(copy);
    }
    assert_eq!(kept(&mut bench, 2), [1, 2, 3, 4, 5]);
    assert_eq!(kept(&mut bench, 1), [496, 497, 498, 499, 500]);
}

#[test]
fn evicted_last_message_becomes_a_gap_if_it_is_not_refetched() {
    let mut bench = Bench::with(small_window(), 3);
    for sequence in 2..=20 {
        bench.receive(MessageCopy { predecessor: 1, ..copy(&bench, 1, sequence) });
    }
    bench.advance(Duration::from_secs(70));
    let reports = bench.take_reports();
    assert!(matches!(reports[..], [Gap(1, 1), .., Gap(_, 20)]), "{reports:?}");
}

#[test]
fn expiry_empties_the_window_and_stops_the_timers() {
    let mut bench = Bench::new(3);
    for sequence in 1..=3 {
        let copy = bench.copy(sequence);
        bench.receive(copy);
    }
    bench.advance(Duration::from_millis(29_999));
    assert_eq!(kept(&mut bench, 1), [1, 2, 3]);
    bench.advance(Duration::from_millis(1));
    assert!(bench.broadcast.journal.window.is_empty());
    bench.advance(Duration::from_secs(1));
    assert_eq!(bench.broadcast.next_timeout(), None);
}

/// Returns a copy from member 1 that is a fragment of its first payload, which has three.
fn fragment(bench: &Bench, sequence: u64, index: u32) -> MessageCopy<'static> {
    let fragment = Some(Fragment::new(sequence - 1, index, 3));
    MessageCopy {
        fragment,
        predecessor: 0,
        ..with_continuations(bench.copy(sequence), index.into())
    }
}

#[test]
fn slow_payload_waits_for_a_lost_fragment_though_the_next_message_has_arrived() {
    let mut bench = Bench::with(Config::lan(), 3);
    assert_eq!(bench.reports([fragment(&bench, 1, 0)]), []);
    bench.advance(Duration::from_secs(29));
    let next = with_continuations(bench.copy(4), 2);
    assert_eq!(bench.reports([fragment(&bench, 3, 2), next]), []);
    bench.advance(Duration::from_secs(2));
    let reports = bench.reports([fragment(&bench, 2, 1)]);
    assert_eq!(reports, [Delivered(1, b"123".to_vec()), Delivered(2, b"4".to_vec())]);
}

#[test]
fn slow_payload_outlasts_the_window_though_another_topic_overtakes_it() {
    let mut bench = Bench::new(3);
    assert_eq!(bench.reports([fragment(&bench, 1, 0)]), []);
    bench.advance(Duration::from_secs(20));
    let other = MessageCopy { topic: OTHER, predecessor: 0, ..bench.copy(3) };
    assert_eq!(bench.reports([fragment(&bench, 2, 1), other]), []);
    bench.advance(Duration::from_secs(20));
    assert_eq!(bench.reports([fragment(&bench, 4, 2)]), [Delivered(1, b"124".to_vec())]);
}

#[test]
fn payload_that_has_stopped_growing_expires_though_its_fragments_are_repeated() {
    let mut bench = Bench::new(3);
    for _ in 0..3 {
        assert_eq!(bench.reports([fragment(&bench, 1, 0)]), []);
        bench.advance(Duration::from_secs(10));
    }
    assert_eq!(bench.take_reports(), [Gap(1, 1)]);
}

#[test]
fn message_is_served_only_until_one_window_after_publication() {
    let mut bench = Bench::new(3);
    bench.advance(Duration::from_secs(60));
    let copy = MessageCopy { age: 20_000, ..bench.copy(1) };
    assert_eq!(bench.reports([copy]), [delivered(1)]);
    bench.advance(Duration::from_millis(9_999));
    assert_eq!(kept(&mut bench, 1), [1]);
    bench.advance(Duration::from_millis(1));
    assert!(kept(&mut bench, 1).is_empty());
}

#[test]
fn haves_do_not_evict_origins_with_messages() {
    let config = Config::lan().with(|config| config.broadcast.max_origins = 3);
    let mut bench = Bench::with(config, 20);
    let one = bench.copy(1);
    assert_eq!(bench.reports([one]), [delivered(1)]);
    for origin in 2..=20 {
        let have = Have { origin: bench.name(origin), high: 9, count: 9, age: 0 };
        assert_eq!(bench.receive_have(2, have), Outcome::Accepted);
    }
    assert_eq!(bench.broadcast.journal.window.origins().len(), 1);
    assert_eq!(bench.reports([one]), [], "the duplicate is still recognised");
    assert_eq!(bench.world.stats.broadcast.repeated, 1);
}

#[test]
fn heads_do_not_evict_origins_with_messages() {
    let config = Config::lan().with(|config| config.broadcast.max_origins = 3);
    let mut bench = Bench::with(config, 3);
    let one = bench.copy(1);
    assert_eq!(bench.reports([one]), [delivered(1)]);
    for nonce in 0..20 {
        let author = Author { id: id(99), epoch: 1, nonce, credentials: &[][..] };
        bench.receive_head_of(2, author, (9, 0), (0, 0));
    }
    assert_eq!(bench.broadcast.journal.window.origins().len(), 3);
    assert_eq!(bench.reports([one]), [], "the duplicate is still recognised");
}
