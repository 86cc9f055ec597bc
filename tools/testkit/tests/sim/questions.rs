//! A member receives a query once, and can answer until the query ends.

use std::time::Duration;

use gossip_core::events::{QueryId, QuestionId};
use gossip_core::{CommandError, Config, Event, Order, QueryEvent, Targets, Topic};
use gossip_sim::{Latency, Network, Sim, SimConfig};

const SECOND: Duration = Duration::from_secs(1);
const MILLI: Duration = Duration::from_millis(1);

fn topic() -> Topic {
    Topic::new("job")
}

/// A cluster in which one node accepts queries.
fn cluster(nodes: usize, accepts: usize, setup: SimConfig) -> Sim {
    let mut sim = Sim::formed_cluster(nodes, setup, &Config::lan());
    sim.run_for(5 * SECOND);
    sim.command(accepts, |node, _| node.accept_queries(topic()));
    sim.record(|logged| matches!(logged.event, Event::Query(_)));
    sim
}

/// Sends a query from node 0 to all members.
fn ask(sim: &mut Sim, timeout: Duration) -> QueryId {
    let all = Targets::All;
    sim.command(0, |node, now| node.query(now, topic(), b"done?", &all, timeout)).unwrap()
}

/// Lets node 0 cancel a query, and notify the others immediately.
fn cancel(sim: &mut Sim, id: QueryId) {
    sim.command(0, |node, now| {
        node.cancel_query(id);
        node.handle_timeout(now);
    });
}

/// Publishes on node 0 until it meets backpressure.
fn fill_window(sim: &mut Sim) {
    sim.command(0, |node, now| {
        while node.publish(now, Topic::new("events"), &[0; 1_000], Order::Fifo).is_ok() {}
    });
}

/// Returns the queries that an application has received.
fn questions(sim: &Sim) -> Vec<QuestionId> {
    let asked = sim.log().iter().filter_map(|logged| match logged.event {
        Event::Query(QueryEvent::Asked { question, .. }) => Some(question),
        _ => None,
    });
    asked.collect()
}

fn answer(sim: &mut Sim, node: usize, question: QuestionId) -> Result<(), CommandError> {
    sim.command(node, |node, now| node.answer(now, question, b"yes"))
}

fn is_answered(sim: &Sim) -> bool {
    let is_answer = |event: &Event<_>| matches!(event, Event::Query(QueryEvent::Answered { .. }));
    sim.log().iter().any(|logged| is_answer(&logged.event))
}

#[test]
fn long_running_query_is_delivered_once_and_accepts_a_late_answer() {
    let network = Network { latency: Latency::Constant(150 * MILLI), ..Network::lan() };
    let mut sim = cluster(2, 1, SimConfig::new(1).network(network));
    ask(&mut sim, 900 * SECOND);
    sim.run_for(890 * SECOND);
    assert_eq!(questions(&sim).len(), 1);
    let question = questions(&sim)[0];
    assert_eq!(answer(&mut sim, 1, question), Ok(()));
    sim.run_for(SECOND);
    assert!(is_answered(&sim));
}

#[test]
fn late_answer_survives_a_lost_datagram() {
    // The second answer is lost shortly before the end.
    for (before, after) in [(60, 61), (590, 9)] {
        let mut sim = cluster(5, 1, SimConfig::new(2));
        ask(&mut sim, 600 * SECOND);
        sim.run_for(before * SECOND);
        sim.set_link_loss(1, 0, 1.0);
        let question = questions(&sim)[0];
        answer(&mut sim, 1, question).unwrap();
        sim.run_for(50 * MILLI);
        sim.set_link_loss(1, 0, 0.0);
        sim.run_for(after * SECOND);
        assert!(is_answered(&sim), "after {before} s");
    }
}

#[test]
fn late_duplicate_does_not_deliver_a_query_again() {
    let slow = Network { duplicate: 1.0, reorder: 0.5, ..Network::lan() };
    let mut sim = cluster(2, 1, SimConfig::new(3).network(slow));
    for count in 1..=100 {
        ask(&mut sim, 10 * MILLI);
        sim.run_for(SECOND);
        assert!(questions(&sim).len() <= count);
    }
    assert!(questions(&sim).len() > 50);
}

#[test]
fn paused_sender_does_not_deliver_its_query_again() {
    let mut sim = cluster(3, 1, SimConfig::new(4));
    ask(&mut sim, 5 * SECOND);
    sim.run_for(3 * MILLI);
    sim.cut(|from, to| from == 0 || to == 0);
    sim.pause(0);
    let question = questions(&sim)[0];
    answer(&mut sim, 1, question).unwrap();
    sim.run_for(10 * SECOND);
    sim.heal();
    sim.resume(0);
    sim.run_for(10 * SECOND);
    assert_eq!(questions(&sim).len(), 1);
}

#[test]
fn broadcast_query_is_not_delivered_after_its_timeout() {
    let mut sim = cluster(70, 3, SimConfig::new(5));
    sim.cut(|from, to| from == 3 || to == 3);
    ask(&mut sim, 2 * SECOND);
    sim.run_for(10 * SECOND);
    sim.heal();
    sim.run_for(30 * SECOND);
    assert_eq!(questions(&sim), []);
}

#[test]
fn node_under_backpressure_receives_its_own_query_once() {
    let mut sim = cluster(70, 0, SimConfig::new(6));
    fill_window(&mut sim);
    ask(&mut sim, 30 * SECOND);
    assert_eq!(questions(&sim).len(), 1);
    sim.run_for(40 * SECOND);
    assert_eq!(questions(&sim).len(), 1);
}

#[test]
fn members_learn_that_a_query_was_cancelled() {
    for (nodes, may_publish) in [(2, true), (70, true), (70, false)] {
        let mut sim = cluster(nodes, 1, SimConfig::new(7));
        for node in 0..nodes {
            sim.command(node, |node, _| node.accept_queries(topic()));
        }
        let id = ask(&mut sim, 60 * SECOND);
        sim.run_for(SECOND);
        if !may_publish {
            fill_window(&mut sim);
        }
        sim.command(0, |node, _| node.cancel_query(id));
        // The next input may be two probe intervals away.
        sim.run_for(2 * SECOND);
        let question = questions(&sim)[0];
        assert_eq!(answer(&mut sim, 1, question), Err(CommandError::QuestionOver), "{nodes} nodes");
    }
}

#[test]
fn cancelled_queries_do_not_count_against_the_limit() {
    for lost in [0.0, 1.0] {
        let mut sim = cluster(2, 1, SimConfig::new(8));
        for _ in 0..100 {
            let id = ask(&mut sim, 60 * SECOND);
            sim.run_for(10 * MILLI);
            sim.set_link_loss(0, 1, lost);
            cancel(&mut sim, id);
            sim.run_for(10 * MILLI);
            sim.set_link_loss(0, 1, 0.0);
        }
        assert_eq!(questions(&sim).len(), 100, "{lost} of the cancellations are lost");
        let last = questions(&sim)[99];
        let expected = if lost > 0.0 { Ok(()) } else { Err(CommandError::QuestionOver) };
        assert_eq!(answer(&mut sim, 1, last), expected);
    }
}
