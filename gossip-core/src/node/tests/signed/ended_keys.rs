//! Keys of another member that have ended, and that the liar sends again. No signature covers their age.

use super::*;
use crate::Scope;
use crate::keys::message::KeyRecord;
use crate::keys::store::WriterId;
use crate::keys::store::reserved::ZONE_RTTS;
use crate::wire::NOT_A_RUMOR;
use crate::wire::kind::KEY;

/// Lets the victim write a key. Returns its record as the liar knows it.
fn recorded(cluster: &mut Cluster, ttl: Option<Duration>) -> Vec<u8> {
    cluster.nodes[VICTIM].set_key(cluster.now, Scope::Own, b"lease", b"mine", ttl).unwrap();
    cluster.run_for(500);
    signed_record(cluster, b"lease")
}

/// Returns the signed record of one of the victim's keys, as the liar knows it.
fn signed_record(cluster: &Cluster, key: &[u8]) -> Vec<u8> {
    let store = cluster.nodes[LIAR].store();
    let slot = store.find(WriterId::Owner(cluster.id(VICTIM)), key).unwrap();
    let record = KeyRecord { age: 0, ..store.record(slot, NOT_A_RUMOR, cluster.now).unwrap() };
    let signature = Rest(store.records.slot(slot).signature());
    postcard::to_vec(&(record, signature)).unwrap()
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

/// Nobody can sign its removal, so a node that refused it would differ from its peers until the owner is forgotten.
#[test]
fn removed_reserved_key_of_a_dead_member_is_accepted_again() {
    let config = datagrams_only().with(|config| config.keys.grace = Duration::from_secs(1));
    // The victim is alone in its region, so it publishes the RTTs from there until it leaves the region.
    let mut cluster = Cluster::with(&config, LIAR + 1, |index, local| {
        let zone = if usize::from(index) == VICTIM { "east" } else { "west" };
        local.tags([("zone", zone)]).signed(Identity::new([index; 32]))
    });
    let recorded = signed_record(&cluster, ZONE_RTTS);
    cluster.nodes[VICTIM].set_meta(cluster.now, b"").unwrap();
    cluster.run_for(10_000);
    cluster.down.push(VICTIM);
    cluster.run_for(30_000);
    assert_eq!(cluster.status(VICTIM), Status::Dead);
    let owner = WriterId::Owner(cluster.id(VICTIM));
    assert_eq!(cluster.nodes[WITNESS].store().find(owner, ZONE_RTTS), None);
    cluster.lie(WITNESS, KEY, &Rest(&recorded));
    assert!(cluster.nodes[WITNESS].store().value_of(owner, ZONE_RTTS).is_some());
}
