use std::collections::BTreeSet;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use gossip_core::CommandError;
use gossip_driver::{CallError, Gossip, Question};

use crate::Adapter;
use crate::adapter::{epoch, id, probeless_config};
use crate::wait::{TIMEOUT, done};

const MIB: usize = 1 << 20;

/// Responds to each call with its payload, until the node stops. Returns the number of calls.
pub(super) fn echo(node: &Gossip) -> JoinHandle<usize> {
    let mut questions = node.questions("echo");
    let answer = |question: Question| {
        let answer = question.payload.clone();
        question.answer(answer).unwrap();
    };
    thread::spawn(move || questions.iter().map(answer).count())
}

/// Returns a payload that no other number has.
pub(super) fn payload(number: usize, len: usize) -> Vec<u8> {
    number.to_le_bytes().into_iter().cycle().take(len).collect()
}

pub(super) fn call_carries_a_mebibyte_each_way(adapter: Adapter) {
    let nodes = adapter.cluster(2);
    for node in &nodes {
        echo(node);
    }
    for to in [id(2), id(1)] {
        for len in [0, 1_032, 1_033, 1_200, 70_000, MIB] {
            let answer = done(nodes[0].call(to, "echo", payload(7, len), TIMEOUT));
            assert!(answer.unwrap() == payload(7, len), "{len} bytes");
        }
        let too_large = done(nodes[0].call(to, "echo", payload(7, MIB + 1), TIMEOUT));
        assert_eq!(too_large, Err(CallError::Command(CommandError::TooLarge { limit: MIB })));
    }
}

pub(super) fn concurrent_calls_all_complete_once(adapter: Adapter) {
    let nodes = adapter.cluster_with(2, probeless_config());
    let handled = echo(&nodes[1]);
    // Each hundredth needs a stream.
    let payload = |number| payload(number, if number % 100 == 0 { MIB } else { 8 });
    let call = |number| nodes[0].call(id(2), "echo", payload(number), TIMEOUT);
    let calls: Vec<_> = (0..1_000).map(call).collect();
    for (number, call) in calls.into_iter().enumerate() {
        assert!(done(call).unwrap() == payload(number), "call {number}");
    }
    done(nodes[1].shutdown());
    assert_eq!(handled.join().unwrap(), 1_000);
}

pub(super) fn large_answers_wait_for_room(adapter: Adapter) {
    let nodes = adapter.cluster_with(2, probeless_config());
    let mut questions = nodes[1].questions("get");
    let calls: Vec<_> = (0..24).map(|_| nodes[0].call(id(2), "get", "", TIMEOUT)).collect();
    let questions: Vec<_> = calls.iter().map(|_| questions.wait_timeout(TIMEOUT).unwrap()).collect();
    for question in questions {
        question.answer(vec![7; MIB]).unwrap();
    }
    assert!(calls.into_iter().all(|call| done(call).unwrap().len() == MIB));
}

pub(super) fn slow_topic_delays_no_other_call(adapter: Adapter) {
    let nodes = adapter.cluster(2);
    let (_unread, _) = (nodes[1].questions("slow"), echo(&nodes[1]));
    let lens = (0..100).map(|number| if number < 6 { MIB } else { 0 });
    let slow: Vec<_> = lens.map(|len| nodes[0].call(id(2), "slow", payload(0, len), TIMEOUT)).collect();
    assert_eq!(done(nodes[0].call(id(2), "echo", [7; 2_000], TIMEOUT)).unwrap().len(), 2_000);
    assert_eq!(done(nodes[0].call(id(2), "echo", "hi", TIMEOUT)).unwrap(), b"hi");
    assert!(nodes[0].query("echo").ask().is_ok());

    let waiting = nodes[0].call(id(2), "slow", "", Duration::from_millis(20));
    assert_eq!(done(waiting), Err(CallError::TimedOut));
    done(nodes[0].shutdown());
    assert!(slow.into_iter().all(|call| done(call) == Err(CallError::Stopped)));
}

pub(super) fn failed_call_names_its_reason(adapter: Adapter) {
    let nodes = adapter.cluster(2);
    let call = |to, timeout| nodes[0].call(id(to), "get", "", timeout);
    assert_eq!(done(call(9, TIMEOUT)), Err(CallError::Command(CommandError::UnknownMember)));
    assert_eq!(done(call(2, TIMEOUT)), Err(CallError::Declined));

    let mut questions = nodes[1].questions("get");
    assert_eq!(done(call(2, Duration::from_millis(20))), Err(CallError::TimedOut));
    let open = call(2, Duration::MAX);
    let _question = questions.wait_timeout(TIMEOUT).unwrap();
    done(nodes[1].shutdown());
    let restarted = adapter.node(2).epoch(epoch(2));
    let _restarted = restarted.seeds([nodes[0].local_addr()]).start().unwrap();
    assert_eq!(done(open), Err(CallError::Gone));
}

pub(super) fn leaving_member_completes_its_calls(adapter: Adapter) {
    let nodes = adapter.cluster(2);
    let mut questions = nodes[1].questions("put");
    let call = |number| nodes[0].call(id(2), "put", payload(number, 8), TIMEOUT);
    let mut calls: Vec<_> = (0..200).map(call).collect();
    drop(calls.pop());
    let leaving = nodes[0].leave();
    let mut arrived = BTreeSet::new();
    for _ in &calls {
        let question = questions.wait_timeout(TIMEOUT).unwrap();
        arrived.insert(question.payload.clone());
        question.answer("").unwrap();
    }
    done(leaving);
    assert!(calls.into_iter().all(|call| done(call).is_ok()));
    assert_eq!(arrived, (0..199).map(|number| payload(number, 8)).collect(), "one is withdrawn");
}

pub(super) fn leaving_member_delivers_its_answers(adapter: Adapter) {
    for len in [2, 100_000] {
        let nodes = adapter.cluster(2);
        let mut questions = nodes[1].questions("get");
        let call = nodes[0].call(id(2), "get", "", TIMEOUT);
        let question = questions.wait_timeout(TIMEOUT).unwrap();
        assert!(nodes[1].leave().wait_timeout(Duration::from_millis(100)).is_none());
        question.answer(vec![7; len]).unwrap();
        assert_eq!(done(call).unwrap().len(), len);
        done(nodes[1].stopped());
    }
}

pub(super) fn expired_calls_displace_no_open_one(adapter: Adapter) {
    let nodes = adapter.cluster(1);
    let mut questions = nodes[0].questions("get");
    let call = |payload: &str, timeout| nodes[0].call(id(1), "get", payload, timeout);
    let open = call("open", TIMEOUT);
    for _ in 0..50 {
        let short: Vec<_> = (0..30).map(|_| call("", Duration::from_millis(1))).collect();
        assert!(short.into_iter().all(|call| done(call) == Err(CallError::TimedOut)));
    }
    questions.wait_timeout(TIMEOUT).unwrap().answer("late").unwrap();
    assert_eq!(done(open).unwrap(), b"late");
}
