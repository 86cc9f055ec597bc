//! Lies of a member about the certificates of others.

use super::*;
use crate::Epoch;

pub(super) fn certified(authority: &Identity, index: u8) -> Identity {
    let identity = Identity::new([index; 32]);
    let certificate = authority.certify("test", identity.id());
    identity.certified(certificate).admit(Admission::Certified(authority.public_key()))
}

/// No signature of a member covers its certificate. The liar passes on the new claims of others with a wrong
/// one, and with none. A newcomer still finds valid ones.
#[test]
fn newcomer_learns_members_with_changed_certificates() {
    const COUNT: usize = 12;
    let authority = Identity::new([99; 32]);
    let mut cluster = Cluster::of(COUNT, |index, local| local.signed(certified(&authority, index)));
    for victim in (0..COUNT).filter(|victim| ![WITNESS, LIAR].contains(victim)) {
        cluster.nodes[victim].set_meta(cluster.now, b"new").unwrap();
        let id = cluster.id(victim);
        let claim = cluster.claim(victim);
        let proof = cluster.nodes[victim]
            .membership
            .state
            .table
            .proofs
            .as_ref()
            .unwrap()
            .proof_bytes(&id, &[]);
        let wrong = [&proof[..97], &[7; 64]].concat();
        let missing = [&proof[..64], &[0], &proof[65..97]].concat();
        let lie = if victim % 2 == 0 { wrong } else { missing };
        for to in (0..COUNT).filter(|to| ![victim, LIAR].contains(to)) {
            let record = (0u8, 0u32, id, &claim, None::<Accusation>, Rest(&lie));
            cluster.lie(to, RECORD, &record);
        }
    }
    cluster.run_for(20_000);
    let local = Local::new(id(0), Epoch::new(1).unwrap(), COUNT as u32).cluster("test");
    let local = local.signed(certified(&authority, COUNT as u8));
    cluster.nodes.push(Node::new(cluster.now, local, datagrams_only(), [98; 32]).unwrap());
    cluster.nodes[COUNT].join(cluster.now, [WITNESS as u32]);
    cluster.run_for(5_000);
    assert_eq!(cluster.nodes[COUNT].live_peer_count(), COUNT);
}
