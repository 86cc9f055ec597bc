//! Keys of another member that have ended, and that the liar sends again. No signature covers their age.

use super::*;
use crate::Scope;
use crate::keys::message::KeyRecord;
use crate::keys::store::WriterId;
use crate::wire::NOT_A_RUMOR;
use crate::wire::kind::KEY;

/// Lets the victim write a key. Returns its record as the liar knows it.
fn recorded(cluster: &mut Cluster, ttl: Option<Duration>) -> Vec<u8> {
    cluster.nodes[VICTIM].set_key(cluster.now, Scope::Own, b"lease", b"mine", ttl).unwrap();
    cluster.run_for(500);
    let store = cluster.nodes[LIAR].store();
    let slot = store.find(WriterId::Owner(cluster.id(VICTIM)), b"lease").unwrap();
    let record = KeyRecord { age: 0, ..store.record(slot, NOT_A_RUMOR, cluster.now).unwrap() };
    let signature = Rest(store.records.slot(slot).signature());
    postcard::to_extend(&(record, signature), Vec::new()).unwrap()
}

/// Asserts that the witness does not show the key again.
fn check_gone(cluster: &mut Cluster, recorded: &[u8]) {
    let victim = cluster.id(VICTIM);
    cluster.events();
    cluster.lie(WITNESS, KEY, &Rest(recorded));
    cluster.run_for(1_000);
    assert_eq!(cluster.events(), []);
    assert_eq!(cluster.nodes[WITNESS].keys().get(&victim, b"lease"), None);
    assert_eq!(cluster.nodes[WITNESS].stats().keys.ended, 1);
}

#[test]
fn removed_key_of_a_live_member_does_not_reappear() {
    let config = datagrams_only().with(|config| config.keys.grace = Duration::from_secs(1));
    let identify = |index, local: Local<u32>| local.signed(Identity::new([index; 32]));
    let mut cluster = Cluster::with(&config, LIAR + 1, identify);
    let recorded = recorded(&mut cluster, None);
    cluster.nodes[VICTIM].remove_key(cluster.now, Scope::Own, b"lease").unwrap();
    cluster.run_for(5_000);
    assert_eq!(cluster.nodes[WITNESS].keys().records(), 0, "no tombstone is left");
    check_gone(&mut cluster, &recorded);
    assert_eq!(cluster.nodes[VICTIM].stats().keys.refuted, 1, "the owner removes it again");
}

#[test]
fn expired_key_of_a_dead_member_does_not_reappear() {
    let mut cluster = Cluster::new();
    let recorded = recorded(&mut cluster, Some(Duration::from_secs(5)));
    cluster.down.push(VICTIM);
    cluster.run_for(70_000);
    check_gone(&mut cluster, &recorded);
}
