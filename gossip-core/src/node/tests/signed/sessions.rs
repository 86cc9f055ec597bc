//! Lies of a member with the encryption key about the sessions of others.

use super::*;
use crate::wire::{Channel, ENVELOPE, Envelope, SEALED};
use crate::{SealKey, Suite};

/// Returns the sessions in which `sender` has encrypted what the liar can read: its datagrams to the liar, and
/// its answers to the liar's queries in the name of `receiver`.
fn sessions_heard(cluster: &mut Cluster, sender: usize, receiver: usize) -> Vec<Vec<u8>> {
    let session = |sealed: &[u8]| sealed[ENVELOPE + 8..ENVELOPE + 22].to_vec();
    let liar = cluster.id(LIAR);
    let witness = cluster.nodes[receiver].own_id();
    let mut buf = [0; 1_200];
    let envelope = cluster.nodes[sender].envelope(Some(liar), None, Channel::Datagram);
    let (len, _) = Writer::datagram(&mut buf, 1_200, envelope, witness).finish();
    let mut heard = vec![session(&buf[..len])];

    let victim = cluster.id(sender);
    let liar = &mut cluster.nodes[LIAR];
    let envelope = liar.envelope(Some(victim), None, Channel::Datagram);
    let mut writer = Writer::datagram(&mut buf, 1_200, envelope, witness);
    assert!(writer.put(JOIN, &Join { nonce: 1 }));
    let (len, _) = writer.finish();
    liar.close(&mut buf[..len], Channel::Datagram);
    let victim = &mut cluster.nodes[sender];
    victim.handle_datagram(cluster.now, &(LIAR as u32), &mut buf[..len]).unwrap();
    while let Some(sent) = victim.poll_transmit(cluster.now, &mut buf) {
        assert_eq!((sent.to, sent.bytes[0]), (LIAR as u32, SEALED));
        heard.push(session(sent.bytes));
    }
    assert!(heard.len() > 1, "it answers");
    heard
}

fn signed_and_encrypted() -> Cluster {
    let key = SealKey::new(Suite::default(), [7; 32]);
    Cluster::of(LIAR + 1, |index, local| {
        local.signed(Identity::new([index; 32])).key_ring(key.clone())
    })
}

/// Sends the other honest nodes an almost last number in each session of `sender` that the liar can read.
fn use_up_numbers(cluster: &mut Cluster, sender: usize, receiver: usize) {
    let last = ((1u64 << 47) - 3).to_le_bytes();
    for session in sessions_heard(cluster, sender, receiver) {
        for to in (0..LIAR).filter(|to| *to != sender) {
            let receiver = cluster.id(to);
            let liar = &mut cluster.nodes[LIAR];
            let mut envelope = liar.envelope(Some(receiver), None, Channel::Datagram);
            let Envelope::Seal { marks, .. } = &mut envelope else { panic!("it seals") };
            marks[8..22].copy_from_slice(&session);
            marks[22..].copy_from_slice(&last[..6]);
            let mut buf = [0; 100];
            let (len, _) = Writer::datagram(&mut buf, 100, envelope, liar.own_id()).finish();
            liar.close(&mut buf[..len], Channel::Datagram);
            let node = &mut cluster.nodes[to];
            node.handle_datagram(cluster.now, &(LIAR as u32), &mut buf[..len]).unwrap();
        }
    }
}

/// A member could move the window of another sender beyond all that this one will send. Then the others would
/// refuse its datagrams, which this cluster does not allow, and declare it dead.
#[test]
fn member_cannot_use_up_the_numbers_of_another() {
    let mut cluster = signed_and_encrypted();
    use_up_numbers(&mut cluster, VICTIM, WITNESS);
    cluster.run_for(30_000);
    assert!(cluster.nodes.iter().all(|node| node.live_peer_count() == LIAR));
}

#[test]
fn member_cannot_use_up_the_numbers_of_answers_through_a_nat() {
    let mut cluster = signed_and_encrypted();
    cluster.translate_victim();
    // The others verify an address when it changes.
    cluster.nodes[VICTIM].set_address(cluster.now, ELSEWHERE).unwrap();
    cluster.run_for(500);
    cluster.nodes[VICTIM].set_address(cluster.now, VICTIM as u32).unwrap();
    cluster.run_for(30_000);
    use_up_numbers(&mut cluster, WITNESS, VICTIM);
    cluster.run_for(30_000);
    assert!(cluster.nodes.iter().all(|node| node.live_peer_count() == LIAR));
}

#[test]
fn restoring_a_snapshot_twice_repeats_no_nonce() {
    let key = SealKey::new(Suite::default(), [7; 32]);
    let cluster = Cluster::of(2, |_, local| local.key_ring(key.clone()));
    let drawn = [1_700_000_000_000, 1_700_000_000_001].map(|wall_clock| {
        let mut node = cluster.nodes[VICTIM].clone();
        node.set_wall_clock(cluster.now, wall_clock);
        node.reseed(&[5; 32]);
        let Envelope::Seal { marks, .. } = node.envelope(None, None, Channel::Datagram) else {
            panic!("it seals")
        };
        marks
    });
    assert_ne!(drawn[0], drawn[1]);
}
