//! Calls between members.

use std::collections::BTreeSet;
use std::time::Duration;

use gossip_core::CommandError;
use gossip_driver::Gossip;
use gossip_driver::direct::CallError;
use tokio::task::JoinHandle;

use crate::net::{Net, epoch, id, probeless_config};
use crate::wait::{TIMEOUT, done};

const MIB: usize = 1 << 20;

/// Responds to each call with its payload, until the node stops. Returns the number of calls.
fn echo(node: &Gossip) -> JoinHandle<usize> {
    let mut questions = node.questions("echo");
    tokio::spawn(async move {
        let mut count = 0;
        while let Some(question) = questions.next().await {
            let answer = question.payload.clone();
            question.answer(answer).unwrap();
            count += 1;
        }
        count
    })
}

/// Returns a payload that no other number has.
fn payload(number: usize, len: usize) -> Vec<u8> {
    number.to_le_bytes().into_iter().cycle().take(len).collect()
}

#[tokio::test(start_paused = true)]
async fn concurrent_calls_all_complete_once() {
    let net = Net::new();
    let nodes = net.cluster_with(2, probeless_config()).await;
    let handled = echo(&nodes[1]);
    // Each hundredth needs a stream.
    let payload = |number| payload(number, if number % 100 == 0 { MIB } else { 8 });
    let call = |number| nodes[0].call(id(2), "echo", payload(number), TIMEOUT);
    let calls: Vec<_> = (0..1_000).map(call).collect();
    for (number, call) in calls.into_iter().enumerate() {
        assert!(done(call).await.unwrap() == payload(number), "call {number}");
    }
    done(nodes[1].shutdown()).await;
    assert_eq!(handled.await.unwrap(), 1_000);
}

#[tokio::test(start_paused = true)]
async fn large_responses_wait_for_capacity() {
    let net = Net::new();
    let nodes = net.cluster_with(2, probeless_config()).await;
    let mut questions = nodes[1].questions("get");
    let calls: Vec<_> = (0..24).map(|_| nodes[0].call(id(2), "get", "", TIMEOUT)).collect();
    let mut open = Vec::new();
    for _ in &calls {
        open.push(done(questions.next()).await.unwrap());
    }
    for question in open {
        question.answer(vec![7; MIB]).unwrap();
    }
    for call in calls {
        assert_eq!(done(call).await.unwrap().len(), MIB);
    }
}

#[tokio::test(start_paused = true)]
async fn slow_topic_delays_no_other_call() {
    let net = Net::new();
    let nodes = net.cluster(2).await;
    let _unread = nodes[1].questions("slow");
    echo(&nodes[1]);
    let lens = (0..100).map(|number| if number < 6 { MIB } else { 0 });
    let slow: Vec<_> =
        lens.map(|len| nodes[0].call(id(2), "slow", payload(0, len), TIMEOUT)).collect();
    assert_eq!(done(nodes[0].call(id(2), "echo", [7; 2_000], TIMEOUT)).await.unwrap().len(), 2_000);
    assert_eq!(done(nodes[0].call(id(2), "echo", "hi", TIMEOUT)).await.unwrap(), b"hi");
    assert!(nodes[0].query("echo").ask().is_ok());

    let waiting = nodes[0].call(id(2), "slow", "", Duration::from_millis(20));
    assert_eq!(done(waiting).await, Err(CallError::TimedOut));
    done(nodes[0].shutdown()).await;
    for call in slow {
        assert_eq!(done(call).await, Err(CallError::Stopped));
    }
}

#[tokio::test(start_paused = true)]
async fn failed_call_names_its_reason() {
    let net = Net::new();
    let nodes = net.cluster(2).await;
    let call = |to, timeout| nodes[0].call(id(to), "get", "", timeout);
    assert_eq!(done(call(9, TIMEOUT)).await, Err(CallError::Command(CommandError::UnknownMember)));
    assert_eq!(done(call(2, TIMEOUT)).await, Err(CallError::Declined));

    let mut questions = nodes[1].questions("get");
    assert_eq!(done(call(2, Duration::from_millis(20))).await, Err(CallError::TimedOut));
    let open = call(2, Duration::MAX);
    let _question = done(questions.next()).await.unwrap();
    done(nodes[1].shutdown()).await;
    let restarted = net.node(2).epoch(epoch(2));
    let _restarted = restarted.seeds([nodes[0].local_addr()]).start().await.unwrap();
    assert_eq!(done(open).await, Err(CallError::Gone));
}

#[tokio::test(start_paused = true)]
async fn leaving_member_completes_its_calls() {
    let net = Net::new();
    let nodes = net.cluster(2).await;
    let mut questions = nodes[1].questions("put");
    let call = |number| nodes[0].call(id(2), "put", payload(number, 8), TIMEOUT);
    let mut calls: Vec<_> = (0..200).map(call).collect();
    drop(calls.pop());
    let leaving = nodes[0].leave();
    let mut arrived = BTreeSet::new();
    for _ in &calls {
        let question = done(questions.next()).await.unwrap();
        arrived.insert(question.payload.clone());
        question.answer("").unwrap();
    }
    done(leaving).await;
    for call in calls {
        done(call).await.unwrap();
    }
    assert_eq!(arrived, (0..199).map(|number| payload(number, 8)).collect(), "one is withdrawn");
}

#[tokio::test(start_paused = true)]
async fn expired_calls_displace_no_open_one() {
    let net = Net::new();
    let nodes = net.cluster(1).await;
    let mut questions = nodes[0].questions("get");
    let call = |payload: &str, timeout| nodes[0].call(id(1), "get", payload, timeout);
    let open = call("open", TIMEOUT);
    for _ in 0..50 {
        let short: Vec<_> = (0..30).map(|_| call("", Duration::from_millis(1))).collect();
        for call in short {
            assert_eq!(done(call).await, Err(CallError::TimedOut));
        }
    }
    done(questions.next()).await.unwrap().answer("late").unwrap();
    assert_eq!(done(open).await.unwrap(), b"late");
}
