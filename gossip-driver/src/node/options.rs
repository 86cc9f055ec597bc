//! The options of a node.

use std::path::PathBuf;
use std::time::{Duration, Instant};

#[cfg(feature = "signed")]
use gossip_core::Identity;
use gossip_core::{Config, Epoch, KeyRing, NodeId};

/// The options of a node, collected by a [`Builder`](crate::Builder).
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
    #[cfg(feature = "signed")]
    pub(crate) identity: Option<Identity>,
    pub(crate) config: Config,
    pub(crate) seeds: Vec<String>,
    pub(crate) snapshot: Option<PathBuf>,
    pub(crate) keys_file: Option<PathBuf>,
    pub(crate) seat: Option<(usize, usize)>,
    pub(crate) lease_duration: Duration,
    pub(crate) time: fn() -> Instant,
}

impl Options {
    /// Sets the time of the runtime, which may run apart from the system's in tests. For adapters.
    #[must_use]
    pub fn time(mut self, now: fn() -> Instant) -> Self {
        self.time = now;
        self
    }
}

/// The use of UDP by a node with a [transport](crate::Builder::over). A running cluster moves from UDP to a transport
/// in three rolling restarts: one for each mode, in this order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum UdpMode {
    /// The node sends UDP and plain TCP requests, as a node without a transport does. It accepts the transport too.
    Send,
    /// The node sends only over the transport. It still accepts UDP and plain TCP requests.
    Receive,
    /// The node has no UDP socket, and uses only the transport.
    #[default]
    Off,
}
