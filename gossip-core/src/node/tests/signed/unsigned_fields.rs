//! The parts of a key's record that no signature covers, as the liar changes them.

use super::*;
use crate::Scope;
use crate::keys::message::{ExtraTtl, KeyRecord, Value};
use crate::keys::store::WriterId;
use crate::keys::store::history::Extent;
use crate::membership::effect::Effect;
use crate::wire::NOT_A_RUMOR;
use crate::wire::keys::HistoryPosition;
use crate::wire::kind::KEY;

const LEASE: &[u8] = b"lease";
const TTL: Duration = Duration::from_secs(10);

fn set(cluster: &mut Cluster, key: &[u8], value: &[u8], ttl: Option<Duration>) {
    cluster.nodes[VICTIM].set_key(cluster.now, Scope::Own, key, value, ttl).unwrap();
}

/// Returns a cluster in which all hold the victim's lease.
fn leased() -> Cluster {
    let mut cluster = Cluster::new();
    set(&mut cluster, LEASE, b"mine", Some(TTL));
    cluster.run_for(500);
    cluster
}

/// Sends the witness a changed record of the lease, with the true signature.
fn tamper(cluster: &mut Cluster, change: impl Fn(KeyRecord<'_>) -> KeyRecord<'_>) {
    let store = cluster.nodes[VICTIM].store();
    let slot = store.find(WriterId::Owner(cluster.id(VICTIM)), LEASE).unwrap();
    let record = change(store.record(slot, NOT_A_RUMOR, cluster.now).unwrap());
    let signature = Rest(store.records.slot(slot).signature());
    let body = postcard::to_vec(&(record, signature, record.extra_ttl)).unwrap();
    cluster.lie(WITNESS, KEY, &Rest(&body));
}

fn shown<'a>(cluster: &'a Cluster, key: &[u8]) -> Option<&'a [u8]> {
    cluster.nodes[WITNESS].keys().get(&cluster.id(VICTIM), key).map(|key| key.value)
}

/// Lets all but the witness receive the victim's writes, and crashes the victim.
fn crash_unheard_by_witness(cluster: &mut Cluster) {
    cluster.down = vec![WITNESS];
    cluster.run_for(500);
    cluster.down = vec![VICTIM];
}

#[test]
fn liar_does_not_extend_a_ttl() {
    let mut cluster = Cluster::new();
    set(&mut cluster, LEASE, b"mine", Some(TTL));
    tamper(&mut cluster, |record| KeyRecord { extra_ttl: ExtraTtl(86_400_000), ..record });
    assert!(shown(&cluster, LEASE).is_some());
    cluster.down.push(VICTIM);
    cluster.run_for(11_000);
    assert_eq!(shown(&cluster, LEASE), None);
}

#[test]
fn liar_does_not_expire_a_key_that_a_member_holds() {
    let mut cluster = leased();
    cluster.down.push(VICTIM);
    tamper(&mut cluster, |record| KeyRecord { age: 9_999, ..record });
    cluster.run_for(5_000);
    assert!(shown(&cluster, LEASE).is_some());
}

#[test]
fn record_without_value_hides_no_later_write() {
    let mut cluster = leased();
    tamper(&mut cluster, |record| KeyRecord {
        stamp: record.stamp + 1,
        age: u32::MAX,
        key: b"other",
        value: Value::Absent(1),
        ..record
    });
    set(&mut cluster, b"next", b"1", None);
    crash_unheard_by_witness(&mut cluster);
    cluster.run_for(5_000);
    assert!(shown(&cluster, b"next").is_some());
}

#[test]
fn record_that_seems_outdated_hides_no_earlier_write() {
    let mut cluster = leased();
    set(&mut cluster, b"next", b"1", None);
    set(&mut cluster, LEASE, b"renewed", Some(TTL));
    tamper(&mut cluster, |record| record);
    tamper(&mut cluster, |record| KeyRecord { stamp: record.stamp - 1, ..record });
    crash_unheard_by_witness(&mut cluster);
    cluster.run_for(5_000);
    assert!(shown(&cluster, b"next").is_some());
}

#[test]
fn history_of_another_member_hides_no_key_of_a_dead_owner() {
    let mut cluster = leased();
    set(&mut cluster, b"next", b"1", None);
    crash_unheard_by_witness(&mut cluster);
    let mut extracts = Vec::new();
    cluster.nodes[LIAR].store().history.write(
        HistoryPosition::FIRST,
        |_, _, _| Extent::All,
        1_000,
        &mut extracts,
    );
    let victim = cluster.id(VICTIM);
    let dead = Accusation::anonymous(cluster.claim(VICTIM).incarnation, Level::Dead);
    cluster.nodes[WITNESS].run(Effect::Accuse { id: victim, accusation: dead.clone() });
    cluster.nodes[WITNESS].run_effects();
    assert_eq!(cluster.status(VICTIM), Status::Dead);
    let Node { membership: base, attached, .. } = &mut cluster.nodes[WITNESS];
    attached.keys.get_mut().unwrap().learn_history(base, &extracts);
    cluster.run_for(5_000);
    assert!(shown(&cluster, b"next").is_some());
}
