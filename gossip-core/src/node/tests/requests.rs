//! The limits and deadlines of outgoing requests.

use super::*;
use crate::topics::query::message::Answer;
use crate::wire::kind::ANSWER;
use crate::{QueryEvent, QueryId, Request, Topic};

/// Offers more sends of a size than can start, and returns how many do.
fn saturate_with(node: &mut Node<u32>, member: u32, len: usize) -> usize {
    for _ in 0..17 {
        node.send_reliable(at(1), id(member), &vec![0; len], Duration::from_secs(9)).unwrap();
    }
    core::iter::from_fn(|| node.poll_request(at(1), &mut Vec::new())).count()
}

fn saturate(node: &mut Node<u32>, member: u32) -> usize {
    saturate_with(node, member, 5)
}

fn next_request(node: &mut Node<u32>) -> Request<u32> {
    node.poll_request(at(1), &mut Vec::new()).unwrap()
}

#[test]
fn unresponsive_members_leave_slots_for_others() {
    let mut node = taught(200, Config::lan());
    let counts: Vec<_> = (1..=200).map(|member| saturate(&mut node, member)).collect();
    assert_eq!(counts[..3], [16; 3]);
    assert!(counts[..135].iter().all(|count| *count > 0), "{counts:?}");
    assert_eq!(counts.iter().sum::<usize>(), 240);
}

#[test]
fn lowered_limit_has_no_reserve() {
    let mut node = taught(20, Config::lan().with(|config| config.requests.max_in_flight = 8));
    assert_eq!((1..=20).map(|member| saturate(&mut node, member)).sum::<usize>(), 7);
}

#[test]
fn request_deadline_follows_its_callers_timeout_within_bounds() {
    let mut node = taught(1, Config::lan());
    for (timeout, send_end, call_end) in
        [(2, 10_001, 10_001), (20, 20_001, 15_001), (100, 60_001, 60_001)]
    {
        let timeout = Duration::from_secs(timeout);
        node.send_reliable(at(1), id(1), b"entry", timeout).unwrap();
        assert_eq!(next_request(&mut node).deadline, at(send_end));
        node.call(at(1), id(1), Topic::new("put"), &[0; 2_000], timeout).unwrap();
        assert_eq!(next_request(&mut node).deadline, at(call_end));
    }
}

#[test]
fn call_request_ends_when_its_member_dies() {
    let mut node = taught(3, Config::lan());
    let timeout = Duration::from_secs(30);
    let call = node.call(at(1), id(2), Topic::new("put"), &[0; 2_000], timeout).unwrap();
    let request = next_request(&mut node);
    assert_eq!(node.request_info(request.id).unwrap().member, id(2));
    let accusation = accused_by(claim(2, 0).incarnation, Level::Dead, [1, 3]);
    let mut datagram = forge(&node, 3, |writer| put_record(writer, 2, Some(&accusation)));
    node.handle_datagram(at(2), &3, &mut datagram).unwrap();
    verify_verdicts(&mut node);
    assert_eq!(node.request_info(request.id), None);
    let finished = QueryEvent::Finished { id: call, answered: 0, declined: 0, silent: vec![id(2)] };
    assert!(events(&mut node).contains(&Event::Query(finished)));
}

/// Makes more calls to member 1 than can start, and returns those that do.
fn saturate_topic(node: &mut Node<u32>, topic: &str) -> Vec<QueryId> {
    let mut call = |_| node.call(at(1), id(1), Topic::new(topic), b"", Duration::from_secs(1));
    let calls = Vec::from_iter((0..100).map(|number| call(number).unwrap()));
    calls[..questions_sent(node)].to_vec()
}

/// Drains the datagrams, and returns the number of queries among them.
fn questions_sent(node: &mut Node<u32>) -> usize {
    let before = node.stats().sent.query.question;
    while node.poll_transmit(at(1), &mut [0; BUDGET]).is_some() {}
    (node.stats().sent.query.question - before) as usize
}

/// Answers all calls of member 1 at once.
fn answer_all(node: &mut Node<u32>, calls: &[QueryId]) {
    for call in calls {
        let answer = Answer { id: call.0, declined: false, payload: b"" };
        let mut datagram = forge(node, 1, |writer| assert!(writer.put(ANSWER, &answer)));
        node.handle_datagram(at(1), &1, &mut datagram).unwrap();
    }
}

#[test]
fn busy_topic_takes_most_slots_and_leaves_some() {
    let mut node = taught(1, Config::lan());
    assert_eq!(["a", "b", "c", "d"].map(|it| saturate_topic(&mut node, it).len()), [96, 24, 6, 2]);
}

#[test]
fn queued_call_starts_when_another_ends() {
    let mut node = taught(1, Config::lan());
    let calls = saturate_topic(&mut node, "a");
    answer_all(&mut node, &calls[..3]);
    assert_eq!(questions_sent(&mut node), 3);
}

#[test]
fn queued_call_starts_when_another_is_cancelled() {
    let mut node = taught(1, Config::lan());
    let calls = saturate_topic(&mut node, "a");
    node.cancel_query(calls[0]);
    assert!(node.poll_timeout() <= Some(at(1)));
    node.handle_timeout(at(1));
    assert_eq!(questions_sent(&mut node), 2, "the cancellation and the next call");
}

#[test]
fn queued_calls_end_without_overflowing_the_event_queue() {
    let mut node = taught(1, Config::lan());
    let count = 3 * node.config().queues.max_events;
    for _ in 0..count {
        node.call(at(1), id(1), Topic::new("a"), b"", Duration::from_millis(1)).unwrap();
    }
    let mut all = Vec::new();
    for millis in 2..20 {
        node.handle_timeout(at(millis));
        all.extend(events(&mut node));
    }
    let finished = all.iter().filter(|it| matches!(it, Event::Query(QueryEvent::Finished { .. })));
    let unsent = all.iter().filter(|it| matches!(it, Event::Query(QueryEvent::Unsent { .. })));
    assert_eq!((finished.count(), unsent.count()), (count, count - 96));
}

#[test]
fn queue_is_bounded_unless_callers_wait() {
    let mut node = taught(1, Config::lan());
    let payload = vec![0; 1_000_000];
    let call = |node: &mut Node<u32>| {
        node.call(at(1), id(1), Topic::new("a"), &payload, Duration::from_secs(9))
    };
    assert_eq!(core::iter::from_fn(|| call(&mut node).ok()).count(), 1 + 68);
    node.lift_queue_limit();
    assert!(call(&mut node).is_ok());
}

#[test]
fn long_poll_is_retried_within_a_second() {
    let mut node = taught(1, Config::lan());
    let call = |node: &mut Node<u32>, millis, len| {
        node.call(at(millis), id(1), Topic::new("a"), &vec![0; len], Duration::from_secs(60))
    };
    let calls = [(); 32].map(|()| call(&mut node, 1, 0).unwrap());
    answer_all(&mut node, &calls[31..]);
    call(&mut node, 20_000, 0).unwrap();
    answer_all(&mut node, &calls[..31]);
    call(&mut node, 20_000, 2_000).unwrap();
    // The callee has no room, and does not acknowledge the call.
    let first = next_request(&mut node);
    node.handle_reply(at(20_000), first.id, &mut forge(&node, 1, |_| {})).unwrap();
    node.handle_timeout(at(21_000));
    let requests = core::iter::from_fn(|| node.poll_request(at(21_000), &mut Vec::new()));
    assert!(requests.count() > 0);
}

#[test]
fn plain_sends_use_the_reserve_and_queue_for_the_window() {
    let mut node = taught(60, Config::lan());
    for member in (1..=60).flat_map(|member| [member; 2]) {
        node.send(at(1), id(member), &vec![0; 500_000], Delivery::Request).unwrap();
    }
    assert_eq!(core::iter::from_fn(|| node.poll_request(at(1), &mut Vec::new())).count(), 60);
}

#[test]
fn each_size_class_has_its_own_limit() {
    let mut node = taught(1, Config::lan());
    let started = [300_000, 100_000, 5_000, 2_000, 1].map(|len| saturate_with(&mut node, 1, len));
    assert_eq!(started, [1, 1, 8, 16, 0], "the first window has 36 kB");
}

#[test]
fn frame_names_only_known_peers() {
    let node = taught(1, Config::lan());
    let sender = |frame: &[u8]| node.frame_sender(frame).map(crate::Member::id);
    let [own, mut known, unknown] = [0, 1, 2].map(|index| forge(&node, index, |_| {}));
    assert_eq!([sender(&own), sender(&known), sender(&unknown)], [None, Some(id(1)), None]);
    known[1] ^= 1;
    assert_eq!(sender(&known), None, "it has another cluster tag");
}
