//! Reliable payloads and the subscribers to events.

use std::iter::from_fn;
use std::time::Duration;

use futures_lite::future::{block_on, poll_once};
use gossip_core::{CommandError, Config};

use super::{Nodes, STEP, cluster, deliver_datagrams, deliver_requests, gossip, run, run_with};
use crate::direct::SendError;
use crate::{Event, Events, Gossip, MessageEvent, Pending, Update};

const SECOND: Duration = Duration::from_secs(1);

fn send(nodes: &Nodes, payload: &[u8]) -> Pending<Result<(), SendError>> {
    let sent = gossip(nodes, 0).send_reliable(gossip(nodes, 1).id(), payload, 10 * SECOND);
    run(nodes, STEP);
    sent
}

/// Empties a subscription that has not lagged, and counts its payloads.
fn count_payloads(events: &mut Events) -> usize {
    from_fn(|| events.try_next())
        .inspect(|update| assert!(!matches!(update, Update::Lagged { .. })))
        .filter(|update| {
            matches!(update, Update::Event(Event::Message(MessageEvent::Received { .. })))
        })
        .count()
}

#[test]
fn slow_subscriber_does_not_block_a_burst_of_payloads() {
    let nodes = cluster(2, &Config::lan());
    let receiver = gossip(&nodes, 1);
    let mut worker = receiver.events();
    let mut observer = receiver.events();
    let batch = Gossip::EVENTS / 2;
    for round in 0..4 {
        let send = |_| gossip(&nodes, 0).send_reliable(receiver.id(), b"job", SECOND);
        let _sends = Vec::from_iter((0..batch).map(send));
        gossip(&nodes, 0).set_meta(&[round]).unwrap();
        run(&nodes, STEP);
        assert_eq!(count_payloads(&mut worker), batch);
    }
    assert_eq!(count_payloads(&mut observer), 4 * batch);
}

#[test]
fn payload_is_retried_until_a_full_subscriber_reads() {
    let nodes = cluster(2, &Config::lan());
    let mut events = gossip(&nodes, 1).events();
    let payload = vec![7; 1_048_000];
    let sends = Vec::from_iter((0..17).map(|_| send(&nodes, &payload)));
    assert_eq!(count_payloads(&mut events), 16);
    run(&nodes, SECOND);
    assert_eq!(count_payloads(&mut events), 1);
    assert!(sends.into_iter().all(|sent| sent.wait_timeout(Duration::ZERO) == Some(Ok(()))));
}

#[test]
fn payload_with_zero_timeout_arrives_unless_it_has_to_wait() {
    let nodes = cluster(2, &Config::lan());
    let receiver = gossip(&nodes, 1);
    let mut events = receiver.events();
    let send = || gossip(&nodes, 0).send_reliable(receiver.id(), b"job", Duration::ZERO);
    let started = Vec::from_iter((0..16).map(|_| send()));
    let queued = send();
    run(&nodes, SECOND);
    assert_eq!(count_payloads(&mut events), 16);
    for sent in started {
        assert_eq!(sent.wait_timeout(Duration::ZERO), Some(Err(SendError::Unconfirmed)));
    }
    assert_eq!(queued.wait_timeout(Duration::ZERO), Some(Err(SendError::TimedOut)));
}

#[test]
fn shutdown_tells_a_queued_send_that_it_was_not_sent() {
    let nodes = cluster(2, &Config::lan());
    let send = |_| gossip(&nodes, 0).send_reliable(gossip(&nodes, 1).id(), b"job", SECOND);
    let sends = Vec::from_iter((0..17).map(send));
    nodes[0].1.guard.engine().shared.lock().shut_down_node();
    let results = Vec::from_iter(sends.into_iter().map(|sent| sent.wait_timeout(Duration::ZERO)));
    assert_eq!(results[15], Some(Err(SendError::Unconfirmed)));
    assert_eq!(results[16], Some(Err(SendError::Command(CommandError::Stopped))));
}

#[test]
fn queued_send_waits_for_a_refutation_until_the_request_timeout_after_the_death() {
    let nodes = cluster(3, &Config::lan());
    let _inbox = gossip(&nodes, 2).events();
    let sender = gossip(&nodes, 0);
    let send = || sender.send_reliable(gossip(&nodes, 2).id(), b"job", 60 * SECOND);
    let started = Vec::from_iter((0..16).map(|_| send()));
    let mut queued = send();
    let run_without_receiver = |time| run_with(&nodes[..2], time, deliver_datagrams);
    while sender.live_peer_count() == 2 {
        run_without_receiver(STEP);
    }
    run_without_receiver(5 * SECOND);
    deliver_requests(nodes[0].0, nodes[0].1.guard.engine(), &nodes);
    assert!(started.into_iter().all(|sent| sent.wait_timeout(Duration::ZERO) == Some(Ok(()))));

    run_without_receiver(5 * SECOND - 2 * STEP);
    assert_eq!(block_on(poll_once(&mut queued)), None);
    run_without_receiver(3 * STEP);
    assert_eq!(
        queued.wait_timeout(Duration::ZERO),
        Some(Err(SendError::Command(CommandError::NotLive)))
    );
}
