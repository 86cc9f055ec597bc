//! The network's handle, and the start of its nodes.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use gossip_core::Address;
use gossip_driver::adapter::{Options, StartOver};
use tokio::time::Instant;

use super::endpoint::{Endpoint, Switch};
use super::links::Link;
use crate::{Builder, Error, Starting, Tokio};

/// 1 January 2030, as Unix time.
const INITIAL_WALL_CLOCK: Duration = Duration::from_secs(1_893_456_000);

/// An in-memory network with partitions and latency. Clones share the same network.
///
/// Its nodes open no sockets, so parallel tests can use the same addresses. They behave as they do over
/// [`Tcp`](crate::Tcp), and an address without a running node refuses connections. To test packet loss, use
/// `gossip-sim`.
///
/// # Repeatability
///
/// Under `#[tokio::test(start_paused = true)]`, runs of one build with one seed produce the same events at the same
/// virtual times, also with encryption and files. Your own code must be deterministic too. Beware of `HashMap`
/// iteration, `select!` without `biased`, the wake-up order of `tokio::sync::watch`, and other threads.
///
/// # Panics
///
/// The methods panic if an address is not `ip:port`, or has a wildcard IP.
///
/// # Examples
///
/// ```
/// # #[tokio::main(flavor = "current_thread", start_paused = true)]
/// # async fn main() -> Result<(), gossip_tokio::Error> {
/// let network = gossip_tokio::testing::Network::new(7);
/// let first = network.bind("10.0.0.1:7946").cluster("test").start().await?;
/// let second = network.bind("10.0.0.2:7946").cluster("test").seeds([first.local_addr()]).start().await?;
/// assert!(second.until(|node| node.live_peer_count() == 1).await);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Network {
    seed: u64,
    /// The number of builders so far.
    builders: Arc<AtomicU64>,
    clock_start: Arc<OnceLock<Instant>>,
    switch: Arc<Switch>,
}

impl Network {
    /// Creates a network whose nodes derive their default ids and random choices from an RNG seed.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self { seed, builders: Arc::default(), clock_start: Arc::default(), switch: Arc::default() }
    }

    /// Returns a builder for a node at `address`.
    ///
    /// The node occupies the address from its start until it has stopped. Meanwhile another start fails with
    /// [`Error::Bind`].
    ///
    /// Each builder gets its own [`rng_seed`](gossip_driver::Builder::rng_seed). The nodes share the network's
    /// [`wall_clock`](Self::wall_clock). You can override both. Calling [`over`](gossip_driver::Builder::over)
    /// takes the node off this network.
    #[track_caller]
    pub fn bind(&self, address: impl ToString) -> Builder {
        let address = parse(address);
        let number = self.builders.fetch_add(1, Ordering::Relaxed);
        let seed = BuildHasherDefault::<DefaultHasher>::default().hash_one((self.seed, number));
        crate::unbound(address).rng_seed(seed).over(Host { network: self.clone(), address })
    }

    /// Silently stops all traffic between two addresses, in both directions. They need not be bound yet.
    ///
    /// As with TCP, a brief cut only delays the traffic. Bytes that have waited for a second are lost, and their
    /// connection stays silent until the node replaces it, which takes about three more seconds.
    #[track_caller]
    pub fn cut(&self, a: impl ToString, b: impl ToString) {
        self.switch.links.set_cut(Link::new(parse(a), parse(b)), true);
    }

    /// Restores the link between two addresses, after a [`cut`](Self::cut) or across a [`partition`](Self::partition).
    #[track_caller]
    pub fn restore(&self, a: impl ToString, b: impl ToString) {
        self.switch.links.set_cut(Link::new(parse(a), parse(b)), false);
    }

    /// [Cuts](Self::cut) these addresses off from all others, including those that are bound later.
    ///
    /// Earlier cuts and partitions remain.
    pub fn partition<T: ToString>(&self, addresses: impl IntoIterator<Item = T>) {
        self.switch.links.partition(addresses.into_iter().map(parse).collect());
    }

    /// Removes all cuts and partitions.
    pub fn heal(&self) {
        self.switch.links.heal();
    }

    /// Sets the one-way latency of all links, which is 1 ms by default.
    ///
    /// tokio's timers round it up to whole milliseconds. Keep it below 500 ms, the
    /// [limit of stream transports](gossip_driver::Builder::over). A connection has at most 64 KiB in flight.
    pub fn set_latency(&self, latency: Duration) {
        self.switch.links.set_latency(latency);
    }

    /// Returns the current time on the wall clock that the nodes share.
    ///
    /// It starts at 1 January 2030 (UTC) with the first node or the first call, and advances with tokio's clock.
    ///
    /// # Examples
    ///
    /// Start a node whose clock is a minute ahead:
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), gossip_tokio::Error> {
    /// # let network = gossip_tokio::testing::Network::new(7);
    /// let skew = std::time::Duration::from_secs(60);
    /// let node = network.bind("10.0.0.1:7946").cluster("test").wall_clock(network.wall_clock() + skew).start().await?;
    /// # assert_eq!(node.local().epoch().get(), 1_893_456_060_000);
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn wall_clock(&self) -> SystemTime {
        let elapsed = self.clock_start.get_or_init(Instant::now).elapsed();
        SystemTime::UNIX_EPOCH + INITIAL_WALL_CLOCK + elapsed
    }
}

/// For this crate's tests of stream transports. Not part of the public API.
#[doc(hidden)]
impl Network {
    pub fn listen(&self, address: SocketAddr) -> io::Result<Endpoint> {
        self.switch.listen(address)
    }

    pub fn open_connections(&self) -> usize {
        self.switch.connections().len()
    }

    pub fn reset_connections(&self) {
        self.switch.connections().abort_all();
    }
}

#[track_caller]
fn parse(address: impl ToString) -> SocketAddr {
    let text = address.to_string();
    match text.parse::<SocketAddr>() {
        Ok(address) if !address.ip().is_unspecified() => address.canonical(),
        _ => panic!("a test network needs an address such as 10.0.0.1:7946, not `{text}`"),
    }
}

/// The network and address that a node binds to when it starts.
struct Host {
    network: Network,
    address: SocketAddr,
}

impl StartOver<Tokio, Host> for Starting {
    fn start_over(options: Options, Host { network, address }: Host) -> Self {
        Box::pin(async move {
            let endpoint = network.listen(address).map_err(|source| Error::Bind {
                address,
                transport: "TCP",
                source,
            })?;
            Self::start_over(options.default_wall_clock(network.wall_clock()), endpoint).await
        })
    }
}
