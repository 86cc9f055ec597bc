//! Stability checks, their answers, and exempt members.

use super::*;
use crate::id::ShortId;
use crate::journal::message::{Range, StabilityAnswer, StabilityCheck};
use crate::member::Level;
use crate::wire::Items;

/// Returns the checks that the node sends: the member asked, and its part of the ring.
fn sent_checks(bench: &mut Bench) -> Vec<(NodeId, Range)> {
    let check = |(to, draft)| match draft {
        BroadcastDraft::StabilityCheck { range, .. } => Some((to, range)),
        _ => None,
    };
    bench.sent().into_iter().filter_map(check).collect()
}

/// Returns the members to which the node sends an answer.
fn answered(bench: &mut Bench) -> Vec<NodeId> {
    let answer =
        |(to, draft)| matches!(draft, BroadcastDraft::StabilityAnswer { .. }).then_some(to);
    bench.sent().into_iter().filter_map(answer).collect()
}

/// Lets a member answer the stability check of the node up to a number.
fn answer(bench: &mut Bench, from: NodeId, high: u64, is_waiting: bool) {
    let answer = StabilityAnswer { origin: bench.name(0), high, is_waiting, late: Items(&[]) };
    bench.broadcast.on_stability_answer(&mut bench.world.cx(), from, answer);
}

/// Asks the node whether a part of the ring has the messages of member 1.
fn ask(bench: &mut Bench, high: u64, range: Range) {
    let origin = bench.name(1);
    let check = StabilityCheck { origin, high, range, wait: 5_000, exempt: Items(&[]) };
    bench.broadcast.on_stability_check(&mut bench.world.cx(), id(2), check);
}

fn publish(bench: &mut Bench) {
    bench.broadcast.publish(&mut bench.world.cx(), TOPIC, b"x", Order::Fifo).unwrap();
}

/// Publishes and leaves, so that the node asks whether all have the message.
fn check(bench: &mut Bench) -> Vec<(NodeId, Range)> {
    bench.sent();
    publish(bench);
    bench.broadcast.leave(&mut bench.world.cx());
    sent_checks(bench)
}

/// Returns the part of the ring that is one member.
fn only(bench: &Bench, member: u32) -> Range {
    let short = bench.world.table.short(&id(member));
    Range { first: short, last: short }
}

#[test]
fn origin_keeps_messages_until_all_parts_have_answered() {
    let mut bench = Bench::new(30);
    let asked = check(&mut bench);
    assert_eq!(asked.len(), 5);
    for (member, _) in asked {
        assert!(!bench.broadcast.is_all_confirmed());
        answer(&mut bench, member, 1, false);
    }
    assert!(bench.broadcast.is_all_confirmed());
}

#[test]
fn age_alone_starts_no_check() {
    let mut bench = Bench::new(30);
    publish(&mut bench);
    bench.advance(bench.world.config.broadcast.window / 2);
    assert_eq!(sent_checks(&mut bench).len(), 0);
}

#[test]
fn silent_member_is_replaced_and_a_waiting_one_is_not() {
    let mut bench = Bench::new(30);
    let asked = check(&mut bench);
    let (silent, part) = asked[2];
    let (waiting, _) = asked[3];
    let again: Vec<_> = (0..60)
        .flat_map(|_| {
            answer(&mut bench, waiting, 1, true);
            bench.advance(Duration::from_millis(20));
            sent_checks(&mut bench)
        })
        .collect();
    assert!(again.iter().any(|(to, range)| *range == part && *to != silent));
    assert!(again.iter().all(|(to, range)| *range != asked[3].1 || *to == waiting));
}

#[test]
fn dead_member_is_not_waited_for() {
    let mut bench = Bench::new(2);
    for (member, _) in check(&mut bench) {
        if member == id(1) {
            answer(&mut bench, member, 1, false);
        }
    }
    assert!(!bench.broadcast.is_all_confirmed());
    bench.world.accuse(2, Level::Dead, 9);
    bench.advance(Duration::from_millis(500));
    assert!(bench.broadcast.is_all_confirmed());
}

#[test]
fn late_member_is_waited_for_once() {
    let mut bench = Bench::new(2);
    let wait = |bench: &mut Bench| {
        for (member, _) in check(bench) {
            if member == id(1) {
                answer(bench, member, bench.own_last(), false);
            }
        }
        let begin = bench.world.now;
        while !bench.broadcast.is_all_confirmed() {
            bench.advance(Duration::from_millis(10));
            answer(bench, id(2), bench.own_last(), true);
        }
        bench.world.now.saturating_duration_since(begin)
    };
    assert!(wait(&mut bench) >= Duration::from_secs(4));
    assert!(wait(&mut bench) <= Duration::from_secs(2), "the late member is exempt");
    bench.advance(bench.world.config.broadcast.window);
    assert!(wait(&mut bench) >= Duration::from_secs(4), "the exemption ends with the window");
}

/// Returns how long a check takes that only the members from 1 to `answering` answer.
fn check_duration(bench: &mut Bench, answering: u32) -> Duration {
    check(bench);
    for member in 1..=answering {
        answer(bench, id(member), bench.own_last(), false);
    }
    let begin = bench.world.now;
    while !bench.broadcast.is_all_confirmed() {
        bench.advance(Duration::from_millis(10));
    }
    bench.world.now.saturating_duration_since(begin)
}

#[test]
fn silent_member_is_waited_for_again_once_it_responds() {
    let mut bench = Bench::new(2);
    assert!(check_duration(&mut bench, 1) >= Duration::from_secs(4));
    for _ in 0..2 {
        assert!(check_duration(&mut bench, 1) <= Duration::from_secs(2), "it is still silent");
    }
    bench.broadcast.on_copy_acks(&mut bench.world.cx(), id(2), Load::NONE, core::iter::empty());
    assert!(check_duration(&mut bench, 1) >= Duration::from_secs(4));
}

#[test]
fn silent_member_is_waited_for_again_once_another_one_responds() {
    let mut bench = Bench::new(3);
    assert!(check_duration(&mut bench, 1) >= Duration::from_secs(4));
    assert!(check_duration(&mut bench, 1) <= Duration::from_secs(2), "both are still silent");
    bench.broadcast.on_copy_acks(&mut bench.world.cx(), id(2), Load::NONE, core::iter::empty());
    assert!(check_duration(&mut bench, 2) >= Duration::from_secs(4));
}

/// Stops a node whose checks have ended, and returns how many messages it reports as unsent.
fn unsent_at_stop(bench: &mut Bench) -> u64 {
    assert!(bench.broadcast.is_all_confirmed());
    bench.broadcast.stop(&mut bench.world.cx());
    bench.world.stats.broadcast.unsent
}

#[test]
fn check_that_skipped_a_silent_member_proves_no_delivery() {
    let mut bench = Bench::new(3);
    check_duration(&mut bench, 1);
    check(&mut bench);
    // Member 1 keeps the check open until both silent members have been skipped.
    for _ in 0..200 {
        answer(&mut bench, id(1), 2, true);
        bench.advance(Duration::from_millis(10));
    }
    bench.broadcast.on_copy_acks(&mut bench.world.cx(), id(2), Load::NONE, core::iter::empty());
    answer(&mut bench, id(1), 2, false);
    assert_eq!(unsent_at_stop(&mut bench), 2);
}

#[test]
fn check_whose_only_member_dies_proves_no_delivery() {
    let mut bench = Bench::new(1);
    check(&mut bench);
    bench.world.accuse(1, Level::Dead, 9);
    bench.advance(Duration::from_secs(2));
    assert_eq!(unsent_at_stop(&mut bench), 1);
}

#[test]
fn member_answers_once_it_has_everything() {
    let mut bench = Bench::new(3);
    let alone = only(&bench, 0);
    let [one, two] = [1, 2].map(|number| bench.copy(number));
    bench.receive(one);
    ask(&mut bench, 2, alone);
    assert_eq!(answered(&mut bench), []);
    bench.receive(two);
    assert_eq!(answered(&mut bench), [id(2)]);
    ask(&mut bench, 2, alone);
    assert_eq!(answered(&mut bench), [id(2)], "a retransmitted check is answered again");
}

#[test]
fn cached_answer_is_not_reused_for_another_range() {
    let mut bench = Bench::new(3);
    let one = bench.copy(1);
    let alone = only(&bench, 0);
    bench.receive(one);
    ask(&mut bench, 1, alone);
    assert_eq!(answered(&mut bench), [id(2)]);
    let all = Range { first: ShortId(0), last: ShortId(u32::MAX) };
    ask(&mut bench, 1, all);
    assert_eq!(sent_checks(&mut bench).len(), 3);
}

#[test]
fn cached_answer_is_not_reused_for_another_generation() {
    let mut bench = Bench::new(3);
    let alone = only(&bench, 0);
    let one = bench.copy(1);
    bench.receive(one);
    ask(&mut bench, 1, alone);
    assert_eq!(answered(&mut bench), [id(2)]);
    bench.restart_member(1, 1);
    let have = Have { origin: bench.name(1), high: 1, count: 1, age: 0 };
    bench.receive_have(2, have);
    ask(&mut bench, 1, alone);
    assert_eq!(answered(&mut bench), []);
}

#[test]
fn forged_have_of_own_messages_does_not_block_confirmation() {
    let mut bench = Bench::new(3);
    let have = Have { origin: bench.name(0), high: 60_000, count: 0, age: 0 };
    bench.receive_have(2, have);
    assert!(bench.broadcast.is_all_confirmed());
    publish(&mut bench);
    for (member, _) in check(&mut bench) {
        answer(&mut bench, member, 60_002, false);
    }
    assert!(bench.broadcast.is_all_confirmed());
}
