//! Members that change networks, or sleep.

use gossip_core::swarm::{Config, Local};
use gossip_core::{NodeId, SealKey, Suite, Swarm};
use gossip_sim::swarm::{Machine, Nat, SEEDS, SwarmSim};

use super::{NATS, SECOND, outcome, seeded_swarm, start, swarm_of, total};

const MOVER: usize = 29;

/// Returns idle swarms of 30 with all kinds of NAT, each with a kind of network to which the mover goes.
fn moves(seed: u64) -> impl Iterator<Item = (SwarmSim, Option<Nat>)> {
    NATS.into_iter().flat_map(|from| NATS.map(|to| (from, to))).map(move |(from, to)| {
        let mut sim = seeded_swarm(seed, 30, Config::default(), |sim, member| match member {
            ..SEEDS => start(sim, None),
            MOVER => start(sim, from),
            _ => start(sim, NATS[member % 3]),
        });
        sim.run_for(60 * SECOND);
        (sim, to)
    })
}

#[test]
fn member_with_a_hint_is_served_within_a_few_rtts() {
    for (number, (mut sim, to)) in moves(1).enumerate() {
        sim.change_network(MOVER, to);
        sim.command(MOVER, Swarm::network_changed);
        sim.run_for(SECOND / 50);
        for origin in [0, MOVER] {
            sim.publish(origin, b"hello").unwrap();
        }
        assert_eq!(outcome(&mut sim, SECOND / 5), (2 * 29, 0, 0), "move {number}");
        sim.run_for(40 * SECOND);
        let is_leaf = sim.command(MOVER, |swarm, _| swarm.is_leaf());
        assert_eq!((sim.blind_spots(), is_leaf), (0, to == Some(Nat::SYMMETRIC)), "move {number}");
    }
}

#[test]
fn move_delays_messages_by_less_than_a_second_and_only_if_the_leaf_status_changes() {
    for seed in 2..10 {
        for (number, (mut sim, to)) in moves(seed).enumerate() {
            let was_leaf = sim.command(MOVER, |swarm, _| swarm.is_leaf());
            let limit = if was_leaf == (to == Some(Nat::SYMMETRIC)) { SECOND / 10 } else { SECOND };
            sim.change_network(MOVER, to);
            sim.command(MOVER, Swarm::network_changed);
            sim.run_for(SECOND / 50);
            for origin in [0, MOVER] {
                sim.publish(origin, b"hello").unwrap();
            }
            assert_eq!(outcome(&mut sim, limit), (2 * 29, 0, 0), "seed {seed}, move {number}");
        }
    }
}

#[test]
fn move_without_a_hint_delays_steady_traffic_by_less_than_a_second() {
    for (number, (mut sim, to)) in moves(1).enumerate() {
        for tick in 0..100 {
            if tick == 20 {
                sim.change_network(MOVER, to);
            }
            sim.publish(0, b"tick").unwrap();
            sim.run_for(SECOND / 20);
        }
        assert_eq!(outcome(&mut sim, SECOND), (100 * 29, 0, 0), "move {number}");
        let longest = *sim.reach().delays.last().unwrap();
        assert!(longest < SECOND, "move {number}: {longest:?}");
    }
}

#[test]
fn idle_member_without_a_hint_misses_nothing() {
    for (number, (mut sim, to)) in moves(1).enumerate() {
        sim.change_network(MOVER, to);
        sim.publish(0, b"hello").unwrap();
        assert_eq!(outcome(&mut sim, 22 * SECOND), (29, 0, 0), "move {number}");
    }
}

#[test]
fn member_that_wakes_on_another_network_catches_up_at_once() {
    for (number, (mut sim, to)) in moves(1).enumerate() {
        sim.sleep(MOVER);
        sim.run_for(300 * SECOND);
        sim.publish(0, b"hello").unwrap();
        sim.run_for(SECOND);
        sim.change_network(MOVER, to);
        sim.resume(MOVER);
        assert_eq!(outcome(&mut sim, SECOND), (29, 0, 0), "move {number}");
    }
}

#[test]
fn encrypted_member_keeps_its_peers() {
    let key = SealKey::new(Suite::XChaCha20Poly1305, [1; 32]);
    let mut sim = swarm_of(5, Config::default(), |sim, member| {
        let local = Local::new(NodeId::from_u128(member as u128)).key_ring(key.clone());
        sim.start_as(local, Machine::default())
    });
    sim.change_network(4, Some(Nat::CONE));
    sim.publish(4, b"from elsewhere").unwrap();
    assert_eq!(outcome(&mut sim, SECOND / 5), (4, 0, 0));
    sim.run_for(10 * SECOND);
    assert_eq!((total(&sim, |it| it.contacts.moved), total(&sim, |it| it.contacts.lost)), (4, 0));
}
