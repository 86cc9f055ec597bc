//! The tables of limits in `docs/guarantees.md`. If a number changes here, change it there too.

use std::time::Duration;

use gossip_core::lease::{Clocks, LeaseError, Leases, Seat};
use gossip_core::{
    CommandError, Config, Delivery, Event, Instant, MAX_META, Order, QueryEvent, Scope, Targets,
    Topic, swarm,
};
use gossip_sim::Sim;

use super::{MIB, SECOND, cluster, topic};

/// Returns the size limit of an operation, after checking that it accepts that size and rejects one byte more.
#[track_caller]
fn size_limit<T>(mut operation: impl FnMut(&[u8]) -> Result<T, CommandError>) -> usize {
    let bytes = vec![7; 2 * MIB];
    let Err(CommandError::TooLarge { limit }) = operation(&bytes) else { panic!("no limit") };
    assert_eq!(operation(&bytes[..=limit]).err(), Some(CommandError::TooLarge { limit }));
    assert_eq!(operation(&bytes[..limit]).err(), None);
    limit
}

fn value_limit(sim: &mut Sim) -> usize {
    size_limit(|value| {
        sim.command(0, |node, now| node.set_key(now, Scope::Shared, &[1; 255], value, None))
    })
}

/// Returns the size limits of a call and of its response.
fn call_limits(sim: &mut Sim) -> [usize; 2] {
    sim.command(1, |node, _| node.accept_queries(topic()));
    sim.record(|logged| matches!(logged.event, Event::Query(QueryEvent::Asked { .. })));
    let to = sim.id(1);
    let call = size_limit(|payload| {
        sim.command(0, |node, now| node.call(now, to, topic(), payload, 60 * SECOND))
    });
    sim.run_for(SECOND);
    let Event::Query(QueryEvent::Asked { question, .. }) = sim.log()[0].event else { panic!() };
    [call, size_limit(|response| sim.command(1, |node, now| node.answer(now, question, response)))]
}

/// Makes more calls from node 0 than can be open. Returns how many arrive.
fn fill_with_calls(sim: &mut Sim, callee: usize, topic: u32) -> usize {
    let to = sim.id(callee);
    let topic = Topic::new(&topic.to_string());
    sim.command(callee, |node, _| node.accept_queries(topic));
    sim.record(|logged| matches!(logged.event, Event::Query(QueryEvent::Asked { .. })));
    for _ in 0..100 {
        sim.command(0, |node, now| node.call(now, to, topic, b"", 60 * SECOND)).unwrap();
    }
    sim.run_for(SECOND / 10);
    sim.take_log().len()
}

#[test]
fn defaults_are_as_documented() {
    let Config { members, keys, broadcast, requests, datagram_budget, leave_timeout, .. } =
        Config::lan();
    assert_eq!((members.max, members.retention, MAX_META), (131_072, 3_600 * SECOND, 512));
    assert_eq!((keys.max_per_member, keys.max_bytes_per_member), (1_024, 4 * MIB));
    assert_eq!((keys.max, keys.max_bytes), (131_072, 256 * MIB));
    assert_eq!((keys.grace, keys.max_clock_drift), (3_600 * SECOND, 60 * SECOND));
    assert_eq!((broadcast.window, broadcast.window_bytes), (30 * SECOND, 8 * MIB));
    assert_eq!((broadcast.max_origins, requests.max_in_flight), (4_096, 64));
    assert_eq!((datagram_budget, leave_timeout), (1_200, 5 * SECOND));
    assert_eq!(Leases::DURATION, 4 * SECOND);

    let swarm = swarm::Config::default();
    assert_eq!((swarm.broadcast, swarm.datagram_budget), (broadcast, datagram_budget));
    assert_eq!((swarm.bytes_per_second as usize, swarm.max_leaves), (MIB, 1_024));
    assert_eq!(swarm.keep_alive, 20 * SECOND);
}

#[test]
fn sizes_are_limited_as_documented() {
    let mut sim = cluster(2, &Config::lan());
    assert_eq!(call_limits(&mut sim), [MIB; 2]);
    assert!((MIB - 512..MIB).contains(&value_limit(&mut sim)));
    let to = sim.id(1);
    sim.command(0, |node, now| {
        assert_eq!(size_limit(|it| node.set_meta(now, it)), 512);
        assert_eq!(size_limit(|it| node.query(now, topic(), it, &Targets::All, SECOND)), 1_050);
        assert_eq!(size_limit(|it| node.publish(now, topic(), it, Order::Fifo)), MIB);
        assert_eq!(size_limit(|it| node.send(now, to, it, Delivery::Datagram)), 1_118);
        assert_eq!(size_limit(|it| node.send(now, to, it, Delivery::Request)), 1_048_494);
    });
}

#[test]
fn without_requests_everything_must_fit_into_a_datagram() {
    let mut sim = cluster(2, &Config::lan().with(|config| config.requests.enabled = false));
    let [call, response] = call_limits(&mut sim);
    assert!([call, response, value_limit(&mut sim)].iter().all(|limit| *limit < 1_200));
    let to = sim.id(1);
    let sent = sim.command(0, |node, now| node.send(now, to, b"", Delivery::Request));
    assert_eq!(sent, Err(CommandError::RequestsDisabled));
}

#[test]
fn open_calls_are_limited_per_topic_per_callee_and_in_total() {
    let mut sim = cluster(10, &Config::lan());
    let mut fill = |callee| [0, 1, 2, 3, 4].map(|topic| fill_with_calls(&mut sim, callee, topic));
    for callee in 1..=4 {
        assert_eq!(fill(callee), [96, 24, 6, 2, 0]);
    }
    for callee in 5..=8 {
        assert_eq!(fill(callee), [32, 32, 32, 32, 0], "half of all calls are open");
    }
    assert_eq!(fill(9), [0; 5], "1,024 are open");
}

#[test]
fn reliable_send_is_busy_at_64_in_flight() {
    let mut sim = cluster(2, &Config::lan());
    let to = sim.id(1);
    let send =
        |sim: &mut Sim| sim.command(0, |node, now| node.send(now, to, b"", Delivery::Request));
    for _ in 0..64 {
        assert!(send(&mut sim).is_ok());
    }
    assert_eq!(send(&mut sim), Err(CommandError::Busy));
    sim.run_for(SECOND);
    assert!(send(&mut sim).is_ok());
}

#[test]
fn leases_are_limited_as_documented() {
    assert_eq!([15, 16].map(|count| Seat::new(0, count).err()), [None, Some(LeaseError::Seat)]);

    let sim = cluster(1, &Config::lan());
    let leases = |millis| Leases::new(sim.node(0), Duration::from_millis(millis), &[1; 32]);
    let refused = Some(LeaseError::Duration);
    let durations = [99, 100, 3_600_000, 3_600_001];
    assert_eq!(durations.map(|millis| leases(millis).err()), [refused, None, None, refused]);

    let mut leases = leases(4_000).unwrap();
    let now = Clocks::new(Instant::ORIGIN, 0);
    let refused = Some(LeaseError::Name);
    let names = [0, 1, 128, 129].map(|len| leases.acquire(now, &"a".repeat(len)).err());
    assert_eq!(names, [refused, None, None, refused]);
}
