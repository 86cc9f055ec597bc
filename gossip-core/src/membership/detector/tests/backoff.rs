//! Tests of what the detector does differently during a backoff.

use super::*;
use crate::ConnectionOutcome;
use crate::member::Merge;
use crate::membership::detector::probe::RETRY_BIT;
use crate::membership::testing::claim;
use crate::membership::timing::suspicion::{flap_delay, next_check};

const SECOND: Duration = Duration::from_secs(1);

/// Returns a node with 40 peers at a backoff level. The last signal was about member 1.
fn at_level(level: u32) -> (World, FailureDetector) {
    let mut world = World::new(Config::lan(), 40);
    for index in (1..=level).rev() {
        world.wait(1_000);
        world.back_off(index);
    }
    assert_eq!(u32::from(world.timing.backoff.level()), level);
    let detector = FailureDetector { recovery_target: Some(id(1)), ..detector(&world) };
    (world, detector)
}

/// Probes a member until the probe ends. Its relays send nacks. Returns the number of relays.
fn fail_probe(world: &mut World, detector: &mut FailureDetector, index: u32) -> usize {
    let nonce = detector.probe(&mut world.cx(), ProbeTarget::unmonitored(id(index))).unwrap();
    let mut relays = 0;
    while detector.probes.get(&nonce).is_some() {
        world.now = detector.next_timeout(world).unwrap();
        detector.on_timeout(world);
        for effect in world.effects() {
            if let Effect::Send { to, draft } = effect {
                nack(world, detector, to, &draft);
                relays += 1;
            }
        }
    }
    relays
}

/// Makes a member suspect by another node's accusation, without any monitor on this node.
fn hear_suspicion(world: &mut World, detector: &mut FailureDetector, index: u32) {
    world.accuse(index, Level::Suspect, 77);
    let accusation = world.table.get(&id(index)).unwrap().member.accusation().cloned().unwrap();
    detector.suspect(&mut world.cx(), id(index), &accusation);
}

/// Lets a member refute its accusation.
fn hear_refutation(world: &mut World, detector: &mut FailureDetector, index: u32) {
    let now = world.now;
    let merge = world.table.merge(now, id(index), &claim(index, 1), None, Duration::ZERO);
    let Merge::Changed(change) = merge else { panic!("{merge:?}") };
    detector.check_refutation(&mut world.cx(), &id(index), change);
}

/// Probes a member, which acks the first ping at once. Returns the effects of the ack.
fn ack_promptly(world: &mut World, detector: &mut FailureDetector, index: u32) -> Vec<Effect<u32>> {
    let nonce = detector.probe(&mut world.cx(), ProbeTarget::unmonitored(id(index))).unwrap();
    world.effects();
    detector.on_ack(&mut world.cx(), nonce, false, None);
    world.effects()
}

#[test]
fn probe_asks_fewer_relays_and_must_fail_twice() {
    for (level, relays, failures) in [(0, 9, 1), (1, 3, 2)] {
        let (mut world, mut detector) = at_level(level);
        for _ in 0..failures {
            assert!(detector.suspicions.get(&id(7)).is_none());
            assert_eq!(fail_probe(&mut world, &mut detector, 7), relays);
        }
        assert!(detector.suspicions.get(&id(7)).is_some());
    }
}

#[test]
fn unanswered_probes_are_limited() {
    for (level, window) in [(1, 4), (2, 2), (4, 1)] {
        let (mut world, mut detector) = at_level(level);
        for index in 1..=window {
            assert!(detector.may_probe(&world.cx()));
            detector.probe(&mut world.cx(), ProbeTarget::unmonitored(id(index)));
        }
        assert!(!detector.may_probe(&world.cx()));
    }
}

#[test]
fn first_probes_of_new_targets_are_spread_out() {
    for (level, within) in [(0, SECOND), (3, 8 * SECOND)] {
        let (mut world, mut detector) = at_level(level);
        detector.on_change(&mut world.cx(), id(1), true);
        let mut due_by = |time: Duration| {
            world.now = world.now + time;
            core::iter::from_fn(|| detector.schedule.take(&mut world.cx(), &mut detector.rng))
                .count()
        };
        let early = due_by(within / 2);
        assert!(early < 8 && early + due_by(within / 2) == 8, "{early}");
    }
}

#[test]
fn bystander_does_not_ping_a_suspect_but_probes_it_early() {
    for (level, pings, is_early) in [(0, 1, false), (1, 0, true)] {
        let (mut world, mut detector) = at_level(level);
        hear_suspicion(&mut world, &mut detector, 7);
        assert_eq!(world.effects().len(), pings);
        let deadline = detector.suspicions.get(&id(7)).unwrap().deadline();
        assert_eq!(detector.suspicions.next().unwrap() < deadline, is_early);
    }
}

#[test]
fn one_unanswered_ping_does_not_make_a_verdict_expected() {
    let (mut world, mut detector) = at_level(0);
    hear_suspicion(&mut world, &mut detector, 7);
    world.wait(1_000);
    let suspicion = detector.suspicions.get(&id(7)).unwrap();
    assert!(suspicion.expects_verdict(&world.cx()));
    world.back_off(1);
    assert!(!suspicion.expects_verdict(&world.cx()));
}

#[test]
fn probes_that_need_relays_raise_the_level_but_retries_do_not() {
    // The first retry follows after 1 s, and the relays after two more pings.
    for (steps, level) in [(2, 1), (3, 2)] {
        let (mut world, mut detector) = at_level(1);
        let nonces =
            [2, 3].map(|to| detector.probe(&mut world.cx(), ProbeTarget::unmonitored(id(to))));
        for _ in 0..steps {
            world.now = detector.probes.next().unwrap();
            detector.on_timeout(&mut world);
        }
        for nonce in nonces {
            detector.on_ack(&mut world.cx(), nonce.unwrap() ^ RETRY_BIT, false, None);
        }
        assert_eq!(world.timing.backoff.level(), level);
    }
}

#[test]
fn one_spurious_timeout_starts_a_backoff_if_three_members_are_suspected() {
    for (others, level) in [(1, 0), (2, 1)] {
        let (mut world, mut detector) = at_level(0);
        fail_probe(&mut world, &mut detector, 7);
        (1..=others).for_each(|index| hear_suspicion(&mut world, &mut detector, index));
        detector.on_datagram(&mut world.cx(), &id(7));
        assert_eq!(world.timing.backoff.level(), level);
    }
}

#[test]
fn third_suspicion_starts_a_backoff_only_after_a_spurious_timeout() {
    for (is_spurious, level) in [(false, 0), (true, 1)] {
        let (mut world, mut detector) = at_level(0);
        fail_probe(&mut world, &mut detector, 7);
        if is_spurious {
            detector.on_datagram(&mut world.cx(), &id(7));
        }
        (1..=3).for_each(|index| hear_suspicion(&mut world, &mut detector, index));
        hear_refutation(&mut world, &mut detector, 3);
        detector.on_timeout(&mut world);
        assert_eq!(world.timing.backoff.level(), level);
    }
}

#[test]
fn backoff_just_before_a_deadline_doubles_the_whole_timeout() {
    let (mut world, mut detector) = at_level(0);
    fail_probe(&mut world, &mut detector, 7);
    let deadline = |detector: &FailureDetector| detector.suspicions.get(&id(7)).unwrap().deadline();
    let (start, end) = (world.now, deadline(&detector));
    world.now = end;
    world.back_off(1);
    detector.update_backoff(&mut world.cx(), 1);
    assert_eq!(deadline(&detector), end + end.saturating_duration_since(start));
}

#[test]
fn final_probe_starts_at_once_if_the_end_of_a_backoff_expires_a_suspicion() {
    let (mut world, mut detector) = at_level(2);
    for _ in 0..2 {
        fail_probe(&mut world, &mut detector, 7);
    }
    let deadline = detector.suspicions.get(&id(7)).unwrap().deadline();
    world.now = deadline.saturating_sub(SECOND);
    while world.timing.backoff.on_probe(true) {}
    let probes = world.stats.detector.probes;
    detector.update_backoff(&mut world.cx(), 4);
    assert_eq!(world.stats.detector.probes, probes + 1);
}

#[test]
fn slow_ping_from_an_ended_backoff_does_not_delay_the_final_probe() {
    let (mut world, mut detector) = at_level(0);
    fail_probe(&mut world, &mut detector, 7);
    world.accuse(7, Level::Suspect, 78);
    hear_suspicion(&mut world, &mut detector, 7);
    let deadline = detector.suspicions.get(&id(7)).unwrap().deadline();
    for index in 1..=4 {
        world.wait(1_000);
        world.back_off(index);
    }
    detector.update_backoff(&mut world.cx(), 1);
    detector.on_timeout(&mut world);
    assert!(detector.probes.next().unwrap() > deadline, "the running ping is slow");
    while world.timing.backoff.on_probe(true) {}
    detector.update_backoff(&mut world.cx(), 16);
    assert!(detector.probes.next().unwrap() < deadline);
}

#[test]
fn prompt_acks_do_not_count_while_three_members_are_suspected() {
    for (suspects, pings) in [(2, 1), (3, 0)] {
        let (mut world, mut detector) = at_level(1);
        (0..suspects).for_each(|index| hear_suspicion(&mut world, &mut detector, 7 + index));
        assert_eq!(ack_promptly(&mut world, &mut detector, 2).len(), pings);
    }
}

/// The backoff begins before any RTT is known, so the acks are prompt by the jitter allowance alone.
#[test]
fn each_prompt_ack_releases_a_ping_to_the_member_of_the_last_signal() {
    let (mut world, mut detector) = at_level(4);
    detector.probe(&mut world.cx(), ProbeTarget::unmonitored(id(2)));
    for expected in [2, 1, 1, 1, 1, 1, 1, 1] {
        let (to, nonce) = target_of(&world.effects());
        assert_eq!((to, world.timing.backoff.level()), (id(expected), 4));
        world.wait(2);
        detector.on_ack(&mut world.cx(), nonce, false, None);
    }
    assert_eq!((world.effects(), world.timing.backoff.level()), (vec![], 0));
}

#[test]
fn lost_ping_to_the_member_of_the_last_signal_is_not_repeated() {
    let (mut world, mut detector) = at_level(1);
    for pings in [1, 0] {
        assert_eq!(ack_promptly(&mut world, &mut detector, 2).len(), pings);
        world.wait(1_000);
        detector.on_timeout(&mut world);
    }
}

#[test]
fn newer_signal_redirects_the_pings_if_its_member_is_verified() {
    for (signaller, expected) in [(7, 7), (50, 1)] {
        let (mut world, mut detector) = at_level(1);
        let now = world.now;
        world.table.merge(now, id(50), &claim(50, 0), None, Duration::ZERO);
        let (_, nonce) = target_of(&ack_promptly(&mut world, &mut detector, 2));
        world.accuse(signaller, Level::Suspect, 77);
        hear_refutation(&mut world, &mut detector, signaller);
        detector.on_ack(&mut world.cx(), nonce, false, None);
        assert_eq!(target_of(&world.effects()).0, id(expected));
    }
}

#[test]
fn refuted_old_deaths_raise_a_backoff_but_start_none() {
    for (before, after) in [(0, 0), (1, 2)] {
        let (mut world, mut detector) = at_level(before);
        world.wait(1_000);
        for index in 7..10 {
            world.accuse(index, Level::Dead, 77);
            hear_refutation(&mut world, &mut detector, index);
        }
        assert_eq!(world.timing.backoff.level(), after);
        assert!(world.timing.backoff.is_alert(world.now));
    }
}

#[test]
fn prompt_rtt_is_kept_while_a_member_is_suspected() {
    for (suspects, is_kept) in [(0, false), (1, true)] {
        let (mut world, mut detector) = at_level(0);
        world.timing.backoff.prompt_rtt = SECOND;
        detector.on_change(&mut world.cx(), id(1), true);
        let target = loop {
            world.wait(100);
            if let Some(target) = detector.schedule.take(&mut world.cx(), &mut detector.rng) {
                break target;
            }
        };
        (1..=suspects).for_each(|index| hear_suspicion(&mut world, &mut detector, index));
        let nonce = detector.probe(&mut world.cx(), target).unwrap();
        world.wait(2);
        detector.on_ack(&mut world.cx(), nonce, false, None);
        assert_eq!(world.timing.backoff.prompt_rtt == SECOND, is_kept);
    }
}

#[test]
fn failed_probe_restarts_the_count_of_prompt_acks_unless_its_target_is_suspected() {
    for (suspect, level) in [(7, 0), (8, 1)] {
        let (mut world, mut detector) = at_level(1);
        hear_suspicion(&mut world, &mut detector, suspect);
        assert!((0..7).all(|_| world.timing.backoff.on_probe(true)));
        fail_probe(&mut world, &mut detector, 7);
        world.timing.backoff.on_probe(true);
        assert_eq!(world.timing.backoff.level(), level);
    }
}

#[test]
fn probe_without_a_stream_asks_all_relays() {
    let (mut world, mut detector) = at_level(1);
    world.config.requests.enabled = false;
    assert_eq!(fail_probe(&mut world, &mut detector, 7), 9);
}

#[test]
fn refused_probe_leaves_room_for_another() {
    let (mut world, mut detector) = at_level(4);
    let nonce = detector.probe(&mut world.cx(), ProbeTarget::unmonitored(id(2))).unwrap();
    detector.probes.get_mut(&nonce).unwrap().connection = ConnectionOutcome::Refused;
    assert!(detector.may_probe(&world.cx()));
}

#[test]
fn bystander_in_a_large_cluster_pings_a_suspect_only_after_a_partition() {
    let mut world = World::new(Config::lan(), 300);
    let mut detector = detector(&world);
    hear_suspicion(&mut world, &mut detector, 7);
    assert_eq!(world.effects(), []);
    let now = world.now;
    world.timing.backoff.alert(now);
    hear_suspicion(&mut world, &mut detector, 8);
    assert_eq!(world.effects().len(), 1);
}

#[test]
fn acks_outweigh_silent_unverified_members_once_nobody_is_suspected() {
    for (suspects, are_silent) in [(0, false), (1, true)] {
        let (mut world, mut detector) = at_level(0);
        (0..11).for_each(|_| world.paths.on_unverified(false));
        (1..=suspects).for_each(|index| hear_suspicion(&mut world, &mut detector, index));
        ack_promptly(&mut world, &mut detector, 7);
        assert_eq!(world.paths.unverified_are_silent(), are_silent);
    }
}

#[test]
fn first_retry_waits_longer_at_each_level() {
    for (level, wait) in [(0, SECOND / 2), (2, 2 * SECOND)] {
        let (mut world, mut detector) = at_level(level);
        detector.probe(&mut world.cx(), ProbeTarget::unmonitored(id(7)));
        assert_eq!(detector.probes.next(), Some(world.now + wait));
    }
}

#[test]
fn level_does_not_multiply_the_flap_delay_or_local_health() {
    for (level, health_factor) in [(0, 8), (2, 2)] {
        let (mut world, mut detector) = at_level(level);
        world.accuse(7, Level::Suspect, 77);
        hear_refutation(&mut world, &mut detector, 7);
        world.timing.health.worsen(7);
        assert_eq!(flap_delay(&world.cx(), &id(7)), SECOND);
        assert_eq!(world.timing.health_factor(), health_factor);
    }
}

#[test]
fn expired_suspicion_is_rechecked_at_least_half_as_often() {
    for (level, wait) in [(0, 4 * SECOND), (4, 8 * SECOND)] {
        let (mut world, _) = at_level(level);
        let now = world.now;
        assert_eq!(next_check(&world.cx(), now, true), now + wait);
    }
}
