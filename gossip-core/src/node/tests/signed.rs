//! Lies of a member that holds a key of its own, against signed nodes.

use super::cluster::{Accuser, Cluster, ELSEWHERE, LIAR, VICTIM, WITNESS};
use super::*;
use crate::member::{Claim, Meta, Phase};
use crate::membership::claim::message::Standing;
use crate::membership::rules::ACCUSERS_NEEDED;
use crate::signed::Statement;
use crate::wire::Rest;
use crate::wire::kind::STANDING;
use crate::{
    Admission, Config, ConfigError, Epoch, Event, Identity, Incarnation, LocalEvent, MemberEvent,
    NodeId,
};

mod certificates;
mod contents;
mod deaths;
mod ended_keys;
mod random;
mod random_relay;
mod relays;
mod sessions;
mod unsigned_fields;

/// The lies are the end of the epochs, a rival, another address, and a leave with and without an age.
#[test]
fn claims_for_another_member_are_refused() {
    let mut cluster = Cluster::new();
    let truth = cluster.claim(VICTIM);
    let mut last = truth.clone();
    last.incarnation.epoch = Epoch::from_wire((1 << 48) - 1).unwrap();
    let mut rival = Claim { address: ELSEWHERE, ..truth.clone() };
    rival.incarnation.nonce = u32::MAX;
    let mut moved = Claim { address: ELSEWHERE, ..truth.clone() };
    moved.incarnation.number += 1;
    let left = Claim { phase: Phase::Left, ..truth.clone() };
    let silent = Claim { phase: Phase::Left, ..last.clone() };
    for (lie, age) in
        [(last, 0), (rival, 0), (moved, 0), (left.clone(), 0), (left, u32::MAX), (silent, 0)]
    {
        cluster.claim_for(VICTIM, &lie, age);
        cluster.run_for(2_000);
        assert_eq!((cluster.events(), cluster.strays), (vec![], 0), "{lie:?}");
        for node in [VICTIM, WITNESS] {
            let known = cluster.nodes[node].member(&cluster.id(VICTIM)).unwrap();
            assert_eq!((&known.claim, known.status()), (&truth, Status::Up));
        }
    }
    let stats = cluster.nodes[WITNESS].stats().proofs;
    assert_eq!((stats.missing, stats.forged), (6, 18), "each lie has a reason");
}

#[test]
fn one_member_cannot_forge_a_death() {
    let mut cluster = Cluster::new();
    let (liar, _) = cluster.signature(LIAR, VICTIM);
    let honest = cluster.nodes[2].own_id();
    let (_, of_another) = cluster.signature(2, 3);
    let truth = cluster.signature(LIAR, VICTIM);
    let lies: [(&[Accuser], Status); 6] = [
        (&[], Status::Up),
        (&[(honest, [1; 64])], Status::Up),
        (&[(honest, of_another), (liar, of_another)], Status::Up),
        (&[(ShortId(7), truth.1), (ShortId(8), truth.1)], Status::Up),
        (&[(honest, truth.1)], Status::Up),
        (&[truth], Status::Suspect),
    ];
    for (accusers, status) in lies {
        cluster.accuse(VICTIM, Level::Dead, accusers);
        assert_eq!(cluster.status(VICTIM), status, "{accusers:?}");
        cluster.run_for(5_000);
        assert_eq!(cluster.status(VICTIM), Status::Up);
    }
    let is_failure =
        |event: &Event<u32>| matches!(event, Event::Member(MemberEvent::Failed { .. }));
    assert!(!cluster.events().iter().any(is_failure));
}

/// Two accusers suffice if the accused does not answer.
#[test]
fn death_requires_signatures_of_known_members() {
    let mut cluster = Cluster::new();
    cluster.down.push(VICTIM);
    cluster.run_for(2_500);
    let accusers = [2, 3].map(|by| cluster.signature(by, VICTIM));
    assert_eq!(accusers.len(), ACCUSERS_NEEDED);
    let mut newcomer = cluster.nodes[WITNESS].clone();
    newcomer.membership.state.table.proofs.as_mut().unwrap().remove(&cluster.id(3));
    core::mem::swap(&mut cluster.nodes[WITNESS], &mut newcomer);
    cluster.accuse(VICTIM, Level::Dead, &accusers);
    super::verify_verdicts(&mut cluster.nodes[WITNESS]);
    assert_ne!(cluster.status(VICTIM), Status::Dead, "one accuser has no known key");
    core::mem::swap(&mut cluster.nodes[WITNESS], &mut newcomer);
    cluster.accuse(VICTIM, Level::Dead, &accusers);
    super::verify_verdicts(&mut cluster.nodes[WITNESS]);
    assert_eq!(cluster.status(VICTIM), Status::Dead);
}

/// The liar takes over the id of a member that left, returns a dead one, and reports a leave as a crash.
#[test]
fn records_of_departed_members_cannot_be_forged() {
    let mut cluster = Cluster::new();
    let before = cluster.claim(2);
    let now = cluster.now;
    cluster.nodes[2].leave(now);
    cluster.deliver();
    let accuser = cluster.signature(LIAR, 2);
    cluster.accuse(2, Level::Dead, &[accuser]);
    cluster.run_for(5_000);
    assert_eq!(cluster.status(2), Status::Left);
    cluster.down.push(3);
    cluster.run_for(30_000);
    assert_eq!(cluster.status(3), Status::Dead);
    cluster.events();
    for gone in [2, 3] {
        let mut back = Claim { address: ELSEWHERE, phase: Phase::Up, ..cluster.claim(gone) };
        back.incarnation.epoch = Epoch::new(9).unwrap();
        cluster.claim_for(gone, &back, 0);
        cluster.claim_for(gone, &before, 0);
    }
    cluster.run_for(2_000);
    assert_eq!((cluster.status(2), cluster.status(3)), (Status::Left, Status::Dead));
    assert_eq!(cluster.events(), []);
}

#[test]
fn accusations_of_one_member_kill_nobody() {
    let mut cluster = Cluster::new();
    let refutations = |cluster: &Cluster| -> u64 {
        cluster.nodes.iter().map(|node| node.stats().local.refutations).sum()
    };
    let before = refutations(&cluster);
    for _ in 0..10 {
        for accused in [0, 2, 3] {
            let accuser = cluster.signature(LIAR, accused);
            cluster.accuse(accused, Level::Dead, &[accuser]);
        }
        cluster.run_for(1_000);
    }
    cluster.run_for(5_000);
    assert!(refutations(&cluster) - before <= 30);
    let is_failure =
        |event: &Event<u32>| matches!(event, Event::Member(MemberEvent::Failed { .. }));
    assert!(!cluster.events().iter().any(is_failure));
    assert!([0, 2, 3].iter().all(|accused| cluster.status(*accused) == Status::Up));
}

#[test]
fn unsigned_standings_are_refuted_rarely() {
    let mut cluster = Cluster::new();
    let before = cluster.claim(VICTIM).incarnation;
    let mut greater = before;
    greater.number += 5;
    let last = Incarnation { epoch: Epoch::from_wire((1 << 43) + 2).unwrap(), ..before };
    for (incarnation, left) in [(greater, false), (before, true), (last, true)] {
        cluster.lie(VICTIM, STANDING, &Standing { incarnation, left, accused: None });
    }
    assert_eq!(cluster.claim(VICTIM).incarnation, before);
    for _ in 0..100 {
        let incarnation = cluster.claim(VICTIM).incarnation;
        let accused = Some(Level::Dead);
        cluster.lie(VICTIM, STANDING, &Standing { incarnation, left: false, accused });
    }
    assert_eq!(cluster.claim(VICTIM).incarnation.number, before.number + 1);
}

#[test]
fn known_records_are_not_checked_again() {
    let mut cluster = Cluster::new();
    let checked = |cluster: &Cluster| cluster.nodes[WITNESS].stats().proofs;
    let before = checked(&cluster);
    let truth = cluster.claim(VICTIM);
    cluster.claim_for(VICTIM, &truth, 0);
    cluster.run_for(60_000);
    assert_eq!(checked(&cluster), before);
}

#[test]
fn invalid_signature_stops_verification_of_a_datagram() {
    let mut cluster = Cluster::new();
    let mut lie = cluster.claim(VICTIM);
    lie.incarnation.number += 1;
    let proof = cluster.proofs(VICTIM, &lie)[1].clone();
    let record = (0u8, 0u32, cluster.id(VICTIM), lie, None::<Accusation>, Rest(&proof));
    let liar = &cluster.nodes[LIAR];
    let mut buf = [0; 1_200];
    let mut writer =
        Writer::datagram(&mut buf, 1_200, liar.membership.state.transport.mark, liar.own_id());
    while writer.put(RECORD, &record) {}
    let (len, _) = writer.finish();
    cluster.nodes[WITNESS].handle_datagram(cluster.now, &4, &mut buf[..len]).unwrap();
    assert_eq!(cluster.nodes[WITNESS].stats().proofs.forged, 1);
}

#[test]
fn invalid_accuser_signature_stops_verification_of_a_record() {
    let mut cluster = Cluster::of(6, |index, local| local.signed(Identity::new([index; 32])));
    let accusers = [1, 2, 3, 5].map(|by| (cluster.nodes[by].own_id(), [9; 64]));
    cluster.accuse(VICTIM, Level::Dead, &accusers);
    assert_eq!(cluster.nodes[WITNESS].stats().proofs.forged, 1);
}

/// Adds the record of a node that no member knows.
fn put_stranger(writer: &mut Writer<'_>, index: u8, phase: Phase, age: u32) -> NodeId {
    let local = Local::new(id(0), Epoch::new(1).unwrap(), 7u32).cluster("test");
    let local = local.signed(Identity::new([index; 32]));
    let stranger = Node::new(Instant::ORIGIN, local, datagrams_only(), [index; 32]).unwrap();
    let id = stranger.local().id;
    let claim = &stranger.local().claim;
    let claim = Claim { phase, ..claim.clone() };
    let proofs = stranger.membership.state.table.proofs.as_ref().unwrap();
    let signature = proofs.sign(Statement::Claim, &claim.signed(), &claim.meta);
    let proof = [&signature, &proofs.proof_bytes(&id, &[])[64..]].concat();
    assert!(writer.put(RECORD, &(0u8, age, id, claim, None::<Accusation>, Rest(&proof))));
    id
}

/// The member list does not keep a member that departed long ago, so no trace of its record stays.
#[test]
fn refused_records_cost_one_check() {
    let mut cluster = Cluster::new();
    let liar = &cluster.nodes[LIAR];
    let mut buf = vec![0; 65_000];
    let mut writer =
        Writer::datagram(&mut buf, 65_000, liar.membership.state.transport.mark, liar.own_id());
    for index in 100..200 {
        put_stranger(&mut writer, index, Phase::Left, u32::MAX);
    }
    let (len, _) = writer.finish();
    let witness = &mut cluster.nodes[WITNESS];
    let before = witness.stats().proofs.valid;
    witness.handle_datagram(cluster.now, &(LIAR as u32), &mut buf[..len]).unwrap();
    assert_eq!(witness.stats().proofs.valid - before, 1);
}

/// The full member list has no capacity for a departed member, and for one live one.
#[test]
fn full_table_admits_a_live_member_after_refusing_a_departed_one() {
    let config = datagrams_only().with(|config| config.members.max = 5);
    let identify = |index, local: Local<u32>| local.signed(Identity::new([index; 32]));
    let mut cluster = Cluster::with(&config, LIAR + 1, identify);
    cluster.down.push(3);
    cluster.run_for(30_000);
    assert_eq!(cluster.status(3), Status::Dead);
    let liar = &cluster.nodes[LIAR];
    let mut buf = [0; 2_000];
    let mut writer =
        Writer::datagram(&mut buf, 2_000, liar.membership.state.transport.mark, liar.own_id());
    put_stranger(&mut writer, 100, Phase::Left, 0);
    let live = [101, 102, 103].map(|index| put_stranger(&mut writer, index, Phase::Up, 0));
    let (len, _) = writer.finish();
    let witness = &mut cluster.nodes[WITNESS];
    let before = witness.stats().proofs.valid;
    witness.handle_datagram(cluster.now, &(LIAR as u32), &mut buf[..len]).unwrap();
    assert_eq!(live.map(|id| witness.member(&id).is_some()), [true, false, false]);
    assert_eq!(witness.stats().proofs.valid - before, 3, "the last one is not checked");
}

#[test]
fn signed_node_validates_its_budget_and_admission() {
    let start = |config: Config, identity: Identity| {
        let local = Local::new(id(0), Epoch::new(1).unwrap(), 0u32).signed(identity);
        Node::new(Instant::ORIGIN, local, config, [0; 32]).err()
    };
    let config = Config::lan();
    let identity = Identity::new([1; 32]);
    assert_eq!(start(config.clone(), identity.clone()), None);
    let small = config.clone().with(|config| config.datagram_budget = 639);
    let error = start(small, identity.clone());
    assert!(matches!(error, Some(ConfigError::OutOfBounds { field: "datagram_budget", .. })));
    let strict = identity.clone().admit(Admission::Certified(identity.public_key()));
    assert_eq!(start(config, strict), Some(ConfigError::NotAdmitted));
}

#[test]
fn conflict_requires_a_second_holder_of_the_key() {
    let mut cluster = Cluster::new();
    let mut copy = cluster.nodes[VICTIM].clone();
    copy.set_address(cluster.now, ELSEWHERE).unwrap();
    let slot = copy.membership.state.table.local();
    let liar = &cluster.nodes[LIAR];
    let mut buf = [0; 1_200];
    let mut writer =
        Writer::datagram(&mut buf, 1_200, liar.membership.state.transport.mark, liar.own_id());
    let table = &copy.membership.state.table;
    assert!(crate::member::message::write_record(&mut writer, table, slot, 0, cluster.now));
    let (len, _) = writer.finish();
    cluster.nodes[VICTIM].handle_datagram(cluster.now, &4, &mut buf[..len]).unwrap();
    cluster.run_for(100);
    assert!(cluster.strays > 0, "it asks there");
    let is_conflict =
        |event: &Event<u32>| matches!(event, Event::Local(LocalEvent::Conflict { .. }));
    assert!(!cluster.events().iter().any(is_conflict), "no answer, no conflict");
}
