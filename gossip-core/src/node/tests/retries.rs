//! Retries of reliable sends, their deduplication, and when they end.

use super::*;
use crate::ConnectionOutcome::{Closed, Refused};
use crate::member::{Claim, Meta};
use crate::wire::{CHECKSUM, SEAL};
use crate::{Request, SendId};

/// Returns a sender and a receiver that know each other, and have no requests or events.
fn pair() -> [Node<u32>; 2] {
    let config = Config::lan().with(|config| config.requests.max_in_flight = 400);
    let mut nodes = [0, 1].map(|index| node(index, config.clone()));
    nodes[0].join(at(0), [1]);
    for from in [0, 1].into_iter().cycle().take(8) {
        let mut buf = [0; BUDGET];
        while let Some(transmit) = nodes[from].poll_transmit(at(0), &mut buf) {
            let mut datagram = transmit.bytes.to_vec();
            nodes[1 - from].handle_datagram(at(0), &(from as u32), &mut datagram).unwrap();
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
    node.send_with_timeout(at(millis), id(to), b"job", Duration::from_secs(30)).unwrap()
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

fn now_in_millis(node: &Node<u32>) -> u64 {
    node.membership.state.now.as_micros() / 1_000 + 1
}

#[test]
fn retry_after_a_lost_ack_is_acked_but_not_delivered() {
    let [mut sender, mut receiver] = pair();
    let id = send(&mut sender, 1, 1);
    let (first, frame) = attempt(&mut sender, 1).unwrap();
    serve(&mut receiver, &frame);
    sender.retry_request(at(1), first.id, Closed);
    assert_eq!(attempt(&mut sender, 13), None, "it backs off");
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
    let frames = Vec::from_iter((0..300).map(send_one));
    frames.iter().rev().chain(&frames).for_each(|frame| drop(serve(&mut receiver, frame)));
    assert_eq!(messages(&mut receiver).len(), 300);
}

#[test]
fn senders_with_equal_entropy_use_different_slots() {
    let slots = [0, 2].map(|index| {
        let local = Local::new(id(index), Epoch::new(1).unwrap(), index);
        let node = Node::new(at(0), local, Config::lan(), [7; 32]).unwrap();
        let state = &node.membership.state;
        state.transport.requests.next_sequence(at(1), &state.table, id(1)).slot
    });
    assert!(slots[0].abs_diff(slots[1]) > 128);
}

#[test]
fn refusal_of_a_retry_does_not_allow_a_new_send() {
    let [mut sender, mut receiver] = pair();
    let id = send(&mut sender, 1, 1);
    let (first, delayed) = attempt(&mut sender, 1).unwrap();
    sender.retry_request(at(1), first.id, Closed);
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
    send(&mut sender, 9, 1);
    serve(&mut receiver, &attempt(&mut sender, 9).unwrap().1);
    let mut send_restored = |restored: &mut Node<u32>| {
        let id = send(restored, 2, 1);
        let (request, frame) = attempt(restored, 2).unwrap();
        restored.handle_reply(at(2), request.id, &mut serve(&mut receiver, &frame)).unwrap();
        messages(restored) == [MessageEvent::Delivered { id }]
    };
    assert!(!send_restored(&mut restored));
    // A refutation does the same.
    restored.set_meta(at(2), b"next incarnation").unwrap();
    assert!(send_restored(&mut restored));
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
        node.retry_request(at(1), request.id, if is_dead { Refused } else { Closed });
        tell(&mut node, &claim, is_dead);
        node.handle_timeout(at(now_in_millis(&node)));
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
fn sends_to_a_dead_member_take_no_slots_until_it_returns() {
    let mut node = taught(3, Config::lan().with(|config| config.requests.max_in_flight = 32));
    (0..28).for_each(|_| _ = send(&mut node, 1, 2));
    assert!(node.request_bottleneck(id(1)).is_some());
    tell(&mut node, &claim(2, 0), true);
    assert_eq!((node.request_bottleneck(id(1)), messages(&mut node)), (None, vec![]));
    tell(&mut node, &claim(2, 1), false);
    assert!(node.request_bottleneck(id(2)).is_some());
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
    node.retry_request(at(1), request.id, Refused);
    assert!(attempt(&mut node, 26).is_some());
    tell(&mut node, &claim(2, 0), true);
    node.handle_timeout(at(now_in_millis(&node)));
    assert_eq!(node.member(&id(2)).unwrap().status(), Status::Dead);
    assert_eq!(messages(&mut node), []);
    let now = now_in_millis(&node);
    assert!(attempt(&mut node, now).is_some(), "the death starts a new attempt");
}

#[test]
fn sends_that_fail_together_are_not_retried_together() {
    let [mut sender, _] = pair();
    for _ in 0..32 {
        send(&mut sender, 1, 1);
        let (request, _) = attempt(&mut sender, 1).unwrap();
        sender.retry_request(at(1), request.id, Closed);
    }
    let early = core::iter::from_fn(|| attempt(&mut sender, 20)).count();
    assert!((8..24).contains(&early), "{early}");
}
