//! Tests that a node does not blame other members when it is paused or cannot send.

use super::*;

#[test]
fn pause_postpones_verdicts() {
    let mut world = World::new(lifeguard(), 9);
    let mut detector = detector(&world);
    accuse(&mut world, &mut detector, 7, 1);
    let verdict = detector.suspicions.next().unwrap();
    let pause = Duration::from_mins(10);
    detector.postpone(&mut world, pause);
    assert_eq!(detector.suspicions.next(), Some(verdict + pause));
    world.now = world.now + pause;
    detector.on_timeout(&mut world);
    assert_eq!(
        vec![world.stats.detector.deaths_declared, world.stats.detector.probes_failed],
        [0, 0]
    );
}

#[test]
fn pause_postpones_suspicion_that_is_confirmed_later() {
    let mut world = World::new(lifeguard(), 99);
    let mut detector = detector(&world);
    accuse(&mut world, &mut detector, 7, 1);
    let pause = Duration::from_mins(10);
    detector.postpone(&mut world, pause);
    world.now = world.now + pause;
    accuse(&mut world, &mut detector, 7, 2);
    assert_eq!(detector.suspicions.next(), Some(world.now + Duration::from_micros(34_521_484)));
}

/// Blocks all datagrams for half a minute. The detector then has no deadline.
fn block(world: &mut World, detector: &mut FailureDetector) {
    world.is_blocked = true;
    let blocked = Duration::from_secs(30);
    world.now = world.now + blocked;
    detector.on_timeout(world);
    assert_eq!((world.effects(), detector.next_timeout(world)), (vec![], None));
    world.is_blocked = false;
    detector.resume(&mut world.cx(), blocked);
}

#[test]
fn blocked_datagrams_postpone_probes() {
    let mut world = World::new(Config::lan(), 200);
    let (mut detector, target, _) = monitor(&mut world);
    block(&mut world, &mut detector);
    let released = world.now;
    until_accused(&mut world, &mut detector, target, Level::Suspect);
    let failed = released + first_probe_duration(&world);
    let delay = announce_delay(&mut world);
    assert_eq!(world.now, failed + delay);
}

#[test]
fn blocked_datagrams_postpone_second_opinion() {
    let mut world = World::new(Config::lan(), 20);
    let (mut detector, target, nonce) = monitor(&mut world);
    detector.on_ack(&mut world.cx(), nonce, false, None);
    let index = index_of(target);
    assert!(detector.schedule.target(target).ring.is_some());
    world.is_blocked = true;
    world.wait(2_000);
    accuse(&mut world, &mut detector, index, 77);
    world.wait(1_000);
    assert_eq!(world.effects(), []);
    let blocked = Duration::from_secs(3);
    world.is_blocked = false;
    detector.resume(&mut world.cx(), blocked);
    let released = world.now;
    let mut begun = None;
    loop {
        let sent = next(&mut world, &mut detector);
        all_ack_except(&mut world, &mut detector, target, &sent);
        begun = begun.or(sent.iter().any(pings(target)).then_some(world.now));
        if sent.iter().any(accuses(target)) {
            break;
        }
    }
    assert!(begun.is_some_and(|begun| begun < released + blocked));
    // The delayed probe still gets its full duration. Its relays are silent, so a self-check defers it until the next
    // ack.
    let end = begun.unwrap() + world.config.detector.probe_timeout * 2;
    assert!(world.now >= end && world.now < end + world.config.detector.probe_timeout);
}

#[test]
fn swim_suspicion_expires_while_datagrams_are_blocked() {
    let mut world = World::new(lifeguard(), 9);
    let mut detector = detector(&world);
    accuse(&mut world, &mut detector, 7, 1);
    let end = detector.suspicions.next().unwrap();
    world.is_blocked = true;
    assert_eq!(detector.next_timeout(&world), Some(end));
    world.now = end;
    detector.on_timeout(&mut world);
    assert!(world.effects().iter().any(accuses(id(7))));
}

#[test]
fn unblocking_without_peers_fires_no_timer() {
    let mut world = World::new(Config::lan(), 0);
    let mut detector = detector(&world);
    block(&mut world, &mut detector);
    assert!(detector.next_timeout(&world).unwrap() > world.now);
}

#[test]
fn swim_probe_requests_relays_before_it_fails() {
    let mut world = World::new(lifeguard(), 9);
    let mut detector = detector(&world);
    let (target, nonce) = target_of(&next(&mut world, &mut detector));
    block(&mut world, &mut detector);
    // The detector ignores an ack to an expired probe.
    assert_eq!(detector.on_ack(&mut world.cx(), nonce, false, None), None);
    detector.on_timeout(&mut world);
    let effects = world.effects();
    let count =
        |fits: fn(&Effect<u32>) -> bool| effects.iter().filter(|effect| fits(effect)).count();
    assert_eq!(count(|effect| matches!(effect, Effect::Send { .. })), 3);
    assert_eq!(count(|effect| matches!(effect, Effect::Ping { .. })), 1, "the next probe");
    assert!(
        effects.iter().any(|effect| matches!(effect, Effect::Accuse { id, .. } if *id == target))
    );
    assert_eq!(world.timing.health.score(), 3, "no nacks arrived");
}
