//! Tests of the delay after which an accuser announces its suspicion.

use super::*;

#[test]
fn announce_delay_leaves_time_to_confirm() {
    let delay = |config, peers, rtt| {
        let mut world = World::new(config, peers);
        world.paths.on_rtt_sample(Duration::from_millis(rtt));
        announce_delay(&mut world).as_millis()
    };
    // The minimum timeout is three probes, or nearly 0.75 s times log10(n).
    assert_eq!(delay(Config::lan(), 9, 2), 400);
    assert_eq!(delay(Config::lan(), 9, 200), 900);
    assert_eq!(delay(Config::lan(), 999, 2), 748);
    assert_eq!(delay(lifeguard(), 999, 2), 0, "as in memberlist");
}

#[test]
fn slow_rumours_leave_no_announce_delay() {
    let interval = Duration::from_secs(1);
    let mut world = World::new(Config::lan().with(|config| config.rumors.interval = interval), 200);
    let (mut detector, target, _) = monitor(&mut world);
    let begun = world.now;
    until_accused(&mut world, &mut detector, target, Level::Suspect);
    assert_eq!(world.now, begun + first_probe_duration(&world));
}

#[test]
fn recent_refutations_delay_the_announcement() {
    let mut world = World::new(Config::lan(), 200);
    let (mut detector, target, _) = monitor(&mut world);
    let delay = announce_delay(&mut world);
    let step = delay.max(world.config.detector.probe_timeout * 2);
    let mut delayed = |world: &mut World, seconds| {
        pause(world, &mut detector, seconds);
        until_accused(world, &mut detector, target, Level::Suspect);
        let since = detector.why(&world.table, &target).unwrap().suspected;
        refute(world, &mut detector, target);
        world.now.saturating_duration_since(since).as_millis()
    };
    let expected = |factor: u32| (delay + step * factor).as_millis();
    for (seconds, factor) in [(0, 0), (0, 1), (0, 3), (580, 3), (601, 0), (0, 1)] {
        assert_eq!(delayed(&mut world, seconds), expected(factor), "after {seconds} s");
    }
    // As after a partition.
    let now = world.now;
    world.timing.health.on_accused(now, Duration::from_secs(1));
    assert_eq!([0, 61].map(|seconds| delayed(&mut world, seconds)), [1, 3].map(expected));
}

#[test]
fn recent_refutations_leave_time_to_refute_unchanged() {
    let mut world = World::new(Config::lan(), 200);
    let (mut detector, target, _) = monitor(&mut world);
    let mut decided = |world: &mut World| {
        until_accused(world, &mut detector, target, Level::Suspect);
        let announced = world.now;
        confirm(world, &mut detector, target);
        until_accused(world, &mut detector, target, Level::Dead);
        refute(world, &mut detector, target);
        world.now.saturating_duration_since(announced)
    };
    let first = decided(&mut world);
    assert_eq!([decided(&mut world), decided(&mut world)], [first, first]);
}

#[test]
fn swim_announces_at_once_despite_refutations() {
    let mut world = World::new(lifeguard(), 1);
    let mut detector = detector(&world);
    for _ in 0..3 {
        until_accused(&mut world, &mut detector, id(1), Level::Suspect);
        assert_eq!(detector.why(&world.table, &id(1)).unwrap().suspected, world.now);
        refute(&mut world, &mut detector, id(1));
    }
}

#[test]
fn delayed_suspicion_counts_normally_once_others_accuse() {
    let mut world = World::new(Config::lan(), 200);
    let (mut detector, target, _) = monitor(&mut world);
    until_accused(&mut world, &mut detector, target, Level::Suspect);
    refute(&mut world, &mut detector, target);
    while detector.suspicions.get(&target).is_none() {
        let sent = next(&mut world, &mut detector);
        all_ack_except(&mut world, &mut detector, target, &sent);
    }
    let index = index_of(target);
    // More accusers than the record can name besides this node.
    (1..=4).for_each(|accuser| world.accuse(index, Level::Suspect, accuser));
    detector.on_change(&mut world.cx(), target, false);
    let over = detector.suspicions.next().unwrap();
    let limit = world.config.detector.suspicion_timeout * 24 / 10;
    assert!(over <= world.now + limit, "{over:?} at {:?}", world.now);
}

#[test]
fn leaving_suspect_gets_minimum_timeout() {
    let mut world = World::new(Config::lan(), 20);
    world.leave([1]);
    let mut detector = detector(&world);
    for suspect in [1, 2] {
        world.accuse(suspect, Level::Suspect, 9);
        detector.on_change(&mut world.cx(), id(suspect), false);
    }
    let timeout = |suspect| {
        let suspicion = detector.suspicions.get(&id(suspect)).unwrap();
        suspicion.expires_at.saturating_duration_since(suspicion.heard_at)
    };
    assert!(timeout(1) * 2 < timeout(2), "{:?} {:?}", timeout(1), timeout(2));
}
