//! Heads, the requests that they trigger, and the eviction of origins.

use alloc::vec;

use super::*;
use crate::id::ShortId;
use crate::journal::message::heads::HeadsMessage;
use crate::journal::message::{Ask, Asks};
use crate::util::hash::ClusterMark;
use crate::wire::{Items, Writer, frames, open};

const WINDOW: u64 = 30_000;
const STAMP: ClusterMark = ClusterMark { tag: [0; 4], key: HashKey::new(1, 2) };

/// Returns a node that has run for ten minutes.
fn long_running(config: Config) -> Bench {
    let mut bench = Bench::with(config, 9);
    bench.advance(Duration::from_mins(10));
    bench
}

fn receive(bench: &mut Bench, message: HeadsMessage<'_>) -> Option<JournalDraft> {
    bench.broadcast.journal.on_message(&mut bench.world.cx(), message, true, || true)
}

/// Returns the head that the node has of member 1.
fn head(bench: &Bench) -> u64 {
    bench.broadcast.journal.window.get(&bench.name(1)).map_or(0, |origin| origin.head_in_sum())
}

/// Sends a request, and returns the response's spans, whether it includes the head, and its continuation.
fn answer(bench: &mut Bench, holes: &[(u64, u16)], max_age: u32) -> (Vec<(u64, u64)>, bool, u64) {
    let origin = bench.name(1);
    let items = holes.iter().flat_map(|&(first, count)| Ask { origin, first, count }.to_bytes());
    let items: Vec<u8> = items.collect();
    let asks = Asks { items: Items(&items), max_age };
    let answer = bench.broadcast.on_ask(&mut bench.world.cx(), asks, None, &mut (64 << 10));
    let Some(JournalDraft::Answer { spans, head, next, .. }) = answer else { panic!("{answer:?}") };
    (spans.iter().rev().map(|span| (span.first, span.last)).collect(), head.is_some(), next)
}

#[test]
fn expired_head_is_a_gap_unless_it_is_older_than_the_node() {
    for (age, reports) in [(WINDOW, vec![Gap(1, 5)]), (700_000, vec![])] {
        let mut bench = long_running(Config::lan());
        bench.receive_head(2, (5, age), (0, 0));
        assert_eq!((bench.take_reports(), bench.requests(), head(&bench)), (reports, vec![], 5));
        assert_eq!(bench.reports([bench.copy(6)]), [delivered(6)]);
    }
}

#[test]
fn head_triggers_a_request_for_all_unexpired_messages() {
    let mut bench = long_running(Config::lan());
    bench.receive_head(2, (9_000, 1_000), (3, WINDOW));
    assert_eq!(bench.take_reports(), [Gap(1, 3)]);
    assert_eq!(bench.requests(), [(id(2), vec![(4, 9_000)])]);
    assert_eq!(head(&bench), 0, "the head is not adopted before its message arrives");
    let origin = bench.name(1);
    let next = receive(&mut bench, HeadsMessage::Next { origin, sequence: 500 });
    bench.send(2, next);
    assert_eq!(bench.requests(), [(id(2), vec![(500, 9_000)])]);
}

#[test]
fn unexpired_messages_are_a_gap_once_their_origin_has_dropped_them() {
    for (sender, reports) in [(1, vec![Gap(2, 3)]), (2, vec![])] {
        let mut bench = long_running(Config::lan());
        assert_eq!(bench.reports([bench.copy(1), bench.copy(4)]), [delivered(1)]);
        bench.receive_head(sender, (4, 0), (3, 0));
        let gaps = bench.take_reports().into_iter().filter(|report| matches!(report, Gap(..)));
        assert_eq!(gaps.collect::<Vec<_>>(), reports);
    }
}

#[test]
fn head_reports_whether_its_old_number_is_dropped() {
    let mut bench = long_running(Config::lan());
    bench.receive(bench.copy(1));
    let mut old_after = |millis| {
        bench.advance(Duration::from_millis(millis));
        let mut draft = JournalDraft::Heads { origins: vec![bench.name(1)], max_age: 1_000 };
        let mut buf = [0; 1_200];
        let mut writer = Writer::datagram(&mut buf, 1_200, STAMP, ShortId(0));
        bench.broadcast.journal.write(bench.world.now, &mut draft, &mut writer, |_, _, _| true);
        let (len, _) = writer.finish();
        let (_, body) = frames(open(&buf[..len], STAMP).unwrap().1).next().unwrap().unwrap();
        let Ok(HeadsMessage::Head(head)) = HeadsMessage::read(body) else { panic!("{body:?}") };
        (head.old.sequence, head.is_dropped)
    };
    assert_eq!([old_after(2_000), old_after(WINDOW)], [(1, false), (1, true)]);
}

#[test]
fn unserved_head_becomes_a_gap_after_its_own_hold_time() {
    let mut bench = Bench::new(3);
    bench.receive_head(2, (2, 0), (0, 0));
    bench.advance(HOLD / 2);
    bench.receive_head(2, (5, 0), (0, 0));
    bench.advance(HOLD / 2);
    assert_eq!(bench.take_reports(), []);
    bench.advance(HOLD / 2);
    assert_eq!((bench.take_reports(), head(&bench)), (vec![Gap(1, 5)], 5));
}

#[test]
fn response_skips_old_messages_and_names_its_continuation() {
    let mut bench = long_running(Config::lan());
    for sequence in 1..=200 {
        let age = if sequence <= 50 { 20_000 } else { 0 };
        bench.receive(MessageCopy { age, payload: &[7; 1_000], ..bench.copy(sequence) });
    }
    assert_eq!(answer(&mut bench, &[(1, u16::MAX)], 10_000), (vec![(51, 114)], true, 115));
    assert_eq!(
        answer(&mut bench, &[(1, 2), (199, 9)], 30_000),
        (vec![(1, 2), (199, 200)], false, 0)
    );
}

#[test]
fn requests_cycle_through_holes_that_do_not_fit_in_one() {
    let mut bench = long_running(Config::lan());
    (1..=60).for_each(|number| _ = bench.receive(bench.copy(2 * number)));
    bench.advance(Duration::from_secs(2));
    let firsts: Vec<_> = bench.requests().iter().map(|(_, holes)| holes[0].0).take(3).collect();
    assert_eq!(firsts, [1, 97, 1]);
}

#[test]
fn history_before_the_first_copy_is_not_skipped_without_a_head() {
    let mut bench = long_running(Config::lan());
    assert_eq!(bench.reports([MessageCopy { recent: 0, ..bench.copy(5) }]), []);
}

#[test]
fn exceeding_max_origins_reports_one_gap() {
    let mut bench = long_running(Config::lan().with(|config| config.broadcast.max_origins = 4));
    let publish = |bench: &mut Bench, origin| {
        bench.reports([MessageCopy { origin: bench.name(origin), ..bench.copy(1) }])
    };
    (1..=4).for_each(|origin| assert_eq!(publish(&mut bench, origin), [delivered(1)]));
    bench.advance(Duration::from_secs(60));
    assert_eq!(publish(&mut bench, 5), [Gap(0, 0), delivered(1)]);
    assert_eq!(publish(&mut bench, 6), [delivered(1)]);
    assert_eq!(publish(&mut bench, 4), [], "a retired origin stays until its room is needed");
    bench.receive_head(2, (1, 60_000), (0, 0));
    assert_eq!((bench.take_reports(), head(&bench)), (vec![], 0), "the head is not relearned");
}

#[test]
fn horizon_is_adopted_unless_it_is_younger_than_the_window() {
    let mut bench = long_running(Config::lan());
    assert_eq!(bench.reports([bench.copy(1)]), [delivered(1)]);
    bench.advance(Duration::from_secs(60));
    let mut adopt = |age| {
        bench.broadcast.journal.adopt_horizon(&mut bench.world.cx(), age);
        (bench.take_reports(), head(&bench))
    };
    assert_eq!(adopt(WINDOW - 1), (vec![], 1));
    assert_eq!(adopt(700_000), (vec![], 1), "the horizon predates the node's start");
    assert_eq!(adopt(70_000), (vec![Gap(0, 0)], 1));
    assert_eq!(adopt(WINDOW), (vec![], 0), "the gap was just reported");
}

#[test]
fn persistent_difference_is_compared_less_often() {
    let mut bench = long_running(Config::lan());
    let mut compares = |sum| {
        bench.world.wait(1_000);
        receive(&mut bench, HeadsMessage::Sum { sum: [sum; 8], horizon: 0 }).is_some()
    };
    assert!(!compares(0));
    assert_eq!((0..16 + 320).filter(|_| compares(1)).count(), 16 + 20);
    assert!(compares(2));
}

#[test]
fn forged_generation_does_not_suppress_real_messages() {
    let mut bench = long_running(Config::lan());
    let forged = Author { id: id(1), epoch: 1 << 40, nonce: 0, credentials: &[][..] };
    bench.receive_head_of(2, forged, (1, 0), (0, 0));
    let origin = name_of(&bench.world.table, forged).unwrap();
    assert_eq!(bench.reports([MessageCopy { origin, ..bench.copy(1) }]), [delivered(1)]);
    bench.world.wait(1);
    assert_eq!(bench.reports([bench.copy(1)]), [delivered(1)]);
}

#[test]
fn horizon_that_moved_during_a_sleep_is_reported() {
    let mut bench = long_running(Config::lan());
    for _ in 0..2 {
        bench.broadcast.journal.adopt_horizon(&mut bench.world.cx(), WINDOW);
        assert_eq!(bench.take_reports(), [Gap(0, 0)]);
        bench.broadcast.journal.on_sleep(100_000);
    }
}

#[test]
fn head_from_before_the_horizon_stays_out_of_the_sum() {
    let mut bench = long_running(Config::lan());
    assert_eq!(bench.reports([bench.copy(1)]), [delivered(1)]);
    bench.advance(Duration::from_secs(100));
    bench.broadcast.journal.adopt_horizon(&mut bench.world.cx(), WINDOW);
    bench.receive_head(2, (5, 90_000), (0, 0));
    assert_eq!((bench.take_reports(), head(&bench)), (vec![Gap(0, 0), Gap(2, 5)], 0));
}
