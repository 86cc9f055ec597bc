//! The ends that the application waits for, and the ends of time.

use super::*;
use crate::{Config, Delivery, Event, QueryEvent, Targets, Topic};

/// Drives the node once per second, however early its deadline is. Returns each event with its time.
fn throttled(node: &mut Node<u32>, begin: Instant) -> Vec<(u64, Event<u32>)> {
    let mut told = Vec::new();
    for second in 1..=60 {
        drain(node, begin);
        while node.poll_request(begin, &mut Vec::new()).is_some() {}
        node.handle_timeout(begin + Duration::from_secs(second));
        told.extend(events(node).into_iter().map(|event| (second, event)));
    }
    told
}

#[test]
fn late_driver_does_not_extend_application_timeouts() {
    let mut node = taught(1, Config::lan());
    let config = node.config().clone();
    let seconds = |limit: Duration| limit.as_secs()..=limit.as_secs() + 1;
    let limit = Duration::from_secs(5);
    node.join(at(2), [9]);
    node.query(at(2), Topic::new("disk"), b"free?", &Targets::Random(1), limit).unwrap();
    node.send(at(2), id(1), b"hello", Delivery::Request).unwrap();
    let told = throttled(&mut node, at(2));
    let end = |is_end: fn(&Event<u32>) -> bool| {
        told.iter().find(|(_, event)| is_end(event)).expect("it ends").0
    };
    let join = end(|event| matches!(event, Event::Join(JoinEvent::Finished { .. })));
    assert!(seconds(config.join.timeout).contains(&join), "{join}");
    let query = end(|event| matches!(event, Event::Query(QueryEvent::Finished { .. })));
    assert!(seconds(limit).contains(&query), "{query}");
    let request = end(|event| matches!(event, Event::Message(MessageEvent::Failed { .. })));
    assert!(seconds(config.requests.timeout).contains(&request), "{request}");

    let mut node = taught(1, Config::lan());
    node.leave(at(2));
    let told = throttled(&mut node, at(2));
    let (left, _) =
        told.iter().find(|(_, event)| *event == Event::Local(LocalEvent::Left)).unwrap();
    // Each of two stages ends at the next visit.
    assert!(*left <= config.leave_timeout.as_secs() + 2, "{left}");
}

#[test]
fn leaving_finishes_queries_and_later_joins() {
    let mut node = taught(1, Config::lan());
    let limit = Duration::from_hours(1);
    node.query(at(2), Topic::new("disk"), b"free?", &Targets::Random(1), limit).unwrap();
    node.leave(at(2));
    let told = throttled(&mut node, at(2));
    assert!(node.is_stopped());
    let is_end = |event: &Event<u32>| matches!(event, Event::Query(QueryEvent::Finished { .. }));
    assert!(told.iter().any(|(_, event)| is_end(event)), "{told:?}");

    node.join(at(61_000), [9]);
    assert!(drain(&mut node, at(61_000)).is_empty());
    let told = events(&mut node);
    assert!(matches!(told[..], [Event::Join(JoinEvent::Finished { .. })]), "{told:?}");
}

#[test]
fn no_timer_is_due_after_the_last_instant() {
    for config in [Config::lan(), Config::lan().swim()] {
        let mut node = taught(5, config);
        node.join(at(2), [9]);
        let end = Instant::from_micros(u64::MAX);
        for _ in 0..3 {
            node.handle_timeout(end);
            drain(&mut node, end);
        }
        assert!(node.poll_timeout().is_none_or(|due| due > Instant::LAST));
    }
}
