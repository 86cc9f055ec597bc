//! Queries and their outcomes.

use std::collections::BTreeMap;
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use gossip_core::{CommandError, NodeId};
use gossip_driver::queries::{Answers, QueryEnd, Questions};

use crate::net::{Net, id};
use crate::wait::{TIMEOUT, done, until};

/// Responds to each query with its payload. Node 3 declines.
async fn reply(node: NodeId, mut questions: Questions) {
    while let Some(question) = questions.next().await {
        assert_eq!(question.from, id(1));
        if node == id(3) {
            question.decline();
        } else {
            let answer = question.payload.clone();
            question.answer(answer).unwrap();
        }
    }
}

/// Reads all answers. Returns the length of each, and the end.
async fn read(answers: &mut Answers) -> (BTreeMap<NodeId, usize>, Option<QueryEnd>) {
    let mut lens = BTreeMap::new();
    while let Some((from, answer)) = done(answers.next()).await {
        lens.insert(from, answer.len());
    }
    (lens, answers.end())
}

/// Asserts that a query ended with these numbers.
#[track_caller]
fn ended(end: Option<QueryEnd>, numbers: (usize, usize), expected: &[NodeId]) {
    match end {
        Some(QueryEnd::Finished { answered, declined, silent, missed }) => {
            assert_eq!(((answered, declined), &*silent, &*missed), (numbers, expected, &[][..]));
        }
        other => panic!("{other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn query_names_silent_member() {
    let net = Net::new();
    let nodes = net.cluster(5).await;
    nodes[3].set_tag("zone", "a").unwrap();
    until(&nodes[0], |node| node.member(&id(4)).is_some_and(|it| it.tag("zone") == Some("a")))
        .await;
    for node in &nodes[..4] {
        tokio::spawn(reply(node.id(), node.questions("disk?")));
    }
    // The fifth node declines, because nothing reads its queries.
    let query = nodes[0].query("disk?").payload([7; 900]).within(TIMEOUT);
    let replied = |number: usize| (id(number as u128), 900);
    let (lens, end) = read(&mut query.clone().ask().unwrap()).await;
    assert_eq!(lens, BTreeMap::from([1, 2, 4].map(replied)));
    ended(end, (3, 2), &[]);

    let of_zone = query.clone().filter(|member| member.tag("zone") == Some("a"));
    let (lens, end) = read(&mut of_zone.ask().unwrap()).await;
    assert_eq!(lens, BTreeMap::from([replied(4)]));
    ended(end, (1, 0), &[]);

    done(nodes[3].shutdown()).await;
    let killed = query.clone().members([id(4)]).within(Duration::from_millis(300));
    let (lens, end) = read(&mut killed.ask().unwrap()).await;
    assert!(lens.is_empty());
    ended(end, (0, 0), &[id(4)]);

    // A query ends with its node.
    let mut answers = query.clone().members([id(4)]).ask().unwrap();
    let mut cx = Context::from_waker(Waker::noop());
    assert_eq!(pin!(answers.next()).poll(&mut cx), Poll::Pending);
    for node in &nodes {
        done(node.shutdown()).await;
    }
    assert_eq!(pin!(answers.next()).poll(&mut cx), Poll::Ready(None));
    assert_eq!(answers.end(), Some(QueryEnd::Stopped));
    assert_eq!(query.ask().unwrap_err(), CommandError::Stopped);
}
