//! Tests of probe timing, mostly at long RTTs.

use super::*;

fn rtt(millis: u64) -> Rtt {
    let mut rtt = Rtt::UNKNOWN;
    (0..100).for_each(|_| rtt.sample(Duration::from_millis(millis)));
    rtt
}

#[test]
fn probe_waits_for_the_ack_of_its_first_ping() {
    let millis_at_rtt = |config, millis| {
        let mut world = World::new(config, 1);
        let cx = world.cx();
        let timing = ProbeTiming::of(&cx, rtt(millis)).extend(&cx, rtt(millis));
        [timing.first_gap, timing.gap, timing.duration].map(|time| time.as_millis())
    };
    assert_eq!(millis_at_rtt(Config::lan(), 2), [500, 50, 950]);
    assert_eq!(millis_at_rtt(Config::lan(), 200), [500, 166, 1_333]);
    assert_eq!(millis_at_rtt(Config::lan(), 600), [750, 166, 1_833]);
    assert_eq!(millis_at_rtt(Config::lan(), 60_000), [1_000, 166, 2_083]);
    assert_eq!(millis_at_rtt(Config::wan(), 2), [500, 300, 3_200]);
    assert_eq!(millis_at_rtt(Config::lan().swim(), 600), [500, 500, 1_000]);
}

#[test]
fn only_the_ack_of_the_first_ping_is_an_rtt_sample() {
    for (answered, measured) in [(0, Some(400)), (1, None)] {
        let mut world = World::new(Config::lan(), 1);
        let mut detector = detector(&world);
        detector.probe(&mut world.cx(), ProbeTarget::unmonitored(id(1)));
        let pings = [world.effects(), next(&mut world, &mut detector)];
        world.now = Instant::ORIGIN + Duration::from_millis(400);
        let (target, nonce) = target_of(&pings[answered]);
        assert_eq!(detector.on_ack(&mut world.cx(), nonce, false, None), Some(target));
        assert_eq!(world.paths.rtt().smoothed(), measured.map(Duration::from_millis));
    }
}

#[test]
fn member_never_misses_two_probes_in_a_row() {
    let mut world = World::new(Config::lan(), 200);
    let (mut detector, target, _) = monitor(&mut world);
    let mut should_skip = |ring| {
        let due = ProbeTarget { ring: Some(ring), ..ProbeTarget::unmonitored(target) };
        detector.schedule.should_skip(&mut detector.rng, due)
    };
    let skipped: Vec<bool> = (0..1_000).flat_map(|_| 0..RINGS).map(&mut should_skip).collect();
    for apart in [1, usize::from(RINGS)] {
        assert!(!skipped.iter().zip(&skipped[apart..]).any(|(one, next)| *one && *next));
    }
    assert!((900..1_100).contains(&skipped.iter().filter(|is| **is).count()));
}

#[test]
fn far_accuser_notifies_the_other_monitors() {
    let notified = |millis| {
        let mut world = World::new(Config::lan(), 200);
        world.paths.on_rtt_sample(Duration::from_millis(millis));
        let incarnation = world.table.get(&id(7)).unwrap().member.incarnation();
        suspicion::announce_suspicion(&mut world.cx(), id(7), incarnation);
        let notified = world.effects().into_iter().filter_map(|effect| match effect {
            Effect::Ping { to, attach, .. } => attach.filter(|of| *of == id(7)).and(Some(to)),
            _ => None,
        });
        (notified.collect::<Vec<_>>(), world)
    };
    assert_eq!(notified(2).0, []);
    let (notified, world) = notified(600);
    let short = |index| world.table.short(&id(index));
    let others = || (0..=200).filter(|index| *index != 7);
    let monitor = |ring| others().min_by_key(|it| rings::distance(ring, short(*it), short(7)));
    let monitors = (0..RINGS).filter_map(monitor).filter(|index| *index != 0);
    assert_eq!(notified, monitors.map(id).collect::<Vec<_>>());
}
