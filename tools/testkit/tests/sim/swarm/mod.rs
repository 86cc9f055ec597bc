//! Swarms. The simulator checks at each event that messages come once and in order, or as a gap.

mod catch_up;
mod congestion;
mod idle;
mod leaves;
mod limits;
mod migration;
mod sparse;
mod verdicts;

use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use gossip_core::security::Admission;
use gossip_core::swarm::{Config, Event, Local, PublishError, Stats, Verdict};
use gossip_core::{Identity, NodeId, Order, SealKey, Suite};
use gossip_sim::raw::Random;
use gossip_sim::swarm::{Machine, Nat, SEEDS, SwarmSim};
use gossip_sim::{Latency, Network};

const SECOND: Duration = Duration::from_secs(1);
const NATS: [Option<Nat>; 3] = [None, Some(Nat::CONE), Some(Nat::SYMMETRIC)];

fn swarm(members: usize, config: Config) -> SwarmSim {
    swarm_of(members, config, |sim, _| sim.start(Machine::default()))
}

fn swarm_of(
    members: usize,
    config: Config,
    start: impl Fn(&mut SwarmSim, usize) -> usize,
) -> SwarmSim {
    seeded_swarm(1, members, config, start)
}

/// Returns a swarm whose members started at the same time, and have found each other.
fn seeded_swarm(
    seed: u64,
    members: usize,
    config: Config,
    start: impl Fn(&mut SwarmSim, usize) -> usize,
) -> SwarmSim {
    let mut sim = SwarmSim::new(seed, Network::lan(), config);
    (0..members).for_each(|member| assert_eq!(start(&mut sim, member), member));
    sim.run_for(10 * SECOND);
    assert_eq!(sim.blind_spots(), 0);
    sim
}

fn start(sim: &mut SwarmSim, nat: Option<Nat>) -> usize {
    match nat {
        Some(nat) => sim.start_behind(nat, Machine::default()),
        None => sim.start(Machine::default()),
    }
}

fn total(sim: &SwarmSim, counter: impl Fn(&Stats) -> u64) -> u64 {
    sim.members().map(|(_, swarm)| counter(swarm.stats())).sum()
}

/// Returns the numbers of deliveries, of gaps, and of neither, after some time.
fn outcome(sim: &mut SwarmSim, time: Duration) -> (usize, usize, usize) {
    sim.run_for(time);
    let reach = sim.reach();
    (reach.delays.len(), reach.gaps, reach.missing)
}

fn events_of(sim: &mut SwarmSim, member: usize) -> Receiver<Event<u32>> {
    let (sender, receiver) = channel();
    sim.on_event(move |at, event| {
        if at == member {
            _ = sender.send(event.clone());
        }
    });
    receiver
}

fn payload(len: usize) -> Vec<u8> {
    (0..len).map(|place| (place % 251) as u8).collect()
}

#[test]
fn first_message_costs_each_member_one_copy() {
    let mut sim = swarm(300, Config::default());
    sim.publish(17, b"hello").unwrap();
    assert_eq!(outcome(&mut sim, SECOND / 50), (299, 0, 0));
    sim.run_for(SECOND);
    assert_eq!(total(&sim, |stats| stats.broadcast.repeated), 0);
    assert!(sim.members().all(|(_, swarm)| swarm.contacts().len() < 80));
}

#[test]
fn survivors_of_a_mass_crash_get_a_message_and_find_each_other() {
    let mut sim = swarm(200, Config::default());
    (0..160).for_each(|member| sim.crash(member));
    sim.publish(170, b"hello").unwrap();
    assert_eq!(outcome(&mut sim, 20 * SECOND), (39, 0, 0));
    assert_eq!(sim.blind_spots(), 0);
}

#[test]
fn checks_get_past_members_that_drop_messages() {
    let mut sim = swarm_of(200, Config::default(), |sim, member| {
        sim.start(Machine { is_hostile: member % 10 == 9, ..Machine::default() })
    });
    (0..9).for_each(|member| _ = sim.publish(member, b"hello").unwrap());
    let (delivered, ..) = outcome(&mut sim, SECOND / 10);
    assert!(delivered > 9 * 179 * 98 / 100, "{delivered}");
    assert_eq!(outcome(&mut sim, 3 * SECOND), (9 * 179, 0, 0));
}

#[test]
fn members_behind_nats_connect_and_stay_connected() {
    let mut sim = swarm_of(100, Config::default(), |sim, member| {
        sim.start(Machine { is_behind_nat: member >= SEEDS, ..Machine::default() })
    });
    sim.run_for(70 * SECOND);
    sim.publish(50, b"hello").unwrap();
    assert_eq!(outcome(&mut sim, SECOND / 50), (99, 0, 0));
    assert_eq!(total(&sim, |stats| stats.contacts.lost), 0);
}

#[test]
fn partition_heals_without_seeds_and_expired_messages_become_gaps() {
    let mut sim = swarm(SEEDS + 20, Config::default());
    (0..SEEDS).for_each(|seed| sim.crash(seed));
    sim.publish(4, b"before").unwrap();
    sim.run_for(SECOND);
    sim.split(|member| member % 2 == 0);
    sim.publish(4, b"too old").unwrap();
    sim.run_for(600 * SECOND);
    sim.publish(4, b"just in time").unwrap();
    assert_eq!(outcome(&mut sim, SECOND), (19 + 9 + 9, 0, 20));
    sim.heal();
    assert_eq!(outcome(&mut sim, 15 * SECOND), (19 + 9 + 19, 10, 0));
    assert_eq!(sim.blind_spots(), 0);
}

#[test]
fn member_reports_its_isolation_and_catches_up_with_many_origins() {
    let mut sim = swarm(100, Config::default());
    let events = events_of(&mut sim, 99);
    sim.split(|member| member == 99);
    // An idle member notices by its keep-alive.
    sim.run_for(Config::default().keep_alive + 10 * SECOND);
    assert_eq!(sim.publish(99, b"hello"), Err(PublishError::NoContact));
    (0..99).for_each(|member| _ = sim.publish(member, b"hello").unwrap());
    sim.run_for(SECOND);
    sim.heal();
    assert_eq!(outcome(&mut sim, 8 * SECOND), (99 * 99, 0, 0));
    let own =
        events.try_iter().filter(|event| !matches!(event, Event::Contact(_) | Event::Message(_)));
    assert_eq!(own.collect::<Vec<_>>(), [Event::Isolated, Event::Reconnected, Event::Ready]);
}

#[test]
fn newcomer_neither_receives_nor_fetches_earlier_messages() {
    let mut sim = swarm(5, Config::default());
    for _ in 0..500 {
        sim.publish(1, b"old").unwrap();
        sim.run_for(SECOND / 100);
    }
    let events = events_of(&mut sim, 5);
    sim.start(Machine::default());
    sim.publish(1, b"new").unwrap();
    assert_eq!(outcome(&mut sim, 2 * SECOND), (501 * 4 + 1, 0, 0));
    assert_eq!(events.try_iter().filter(|event| !matches!(event, Event::Contact(_))).count(), 1);
    // Its requests allow 625 ms for an unknown RTT, which covers 62 of the old messages.
    assert!(sim.command(5, |swarm, _| swarm.stats().broadcast.learned) <= 62 + 1);
}

#[test]
fn origin_uploads_a_large_payload_about_once_and_leaves_after_it() {
    let mut sim = swarm(30, Config::default());
    let events = events_of(&mut sim, 7);
    let sent = |sim: &mut SwarmSim| sim.command(7, |swarm, _| swarm.stats().datagrams.bytes_sent);
    let before = sent(&mut sim);
    sim.publish(7, &payload(300_000)).unwrap();
    assert_eq!(sim.publish(7, b"next"), Err(PublishError::Busy));
    sim.command(7, |swarm, now| swarm.leave(now));
    assert_eq!(sim.publish(7, b"next"), Err(PublishError::Stopped));
    assert_eq!(outcome(&mut sim, SECOND), (29, 0, 0));
    assert!(sent(&mut sim) - before < 360_000);
    assert_eq!(events.try_iter().last(), Some(Event::Left));
    assert!(
        sim.members().all(|(_, swarm)| swarm.contacts().all(|contact| *contact.address() != 7))
    );
}

#[test]
fn payload_of_an_origin_that_crashes_is_a_gap() {
    let mut sim = swarm(10, Config::default());
    sim.publish(7, &payload(300_000)).unwrap();
    sim.run_for(SECOND / 10);
    sim.crash(7);
    assert_eq!(outcome(&mut sim, 32 * SECOND), (0, 9, 0));
}

#[test]
fn publisher_keeps_to_its_rate_limit() {
    let mut sim = swarm(4, Config::default().with(|config| config.bytes_per_second = 10_000));
    assert!(matches!(
        sim.publish(1, &payload(150_000)),
        Err(PublishError::TooLarge { limit: 100_000.. })
    ));
    let events = events_of(&mut sim, 1);
    for round in 0..195 {
        if round == 0 || events.try_iter().any(|event| event == Event::Ready) {
            while sim.publish(1, &payload(744)).is_ok() {}
        }
        sim.run_for(SECOND / 100);
    }
    assert_eq!(outcome(&mut sim, SECOND), (20 * 3, 0, 0));
}

#[test]
fn running_swarm_rotates_its_encryption_key() {
    let [old, new] = [1, 2].map(|byte| SealKey::new(Suite::XChaCha20Poly1305, [byte; 32]));
    let local = |member| Local::new(NodeId::from_u128(member as u128)).key_ring(old.clone());
    let mut sim = swarm_of(10, Config::default(), |sim, member| {
        sim.start_as(local(member), Machine::default())
    });
    for (step, member) in (0..30).map(|number| (number / 10, number % 10)) {
        let changed = sim.command(member, |swarm, _| match step {
            0 => swarm.add_seal_key(new.clone()),
            1 => swarm.promote_seal_key(new.id()),
            _ => swarm.remove_seal_key(old.id()),
        });
        assert_eq!((changed, sim.publish(member, b"secret").err()), (Ok(()), None));
        assert_eq!(outcome(&mut sim, SECOND / 50).2, 0);
    }
    assert_eq!(total(&sim, |stats| stats.rejected.unknown_key), 0);
    let outsiders = [sim.start_as(local(10), Machine::default()), sim.start(Machine::default())];
    sim.run_for(SECOND);
    assert_eq!(outsiders.map(|member| sim.publish(member, b"")), [Err(PublishError::NoContact); 2]);
    assert!(total(&sim, |stats| stats.rejected.unknown_key.min(stats.rejected.unsealed)) > 0);
}

#[test]
fn signed_swarm_carries_the_messages_of_admitted_origins_only() {
    let authority = Identity::new([99; 32]);
    let mut sim = swarm_of(10, Config::default(), |sim, member| {
        let mut identity = Identity::new([member as u8; 32]);
        if member != 9 {
            let certificate = authority.certify("news", identity.id());
            identity =
                identity.certified(certificate).admit(Admission::Certified(authority.public_key()));
        }
        sim.start_as(Local::new(identity.id()).name("news").signed(identity), Machine::default())
    });
    sim.publish(4, &payload(5_000)).unwrap();
    sim.publish(9, b"fake").unwrap();
    assert_eq!(outcome(&mut sim, SECOND), (9, 0, 9));
    assert!(total(&sim, |stats| stats.screening.not_admitted) > 0);
}

#[test]
fn leave_waits_out_a_short_partition() {
    let mut sim = swarm(2, Config::default());
    sim.split(|member| member == 1);
    sim.publish(1, b"goodbye").unwrap();
    sim.command(1, |swarm, now| swarm.leave(now));
    sim.run_for(2 * SECOND);
    assert!(!sim.command(1, |swarm, _| swarm.is_heard()));
    sim.heal();
    assert_eq!((outcome(&mut sim, SECOND), sim.members().count()), ((1, 0, 0), 1));
    assert!(sim.command(1, |swarm, _| swarm.is_heard()));
}

#[test]
fn leave_waits_while_peers_catch_up() {
    for cut in [2_000, 2_300, 2_600, 2_900] {
        let mut sim = swarm(2, Config::default());
        sim.split(|member| member == 1);
        let mut published = 0;
        for _ in 0..cut {
            published += usize::from(sim.publish(1, b"news").is_ok());
            sim.run_for(SECOND / 1_000);
        }
        sim.heal();
        sim.command(1, |swarm, now| swarm.leave(now));
        assert_eq!(outcome(&mut sim, 4 * SECOND), (published, 0, 0));
        assert!(sim.command(1, |swarm, _| swarm.is_stopped() && swarm.is_heard()));
    }
}

#[test]
fn ack_of_the_last_message_does_not_confirm_earlier_ones() {
    let mut sim = swarm(2, Config::default());
    sim.crash(0);
    sim.publish(1, b"lost").unwrap();
    sim.run_for(5 * SECOND);
    sim.start(Machine::default());
    sim.run_for(SECOND);
    sim.publish(1, b"heard").unwrap();
    sim.run_for(SECOND / 200);
    assert!(!sim.command(1, |swarm, _| swarm.is_heard()));
}

#[test]
fn distant_member_retries_while_others_retain_its_missing_messages() {
    let mut sim = swarm(8, Config::default());
    let latency = Latency::Uniform { min: SECOND * 6 / 100, max: SECOND / 10 };
    sim.set_network(Network { latency, ..Network::lan() });
    sim.run_for(40 * SECOND);
    let learned = |sim: &mut SwarmSim| sim.command(4, |swarm, _| swarm.stats().broadcast.learned);
    sim.split(|member| member == 4);
    (0..3).for_each(|_| _ = sim.publish(1, b"missed").unwrap());
    sim.run_for(3 * SECOND);
    // It is back for long enough to get the last message, and to learn of the others.
    sim.heal();
    while learned(&mut sim) == 0 {
        sim.run_for(SECOND / 1_000);
    }
    sim.split(|member| member == 4);
    sim.run_for(22 * SECOND);
    sim.heal();
    assert_eq!(outcome(&mut sim, 5 * SECOND), (3 * 7, 0, 0));
}

#[test]
fn messages_do_not_wait_for_an_expired_one() {
    let mut sim = swarm(3, Config::default());
    sim.publish(1, b"heard").unwrap();
    sim.run_for(SECOND);
    sim.split(|member| member == 2);
    for (payload, pause) in [("expires", 10), ("almost expires", 15), ("fresh", 11)] {
        sim.publish(1, payload.as_bytes()).unwrap();
        sim.run_for(pause * SECOND);
    }
    sim.heal();
    assert_eq!(outcome(&mut sim, 6 * SECOND), (2 + 3 + 2, 1, 0));
}

#[test]
fn newcomer_does_not_wait_for_a_message_that_is_just_expiring() {
    let mut sim = swarm(3, Config::default());
    sim.publish(1, b"tick").unwrap();
    sim.run_for(15 * SECOND);
    sim.start(Machine::default());
    sim.run_for(15 * SECOND - SECOND / 1_000);
    sim.publish(1, b"tock").unwrap();
    assert_eq!(outcome(&mut sim, SECOND), (2 + 3, 0, 0));
}

#[test]
fn burst_does_not_push_itself_out_of_a_small_window() {
    let mut sim = swarm(
        2,
        Config::default().with(|config| {
            config.broadcast.window_bytes = 16 << 10;
            config.broadcast.max_payload = 4 << 10;
        }),
    );
    let taken = sim.command(0, |swarm, now| {
        (0..40).filter(|_| swarm.publish(now, &[0; 1_000], Order::Fifo).is_ok()).count()
    });
    sim.run_for(SECOND);
    assert_eq!(total(&sim, |stats| stats.broadcast.learned), taken.max(1) as u64);
}

/// Runs a swarm through random faults. Its seeds publish, and stay.
fn random_faults(seed: u64) -> SwarmSim {
    let mut random = Random::new(seed, 9);
    let mut below = |bound: usize| random.below(bound as u64) as usize;
    let config = Config::default().with(|config| config.judge = below(3) == 0);
    let network = Network { duplicate: 0.02, reorder: 0.05, ..Network::lan() };
    let mut sim = SwarmSim::new(seed, network, config);
    sim.judge_with(|member, message| {
        if message.payload.is_empty() && member % 2 == 0 {
            Verdict::Ignore
        } else {
            Verdict::Accept
        }
    });
    let mut last = 0;
    for _ in 0..SEEDS + 1 + below(20) {
        last = sim.start(Machine::default());
    }
    let nats = [None, Some(Nat::CONE), Some(Nat::SYMMETRIC)];
    for _ in 0..60 {
        let other = SEEDS + below(last + 1 - SEEDS);
        let mut suspended = None;
        match below(17) {
            0 => sim.crash(other),
            1 => {
                last = sim.start(Machine {
                    is_behind_nat: below(2) == 0,
                    is_hostile: below(4) == 0,
                    lag: SECOND / 10 * below(3) as u32,
                });
            }
            2 => sim.set_network(network.loss(below(4) as f64 / 10.0)),
            3 => {
                let modulus = 2 + below(5);
                sim.split(move |member| member % modulus == 0);
            }
            4 | 5 => sim.heal(),
            6 if sim.members().any(|(member, _)| member == last) => {
                sim.command(last, |swarm, now| swarm.leave(now));
            }
            7 => last = start(&mut sim, Some(Nat::SYMMETRIC)),
            8 | 9 => sim.change_network(other, nats[below(3)]),
            10 if sim.members().any(|(member, _)| member == other) => {
                [SwarmSim::pause, SwarmSim::sleep][below(2)](&mut sim, other);
                suspended = Some(other);
            }
            _ => _ = sim.publish(below(SEEDS), &payload([0, 50, 50, 3_000, 30_000][below(5)])),
        }
        sim.run_for(Duration::from_millis(1 << below(15 + 3 * usize::from(suspended.is_some()))));
        if let Some(member) = suspended {
            sim.resume(member);
        }
    }
    sim.heal();
    sim.set_network(network);
    sim
}

/// `SWARM_SEEDS` sets the number of runs.
#[test]
fn random_faults_preserve_invariants_and_the_swarm_recovers() {
    let seeds = std::env::var("SWARM_SEEDS").map_or(6, |seeds| seeds.parse().unwrap());
    for seed in 0..seeds {
        let mut sim = random_faults(seed);
        let (delivered, ..) = outcome(&mut sim, 120 * SECOND);
        assert_eq!(sim.blind_spots(), 0, "seed {seed}");
        let missing = sim.reach().missing;
        (0..SEEDS).for_each(|origin| _ = sim.publish(origin, b"last").unwrap());
        let expected = sim.reach().missing - missing;
        assert_eq!(outcome(&mut sim, 5 * SECOND).0, delivered + expected, "seed {seed}");

        sim.run_for(300 * SECOND);
        let before = total(&sim, |stats| stats.datagrams.sent);
        sim.run_for(100 * SECOND);
        let sent = (total(&sim, |stats| stats.datagrams.sent) - before) as usize;
        // Each member may also retry a lost peer every ten seconds.
        let allowed: usize = sim.members().map(|(_, it)| 10 * it.contacts().len() + 10).sum();
        assert!(sent <= allowed, "seed {seed}: {sent} datagrams, of {allowed} for an idle swarm");
    }
}

#[test]
fn same_seed_gives_the_same_run() {
    let [one, other] = [(); 2].map(|()| random_faults(0));
    assert_eq!(one.reach(), other.reach());
    assert!(
        one.members().zip(other.members()).all(|(one, other)| one.1.stats() == other.1.stats())
    );
}
