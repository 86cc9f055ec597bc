//! The options of a node.

use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime};

#[cfg(feature = "signed")]
use gossip_core::Identity;
use gossip_core::{Config, Epoch, KeyRing, NodeId};

/// The options that a [`Builder`](crate::Builder) passes to an adapter.
#[derive(Debug)]
pub struct Options {
    pub(crate) bind: String,
    /// Whether the node opens sockets at that address.
    pub(crate) is_bound: bool,
    pub(crate) udp: Option<UdpMode>,
    pub(crate) id: Option<NodeId>,
    pub(crate) epoch: Option<Epoch>,
    pub(crate) advertise: Option<String>,
    pub(crate) cluster: String,
    pub(crate) name: Option<String>,
    pub(crate) meta: Vec<u8>,
    pub(crate) key_ring: KeyRing,
    pub(crate) has_tls: bool,
    pub(crate) is_insecure: bool,
    #[cfg(feature = "signed")]
    pub(crate) identity: Option<Identity>,
    pub(crate) config: Config,
    pub(crate) seeds: Vec<String>,
    pub(crate) discovers: bool,
    pub(crate) snapshot: Option<PathBuf>,
    pub(crate) keys_file: Option<PathBuf>,
    pub(crate) seat: Option<(usize, usize)>,
    pub(crate) lease_duration: Duration,
    pub(crate) time: fn() -> Instant,
    pub(crate) is_paused: fn() -> bool,
    pub(crate) rng_seed: Option<u64>,
    pub(crate) wall_clock: Option<SystemTime>,
}

impl Options {
    /// Sets the runtime's clock, which tests may pause or advance. This is for adapters.
    #[must_use]
    pub fn time(mut self, now: fn() -> Instant) -> Self {
        self.time = now;
        self
    }

    /// Sets the function that reports whether a test has paused the calling thread's clock. This is for adapters.
    ///
    /// A paused clock skips ahead whenever the runtime is idle, and would outrun any other thread. So while
    /// `is_paused` returns `true`, the node resolves names and accesses its files on the calling thread.
    #[must_use]
    pub fn pausable(mut self, is_paused: fn() -> bool) -> Self {
        self.is_paused = is_paused;
        self
    }

    /// Declares that the node's transport is mutual TLS, which needs no keyring. This is for adapters.
    #[must_use]
    pub fn over_tls(mut self) -> Self {
        self.has_tls = true;
        self
    }

    /// Sets the [wall clock](crate::Builder::wall_clock), unless the application has set it. This is for adapters.
    #[cfg(feature = "test-util")]
    #[must_use]
    pub fn default_wall_clock(mut self, start: SystemTime) -> Self {
        self.wall_clock.get_or_insert(start);
        self
    }
}

/// How a node with a [transport](crate::Builder::over) uses UDP.
///
/// To migrate a running cluster from UDP to `Tcp` or `Tls`, add the transport and do three rolling restarts: with
/// `Send`, then `Receive`, then `Off`. Finish each round before starting the next.
///
/// `Send` and `Receive` accept traffic that TLS does not protect, so they need a [keyring](crate::Builder::key_ring) or
/// [`insecure`](crate::Builder::insecure) until the last round. Plain `Tcp` needs one of them in every mode.
///
/// Reverse the order to go back to UDP. A migration from `Tcp` to `Tls` goes through UDP, and switching to a custom
/// transport requires restarting all nodes at once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum UdpMode {
    /// Sends over UDP and plain TCP, like a node without a transport, but also accepts the transport.
    Send,
    /// Sends only over the transport, but still accepts UDP and plain TCP.
    Receive,
    /// Uses only the transport, and opens no UDP socket.
    #[default]
    Off,
}
