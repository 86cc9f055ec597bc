//! Waits with a time limit.

use std::time::Duration;

use gossip_core::{NodeId, Status};
use gossip_driver::{Event, Events, Gossip, MessageEvent, Node, Update, Warning};

/// Time limit of a wait, in virtual time.
pub(crate) const TIMEOUT: Duration = Duration::from_mins(2);

/// Waits for an operation and returns its result.
pub(crate) async fn done<F: Future>(operation: F) -> F::Output {
    tokio::time::timeout(TIMEOUT, operation).await.expect("it takes too long")
}

/// Waits until a condition holds.
pub(crate) async fn until(node: &Gossip, condition: impl Fn(&Node) -> bool + Send + 'static) {
    assert!(done(node.until(condition)).await, "the node has stopped");
}

/// Waits until `node` sees `member` in this state.
pub(crate) async fn sees(node: &Gossip, member: NodeId, status: Status) {
    until(node, move |node| node.member(&member).is_some_and(|m| m.status() == status)).await;
}

/// Joins through `seed`, which must answer.
pub(crate) async fn joins(node: &Gossip, seed: &Gossip) {
    let outcomes = done(node.join([*seed.local().address()])).await;
    let result = outcomes[0].result.as_ref();
    assert_eq!(*result.expect("the seed answers"), seed.id());
}

/// Waits for the next update.
pub(crate) async fn update(events: &mut Events) -> Update {
    done(events.next()).await.expect("there is one")
}

/// Waits for the first event that `pick` accepts.
pub(crate) async fn event<T>(events: &mut Events, pick: impl Fn(Event) -> Option<T>) -> T {
    loop {
        match update(events).await {
            Update::Event(event) => {
                if let Some(picked) = pick(event) {
                    return picked;
                }
            }
            Update::Snapshot(_) | Update::Warning(_) => {}
            other => panic!("{other:?}"),
        }
    }
}

/// Waits for the next warning.
pub(crate) async fn warning(events: &mut Events) -> Warning {
    loop {
        match update(events).await {
            Update::Warning(warning) => return warning,
            Update::Snapshot(_) | Update::Event(_) => {}
            other => panic!("{other:?}"),
        }
    }
}

/// Waits for the next message. Returns its sender and payload.
pub(crate) async fn message(events: &mut Events) -> (NodeId, Vec<u8>) {
    event(events, |event| match event {
        Event::Message(MessageEvent::Received { from, payload }) => Some((from, payload)),
        _ => None,
    })
    .await
}
