//! The end of a key rotation: who still accepts an encryption key, and keys that stay retired.

use alloc::collections::BTreeMap;

use super::cluster::Cluster;
use super::*;
use crate::{KeyRing, SealKey, SealKeyId, Suite};

/// Time in which an announcement or a shareable key reaches every member.
const SPREAD_MILLIS: u64 = 30_000;

fn key(byte: u8) -> SealKey {
    SealKey::new(Suite::default(), [byte; 32])
}

/// Returns the members that accept each key, in the order of their ids.
fn holders(node: &Node<u32>) -> BTreeMap<SealKeyId, Vec<NodeId>> {
    let mut holders = node.seal_key_holders();
    holders.values_mut().for_each(|ids| ids.sort());
    holders
}

#[test]
fn key_of_a_peer_is_reported_until_it_is_removed() {
    let mut cluster = Cluster::of(3, |_, local| local.key_ring(key(1)));
    let common = (key(1).id(), vec![id(1), id(2)]);
    assert_eq!(holders(&cluster.nodes[0]), [common.clone()].into(), "nobody has announced yet");

    cluster.nodes[2].add_seal_key(cluster.now, key(2)).unwrap();
    cluster.run_for(SPREAD_MILLIS);
    assert_eq!(cluster.nodes[0].seal_keys().len(), 1);
    assert_eq!(holders(&cluster.nodes[0]), [common.clone(), (key(2).id(), vec![id(2)])].into());

    cluster.nodes[2].remove_seal_key(cluster.now, key(2).id(), false).unwrap();
    cluster.run_for(SPREAD_MILLIS);
    assert_eq!(holders(&cluster.nodes[0]), [common].into());
}

#[test]
fn retired_key_is_not_learned_after_a_restart() {
    let keyring = KeyRing::from(key(1)).learning();
    let mut cluster = Cluster::of(2, |_, local| local.key_ring(keyring.clone()));
    let local = Local::new(id(0), Epoch::new(2).unwrap(), 0).cluster("test");
    let local = local.key_ring(keyring.retired([key(2).id()]));
    cluster.nodes[0] = Node::new(cluster.now, local, datagrams_only(), [9; 32]).unwrap();
    cluster.nodes[0].join(cluster.now, [1]);

    for shared in [key(2), key(3)] {
        cluster.nodes[1].add_seal_key(cluster.now, shared.shareable()).unwrap();
        cluster.run_for(SPREAD_MILLIS);
    }
    let held = cluster.nodes[0].seal_keys().into_iter().map(|status| status.key.id());
    assert_eq!(Vec::from_iter(held), [key(1).id(), key(3).id()]);
}
