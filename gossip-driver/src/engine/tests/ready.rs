//! Readiness.

use super::*;
use crate::error::{NotReady, NotReadyCause};
use crate::files::Snapshot;
use crate::testing::logged::capture_warnings;

const LONG: Duration = Duration::from_secs(60);

/// Returns the outcome if the wait is over.
fn outcome(pending: &mut Pending<Result<(), NotReady>>) -> Option<Result<(), NotReady>> {
    let mut cx = std::task::Context::from_waker(std::task::Waker::noop());
    match std::pin::Pin::new(pending).poll(&mut cx) {
        std::task::Poll::Ready(outcome) => Some(outcome),
        std::task::Poll::Pending => None,
    }
}

fn joiner() -> (SocketAddr, Prepared) {
    start("127.0.0.9:7946", |builder| builder.seeds([SEED]))
}

#[test]
fn node_without_other_seeds_is_ready_at_once() {
    for seeds in [&[][..], &[SEED]] {
        let (_, node) = start(SEED, |builder| builder.seeds(seeds));
        drop(node.handle.join(seeds));
        assert!(node.handle.is_ready());
        assert_eq!(outcome(&mut node.handle.ready(Duration::ZERO)), Some(Ok(())));
    }
}

#[test]
fn timed_out_join_does_not_make_the_node_ready() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("snapshot");
    let members = vec![SEED.parse().unwrap()];
    Snapshot::new(NodeId::from_u128(7), gossip_core::Epoch::default(), members)
        .save(&file)
        .unwrap();
    let nodes = vec![
        joiner(),
        start("127.0.0.2:7946", |builder| builder.seeds(["127.0.0.2:7946", SEED])),
        start("127.0.0.3:7946", |builder| builder.snapshot(&file)),
        start("127.0.0.4:7946", |builder| builder),
    ];
    drop(gossip(&nodes, 3).join([SEED]));
    let mut waits: Vec<_> = nodes.iter().map(|(_, node)| node.handle.ready(LONG)).collect();
    run(&nodes, LONG / 2);
    assert!(nodes.iter().all(|(_, node)| node.handle.is_settled() && !node.handle.is_ready()));
    assert!(waits.iter_mut().all(|wait| outcome(wait).is_none()));
    run(&nodes, LONG / 2);
    assert!(waits.iter_mut().all(|wait| outcome(wait) == Some(Err(NotReady::NoMember))));
}

#[test]
fn node_is_ready_with_all_keys_while_all_nodes_write() {
    let mut nodes = cluster(3, &Config::lan());
    for number in 0..1_000 {
        gossip(&nodes, 1).keys().set(Scope::Shared, format!("old/{number}"), [0; 500]).unwrap();
    }
    nodes.push(joiner());
    let mut wait = gossip(&nodes, 3).ready(LONG);
    let ready = (0_u32..).find_map(|step| {
        for (_, node) in &nodes {
            node.handle.keys().set(Scope::Own, "load", step.to_le_bytes()).unwrap();
        }
        run(&nodes, STEP);
        outcome(&mut wait)
    });
    assert_eq!(ready, Some(Ok(())));
    let joiner = gossip(&nodes, 3);
    assert!(joiner.is_ready() && joiner.live_peer_count() == 3);
    assert_eq!(joiner.keys().all().iter().filter(|key| key.owner.is_none()).count(), 1_000);
}

#[test]
fn late_seed_makes_the_node_ready_with_its_keys() {
    let mut nodes = vec![joiner()];
    let mut wait = gossip(&nodes, 0).ready(Duration::MAX);
    run(&nodes, LONG);
    nodes.push(start(SEED, |builder| builder));
    nodes[1].1.guard.engine().link.clock.advance_wall_clock(LONG);
    gossip(&nodes, 1).keys().set(Scope::Shared, "a", "1").unwrap();
    let ready = (0..100).find_map(|_| {
        run(&nodes, STEP);
        outcome(&mut wait)
    });
    assert_eq!(ready, Some(Ok(())));
    assert!(gossip(&nodes, 0).keys().get_shared("a").is_some());
}

#[test]
fn error_names_what_is_missing() {
    let mut nodes = cluster(2, &Config::lan());
    run(&nodes, LONG);
    // No datagram is carried, so the peer does not confirm the keys.
    assert_eq!(
        outcome(&mut gossip(&nodes, 1).ready(Duration::ZERO)),
        Some(Err(NotReady::KeysNotConverged))
    );
    nodes.push(start("127.0.0.9:7946", |builder| builder.seeds([SEED, "127.0.0.8:7946"])));
    let (mut short, mut long) = (gossip(&nodes, 2).ready(5 * STEP), gossip(&nodes, 2).ready(LONG));
    run(&nodes, LONG);
    assert_eq!(outcome(&mut short), Some(Err(NotReady::MembersNotConverged)));
    assert_eq!(outcome(&mut long), Some(Ok(())));

    let mut wait = gossip(&nodes, 2).ready(LONG);
    drop(gossip(&nodes, 2).leave());
    assert_eq!(outcome(&mut wait), Some(Err(NotReady::Stopped)));
    assert!(!gossip(&nodes, 2).is_ready());
}

#[test]
fn readiness_survives_changes_and_the_loss_of_the_last_peer() {
    let mut nodes = cluster(2, &Config::lan());
    run(&nodes, LONG);
    gossip(&nodes, 1).set_tag("a", "1").unwrap();
    assert!(gossip(&nodes, 1).is_ready() && !gossip(&nodes, 1).is_settled());
    drop(nodes.remove(0));
    run(&nodes, 5 * LONG);
    assert_eq!((gossip(&nodes, 0).live_peer_count(), gossip(&nodes, 0).is_ready()), (0, true));
    assert_eq!(outcome(&mut gossip(&nodes, 0).ready(Duration::ZERO)), Some(Ok(())));

    drop(gossip(&nodes, 0).join([SEED]));
    let mut wait = gossip(&nodes, 0).ready(LONG);
    assert!(gossip(&nodes, 0).is_ready());
    assert_eq!(outcome(&mut wait), None, "the join may bring new keys");
    run(&nodes, LONG / 2);
    assert_eq!(outcome(&mut wait), Some(Ok(())));
}

#[test]
fn seedless_survivor_stays_ready_after_a_failed_join() {
    let mut nodes = cluster(2, &Config::lan());
    nodes.truncate(1);
    run(&nodes, LONG);
    assert!(gossip(&nodes, 0).is_ready());
    drop(gossip(&nodes, 0).join(["127.0.0.2:7946"]));
    let mut wait = gossip(&nodes, 0).ready(LONG);
    run(&nodes, LONG);
    assert_eq!(outcome(&mut wait), Some(Ok(())));
    assert!(gossip(&nodes, 0).is_ready());
}

#[test]
fn isolated_node_stays_ready_and_waits_only_for_listed_peers() {
    let nodes = cluster(3, &with_isolation_timeout());
    let survivor = gossip(&nodes, 2);
    run(&nodes, LONG);
    run(&nodes[2..], LONG / 3);
    assert!(survivor.read(Node::is_isolated) && survivor.is_ready());
    let barrier = survivor.engine().shared.command(|state, now| state.node.keys_barrier(now));
    let mut wait = survivor.ready(LONG);
    run(&nodes[2..], LONG / 10);
    assert_eq!(outcome(&mut wait), None);

    run(&nodes[2..], LONG / 2);
    assert_eq!((survivor.live_peer_count(), survivor.is_ready()), (0, true));
    assert_eq!(outcome(&mut wait), Some(Ok(())));
    assert!(!survivor.read(|node| node.keys().has_passed(barrier)));
}

#[test]
fn dropped_wait_leaves_no_deadline() {
    let (_, node) = joiner();
    let deadline = || node.guard.engine().shared.view(|state| state.readiness.deadline());
    let wait = node.handle.ready(LONG);
    assert!(deadline().is_some());
    drop(wait);
    assert_eq!(deadline(), None);
}

/// Returns a seed, and a voter that has converged with it and votes 8 s later.
fn with_new_voter() -> Nodes {
    let voter = |builder: Builder<Options>| builder.lease_duration(Duration::from_secs(10));
    let nodes = vec![
        start(SEED, |builder| voter(builder).seat(0, 3)),
        start("127.0.0.2:7946", |builder| voter(builder).seat(1, 3).seeds([SEED])),
    ];
    run(&nodes, Duration::from_secs(2));
    assert!(gossip(&nodes, 0).is_ready(), "it has no other seed");
    assert!(gossip(&nodes, 1).lease_status().delays_readiness);
    nodes
}

#[test]
fn voter_with_other_seeds_is_ready_once_it_votes() {
    let nodes = with_new_voter();
    let voter = gossip(&nodes, 1);
    let mut wait = voter.ready(LONG);
    while outcome(&mut wait).is_none() {
        assert!(!voter.is_ready());
        run(&nodes, STEP);
    }
    assert!(voter.is_ready() && !voter.lease_status().is_abstaining);

    voter.engine().link.clock.advance_wall_clock(LONG);
    run(&nodes, STEP);
    assert!(voter.is_ready() && voter.lease_status().is_abstaining);
}

#[test]
fn wait_succeeds_with_a_warning_if_only_the_vote_is_missing() {
    let nodes = with_new_voter();
    let mut wait = gossip(&nodes, 1).ready(Duration::from_secs(2));
    let log = capture_logs(|| run(&nodes, Duration::from_secs(2)));
    assert_eq!(outcome(&mut wait), Some(Ok(())));
    assert!(gossip(&nodes, 1).is_ready());
    assert!(format!("{log:?}").contains("not voting yet"), "{log:?}");
}

#[test]
fn cause_names_the_seed_and_is_logged_once() {
    let own = "127.0.0.2:7946";
    let nodes = vec![start(own, |builder| builder.seeds([own, SEED]))];
    let ((), warnings) = capture_warnings(|| run(&nodes, LONG));
    let cause = NotReadyCause::NoMember(vec![SEED.to_owned()]);
    assert_eq!(gossip(&nodes, 0).why_not_ready(), Some(cause));
    let count = |text| warnings.iter().filter(|it| it.contains(text) && it.contains(SEED)).count();
    assert_eq!([count("cannot join"), count("not ready")], [1, 1], "{warnings:?}");
}

#[test]
fn seed_that_is_still_joining_is_the_cause_instead_of_the_keys() {
    let seed = "127.0.0.2:7946";
    let nodes = vec![
        start(seed, |builder| builder.seeds([SEED])),
        start("127.0.0.3:7946", |builder| builder.seeds([seed])),
    ];
    let mut wait = gossip(&nodes, 1).ready(Duration::from_secs(5));
    let ((), warnings) = capture_warnings(|| run(&nodes, Duration::from_secs(5)));
    assert_eq!(outcome(&mut wait), Some(Err(NotReady::MembersNotConverged)));
    assert_eq!(
        gossip(&nodes, 0).why_not_ready(),
        Some(NotReadyCause::Seeds(vec![SEED.to_owned()]))
    );
    let cause = NotReadyCause::JoiningSeed(nodes[0].0);
    assert!(warnings.iter().any(|line| line.contains(&cause.to_string())), "{warnings:?}");
    assert_eq!(gossip(&nodes, 1).why_not_ready(), Some(cause));
    let log = capture_logs(|| run(&nodes, LONG));
    assert!(format!("{log:?}").contains("ready now"), "{log:?}");
    assert_eq!(gossip(&nodes, 1).why_not_ready(), None);
}

#[test]
fn peer_at_the_own_address_is_the_cause() {
    let advertised = "172.17.0.2:7946";
    let host =
        |address: &str| (address.parse().unwrap(), start(advertised, |it| it.seeds([SEED])).1);
    let nodes = Vec::from([SEED, "127.0.0.2:7946", "127.0.0.3:7946"].map(host));
    run(&nodes, STEP);
    let cause = NotReadyCause::SharedAddress(advertised.parse().unwrap());
    assert_ne!(gossip(&nodes, 1).why_not_ready().as_ref(), Some(&cause), "it may be a predecessor");
    let ((), warnings) = capture_warnings(|| run(&nodes, LONG));
    assert!(warnings.iter().any(|line| line.contains(&cause.to_string())), "{warnings:?}");
}

#[test]
fn dead_source_at_the_own_address_is_not_blamed() {
    let advertised = "172.17.0.2:7946";
    let seed = start(advertised, |builder| builder).1;
    let newcomer = start(advertised, |builder| builder.seeds([SEED])).1;
    let nodes = vec![(SEED.parse().unwrap(), seed), ("127.0.0.2:7946".parse().unwrap(), newcomer)];
    gossip(&nodes, 0).keys().set(Scope::Shared, "limit", "100").unwrap();
    run(&nodes, LONG);
    let cause = NotReadyCause::SharedAddress(advertised.parse().unwrap());
    assert_eq!(gossip(&nodes, 1).why_not_ready(), Some(cause));
}
