//! An on-path attacker without the encryption key, who replays packets and changes their source addresses.

use alloc::collections::BTreeSet;

use super::cluster::Cluster;
use super::*;
use crate::replica::Prefix;
use crate::wire::{Channel, ENVELOPE, Envelope};
use crate::{Config, Delivery, Epoch, Identity, Reject, Scope, SealKey, Suite};

const SENDER: usize = 0;
const RECEIVER: usize = 1;

/// More addresses than the receiver remembers sessions.
const SOURCES: core::ops::Range<u32> = 1_000..2_000;

fn key() -> SealKey {
    SealKey::new(Suite::default(), [7; 32])
}

fn pair(is_signed: bool) -> Cluster {
    let mut config = datagrams_only();
    config.members.max = 16;
    Cluster::with(&config, 2, |index, local| {
        let local = local.key_ring(key());
        if is_signed { local.signed(Identity::new([index; 32])) } else { local }
    })
}

/// Returns a join of the receiver, encrypted for this node or for an unknown seed.
fn join(cluster: &mut Cluster, to: Option<usize>) -> Vec<u8> {
    let to = to.map(|to| cluster.id(to));
    let mut buf = [0; 1_200];
    let node = &mut cluster.nodes[RECEIVER];
    let envelope = node.envelope(to, None, Channel::Datagram);
    let mut writer = Writer::datagram(&mut buf, 1_200, envelope, node.own_id());
    assert!(writer.put(JOIN, &Join { nonce: 1 }));
    let (len, _) = writer.finish();
    node.close(&mut buf[..len], Channel::Datagram);
    buf[..len].to_vec()
}

/// Shows the sender a join from each source, and the receiver all answers. Then replays an earlier message.
fn check_replay_after(mut cluster: Cluster, mut join: impl FnMut(&mut Cluster) -> Vec<u8>) {
    let now = cluster.now;
    let to = cluster.id(RECEIVER);
    let mut buf = [0; 1_200];
    cluster.nodes[SENDER].send(now, to, b"pay 100", Delivery::Datagram).unwrap();
    let message = cluster.nodes[SENDER].poll_transmit(now, &mut buf).unwrap().bytes.to_vec();
    let deliver = |cluster: &mut Cluster, bytes: &[u8]| {
        cluster.nodes[RECEIVER].handle_datagram(now, &(SENDER as u32), &mut bytes.to_vec())
    };
    assert_eq!(deliver(&mut cluster, &message), Ok(()));
    let mut sessions = BTreeSet::new();
    for source in SOURCES {
        let mut join = join(&mut cluster);
        cluster.nodes[SENDER].handle_datagram(now, &source, &mut join).unwrap();
        let answer = cluster.nodes[SENDER].poll_transmit(now, &mut buf).unwrap();
        assert_eq!(answer.to, source);
        sessions.insert(answer.bytes[ENVELOPE + 8..ENVELOPE + 22].to_vec());
        assert_eq!(deliver(&mut cluster, answer.bytes), Ok(()));
    }
    assert_eq!(deliver(&mut cluster, &message), Err(Reject::Replayed));
    assert_eq!(sessions.len(), 1);
}

#[test]
fn replayed_joins_flush_no_replay_window() {
    for is_signed in [false, true] {
        let mut cluster = pair(is_signed);
        let recorded = join(&mut cluster, None);
        check_replay_after(cluster, |_| recorded.clone());
    }
}

#[test]
fn redirected_queries_flush_no_replay_window() {
    for is_signed in [false, true] {
        check_replay_after(pair(is_signed), |cluster| join(cluster, Some(SENDER)));
    }
}

/// Lets the receiver begin a sweep of the sender, and shows it empty lists that the sender encrypted for this node or
/// for an unknown one. Returns whether they end the sweep.
fn do_lists_pass_barrier(to: Option<usize>) -> bool {
    let mut cluster = pair(false);
    let now = cluster.now;
    let to = to.map(|to| cluster.id(to));
    let mut buf = [0; 1_200];
    let [sender, receiver] = &mut cluster.nodes[..] else { unreachable!() };
    for key in 0..200_u8 {
        sender.set_key(now, Scope::Own, &[key + 1], b"value", None).unwrap();
    }
    drain(sender, now);
    let barrier = receiver.keys_barrier(now);
    let mut ping = receiver.poll_transmit(now, &mut buf).unwrap().bytes.to_vec();
    sender.handle_datagram(now, &(RECEIVER as u32), &mut ping).unwrap();
    let mut ack = sender.poll_transmit(now, &mut buf).unwrap().bytes.to_vec();
    receiver.handle_datagram(now, &(SENDER as u32), &mut ack).unwrap();
    assert!(!receiver.keys().has_passed(barrier));

    let envelope = sender.envelope(to, None, Channel::Datagram);
    let mut writer = Writer::datagram(&mut buf, 1_200, envelope, sender.own_id());
    for prefix in Prefix::ROOT.children(u16::MAX) {
        let (first, last) = prefix.range();
        assert!(writer.put(Set::Keys.kind(SYNC), &Sync { first, last, items: Items(&[]) }));
    }
    let (len, _) = writer.finish();
    sender.close(&mut buf[..len], Channel::Datagram);
    receiver.handle_datagram(now, &(SENDER as u32), &mut buf[..len]).unwrap();
    receiver.keys().has_passed(barrier)
}

#[test]
fn redirected_version_lists_do_not_pass_a_barrier() {
    assert!(do_lists_pass_barrier(Some(RECEIVER)));
    assert!(!do_lists_pass_barrier(None));
}

#[test]
fn nodes_with_equal_entropy_repeat_no_nonce() {
    let starts = [("one", 1, 0), ("other", 1, 0), ("one", 2, 0), ("one", 1, 1)];
    let nonces = starts.map(|(cluster, epoch, micros)| {
        let local = Local::new(id(1), Epoch::new(epoch).unwrap(), 1_u32).cluster(cluster);
        let now = Instant::from_micros(micros);
        let mut node = Node::new(now, local.key_ring(key()), Config::lan(), [1; 32]).unwrap();
        let Envelope::Seal { marks, .. } = node.envelope(None, None, Channel::Datagram) else {
            panic!("it encrypts")
        };
        // AES-256-GCM-SIV takes only this part.
        *marks.last_chunk::<12>().unwrap()
    });
    assert_eq!(BTreeSet::from(nonces).len(), starts.len());
}

#[test]
fn delayed_request_stays_within_the_replay_window() {
    let mut cluster = Cluster::with(&Config::lan(), 2, |_, local| local.key_ring(key()));
    let now = cluster.now;
    let to = cluster.id(RECEIVER);
    let [sender, receiver] = &mut cluster.nodes[..] else { unreachable!() };
    let mut exchange = |sender: &mut Node<u32>, id, frame: &mut [u8]| {
        let mut reply = Vec::new();
        receiver.handle_request(now, &(SENDER as u32), frame, &mut reply).unwrap();
        sender.handle_reply(now, id, &mut reply).unwrap();
    };
    let mut delayed = Vec::new();
    sender.send(now, to, b"delayed", Delivery::Request).unwrap();
    let first = sender.poll_request(now, &mut delayed).unwrap();
    let mut frame = Vec::new();
    for _ in 0..5_000 {
        sender.send(now, to, b"prompt", Delivery::Request).unwrap();
        let Some(request) = sender.poll_request(now, &mut frame) else { break };
        exchange(sender, request.id, &mut frame);
    }
    exchange(sender, first.id, &mut delayed);
    assert!(sender.poll_request(now, &mut frame).is_some());
}

#[test]
fn frame_for_another_node_names_no_sender() {
    let mut cluster = Cluster::with(&Config::lan(), 3, |_, local| local.key_ring(key()));
    let to = cluster.id(RECEIVER);
    let mut frame = Vec::new();
    cluster.nodes[SENDER].send(cluster.now, to, b"entry", Delivery::Request).unwrap();
    assert!(cluster.nodes[SENDER].poll_request(cluster.now, &mut frame).is_some());
    let sender =
        |node: usize| cluster.nodes[node].frame_sender(&frame[..17]).map(crate::Member::id);
    assert_eq!([sender(RECEIVER), sender(2)], [Some(cluster.id(SENDER)), None]);
}
