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
fn only_a_seedless_node_on_a_random_port_is_ready_at_once() {
    let nodes = [
        start(SEED, |builder| builder),
        start("127.0.0.2:1", |builder| builder.seeds(["127.0.0.2:1"])),
    ];
    assert_eq!(outcome(&mut gossip(&nodes, 0).ready(Duration::ZERO)), Some(Ok(())));
    run(&nodes, Duration::from_secs(5) - STEP);
    assert_eq!(gossip(&nodes, 1).why_not_ready(), Some(NotReadyCause::FoundingDelay));
    run(&nodes, STEP);
    assert!(gossip(&nodes, 1).is_ready());
}

#[test]
fn bootstrapped_node_needs_no_peer() {
    let nodes = [joiner()];
    let node = gossip(&nodes, 0);
    node.keys().set(Scope::Shared, "a", "1").unwrap();
    let (mut wait, barrier) = (node.ready(LONG), node.keys().settled());
    node.bootstrap();
    assert_eq!(outcome(&mut wait), Some(Ok(())));
    assert_eq!(barrier.wait_timeout(Duration::ZERO), Some(true));
}

#[test]
fn watch_and_publish_wait_for_the_cluster() {
    let mut nodes = vec![joiner()];
    let (mut watch, mut stale) =
        (gossip(&nodes, 0).keys().watch(""), gossip(&nodes, 0).keys().watch_stale(""));
    let published = gossip(&nodes, 0).topic("deploy").publish("now");
    run(&nodes, LONG);
    assert_eq!((watch.try_next(), stale.try_next()), (None, Some(KeyChange::Ready)));
    nodes.push(start(SEED, |builder| builder));
    nodes[1].1.guard.engine().link.clock.advance_wall_clock(LONG);
    let mut messages = gossip(&nodes, 1).topic("deploy").subscribe();
    gossip(&nodes, 1).keys().set(Scope::Shared, "a", "1").unwrap();
    run(&nodes, LONG);
    assert!(matches!(watch.try_next(), Some(KeyChange::Set(_))));
    assert_eq!(watch.try_next(), Some(KeyChange::Ready));
    assert_eq!(published.wait_timeout(Duration::ZERO), Some(Ok(1)));
    assert!(matches!(messages.try_next(), Some(crate::TopicUpdate::Message(_))));
}

#[test]
fn leave_right_after_the_start_delivers_the_writes_or_reports_their_loss() {
    for is_seed_up in [true, false] {
        let mut nodes = vec![joiner()];
        nodes.extend(is_seed_up.then(|| start(SEED, |builder| builder)));
        let mut events = gossip(&nodes, 0).events();
        gossip(&nodes, 0).keys().set(Scope::Shared, "a", "1").unwrap();
        drop(gossip(&nodes, 0).leave());
        run(&nodes, LONG / 6);
        let lost = Update::Event(crate::Event::Key(gossip_core::KeyEvent::NotHandedOver));
        assert_eq!(std::iter::from_fn(|| events.try_next()).any(|it| it == lost), !is_seed_up);
        assert!(nodes[1..].iter().all(|(_, seed)| seed.handle.keys().get_shared("a").is_some()));
    }
}

/// Starts a node with the seed `seeds.test:1`, which resolves to these addresses.
fn with_name(own: &str, addresses: &[&str]) -> (SocketAddr, Prepared) {
    let node = start(own, |builder| builder.seeds(["seeds.test:1"]));
    resolve(node.1.guard.engine(), addresses);
    node
}

fn resolve(engine: &Engine, addresses: &[&str]) {
    engine.seed_resolved(
        "seeds.test:1",
        Ok(addresses.iter().map(|it| it.parse().unwrap()).collect()),
    );
    // The node takes the next lookup to be in progress, and so makes none of its own.
    engine.shared.command(|state, now| state.seeds.take_due(now + LONG * 100, LONG, |_| false));
}

#[test]
fn name_must_respond_at_all_its_addresses_of_one_ip_family() {
    let nodes = [
        with_name(SEED, &["[::1]:1", SEED]),
        with_name("127.0.0.2:1", &["127.0.0.2:1", "127.0.0.3:1"]),
    ];
    run(&nodes, LONG);
    assert!(gossip(&nodes, 0).is_ready());
    let cause = NotReadyCause::NoMember(vec!["127.0.0.3:1".into()]);
    assert_eq!(gossip(&nodes, 1).why_not_ready(), Some(cause));
    // The silent address no longer counts once the name has dropped it.
    resolve(nodes[1].1.guard.engine(), &["127.0.0.2:1"]);
    run(&nodes, LONG / 10);
    assert!(gossip(&nodes, 1).is_ready());
}

/// Returns the seeds that a node calls.
fn lost_seeds(node: &(SocketAddr, Prepared)) -> Vec<String> {
    let lost = node.1.guard.engine().shared.lock().node.lost_seeds();
    lost.iter().map(ToString::to_string).collect()
}

#[test]
fn member_calls_the_other_ip_family_of_a_name_only_while_the_seed_is_lost() {
    for (seed, spare) in [(SEED, "[::1]:1"), ("[::1]:1", SEED)] {
        let mut nodes =
            vec![with_name("127.0.0.2:1", &[spare, seed]), start(seed, |builder| builder)];
        run(&nodes, LONG);
        assert!(gossip(&nodes, 0).is_ready());
        assert_eq!(lost_seeds(&nodes[0]), [""; 0]);
        assert_eq!(gossip(&nodes, 0).current_warnings(), []);
        run(&nodes[..1], LONG / 10);
        assert_eq!(lost_seeds(&nodes[0]), [spare, seed]);
        nodes[1].1.guard.engine().link.clock.advance(LONG / 10);
        run(&nodes, LONG);
        assert_eq!(lost_seeds(&nodes.remove(0)), [""; 0]);
    }
}

#[test]
fn dead_host_of_a_name_with_both_ip_families_is_called_and_reported() {
    let dead = "127.0.0.3:1";
    let addresses = ["[::1]:1", "[::3]:1", SEED, dead];
    let nodes = [with_name("127.0.0.2:1", &addresses), start(SEED, |builder| builder)];
    let shared = &nodes[0].1.guard.engine().shared;
    // The core then no longer counts hints as silent.
    shared.command(|state, now| state.node.restore_readiness(now, true));
    run(&nodes, LONG);
    assert_eq!(lost_seeds(&nodes[0]), [dead]);
    assert_eq!(shared.lock().failed_seeds(), [dead.parse().unwrap()]);
}

#[test]
fn member_does_not_call_a_discovered_address() {
    let nodes = cluster(2, &Config::lan());
    let shared = &nodes[1].1.guard.engine().shared;
    shared.command(|state, now| {
        state.seeds.discovery.found = vec!["127.0.0.3:1".parse().unwrap()];
        state.apply_seeds(now, Vec::new());
    });
    run(&nodes, LONG);
    assert_eq!(shared.lock().node.seed_calls(), 0);
}

#[test]
fn join_through_a_name_that_did_not_resolve_is_repeated() {
    let nodes = [start(SEED, |builder| builder), start("127.0.0.2:1", |builder| builder)];
    // The first lookup never ends. An address takes the place of the name, so that the second one succeeds.
    let engine = nodes[1].1.guard.engine();
    engine.shared.command(|state, now| state.joins.begin(now, [SEED.to_owned()], false));
    run(&nodes, LONG / 10);
    assert_eq!(gossip(&nodes, 1).why_not_ready(), Some(NotReadyCause::NoMember(vec![SEED.into()])));
    run(&nodes, LONG / 10);
    assert!(gossip(&nodes, 1).is_ready() && gossip(&nodes, 1).live_peer_count() == 1);
}

#[test]
fn dead_seed_delays_no_join_but_is_reported() {
    let dead = "127.0.0.8:7946";
    let mut nodes = cluster(2, &Config::lan());
    nodes.push(start("127.0.0.9:7946", |builder| builder.seeds([SEED, dead])));
    let mut wait = gossip(&nodes, 2).ready(LONG);
    run(&nodes, 5 * STEP);
    assert_eq!(outcome(&mut wait), Some(Ok(())));
    run(&nodes, LONG);
    let seeds = vec![(dead.parse().unwrap(), JoinError::NoAnswer)];
    assert_eq!(gossip(&nodes, 2).current_warnings(), [Warning::NoSeed { seeds }]);
}

/// Runs a node that is its own only seed from these files, and stops it. Returns why it was not ready at its start.
fn cause_at_start(
    folder: &std::path::Path,
    act: impl FnOnce(&[(SocketAddr, Prepared)]),
) -> Option<NotReadyCause> {
    let nodes = [start(SEED, |builder| {
        builder.seeds([SEED]).snapshot(folder.join("snapshot")).keys_file(folder.join("keys"))
    })];
    let cause = gossip(&nodes, 0).why_not_ready();
    act(&nodes);
    cause
}

#[test]
fn restart_skips_the_delay_only_after_a_run_that_was_ready() {
    let folder = tempfile::tempdir().unwrap();
    let causes = [STEP, LONG, STEP, STEP]
        .map(|time| cause_at_start(folder.path(), |nodes| run(nodes, time)));
    let delay = Some(NotReadyCause::FoundingDelay);
    assert_eq!(causes, [delay.clone(), delay, None, None]);
}

#[test]
fn damaged_keys_file_blocks_founding_across_restarts_until_a_bootstrap() {
    let folder = tempfile::tempdir().unwrap();
    cause_at_start(folder.path(), |nodes| run(nodes, LONG));
    std::fs::write(folder.path().join("keys"), "damaged").unwrap();
    let damaged = Some(NotReadyCause::DamagedKeys);
    assert_eq!(cause_at_start(folder.path(), |nodes| run(nodes, LONG)), damaged);
    assert_eq!(cause_at_start(folder.path(), |nodes| gossip(nodes, 0).bootstrap()), damaged);
    assert_eq!(cause_at_start(folder.path(), |_| ()), None);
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
    let seed = "127.0.0.8:7946";
    nodes.push(start("127.0.0.9:7946", |builder| builder.seeds([seed])));
    nodes.push(start(seed, |builder| builder.seeds([seed])));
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
    let deadline = || node.guard.engine().shared.view(|state| state.waiters.deadline());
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
    gossip(&nodes, 0).bootstrap();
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
