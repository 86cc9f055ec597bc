//! When `Keys::settled` needs a peer.

use super::*;

const LONG: Duration = Duration::from_secs(60);

/// Writes a key, and returns whether the barrier passes while these nodes run.
fn passes(nodes: &[(SocketAddr, Prepared)]) -> bool {
    let keys = nodes[0].1.handle.keys();
    keys.set(Scope::Shared, "order", "paid").unwrap();
    let barrier = keys.settled();
    run(nodes, LONG);
    barrier.wait_timeout(Duration::ZERO).is_some()
}

#[test]
fn survivor_waits_until_its_peers_are_forgotten_but_is_ready() {
    for size in [2, 3] {
        let nodes = cluster(size, &Config::lan());
        run(&nodes[..2], LONG);
        assert!(!passes(&nodes[..1]));
        let survivor = &nodes[0].1.handle;
        assert!(survivor.is_ready());
        for (_, peer) in &nodes[1..] {
            survivor.forget(peer.handle.id()).unwrap();
        }
        assert!(passes(&nodes[..1]), "{size} members");
    }
}

#[test]
fn waiting_barrier_passes_once_a_peer_has_the_write() {
    let mut nodes = vec![start("127.0.0.2:1", |builder| builder.seeds([SEED]))];
    assert!(!passes(&nodes), "the seed may be a cluster");
    let barrier = nodes[0].1.handle.keys().settled();
    nodes.push(start(SEED, |builder| builder));
    run(&nodes, LONG);
    assert_eq!(barrier.wait_timeout(Duration::ZERO), Some(true));
    assert!(nodes[1].1.handle.keys().get_shared("order").is_some());
}

#[test]
fn last_member_needs_a_peer_only_if_it_has_another_seed() {
    for (last, leaver) in [(0, 1), (1, 0)] {
        let nodes = cluster(2, &Config::lan());
        drop(nodes[leaver].1.handle.leave());
        run(&nodes, LONG);
        assert_eq!(passes(&nodes[last..=last]), last == 0);
    }
}

#[test]
fn failed_join_once_leaves_a_node_a_cluster_by_itself() {
    let nodes = [start("127.0.0.2:1", |builder| builder)];
    let join = nodes[0].1.handle.join_once([SEED]);
    run(&nodes, LONG);
    assert!(join.wait_timeout(Duration::ZERO).unwrap()[0].result.is_err());
    assert!(passes(&nodes));
}

#[test]
fn replicated_needs_one_peer_unless_the_node_is_a_cluster_by_itself() {
    for (size, running, is_replicated) in [(1, 1, true), (2, 1, false), (3, 2, true)] {
        let nodes = cluster(size, &Config::lan());
        let keys = nodes[0].1.handle.keys();
        keys.set(Scope::Shared, "order", "paid").unwrap();
        let replicated = keys.replicated();
        run(&nodes[..running], 2 * STEP);
        assert_eq!(replicated.wait_timeout(Duration::ZERO).is_some(), is_replicated, "{size}");
    }
}
