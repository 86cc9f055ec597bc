use std::collections::BTreeSet;

use super::*;
use crate::connections::streams::queue::CAPACITY;

const MILLISECOND: Duration = Duration::from_millis(1);

fn address(port: usize) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, 1], port as u16))
}

/// A pool with a stream from port 1 to port 2, whose first datagram has been written.
fn connected(now: Instant) -> (Outbound, StreamId) {
    let mut pool = Outbound::default();
    let (id, _) = pool.push(now, address(1), address(2), b"first").expect("it is new");
    assert_eq!(pool.poll_dial(now, id), Break(true));
    assert_eq!(written(&mut pool, now, id), b"\xff\x01\x06\x0a\0\0\x01\0\x01\0\x05first\0\0");
    pool.acknowledged(now, id);
    (pool, id)
}

fn push(pool: &mut Outbound, now: Instant, datagram: &[u8]) {
    assert!(pool.push(now, address(1), address(2), datagram).is_none());
}

fn written(pool: &mut Outbound, now: Instant, id: StreamId) -> Vec<u8> {
    let mut chunk = Vec::new();
    assert_eq!(pool.poll_write(now, id, &mut chunk), Break(Action::Write));
    chunk
}

#[test]
fn each_connection_has_one_hello_and_dials_are_a_second_apart() {
    let start = Instant::now();
    let (mut pool, id) = connected(start);
    push(&mut pool, start, b"a");
    assert_eq!(written(&mut pool, start, id), b"\0\x01a");
    pool.disconnected(start, id, Some(ErrorKind::ConnectionReset));
    push(&mut pool, start + MILLISECOND, b"b");
    let later = start + DIAL_INTERVAL;
    assert_eq!(pool.poll_dial(start + MILLISECOND, id), Continue(later));
    assert_eq!(pool.poll_dial(later, id), Break(true));
    assert_eq!(written(&mut pool, later, id), b"\xff\x01\x06\x0a\0\0\x01\0\x01\0\x01b\0\0");
    assert_eq!((pool.stats().dialed, pool.stats().failed, pool.stats().outgoing), (2, 1, 1));
}

#[test]
fn connection_after_a_stall_begins_with_a_keepalive() {
    let start = Instant::now();
    let (mut pool, id) = connected(start);
    pool.disconnected(start, id, Some(ErrorKind::TimedOut));
    let later = start + DIAL_INTERVAL;
    push(&mut pool, later, b"b");
    assert_eq!(pool.poll_dial(later, id), Break(true));
    assert_eq!(written(&mut pool, later, id), b"\xff\x01\x06\x0a\0\0\x01\0\x01\0\0\0\x01b\0\0");
}

#[test]
fn peer_that_has_dialed_is_answered_at_once() {
    let now = Instant::now();
    let (mut pool, id) = connected(now);
    pool.disconnected(now, id, Some(ErrorKind::ConnectionReset));
    push(&mut pool, now, b"ack");
    pool.allow_dial(now, address(2));
    assert_eq!(pool.poll_dial(now, id), Break(true));
}

#[test]
fn stream_without_fresh_datagrams_is_not_dialed_again() {
    let now = Instant::now();
    let (mut pool, id) = connected(now);
    push(&mut pool, now, b"stale");
    pool.disconnected(now, id, Some(ErrorKind::ConnectionReset));
    assert_eq!(pool.poll_dial(now + 2 * DIAL_INTERVAL, id), Break(false));
    assert!(!pool.contains(id));
    assert_eq!(pool.stats().datagrams_dropped, 1);
}

#[test]
fn stalled_stream_keeps_the_newest_datagrams() {
    let now = Instant::now();
    let (mut pool, id) = connected(now);
    (0..=255).for_each(|number| push(&mut pool, now, &[number; 2_046]));
    assert_eq!((pool.stats().queued_bytes, pool.stats().datagrams_dropped), (CAPACITY, 128));
    assert_eq!(written(&mut pool, now, id)[2], 128);
}

#[test]
fn idle_stream_closes() {
    let now = Instant::now();
    let (mut pool, id) = connected(now);
    assert_eq!(pool.poll_write(now, id, &mut Vec::new()), Continue(now + IDLE_TIMEOUT));
    assert_eq!(pool.poll_write(now + IDLE_TIMEOUT, id, &mut Vec::new()), Break(Action::Close));
}

#[test]
fn busy_streams_close_at_random_within_an_hour_and_lose_nothing() {
    let minutes = |port| {
        let start = Instant::now();
        let mut pool = Outbound::default();
        let (id, _) = pool.push(start, address(1), address(port), b"first").unwrap();
        assert_eq!(pool.poll_dial(start, id), Break(true));
        let at = |minute: u64| start + Duration::from_secs(60 * minute);
        let minute = (1..100).find(|&minute| {
            pool.acknowledged(at(minute), id);
            assert!(pool.push(at(minute), address(1), address(port), b"busy").is_none());
            pool.poll_write(at(minute), id, &mut Vec::new()) == Break(Action::Close)
        });
        let now = at(minute.unwrap());
        pool.disconnected(now, id, None);
        assert_eq!(pool.poll_dial(now, id), Break(true));
        assert!(written(&mut pool, now, id).ends_with(b"busy\0\0"));
        minute.unwrap()
    };
    assert!((2..52).all(|port| minutes(port) == minutes(port)), "the jitter is repeatable");
    let minutes: BTreeSet<_> = (2..52).map(minutes).collect();
    assert!(minutes.len() > 1 && minutes.iter().all(|it| (50..=60).contains(it)), "{minutes:?}");
}

#[test]
fn new_address_needs_a_new_hello() {
    let now = Instant::now();
    let (mut pool, id) = connected(now);
    pool.push(now, address(3), address(2), b"moved");
    assert_eq!(pool.poll_write(now, id, &mut Vec::new()), Break(Action::Close));
    pool.disconnected(now, id, None);
    let later = now + DIAL_INTERVAL;
    assert_eq!(pool.poll_dial(later, id), Break(true));
    assert_eq!(written(&mut pool, later, id), b"\xff\x01\x06\x0a\0\0\x01\0\x03\0\x05moved\0\0");
}

#[test]
fn least_recently_used_stream_is_evicted() {
    let (mut pool, mut now) = (Outbound::default(), Instant::now());
    let mut push = |port| {
        now += MILLISECOND;
        pool.push(now, address(1), address(port), b"ping").map(|(id, _)| id)
    };
    let ids: Vec<_> = (0..MAX_STREAMS).filter_map(&mut push).collect();
    assert_eq!(push(0), None);
    assert!(push(MAX_STREAMS).is_some() && push(1).is_some());
    assert_eq!([0, 1, 2, 3].map(|index| pool.contains(ids[index])), [true, false, false, true]);
    assert_eq!(pool.poll_dial(now, ids[1]), Break(false), "the new entry has another writer");
    assert_eq!((pool.streams.len(), pool.stats().evicted), (MAX_STREAMS, 2));
}

#[test]
fn closing_pool_writes_its_queues_first() {
    let now = Instant::now();
    let (mut pool, id) = connected(now);
    push(&mut pool, now, b"last");
    pool.close();
    assert_eq!(written(&mut pool, now, id), b"\0\x04last");
    assert_eq!(pool.poll_write(now, id, &mut Vec::new()), Break(Action::Close));
    pool.disconnected(now, id, None);
    assert_eq!(pool.poll_dial(now, id), Break(false));
}

#[test]
fn one_datagram_outlasts_a_slow_dial() {
    let (mut pool, now) = (Outbound::default(), Instant::now());
    let (id, _) = pool.push(now, address(1), address(2), b"older").unwrap();
    assert_eq!(pool.poll_dial(now, id), Break(true));
    push(&mut pool, now, b"newer");
    assert!(written(&mut pool, now + 2 * DIAL_INTERVAL, id)[9..].starts_with(b"\0\x05newer"));
}

#[test]
fn connection_without_an_ack_is_aborted() {
    let start = Instant::now();
    let (mut pool, id) = connected(start);
    let mut write_at = |now| {
        push(&mut pool, now, b"a");
        written(&mut pool, now, id)
    };
    let asked = start + KEEPALIVE_INTERVAL;
    assert_eq!(write_at(asked), b"\0\x01a\0\0");
    assert_eq!(write_at(asked + KEEPALIVE_INTERVAL), b"\0\x01a", "one at a time");
    let due = asked + STALL_TIMEOUT;
    assert_eq!(pool.poll_write(due - MILLISECOND, id, &mut Vec::new()), Continue(due));
    assert_eq!(pool.poll_write(due, id, &mut Vec::new()), Break(Action::Abort));
}

/// Queues a datagram from port 1 to `port`, and dials. Returns the stream, and whether it has the default source.
fn dial(pool: &mut Outbound, now: Instant, port: usize) -> (StreamId, bool) {
    let to = address(port);
    pool.push(now, address(1), to, b"join");
    let id = StreamId { to, number: pool.streams[&to].number };
    assert_eq!(pool.poll_dial(now, id), Break(true));
    (id, pool.choose_source(to))
}

/// Dials `port`, and lets the dial time out. Returns whether it had the default source.
fn time_out(pool: &mut Outbound, now: &mut Instant, port: usize) -> bool {
    let (id, uses_default) = dial(pool, *now, port);
    *now += STALL_TIMEOUT;
    pool.disconnected(*now, id, Some(ErrorKind::TimedOut));
    uses_default
}

#[test]
fn sources_alternate_until_one_is_acknowledged() {
    let mut pool = Outbound::default();
    let mut now = Instant::now();
    assert!(!time_out(&mut pool, &mut now, 2));
    assert!(time_out(&mut pool, &mut now, 2));
    assert!(!time_out(&mut pool, &mut now, 2));
    assert!(!pool.only_default_works());

    let (id, uses_default) = dial(&mut pool, now, 2);
    assert!(uses_default);
    pool.acknowledged(now, id);
    assert!(pool.only_default_works());
    assert!(time_out(&mut pool, &mut now, 3), "a new peer needs no trial");
    assert!(pool.only_default_works());

    pool.push(now, address(9), address(2), b"moved");
    assert!(!pool.only_default_works(), "a new address gets a new trial");
}

#[test]
fn advertised_source_replaces_an_acknowledged_default() {
    let mut pool = Outbound::default();
    let mut now = Instant::now();
    time_out(&mut pool, &mut now, 2);
    let (tolerant, _) = dial(&mut pool, now, 2);
    pool.acknowledged(now, tolerant);
    assert!(time_out(&mut pool, &mut now, 3));
    let (strict, uses_default) = dial(&mut pool, now, 3);
    assert!(!uses_default);
    pool.acknowledged(now, strict);
    pool.acknowledged(now, tolerant);
    assert!(!pool.only_default_works());
}

#[test]
fn acknowledged_source_outlasts_an_outage() {
    let mut pool = Outbound::default();
    let mut now = Instant::now();
    let (id, _) = dial(&mut pool, now, 2);
    pool.acknowledged(now, id);
    assert!(!time_out(&mut pool, &mut now, 3));
    assert!(!time_out(&mut pool, &mut now, 3));
    assert!(!time_out(&mut pool, &mut now, 3));
}

#[test]
fn refusal_returns_to_the_advertised_address() {
    let mut pool = Outbound::default();
    let mut now = Instant::now();
    time_out(&mut pool, &mut now, 2);
    let (id, uses_default) = dial(&mut pool, now, 2);
    assert!(uses_default);
    pool.disconnected(now, id, Some(ErrorKind::ConnectionRefused));
    now += 2 * DIAL_INTERVAL;
    assert!(!time_out(&mut pool, &mut now, 2));
}

#[test]
fn source_without_a_route_falls_back() {
    let mut pool = Outbound::default();
    let now = Instant::now();
    let (id, _) = dial(&mut pool, now, 2);
    pool.disconnected(now, id, Some(ErrorKind::NetworkUnreachable));
    let (_, uses_default) = dial(&mut pool, now + 2 * DIAL_INTERVAL, 2);
    assert!(uses_default);
}
