//! Signed clusters: they work like unsigned ones, and reject outsiders.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use gossip_core::events::{JoinError, JoinEvent};
use gossip_core::security::Admission;
use gossip_core::{
    Config, Epoch, Event, Identity, KeyRing, Local, Order, Scope, SealKey, Status, Suite, Topic,
    TopicEvent,
};
use gossip_sim::{Fault, Sim, SimConfig, local};

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn identity(index: usize) -> Identity {
    Identity::new([index as u8; 32])
}

/// Returns a cluster of these nodes, which all know each other.
fn cluster(seed: u64, config: &Config, nodes: impl IntoIterator<Item = Local<u32>>) -> Sim {
    let mut sim = Sim::new(SimConfig::new(seed));
    for local in nodes {
        sim.add(local, config.clone());
    }
    sim.join_all(Duration::ZERO);
    sim.run_until_all_know_all(seconds(10));
    sim
}

fn signed(index: usize) -> Local<u32> {
    local(index).signed(identity(index))
}

/// Returns how the joins of a node ended.
fn outcomes(sim: &Sim, node: usize) -> Vec<Option<JoinError>> {
    let joins = sim.log().iter().filter(|logged| logged.node == node);
    let outcomes = joins.filter_map(|logged| match &logged.event {
        Event::Join(JoinEvent::Finished { outcomes, .. }) => Some(outcomes),
        _ => None,
    });
    outcomes.flatten().map(|(_, outcome)| outcome.err()).collect()
}

#[test]
fn signed_cluster_handles_keys_messages_crashes_and_leaves() {
    for requests in [true, false] {
        for keyring in [KeyRing::default(), SealKey::new(Suite::default(), [1; 32]).into()] {
            let config = Config::lan().with(|config| config.requests.enabled = requests);
            let nodes = (0..20).map(|index| signed(index).key_ring(keyring.clone()));
            let mut sim = cluster(1, &config, nodes);
            let topic = Topic::new("news");
            (0..20).for_each(|index| sim.command(index, |node, _| node.subscribe(topic)));
            let received = Arc::new(Mutex::new(0));
            let count = Arc::clone(&received);
            sim.record(move |logged| {
                let is_message = matches!(logged.event, Event::Topic(TopicEvent::Published { .. }));
                *count.lock().unwrap() += usize::from(is_message);
                matches!(logged.event, Event::Topic(TopicEvent::Gap { .. }))
            });
            sim.command(3, |node, now| {
                node.set_key(now, Scope::Own, b"role", b"primary", None).unwrap();
                node.publish(now, topic, &[7; 5_000], Order::Fifo).unwrap();
            });
            sim.run_for(seconds(5));
            assert_eq!(*received.lock().unwrap(), 20);
            let three = sim.id(3);
            let role = |sim: &Sim, index: usize| {
                let value = sim.node(index).keys().get(&sim.id(3), b"role");
                value.map(|value| value.value.to_vec())
            };
            assert!((0..20).all(|index| role(&sim, index) == Some(b"primary".to_vec())));

            sim.crash(7);
            sim.run_until(seconds(15), |sim| sim.listed_by(7) == 0).expect("the crash is detected");
            sim.command(3, |node, now| node.leave(now));
            sim.run_for(seconds(5));
            assert_eq!(sim.node(0).member(&three).unwrap().status(), Status::Left);
            sim.restart(7);
            sim.join(7, [0]);
            sim.run_until(seconds(10), |sim| sim.listed_by(7) == 18).expect("it returns");
            sim.run_until_converged(seconds(30));
            for index in sim.present().collect::<Vec<_>>() {
                let proofs = sim.node(index).stats().proofs;
                assert_eq!((proofs.missing, proofs.forged, proofs.not_admitted), (0, 0, 0));
            }
            assert_eq!(sim.log(), []);
        }
    }
}

#[test]
fn partition_of_signed_nodes_heals() {
    let mut sim = cluster(2, &Config::lan(), (0..20).map(signed));
    sim.cut(|from, to| (from < 8) != (to < 8));
    sim.run_for(seconds(60));
    assert_eq!((sim.node(0).live_peer_count(), sim.node(19).live_peer_count()), (7, 11));
    sim.heal();
    sim.run_until_all_know_all(seconds(120));
    sim.run_until_converged(seconds(30));
}

#[test]
fn newcomer_learns_signed_deaths() {
    let mut sim = cluster(3, &Config::lan(), (0..10).map(signed));
    sim.crash(7);
    sim.run_until(seconds(15), |sim| sim.listed_by(7) == 0).expect("the crash is detected");
    let newcomer = sim.add(signed(10), Config::lan());
    sim.join(newcomer, [0]);
    sim.run_until_converged(seconds(30));
    assert_eq!(sim.node(newcomer).member(&sim.id(7)).unwrap().status(), Status::Dead);
    let seven = sim.id(7);
    sim.command(newcomer, |node, now| node.forget(now, seven)).unwrap();
    sim.run_for(seconds(5));
    assert!(sim.present().all(|index| sim.node(index).member(&seven).is_none()), "all forget it");
}

/// The claim of the previous generation does not fit into an answer with its metadata.
#[test]
fn signed_node_supersedes_its_previous_generation() {
    for requests in [true, false] {
        let config = Config::lan().with(|config| config.requests.enabled = requests);
        let start = |index| {
            let mut local = signed(index).meta([7; 512]);
            local.epoch = Epoch::new(1_000).unwrap();
            local
        };
        let mut sim = cluster(4, &config, (0..10).map(start));
        sim.run_for(seconds(10));
        sim.crash(4);
        sim.restart_with(4, Epoch::new(10).unwrap());
        sim.command(4, |node, now| node.set_key(now, Scope::Own, b"role", b"primary", None))
            .unwrap();
        sim.join(4, [0]);
        let back = sim.run_until(seconds(30), |sim| {
            sim.node(4).local().epoch() > Epoch::new(1_000).unwrap() && sim.listed_by(4) == 9
        });
        assert!(back.is_some(), "requests {requests}");
        sim.run_until_converged(seconds(30));
        let role = sim.node(0).keys().get(&sim.id(4), b"role").map(|role| role.value.to_vec());
        assert_eq!(role, Some(b"primary".to_vec()), "it signs its keys again");
    }
}

#[test]
fn unsigned_and_signed_nodes_cannot_join_each_other() {
    for (one, other) in [(signed(0), local(1)), (local(0), signed(1))] {
        let mut sim = Sim::new(SimConfig::new(5));
        sim.add(one, Config::lan());
        sim.add(other, Config::lan());
        sim.record(|logged| matches!(logged.event, Event::Join(_)));
        sim.join(0, [1]);
        sim.join(1, [0]);
        sim.run_for(seconds(30));
        for node in [0, 1] {
            assert_eq!(outcomes(&sim, node), [Some(JoinError::OtherCluster)]);
            assert!(sim.node(node).stats().rejected.cluster > 0);
        }
    }
}

#[test]
fn node_without_a_certificate_is_refused() {
    let authority = identity(99);
    let certified = |index| {
        let identity = identity(index).admit(Admission::Certified(authority.public_key()));
        let certificate = authority.certify("", identity.id());
        local(index).signed(identity.certified(certificate))
    };
    let mut sim = cluster(6, &Config::lan(), (0..10).map(certified));
    let stranger = sim.add(signed(10), Config::lan());
    sim.record(|logged| matches!(logged.event, Event::Join(_)));
    sim.join(stranger, [0]);
    sim.run_for(seconds(60));
    assert_eq!(outcomes(&sim, stranger), [Some(JoinError::Refused)]);
    assert_eq!(sim.listed_by(stranger), 0);
    assert!(sim.node(0).stats().proofs.not_admitted > 0);
}

#[test]
fn large_values_keep_their_signatures_if_streams_are_blocked() {
    let mut sim = cluster(4, &Config::lan(), (0..5).map(signed));
    sim.apply(&Fault::CutRequests(vec![4]));
    let value = [7; 20_000];
    sim.command(0, |node, now| node.set_key(now, Scope::Own, b"table", &value, None)).unwrap();
    sim.run_for(seconds(30));
    let owner = sim.id(0);
    let has = |node: usize| sim.node(node).keys().get(&owner, b"table").is_some();
    assert!((0..5).all(has) && sim.node(4).stats().proofs.missing == 0);
}

#[test]
fn second_holder_of_a_signing_key_stops() {
    // The checks assume that an id has one process at a time.
    let mut sim = Sim::new(SimConfig { checks: false, ..SimConfig::new(1) });
    for index in 0..5 {
        sim.add(signed(index), Config::lan());
    }
    sim.join_all(Duration::ZERO);
    sim.run_for(seconds(5));

    let mut clone = signed(4);
    clone.epoch = Epoch::new(2).unwrap();
    clone.address = 100;
    let clone = sim.add(clone, Config::lan());
    sim.command(clone, |node, _| node.allow_new_id());
    sim.join(clone, [0]);
    sim.run_for(seconds(30));
    assert_eq!(sim.node(clone).conflict_winner(), Some(&sim.address(4)));
    assert_eq!(*sim.node(0).member(&sim.id(4)).unwrap().address(), sim.address(4));
    sim.assert_converged();
}

#[test]
fn owner_restored_from_a_memory_image_sets_a_key_below_its_expired_version() {
    // The checks assume that an owner's versions only grow.
    let mut sim = Sim::new(SimConfig { checks: false, ..SimConfig::new(1) });
    for index in 0..3 {
        sim.add(signed(index), Config::lan());
    }
    sim.join_all(Duration::ZERO);
    sim.run_for(seconds(5));
    let set = |sim: &mut Sim, ttl| {
        sim.command(0, |node, now| node.set_key(now, Scope::Own, b"key", b"", ttl)).unwrap();
        sim.run_for(seconds(2));
    };
    let image = sim.node(0).clone();
    for _ in 0..5 {
        set(&mut sim, Some(seconds(1)));
    }
    sim.run_for(seconds(60));
    sim.command(0, |node, _| *node = image);
    set(&mut sim, None);
    assert!((1..3).all(|node| sim.node(node).keys().iter().count() == 1));
}
