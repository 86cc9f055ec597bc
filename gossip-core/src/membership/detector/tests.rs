//! Unit tests of the failure detector, which assert on its effects.

mod announce;
mod backoff;
mod isolation;
mod paused;
mod replaced;
mod timing;

use alloc::vec;
use alloc::vec::Vec;

use super::relay::relay_nonce;
use super::target::ProbeTarget;
use super::*;
use crate::DetectorKind;
use crate::member::{Accusation, Level};
use crate::membership::effect::Effect;
use crate::membership::testing::{World, id};
use crate::membership::timing::probe::ProbeTiming;
use crate::transport::draft::{DetectorDraft, Draft};
use crate::transport::requests::RequestKind;
use crate::util::rtt::Rtt;

/// The configuration with SWIM's rules, which need the fewest effects.
fn lifeguard() -> Config {
    Config::lan().lifeguard()
}

const ENTROPY: [u8; 32] = [5; 32];

fn detector(world: &World) -> FailureDetector {
    FailureDetector::new(world.now, &world.config, &ENTROPY, HashKey::new(1, 2))
}

/// Advances time until the detector queues effects, and returns them. Panics after two hours.
fn next(world: &mut World, detector: &mut FailureDetector) -> Vec<Effect<u32>> {
    loop {
        world.now = detector.next_timeout(world).unwrap();
        assert!(world.now < Instant::ORIGIN + Duration::from_hours(2), "no effect in two hours");
        detector.on_timeout(world);
        let effects = world.effects();
        if !effects.is_empty() {
            return effects;
        }
    }
}

/// Returns the effect that sends `draft` to member 1.
fn sent(draft: DetectorDraft) -> Effect<u32> {
    Effect::Send { to: id(1), draft: draft.into() }
}

/// Responds to a ping request with a nack from `relay`.
fn nack(world: &World, detector: &mut FailureDetector, relay: NodeId, request: &Draft) {
    let Draft::Detector(DetectorDraft::PingRequest { nonce, .. }) = *request else {
        panic!("{request:?}");
    };
    detector.on_nack(&world.table, relay, nonce);
}

fn target_of(effects: &[Effect<u32>]) -> (NodeId, u32) {
    match effects {
        &[Effect::Ping { to, nonce, attach: None, .. }] => (to, nonce),
        other => panic!("{other:?}"),
    }
}

#[test]
fn silent_member_is_pinged_indirectly_and_then_suspected() {
    let mut world = World::new(lifeguard(), 1);
    let mut detector = detector(&world);
    let (target, nonce) = target_of(&next(&mut world, &mut detector));
    assert_eq!(target, id(1));
    let began = world.now;

    // Two more members, which can relay, come up.
    world.learn(2, 0);
    world.learn(3, 0);
    let mut requests = next(&mut world, &mut detector);
    assert_eq!(world.now, began + world.config.detector.probe_timeout);
    requests[..2].sort_by_key(|effect| matches!(effect, Effect::Send { to, .. } if *to == id(3)));
    let asked = |relay| {
        let nonce = relay_nonce(&world.table, &relay, nonce);
        Effect::Send { to: relay, draft: DetectorDraft::PingRequest { target, nonce }.into() }
    };
    let kind = RequestKind::Ping { nonce };
    assert_eq!(requests, [asked(id(2)), asked(id(3)), Effect::Request { to: target, kind }]);

    // One relay sends a nack and the other does not, which worsens this node's health.
    detector.on_nack(&world.table, id(2), relay_nonce(&world.table, &id(2), nonce));
    let mut verdict = next(&mut world, &mut detector);
    assert_eq!(world.now, began + world.config.detector.probe_interval);
    // The next probe begins at the same time.
    assert!(matches!(verdict.pop(), Some(Effect::Ping { .. })));
    let incarnation = world.table.get(&target).unwrap().member.incarnation();
    let accusation = Accusation::new(incarnation, Level::Suspect, world.table.local().short);
    assert_eq!(verdict, [Effect::Accuse { id: target, accusation }]);
    assert_eq!(
        (world.stats.detector.probes_failed, world.stats.detector.suspicions_raised),
        (1, 1)
    );
    assert_eq!(world.timing.health.score(), 1);
}

#[test]
fn ack_by_datagram_or_stream_ends_probe() {
    let mut world = World::new(lifeguard(), 1);
    let mut detector = detector(&world);
    for via_stream in [false, true] {
        let (target, nonce) = target_of(&next(&mut world, &mut detector));
        world.wait(3);
        assert_eq!(detector.on_ack(&mut world.cx(), nonce, via_stream, None), Some(target));
        assert_eq!(detector.on_ack(&mut world.cx(), nonce, via_stream, None), None, "only once");
    }
    assert_eq!(detector.on_ack(&mut world.cx(), 12_345, false, None), None);
    assert_eq!((world.stats.detector.probes, world.stats.detector.probes_failed), (2, 0));
    assert_eq!(world.stats.detector.probes_rescued_by_request, 1);
}

#[test]
fn round_probes_every_member_once() {
    let mut world = World::new(lifeguard(), 20);
    let mut detector = detector(&world);
    for _ in 0..3 {
        let mut round: Vec<_> = (0..20)
            .map(|_| {
                let (target, nonce) = target_of(&next(&mut world, &mut detector));
                detector.on_ack(&mut world.cx(), nonce, false, None);
                target
            })
            .collect();
        let order = round.clone();
        round.sort();
        assert_eq!(round, (1..=20).map(id).collect::<Vec<_>>());
        assert_ne!(order, round, "shuffled");
    }
}

#[test]
fn accusers_shorten_timeout_and_suspect_is_notified() {
    let mut world = World::new(lifeguard(), 99);
    let mut detector = detector(&world);
    let times: Vec<_> = (1..=3)
        .map(|accusers| {
            let mut world = World::new(lifeguard(), 99);
            for accuser in 0..accusers {
                accuse(&mut world, &mut detector, 7, accuser);
            }
            world.now = detector.suspicions.next().unwrap();
            detector.on_timeout(&mut world);
            let incarnation = world.table.get(&id(7)).unwrap().member.incarnation();
            let accusation = Accusation::new(incarnation, Level::Dead, world.table.local().short);
            let verdict =
                world.effects().into_iter().find(|effect| matches!(effect, Effect::Accuse { .. }));
            assert_eq!(verdict, Some(Effect::Accuse { id: id(7), accusation }));
            world.now.as_micros() / 1_000
        })
        .collect();
    assert_eq!(times, [59_179, 34_521, 22_192]);

    for index in 1..=99 {
        world.accuse(index, Level::Suspect, 1);
    }
    world.now = detector.schedule.next_timeout();
    detector.on_timeout(&mut world);
    let notified = world.effects();
    assert!(
        matches!(notified.last(), Some(Effect::Ping { to, attach: Some(attach), .. }) if to == attach),
        "{notified:?}"
    );
}

#[test]
fn losing_the_last_live_member_resets_local_health() {
    let mut world = World::new(lifeguard(), 2);
    let mut detector = detector(&world);
    world.timing.health.worsen(1);
    for (index, health) in [(1, 1), (2, 0)] {
        world.accuse(index, Level::Dead, 77);
        detector.on_change(&mut world.cx(), id(index), false);
        assert_eq!(world.timing.health.score(), health);
    }
}

#[test]
fn refutation_ends_suspicion() {
    let mut world = World::new(lifeguard(), 9);
    let mut detector = detector(&world);
    accuse(&mut world, &mut detector, 7, 1);
    assert!(detector.suspicions.next().is_some());
    world.learn(7, 1);
    detector.on_change(&mut world.cx(), id(7), false);
    assert_eq!(detector.suspicions.next(), None);
}

#[test]
fn swim_ignores_ack_of_suspect() {
    let mut world = World::new(lifeguard(), 99);
    let mut detector = detector(&world);
    let (target, _) = target_of(&next(&mut world, &mut detector));
    until_accused(&mut world, &mut detector, target, Level::Suspect);
    confirm(&mut world, &mut detector, target);
    let before = detector.suspicions.next();
    let nonce = detector.probe(&mut world.cx(), ProbeTarget::unmonitored(target)).unwrap();
    assert_eq!(detector.on_ack(&mut world.cx(), nonce, false, None), Some(target));
    assert_eq!(detector.suspicions.next(), before);
}

#[test]
fn relay_forwards_ack_even_after_its_nack() {
    let mut world = World::new(lifeguard(), 3);
    let mut detector = detector(&world);
    detector.on_ping_request(&mut world.cx(), id(1), id(2), 77);
    let (target, nonce) = target_of(&world.effects());
    assert_eq!(target, id(2));
    world.now = detector.forwarded.next().unwrap();
    detector.on_timeout(&mut world);
    assert_eq!(world.effects()[0], sent(DetectorDraft::Nack { nonce: 77 }));
    world.wait(100);
    assert_eq!(detector.on_ack(&mut world.cx(), nonce, false, None), Some(id(2)));
    assert_eq!(world.effects(), [sent(DetectorDraft::IndirectAck { nonce: 77 })]);
    assert_eq!(detector.forwarded.len(), 0);
}

#[test]
fn relay_nacks_before_the_shortest_probe_ends() {
    let mut world = World::new(Config::lan(), 3);
    let mut detector = detector(&world);
    detector.on_ping_request(&mut world.cx(), id(1), id(2), 77);
    world.effects();
    let requested = world.now;
    world.now = detector.forwarded.next().unwrap();
    detector.on_timeout(&mut world);
    assert_eq!(world.effects()[0], sent(DetectorDraft::Nack { nonce: 77 }));
    // The nack arrives within the second round of the shortest probe.
    let indirect_phase = world.config.detector.probe_timeout / 2;
    assert!(world.now < requested + indirect_phase * 2 / 3);
}

#[test]
fn relays_are_limited() {
    let mut world = World::new(lifeguard(), 3);
    let mut detector = detector(&world);
    for nonce in 0..2 * MAX_FORWARDED as u32 {
        detector.on_ping_request(&mut world.cx(), id(1), id(2), nonce);
    }
    assert_eq!(world.effects().len(), MAX_FORWARDED);
    assert_eq!(world.stats.detector.relays_dropped, MAX_FORWARDED as u64);
    // Relays expire.
    world.wait(10_000);
    detector.on_timeout(&mut world);
    world.wait(10_000);
    detector.on_timeout(&mut world);
    assert_eq!(detector.forwarded.len(), 0);
}

/// Returns a detector that monitors its peers in eight rings, the target of its first probe, and the
/// nonce.
fn monitor(world: &mut World) -> (FailureDetector, NodeId, u32) {
    world.paths.on_rtt_sample(Duration::from_millis(2));
    let mut detector = detector(world);
    let peers: Vec<_> = world.table.live().map(|slot| slot.member.id).collect();
    for peer in peers {
        detector.on_change(&mut world.cx(), peer, true);
    }
    let (target, nonce) = target_of(&next(world, &mut detector));
    (detector, target, nonce)
}

/// Advances until the detector accuses the member `silent` at `level`, and applies the accusation.
/// All other members answer. Returns the other effects, which are those for the silent member.
fn until_accused(
    world: &mut World,
    detector: &mut FailureDetector,
    silent: NodeId,
    level: Level,
) -> Vec<Effect<u32>> {
    let mut sent = Vec::new();
    for _ in 0..1_000 {
        for effect in next(world, detector) {
            match effect {
                Effect::Ping { to, nonce, .. } if to != silent => {
                    detector.on_heard(&mut world.cx(), to);
                    detector.on_ack(&mut world.cx(), nonce, false, Some(Duration::from_secs(8)));
                }
                Effect::Accuse { id, accusation } => {
                    assert_eq!(id, silent);
                    let now = world.now;
                    world.table.accuse(now, &id, &accusation, Duration::ZERO);
                    detector.on_change(&mut world.cx(), id, false);
                    if accusation.level == level {
                        return sent;
                    }
                }
                Effect::Send { to, ref draft } => {
                    nack(world, detector, to, draft);
                    sent.push(effect);
                }
                effect => sent.push(effect),
            }
        }
    }
    panic!("never accused: {sent:?}");
}

/// Returns how long the probe of a healthy member with an unknown RTT lasts: a probe timeout, two more pings that take a
/// third of it each, and another timeout for the relays.
fn first_probe_duration(world: &World) -> Duration {
    let timeout = world.config.detector.probe_timeout;
    timeout * 3 - timeout / 3
}

/// Returns how long an accuser keeps a suspicion private.
fn announce_delay(world: &mut World) -> Duration {
    crate::membership::timing::suspicion::announce_delay(&world.cx())
}

#[test]
fn monitor_probes_with_three_pings_and_nine_relays() {
    let mut world = World::new(Config::lan(), 200);
    let (mut detector, target, _) = monitor(&mut world);
    let begun = world.now;
    let sent = until_accused(&mut world, &mut detector, target, Level::Suspect);
    let failed = begun + first_probe_duration(&world);
    let delay = announce_delay(&mut world);
    assert_eq!(world.now, failed + delay);
    let count = |fits: fn(&Effect<u32>) -> bool| sent.iter().filter(|effect| fits(effect)).count();
    let pings = count(|effect| matches!(effect, Effect::Ping { .. }));
    assert_eq!(pings, 2 + 2, "two retries, and two pings while the suspicion is private");
    assert_eq!(count(|effect| matches!(effect, Effect::Send { .. })), 9);
    assert_eq!(count(|effect| matches!(effect, Effect::Request { .. })), 1);
    let why = detector.why(&world.table, &target).unwrap();
    let probe = why.probe.unwrap();
    assert_eq!((probe.pings, probe.relays, probe.nacks), (3, 9, 9));
    assert_eq!((why.suspected, why.declared), (failed, None));
}

#[test]
fn short_rtt_allows_more_pings_per_probe() {
    for (millis, pings) in [(2, 5), (60, 4), (200, 3)] {
        let mut world = World::new(Config::lan(), 200);
        let (mut detector, target, _) = monitor(&mut world);
        let mut rtt = Rtt::UNKNOWN;
        (0..100).for_each(|_| rtt.sample(Duration::from_millis(millis)));
        let target = ProbeTarget { id: target, ring: Some(0), rtt };
        let nonce = detector.probe(&mut world.cx(), target).unwrap();
        let mut sent = world.effects().len();
        while detector.probes.get(&nonce).is_some() {
            sent += next(&mut world, &mut detector).iter().filter(|a| is_ping(a, nonce)).count();
        }
        assert_eq!(sent, pings, "RTT of {millis} ms");
    }
}

fn is_ping(effect: &Effect<u32>, of: u32) -> bool {
    matches!(effect, Effect::Ping { nonce, .. } if *nonce == of ^ probe::RETRY_BIT)
}

#[test]
fn missing_nacks_of_late_relays_do_not_count() {
    for (config, counts) in [(Config::lan(), (9, 6)), (lifeguard(), (3, 3))] {
        let mut world = World::new(config, 200);
        let mut detector = detector(&world);
        for index in 1..=199 {
            detector.on_change(&mut world.cx(), id(index), true);
        }
        let (_, nonce) = target_of(&next(&mut world, &mut detector));
        let mut seen = (0, 0);
        while let Some(probe) = detector.probes.get(&nonce) {
            seen = (probe.relays, probe.nacks_expected);
            // All relays that had time sent a nack, so this node's health does not change.
            (0..seen.1).for_each(|_| {
                detector.on_nack(&world.table, id(2), relay_nonce(&world.table, &id(2), nonce));
            });
            let before = world.timing.health.score();
            world.now = detector.probes.next().unwrap();
            let probe = detector.probes.pop(world.now).unwrap();
            assert_eq!(probe.0, nonce);
            detector.on_probe_timeout(&mut world.cx(), nonce, probe.1);
            assert_eq!(world.timing.health.score(), before);
        }
        assert_eq!(seen, counts);
    }
}

#[test]
fn monitors_notify_suspect_without_buddy_system() {
    let mut world =
        World::new(Config::lan().with(|config| config.detector.buddy_system = false), 100);
    let (mut detector, target, _) = monitor(&mut world);
    until_accused(&mut world, &mut detector, target, Level::Suspect);
    let notified: Vec<_> = (0..20).flat_map(|_| next(&mut world, &mut detector)).collect();
    assert!(
        notified.iter().any(|sent| matches!(sent, Effect::Ping { attach: Some(_), .. })),
        "{notified:?}"
    );
}

#[test]
fn probe_without_relays_sends_one_request() {
    let mut world =
        World::new(Config::lan().with(|config| config.detector.indirect_probes = 0), 200);
    let (mut detector, target, _) = monitor(&mut world);
    let sent = until_accused(&mut world, &mut detector, target, Level::Suspect);
    let requests = sent.iter().filter(|effect| matches!(effect, Effect::Request { .. }));
    assert_eq!(requests.count(), 1);
}

fn index_of(member: NodeId) -> u32 {
    (1..).find(|&index| id(index) == member).unwrap()
}

/// Makes `accuser` accuse a member, and informs the detector.
fn accuse(world: &mut World, detector: &mut FailureDetector, index: u32, accuser: u32) {
    world.accuse(index, Level::Suspect, accuser);
    detector.on_change(&mut world.cx(), id(index), false);
}

/// Makes another member accuse the suspect, and four members contact this node.
fn confirm(world: &mut World, detector: &mut FailureDetector, suspect: NodeId) {
    let index = index_of(suspect);
    accuse(world, detector, index, 77);
    (1..=4).for_each(|other| detector.on_heard(&mut world.cx(), id(other)));
}

#[test]
fn accuser_pings_suspect_and_marks_it_dead_after_final_probe() {
    let mut world = World::new(Config::lan(), 20);
    let (mut detector, target, _) = monitor(&mut world);
    until_accused(&mut world, &mut detector, target, Level::Suspect);
    let suspected = world.now.saturating_sub(announce_delay(&mut world));
    let public = world.now;
    confirm(&mut world, &mut detector, target);
    let sent = until_accused(&mut world, &mut detector, target, Level::Dead);
    // One of three confirmations: half the way from the maximum down to the minimum, which is three
    // probes of 0.5 s. The maximum is six times that.
    let lasted = world.now.saturating_duration_since(suspected).as_millis();
    assert!((5_000..6_000).contains(&lasted), "{lasted}");
    let notified = |effect: &&Effect<u32>| matches!(effect, Effect::Ping { attach: Some(_), .. });
    let notified = sent.iter().filter(notified).count() as u128;
    let public = world.now.saturating_duration_since(public).as_millis();
    assert!(notified + 2 >= public / 500, "two pings per second");
    assert_eq!(detector.why(&world.table, &target).unwrap().declared, Some(world.now));
}

#[test]
fn suspect_that_still_sends_gets_the_stall_timeout() {
    let seconds_until_dead = |sends| {
        let mut world = World::new(Config::lan(), 20);
        let (mut detector, target, _) = monitor(&mut world);
        let first_ping = world.now;
        until_accused(&mut world, &mut detector, target, Level::Suspect);
        for accuser in 77..80 {
            accuse(&mut world, &mut detector, index_of(target), accuser);
        }
        confirm(&mut world, &mut detector, target);
        if sends {
            detector.on_datagram(&mut world.cx(), &target);
        }
        until_accused(&mut world, &mut detector, target, Level::Dead);
        world.now.saturating_duration_since(first_ping).as_secs()
    };
    assert_eq!([false, true].map(seconds_until_dead), [2, 6]);
}

#[test]
fn swim_ignores_that_a_suspect_still_sends() {
    let dead_at = |sends| {
        let mut config = Config::lan();
        config.detector.kind = DetectorKind::Swim;
        let mut world = World::new(config, 1);
        let mut detector = detector(&world);
        until_accused(&mut world, &mut detector, id(1), Level::Suspect);
        if sends {
            detector.on_datagram(&mut world.cx(), &id(1));
        }
        until_accused(&mut world, &mut detector, id(1), Level::Dead);
        world.now
    };
    assert_eq!(dead_at(true), dead_at(false));
}

#[test]
fn unconfirmed_accuser_keeps_announcing() {
    // The cluster is large enough that no random probe hits the suspect.
    let mut world = World::new(Config::lan(), 100);
    let (mut detector, target, _) = monitor(&mut world);
    until_accused(&mut world, &mut detector, target, Level::Suspect);
    let mut announced = Vec::new();
    while announced.len() < 5 {
        assert!(world.now < Instant::ORIGIN + Duration::from_secs(60), "{announced:?}");
        for effect in next(&mut world, &mut detector) {
            match effect {
                Effect::Ping { to, nonce, .. } if to != target => {
                    detector.on_heard(&mut world.cx(), to);
                    detector.on_ack(&mut world.cx(), nonce, false, Some(Duration::from_secs(8)));
                }
                Effect::Send { to, draft } => nack(&world, &mut detector, to, &draft),
                Effect::Spread { id } if id == target => announced.push(world.now),
                effect => assert!(!matches!(effect, Effect::Accuse { .. }), "{effect:?}"),
            }
        }
    }
    // The accuser announces again after each further probe.
    let again = world.config.detector.probe_interval * 4 + world.config.detector.probe_timeout * 2;
    assert!(announced.is_sorted_by(|one, next| *next == *one + again), "{announced:?}");
    confirm(&mut world, &mut detector, target);
    let confirmed = world.now;
    until_accused(&mut world, &mut detector, target, Level::Dead);
    let probe = world.config.detector.probe_timeout * 2;
    assert!(world.now <= confirmed + probe, "after one more probe");
}

#[test]
fn monitor_probes_accused_member_at_once() {
    let mut world = World::new(Config::lan(), 20);
    let (mut detector, target, nonce) = monitor(&mut world);
    detector.on_ack(&mut world.cx(), nonce, false, None);
    let monitored = |id: &NodeId| detector.schedule.target(*id).ring.is_some();
    let unmonitored = (1..=20).find(|&index| !monitored(&id(index))).unwrap();
    let accused = index_of(target);
    accuse(&mut world, &mut detector, unmonitored, 77);
    assert!(matches!(world.effects()[..], [Effect::Ping { attach: Some(_), ring: None, .. }]));
    assert!(detector.probes.values().all(|probe| !probe.is_full_probe), "a bystander only pings");
    accuse(&mut world, &mut detector, accused, 77);
    let begun = world.effects();
    assert!(
        matches!(begun[..], [Effect::Ping { to, attach: Some(_), ring: Some(_), .. }] if to == target),
        "{begun:?}"
    );
}

#[test]
fn every_member_of_a_small_cluster_probes_accused_member() {
    let probes = |config, peers, is_congested| {
        let mut world = World::new(config, peers);
        if is_congested {
            world.back_off(1);
        }
        // This detector monitors no member.
        let mut detector = detector(&world);
        accuse(&mut world, &mut detector, 1, 2);
        detector.probes.values().any(|probe| probe.is_full_probe)
    };
    assert!(probes(Config::lan(), 8, false));
    assert!(!probes(Config::lan(), 9, false));
    assert!(!probes(Config::lan(), 8, true));
    assert!(!probes(lifeguard(), 8, false));
}

/// Makes all pinged members answer, except `silent`.
fn all_ack_except(
    world: &mut World,
    detector: &mut FailureDetector,
    silent: NodeId,
    sent: &[Effect<u32>],
) {
    let appointment = Some(Duration::from_millis(500));
    for effect in sent {
        match *effect {
            Effect::Ping { to, nonce, .. } if to != silent => {
                detector.on_ack(&mut world.cx(), nonce, false, appointment);
                detector.on_reached(&mut world.cx());
            }
            _ => {}
        }
    }
}

/// Makes the suspect refute.
fn refute(world: &mut World, detector: &mut FailureDetector, suspect: NodeId) {
    let number = world.table.get(&suspect).unwrap().member.incarnation().number + 1;
    let index = index_of(suspect);
    world.learn(index, number);
    detector.on_change(&mut world.cx(), suspect, false);
}

/// Pauses this node.
fn pause(world: &mut World, detector: &mut FailureDetector, seconds: u64) {
    let duration = Duration::from_secs(seconds);
    world.now = world.now + duration;
    detector.postpone(world, duration);
}

fn pings(target: NodeId) -> impl Fn(&Effect<u32>) -> bool {
    move |effect| matches!(effect, Effect::Ping { to, .. } if *to == target)
}

fn accuses(target: NodeId) -> impl Fn(&Effect<u32>) -> bool {
    move |effect| matches!(effect, Effect::Accuse { id, .. } if *id == target)
}
