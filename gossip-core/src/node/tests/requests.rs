//! The limits and deadlines of outgoing requests.

use super::*;
use crate::topics::query::message::Answer;
use crate::wire::kind::ANSWER;
use crate::{Bottleneck, QueryEvent, QueryId, Request, Topic};

/// Sends to a member until it has to wait, and returns the number of sends.
fn saturate(node: &mut Node<u32>, member: u32) -> usize {
    let mut count = 0;
    while node.request_bottleneck(id(member)).is_none() {
        node.send(at(1), id(member), b"entry", Delivery::Request).unwrap();
        count += 1;
    }
    count
}

fn next_request(node: &mut Node<u32>) -> Request<u32> {
    node.poll_request(at(1), &mut Vec::new()).unwrap()
}

#[test]
fn unresponsive_members_leave_slots_for_others() {
    for (has_reserve, members, requests) in [(false, 11, 56), (true, 135, 240)] {
        let mut node = taught(200, Config::lan());
        if has_reserve {
            node.enable_request_reserve();
        }
        let counts: Vec<_> = (1..=200).map(|member| saturate(&mut node, member)).collect();
        assert_eq!(counts[..3], [16; 3]);
        assert!(counts[..members].iter().all(|count| *count > 0), "{counts:?}");
        assert_eq!(counts.iter().sum::<usize>(), requests);
        assert_eq!(node.request_bottleneck(id(200)), Some(Bottleneck::Node));
    }
}

#[test]
fn lowered_limit_has_no_reserve() {
    let mut node = taught(20, Config::lan().with(|config| config.requests.max_in_flight = 8));
    node.enable_request_reserve();
    assert_eq!((1..=20).map(|member| saturate(&mut node, member)).sum::<usize>(), 7);
}

#[test]
fn request_deadline_follows_its_callers_timeout_within_bounds() {
    let mut node = taught(1, Config::lan());
    for (timeout, send_end, call_end) in
        [(2, 2_001, 10_001), (20, 20_001, 15_001), (100, 60_001, 60_001)]
    {
        let timeout = Duration::from_secs(timeout);
        node.send_with_timeout(at(1), id(1), b"entry", timeout).unwrap();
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

/// Calls member 1 on a topic until it has to wait, and returns the calls.
fn saturate_topic(node: &mut Node<u32>, topic: &str) -> Vec<QueryId> {
    let now = node.membership.state.now;
    let call = || node.call(now, id(1), Topic::new(topic), b"", Duration::from_secs(1)).ok();
    core::iter::from_fn(call).collect()
}

/// Answers all calls of member 1 at once.
fn answer_all(node: &mut Node<u32>, calls: &[QueryId]) {
    for call in calls {
        let answer = Answer { id: call.0, declined: false, payload: b"" };
        let mut datagram = forge(node, 1, |writer| assert!(writer.put(ANSWER, &answer)));
        node.handle_datagram(at(1), &1, &mut datagram).unwrap();
    }
}

/// Advances the time in steps that are too short for a pause.
fn run_until(node: &mut Node<u32>, millis: u64) {
    while node.membership.state.now < at(millis) {
        node.handle_timeout(at(millis).min(node.membership.state.now + Duration::from_millis(100)));
    }
}

#[test]
fn fast_topic_grows_to_most_slots_and_leaves_some() {
    let mut node = taught(1, Config::lan());
    let mut round = |_| {
        let calls = saturate_topic(&mut node, "a");
        answer_all(&mut node, &calls);
        calls.len()
    };
    let sizes = [0; 14].map(&mut round);
    assert_eq!((sizes[0], sizes[13]), (32, 96), "{sizes:?}");
    assert_eq!(["a", "b", "c", "d"].map(|it| saturate_topic(&mut node, it).len()), [96, 24, 6, 2]);
}

#[test]
fn timeouts_lower_the_window_only_if_the_rtt_cannot_explain_late_responses() {
    // Six responses in time show that the RTT is at most their latency.
    for (latency, late, millis, window) in [
        (None, 0, 1_600, 32),
        (None, 12, 1_600, 8),
        (None, 32, 1_400, 32),
        (Some(20), 26, 1_100, 32),
        (Some(20), 26, 1_200, 8),
        (Some(300), 26, 1_400, 32),
        (Some(300), 1, 1_450, 8),
        (Some(600), 11, 1_600, 32),
        (Some(600), 12, 1_600, 8),
    ] {
        let mut node = taught(1, Config::lan());
        let calls = saturate_topic(&mut node, "a");
        if let Some(latency) = latency {
            run_until(&mut node, latency);
            answer_all(&mut node, &calls[..6]);
        }
        run_until(&mut node, millis);
        answer_all(&mut node, &calls[32 - late..]);
        // One more response is as late, after the grace period.
        node.handle_timeout(at(2_000));
        let calls = saturate_topic(&mut node, "a");
        assert_eq!(calls.len(), 32);
        run_until(&mut node, millis + 2_000);
        answer_all(&mut node, &calls[31..]);
        assert_eq!(saturate_topic(&mut node, "a").len(), window);
        node.handle_timeout(at(millis + 5_000));
        assert_eq!(saturate_topic(&mut node, "a").len(), 32, "a window without responses expires");
    }
}

#[test]
fn local_pause_does_not_use_up_the_grace_period() {
    let mut node = taught(1, Config::lan());
    let calls = saturate_topic(&mut node, "a");
    run_until(&mut node, 1_600);
    answer_all(&mut node, &calls[..31]);
    // A node notices a pause by an overdue timer, which these calls provide.
    saturate_topic(&mut node, "b");
    node.handle_timeout(at(3_600));
    answer_all(&mut node, &calls[31..]);
    assert_eq!(saturate_topic(&mut node, "a").len(), 32);
}

#[test]
fn window_expires_while_long_calls_fill_it() {
    let mut node = taught(1, Config::lan());
    let topic = Topic::new("a");
    let calls = saturate_topic(&mut node, "a");
    run_until(&mut node, 1_600);
    answer_all(&mut node, &calls[..31]);
    run_until(&mut node, 3_600);
    answer_all(&mut node, &calls[31..]);
    while node.call(at(3_600), id(1), topic, b"", Duration::from_secs(60)).is_ok() {}
    assert_eq!(node.call_bottleneck(id(1), topic, 0), Some(Bottleneck::Topic));
    node.handle_timeout(at(6_600));
    assert_eq!(node.call_bottleneck(id(1), topic, 0), None);
}

#[test]
fn call_without_a_bottleneck_starts_although_its_window_has_just_expired() {
    let mut node = taught(1, Config::lan());
    let topic = Topic::new("a");
    let timeout = Duration::from_secs(60);
    for _ in 0..5 {
        let calls = saturate_topic(&mut node, "a");
        answer_all(&mut node, &calls);
    }
    (0..33).for_each(|_| _ = node.call(at(1), id(1), topic, b"", timeout).unwrap());
    assert_eq!(node.call_bottleneck(id(1), topic, 0), None);
    assert!(node.call(at(3_001), id(1), topic, b"", timeout).is_ok());
    assert_eq!(node.call_bottleneck(id(1), topic, 0), Some(Bottleneck::Topic));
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
    let first = next_request(&mut node);
    node.handle_request_failed(at(20_000), first.id);
    node.handle_timeout(at(21_000));
    let requests = core::iter::from_fn(|| node.poll_request(at(21_000), &mut Vec::new()));
    assert!(requests.count() > 0);
}

#[test]
fn requests_that_expire_together_lower_the_window_unless_this_node_has_paused() {
    let timeout = Config::lan().requests.timeout;
    let saturate = |node: &mut Node<u32>, now| {
        core::iter::from_fn(|| node.send_reliable(now, id(1), b"entry", timeout).ok()).count()
    };
    for (pause, window) in [(2_000, 8), (10_000, 16)] {
        let mut node = taught(1, Config::lan());
        assert_eq!(saturate(&mut node, at(1)), 16);
        for millis in (1..=10_001).step_by(pause) {
            node.handle_timeout(at(millis));
        }
        assert_eq!(saturate(&mut node, at(1) + timeout), window);
    }
}

#[test]
fn plain_sends_use_the_reserve_whatever_their_size() {
    let mut node = taught(60, Config::lan());
    node.enable_request_reserve();
    for member in (1..=60).flat_map(|member| [member; 2]) {
        node.send(at(1), id(member), &vec![0; 600_000], Delivery::Request).unwrap();
    }
}

#[test]
fn each_size_class_has_its_own_limit() {
    let mut node = taught(1, Config::lan());
    let mut saturate = |len| {
        let mut send = || node.send_reliable(at(1), id(1), &vec![0; len], Duration::ZERO).ok();
        core::iter::from_fn(&mut send).count()
    };
    assert_eq!([300_000, 100_000, 4_095, 1].map(&mut saturate), [3, 10, 16, 0]);
    assert_eq!(saturate(5_000), 3, "half of all slots are taken");
    assert_eq!(node.call_bottleneck(id(1), Topic::new("put"), 1 << 20), None);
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
