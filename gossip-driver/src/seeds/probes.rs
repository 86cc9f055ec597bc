//! TCP probes of seeds, which do what datagrams cannot.
//!
//! - A *silent* seed may belong to another cluster, or UDP may be blocked. A node never answers foreign datagrams,
//!   since a forged source would make it an amplifier. It does refuse a foreign frame with an empty one.
//! - A seed that responds but is no member's address may be a *load balancer*, which pins this node's datagrams to one
//!   backend. Its probes are joins, each on a new connection.

use std::collections::BTreeSet;
use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use gossip_core::events::JoinId;
use gossip_core::{Instant, NodeId};
use socket2::SockRef;

use crate::{Node, frame};

/// Number of probes in progress at a time. Further seeds are not probed.
const MAX_IN_FLIGHT: usize = 4;

/// Time between two rounds of probes. While the node tries backends, it doubles from the minimum until one replies.
const MIN_INTERVAL: Duration = Duration::from_millis(8);
const MAX_INTERVAL: Duration = Duration::from_secs(60);

/// The interval from which a try no longer waits for the previous one, whose backend may be down.
const HEDGE_INTERVAL: Duration = MIN_INTERVAL.saturating_mul(1 << 5);

/// The longest interval while the node tries backends.
const SLOW_INTERVAL: Duration = MIN_INTERVAL.saturating_mul(1 << 8);

/// Number of replies after which a node assumes that a load balancer has no ready backend.
const BACKEND_REPLIES: u8 = 8;

/// Number of peers at which a node stops its periodic probes, so that their cost does not grow with the cluster.
/// The smaller part of a split cluster finds the larger one.
const ENOUGH_PEERS: usize = 16;

/// The joins whose seeds are to be probed, and the probes in progress.
#[derive(Default)]
pub(crate) struct SeedProbes {
    waiting: Vec<(Instant, JoinId, Vec<SocketAddr>)>,
    in_flight: usize,
    /// When the next round begins; `None` without requests.
    round: Option<Instant>,
    interval: Duration,
    /// Number of replies from backends that readiness still waits for.
    awaited_replies: u8,
    balancers: Vec<SocketAddr>,
    /// The silent seeds that have responded to a probe since this node last gained a peer.
    pub(crate) reachable: BTreeSet<SocketAddr>,
    /// Time for which a seed may be silent before it is probed; `None` without requests.
    delay: Option<Duration>,
    /// The seeds and frames of the probes that wait for the adapter, if that makes them over a transport.
    delegated: Option<Vec<(SocketAddr, Vec<u8>)>>,
}

impl SeedProbes {
    pub(crate) fn new(now: Instant, delay: Option<Duration>) -> Self {
        let round = delay.map(|_| now + MAX_INTERVAL);
        Self { round, interval: MAX_INTERVAL, delay, ..Self::default() }
    }

    /// Leaves all further probes to the adapter.
    pub(crate) fn delegate(&mut self) {
        self.delegated = Some(Vec::new());
    }

    /// Queues the probes for the adapter if they are delegated, and otherwise returns them.
    pub(crate) fn keep_delegated(
        &mut self,
        mut probes: Vec<(SocketAddr, Vec<u8>)>,
    ) -> Vec<(SocketAddr, Vec<u8>)> {
        if let Some(delegated) = &mut self.delegated {
            delegated.append(&mut probes);
        }
        probes
    }

    /// Takes a probe that waits for the adapter.
    pub(crate) fn take_delegated(&mut self) -> Option<(SocketAddr, Vec<u8>)> {
        self.delegated.as_mut()?.pop()
    }

    /// Schedules probes of a join's seeds.
    pub(crate) fn begin(&mut self, now: Instant, join: JoinId, seeds: Vec<SocketAddr>) {
        if let Some(delay) = self.delay {
            self.waiting.push((now + delay, join, seeds));
        }
    }

    /// Adds a load balancer. With `is_urgent`, the node tries its other backends at once.
    pub(crate) fn add_balancer(&mut self, now: Instant, seed: SocketAddr, is_urgent: bool) {
        if self.delay.is_none() || self.is_balancer(&seed) {
            return;
        }
        self.balancers.push(seed);
        if is_urgent {
            self.awaited_replies = BACKEND_REPLIES;
            self.schedule(now, MIN_INTERVAL);
        }
    }

    pub(crate) fn forget_balancer(&mut self, seed: &SocketAddr) {
        self.balancers.retain(|other| other != seed);
    }

    pub(crate) fn is_balancer(&self, seed: &SocketAddr) -> bool {
        self.balancers.contains(seed)
    }

    /// Returns the load balancer whose backends the node is still trying, which readiness waits for.
    pub(crate) fn awaited_balancer(&self) -> Option<SocketAddr> {
        self.balancers.last().copied().filter(|_| self.awaited_replies > 0)
    }

    /// Tries the next backend now that one has replied.
    pub(crate) fn on_backend(&mut self, now: Instant) {
        if self.awaited_replies > 1 {
            self.awaited_replies -= 1;
            self.schedule(now, MIN_INTERVAL);
        } else {
            self.pause_tries(now, SLOW_INTERVAL);
        }
    }

    /// Ends the tries, because the node is ready or has found a member that is.
    pub(crate) fn end_tries(&mut self, now: Instant) {
        self.pause_tries(now, MAX_INTERVAL);
    }

    fn pause_tries(&mut self, now: Instant, pause: Duration) {
        if std::mem::take(&mut self.awaited_replies) > 0 {
            self.schedule(now + pause, pause);
        }
    }

    fn schedule(&mut self, round: Instant, interval: Duration) {
        self.round = Some(round);
        self.interval = interval;
    }

    /// Cancels a join's scheduled probes.
    pub(crate) fn finished(&mut self, join: JoinId) {
        self.waiting.retain(|(_, id, _)| *id != join);
    }

    /// Returns when to call [`take_due`](Self::take_due).
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.waiting.iter().map(|(at, ..)| *at).chain(self.round).min()
    }

    /// Takes the seeds to probe now, of those that are `absent`: seeds of joins, at each round the load balancers, and
    /// once a minute all `configured` seeds.
    pub(crate) fn take_due(
        &mut self,
        now: Instant,
        configured: &[SocketAddr],
        peers: usize,
        absent: impl Fn(&SocketAddr) -> bool,
    ) -> Vec<SocketAddr> {
        let joins = self.waiting.extract_if(.., |(at, ..)| *at <= now);
        let mut seeds: Vec<_> = joins.flat_map(|(_, _, seeds)| seeds).collect();
        if self.round.take_if(|at| *at <= now).is_some() {
            if self.interval == MAX_INTERVAL {
                self.balancers.retain(|seed| configured.contains(seed));
                seeds.extend(configured.iter().filter(|_| peers < ENOUGH_PEERS));
            }
            let is_busy = self.in_flight > 0 && self.interval < HEDGE_INTERVAL;
            if !is_busy && (self.awaited_replies > 0 || peers < ENOUGH_PEERS) {
                seeds.splice(..0, self.balancers.iter().copied());
            }
            let max_interval = if self.awaited_replies > 0 { SLOW_INTERVAL } else { MAX_INTERVAL };
            self.schedule(now + self.interval, max_interval.min(2 * self.interval));
        }
        let mut due = Vec::new();
        for seed in seeds.into_iter().filter(absent) {
            if self.in_flight < MAX_IN_FLIGHT && !due.contains(&seed) {
                self.in_flight += 1;
                due.push(seed);
            }
        }
        due
    }

    pub(crate) fn probe_finished(&mut self) {
        self.in_flight -= 1;
    }
}

/// Returns whether a seed that has led to the member `id` may be a load balancer.
pub(crate) fn is_balancer(node: &Node, seed: SocketAddr, id: NodeId) -> bool {
    node.member(&id).is_some_and(|member| *member.address() != seed) && !seed.ip().is_loopback()
}

/// Connects `stream` to a seed and sends a frame. Returns the reply, which is empty if the seed refuses it. Each step
/// blocks for at most `timeout`.
///
/// # Errors
///
/// Fails if the seed is unreachable or does not respond.
pub(crate) fn exchange(
    mut stream: TcpStream,
    seed: SocketAddr,
    mut request: Vec<u8>,
    timeout: Duration,
    max_len: usize,
) -> io::Result<Vec<u8>> {
    // This leaves the socket in blocking mode.
    SockRef::from(&stream).connect_timeout(&seed.into(), timeout)?;
    stream.set_write_timeout(Some(timeout))?;
    stream.set_read_timeout(Some(timeout))?;
    frame::wrap(&mut request);
    stream.write_all(&request)?;
    let mut reply = frame::Incoming::new(max_len);
    loop {
        let read = stream.read(reply.space())?;
        reply.advance(read)?;
        if let Some(reply) = reply.take() {
            return Ok(reply);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::thread;

    use gossip_core::{Config, Epoch, Local};

    use super::*;
    use crate::sockets::dial;

    const DELAY: Duration = Duration::from_secs(5);
    const LIMIT: Duration = Duration::from_secs(60);

    fn seeds(ports: std::ops::Range<u16>) -> Vec<SocketAddr> {
        ports.map(|port| SocketAddr::from(([10, 0, 0, 1], port))).collect()
    }

    /// Returns the ids of two joins.
    fn joins() -> [JoinId; 2] {
        let address = SocketAddr::from(([10, 0, 0, 1], 1));
        let local = Local::new(NodeId::from_u128(1), Epoch::default(), address);
        let mut node = Node::new(Instant::ORIGIN, local, Config::lan(), [0; 32]).unwrap();
        [(); 2].map(|()| node.join(Instant::ORIGIN, [address]))
    }

    #[test]
    fn seed_probes_are_delayed_and_limited() {
        let [first, second] = joins();
        let mut seed_probes = SeedProbes::new(Instant::ORIGIN, Some(DELAY));
        seed_probes.begin(Instant::ORIGIN, first, seeds(1..9));
        seed_probes.begin(Instant::ORIGIN, second, seeds(20..21));
        seed_probes.finished(second);
        let due = Instant::ORIGIN + DELAY;
        assert_eq!(seed_probes.deadline(), Some(due));
        assert_eq!(seed_probes.take_due(Instant::ORIGIN, &[], 0, |_| true), []);
        let request = seed_probes.take_due(due, &[], 0, |seed| seed.port() != 2);
        assert_eq!(request, [seeds(1..2), seeds(3..6)].concat());
        assert_eq!(seed_probes.deadline(), Some(Instant::ORIGIN + MAX_INTERVAL));
        seed_probes.probe_finished();
        seed_probes.begin(Instant::ORIGIN, first, seeds(7..9));
        assert_eq!(seed_probes.take_due(due, &[], 0, |_| true), seeds(7..8));
    }

    #[test]
    fn configured_seeds_are_probed_each_round() {
        let mut seed_probes = SeedProbes::new(Instant::ORIGIN, Some(DELAY));
        let mut request = |seconds| {
            let now = Instant::ORIGIN + Duration::from_secs(seconds);
            let request = seed_probes.take_due(now, &seeds(1..3), 0, |seed| seed.port() != 2);
            request.iter().for_each(|_| seed_probes.probe_finished());
            request.len()
        };
        assert_eq!([59, 60, 61, 119, 120].map(&mut request), [0, 1, 0, 0, 1]);
    }

    #[test]
    fn readiness_awaits_eight_backends() {
        let (now, balancer) = (Instant::ORIGIN, seeds(1..2));
        let mut seed_probes = SeedProbes::new(now, Some(DELAY));
        seed_probes.add_balancer(now, balancer[0], true);
        for _ in 0..8 {
            assert_eq!(seed_probes.awaited_balancer(), Some(balancer[0]));
            assert_eq!(seed_probes.take_due(now, &balancer, 0, |_| true), balancer);
            seed_probes.probe_finished();
            seed_probes.on_backend(now);
        }
        assert_eq!(seed_probes.awaited_balancer(), None);
        assert_eq!(seed_probes.deadline(), Some(now + SLOW_INTERVAL));
    }

    /// Returns when the first tries begin, in milliseconds. None gets a reply.
    fn tries(count: usize, are_hanging: bool) -> Vec<u64> {
        let balancer = seeds(1..2);
        let mut seed_probes = SeedProbes::new(Instant::ORIGIN, Some(DELAY));
        seed_probes.add_balancer(Instant::ORIGIN, balancer[0], true);
        let mut tries = Vec::new();
        while tries.len() < count {
            let now = seed_probes.deadline().unwrap();
            if seed_probes.take_due(now, &balancer, 0, |_| true) == balancer {
                tries.push(now.as_micros() / 1_000);
                if !are_hanging {
                    seed_probes.probe_finished();
                }
            }
        }
        assert_eq!(seed_probes.awaited_balancer(), Some(balancer[0]));
        tries
    }

    #[test]
    fn failed_tries_back_off_but_never_end() {
        let tries = tries(100, false);
        assert_eq!(tries[..10], [0, 8, 24, 56, 120, 248, 504, 1_016, 2_040, 4_088]);
        assert_eq!(tries[99] - tries[98], 2_048);
    }

    #[test]
    fn hanging_tries_are_hedged() {
        assert_eq!(tries(4, true), [0, 248, 504, 1_016]);
    }

    #[test]
    fn admission_ends_the_tries() {
        let mut seed_probes = SeedProbes::new(Instant::ORIGIN, Some(DELAY));
        seed_probes.add_balancer(Instant::ORIGIN, seeds(1..2)[0], true);
        seed_probes.end_tries(Instant::ORIGIN);
        assert_eq!(seed_probes.awaited_balancer(), None);
        assert_eq!(seed_probes.deadline(), Some(Instant::ORIGIN + MAX_INTERVAL));
    }

    #[test]
    fn only_small_clusters_keep_probing_a_load_balancer() {
        let balancer = seeds(1..2);
        for (peers, probes) in [(15, 1), (16, 0)] {
            let mut seed_probes = SeedProbes::new(Instant::ORIGIN, Some(DELAY));
            seed_probes.add_balancer(Instant::ORIGIN, balancer[0], false);
            let now = Instant::ORIGIN + MAX_INTERVAL;
            assert_eq!(seed_probes.take_due(now, &balancer, peers, |_| true).len(), probes);
        }
    }

    #[test]
    fn no_seed_is_probed_if_requests_are_disabled() {
        let mut seed_probes = SeedProbes::new(Instant::ORIGIN, None);
        seed_probes.begin(Instant::ORIGIN, joins()[0], seeds(1..2));
        assert_eq!(seed_probes.deadline(), None);
    }

    /// Returns what a seed with this answer tells.
    fn refused(answer: &'static [u8]) -> io::Result<bool> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let seed = listener.local_addr().unwrap();
        let serving = thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let mut request = [0; 9];
            stream.read_exact(&mut request).unwrap();
            assert_eq!(&request, b"\0\0\0\x05frame");
            stream.write_all(answer).unwrap();
        });
        let stream = dial::open(&[], seed).unwrap().into();
        let reply = exchange(stream, seed, b"frame".to_vec(), LIMIT, 100);
        serving.join().unwrap();
        reply.map(|reply| reply.is_empty())
    }

    #[test]
    fn refusal_differs_from_other_answers() {
        assert!(refused(&frame::REFUSAL).unwrap());
        assert!(!refused(b"\0\0\0\x05reply").unwrap());
        assert!(refused(b"\0\0").is_err());
    }
}
