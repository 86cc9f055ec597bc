use gossip_core::{Config, Delivery, Local};

use super::*;
use crate::Node;

const TIMEOUT: Duration = Duration::from_secs(10);

struct Test {
    pool: Pool,
    now: Instant,
    template: Request<SocketAddr>,
}

impl Test {
    fn new() -> Self {
        Self { pool: Pool::new(TIMEOUT), now: Instant::ORIGIN, template: any_request() }
    }

    /// Makes requests, and returns the connections that they dial.
    fn push(&mut self, key: PoolKey, count: usize) -> Vec<PooledId> {
        for _ in 0..count {
            let request = Request { to: key.to, deadline: self.now + 6 * TIMEOUT, ..self.template };
            self.pool.push(self.now, key, Unsent { request, frame: vec![7] });
        }
        self.dials()
    }

    fn reply(&mut self, id: PooledId, trailer: Option<Trailer>) -> Vec<PooledId> {
        self.pool.take_request(id);
        self.pool.on_reply(self.now, id, trailer);
        self.dials()
    }

    /// Returns a new connection that has become idle.
    fn idle(&mut self, key: PoolKey) -> PooledId {
        self.now = self.now + Duration::from_millis(1);
        let id = self.push(key, 1)[0];
        self.reply(id, Some(Trailer::KeepAlive));
        id
    }

    fn dials(&mut self) -> Vec<PooledId> {
        self.pool.dials.drain(..).map(|dial| dial.id).collect()
    }
}

fn key(number: u16) -> PoolKey {
    let to = SocketAddr::from(([10, 0, 0, 1], number));
    PoolKey { member: NodeId::from_u128(number.into()), epoch: None, to, from: to, is_probe: false }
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
    let probe = PoolKey { is_probe: true, ..key(1) };
    test.idle(key(1));
    test.idle(probe);
    assert_eq!(test.push(probe, 10).len(), 10);
}

#[test]
fn only_unwritten_frame_moves_to_another_connection() {
    for is_written in [false, true] {
        let mut test = Test::new();
        let id = test.idle(key(1));
        test.push(key(1), 1);
        if is_written {
            test.pool.take_request(id).unwrap();
        }
        assert_eq!(test.pool.remove(test.now, id).is_some(), is_written);
        assert_eq!(test.dials().is_empty(), is_written);
    }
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
    let id = test.push(key(1), 16)[0];
    test.now = test.pool.poll_timeout(test.now, id).unwrap();
    assert!(test.pool.poll_timeout(test.now, id).is_some());
    assert_eq!(test.dials().len(), INITIAL_WINDOW);
}

#[test]
fn least_recently_used_connections_are_evicted() {
    let mut test = Test::new();
    let ids: Vec<_> = (0..500).map(|number| test.idle(key(number))).collect();
    let open: Vec<_> = test.pool.connections().map(|(id, _)| id).collect();
    assert_eq!(open, ids[500 - MAX_CONNECTIONS..]);
    assert_eq!(test.pool.peers.len(), MAX_CONNECTIONS);
}

#[test]
fn departed_members_lose_their_connections() {
    let mut test = Test::new();
    let staying = test.idle(key(1));
    test.idle(key(2));
    test.push(key(3), 16);
    test.pool.retain(test.now, |_| false, |it| *it == key(1));
    assert!(test.pool.connections().map(|(id, _)| id).eq([staying]));
    assert_eq!(test.dials(), []);
}

#[test]
fn slow_replies_shrink_the_window_to_two() {
    let mut test = Test::new();
    let ids = test.push(key(1), 16);
    test.now = test.now + TIMEOUT / SLOW_DIVISOR;
    for id in ids {
        assert_eq!(test.reply(id, Some(Trailer::KeepAlive)), []);
    }
    assert_eq!(test.pool.connections().count(), 2);
}
