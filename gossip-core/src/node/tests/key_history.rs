//! Which peers get the expiries of a key history.

use super::*;
use crate::Scope;
use crate::keys::message::HistoryPage;
use crate::wire::keys::Sequence;
use crate::wire::kind::HISTORY;

/// Requests the history of a node whose only key has expired, as a peer of this minor version. Returns whether the
/// response has that expiry.
fn sends_expiry(version: u8, expiry_digest: impl FnOnce(&Store) -> Option<u64>) -> bool {
    let mut node = taught(1, Config::lan());
    let table = &mut node.membership.state.table;
    let peer = table.find(&id(1)).unwrap();
    table.records.slot_mut(peer).member.claim.versions[1] = version;
    node.membership.state.table.verify(at(1), &id(1), &1);
    node.set_wall_clock(at(1), 1_000_000);
    node.set_key(at(1), Scope::Shared, b"a", b"", Some(Duration::from_millis(1))).unwrap();
    node.handle_timeout(at(2));
    let request = HistoryPage {
        keys: 0,
        digest: 0,
        is_answer: false,
        place: None,
        extracts: &[],
        expiry_digest: expiry_digest(node.store()).map(u64::to_le_bytes),
    };
    let mut datagram = forge(&node, 1, |writer| assert!(writer.put(HISTORY, &request)));
    node.handle_datagram(at(2), &1, &mut datagram).unwrap();

    let expiry = Sequence::of_expiry(node.membership.state.table.cluster.hash(b"a"));
    let name = [expiry.writer.0, expiry.generation_tag].map(u32::to_le_bytes).concat();
    let mut sent = Vec::new();
    while let Some(transmit) = node.poll_transmit(at(2), &mut [0; BUDGET]) {
        sent.extend_from_slice(transmit.bytes);
    }
    sent.windows(name.len()).any(|bytes| bytes == name)
}

#[test]
fn expiries_go_only_to_a_peer_that_keeps_other_ones() {
    assert!(sends_expiry(5, |_| None));
    assert!(sends_expiry(5, |_| Some(1)));
    assert!(!sends_expiry(5, |store| Some(store.history.expiry_digest())));
    assert!(!sends_expiry(4, |_| None), "0.1.4 would evict removals for them");
}
