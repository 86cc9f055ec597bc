//! Retries of reliable sends, their deduplication, and when they end.

use super::*;
use crate::ConnectionOutcome::Refused;
use crate::member::{Claim, Meta};
use crate::wire::{CHECKSUM, SEAL};
use crate::{Request, SendId};

/// Returns a sender and a receiver that know each other, and have no requests or events.
fn pair() -> [Node<u32>; 2] {
    introduce([0, 1].map(|index| node(index, Config::lan())))
}

fn introduce(mut nodes: [Node<u32>; 2]) -> [Node<u32>; 2] {
    let addresses = nodes.each_ref().map(|node| *node.local().address());
    nodes[0].join(at(0), [addresses[1]]);
    for from in [0, 1].into_iter().cycle().take(8) {
        let mut buf = [0; BUDGET];
        while let Some(transmit) = nodes[from].poll_transmit(at(0), &mut buf) {
            if transmit.to == addresses[1 - from] {
                let mut datagram = transmit.bytes.to_vec();
                nodes[1 - from].handle_datagram(at(0), &addresses[from], &mut datagram).unwrap();
            }
        }
    }
    for node in &mut nodes {
        while let Some(request) = node.poll_request(at(0), &mut Vec::new()) {
            node.handle_request_failed(at(0), request.id);
        }
        events(node);
    }
    nodes
}

fn send(node: &mut Node<u32>, millis: u64, to: u32) -> SendId {
    node.send_reliable(at(millis), id(to), b"job", Duration::from_secs(30)).unwrap()
}

/// Returns the attempt that is due, with its frame.
fn attempt(node: &mut Node<u32>, millis: u64) -> Option<(Request<u32>, Vec<u8>)> {
    node.handle_timeout(at(millis));
    let mut frame = Vec::new();
    loop {
        let request = node.poll_request(at(millis), &mut frame)?;
        if !node.request_info(request.id)?.is_probe {
            return Some((request, frame));
        }
    }
}

fn serve(node: &mut Node<u32>, frame: &[u8]) -> Vec<u8> {
    let mut reply = Vec::new();
    node.handle_request(at(1), &0, &mut frame.to_vec(), &mut reply).unwrap();
    reply
}

fn messages(node: &mut Node<u32>) -> Vec<MessageEvent> {
    let message = |event| if let Event::Message(message) = event { Some(message) } else { None };
    events(node).into_iter().filter_map(message).collect()
}

fn job() -> MessageEvent {
    MessageEvent::Received { from: id(0), payload: b"job".to_vec() }
}

/// Gives a node that was [`taught`] three members a new claim of member 2, or a report of its death.
fn tell(node: &mut Node<u32>, claim: &Claim<u32, Meta>, is_dead: bool) {
    let accusation = is_dead.then(|| accused_by(claim.incarnation, Level::Dead, [1, 3]));
    let record = (255_u8, 0_u32, id(2), claim, accusation);
    let mut datagram = forge(node, 3, |writer| assert!(writer.put(RECORD, &record)));
    node.handle_datagram(node.membership.state.now, &3, &mut datagram).unwrap();
    verify_verdicts(node);
}

fn refuse(node: &mut Node<u32>, millis: u64, request: &Request<u32>) {
    node.handle_connection(at(millis), request.id, Refused);
    node.handle_request_failed(at(millis), request.id);
}

fn now_in_millis(node: &Node<u32>) -> u64 {
    node.membership.state.now.as_micros() / 1_000 + 1
}

#[test]
fn retry_after_a_lost_ack_is_acked_but_not_delivered() {
    let [mut sender, mut receiver] = pair();
    let id = send(&mut sender, 1, 1);
    let (first, frame) = attempt(&mut sender, 1).unwrap();
    serve(&mut receiver, &frame);
    sender.handle_request_failed(at(1), first.id);
    assert_eq!(attempt(&mut sender, 5), None, "it backs off");
    let (second, frame) = attempt(&mut sender, 26).unwrap();
    receiver.refuse_payloads(true);
    sender.handle_reply(at(26), second.id, &mut serve(&mut receiver, &frame)).unwrap();
    assert_eq!(messages(&mut sender), [MessageEvent::Delivered { id }]);
    assert_eq!(messages(&mut receiver), [job()]);
    assert_eq!(receiver.stats().direct.payloads_repeated, 1);
}

#[test]
fn delayed_attempt_is_dropped_after_later_sends() {
    let [mut sender, mut receiver] = pair();
    let mut frames = Vec::new();
    for _ in 0..3 {
        send(&mut sender, 1, 1);
        let (request, frame) = attempt(&mut sender, 1).unwrap();
        sender.handle_reply(at(1), request.id, &mut serve(&mut receiver, &frame)).unwrap();
        frames.push(frame);
    }
    frames.iter().for_each(|frame| drop(serve(&mut receiver, frame)));
    assert_eq!(messages(&mut receiver), [job(), job(), job()]);
}

#[test]
fn concurrent_sends_arrive_once_in_any_order() {
    let [mut sender, mut receiver] = pair();
    let send_one = |_| {
        send(&mut sender, 1, 1);
        attempt(&mut sender, 1).unwrap().1
    };
    let frames = Vec::from_iter((0..16).map(send_one));
    frames.iter().rev().chain(&frames).for_each(|frame| drop(serve(&mut receiver, frame)));
    assert_eq!(messages(&mut receiver).len(), 16);
}

#[test]
fn senders_with_equal_entropy_use_different_slots() {
    let mut receiver = node(1, Config::lan());
    for index in [0, 2] {
        let local = Local::new(id(index), Epoch::new(1).unwrap(), index).cluster("test");
        let mut sender = Node::new(at(0), local, Config::lan(), [7; 32]).unwrap();
        [sender, receiver] = introduce([sender, receiver]);
        send(&mut sender, 1, 1);
        serve(&mut receiver, &attempt(&mut sender, 1).unwrap().1);
        assert_eq!(messages(&mut receiver).len(), 1);
    }
}

#[test]
fn refusal_of_a_retry_does_not_allow_a_new_send() {
    let [mut sender, mut receiver] = pair();
    let id = send(&mut sender, 1, 1);
    let (first, delayed) = attempt(&mut sender, 1).unwrap();
    sender.handle_request_failed(at(1), first.id);
    let (second, frame) = attempt(&mut sender, 26).unwrap();
    receiver.refuse_payloads(true);
    sender.handle_reply(at(26), second.id, &mut serve(&mut receiver, &frame)).unwrap();
    assert_eq!(messages(&mut sender), []);

    receiver.refuse_payloads(false);
    serve(&mut receiver, &delayed);
    let (third, frame) = attempt(&mut sender, 76).unwrap();
    sender.handle_reply(at(76), third.id, &mut serve(&mut receiver, &frame)).unwrap();
    assert_eq!(messages(&mut sender), [MessageEvent::Delivered { id }]);
    assert_eq!(messages(&mut receiver), [job()]);
}

#[test]
fn restored_sender_gets_no_ack_for_an_undelivered_payload() {
    let [mut sender, mut receiver] = pair();
    let mut restored = sender.clone();
    send(&mut sender, 99, 1);
    serve(&mut receiver, &attempt(&mut sender, 99).unwrap().1);
    let id = send(&mut restored, 2, 1);
    let mut is_delivered = |restored: &mut Node<u32>, millis| {
        let (request, frame) = attempt(restored, millis).unwrap();
        restored.handle_reply(at(millis), request.id, &mut serve(&mut receiver, &frame)).unwrap();
        messages(restored) == [MessageEvent::Delivered { id }]
    };
    assert!(!is_delivered(&mut restored, 2));
    // A refutation does the same.
    restored.set_meta(at(2), b"next incarnation").unwrap();
    assert!(is_delivered(&mut restored, 12));
    assert_eq!(messages(&mut receiver), [job(), job()]);
}

#[test]
fn send_ends_at_once_if_its_member_is_gone_for_good() {
    let mut restarted = claim(2, 0);
    restarted.incarnation.epoch = Epoch::new(99).unwrap();
    let left = Claim { phase: Phase::Left, ..claim(2, 1) };
    for (claim, is_dead) in [(restarted, false), (left, false), (claim(2, 0), true)] {
        let mut node = taught(3, Config::lan());
        let id = send(&mut node, 1, 2);
        let (request, _) = attempt(&mut node, 1).unwrap();
        node.handle_request_failed(at(1), request.id);
        tell(&mut node, &claim, is_dead);
        let now = now_in_millis(&node);
        if let Some((request, _)) = attempt(&mut node, now) {
            refuse(&mut node, now, &request);
        }
        assert_eq!(messages(&mut node), [MessageEvent::Failed { id }], "{claim:?}");
    }
}

#[test]
fn send_outlasts_a_death_by_the_request_timeout_unless_it_is_refuted() {
    for (is_refuted, end) in [(false, 12_000), (true, 30_001)] {
        let mut node = taught(3, Config::lan());
        let id = send(&mut node, 1, 2);
        tell(&mut node, &claim(2, 0), true);
        assert_eq!(node.member(&super::id(2)).unwrap().status(), Status::Dead);
        if is_refuted {
            tell(&mut node, &claim(2, 1), false);
        }
        node.handle_timeout(at(end - 2_000));
        assert_eq!(messages(&mut node), []);
        node.handle_timeout(at(end));
        assert_eq!(messages(&mut node), [MessageEvent::Failed { id }]);
    }
}

#[test]
fn sends_to_a_dead_member_leave_the_slots_to_others() {
    let mut node = taught(3, Config::lan().with(|config| config.requests.max_in_flight = 8));
    (0..8).for_each(|_| _ = send(&mut node, 1, 2));
    (0..2).for_each(|_| _ = send(&mut node, 1, 1));
    let started = |node: &mut Node<u32>| {
        let now = now_in_millis(node);
        let attempts = core::iter::from_fn(|| attempt(node, now));
        attempts.filter(|(request, _)| request.to == 1).count()
    };
    assert_eq!(started(&mut node), 1);
    tell(&mut node, &claim(2, 0), true);
    assert_eq!((started(&mut node), messages(&mut node)), (1, vec![]));
}

#[test]
fn largest_payload_fits_with_its_sequence() {
    let [mut sender, mut receiver] = pair();
    let payload = vec![7; 1_048_494];
    sender.send(at(1), id(1), &payload, Delivery::Request).unwrap();
    let (_, frame) = attempt(&mut sender, 1).unwrap();
    // A driver may read no more than that.
    assert!(frame.len() - CHECKSUM + SEAL <= sender.config().requests.max_frame);
    serve(&mut receiver, &frame);
    assert_eq!(messages(&mut receiver), [MessageEvent::Received { from: id(0), payload }]);
}

#[test]
fn earlier_refusal_does_not_end_a_send_whose_attempt_is_in_flight() {
    let mut node = taught(3, Config::lan());
    send(&mut node, 1, 2);
    let (request, _) = attempt(&mut node, 1).unwrap();
    refuse(&mut node, 1, &request);
    assert!(attempt(&mut node, 26).is_some());
    tell(&mut node, &claim(2, 0), true);
    node.handle_timeout(at(now_in_millis(&node)));
    assert_eq!(node.member(&id(2)).unwrap().status(), Status::Dead);
    assert_eq!(messages(&mut node), []);
    let now = now_in_millis(&node) + 20;
    assert!(attempt(&mut node, now).is_some(), "the death starts a new attempt");
}

#[test]
fn sends_that_fail_together_are_retried_one_at_a_time_until_one_succeeds() {
    let [mut sender, mut receiver] = pair();
    (0..16).for_each(|_| _ = send(&mut sender, 1, 1));
    let mut times = Vec::new();
    for millis in 1..1_000 {
        while let Some((request, _)) = attempt(&mut sender, millis) {
            refuse(&mut sender, millis, &request);
            times.extend((millis > 1).then_some(millis));
        }
    }
    let gaps = Vec::from_iter(times.array_windows().map(|[earlier, later]| later - earlier));
    assert!((10..=21).contains(&gaps[0]) && gaps[4..].iter().all(|gap| *gap >= 160), "{gaps:?}");
    assert_ne!(gaps[4], gaps[5], "members that fail together must not retry together");

    let (request, frame) = attempt(&mut sender, 1_320).unwrap();
    sender.handle_reply(at(1_320), request.id, &mut serve(&mut receiver, &frame)).unwrap();
    assert_eq!(core::iter::from_fn(|| attempt(&mut sender, 1_320)).count(), 15);
}

#[test]
fn refused_send_is_retried_only_while_a_caller_waits() {
    let [mut sender, mut receiver] = pair();
    receiver.refuse_payloads(true);
    let plain = sender.send(at(1), id(1), b"job", Delivery::Request).unwrap();
    let [withdrawn, awaited] = [(); 2].map(|()| send(&mut sender, 1, 1));
    sender.withdraw_send(at(1), withdrawn);
    while let Some((request, frame)) = attempt(&mut sender, 1) {
        sender.handle_reply(at(1), request.id, &mut serve(&mut receiver, &frame)).unwrap();
    }
    let refusal = |id| [MessageEvent::Refused { id }, MessageEvent::Failed { id }];
    assert_eq!(messages(&mut sender), [plain, withdrawn].map(refusal).concat());
    let (request, frame) = attempt(&mut sender, 20).unwrap();
    sender.handle_reply(at(20), request.id, &mut serve(&mut receiver, &frame)).unwrap();
    sender.handle_timeout(at(30_001));
    assert_eq!(messages(&mut sender), refusal(awaited));
}

#[test]
fn large_call_is_retried_by_the_same_rule() {
    let [mut sender, _] = pair();
    sender
        .call(at(1), id(1), crate::Topic::new("put"), &[0; 2_000], Duration::from_secs(9))
        .unwrap();
    let (first, frame) = attempt(&mut sender, 1).unwrap();
    sender.handle_request_failed(at(1), first.id);
    assert_eq!(attempt(&mut sender, 5), None);
    assert_eq!(attempt(&mut sender, 11).unwrap().1.len(), frame.len());
}

#[test]
fn retry_passes_a_call_that_waits_for_it() {
    let [mut sender, _] = pair();
    for (topic, len) in [("a", 600_000), ("b", 600_001)] {
        sender
            .call(at(1), id(1), crate::Topic::new(topic), &vec![0; len], Duration::from_secs(9))
            .unwrap();
    }
    let (first, frame) = attempt(&mut sender, 1).unwrap();
    sender.handle_request_failed(at(1), first.id);
    assert_eq!(attempt(&mut sender, 11).unwrap().1.len(), frame.len());
}

#[test]
fn payload_that_always_fails_does_not_block_its_lane() {
    let [mut sender, mut receiver] = pair();
    for len in [600_000, 500_000, 500_000] {
        sender.send_reliable(at(1), id(1), &vec![0; len], Duration::from_secs(9)).unwrap();
    }
    let mut failures = 0;
    for millis in 1..1_000 {
        let Some((request, frame)) = attempt(&mut sender, millis) else { continue };
        if frame.len() > 600_000 {
            failures += 1;
            sender.handle_request_failed(at(millis), request.id);
        } else {
            sender.handle_reply(at(millis), request.id, &mut serve(&mut receiver, &frame)).unwrap();
        }
    }
    assert_eq!(messages(&mut receiver).len(), 2);
    assert!(failures < 12, "{failures}");
}
