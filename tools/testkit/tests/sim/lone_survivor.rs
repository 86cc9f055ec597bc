//! An isolated node presumes its peers dead. That does no harm if it was only cut off.

use std::time::Duration;

use gossip_core::events::ConnectionOutcome;
use gossip_core::{CommandError, Config, Event, Identity, MemberEvent, Scope, Status};
use gossip_sim::{Fault, Sim, SimConfig, local};

const SECOND: Duration = Duration::from_secs(1);

/// What makes node 0 presume deaths.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Cause {
    Timeout,
    Firewall,
    Operator,
}

const CAUSES: [Cause; 3] = [Cause::Timeout, Cause::Firewall, Cause::Operator];

/// Returns a formed cluster. Its members sign if their number is odd.
fn cluster(nodes: usize, cause: Cause) -> Sim {
    let mut config = Config::lan();
    config.members.retention = 100 * SECOND;
    config.detector.isolation_timeout = (cause == Cause::Timeout).then_some(5 * SECOND);
    let mut sim = Sim::new(SimConfig::new(nodes as u64));
    for node in 0..nodes {
        let local = if nodes % 2 == 1 {
            local(node).signed(Identity::new([node as u8; 32]))
        } else {
            local(node)
        };
        sim.add(local, config.clone());
    }
    sim.join_all(Duration::ZERO);
    sim.forbid_false_deaths();
    sim.run_for(20 * SECOND);
    sim
}

/// Cuts off node 0 for 30 s, after which it lists no peer.
fn isolate(sim: &mut Sim, cause: Cause) {
    sim.apply(&Fault::Partition(vec![0]));
    if cause == Cause::Firewall {
        sim.apply(&Fault::RejectRequests((0..sim.len()).collect()));
    }
    sim.run_for(30 * SECOND);
    if cause == Cause::Operator {
        assert_eq!(sim.node(0).live_peer_count(), sim.len() - 1);
        for peer in 1..sim.len() {
            forget(sim, peer).unwrap();
        }
        assert_eq!(sim.node(0).members().count(), 1);
    }
    assert!(sim.node(0).is_isolated());
    assert_eq!(sim.node(0).live_peer_count(), 0, "{cause:?}");
    assert_eq!(sim.node(0).owners("shard").take(3), [sim.node(0).local()]);
}

fn forget(sim: &mut Sim, peer: usize) -> Result<(), CommandError> {
    let id = sim.id(peer);
    sim.command(0, |node, now| node.forget(now, id))
}

#[test]
fn killed_peers_fail_once_and_can_rejoin() {
    for nodes in [3, 4, 7, 12, 50] {
        let mut sim = cluster(nodes, Cause::Operator);
        sim.record(|logged| logged.node == 0 && logged.failed().is_some());
        (1..nodes).for_each(|peer| sim.exit(peer));
        sim.run_until_all_know_all(20 * SECOND);
        let why = sim.node(0).why(&sim.id(1)).unwrap();
        assert!(why.presumed);
        assert_eq!(why.probe.unwrap().connection, Some(ConnectionOutcome::Refused));
        assert_eq!(sim.node(0).health(), 0);

        sim.restart(1);
        sim.join(1, [0]);
        sim.run_until_converged(90 * SECOND);
        assert_eq!(sim.log().len(), nodes - 1);
    }
}

#[test]
fn killed_peers_are_dropped_if_a_refusal_takes_two_seconds() {
    for nodes in [3, 50] {
        let mut sim = cluster(nodes, Cause::Operator);
        (1..nodes).for_each(|peer| sim.exit(peer));
        sim.set_distances(|_, _| SECOND);
        sim.run_until_all_know_all(30 * SECOND);
    }
}

#[test]
fn only_an_isolated_node_forgets_a_live_peer() {
    let mut sim = cluster(3, Cause::Operator);
    assert_eq!(forget(&mut sim, 1), Err(CommandError::Live));
    isolate(&mut sim, Cause::Operator);
    assert_eq!(forget(&mut sim, 0), Err(CommandError::Live));
    assert_eq!(forget(&mut sim, 1), Err(CommandError::UnknownMember));
}

#[test]
fn barrier_waits_while_isolated_unless_all_peers_are_forgotten() {
    for cause in CAUSES {
        let mut sim = cluster(8, cause);
        isolate(&mut sim, cause);
        sim.command(0, |node, now| node.set_key(now, Scope::Shared, b"new", b"1", None)).unwrap();
        let barrier = sim.command(0, |node, now| node.keys_barrier(now));
        let has_passed = |sim: &Sim| sim.node(0).keys().has_passed(barrier);
        let is_forgotten = matches!(cause, Cause::Operator);
        assert_eq!(sim.run_until(60 * SECOND, has_passed).is_some(), is_forgotten, "{cause:?}");
        let has_passed = |sim: &Sim| sim.node(0).keys().is_confirmed(barrier);
        assert!(!has_passed(&sim), "{cause:?}");
        sim.heal();
        assert!(sim.run_until(30 * SECOND, has_passed).is_some(), "{cause:?}");
        assert!((1..8).any(|peer| sim.node(peer).keys().get_shared(b"new").is_some()));
    }
}

#[test]
fn isolation_beyond_the_retention_needs_no_seed() {
    for cause in CAUSES {
        let mut sim = cluster(8, cause);
        isolate(&mut sim, cause);
        sim.run_for(400 * SECOND);
        sim.heal();
        sim.run_until_converged(10 * SECOND);
    }
}

#[test]
fn repeated_blackouts_heal_at_once() {
    for cause in CAUSES {
        for hits_all in [false, true] {
            let mut sim = cluster(20, cause);
            for _ in 0..4 {
                sim.cut(move |_, _| hits_all);
                isolate(&mut sim, cause);
                sim.heal();
                sim.run_until_all_know_all(12 * SECOND);
                sim.run_for(60 * SECOND);
            }
        }
    }
}

#[test]
fn reconnected_node_does_not_revive_crashed_members() {
    for cause in CAUSES {
        let mut sim = cluster(60, cause);
        isolate(&mut sim, cause);
        (57..60).for_each(|peer| sim.crash(peer));
        sim.run_for(10 * SECOND);
        sim.record(|it| it.node == 0 && matches!(it.event, Event::Member(MemberEvent::Up { .. })));
        sim.heal();
        sim.run_until_all_know_all(4 * SECOND);
        sim.run_until_converged(20 * SECOND);
        assert_eq!(sim.log().len(), 56, "{cause:?}");
        let status = sim.node(0).member(&sim.id(59)).map(|member| member.status());
        assert_eq!(status, (cause != Cause::Operator).then_some(Status::Dead));
    }
}

#[test]
fn two_survivors_find_each_other() {
    for cause in [Cause::Timeout, Cause::Firewall] {
        let mut sim = cluster(150, cause);
        if cause == Cause::Firewall {
            sim.apply(&Fault::RejectRequests(vec![40, 110]));
        }
        (0..150).filter(|node| ![40, 110].contains(node)).for_each(|node| sim.crash(node));
        sim.run_until_all_know_all(200 * SECOND);
        assert_eq!(sim.false_deaths(), 0);
    }
}
