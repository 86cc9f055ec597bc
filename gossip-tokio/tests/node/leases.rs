//! Acquiring and losing leases.

use std::time::Duration;

use gossip_core::CommandError;
use gossip_driver::lease::{LeaseError, LeaseWarning};
use gossip_driver::{Error, Gossip, Warning};
use tokio::time::{Instant, timeout};

use crate::net::{Net, id};
use crate::wait::{done, joins, until, warning};

const DURATION: Duration = Duration::from_secs(2);

/// Starts a cluster whose first three nodes have seats.
async fn cluster(net: &Net, size: usize, duration: Duration) -> Vec<Gossip> {
    let mut nodes = Vec::new();
    for index in 0..size {
        let node = net.node(index as u128 + 1).lease_duration(duration);
        let node = if index < 3 { node.seat(index, 3) } else { node };
        nodes.push(node.start().await.unwrap());
    }
    for node in &nodes[1..] {
        joins(node, &nodes[0]).await;
    }
    nodes
}

#[tokio::test(start_paused = true)]
async fn lease_passes_from_holder_to_holder() {
    let net = Net::new();
    let nodes = cluster(&net, 5, DURATION).await;
    let acquire = |index: usize| nodes[index].lease("janitor").acquire();
    let first = done(acquire(3)).await.unwrap();
    until(&nodes[0], |node| node.keys().get(&id(4), b"gossip/lease/janitor").is_some()).await;
    assert_eq!(nodes[0].lease("janitor").holder(), Some(id(4)));

    // Renewals outlast the duration, and keep other members and other callers out.
    let same_node = acquire(3);
    assert!(timeout(DURATION, acquire(4)).await.is_err());
    assert!(first.is_held() && first.remaining() < DURATION);
    assert!(done(nodes[4].lease("another name").acquire()).await.is_ok());

    let first_term = first.term();
    let lost = first.lost();
    drop(first);
    done(lost).await;
    let second = done(same_node).await.unwrap();
    assert!(second.term() > first_term);

    let waiting = acquire(4);
    done(nodes[3].leave()).await;
    let third = done(waiting).await.unwrap();
    assert!(!second.is_held() && third.term() > second.term());
    assert_eq!(done(acquire(3)).await.unwrap_err(), LeaseError::Command(CommandError::Stopped));

    // A crash releases nothing.
    let waiting = acquire(0);
    done(nodes[4].shutdown()).await;
    done(third.lost()).await;
    assert!(done(waiting).await.unwrap().term() > third.term());
}

#[tokio::test(start_paused = true)]
async fn leaving_node_waits_for_its_holder() {
    let net = Net::new();
    let duration = 2 * DURATION;
    let nodes = cluster(&net, 4, duration).await;
    let lease = done(nodes[3].lease("janitor").acquire()).await.unwrap();
    let next = nodes[0].lease("janitor").acquire();
    let begun = Instant::now();
    let leaving = nodes[3].leave();
    assert!(!lease.is_held());
    let _next = done(next).await.unwrap();
    assert!(begun.elapsed() >= duration / 4, "the holder has had no time to stop");
    done(leaving).await;
}

#[tokio::test(start_paused = true)]
async fn single_voter_with_files_grants_its_own_lease() {
    let net = Net::new();
    let folder = tempfile::tempdir().unwrap();
    let node =
        net.node(1).snapshot(folder.path().join("snapshot")).keys_file(folder.path().join("keys"));
    let node = node.seat(0, 1).lease_duration(DURATION / 4).start().await.unwrap();
    assert!(done(node.lease("janitor").acquire()).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn minority_of_seats_holds_no_lease() {
    let net = Net::new();
    let nodes = cluster(&net, 3, DURATION / 2).await;
    let mut events = nodes[0].events();
    let lease = done(nodes[0].lease("janitor").acquire()).await.unwrap();
    for node in &nodes[1..] {
        done(node.shutdown()).await;
    }
    done(lease.lost()).await;
    assert!(!lease.is_held());

    let waiting = nodes[0].lease("janitor").acquire();
    let missing =
        LeaseWarning::NoMajority { name: "janitor".into(), count: 3, missing: vec![1, 2] };
    assert_eq!(warning(&mut events).await, Warning::Lease(missing));
    done(nodes[0].shutdown()).await;
    assert_eq!(done(waiting).await.unwrap_err(), LeaseError::Command(CommandError::Stopped));
}

#[tokio::test(start_paused = true)]
async fn invalid_seat_or_lease_name_is_refused() {
    let net = Net::new();
    let started = net.node(1).seat(3, 3).start().await;
    assert!(matches!(started, Err(Error::Lease(LeaseError::Seat))));
    let started = net.node(1).lease_duration(Duration::ZERO).start().await;
    assert!(matches!(started, Err(Error::Lease(LeaseError::Duration))));
    let node = net.node(1).start().await.unwrap();
    assert_eq!(done(node.lease("").acquire()).await.unwrap_err(), LeaseError::Name);
}
