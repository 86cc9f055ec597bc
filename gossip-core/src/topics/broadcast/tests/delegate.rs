//! Delegation around the ring, and failover from silent members.

use alloc::collections::BTreeSet;

use super::ring::{FANOUT, Segment};
use super::*;
use crate::id::ShortId;
use crate::journal::message::Range;
use crate::member::Level;

/// A copy that the node sends: its receiver, and its part of the ring.
type Sent = (NodeId, Part);

/// Extracts the copies from a list of sent messages.
fn copies(sent: Vec<(NodeId, BroadcastDraft)>) -> Vec<Sent> {
    let copy = |(to, draft)| match draft {
        BroadcastDraft::Copies { part, .. } => Some((to, part)),
        _ => None,
    };
    sent.into_iter().filter_map(copy).collect()
}

fn publish(bench: &mut Bench, payload: &[u8]) -> Vec<Sent> {
    let cx = &mut bench.world.cx();
    bench.broadcast.publish(cx, TOPIC, payload, Order::Fifo).unwrap();
    copies(bench.sent())
}

/// Lets a member acknowledge a message.
fn acknowledge(bench: &mut Bench, member: NodeId, sequence: u64) {
    let copy_ack = CopyAck { origin: bench.name(0).short, sequence: sequence as u32 };
    bench.broadcast.on_copy_acks(&mut bench.world.cx(), member, Load::NONE, [copy_ack].into_iter());
}

/// Advances the clock to the next retransmissions, and returns them.
fn next(bench: &mut Bench) -> Vec<Sent> {
    loop {
        let Some(at) = bench.broadcast.next_timeout() else { return Vec::new() };
        bench.world.now = at;
        bench.broadcast.on_timeout(&mut bench.world.cx());
        let sent = copies(bench.sent());
        if !sent.is_empty() || bench.broadcast.journal.window.is_empty() {
            return sent;
        }
    }
}

fn members(bench: &Bench, part: Part) -> BTreeSet<NodeId> {
    let Part::Span(range) = part else { return BTreeSet::new() };
    let all = (1..=30).map(id);
    all.filter(|id| {
        let ring = Segment::of(&bench.world.table, range);
        ring.nearest(&bench.world.table, 0, &|other| other == id).is_some()
    })
    .collect()
}

#[test]
fn late_ack_keeps_a_message_from_counting_as_unsent() {
    let mut bench = Bench::new(1);
    publish(&mut bench, b"acked");
    publish(&mut bench, b"lost");
    bench.advance(Duration::from_secs(20));
    assert!(!bench.broadcast.sender.has_own());
    acknowledge(&mut bench, id(1), 1);
    bench.broadcast.stop(&mut bench.world.cx());
    assert_eq!(bench.world.stats.broadcast.unsent, 1);
}

#[test]
fn each_message_counts_as_unsent_once_across_generations() {
    let mut bench = Bench::new(1);
    publish(&mut bench, b"in flight");
    publish(&mut bench, &[7; 100_000]);
    let now = bench.world.now;
    bench.world.table.claim(now, |claim| claim.incarnation.nonce += 1);
    bench.advance(Duration::from_mins(2));
    bench.broadcast.stop(&mut bench.world.cx());
    assert_eq!(bench.world.stats.broadcast.unsent, 2);
}

#[test]
fn each_member_is_in_one_part() {
    let mut bench = Bench::new(30);
    let sent = publish(&mut bench, b"x");
    assert_eq!(sent.len(), FANOUT);
    let parts: Vec<_> = sent.iter().map(|(_, part)| members(&bench, *part)).collect();
    assert_eq!(parts.iter().map(BTreeSet::len).sum::<usize>(), 30);
    assert_eq!(parts.iter().flatten().collect::<BTreeSet<_>>().len(), 30);
    assert!(sent.iter().zip(&parts).all(|((to, _), part)| part.contains(to)));
}

#[test]
fn part_of_a_silent_member_is_reassigned() {
    let mut bench = Bench::new(30);
    let sent = publish(&mut bench, b"x");
    let (silent, part) = sent[2];
    for &(member, _) in sent.iter().filter(|(member, _)| *member != silent) {
        acknowledge(&mut bench, member, 1);
    }
    let mut tried = BTreeSet::from([silent]);
    // There are seven tries in total.
    for _ in 1..7 {
        let again = next(&mut bench);
        assert_eq!(again.len(), 1);
        assert_eq!(again[0].1, part);
        tried.insert(again[0].0);
    }
    assert!(tried.is_subset(&members(&bench, part)));
    assert!(tried.len() > 3, "{tried:?}");
    assert_eq!(next(&mut bench), []);
    let stats = bench.world.stats.broadcast;
    assert_eq!((stats.handed_over, stats.abandoned), (6, 1));
    assert_eq!(bench.broadcast.sender.len(), 0);
}

#[test]
fn small_message_is_forwarded_for_two_spans_and_a_fragment_for_one() {
    let part = Part::Span(Span::All(Range { first: ShortId(0), last: ShortId(u32::MAX) }));
    let first = Fragment::new(0, 0, 2);
    for (fragment, sent) in [(None, [FANOUT, FANOUT, 0]), (Some(first), [FANOUT, 0, 0])] {
        let mut bench = Bench::new(30);
        let copy = MessageCopy { part, fragment, ..bench.copy(1) };
        assert_eq!([(); 3].map(|()| copies(bench.sent_after(copy)).len()), sent);
    }
}

#[test]
fn unreachable_member_gets_one_message_at_a_time() {
    let mut bench = Bench::new(1);
    for _ in 0..2 {
        publish(&mut bench, b"x");
        bench.advance(Duration::from_secs(10));
    }
    bench.sent();
    assert_eq!(publish(&mut bench, b"x").len(), 1);
    assert!((0..50).all(|_| publish(&mut bench, b"x").is_empty()));
    assert_eq!(bench.broadcast.sender.len(), 1);
}

#[test]
fn acknowledgement_ends_the_delegation() {
    let mut bench = Bench::new(30);
    for (member, _) in publish(&mut bench, b"four") {
        acknowledge(&mut bench, member, 1);
        acknowledge(&mut bench, member, 1);
        acknowledge(&mut bench, id(31), 1);
    }
    assert_eq!(bench.broadcast.sender.len(), 0);
    assert_eq!(next(&mut bench), []);
    assert_eq!(bench.world.stats.broadcast.handed_over, 0);
}

#[test]
fn silent_member_is_avoided_for_a_while() {
    let mut bench = Bench::new(30);
    let silent = publish(&mut bench, b"x")[0].0;
    let chosen = |bench: &mut Bench| {
        let sent = publish(bench, b"x");
        let sequence = bench.own_last();
        for &(member, _) in sent.iter().filter(|(member, _)| *member != silent) {
            acknowledge(bench, member, sequence);
        }
        sent.iter().any(|(member, _)| *member == silent)
    };
    // The copy above shares the first timeout.
    for _ in 0..2 {
        for _ in 0..4 {
            assert!(chosen(&mut bench), "a lost burst counts as one timeout");
            bench.world.wait(1);
        }
        // The replacement relays acknowledge their copies.
        for _ in 0..50 {
            bench.advance(Duration::from_millis(1));
            for (to, draft) in bench.sent() {
                let BroadcastDraft::Copies { first: sequence, .. } = draft else { continue };
                assert_ne!(to, silent);
                acknowledge(&mut bench, to, sequence);
            }
        }
    }
    assert!(!chosen(&mut bench), "two timeouts");
    bench.advance(Duration::from_secs(3));
    assert!(chosen(&mut bench));
    let sequence = bench.own_last();
    acknowledge(&mut bench, silent, sequence);
    assert!(chosen(&mut bench));
}

#[test]
fn sole_member_of_a_part_gets_six_retransmissions() {
    let mut bench = Bench::new(1);
    assert_eq!(publish(&mut bench, b"x"), [(id(1), Part::Leaf)]);
    for _ in 1..7 {
        assert_eq!(next(&mut bench), [(id(1), Part::Leaf)]);
    }
    assert_eq!(next(&mut bench), []);
    assert_eq!(bench.world.stats.broadcast.abandoned, 1);
    // A dead member gets no retransmissions.
    assert_eq!(publish(&mut bench, b"x"), [(id(1), Part::Leaf)]);
    bench.world.accuse(1, Level::Dead, 9);
    assert_eq!(next(&mut bench), []);
    assert_eq!(bench.broadcast.sender.len(), 0);
}

#[test]
fn publish_is_busy_while_too_much_is_unacknowledged() {
    let mut bench = Bench::new(5);
    let payload = [7; 1_000];
    let publish = |bench: &mut Bench| {
        let published =
            bench.broadcast.publish(&mut bench.world.cx(), TOPIC, &payload, Order::Fifo);
        published.is_ok()
    };
    // Five members share the initial window, and each has a queue. The send buffer takes the rest.
    let count = (0..1_000).take_while(|_| publish(&mut bench)).count();
    assert!((32..=48).contains(&(count - 768)), "{count}");
    let ready = Event::Topic(TopicEvent::Ready);
    let sent = bench.world.reported();
    assert!(!sent.contains(&ready));
    bench.advance(Duration::from_secs(20));
    assert_eq!(
        bench.world.reported()[count - sent.len()..],
        [ready],
        "after the buffered messages"
    );
    assert_eq!(bench.broadcast.sender.len(), 0);
    assert!(publish(&mut bench));
}

#[test]
fn burst_of_queries_is_broadcast_but_does_not_fill_the_send_buffer() {
    let mut bench = Bench::new(5);
    let mut publish =
        || bench.broadcast.publish(&mut bench.world.cx(), Topic::QUERIES, &[7; 150], Order::None);
    let count = (0..1_000).take_while(|_| publish().is_ok()).count();
    assert!((200..300).contains(&count), "{count}");
}

#[test]
fn unacknowledged_copies_are_bounded() {
    const MAX_COPIES: usize = 1 << 15;
    let mut bench = Bench::new(30);
    let all = Part::Span(Span::All(Range { first: ShortId(0), last: ShortId(u32::MAX) }));
    for sequence in 1..=10_000 {
        let copy = MessageCopy { part: all, payload: b"", ..bench.copy(sequence) };
        bench.sent_after(copy);
    }
    assert_eq!(bench.broadcast.sender.len(), MAX_COPIES);
    let not_passed_on = bench.world.stats.broadcast.not_passed_on as usize;
    assert_eq!(MAX_COPIES + not_passed_on, 10_000 * FANOUT);
}

#[test]
fn copies_for_an_unverified_member_that_dies_are_dropped() {
    let mut bench = Bench::new(0);
    let now = bench.world.now;
    bench.world.table.merge(now, id(1), &claim(1, 0), None, Duration::ZERO);
    let sent: usize = (0..100).map(|_| publish(&mut bench, b"x").len()).sum();
    assert_eq!((sent, bench.broadcast.sender.len()), (5, 100));
    bench.world.accuse(1, Level::Dead, 9);
    assert_eq!(next(&mut bench), []);
    assert_eq!(bench.broadcast.sender.len(), 0);
}
