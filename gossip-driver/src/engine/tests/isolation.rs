//! A node that presumes its peers dead, although it is only cut off.

use super::*;
use crate::files::Snapshot;
use crate::seal::{KeyRing, SealError, Suite, generate_key};

/// Runs a node without its peers until it lists none.
fn cut_off(node: &(SocketAddr, Prepared)) {
    run(std::slice::from_ref(node), Duration::from_secs(60));
    assert!(node.1.handle.read(|node| node.is_isolated() && node.live_peer_count() == 0));
}

#[test]
fn snapshot_keeps_presumed_dead_and_forgotten_peers() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("snapshot");
    let mut nodes = cluster(2, &Config::lan());
    nodes.push(start("127.0.0.3:7946", |builder| {
        builder.config(with_isolation_timeout()).seeds([SEED]).snapshot(&file)
    }));
    run(&nodes, Duration::from_secs(5));
    let engine = nodes[2].1.guard.engine();
    engine.save_snapshot();
    cut_off(&nodes[2]);
    gossip(&nodes, 2).forget(gossip(&nodes, 1).id()).unwrap();
    engine.save_snapshot();
    assert_eq!(Snapshot::load(&file).unwrap().unwrap().members, [nodes[0].0, nodes[1].0]);
}

#[test]
fn presumed_dead_peer_is_admitted_as_a_member() {
    let nodes = cluster(3, &with_isolation_timeout());
    cut_off(&nodes[0]);
    let engine = nodes[0].1.guard.engine();
    let State { node, addresses, .. } = &mut *engine.shared.lock();
    assert!(addresses.contains(engine.instant(), nodes[1].0.ip(), node));
}

#[test]
fn presumed_dead_peer_blocks_a_key_rotation() {
    let [old, new] = [(); 2].map(|()| generate_key(Suite::default()).unwrap());
    let nodes = [SEED, "127.0.0.2:7946", "127.0.0.3:7946"].map(|address| {
        let keys = KeyRing::from(old.clone());
        start(address, |it| it.config(with_isolation_timeout()).seeds([SEED]).key_ring(keys))
    });
    run(&nodes, Duration::from_secs(5));
    cut_off(&nodes[0]);
    let seal = nodes[0].1.handle.seal();
    seal.add(new.clone()).unwrap();
    assert!(matches!(seal.promote(new.id()), Err(SealError::NotAccepted { .. })));
}
