//! A driver without sockets, and a bare node that is its only peer.

use std::cell::Cell;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::LazyLock;
use std::time::{self, Duration, SystemTime};

use gossip_core::{Config, Epoch, Instant, Local, Node};
use gossip_driver::adapter::{Dialer, Driven, PreparedStreams};
use gossip_driver::{Builder, Options};

use crate::net::{CLUSTER, id};

pub(super) const DRIVER: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 1);
pub(super) const PEER: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 2);
pub(super) const NOW: Instant = Instant::ORIGIN;

/// Number of round trips after which the two know each other.
const JOIN_ROUND_TRIPS: usize = 4;

thread_local! {
    /// How far the driver's clock has been moved.
    static ELAPSED: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

pub(super) struct Pair {
    pub(super) driver: PreparedStreams,
    pub(super) peer: Node<SocketAddr>,
}

impl Pair {
    pub(super) fn new() -> Self {
        static START: LazyLock<time::Instant> = LazyLock::new(time::Instant::now);
        let mut config = Config::lan();
        config.requests.max_frame = 32 << 10;
        // A probe would dial too.
        config.detector.probe_interval = Duration::from_hours(1);
        let prepare =
            |options: Options| options.time(|| *START + ELAPSED.get()).prepare_streams().wait();
        let driver = Builder::unbound(DRIVER, prepare)
            .id(id(0))
            .cluster(CLUSTER)
            .config(config.clone())
            .rng_seed(1)
            .wall_clock(SystemTime::UNIX_EPOCH + Duration::from_hours(500000))
            .start()
            .unwrap();
        let local = Local::new(id(1), Epoch::default(), PEER).cluster(CLUSTER);
        let mut pair = Self { driver, peer: Node::new(NOW, local, config, [1; 32]).unwrap() };
        pair.join();
        pair
    }

    /// Moves the driver's clock, and runs its timers.
    pub(super) fn advance(&self, time: Duration) {
        ELAPSED.set(ELAPSED.get() + time);
        self.driver.guard.engine().handle_timeout();
    }

    fn join(&mut self) {
        let engine = self.driver.guard.engine();
        let mut buf = vec![0; engine.config().datagram_budget];
        self.peer.join(NOW, [DRIVER]);
        for _ in 0..JOIN_ROUND_TRIPS {
            while let Some(transmit) = self.peer.poll_transmit(NOW, &mut buf) {
                engine.handle_datagram(PEER, &mut transmit.bytes.to_vec());
            }
            while let Some(transmit) = engine.poll_transmit(&mut buf) {
                self.peer.handle_datagram(NOW, &DRIVER, &mut transmit.bytes.to_vec()).unwrap();
            }
        }
        // The run makes all further requests itself.
        while self.peer.poll_request(NOW, &mut buf).is_some() {}
        assert!(Dialer::new(engine).poll_dial().is_none());
    }
}
