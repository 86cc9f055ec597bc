//! Queries.

use std::net::SocketAddr;
use std::time::Duration;

use gossip_core::{CommandError, Config, NodeId, Order, Topic};

use super::{Nodes, cluster, gossip, run};
use crate::direct::CallError;
use crate::queries::{Answers, QueryEnd, Question, Questions};
use crate::{Prepared, Query};

const SECOND: Duration = Duration::from_secs(1);

fn id(nodes: &Nodes, index: usize) -> NodeId {
    gossip(nodes, index).id()
}

fn query(nodes: &Nodes) -> Query {
    gossip(nodes, 0).query("disk?")
}

fn readers(nodes: &[(SocketAddr, Prepared)]) -> Vec<Questions> {
    nodes.iter().map(|(_, node)| node.handle.questions("disk?")).collect()
}

/// Takes the query that waits at each reader.
fn questions(readers: &mut [Questions]) -> Vec<Question> {
    readers.iter_mut().filter_map(Questions::try_next).collect()
}

/// Takes the answers that wait: the number of the member among the nodes, and the length.
fn drain(nodes: &Nodes, answers: &mut Answers) -> Vec<(usize, usize)> {
    let number = |id| nodes.iter().position(|(_, node)| node.handle.id() == id).unwrap();
    let all = std::iter::from_fn(|| answers.try_next());
    let mut all: Vec<_> = all.map(|(from, answer)| (number(from), answer.len())).collect();
    all.sort_unstable();
    all
}

fn finished(answered: usize, declined: usize, silent: &[NodeId]) -> Option<QueryEnd> {
    let (silent, missed) = (silent.to_vec(), Vec::new());
    Some(QueryEnd::Finished { answered, declined, silent, missed })
}

#[test]
fn members_answer_or_decline_a_query() {
    let nodes = cluster(6, &Config::lan());
    let mut readers = readers(&nodes[..4]);
    let mut events = gossip(&nodes, 0).events();
    assert!(events.try_next().is_some(), "the snapshot");
    let mut answers = query(&nodes).payload("sda").ask().unwrap();
    run(&nodes, SECOND);
    assert_eq!((answers.try_next(), answers.end()), (None, None));
    let mut questions = questions(&mut readers).into_iter();
    for len in [3, 50_000] {
        let question = questions.next().unwrap();
        assert_eq!((question.from, &*question.payload), (id(&nodes, 0), &b"sda"[..]));
        question.answer(vec![7; len]).unwrap();
    }
    questions.next().unwrap().decline();
    drop(questions.next().unwrap());
    run(&nodes, SECOND);
    assert_eq!(drain(&nodes, &mut answers), [(0, 3), (1, 50_000)]);
    assert_eq!(answers.end(), finished(2, 4, &[]), "two have no reader");
    assert_eq!(answers.wait(), None);
    assert_eq!(events.try_next(), None, "answers are no events");
}

#[test]
fn query_goes_to_the_selected_members() {
    let nodes = cluster(4, &Config::lan());
    for index in [0, 2] {
        gossip(&nodes, index).set_tag("zone", "a").unwrap();
    }
    run(&nodes, SECOND);
    let mut readers = readers(&nodes);
    let mut asked = |query: Query| {
        let mut answers = query.ask().unwrap();
        run(&nodes, SECOND);
        for question in questions(&mut readers) {
            question.answer("").unwrap();
        }
        run(&nodes, SECOND);
        let members: Vec<_> = drain(&nodes, &mut answers).iter().map(|answer| answer.0).collect();
        assert_eq!(answers.end(), finished(members.len(), 0, &[]));
        members
    };
    let of_zone = query(&nodes).filter(|member| member.tag("zone") == Some("a"));
    assert_eq!(asked(of_zone.clone()), [0, 2]);
    assert_eq!(asked(query(&nodes).members([id(&nodes, 3), NodeId::from_u128(9)])), [3]);
    assert_eq!(asked(of_zone.all()), [0, 1, 2, 3]);
    let random = asked(query(&nodes).random(2));
    assert!(random.len() == 2 && !random.contains(&0), "{random:?}");
    assert_eq!(asked(query(&nodes).filter(|_| false)), []);
}

#[test]
fn query_ends_when_silent_member_is_dead() {
    let mut nodes = cluster(5, &Config::lan());
    let hour = Duration::from_hours(1);
    let mut answers = query(&nodes).within(hour).ask().unwrap();
    let (_, killed) = nodes.pop().unwrap();
    run(&nodes, SECOND);
    assert_eq!(answers.end(), None);
    run(&nodes, Duration::from_secs(60));
    assert_eq!(answers.end(), finished(0, 4, &[killed.handle.id()]));
    assert_eq!(answers.iter().count(), 0);
}

#[test]
fn abandoned_query_is_not_delivered() {
    let nodes = cluster(2, &Config::lan());
    let mut readers = readers(&nodes[1..]);
    let late = query(&nodes).within(2 * SECOND).ask().unwrap();
    let dropped = query(&nodes).ask().unwrap();
    let answers = query(&nodes).payload("now").ask().unwrap();
    run(&nodes, SECOND);
    drop(dropped);
    run(&nodes, 2 * SECOND);
    assert_eq!(late.end(), finished(0, 1, &[id(&nodes, 1)]));
    let question = readers[0].try_next().unwrap();
    assert_eq!(question.payload, b"now");
    question.answer("yes").unwrap();
    run(&nodes, SECOND);
    assert_eq!(answers.end(), finished(1, 1, &[]));
}

#[test]
fn query_ends_at_its_timeout() {
    let nodes = cluster(3, &Config::lan());
    let mut readers = readers(&nodes[1..2]);
    let answers = query(&nodes).within(2 * SECOND).ask().unwrap();
    run(&nodes, SECOND);
    let question = questions(&mut readers).remove(0);
    run(&nodes, SECOND / 2);
    assert_eq!(answers.end(), None);
    run(&nodes, SECOND);
    assert_eq!(answers.end(), finished(0, 2, &[id(&nodes, 1)]));
    assert_eq!(question.answer("late"), Err(CommandError::QuestionOver));
}

#[test]
fn refused_response_declines_the_query() {
    let nodes = cluster(2, &Config::lan());
    let mut readers = readers(&nodes[1..]);
    let answers = query(&nodes).ask().unwrap();
    run(&nodes, SECOND);
    let question = questions(&mut readers).remove(0);
    let refused = question.answer(vec![7; (64 << 10) + 1]);
    assert_eq!(refused, Err(CommandError::TooLarge { limit: 64 << 10 }));
    run(&nodes, SECOND);
    assert_eq!(answers.end(), finished(0, 2, &[]));
}

#[test]
fn dropping_a_query_frees_its_slot() {
    let nodes = cluster(2, &Config::lan());
    let _readers = readers(&nodes[1..]);
    let mut open: Vec<_> = (0..64).map(|_| query(&nodes).ask().unwrap()).collect();
    assert_eq!(query(&nodes).ask().unwrap_err(), CommandError::Busy);
    open.pop();
    open.push(query(&nodes).ask().unwrap());
    let too_large = query(&nodes).payload([7; 2_000]).ask().unwrap_err();
    assert!(matches!(too_large, CommandError::TooLarge { .. }));
}

#[test]
fn dropping_the_last_reader_declines_queued_queries() {
    let nodes = cluster(2, &Config::lan());
    let [one, mut other] = [(), ()].map(|()| gossip(&nodes, 1).questions("disk?"));
    let ask = || {
        let answers = query(&nodes).members([id(&nodes, 1)]).ask().unwrap();
        run(&nodes, SECOND);
        answers
    };
    let waiting = [ask(), ask()];
    drop(one);
    assert!(waiting.iter().all(|answers| answers.end().is_none()));
    other.try_next().unwrap().answer("1").unwrap();
    drop(other);
    run(&nodes, SECOND);
    let ends = waiting.map(|answers| answers.end());
    assert_eq!(ends, [finished(1, 0, &[]), finished(0, 1, &[])]);
    let is_asked = nodes[1].1.guard.engine().delivered.is_notified_by(|| {
        assert_eq!(ask().end(), finished(0, 1, &[]));
    });
    assert!(!is_asked, "the node itself declines");
}

#[test]
fn query_ends_as_lagged_when_the_node_loses_events() {
    let nodes = cluster(1, &super::with_short_queue());
    let mut readers = readers(&nodes);
    let _messages = gossip(&nodes, 0).topic("deploy").subscribe();
    let mut over = query(&nodes).ask().unwrap();
    questions(&mut readers).remove(0).answer("1").unwrap();
    let open = query(&nodes).ask().unwrap();
    let late = questions(&mut readers).remove(0);
    nodes[0].1.guard.engine().shared.command(|state, now| {
        for _ in 0..100 {
            state.node.publish(now, Topic::new("deploy"), b"x", Order::Fifo).unwrap();
        }
    });
    assert_eq!(drain(&nodes, &mut over), [(0, 1)]);
    assert_eq!(over.end(), finished(1, 0, &[]));
    assert_eq!(open.end(), Some(QueryEnd::Lagged));
    let more: Vec<_> = (0..64).map(|_| query(&nodes).ask().unwrap()).collect();
    assert!(more.iter().all(|answers| answers.end().is_none()), "the node has ended the other");
    assert_eq!(late.answer("late"), Err(CommandError::QuestionOver));
    run(&nodes, SECOND);
    assert_eq!(open.end(), Some(QueryEnd::Lagged));
}

#[test]
fn stop_ends_outgoing_and_incoming_queries() {
    let nodes = cluster(2, &Config::lan());
    let [asker, asked] = [0, 1].map(|index| gossip(&nodes, index).clone());
    let mut readers = readers(&nodes[1..]);
    let mut answers = query(&nodes).ask().unwrap();
    run(&nodes, SECOND);
    let question = questions(&mut readers).remove(0);
    drop(nodes);
    asker.shutdown().wait();
    asked.shutdown().wait();
    assert_eq!((answers.wait(), answers.end()), (None, Some(QueryEnd::Stopped)));
    assert_eq!(question.answer("late"), Err(CommandError::Stopped));
    assert_eq!(readers[0].iter().count(), 0);
    assert_eq!(asker.query("disk?").ask().unwrap_err(), CommandError::Stopped);
}

#[test]
fn leaving_member_refuses_only_new_calls_of_others() {
    let nodes = cluster(2, &Config::lan());
    let mut reader = gossip(&nodes, 1).questions("disk?");
    let call =
        |from, len| gossip(&nodes, from).call(id(&nodes, 1), "disk?", vec![7; len], 9 * SECOND);
    let open = call(0, 1);
    run(&nodes, SECOND);
    let _leaving = gossip(&nodes, 1).leave();
    let refused = [call(0, 2), call(0, 50_000)];
    let local = call(1, 3);
    let mut answers = query(&nodes).ask().unwrap();
    run(&nodes, SECOND);
    for len in [1, 3, 0] {
        let question = reader.try_next().unwrap();
        assert_eq!(question.payload.len(), len);
        question.answer("ok").unwrap();
    }
    assert!(reader.try_next().is_none());
    run(&nodes, SECOND);
    for call in refused {
        assert_eq!(call.wait_timeout(Duration::ZERO), Some(Err(CallError::Leaving)));
    }
    for call in [open, local] {
        assert_eq!(call.wait_timeout(Duration::ZERO), Some(Ok(b"ok".to_vec())));
    }
    assert_eq!(drain(&nodes, &mut answers), [(1, 2)]);
}
