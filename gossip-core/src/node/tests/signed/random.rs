//! Random lies of a liar about all others.

use super::*;
use crate::member::Phase;
use crate::util::rng::Rng;
use crate::{Epoch, Event, Incarnation};

/// Returns the present claim of a member, or one that differs and is mostly greater.
fn altered(cluster: &Cluster, of: usize, rng: &mut Rng) -> Claim<u32, Meta> {
    let mut claim = cluster.claim(of);
    if rng.below(2) == 0 {
        return claim;
    }
    let Incarnation { epoch, nonce, number } = &mut claim.incarnation;
    match rng.below(6) {
        0 => *number += rng.below(9) as u32,
        1 => *number = u32::MAX,
        2 => *nonce = rng.next_u32(),
        3 => *epoch = Epoch::from_wire(rng.next_u64() >> rng.below(20) >> 16).unwrap(),
        4 => *epoch = epoch.next().unwrap(),
        _ => {}
    }
    claim.phase = [Phase::Up, Phase::Up, Phase::Leaving, Phase::Left][rng.below(4)];
    if rng.below(2) == 0 {
        claim.address = rng.below(7) as u32;
    }
    if rng.below(4) == 0 {
        claim.meta = vec![7; rng.below(200)].into();
    }
    claim
}

/// Returns an accusation of a claim, and the signatures of its accusers: the liar's, which is true, and the
/// same one in the name of others.
fn accusation(
    cluster: &Cluster,
    id: NodeId,
    accused: Incarnation,
    rng: &mut Rng,
) -> (Accusation, Vec<u8>) {
    let level = [Level::Suspect, Level::Dead, Level::Forgotten][rng.below(3)];
    let mut accusation = Accusation::anonymous(accused, level);
    for node in cluster.nodes.iter().filter(|_| rng.below(2) == 0) {
        accusation.merge(&Accusation::new(accused, level, node.own_id()));
    }
    let proofs = cluster.nodes[LIAR].membership.state.table.proofs.as_ref().unwrap();
    let signature = proofs.sign(Statement::Accusation, &(id, accused), &[]);
    let count = accusation.accusers.as_slice().len();
    (accusation, signature.repeat(count))
}

fn lie(cluster: &mut Cluster, rng: &mut Rng) {
    let of = rng.below(LIAR);
    let to = rng.below(LIAR);
    let id = cluster.id(of);
    let claim = altered(cluster, of, rng);
    if rng.below(4) == 0 {
        let accused = [None, Some(Level::Suspect), Some(Level::Dead)][rng.below(3)];
        let left = rng.below(2) == 0;
        let standing = Standing { incarnation: claim.incarnation, left, accused };
        return cluster.lie(to, STANDING, &standing);
    }
    let mut proof = cluster.proofs(of, &claim)[rng.below(4)].clone();
    let told = (rng.below(2) == 0).then(|| accusation(cluster, id, claim.incarnation, rng));
    let told = told.map(|(accusation, signatures)| {
        proof.extend(signatures);
        accusation
    });
    let round = rng.below(256) as u8;
    let age = rng.next_u32() >> rng.below(32);
    cluster.lie(to, RECORD, &(round, age, id, claim, told, Rest(&proof)));
}

#[test]
fn random_forgeries_change_no_other_member() {
    let formed = Cluster::new();
    let mut forged = 0;
    let mut refuted = 0;
    for seed in 0..40 {
        let mut cluster = formed.clone();
        let mut rng = Rng::new(&[seed; 32], "lies");
        for _ in 0..100 {
            lie(&mut cluster, &mut rng);
            cluster.run_for(rng.below(400) as u64);
        }
        cluster.run_for(60_000);
        for node in &cluster.nodes {
            forged += node.stats().proofs.forged;
            refuted += node.stats().local.refutations;
        }
        let is_change = |event: &Event<u32>| {
            !matches!(
                event,
                Event::Member(MemberEvent::Suspected { .. } | MemberEvent::Refuted { .. })
                    | Event::Local(LocalEvent::Accused { .. })
            )
        };
        let changes: Vec<_> = cluster.events().into_iter().filter(is_change).collect();
        assert_eq!((changes, cluster.strays), (vec![], 0), "seed {seed}");
        for node in &cluster.nodes {
            assert_eq!(node.fingerprint(), cluster.nodes[LIAR].fingerprint(), "seed {seed}");
            assert!(node.live_members().all(|member| member.status() == Status::Up));
            assert_eq!(node.live_peer_count(), LIAR);
        }
    }
    assert!(forged > 400 && refuted > 40, "{forged} wrong signatures, {refuted} refutations");
}
