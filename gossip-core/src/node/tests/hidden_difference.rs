//! Records that differ and have one sync version.

use alloc::collections::BTreeMap;

use super::trust::exchange;
use super::*;
use crate::Config;
use crate::member::Meta;
use crate::replica::Entry;

/// Teaches the node the claim of a member with this metadata.
fn teach(node: &mut Node<u32>, member: u32, meta: u32) {
    let mut told = claim(member, 0);
    told.meta = Meta::inline(meta.to_be_bytes());
    node.membership.state.table.merge(at(1), id(member), &told, None, Duration::ZERO);
}

/// Returns two metadata with which the record of a member has one version, the lesser first.
pub(super) fn colliding_metas(member: u32) -> [u32; 2] {
    let mut node = node(0, Config::lan());
    let mut known = BTreeMap::new();
    for meta in 0.. {
        teach(&mut node, member, meta);
        let version = node.membership.state.table.get(&id(member)).unwrap().version();
        if let Some(before) = known.insert(version, meta) {
            return [before, meta];
        }
    }
    unreachable!("there are more metadata than versions")
}

#[test]
fn records_with_colliding_versions_are_exchanged_in_full() {
    let metas = colliding_metas(9);
    let config = Config::lan().with(|config| {
        config.detector.probe_interval = Duration::from_secs(60);
    });
    let mut nodes = [0, 1].map(|own| {
        let mut node = node(own, config.clone());
        let mut datagram = forge(&node, 1 - own, |writer| put_record(writer, 1 - own, None));
        node.handle_datagram(at(1), &(1 - own), &mut datagram).unwrap();
        teach(&mut node, 9, metas[own as usize]);
        node.membership.replication.reconciler.catch_up(&node.membership.state.cx());
        node
    });
    for millis in 2..5_000 {
        for node in &mut nodes {
            node.handle_timeout(at(millis));
        }
        exchange(&mut nodes, 0, at(millis));
    }
    assert_eq!(nodes[0].fingerprint(), nodes[1].fingerprint());
    let greater = metas[1].to_be_bytes();
    assert!(nodes.iter().all(|node| node.member(&id(9)).unwrap().meta() == greater));
    let exchanges: u64 = nodes.iter().map(|node| node.stats().repair.exchanges).sum();
    assert!((1..=2).contains(&exchanges), "{exchanges}");
}

#[test]
fn matching_version_list_triggers_one_full_exchange() {
    let mut node = taught(300, datagrams_only());
    assert!((5..=6).all(|index| node.membership.state.table.verify(at(1), &id(index), &index)));
    let slot = node.membership.state.table.get(&id(9)).unwrap();
    let short = slot.short;
    let version = slot.version();
    let items = [short.0.to_le_bytes(), version.to_le_bytes()].concat();
    let sync = Sync { first: short, last: short, items: Items(&items) };
    let mut answer = |from: u32| {
        let mut datagram = forge(&node, from, |writer| assert!(writer.put(SYNC, &sync)));
        node.handle_datagram(at(2), &from, &mut datagram).unwrap();
        let answer: Vec<_> = node
            .membership
            .state
            .transport
            .outbox
            .control
            .iter()
            .map(|out| counted(&out.draft))
            .collect();
        node.membership.state.transport.outbox.control.clear();
        answer
    };
    // Member 7 is not verified.
    let answers = [5, 5, 7, 6, 5].map(&mut answer);
    let whole = vec![("want", 1), ("records", 1)];
    assert_eq!(answers, [whole.clone(), vec![], vec![], whole, vec![]]);
}
