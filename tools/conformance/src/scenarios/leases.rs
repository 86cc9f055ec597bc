use std::time::{Duration, Instant};

use gossip_core::CommandError;
use gossip_driver::{Error, Gossip, LeaseError, LeaseWarning, Warning};

use crate::Adapter;
use crate::adapter::id;
use crate::wait::{done, joins, until, warning};

/// Short enough for a test, and long enough for a busy machine to renew in time.
const DURATION: Duration = Duration::from_secs(2);

/// Starts a cluster whose first three nodes have seats.
fn cluster(adapter: Adapter, size: usize, duration: Duration) -> Vec<Gossip> {
    let start = |index: usize| {
        let node = adapter.node(index as u128 + 1).lease_duration(duration);
        if index < 3 { node.seat(index, 3) } else { node }.start().unwrap()
    };
    let nodes: Vec<_> = (0..size).map(start).collect();
    nodes[1..].iter().for_each(|node| joins(node, &nodes[0]));
    nodes
}

pub(super) fn lease_passes_from_holder_to_holder(adapter: Adapter) {
    let nodes = cluster(adapter, 5, DURATION);
    let acquire = |index: usize| nodes[index].lease("janitor").acquire();
    let first = done(acquire(3)).unwrap();
    until(&nodes[0], |node| node.keys().get(&id(4), b"gossip/lease/janitor").is_some());
    assert_eq!(nodes[0].lease("janitor").holder(), Some(id(4)));

    // Renewals outlast the duration, and keep other members and other callers out.
    let same_node = acquire(3);
    assert!(acquire(4).wait_timeout(DURATION).is_none());
    assert!(first.is_held() && first.remaining() < DURATION);
    assert!(done(nodes[4].lease("another name").acquire()).is_ok());

    let (first_term, lost) = (first.term(), first.lost());
    drop(first);
    done(lost);
    let second = done(same_node).unwrap();
    assert!(second.term() > first_term);

    let waiting = acquire(4);
    done(nodes[3].leave());
    let third = done(waiting).unwrap();
    assert!(!second.is_held() && third.term() > second.term());
    assert_eq!(done(acquire(3)).unwrap_err(), LeaseError::Command(CommandError::Stopped));

    // A crash releases nothing.
    let waiting = acquire(0);
    done(nodes[4].shutdown());
    done(third.lost());
    assert!(done(waiting).unwrap().term() > third.term());
}

pub(super) fn leaving_node_waits_for_its_holder(adapter: Adapter) {
    let duration = 2 * DURATION;
    let nodes = cluster(adapter, 4, duration);
    let lease = done(nodes[3].lease("janitor").acquire()).unwrap();
    let (next, begun) = (nodes[0].lease("janitor").acquire(), Instant::now());
    let leaving = nodes[3].leave();
    assert!(!lease.is_held());
    let _next = done(next).unwrap();
    assert!(begun.elapsed() >= duration / 4, "the holder has had no time to stop");
    done(leaving);
}

pub(super) fn seat_with_files_grants_its_own_node(adapter: Adapter) {
    let folder = tempfile::tempdir().unwrap();
    let node = adapter.node(1).snapshot(folder.path().join("snapshot")).keys_file(folder.path().join("keys"));
    let node = node.seat(0, 1).lease_duration(DURATION / 4).start().unwrap();
    assert!(done(node.lease("janitor").acquire()).is_ok());
}

pub(super) fn minority_of_seats_holds_no_lease(adapter: Adapter) {
    let nodes = cluster(adapter, 3, DURATION / 2);
    let mut events = nodes[0].events();
    let lease = done(nodes[0].lease("janitor").acquire()).unwrap();
    nodes[1..].iter().for_each(|node| done(node.shutdown()));
    done(lease.lost());
    assert!(!lease.is_held());

    let waiting = nodes[0].lease("janitor").acquire();
    let missing = LeaseWarning::NoMajority { name: "janitor".into(), count: 3, missing: vec![1, 2] };
    assert_eq!(warning(&mut events), Warning::Lease(missing));
    done(nodes[0].shutdown());
    assert_eq!(done(waiting).unwrap_err(), LeaseError::Command(CommandError::Stopped));
}

pub(super) fn wrong_seat_or_lease_name_is_refused(adapter: Adapter) {
    let started = adapter.node(1).seat(3, 3).start();
    assert!(matches!(started, Err(Error::Lease(LeaseError::Seat))));
    let started = adapter.node(1).lease_duration(Duration::ZERO).start();
    assert!(matches!(started, Err(Error::Lease(LeaseError::Duration))));
    let node = adapter.node(1).start().unwrap();
    assert_eq!(done(node.lease("").acquire()).unwrap_err(), LeaseError::Name);
}
