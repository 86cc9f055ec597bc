//! Forged messages in an unsigned cluster, and the bounds on their effect.

use super::*;
use crate::member::Phase;
use crate::member::message::write_record;
use crate::membership::detector::message::{DetectorMessage, IndirectAck};
use crate::node::decode::Message;
use crate::util::hash::HashKey;
use crate::wire::NOT_A_RUMOR;
use crate::wire::kind::INDIRECT_ACK;
use crate::{Config, Epoch, wire};

/// Forges the claim of a member to have left, at the end of the numbers of an epoch.
fn last_words(node: &Node<u32>, member: u32, epoch: u64) -> Vec<u8> {
    let mut last = claim(member, u32::MAX);
    last.incarnation.epoch = Epoch::from_wire(epoch).unwrap();
    last.incarnation.nonce = u32::MAX;
    last.phase = Phase::Left;
    let record = (255u8, 0u32, id(member), last, None::<Accusation>);
    forge(node, 9, |writer| assert!(writer.put(RECORD, &record)))
}

#[test]
fn claims_beyond_last_epoch_are_refused() {
    for (member, epoch) in
        [(0, (1 << 43) + (1 << 10)), (2, 1 << 43), (0, (1 << 48) - 1), (7, (1 << 48) - 1)]
    {
        let mut node = taught(3, Config::lan());
        events(&mut node);
        let before = node.fingerprint();
        let mut datagram = last_words(&node, member, epoch);
        node.handle_datagram(at(2), &9, &mut datagram).unwrap();
        assert_eq!((events(&mut node), node.fingerprint()), (vec![], before));
        assert_eq!(node.stats().members.implausible, 1);
    }
}

#[test]
fn forged_claims_beyond_the_maximum_epoch_are_superseded_everywhere() {
    let mut node = taught(3, Config::lan());
    let mut informed = taught(3, Config::lan());
    let mut others = [informed_by(&mut informed), self::node(8, Config::lan())];
    let mut now = at(2);
    for epoch in (Epoch::MAX.get()..).step_by(1 << 10).take(8) {
        now = now + Duration::from_secs(1);
        let mut datagram = last_words(&node, 0, epoch);
        node.handle_datagram(now, &9, &mut datagram).unwrap();
        assert_eq!(node.local().epoch().get(), epoch + 1);
        assert!(!node.is_stopped());
    }
    // Nodes that received none of the lies believe the node, whether they knew it or not.
    for other in &mut others {
        let table = &node.membership.state.table;
        let slot = node.membership.state.table.local();
        let mut datagram =
            forge(&node, 0, |writer| assert!(write_record(writer, table, slot, NOT_A_RUMOR, now)));
        other.handle_datagram(now, &0, &mut datagram).unwrap();
        assert_eq!(other.member(&id(0)).unwrap().incarnation(), node.local().incarnation());
    }
}

/// Returns node 7, which knows the record of `node`.
fn informed_by(node: &mut Node<u32>) -> Node<u32> {
    let mut other = self::node(7, Config::lan());
    let mut datagram = forge(node, 0, |writer| put_record(writer, 0, None));
    other.handle_datagram(at(1), &0, &mut datagram).unwrap();
    other
}

/// Returns two nodes that know each other and `count` further members.
fn pair(count: u32) -> [Node<u32>; 2] {
    [0, 1].map(|own| {
        let mut node = node(own, Config::lan());
        for index in (0..count + 2).filter(|index| *index != own) {
            let mut datagram = forge(&node, index, |writer| put_record(writer, index, None));
            node.handle_datagram(at(1), &index, &mut datagram).unwrap();
        }
        drain(&mut node, at(1));
        node
    })
}

/// Delivers all datagrams between two nodes until none is left. `from` is the address from which
/// those of the first one come.
pub(super) fn exchange(nodes: &mut [Node<u32>; 2], from: u32, now: Instant) {
    let mut buf = [0; 65_000];
    let mut quiet = false;
    while !core::mem::replace(&mut quiet, true) {
        for (sender, receiver) in [(0, 1), (1, 0)] {
            while let Some(transmit) = nodes[sender].poll_transmit(now, &mut buf) {
                let to = transmit.to;
                let len = transmit.bytes.len();
                let place = [from, 1][sender];
                if to == [from, 1][receiver] {
                    quiet = false;
                    nodes[receiver].handle_datagram(now, &place, &mut buf[..len]).unwrap();
                }
            }
        }
    }
}

#[test]
fn member_learns_of_greater_claims_regardless_of_their_size() {
    for (phase, meta, epoch) in [
        (Phase::Left, 400, 1),
        (Phase::Up, 400, 1),
        (Phase::Up, 0, 1),
        (Phase::Left, 0, 9),
        (Phase::Up, 400, 9),
    ] {
        let mut nodes = pair(8);
        let mut lie = claim(0, 7);
        lie.incarnation.epoch = Epoch::new(epoch).unwrap();
        lie.incarnation.nonce = nodes[0].local().incarnation().nonce;
        lie.phase = phase;
        lie.address = 77;
        lie.meta = vec![1; meta].into();
        let record = (255u8, 0u32, id(0), lie, None::<Accusation>);
        let mut datagram = forge(&nodes[1], 9, |writer| assert!(writer.put(RECORD, &record)));
        nodes[1].handle_datagram(at(2), &9, &mut datagram).unwrap();
        let mut now = at(2);
        while *nodes[1].member(&id(0)).unwrap().address() != 0 {
            now = now + Duration::from_millis(100);
            assert!(now < at(20_000), "{phase:?}, {meta} bytes, epoch {epoch}");
            nodes.iter_mut().for_each(|node| node.handle_timeout(now));
            exchange(&mut nodes, 0, now);
        }
        assert!(nodes[1].member(&id(0)).unwrap().status().is_live());
    }
}

#[test]
fn stale_claim_from_another_address_is_corrected_immediately() {
    let mut nodes = pair(8);
    let mut past = claim(0, 0);
    past.incarnation.epoch = Epoch::new(3).unwrap();
    past.meta = vec![1; 300].into();
    let record = (255u8, 0u32, id(0), past, None::<Accusation>);
    let mut datagram = forge(&nodes[1], 9, |writer| assert!(writer.put(RECORD, &record)));
    nodes[1].handle_datagram(at(2), &9, &mut datagram).unwrap();
    // The node is back with a lesser epoch, at another address.
    nodes[0].set_address(at(3), 50).unwrap();
    nodes[0].join(at(3), [1]);
    let mut now = at(3);
    while *nodes[1].member(&id(0)).unwrap().address() != 50 {
        now = now + Duration::from_millis(100);
        assert!(now < at(10_000));
        nodes.iter_mut().for_each(|node| node.handle_timeout(now));
        exchange(&mut nodes, 50, now);
    }
}

#[test]
fn death_without_known_accusers_is_a_suspicion() {
    let mut node = taught(9, Config::lan());
    let short = |index| HashKey::of_cluster("test").short(&id(index));
    let cases: [(&[ShortId], Status); 4] = [
        (&[], Status::Suspect),
        (&[short(3)], Status::Suspect),
        (&[ShortId(7), ShortId(8)], Status::Suspect),
        (&[short(3), ShortId(8)], Status::Dead),
    ];
    for (index, (accusers, status)) in (1..).zip(cases) {
        let accused = claim(index, 0).incarnation;
        let mut accusation = Accusation::anonymous(accused, Level::Dead);
        accusers
            .iter()
            .for_each(|&by| _ = accusation.merge(&Accusation::new(accused, Level::Dead, by)));
        let mut datagram = forge(&node, 9, |writer| put_record(writer, index, Some(&accusation)));
        node.handle_datagram(at(2), &9, &mut datagram).unwrap();
        assert_eq!(node.member(&id(index)).unwrap().status(), Status::Suspect);
        let mut node = node.clone();
        verify_verdicts(&mut node);
        assert_eq!(node.member(&id(index)).unwrap().status(), status, "{accusers:?}");
    }
}

#[test]
fn indirect_acks_count_only_from_relays_that_were_asked() {
    let mut node = taught(9, datagrams_only());
    (1..=9)
        .for_each(|index| assert!(node.membership.state.table.verify(at(1), &id(index), &index)));
    let mut buf = [0; 65_000];
    let mut direct = Vec::new();
    let mut asked = Vec::new();
    let mut now = at(1);
    while asked.len() < 3 {
        now = node.poll_timeout().unwrap();
        node.handle_timeout(now);
        while let Some(transmit) = node.poll_transmit(now, &mut buf) {
            let to = transmit.to;
            let (_, body) =
                wire::open(transmit.bytes, node.membership.state.transport.mark).unwrap();
            for (_, _, message) in crate::node::decode::messages::<u32>(body, 0) {
                match message {
                    Message::Detector(DetectorMessage::Ping(ping)) => direct.push((to, ping.nonce)),
                    Message::Detector(DetectorMessage::PingRequest(request)) => {
                        asked.push((to, request.nonce, request.target));
                    }
                    _ => {}
                }
            }
        }
    }
    let target = asked[0].2;
    asked.retain(|(_, _, other)| *other == target);
    let nonces: Vec<u32> = asked.iter().map(|(_, nonce, _)| *nonce).collect();
    assert!(direct.iter().all(|(_, nonce)| !nonces.contains(nonce)), "no relay knows it");
    let failed = |node: &Node<u32>| node.stats().detector.probes_failed;
    let vouch = |node: &mut Node<u32>, relay: u32, nonce: u32| {
        let mut datagram =
            forge(node, relay, |writer| assert!(writer.put(INDIRECT_ACK, &IndirectAck { nonce })));
        node.handle_datagram(now, &relay, &mut datagram).unwrap();
    };
    // A member that was not asked reports with the nonces of all, and a relay with that of another.
    let stranger = (1..=9).find(|index| asked.iter().all(|(to, ..)| to != index)).unwrap();
    nonces.iter().for_each(|nonce| vouch(&mut node, stranger, *nonce));
    vouch(&mut node, asked[0].0, nonces[1]);
    let mut silent = node.clone();
    vouch(&mut node, asked[1].0, nonces[1]);
    let later = now + Duration::from_millis(1_500);
    for node in [&mut silent, &mut node] {
        while node.poll_timeout().is_some_and(|at| at <= later) {
            node.handle_timeout(node.poll_timeout().unwrap());
            drain(node, node.membership.state.now);
        }
    }
    assert_eq!(failed(&silent), failed(&node) + 1);
}
