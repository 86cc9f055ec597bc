//! The network's handle.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use gossip_core::Address;
use gossip_sim::Link;
use gossip_sim::raw::Chance;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::endpoint::{Endpoint, Endpoints};
use super::links::{Links, Route};
use super::node::Binding;
use super::switch::Switch;
use crate::Builder;

/// 1 January 2030, as Unix time.
const INITIAL_WALL_CLOCK: Duration = Duration::from_hours(21915 * 24);

/// An in-memory network with latency, loss, rate limits and faults. Clones share the same network.
///
/// Its nodes run the same code as on real sockets, but open none, so parallel tests can use the same addresses. An
/// address without a running node refuses connections.
///
/// | To | Use |
/// | --- | --- |
/// | Start a node | [`bind_udp`](Self::bind_udp), or [`bind`](Self::bind) for streams alone |
/// | Delay or drop packets | [`set_latency`](Self::set_latency), [`set_jitter`](Self::set_jitter), [`set_loss`](Self::set_loss), [`set_rate_limit`](Self::set_rate_limit) |
/// | Separate nodes | [`cut`](Self::cut), [`partition`](Self::partition), [`heal`](Self::heal) |
/// | Break connections | [`reset_connections`](Self::reset_connections), [`forget_connections`](Self::forget_connections) |
/// | Stop a host | [`pause`](Self::pause), [`power_off`](Self::power_off) |
///
/// Connections follow a model of TCP, with a handshake, retransmissions and a congestion window of up to 64 KiB. Their
/// segments share the loss and the queues with datagrams, but their acks take neither bandwidth nor time.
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
    pub(super) switch: Arc<Switch>,
    endpoints: Arc<Endpoints>,
}

impl Network {
    /// Creates a network whose nodes derive their default ids and random choices from an RNG seed, as do its loss
    /// and jitter.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self {
            seed,
            builders: Arc::default(),
            clock_start: Arc::default(),
            switch: Arc::new(Switch::new(seed)),
            endpoints: Arc::default(),
        }
    }

    /// Returns a builder for a node at `address` that uses only streams, as over [`Tcp`](crate::Tcp).
    ///
    /// The node occupies the address from its start until it has stopped. Meanwhile another start fails with
    /// [`Error::Bind`](crate::Error::Bind).
    ///
    /// Each builder gets its own [`rng_seed`](gossip_driver::Builder::rng_seed). The nodes share the network's
    /// [`wall_clock`](Self::wall_clock). You can override both. Calling [`over`](gossip_driver::Builder::over)
    /// takes the node off this network.
    #[track_caller]
    pub fn bind(&self, address: impl ToString) -> Builder {
        self.builder(parse(address), false)
    }

    /// Like [`bind`](Self::bind), but the node uses UDP and TCP, as one from [`gossip_tokio::bind`](crate::bind) does.
    ///
    /// Its connections carry only reliable sends, calls and responses above about 1 kB, bulk transfers and some probes.
    /// A smaller call therefore does not notice a broken connection.
    ///
    /// For UDP alone, turn off [`requests.enabled`](gossip_core::config::RequestsConfig::enabled). Use the same method
    /// for all nodes of a cluster, and run them on one runtime.
    #[track_caller]
    pub fn bind_udp(&self, address: impl ToString) -> Builder {
        self.builder(parse(address), true)
    }

    fn builder(&self, address: SocketAddr, has_udp: bool) -> Builder {
        let number = self.builders.fetch_add(1, Ordering::Relaxed);
        let seed = BuildHasherDefault::<DefaultHasher>::default().hash_one((self.seed, number));
        crate::unbound(address).rng_seed(seed).over(Binding {
            network: self.clone(),
            address,
            has_udp,
        })
    }

    /// Silently stops all traffic between two addresses, in both directions. They need not be bound yet.
    ///
    /// Datagrams are dropped. As with TCP, a brief cut only delays the bytes of a connection. Bytes that have waited
    /// for a second are lost, and their connection stays silent until the node replaces it. For a datagram stream, that
    /// takes about three more seconds.
    #[track_caller]
    pub fn cut(&self, a: impl ToString, b: impl ToString) {
        let route = route(a, b);
        self.switch.update_links(|links| links.set_cut(route, true));
    }

    /// Restores the link between two addresses, after a [`cut`](Self::cut) or across a [`partition`](Self::partition).
    #[track_caller]
    pub fn restore(&self, a: impl ToString, b: impl ToString) {
        let route = route(a, b);
        self.switch.update_links(|links| links.set_cut(route, false));
    }

    /// [Cuts](Self::cut) these addresses off from all others, including those that are bound later.
    ///
    /// Earlier cuts and partitions remain.
    pub fn partition<T: ToString>(&self, addresses: impl IntoIterator<Item = T>) {
        let group = addresses.into_iter().map(parse).collect();
        self.switch.update_links(|links| links.partition(group));
    }

    /// Removes all cuts and partitions.
    pub fn heal(&self) {
        self.switch.update_links(Links::heal);
    }

    /// Sets the one-way latency of all links, which is 1 ms by default.
    ///
    /// tokio's timers round it up to whole milliseconds. Keep it below 500 ms, the
    /// [limit of stream transports](gossip_driver::Builder::over). A connection has at most 64 KiB in flight.
    pub fn set_latency(&self, latency: Duration) {
        self.switch.lock().links.latency = latency;
    }

    /// Sets the one-way latency between two addresses, in both directions. It overrides
    /// [`set_latency`](Self::set_latency).
    #[track_caller]
    pub fn set_latency_between(&self, a: impl ToString, b: impl ToString, latency: Duration) {
        let route = route(a, b);
        self.switch.lock().links.set_latency_of(route, latency);
    }

    /// Delays each packet by a further random time of up to `jitter`, which reorders datagrams. The default is zero.
    pub fn set_jitter(&self, jitter: Duration) {
        self.switch.lock().links.jitter = jitter;
    }

    /// Drops each datagram and each segment of a connection with this probability. The default is zero.
    ///
    /// # Panics
    ///
    /// Panics if `probability` is not between 0 and 1.
    #[track_caller]
    pub fn set_loss(&self, probability: f64) {
        let loss = Chance::new(probability);
        self.switch.lock().links.loss = loss;
    }

    /// Limits the link between these addresses and all others. `None` lifts the limit of the same addresses.
    ///
    /// Each direction has the whole rate and a drop-tail queue of its own. Pass one address for a host's link, or
    /// several for the link that a site shares. A packet crosses every limit between its sender and its receiver.
    ///
    /// # Examples
    ///
    /// ```
    /// use gossip_tokio::testing::{Link, Network};
    ///
    /// let network = Network::new(7);
    /// network.set_rate_limit(["10.0.0.1:7946"], Some(Link::mbit(100.0)));
    /// let wan = Link::mbit(2.0).queue(std::time::Duration::from_millis(300));
    /// network.set_rate_limit(["10.0.0.1:7946", "10.0.0.2:7946"], Some(wan));
    /// ```
    pub fn set_rate_limit<T: ToString>(
        &self,
        addresses: impl IntoIterator<Item = T>,
        link: Option<Link>,
    ) {
        let group = addresses.into_iter().map(parse).collect();
        let mut state = self.switch.advance();
        let now = state.now();
        state.links.set_rate_limit(now, group, link);
    }

    /// Closes all open connections at both ends, as a restarting proxy does. Bytes in flight are lost.
    pub fn reset_connections(&self) {
        self.endpoints.connections().abort_all();
    }

    /// Silently drops all further bytes of the open connections, as a NAT or firewall does that has lost its state.
    ///
    /// Neither end is notified. New connections and datagrams are unaffected.
    pub fn forget_connections(&self) {
        self.switch.lock().times_forgotten += 1;
    }

    /// Pauses the process at an address until [`resume`](Self::resume), as SIGSTOP does.
    ///
    /// Neither its node nor the tasks from [`spawn`](Self::spawn) run, and they find afterwards that time has passed.
    /// The host still accepts connections, and buffers their bytes and 256 datagrams. To imitate a frozen VM, also
    /// [`partition`](Self::partition) it.
    ///
    /// Other tasks can still use the node's handle, but until it resumes, nothing is sent, no operation times out and
    /// the node cannot stop. The pause also applies to a node that starts at the address meanwhile.
    #[track_caller]
    pub fn pause(&self, address: impl ToString) {
        self.switch.host(parse(address)).pause();
    }

    /// Ends a [`pause`](Self::pause).
    #[track_caller]
    pub fn resume(&self, address: impl ToString) {
        self.switch.host(parse(address)).resume();
    }

    /// Cuts the power of the host at an address, until the next node starts there.
    ///
    /// Its node stops without saving its files, and the tasks from [`spawn`](Self::spawn) are aborted. Unlike after
    /// [`shutdown`](crate::Gossip::shutdown), the host neither closes nor refuses connections. Its earlier connections
    /// can stay silent even after the next start, as behind a stateful firewall.
    #[track_caller]
    pub fn power_off(&self, address: impl ToString) {
        let address = parse(address);
        self.switch.update_links(|links| _ = links.powered_off.insert(address));
        self.endpoints.release(address);
        self.switch.host(address).power_off();
    }

    /// Spawns a task of your application on the host at an address, where [`pause`](Self::pause) and
    /// [`power_off`](Self::power_off) affect it.
    ///
    /// The task is independent of the node, so it can start one, and it outlives a
    /// [`shutdown`](crate::Gossip::shutdown). Tasks that it starts with [`tokio::spawn`] belong to no host.
    ///
    /// # Panics
    ///
    /// Panics outside a tokio runtime.
    #[track_caller]
    pub fn spawn<F>(&self, address: impl ToString, task: F) -> JoinHandle<F::Output>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        self.switch.host(parse(address)).spawn(task)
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
        self.endpoints.listen(&self.switch, address)
    }

    pub fn open_connections(&self) -> usize {
        self.endpoints.connections().len()
    }
}

#[track_caller]
fn route(from: impl ToString, to: impl ToString) -> Route {
    Route { from: parse(from), to: parse(to) }
}

#[track_caller]
fn parse(address: impl ToString) -> SocketAddr {
    let text = address.to_string();
    match text.parse::<SocketAddr>() {
        Ok(address) if !address.ip().is_unspecified() => address.canonical(),
        _ => panic!("a test network needs an address such as 10.0.0.1:7946, not `{text}`"),
    }
}
