use gossip_core::{Config, Delivery, Local};

use super::*;
use crate::Node;

const TIMEOUT: Duration = Duration::from_secs(10);

struct Test {
    pool: Pool,
    now: Instant,
    template: Request<SocketAddr>,
    is_retried: bool,
    len: usize,
    timeout: Duration,
}

impl Test {
    fn new() -> Self {
        let pool = Pool::new(TIMEOUT, IdleBudget::isolated());
        Self {
            pool,
            now: Instant::ORIGIN,
            template: any_request(),
            is_retried: false,
            len: 100,
            timeout: 6 * TIMEOUT,
        }
    }

    /// Makes requests, and returns the connections that they dial.
    fn push(&mut self, key: PoolKey, count: usize) -> Vec<PooledId> {
        for _ in 0..count {
            let request =
                Request { to: key.to, deadline: self.now + self.timeout, ..self.template };
            let retried_until = self.is_retried.then_some(request.deadline);
            let unsent = Unsent { request, frame: vec![7; self.len], retried_until };
            self.pool.push(self.now, key, unsent);
        }
        self.dials()
    }

    /// Completes a connection's dial if it has not opened yet, and writes its request.
    fn write(&mut self, id: PooledId) {
        if self.pool.get_mut(id).unwrap().is_dialing() {
            self.pool.on_connected(self.now, id);
        }
        self.pool.take_request(self.now, id);
    }

    fn reply(&mut self, id: PooledId, trailer: Option<Trailer>) -> Vec<PooledId> {
        self.write(id);
        self.pool.on_reply(self.now, id, trailer);
        self.dials()
    }

    /// Returns a new connection that has had a reply with keep-alive.
    fn idle(&mut self, key: PoolKey) -> PooledId {
        let id = self.push(key, 1)[0];
        self.reply(id, Some(Trailer::KeepAlive));
        id
    }

    fn dials(&mut self) -> Vec<PooledId> {
        self.pool.dials.drain(..).map(|dial| dial.id).collect()
    }

    fn open(&self) -> usize {
        self.pool.peers.values().map(|peer| peer.connections.len()).sum()
    }

    /// Returns the time until a connection fails.
    fn time_left(&mut self, id: PooledId) -> Duration {
        self.pool.stalls_at(id).unwrap().saturating_duration_since(self.now)
    }
}

fn key(number: u16) -> PoolKey {
    let to = SocketAddr::from(([10, 0, 0, 1], number));
    PoolKey { member: NodeId::from_u128(number.into()), epoch: None, to, from: to, probe: None }
}

/// Only a node can create a request id.
fn any_request() -> Request<SocketAddr> {
    let now = Instant::ORIGIN;
    let local = |key: PoolKey| Local::new(key.member, Epoch::default(), key.to);
    let [mut seed, mut joiner] =
        [1, 2].map(|it| Node::new(now, local(key(it)), Config::lan(), [0; 32]).unwrap());
    joiner.join(now, [key(1).to]);
    let mut join = joiner.poll_transmit(now, &mut [0; 1_200]).unwrap().bytes.to_vec();
    seed.handle_datagram(now, &key(2).to, &mut join).unwrap();
    seed.send(now, key(2).member, b"", Delivery::Request).unwrap();
    seed.poll_request(now, &mut Vec::new()).unwrap()
}

#[test]
fn connection_is_reused_only_after_keep_alive() {
    for (trailer, dials) in [(Some(Trailer::KeepAlive), 0), (Some(Trailer::Busy), 1), (None, 1)] {
        let mut test = Test::new();
        let id = test.push(key(1), 1)[0];
        test.reply(id, trailer);
        assert_eq!(test.push(key(1), 1).len(), dials);
    }
}

#[test]
fn expired_connection_is_not_reused() {
    let mut test = Test::new();
    let id = test.idle(key(1));
    test.now = test.now + IDLE_TIMEOUT;
    assert_eq!(test.pool.poll_timeout(test.now, id), None);
    assert_eq!(test.push(key(1), 1).len(), 1);
}

#[test]
fn probe_always_dials() {
    let mut test = Test::new();
    let probe = PoolKey { probe: Some(test.template.id), ..key(1) };
    test.idle(key(1));
    test.idle(probe);
    assert_eq!(test.open(), 1, "its connection is not kept");
}

#[test]
fn only_unwritten_frame_moves_to_another_connection() {
    for is_written in [false, true] {
        let mut test = Test::new();
        let id = test.idle(key(1));
        test.push(key(1), 1);
        if is_written {
            test.write(id);
        }
        assert_eq!(test.pool.fail(test.now, id).is_some_and(|(_, it)| it), is_written);
        assert_eq!(test.dials().is_empty(), is_written);
    }
}

#[test]
fn request_takes_the_first_free_connection() {
    for trailer in [Some(Trailer::KeepAlive), None] {
        let mut test = Test::new();
        let ids = test.push(key(1), 2);
        let next = test.reply(ids[0], trailer);
        assert_eq!((next, test.pool.has_request(ids[0])), (vec![], trailer.is_some()));
        test.pool.retain(test.now, |_| trailer.is_some(), |_| true);
        // The dial ends with nothing left to do.
        test.pool.on_connected(test.now, ids[1]);
        assert_eq!(test.pool.get_mut(ids[1]).is_some(), trailer.is_some());
    }
}

#[test]
fn failed_dial_hands_back_one_unwritten_request() {
    let mut test = Test::new();
    let ids = test.push(key(1), 2);
    for id in ids {
        assert!(matches!(test.pool.fail(test.now, id), Some((_, false))));
        assert_eq!(test.dials(), []);
    }
    assert!(test.pool.peers.is_empty());
}

#[test]
fn stall_timeout_follows_the_previous_request() {
    let mut test = Test { is_retried: true, ..Test::new() };
    let id = test.push(key(1), 1)[0];
    test.write(id);
    assert_eq!(test.time_left(id), Duration::from_secs(45));
    test.now = test.now + Duration::from_secs(1);
    test.reply(id, Some(Trailer::KeepAlive));
    test.push(key(1), 1);
    test.write(id);
    test.now = test.now + Duration::from_secs(3);
    assert_eq!(test.pool.poll_timeout(test.now, id), Some(test.now + Duration::from_secs(1)));
    test.pool.on_progress(test.now, id);
    assert_eq!(test.time_left(id), Duration::from_secs(4));
    for other in 2..50 {
        let id = test.push(key(other), 1)[0];
        test.write(id);
    }
    assert_eq!(test.time_left(id), Duration::from_secs(6), "others may share its link");

    test.reply(id, Some(Trailer::KeepAlive));
    test.is_retried = false;
    test.push(key(1), 1);
    test.write(id);
    assert_eq!(test.time_left(id), 6 * TIMEOUT, "it has only one attempt");
}

#[test]
fn unused_connection_has_a_short_stall_timeout() {
    let mut test = Test { is_retried: true, ..Test::new() };
    let ids = test.push(key(1), 2);
    test.reply(ids[0], Some(Trailer::KeepAlive));
    test.write(ids[0]);
    test.pool.on_connected(test.now, ids[1]);
    test.push(key(1), 1);
    test.write(ids[1]);
    assert_eq!(test.pool.poll_timeout(test.now + TIMEOUT / 4, ids[1]), None);
}

#[test]
fn stall_timeout_allows_for_a_link_that_has_become_slow() {
    for (len, seconds) in [(64 << 10, 4), (1 << 20, 10)] {
        let mut test = Test { is_retried: true, ..Test::new() };
        let id = test.idle(key(1));
        test.len = len;
        test.push(key(1), 1);
        test.write(id);
        assert_eq!(test.time_left(id), Duration::from_secs(seconds));
    }
}

#[test]
fn failure_closes_the_idle_connections_that_may_be_stale() {
    // The request that fails is written at 58 s, and has its deadline at 60 s.
    for (idle_since, failed_at, stays_open) in [(59, 59, false), (58, 60, false), (59, 60, true)] {
        let at = |seconds| Instant::ORIGIN + Duration::from_secs(seconds);
        let mut test = Test::new();
        let ids = test.push(key(1), 3);
        test.now = at(58);
        ids.iter().for_each(|&id| test.write(id));
        test.now = at(idle_since);
        test.reply(ids[0], Some(Trailer::KeepAlive));
        test.pool.fail(at(failed_at), ids[1]);
        assert_eq!([ids[0], ids[2]].map(|id| test.pool.get_mut(id).is_some()), [stays_open, true]);
    }
}

#[test]
fn request_with_less_than_an_rtt_left_goes_last() {
    for (rtt, first_len) in [(2 * TIMEOUT, 100), (3 * TIMEOUT, 200)] {
        let mut test = Test::new();
        let id = test.push(key(1), 1)[0];
        test.now = test.now + rtt;
        test.len = 200;
        test.push(key(1), 1);
        test.pool.on_connected(test.now, id);
        assert_eq!(test.pool.take_request(test.now, id).unwrap().frame.len(), first_len);
    }
}

#[test]
fn late_request_takes_only_a_surplus_connection() {
    let rtt = Duration::from_secs(1);
    let mut test = Test::new();
    let first = test.push(key(1), 1)[0];
    test.now = test.now + rtt;
    test.write(first);
    test.now = test.now + rtt;
    test.reply(first, Some(Trailer::KeepAlive));
    let dials = [(); 3].map(|()| {
        let request = Request { deadline: test.now + rtt, ..test.template };
        test.pool.push(test.now, key(1), Unsent { request, frame: vec![7], retried_until: None });
        test.now = test.now + rtt;
        let dials = test.dials();
        dials.iter().for_each(|&id| test.pool.on_connected(test.now, id));
        dials.len()
    });
    assert_eq!((dials, test.open()), ([1, 1, 0], 3));
}

#[test]
fn window_grows_until_the_server_is_busy() {
    let mut test = Test::new();
    let ids = test.push(key(1), 64);
    assert_eq!(ids.len(), INITIAL_WINDOW);
    assert_eq!(test.reply(ids[0], Some(Trailer::KeepAlive)).len(), 1);
    assert_eq!(test.reply(ids[1], None).len(), 2, "it also grows without keep-alive");
    assert_eq!(test.reply(ids[2], Some(Trailer::Busy)), []);
    assert_eq!(test.reply(ids[0], Some(Trailer::KeepAlive)), []);
    test.now = test.now + BUSY_BACKOFF;
    assert_eq!(test.reply(ids[0], Some(Trailer::KeepAlive)).len(), 1);
}

#[test]
fn stalled_connections_leave_the_window() {
    let mut test = Test::new();
    let ids = test.push(key(1), 16);
    ids.iter().for_each(|&id| test.write(id));
    let id = ids[0];
    for _ in 0..2 {
        test.now = test.pool.poll_timeout(test.now, id).unwrap();
    }
    assert!(test.pool.poll_timeout(test.now, id).is_some());
    assert_eq!(test.dials().len(), INITIAL_WINDOW);
}

#[test]
fn connections_stay_idle_only_within_the_budget() {
    let mut test = Test::new();
    let ids: Vec<_> = (0..500).map(|number| test.idle(key(number))).collect();
    assert_eq!((test.open(), test.pool.peers.len(), test.pool.budget.free()), (128, 128, 0));
    test.push(key(0), 1);
    test.pool.fail(test.now, ids[1]);
    assert_eq!(test.pool.budget.free(), 2);

    let _others = Vec::from_iter(std::iter::from_fn(|| test.pool.budget.acquire()));
    let busy = test.push(key(600), 2)[0];
    test.reply(busy, Some(Trailer::KeepAlive));
    assert!(test.pool.has_request(busy), "a connection with work needs no permit");
}

#[test]
fn departed_members_lose_their_connections() {
    let mut test = Test::new();
    let staying = test.idle(key(1));
    test.idle(key(2));
    test.push(key(3), 16);
    test.pool.retain(test.now, |_| false, |it| *it == key(1));
    assert_eq!((test.open(), test.pool.get_mut(staying).is_some()), (1, true));
    assert_eq!(test.dials(), []);
}

#[test]
fn slow_replies_shrink_the_window_to_two() {
    let mut test = Test::new();
    let ids = test.push(key(1), 16);
    ids.iter().for_each(|&id| test.write(id));
    test.now = test.now + TIMEOUT / SLOW_DIVISOR;
    for id in ids {
        assert_eq!(test.reply(id, Some(Trailer::KeepAlive)), []);
    }
    assert_eq!(test.open(), 2);
}

#[test]
fn burst_of_slow_replies_only_halves_the_window() {
    let mut test = Test::new();
    let mut ids = test.push(key(1), 100);
    while ids.len() < 16 {
        ids.extend(test.reply(ids[0], Some(Trailer::KeepAlive)));
    }
    for expected in [8, 4, 2] {
        ids.retain(|&id| test.pool.get_mut(id).is_some());
        ids.iter().for_each(|&id| test.write(id));
        test.now = test.now + TIMEOUT / SLOW_DIVISOR;
        for &id in &ids {
            test.reply(id, Some(Trailer::KeepAlive));
        }
        assert_eq!(test.open(), expected);
    }
}

#[test]
fn size_classes_share_connections_but_not_windows() {
    let mut test = Test::new();
    let reused = test.idle(key(1));
    test.len = 50_000;
    let large = test.push(key(1), 16);
    assert!(test.pool.has_request(reused));
    assert_eq!(large.len(), INITIAL_WINDOW - 1);
    test.len = 100;
    assert_eq!(test.push(key(1), 1).len(), 1);
    test.pool.on_connected(test.now, large[0]);
    assert_eq!(test.pool.take_request(test.now, large[0]).unwrap().frame.len(), 100);
}

#[test]
fn reply_without_keep_alive_does_not_merge_the_windows() {
    for (trailer, dials) in [(Some(Trailer::Busy), 0), (None, 2)] {
        let mut test = Test::new();
        let reused = test.idle(key(1));
        test.len = 50_000;
        let large = test.push(key(1), 16);
        large.iter().for_each(|&id| test.write(id));
        assert_eq!(test.reply(reused, trailer).len(), dials, "{trailer:?}");
        test.len = 100;
        assert_eq!(test.push(key(1), 1).len(), 1, "{trailer:?}");
    }
}

#[test]
fn size_classes_share_one_window_without_keep_alive() {
    let mut test = Test::new();
    assert_eq!(test.push(key(1), 16).len(), INITIAL_WINDOW);
    test.len = 50_000;
    assert_eq!(test.push(key(1), 1), []);
}

#[test]
fn request_does_not_wait_for_the_dials_of_expired_ones() {
    let mut test = Test { timeout: TIMEOUT / 10, ..Test::new() };
    let stuck = test.push(key(1), INITIAL_WINDOW);
    test.now = test.now + test.timeout / 2;
    assert_eq!(test.push(key(1), 1), []);
    test.now = test.now + test.timeout / 2;
    test.pool.retain(test.now, |_| true, |_| true);
    for &id in &stuck[1..] {
        assert_eq!(test.pool.poll_timeout(test.now, id), None);
        assert!(test.pool.fail(test.now, id).is_none(), "the last request still has time");
    }
    assert_eq!((test.dials().len(), test.open()), (1, 2));
}

#[test]
fn handshake_that_outlasts_its_request_serves_a_later_one() {
    let mut test = Test { timeout: TIMEOUT / 10, ..Test::new() };
    let slow = test.push(key(1), 1)[0];
    test.now = test.now + 2 * test.timeout;
    test.push(key(1), 1);
    assert!(test.pool.poll_timeout(test.now, slow).is_some());
    test.pool.on_connected(test.now, slow);
    assert!(test.pool.has_request(slow));
}

#[test]
fn request_does_not_wait_for_an_older_dial_that_is_stuck() {
    for (millis, redials) in [(50, 0), (3_500, 1)] {
        let mut test = Test::new();
        test.push(key(1), 1);
        test.now = test.now + Duration::from_millis(millis);
        let later = test.push(key(1), 1)[0];
        test.write(later);
        assert_eq!((test.dials().len(), test.open()), (redials, 2));
    }
}
