//! A query ends as early as it can, and reports the members that did not answer.

use std::collections::BTreeSet;
use std::time::Duration;

use gossip_core::events::QuestionId;
use gossip_core::{CommandError, Config, Event, QueryEvent, Targets, Topic};
use gossip_sim::{Fault, Network, Sim, SimConfig};

const SECOND: Duration = Duration::from_secs(1);

/// A cluster that answers each query with its node's number.
fn cluster(nodes: usize, seed: u64, loss: f64) -> Sim {
    let setup = SimConfig::new(seed).network(Network::lan().loss(loss));
    let mut sim = Sim::formed_cluster(nodes, setup, &Config::lan());
    for node in 0..nodes {
        sim.command(node, |node, _| node.accept_queries(topic()));
    }
    sim.record(|logged| matches!(logged.event, Event::Query(_)));
    sim
}

fn topic() -> Topic {
    Topic::new("disk")
}

/// Answers all queries in the log, until a query has ended. Returns the answers and the end.
fn run(sim: &mut Sim, answer: impl Fn(usize) -> Option<Vec<u8>>) -> (Vec<Vec<u8>>, QueryEvent) {
    let mut answers = Vec::new();
    for _ in 0..20_000 {
        sim.run_for(Duration::from_micros(500));
        for logged in sim.take_log() {
            match logged.event {
                Event::Query(QueryEvent::Asked { question, payload, .. }) => {
                    assert_eq!(payload, b"free?");
                    reply(sim, logged.node, question, answer(logged.node));
                }
                Event::Query(QueryEvent::Answered { payload, .. }) => answers.push(payload),
                Event::Query(end) => return (answers, end),
                other => panic!("{other}"),
            }
        }
    }
    panic!("the query does not end")
}

fn reply(sim: &mut Sim, node: usize, question: QuestionId, answer: Option<Vec<u8>>) {
    let replied = sim.command(node, |node, now| match &answer {
        Some(answer) => node.answer(now, question, answer),
        None => node.decline(now, question),
    });
    assert_eq!(replied, Ok(()));
    let again = sim.command(node, |node, now| node.answer(now, question, b"more"));
    assert_eq!(again, Err(CommandError::QuestionOver));
}

fn ask(sim: &mut Sim, targets: &Targets) {
    let asked = sim.command(0, |node, now| node.query(now, topic(), b"free?", targets, 5 * SECOND));
    asked.unwrap();
}

#[test]
fn query_to_all_ends_with_last_answer() {
    for (nodes, loss) in [(5, 0.0), (200, 0.0), (200, 0.1)] {
        let mut sim = cluster(nodes, 1, loss);
        let begun = sim.now();
        ask(&mut sim, &Targets::All);
        let (answers, end) = run(&mut sim, |node| (node % 4 != 3).then(|| node.to_string().into()));
        let took = sim.now().saturating_duration_since(begun);
        let QueryEvent::Finished { answered, declined, silent, .. } = end else { panic!("{end}") };
        assert_eq!((answered + declined, silent.len()), (nodes, 0), "{nodes} nodes");
        assert_eq!(declined, nodes / 4);
        assert_eq!(answers.iter().collect::<BTreeSet<_>>().len(), answered);
        assert!(took < SECOND, "{took:?}");
    }
}

/// A host with two addresses, or one behind a NAT, may send from another address than it advertises.
#[test]
fn member_behind_a_nat_sends_and_answers_queries() {
    for elsewhere in [0, 1] {
        let mut sim = cluster(5, 3, 0.0);
        sim.apply(&Fault::Translate { node: elsewhere, source: 500 });
        ask(&mut sim, &Targets::All);
        let (answers, end) = run(&mut sim, |node| Some(node.to_string().into()));
        let QueryEvent::Finished { silent, .. } = end else { panic!("{end}") };
        assert_eq!((answers.len(), silent), (5, vec![]), "node {elsewhere} is behind a NAT");
    }
}

#[test]
fn query_reports_dead_members_as_silent_and_delivers_large_answers() {
    let mut sim = cluster(30, 2, 0.05);
    sim.crash(7);
    let targets = Targets::Members((5..9).map(|node| sim.id(node)).collect());
    let dead = sim.id(7);
    ask(&mut sim, &targets);
    let large = vec![5; 60_000];
    let (answers, end) = run(&mut sim, |_| Some(large.clone()));
    let QueryEvent::Finished { answered, silent, .. } = end else { panic!("{end}") };
    assert_eq!((answered, silent), (3, vec![dead]));
    assert!(answers.iter().all(|answer| *answer == large));
}

#[test]
fn member_without_topic_declines_at_once() {
    let mut sim = cluster(10, 3, 0.0);
    for node in 0..10 {
        sim.command(node, |node, _| node.refuse_queries(topic()));
    }
    ask(&mut sim, &Targets::Random(4));
    let (answers, end) = run(&mut sim, |node| panic!("node {node} was asked"));
    let QueryEvent::Finished { answered, declined, silent, .. } = end else { panic!("{end}") };
    assert_eq!((answers.len(), answered, declined, silent.len()), (0, 0, 4, 0));
}

#[test]
fn many_short_queries_in_turn_are_all_answered() {
    let mut sim = cluster(5, 4, 0.0);
    for _ in 0..200 {
        ask(&mut sim, &Targets::All);
        let (answers, end) = run(&mut sim, |_| Some(b"1".to_vec()));
        let QueryEvent::Finished { silent, .. } = end else { panic!("{end}") };
        assert_eq!((answers.len(), silent), (5, vec![]));
    }
}

#[test]
fn largest_query_reaches_each_member_directly_and_by_broadcast() {
    for nodes in [3, 80] {
        let mut sim = cluster(nodes, 1, 0.0);
        let mut ask = |payload: &[u8]| {
            sim.command(0, |node, now| node.query(now, topic(), payload, &Targets::All, 5 * SECOND))
        };
        assert_eq!(ask(&[7; 1_051]), Err(CommandError::TooLarge { limit: 1_050 }));
        ask(&[7; 1_050]).unwrap();
        sim.run_for(SECOND / 10);
        let whole = sim.take_log().into_iter().filter(|logged| {
            matches!(&logged.event, Event::Query(QueryEvent::Asked { payload, .. }) if *payload == [7; 1_050])
        });
        assert_eq!(whole.count(), nodes);
    }
}
