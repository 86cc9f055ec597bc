//! A call reaches the application of its member at most once, and its answer comes back.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use gossip_core::{CommandError, Config, Event, QueryEvent, Topic};
use gossip_sim::{Access, Link, Network, Sim, SimConfig};

const SECOND: Duration = Duration::from_secs(1);
const MILLI: Duration = Duration::from_millis(1);

fn topic() -> Topic {
    Topic::new("put")
}

/// A cluster in which node 0 accepts calls.
fn cluster(nodes: usize, seed: u64) -> Sim {
    let mut sim = Sim::formed_cluster(nodes, SimConfig::new(seed), &Config::lan());
    sim.run_for(5 * SECOND);
    sim.command(0, |node, _| node.accept_queries(topic()));
    sim.record(|logged| matches!(logged.event, Event::Query(_)));
    sim
}

fn call(sim: &mut Sim, from: usize, payload: &[u8]) -> Result<(), CommandError> {
    let to = sim.id(0);
    sim.command(from, |node, now| node.call(now, to, topic(), payload, 3_600 * SECOND)).map(drop)
}

fn count(sim: &Sim, is_wanted: impl Fn(&QueryEvent) -> bool) -> usize {
    sim.log()
        .iter()
        .filter(|it| matches!(&it.event, Event::Query(event) if is_wanted(event)))
        .count()
}

/// Lets all other nodes make `total` calls at once. Checks that node 0 gets and answers each once.
fn call_at_full_rate(sim: &mut Sim, total: u32, len: impl Fn(u32) -> usize) {
    let mut answered = 0;
    let mut asked = BTreeSet::new();
    for (number, from) in (0..total).zip((1..sim.len()).cycle()) {
        call(sim, from, &number.to_le_bytes().repeat(len(number) / 4)).unwrap();
    }
    while answered < total {
        sim.run_for(5 * MILLI);
        for logged in sim.take_log() {
            match logged.event {
                Event::Query(QueryEvent::Asked { question, payload, .. }) => {
                    assert!(asked.insert(payload[..4].to_vec()), "a call arrived twice");
                    sim.command(0, |node, now| node.answer(now, question, &payload)).unwrap();
                }
                Event::Query(QueryEvent::Finished { answered: count, .. }) => {
                    assert_eq!(count, 1, "a call failed");
                    answered += 1;
                }
                _ => {}
            }
        }
    }
}

/// Together the callers have more calls open than the callee has room for, and a lost answer is retried only after
/// thousands of other calls.
#[test]
fn each_call_arrives_once_despite_loss_and_duplicates() {
    let mut sim = cluster(41, 1);
    sim.set_network(Network { loss: 0.1, duplicate: 0.1, reorder: 0.1, ..Network::lan() });
    call_at_full_rate(&mut sim, 20_000, |_| 4);
    assert!(sim.node(0).stats().query.refused > 0);
}

#[test]
fn large_calls_of_many_members_all_complete() {
    let mut sim = cluster(8, 2);
    sim.set_network(Network::lan().loss(0.05));
    call_at_full_rate(&mut sim, 150, |number| [4, 2_000, 500_000][number as usize % 3]);
}

#[test]
fn large_call_crosses_a_slow_link_once() {
    let mut sim = cluster(2, 3);
    sim.set_access(1, Access::default().uplink(Link::mbit(2.0)));
    call(&mut sim, 1, &vec![7; 500_000]).unwrap();
    sim.run_for(60 * SECOND);
    assert_eq!(count(&sim, |event| matches!(event, QueryEvent::Asked { .. })), 1);
    assert!(sim.node(1).stats().traffic.frame_bytes_sent < 510_000);
}

/// Frames that shared the link would all time out.
#[test]
fn largest_calls_and_answers_cross_a_slow_link_one_by_one() {
    let mut sim = cluster(2, 6);
    sim.set_access(1, Access::default().uplink(Link::mbit(2.0)).downlink(Link::mbit(2.0)));
    call_at_full_rate(&mut sim, 4, |_| 1 << 20);
    assert_eq!([0, 1].map(|node| sim.node(node).stats().traffic.requests_failed), [0, 0]);
}

#[test]
fn sequential_calls_take_two_datagrams_each() {
    let mut sim = cluster(2, 4);
    for _ in 0..100 {
        call(&mut sim, 1, b"entry").unwrap();
        sim.run_for(3 * MILLI);
        for logged in sim.take_log() {
            if let Event::Query(QueryEvent::Asked { question, .. }) = logged.event {
                sim.command(0, |node, now| node.answer(now, question, b"")).unwrap();
            }
        }
        sim.run_for(3 * MILLI);
    }
    sim.run_for(SECOND);
    // The last answer needs an ack of its own.
    assert_eq!(sim.node(1).stats().sent.query.question, 101);
    assert_eq!(sim.node(0).stats().sent.query.answer, 100);
}

#[test]
fn restarted_member_does_not_get_the_call_again() {
    let mut sim = cluster(3, 5);
    call(&mut sim, 1, b"once").unwrap();
    sim.run_for(10 * MILLI);
    sim.crash(0);
    sim.restart(0);
    sim.command(0, |node, _| node.accept_queries(topic()));
    // It knows the caller, which keeps retrying until it learns of the restart.
    sim.cut(|from, to| to == 1 && from != 1);
    sim.join(0, [2]);
    sim.run_for(SECOND);
    assert!(sim.node(0).stats().received.query.question > 0);
    sim.heal();
    sim.run_for(20 * SECOND);
    assert_eq!(count(&sim, |event| matches!(event, QueryEvent::Asked { .. })), 1);
    assert_eq!(count(&sim, |event| matches!(event, QueryEvent::Finished { answered: 0, .. })), 1);
}

/// Lets all other nodes keep up to 32 calls open for 8 s, while node 0 handles `rate` calls per second. Checks that
/// each gets half of an equal share in the last 4 s. Returns the number of failed calls.
fn overload(callers: usize, len: usize, rate: usize, timeout: Duration) -> usize {
    let mut sim = cluster(1 + callers, 7);
    let to = sim.id(0);
    let payload = vec![7; len];
    let mut queue = VecDeque::new();
    let mut served = vec![0; callers];
    // That many can start without waiting at their caller.
    let max_open = (1_048_576 / len).min(32);
    let mut open = vec![0; callers];
    let mut failed = 0;
    for tick in 0..400 {
        for from in 1..=callers.min(4 * tick) {
            while open[from - 1] < max_open {
                sim.command(from, |node, now| node.call(now, to, topic(), &payload, timeout))
                    .unwrap();
                open[from - 1] += 1;
            }
        }
        sim.run_for(20 * MILLI);
        for logged in sim.take_log() {
            match logged.event {
                Event::Query(QueryEvent::Asked { question, .. }) => queue.push_back(question),
                Event::Query(QueryEvent::Finished { answered, .. }) => {
                    open[logged.node - 1] -= 1;
                    failed += 1 - answered;
                }
                Event::Query(QueryEvent::Answered { .. }) if tick >= 200 => {
                    served[logged.node - 1] += 1;
                }
                _ => {}
            }
        }
        sim.command(0, |node, now| {
            queue.retain(|question| node.is_question_open(now, question));
            for question in queue.drain(..queue.len().min(rate / 50)) {
                node.answer(now, question, b"").unwrap();
            }
        });
    }
    assert!(served.iter().all(|count| 2 * count * callers >= 4 * rate), "{served:?}");
    failed
}

#[test]
fn overloaded_callee_serves_its_callers_in_turn() {
    assert_eq!(overload(24, 4, 300, 5 * SECOND), 0);
}

#[test]
fn overloaded_callee_serves_large_calls_in_turn() {
    assert_eq!(overload(48, 600_000, 50, 6 * SECOND), 0);
}

#[test]
fn callers_get_their_shares_when_some_calls_must_time_out() {
    assert!(overload(80, 4, 800, 2 * SECOND) > 0);
}

#[test]
fn leaving_member_refuses_exactly_the_calls_that_it_has_not_delivered() {
    let mut sim = cluster(25, 8);
    sim.set_network(Network { duplicate: 0.2, reorder: 0.2, ..Network::lan() });
    (0..24 * 32).for_each(|number| call(&mut sim, 1 + number % 24, b"job").unwrap());
    sim.run_for(30 * SECOND);
    let asked = count(&sim, |event| matches!(event, QueryEvent::Asked { .. }));
    assert!(asked < 24 * 32);
    sim.command(0, |node, now| node.leave(now));
    sim.run_for(200 * MILLI);
    assert_eq!(count(&sim, |event| matches!(event, QueryEvent::Refused { .. })), 24 * 32 - asked);
    for logged in sim.take_log() {
        if let Event::Query(QueryEvent::Asked { question, .. }) = logged.event {
            sim.command(0, |node, now| node.answer(now, question, b"")).unwrap();
        }
    }
    sim.run_for(SECOND);
    assert_eq!(count(&sim, |event| matches!(event, QueryEvent::Answered { .. })), asked);
    assert_eq!(count(&sim, |event| matches!(event, QueryEvent::Asked { .. })), 0);
}

#[test]
fn waiting_calls_do_not_overflow_the_event_queue() {
    let mut sim = cluster(29, 9);
    let to = sim.id(0);
    (1..29).for_each(|from| call(&mut sim, from, b"open").unwrap());
    sim.run_for(SECOND);
    // These fill the topic, and all expire at once.
    for _ in 0..32 {
        sim.command(0, |node, now| node.call(now, to, topic(), b"", 5 * SECOND)).unwrap();
    }
    (0..512 - 28 - 32).for_each(|number| call(&mut sim, 1 + number % 16, b"open").unwrap());
    sim.run_for(SECOND);
    sim.take_log();
    (17..29).for_each(|from| call(&mut sim, from, &vec![7; 1 << 20]).unwrap());
    let asked = |sim: &Sim| count(sim, |event| matches!(event, QueryEvent::Asked { .. }));
    sim.run_for(3 * SECOND);
    assert_eq!(asked(&sim), 0);
    sim.run_for(2 * SECOND);
    assert_eq!(asked(&sim), 12);
}

/// A base RTT that creeps up shows only after minutes. It would fill the queue, which then drops datagrams.
#[test]
fn small_calls_share_a_slow_link_without_loss_for_ten_minutes() {
    for (len, response) in [(4, 1_000), (1_000, 4)] {
        let mut sim = cluster(5, 10);
        let link = Link::mbit(0.5).queue(400 * MILLI);
        sim.set_access(0, Access::default().uplink(link).downlink(link));
        (0..4 * 32).for_each(|number| call(&mut sim, 1 + number % 4, &vec![7; len]).unwrap());
        let dropped =
            |sim: &Sim| sim.access_stats(0).uplink.dropped + sim.access_stats(0).downlink.dropped;
        let mut dropped_at_first = 0;
        let mut served = [0; 4];
        for tick in 0..30_000 {
            sim.run_for(20 * MILLI);
            if tick == 1_000 {
                dropped_at_first = dropped(&sim);
            }
            for logged in sim.take_log() {
                match logged.event {
                    Event::Query(QueryEvent::Asked { question, .. }) => {
                        sim.command(0, |node, now| node.answer(now, question, &vec![7; response]))
                            .unwrap();
                    }
                    Event::Query(QueryEvent::Answered { .. }) => {
                        served[logged.node - 1] += 1;
                        call(&mut sim, logged.node, &vec![7; len]).unwrap();
                    }
                    _ => {}
                }
            }
        }
        // The link carries about 34,000 calls in that time.
        assert!(
            served.iter().sum::<u32>() > 26_000 && served.iter().all(|it| *it > 4_000),
            "{served:?}"
        );
        assert!(
            dropped(&sim) - dropped_at_first < 300,
            "{} drops",
            dropped(&sim) - dropped_at_first
        );
    }
}
