//! Deaths whose signatures are missing, or do not fit into a reply.

use super::*;

/// Delivers the victim's record with an unsigned `accusation`, if any, from an unverified address.
fn receive_victim_record(cluster: &mut Cluster, to: usize, accusation: Option<Accusation>) {
    let victim = &cluster.nodes[VICTIM];
    let state = &victim.membership.state;
    let id = cluster.id(VICTIM);
    let proof = state.table.proofs.as_ref().unwrap().proof_bytes(&id, &[]);
    let mut buf = [0; BUDGET];
    let mut writer = Writer::datagram(&mut buf, BUDGET, state.transport.mark, victim.own_id());
    assert!(writer.put(RECORD, &(0u8, 0u32, id, cluster.claim(VICTIM), accusation, Rest(&proof))));
    let (len, _) = writer.finish();
    cluster.nodes[to].handle_datagram(cluster.now, &ELSEWHERE, &mut buf[..len]).unwrap();
}

#[test]
fn unsigned_verdict_triggers_a_probe() {
    let mut cluster = Cluster::new();
    cluster.accuse(VICTIM, Level::Dead, &[]);
    let sent = drain(&mut cluster.nodes[WITNESS], cluster.now);
    assert!(bytes_to(&sent, VICTIM as u32) > 0, "{sent:?}");
}

#[test]
fn one_accuser_suffices_in_the_end_if_all_peers_already_know_the_death() {
    let signed = |index, local: Local<u32>| local.signed(Identity::new([index; 32]));
    let mut cluster = Cluster::of(2, signed);
    cluster.down.push(VICTIM);
    // The newcomers never knew the victim as live, so they sign no accusation.
    let verdict = Accusation::anonymous(cluster.claim(VICTIM).incarnation, Level::Dead);
    for index in 2..5 {
        let local = Local::new(id(index.into()), Epoch::new(1).unwrap(), index.into());
        let local = signed(index, local.cluster("test"));
        let mut newcomer = Node::new(cluster.now, local, datagrams_only(), [index; 32]).unwrap();
        newcomer.join(cluster.now, [WITNESS as u32]);
        cluster.nodes.push(newcomer);
        receive_victim_record(&mut cluster, index.into(), Some(verdict.clone()));
    }
    cluster.run_for(15_000);
    assert_eq!(cluster.status(VICTIM), Status::Suspect);
    cluster.run_for(45_000);
    assert_eq!(cluster.status(VICTIM), Status::Dead);
}

#[test]
fn member_refutes_a_death_whose_signatures_exceed_the_amplification_limit() {
    let mut cluster = Cluster::new();
    cluster.down.push(VICTIM);
    cluster.run_for(30_000);
    let accusers = [1, 2, 3, 4].map(|by| cluster.signature(by, VICTIM));
    cluster.accuse(VICTIM, Level::Dead, &accusers);
    cluster.deliver();
    assert_eq!(cluster.status(VICTIM), Status::Dead);
    let before = cluster.claim(VICTIM).incarnation;
    receive_victim_record(&mut cluster, WITNESS, None);
    // The victim receives nothing but the replies to its record.
    let now = cluster.now;
    let mut buf = [0; BUDGET];
    while let Some(reply) = cluster.nodes[WITNESS].poll_transmit(now, &mut buf) {
        assert_eq!(reply.to, ELSEWHERE);
        let mut bytes = reply.bytes.to_vec();
        cluster.nodes[VICTIM].handle_datagram(now, &(WITNESS as u32), &mut bytes).unwrap();
    }
    assert!(cluster.claim(VICTIM).incarnation > before);
}
