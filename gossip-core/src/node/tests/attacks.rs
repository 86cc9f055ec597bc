//! The known attacks: each by an outsider on an encrypted cluster, and by a member on a signed one. The `membership`,
//! `keys` and `transport` modules document what limits them in a plaintext cluster.

use super::cluster::{Cluster, ELSEWHERE, LIAR, VICTIM, WITNESS};
use super::hidden_difference::colliding_metas;
use super::*;
use crate::member::{Claim, Meta, Phase};
use crate::membership::detector::message::{IndirectAck, PingRequest};
use crate::membership::detector::{RINGS, ring_distance};
use crate::membership::direct::message::{Payload, Sender};
use crate::replica::Want;
use crate::signed::Proofs;
use crate::util::hash::HashKey;
use crate::wire::Rest;
use crate::wire::kind::{ADVERTS, INDIRECT_ACK, PAYLOAD, PING_REQUEST, WANT};
use crate::{
    Admission, Epoch, Event, Identity, KeyRing, MemberEvent, NodeId, Scope, SealKey, Suite,
};

/// A member that left, and one that crashed.
const LEFT: usize = 5;
const DEAD: usize = 6;

const NODES: usize = 7;

type Attack = (&'static str, fn(&mut Cluster));

/// The attacks that either encryption or signatures stop.
const ON_CLAIMS: [Attack; 12] = [
    ("a claim at the end of the epochs", |cluster| {
        for phase in [Phase::Up, Phase::Left] {
            let mut last = Claim { phase, ..cluster.claim(VICTIM) };
            last.incarnation.epoch = Epoch::from_wire((1 << 48) - 1).unwrap();
            cluster.claim_for(VICTIM, &last, 0);
        }
    }),
    ("a forged death", |cluster| {
        let (liar, signature) = cluster.signature(LIAR, VICTIM);
        let other = cluster.nodes[2].own_id();
        cluster.accuse(VICTIM, Level::Dead, &[]);
        cluster.accuse(VICTIM, Level::Dead, &[(liar, signature), (other, signature)]);
    }),
    ("a claim that its subject does not hear of", |cluster| {
        let meta = vec![7; 400].into();
        let left = Claim { phase: Phase::Left, meta, ..elsewhere(cluster, VICTIM) };
        cluster.claim_for(VICTIM, &left, 0);
    }),
    ("a rival", |cluster| {
        let mut rival = elsewhere(cluster, VICTIM);
        rival.incarnation.nonce = u32::MAX;
        cluster.claim_for(VICTIM, &rival, 0);
    }),
    ("members that do not exist", |cluster| {
        (0..24).for_each(|number| introduce(cluster, number, 0));
    }),
    ("ids that stand before a victim in all rings", |cluster| {
        let table = &cluster.nodes[LIAR].membership.state.table;
        let victim = cluster.nodes[VICTIM].own_id();
        let shorts: Vec<_> =
            (0..250).map(|number| table.short(&newcomer(cluster, number).0)).collect();
        for ring in 0..RINGS {
            let distance = |number: &u32| ring_distance(ring, shorts[*number as usize], victim);
            introduce(cluster, (0..250).min_by_key(distance).unwrap(), 0);
        }
    }),
    ("a forged age", |cluster| {
        let left = Claim { phase: Phase::Left, ..cluster.claim(VICTIM) };
        cluster.claim_for(VICTIM, &left, u32::MAX);
    }),
    ("redirection by greater numbers", |cluster| {
        let moved = elsewhere(cluster, VICTIM);
        cluster.claim_for(VICTIM, &moved, 0);
    }),
    ("the return of departed members", |cluster| {
        for gone in [LEFT, DEAD] {
            let mut back = elsewhere(cluster, gone);
            back.incarnation.epoch = Epoch::new(9).unwrap();
            cluster.claim_for(gone, &back, 0);
        }
    }),
    ("a leave told as a crash", |cluster| {
        let accuser = cluster.signature(LIAR, LEFT);
        cluster.accuse(LEFT, Level::Dead, &[accuser]);
    }),
    ("accusations of everybody", |cluster| {
        for accused in [VICTIM, 2, 3] {
            let accuser = cluster.signature(LIAR, accused);
            cluster.accuse(accused, Level::Suspect, &[accuser]);
        }
    }),
    ("a full table", |cluster| (0..200).for_each(|number| introduce(cluster, number, 400))),
];

/// The attacks that only encryption stops.
const ON_TRAFFIC: [Attack; 6] = [
    ("members at a stranger's address", |cluster| {
        (0..24).for_each(|number| introduce(cluster, number, 0));
    }),
    ("claims with equal versions that differ", |cluster| {
        for (to, meta) in [VICTIM, WITNESS].into_iter().zip(colliding_metas(9)) {
            let claim = Claim { meta: Meta::inline(meta.to_be_bytes()), ..claim(9, 0) };
            cluster.lie(to, RECORD, &(0u8, 0u32, id(9), claim, None::<Accusation>));
        }
    }),
    ("a flood of payloads", |cluster| {
        let from = cluster.id(2);
        let target_tag = cluster.nodes[VICTIM].membership.state.table.local_tag();
        let payload = Payload { from: Sender::Id(from), target_tag, bytes: &[7; 1_000], number: 0 };
        (0..100).for_each(|_| cluster.lie(VICTIM, PAYLOAD, &payload));
    }),
    ("a flood of requests for records", |cluster| {
        let all: Vec<_> =
            cluster.nodes.iter().flat_map(|node| node.own_id().0.to_le_bytes()).collect();
        (0..100).for_each(|_| cluster.lie(VICTIM, WANT, &Want { items: Items(&all) }));
    }),
    ("false reports of relays", |cluster| {
        (0..100).for_each(|nonce| cluster.lie(WITNESS, INDIRECT_ACK, &IndirectAck { nonce }));
    }),
    ("busy relays", |cluster| {
        let target = cluster.id(VICTIM);
        for nonce in 0..100 {
            cluster.lie(WITNESS, PING_REQUEST, &PingRequest { nonce, target });
            cluster.lie(WITNESS, ADVERTS, &[nonce as u8; 600].as_slice());
        }
    }),
];

/// Returns a greater claim of a member, at the address of no node.
fn elsewhere(cluster: &Cluster, of: usize) -> Claim<u32, Meta> {
    let mut claim = Claim { address: ELSEWHERE, ..cluster.claim(of) };
    claim.incarnation.number += 7;
    claim
}

/// Returns the id of a process that the liar makes up, with the identity that it needs in a signed cluster.
fn newcomer(cluster: &Cluster, number: u32) -> (NodeId, Option<Identity>) {
    if cluster.nodes[LIAR].membership.state.table.proofs.is_none() {
        return (id(1_000 + number), None);
    }
    let identity = Identity::new([100 + (number % 100) as u8; 32]);
    (identity.id(), Some(identity))
}

/// Introduces a process that does not exist.
fn introduce(cluster: &mut Cluster, number: u32, meta: usize) {
    let (id, identity) = newcomer(cluster, number);
    let claim = Claim { meta: vec![7; meta].into(), ..claim(ELSEWHERE, 0) };
    let proof = identity.map_or(Vec::new(), |identity| {
        let mut proofs =
            Proofs::new(identity, HashKey::of_signed_cluster("test"), HashKey::new(1, 2));
        proofs.sign_claim(cluster.now, &claim.signed(), &claim.meta);
        proofs.proof_bytes(&id, &[])
    });
    for to in [VICTIM, WITNESS] {
        cluster.lie(to, RECORD, &(0u8, 0u32, id, &claim, None::<Accusation>, Rest(&proof)));
    }
}

fn ring(byte: u8) -> KeyRing {
    SealKey::new(Suite::default(), [byte; 32]).into()
}

/// Lets a member leave and another one crash, and waits until all know.
fn with_departed(mut cluster: Cluster) -> Cluster {
    let now = cluster.now;
    cluster.nodes[LEFT].leave(now);
    cluster.down.push(DEAD);
    cluster.run_for(30_000);
    assert_eq!((cluster.status(LEFT), cluster.status(DEAD)), (Status::Left, Status::Dead));
    cluster.events();
    cluster
}

/// Returns the members as the honest nodes see them.
fn views(cluster: &Cluster) -> Vec<Vec<(NodeId, u32, Status)>> {
    let view = |node: &Node<u32>| {
        let mut view: Vec<_> = node
            .members()
            .map(|member| (member.id(), *member.address(), member.status()))
            .collect();
        view.sort_by_key(|(id, ..)| *id);
        view
    };
    cluster.nodes[..LIAR].iter().map(view).collect()
}

/// Repeats an attack, and lets a member crash. Returns the harm: a changed view that lasts longer than a
/// refutation takes, datagrams to a third party, nodes that seem slow, wrong events, an unnoticed crash.
fn harm(mut cluster: Cluster, attack: fn(&mut Cluster)) -> Vec<&'static str> {
    let before = views(&cluster);
    for _ in 0..10 {
        attack(&mut cluster);
        cluster.run_for(1_000);
    }
    cluster.run_for(10_000);
    let is_wrong = |event: &Event<u32>| {
        !matches!(
            event,
            Event::Member(MemberEvent::Suspected { .. } | MemberEvent::Refuted { .. })
                | Event::Local(LocalEvent::Accused { .. })
        )
    };
    let mut harm = vec![
        ("view", views(&cluster) != before),
        ("strays", cluster.strays > 0),
        ("health", cluster.nodes[..LIAR].iter().any(|node| node.health() > 0)),
        ("events", cluster.events().iter().any(is_wrong)),
    ];
    cluster.down.push(VICTIM);
    cluster.run_for(20_000);
    harm.push(("crash", cluster.status(VICTIM) != Status::Dead));
    harm.into_iter().filter_map(|(name, is_done)| is_done.then_some(name)).collect()
}

/// The control: against an open cluster most of these attacks do harm. Its own rules bound the others.
#[test]
fn most_attacks_harm_open_cluster() {
    let open = with_departed(Cluster::of(NODES, |_, local| local));
    let harmless =
        ON_CLAIMS.into_iter().filter(|(_, attack)| harm(open.clone(), *attack).is_empty());
    let names: Vec<_> = harmless.map(|(name, _)| name).collect();
    let bounded = [
        "a claim at the end of the epochs",
        "a forged death",
        "a leave told as a crash",
        "accusations of everybody",
    ];
    assert_eq!(names, bounded);
}

#[test]
fn outsider_attacks_fail_against_seal() {
    let sealed = with_departed(Cluster::of(NODES, |_, local| local.key_ring(ring(7))));
    for (name, attack) in ON_CLAIMS.into_iter().chain(ON_TRAFFIC) {
        let mut cluster = sealed.clone();
        cluster.outsiders = [KeyRing::default(), ring(8)]
            .map(|ring| {
                let local = Local::new(id(8), Epoch::new(1).unwrap(), LIAR as u32).cluster("test");
                Node::new(cluster.now, local.key_ring(ring), datagrams_only(), [8; 32]).unwrap()
            })
            .into();
        assert_eq!(harm(cluster, attack), [""; 0], "{name}");
    }
}

#[test]
fn member_attacks_fail_against_signatures() {
    let identity = |index: u8| Identity::new([index; 32]);
    let admitted = Admission::Listed((0..NODES as u8).map(|index| identity(index).id()).collect());
    let signed = with_departed(Cluster::of(NODES, |index, local| {
        local.key_ring(ring(7)).signed(identity(index).admit(admitted.clone()))
    }));
    for (name, attack) in ON_CLAIMS {
        assert_eq!(harm(signed.clone(), attack), [""; 0], "{name}");
    }
}

/// An observer needs no key to send a datagram again, perhaps long after the key in it was removed.
#[test]
fn recorded_key_counts_for_its_receiver_alone() {
    let mut cluster = Cluster::of(2, |_, local| local.key_ring(ring(7)));
    let local = Local::new(id(9), Epoch::new(1).unwrap(), 9u32).cluster("test");
    let local = local.key_ring(ring(7));
    let mut other = Node::new(cluster.now, local, datagrams_only(), [9; 32]).unwrap();
    let writer = &mut cluster.nodes[0];
    let mut buf = [0; 1_200];
    writer.set_key(cluster.now, Scope::Shared, b"leader", b"alice", None).unwrap();
    for _ in 0..10 {
        let now = writer.poll_timeout().unwrap();
        writer.handle_timeout(now);
        while let Some(sent) = writer.poll_transmit(now, &mut buf) {
            other.handle_datagram(now, &0, &mut sent.bytes.to_vec()).unwrap();
        }
    }
    assert_eq!(other.keys().get_shared(b"leader"), None);
    assert!(other.stats().seal.misdirected > 0);
}
