//! Delivery order, reassembly and gaps.

use alloc::vec;

use super::*;
use crate::journal::message::MAX_SEQUENCE;

/// Returns a fragment of a payload that began `distance` messages before.
fn fragment<'a>(copy: MessageCopy<'a>, distance: u64, index: u32, count: u32) -> MessageCopy<'a> {
    let fragment = Some(Fragment::new(distance, index, count));
    // All fragments name the message before the payload.
    MessageCopy { fragment, predecessor: 0, ..copy }
}

/// Sets the continuation count of a copy.
pub(super) fn with_continuations(
    copy: MessageCopy<'_>,
    continuation_count: u64,
) -> MessageCopy<'_> {
    let recent = continuation_count;
    MessageCopy {
        continuation_count: ContinuationCount { total: continuation_count, recent },
        ..copy
    }
}

#[test]
fn ordered_message_waits_for_its_predecessors() {
    let mut bench = Bench::new(3);
    let [one, two, three, four] = [1, 2, 3, 4].map(|number| bench.copy(number));
    assert_eq!(bench.reports([two, four]), []);
    assert_eq!(bench.reports([one]), [delivered(1), delivered(2)]);
    assert_eq!(bench.reports([three, three, one]), [delivered(3), delivered(4)]);
}

#[test]
fn unordered_message_is_delivered_immediately() {
    let mut bench = Bench::new(3);
    let [one, two, three] =
        [1, 2, 3].map(|number| MessageCopy { order: Order::None, ..bench.copy(number) });
    assert_eq!(bench.reports([three, one, two]), [delivered(3), delivered(1), delivered(2)]);
}

#[test]
fn blocked_message_is_released_despite_later_messages_on_other_topics() {
    let mut bench = Bench::new(3);
    let elsewhere = [3, 4, 5, 6, 7].map(|number| MessageCopy {
        topic: OTHER,
        predecessor: 0,
        ..bench.copy(number)
    });
    let [one, two] = [1, 2].map(|number| bench.copy(number));
    assert_eq!(bench.reports([two]), []);
    assert_eq!(bench.reports(elsewhere), []);
    assert_eq!(bench.reports([one]), [delivered(1), delivered(2)]);
}

#[test]
fn mixed_orders_keep_the_order_of_ordered_messages() {
    let mut bench = Bench::new(3);
    let unordered = [2, 3].map(|number| MessageCopy { order: Order::None, ..bench.copy(number) });
    let [one, four] = [1, 4].map(|number| bench.copy(number));
    assert_eq!(bench.reports(unordered), [delivered(2), delivered(3)]);
    assert_eq!(bench.reports([four]), []);
    assert_eq!(bench.reports([one]), [delivered(1), delivered(4)]);
}

#[test]
fn hole_is_reported_once_after_its_hold() {
    let mut bench = Bench::new(3);
    let [one, four] = [1, 4].map(|number| bench.copy(number));
    assert_eq!(bench.reports([one, four]), [delivered(1)]);
    bench.advance(HOLD);
    bench.advance(Duration::from_secs(1));
    assert_eq!(bench.take_reports(), [Gap(2, 3), delivered(4)]);
    let [two, three] = [2, 3].map(|number| bench.copy(number));
    assert_eq!(bench.reports([three, two]), [], "too late");
    assert_eq!(bench.world.stats.broadcast.lost, 2);
}

#[test]
fn hole_on_another_topic_is_not_reported() {
    let mut bench = Bench::new(3);
    let one = bench.copy(1);
    let three = MessageCopy { predecessor: 2, ..bench.copy(3) };
    assert_eq!(bench.reports([one, three]), [delivered(1), delivered(3)]);
    bench.advance(Duration::from_secs(3));
    assert_eq!(bench.take_reports(), []);
    assert_eq!(bench.world.stats.broadcast.lost, 1);
}

#[test]
fn fragments_are_reassembled_in_any_order() {
    let mut bench = Bench::new(3);
    let fragments = [0, 1, 2].map(|index| fragment(bench.copy(1 + index), index, index as u32, 3));
    let [one, two, three] = fragments;
    let four = MessageCopy { predecessor: 1, ..bench.copy(4) };
    assert_eq!(bench.reports([four, three, one]), []);
    assert_eq!(bench.reports([two]), [Delivered(1, b"123".to_vec()), delivered(4)]);
}

#[test]
fn forged_fragment_does_not_extend_a_complete_message() {
    let mut bench = Bench::new(3);
    let [one, three] = [1, 3].map(|number| bench.copy(number));
    let two = fragment(bench.copy(2), 1, 0, 1);
    assert_eq!(bench.reports([one, two]), [delivered(1)]);
    let four = fragment(bench.copy(4), 1, 0, 1);
    assert_eq!(bench.reports([four, three]), [delivered(3)]);
    assert_eq!(bench.broadcast.journal.window.get(&bench.name(1)).unwrap().waiting_bytes, 0);
}

#[test]
fn payload_that_left_the_window_is_one_gap() {
    let mut bench = Bench::new(3);
    let window = bench.world.config.broadcast.window;
    let continuation_count = |total| ContinuationCount { total, recent: 0 };
    assert_eq!(bench.reports([fragment(bench.copy(1), 0, 0, 3)]), []);
    bench.advance(window);
    let late = MessageCopy {
        continuation_count: continuation_count(1),
        ..fragment(bench.copy(2), 1, 1, 3)
    };
    assert_eq!(bench.reports([late]), [Gap(1, 1)]);
    bench.advance(window);
    let next =
        MessageCopy { recent: 0, continuation_count: continuation_count(2), ..bench.copy(4) };
    assert_eq!(bench.reports([next]), [Delivered(2, b"4".to_vec())]);
}

#[test]
fn hole_in_an_evicted_payload_is_not_attributed_to_the_preceding_message() {
    let mut bench = Bench::new(3);
    let first = fragment(bench.copy(1), 0, 0, 3);
    let between = MessageCopy { topic: OTHER, predecessor: 0, ..bench.copy(2) };
    let last = with_continuations(fragment(bench.copy(4), 3, 2, 3), 2);
    assert_eq!(bench.reports([first, between, last]), []);
    for sequence in [1, 2, 4] {
        bench.broadcast.journal.drop(&mut bench.world.cx(), first.origin, sequence);
    }
    assert_eq!(bench.take_reports(), [Gap(1, 1)]);
    bench.advance(Duration::from_secs(3));
    assert_eq!(bench.world.stats.broadcast.lost, 1);
    assert_eq!(bench.take_reports(), []);
}

#[test]
fn other_messages_may_interleave_with_fragments() {
    let mut bench = Bench::new(3);
    let first = fragment(bench.copy(1), 0, 0, 2);
    let between = MessageCopy { topic: OTHER, predecessor: 0, ..bench.copy(2) };
    let last = fragment(bench.copy(3), 2, 1, 2);
    assert_eq!(bench.reports([last, between, first]), [Delivered(1, b"13".to_vec())]);
}

#[test]
fn payload_survives_the_loss_of_an_interleaved_message() {
    let mut bench = Bench::new(3);
    let first = fragment(bench.copy(1), 0, 0, 3);
    let second = fragment(bench.copy(3), 2, 1, 3);
    let last = fragment(bench.copy(4), 3, 2, 3);
    assert_eq!(bench.reports([first, second]), []);
    bench.advance(Duration::from_secs(3));
    assert_eq!(bench.take_reports(), [], "number 2 was on another topic");
    assert_eq!(bench.world.stats.broadcast.lost, 1);
    assert_eq!(bench.reports([last]), [Delivered(1, b"134".to_vec())]);
}

#[test]
fn payload_without_a_fragment_is_a_gap_of_one_message() {
    for lost in 1..=3 {
        let mut bench = Bench::new(3);
        let fragments = [0, 1, 2].map(|index| {
            with_continuations(fragment(bench.copy(1 + index), index, index as u32, 3), index)
        });
        let five = with_continuations(MessageCopy { predecessor: 2, ..bench.copy(5) }, 2);
        let four =
            with_continuations(MessageCopy { topic: OTHER, predecessor: 0, ..bench.copy(4) }, 2);
        let rest = fragments.into_iter().filter(|copy| copy.sequence != lost);
        assert_eq!(bench.reports(rest.chain([four, five])), []);
        bench.advance(Duration::from_secs(3));
        assert_eq!(
            bench.take_reports(),
            [Gap(1, 1), Delivered(3, b"5".to_vec())],
            "without {lost}"
        );
        assert_eq!(bench.reports([fragments[lost as usize - 1]]), []);
    }
}

#[test]
fn gap_counts_messages() {
    let mut bench = Bench::new(3);
    // The numbers 2 to 5 were a payload, and number 6 a message.
    let [one, seven] = [bench.copy(1), with_continuations(bench.copy(7), 3)];
    assert_eq!(bench.reports([one, seven]), [delivered(1)]);
    bench.advance(Duration::from_secs(3));
    assert_eq!(bench.take_reports(), [Gap(2, 3), Delivered(4, b"7".to_vec())]);
    assert_eq!(bench.world.stats.broadcast.lost, 5);
}

#[test]
fn false_continuation_count_is_taken_from_the_preceding_message() {
    let mut bench = Bench::new(3);
    // A payload took the numbers 1 to 3. A relay has stripped the count from number 5.
    let payload = [0, 1, 2].map(|index| {
        with_continuations(fragment(bench.copy(1 + index), index, index as u32, 3), index)
    });
    let [four, six] = [4, 6].map(|number| with_continuations(bench.copy(number), 2));
    let four = MessageCopy { predecessor: 1, ..four };
    let five = bench.copy(5);
    let reports = bench.reports(payload.into_iter().chain([four, five, six]));
    let numbers = reports.into_iter().map(|report| match report {
        Delivered(number, _) => number,
        Gap(..) => 0,
    });
    assert_eq!(numbers.collect::<Vec<_>>(), [1, 2, 3, 4]);
}

#[test]
fn message_that_ends_a_hole_is_accepted_at_the_hole_limit() {
    let mut bench = Bench::new(3);
    let unordered =
        |bench: &Bench, number| MessageCopy { order: Order::None, recent: 0, ..bench.copy(number) };
    let one = unordered(&bench, 1);
    assert_eq!(bench.reports([one]).len(), 1);
    for number in 0..1_024 {
        let copy = MessageCopy { recent: 98 + 2 * number, ..unordered(&bench, 100 + 2 * number) };
        assert_eq!(bench.receive(copy), Outcome::Accepted);
    }
    let [refused, last] = [40, 50].map(|number| unordered(&bench, number));
    assert_eq!(bench.receive(MessageCopy { recent: 38, ..refused }), Outcome::Refused);
    // The origin still has number 50, and nothing before it.
    let latest = MessageCopy { recent: 2_097, ..unordered(&bench, 2_147) };
    assert_eq!(bench.receive(latest), Outcome::Accepted);
    assert_eq!(bench.receive(last), Outcome::Accepted);
}

#[test]
fn false_continuation_count_does_not_hide_a_gap() {
    let mut bench = Bench::new(3);
    let [one, four] = [bench.copy(1), with_continuations(bench.copy(4), 2)];
    assert_eq!(bench.reports([one, four]), [delivered(1)]);
    bench.advance(Duration::from_secs(3));
    assert_eq!(bench.take_reports(), [Gap(1, 1), Delivered(2, b"4".to_vec())]);
}

#[test]
fn complete_payload_between_two_holes_is_reported() {
    let mut bench = Bench::new(3);
    let first = MessageCopy { predecessor: 1, ..fragment(bench.copy(2), 0, 0, 2) };
    let [three, five] = [3, 5].map(|number| with_continuations(bench.copy(number), 1));
    let last = MessageCopy { predecessor: 2, ..fragment(three, 1, 1, 2) };
    // The origin has dropped everything up to number 4.
    let five = MessageCopy { recent: 0, predecessor: 1, ..five };
    assert_eq!(bench.reports([first, last]), []);
    assert_eq!(bench.reports([five]), [], "the first hole may be older than this node");
    bench.receive_head(2, (5, 0), (4, 0));
    assert_eq!(
        bench.take_reports(),
        [Gap(1, 1), Delivered(2, b"23".to_vec()), Gap(3, 3), Delivered(4, b"5".to_vec())]
    );
}

#[test]
fn payload_that_began_before_subscription_is_not_reported() {
    let mut bench = Bench::new(3);
    let [first, last] = [0, 1].map(|index| fragment(bench.copy(1 + index), index, index as u32, 2));
    let three = MessageCopy { predecessor: 1, ..with_continuations(bench.copy(3), 1) };
    bench.broadcast.journal.unsubscribe(TOPIC);
    assert_eq!(bench.reports([first]), []);
    bench.broadcast.journal.subscribe(TOPIC);
    assert_eq!(bench.reports([last, three]), [Delivered(2, b"3".to_vec())]);
}

#[test]
fn payload_that_began_before_the_start_does_not_block_delivery() {
    let mut bench = Bench::new(3);
    // The first fragment is older than this node.
    let last = MessageCopy { recent: 0, ..fragment(bench.copy(2), 1, 1, 2) };
    let three = MessageCopy { recent: 0, predecessor: 1, ..with_continuations(bench.copy(3), 1) };
    assert_eq!(bench.reports([last, three]), []);
    bench.receive_head(2, (3, 0), (1, 5_000));
    assert_eq!(bench.take_reports(), [Delivered(2, b"3".to_vec())]);
}

#[test]
fn former_generation_stays_repairable_until_a_later_one_is_reported() {
    let mut bench = Bench::new(3);
    let [one, two, three, four] = [1, 2, 3, 4].map(|number| bench.copy(number));
    assert_eq!(bench.reports([two, four]), []);
    bench.restart_member(1, 1);
    assert_eq!(bench.reports([one]), [delivered(1), delivered(2)]);
    assert_eq!(bench.reports([bench.copy(1)]), [delivered(1)]);
    assert_eq!(bench.reports([three]), [Gap(3, 3), Gap(4, 4)]);
}

#[test]
fn lost_numbers_are_counted_without_overflow() {
    let mut bench = Bench::new(6);
    for origin in 1..=6 {
        let origin = bench.name(origin);
        let one = MessageCopy { origin, ..bench.copy(1) };
        let last = MessageCopy { origin, recent: 0, ..bench.copy(MAX_SEQUENCE) };
        let missing = Gap(2, MAX_SEQUENCE - 1);
        assert_eq!(bench.reports([one, last]), [delivered(1), missing, Delivered(1 << 62, vec![])]);
    }
    assert_eq!(bench.world.stats.broadcast.lost, u64::MAX);
}

#[test]
fn forged_have_does_not_suppress_real_messages() {
    let mut bench = Bench::new(3);
    let forged = Have { origin: bench.name(1), high: 1 << 61, count: 0, age: 0 };
    let receive_have = |bench: &mut Bench| bench.receive_have(1, forged);
    // Before the first message, and after it.
    assert_eq!(receive_have(&mut bench), Outcome::Accepted);
    let [one, two] = [1, 2].map(|number| bench.copy(number));
    assert_eq!(bench.reports([one]), [delivered(1)]);
    assert_eq!(receive_have(&mut bench), Outcome::Accepted);
    assert_eq!(bench.reports([two]), [delivered(2)]);
    bench.advance(Duration::from_secs(5));
    assert_eq!(bench.take_reports(), []);
    let three = bench.copy(3);
    assert_eq!(bench.reports([three]), [delivered(3)]);
}

#[test]
fn message_of_a_forgotten_topic_names_a_predecessor() {
    let mut bench = Bench::new(3);
    let mut publish = |number: u32| {
        let cx = &mut bench.world.cx();
        let sequence =
            bench.broadcast.publish(cx, Topic::from_short(100 + number), b"", Order::Fifo).unwrap();
        for member in 1..=3 {
            let copy_ack = CopyAck { origin: cx.table.local().short, sequence: sequence as u32 };
            bench.broadcast.on_copy_acks(cx, id(member), Load::NONE, [copy_ack].into_iter());
        }
        let kept = bench.broadcast.journal.window.own().and_then(|origin| origin.get(sequence));
        (sequence, kept.unwrap().predecessor)
    };
    for number in 0..1_030 {
        let expected = if number < 1_025 { 0 } else { u64::from(number) - 1_024 };
        assert_eq!(publish(number), (u64::from(number) + 1, expected));
    }
    assert_eq!(publish(0), (1_031, 6), "six topics are forgotten, this one first");
}

#[test]
fn local_pause_does_not_turn_holes_into_gaps() {
    let mut bench = Bench::new(3);
    let [one, three] = [1, 3].map(|number| bench.copy(number));
    assert_eq!(bench.reports([one, three]), [delivered(1)]);
    let pause = Duration::from_secs(10);
    bench.world.now = bench.world.now + pause;
    bench.broadcast.postpone(pause);
    bench.advance(Duration::from_secs(1));
    assert_eq!(bench.take_reports(), []);
    let two = bench.copy(2);
    assert_eq!(bench.reports([two]), [delivered(2), delivered(3)]);
}

#[test]
fn message_numbers_increase_while_payloads_are_buffered() {
    let mut bench = Bench::new(30);
    // As many fragments as may be in flight, which nobody acknowledges.
    let mut publish = |topic, len| {
        let cx = &mut bench.world.cx();
        bench.broadcast.publish(cx, topic, &vec![7; len], Order::Fifo)
    };
    let numbers: Vec<u64> = (0..200)
        .filter_map(|_| publish(TOPIC, 4_000).ok().or_else(|| publish(OTHER, 1).ok()))
        .collect();
    assert!(numbers.is_sorted_by(|one, next| one < next), "{numbers:?}");
    assert!(numbers.len() > 150, "{} messages", numbers.len());
}

#[test]
fn duplicate_answer_delays_requests_only_while_repair_is_behind() {
    let is_delayed = |highest: u64, second_responder| {
        let mut bench = Bench::new(3);
        let answer = MessageCopy { part: Part::Answer, ..bench.copy(2) };
        bench.reports([bench.copy(1), bench.copy(highest), answer]);
        bench.advance(Duration::from_millis(50));
        bench.receive_from(second_responder, answer);
        let rest = [3, 4].map(|number| MessageCopy { age: 50, ..bench.copy(number) });
        bench.reports(rest);
        bench.requests();
        bench.receive(bench.copy(6));
        bench.advance(Duration::from_millis(99));
        bench.requests().is_empty()
    };
    assert!(is_delayed(4, 2));
    assert!(!is_delayed(3, 2), "no hole was left");
    assert!(!is_delayed(4, 1), "only the ack was lost");
}
