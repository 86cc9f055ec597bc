//! Swarms in which nothing is published, and the first message afterwards.

use gossip_core::swarm::Config;
use gossip_sim::swarm::{Nat, SEEDS};

use super::{NATS, SECOND, outcome, start, swarm, swarm_of, total};

#[test]
fn idle_swarm_sends_few_datagrams() {
    let mut sim = swarm(100, Config::default());
    sim.run_for(60 * SECOND);
    let before = total(&sim, |stats| stats.datagrams.sent);
    sim.run_for(10 * SECOND);
    let sent = total(&sim, |stats| stats.datagrams.sent) - before;
    assert!(sent < 100 * 10 * 5, "{sent}");
}

#[test]
fn member_sends_each_peer_one_datagram_in_ten_seconds_at_most() {
    for nat in NATS {
        let mut sim =
            swarm_of(5, Config::default(), |sim, it| start(sim, nat.filter(|_| it >= SEEDS)));
        sim.publish(4, b"before").unwrap();
        sim.run_for(90 * SECOND);
        let mut sent: Vec<_> = sim.members().map(|(_, it)| it.stats().datagrams.sent).collect();
        for _ in 0..10 {
            sim.run_for(60 * SECOND);
            for (member, swarm) in sim.members() {
                let before = std::mem::replace(&mut sent[member], swarm.stats().datagrams.sent);
                assert!(sent[member] - before <= 6 * swarm.contacts().len() as u64, "{nat:?}");
            }
        }
        sim.publish(4, b"after").unwrap();
        assert_eq!(outcome(&mut sim, SECOND / 100), (2 * 4, 0, 0));
        assert_eq!(total(&sim, |stats| stats.contacts.lost + stats.contacts.moved), 0);
    }
}

#[test]
fn public_member_sends_40_bytes_a_second_at_most() {
    let mut sim = swarm(200, Config::default());
    sim.run_for(120 * SECOND);
    let before = total(&sim, |stats| stats.datagrams.bytes_sent);
    sim.run_for(60 * SECOND);
    let sent = total(&sim, |stats| stats.datagrams.bytes_sent) - before;
    assert!(sent <= 200 * 60 * 40, "{sent}");
}

#[test]
fn outage_of_one_member_leaves_the_public_ones_quiet() {
    for nat in [Nat::CONE, Nat::SYMMETRIC] {
        let mut sim =
            swarm_of(60, Config::default(), |sim, it| start(sim, (it == 59).then_some(nat)));
        sim.run_for(120 * SECOND);
        sim.split(|member| member == 59);
        sim.run_for(28 * SECOND);
        sim.heal();
        sim.run_for(120 * SECOND);
        let before: Vec<_> = sim.members().map(|(_, it)| it.stats().datagrams.sent).collect();
        sim.run_for(100 * SECOND);
        let sent = sim.members().map(|(member, it)| it.stats().datagrams.sent - before[member]);
        let most = sent.take(59).skip(SEEDS).max();
        assert!(most < Some(100) && sim.blind_spots() == 0, "{nat:?}: {most:?}");
    }
}

#[test]
fn message_reaches_all_survivors_of_a_crash_while_idle() {
    for (nat, since) in NATS.into_iter().flat_map(|nat| [0, 10, 100].map(|since| (nat, since))) {
        let nat = |member| nat.filter(|_| member >= 60);
        let mut sim = swarm_of(120, Config::default(), |sim, member| start(sim, nat(member)));
        sim.run_for(120 * SECOND);
        (1..120).step_by(2).for_each(|member| sim.crash(member));
        sim.run_for(since * SECOND);
        sim.publish(10, b"hello").unwrap();
        assert_eq!(outcome(&mut sim, 30 * SECOND), (59, 0, 0), "{:?}, {since} s", nat(60));
        assert_eq!(sim.blind_spots(), 0);
    }
}

#[test]
fn members_ping_at_the_active_rate_after_a_partition_heals() {
    let mut sim = swarm(100, Config::default());
    sim.split(|member| member % 2 == 0);
    sim.run_for(200 * SECOND);
    sim.heal();
    sim.run_for(5 * SECOND);
    let before: Vec<_> = sim.members().map(|(_, it)| it.stats().datagrams.sent).collect();
    sim.run_for(3 * SECOND);
    let sent = sim.members().map(|(member, it)| it.stats().datagrams.sent - before[member]);
    let least = sent.min().unwrap();
    assert!(least >= 6 && sim.blind_spots() == 0, "{least}");
}

#[test]
fn short_keep_alive_preserves_short_lived_nat_mappings() {
    let config = Config::default().with(|config| config.keep_alive = 4 * SECOND);
    let nat = |member: usize| NATS[member % 3].filter(|_| member >= SEEDS);
    let mut sim =
        swarm_of(30, config, |sim, it| start(sim, nat(it).map(|nat| nat.timeout(6 * SECOND))));
    sim.run_for(300 * SECOND);
    sim.publish(1, b"hello").unwrap();
    assert_eq!(outcome(&mut sim, SECOND / 50), (29, 0, 0));
}
