//! The options of a member.

use std::fmt;
use std::net::SocketAddr;
use std::time::Instant;

#[cfg(feature = "signed")]
use gossip_core::Identity;
use gossip_core::swarm::Config;
use gossip_core::{KeyRing, NodeId};

use crate::Error;
use crate::node::prepare::random_id;

/// The options of a member with a socket of its own, collected by a [`Builder`].
#[derive(Debug)]
pub struct Options {
    pub(super) bind: String,
    pub(super) time: fn() -> Instant,
    pub(super) settings: Settings,
}

impl Options {
    /// Sets the time of the runtime, which may run apart from the system's in tests. For adapters.
    #[must_use]
    pub fn time(mut self, now: fn() -> Instant) -> Self {
        self.time = now;
        self
    }
}

/// The options in which the swarms on one socket may differ.
#[derive(Debug, Default)]
pub(super) struct Settings {
    pub(super) name: String,
    id: Option<NodeId>,
    pub(super) key_ring: KeyRing,
    #[cfg(feature = "signed")]
    pub(super) identity: Option<Identity>,
    pub(super) config: Config,
    pub(super) seeds: Vec<String>,
    pub(super) backlog: usize,
    pub(super) blocked: Blocked,
}

impl Settings {
    /// Returns the id of the member. If the options leave it open, the first call draws it.
    pub(super) fn id(&mut self) -> Result<NodeId, Error> {
        #[cfg(feature = "signed")]
        if let Some(identity) = &self.identity {
            return Ok(identity.id());
        }
        let id = self.id.map_or_else(random_id, Ok)?;
        Ok(*self.id.insert(id))
    }
}

/// The addresses with which a member exchanges nothing.
#[derive(Default)]
pub(super) struct Blocked(Option<Box<dyn Fn(SocketAddr) -> bool + Send + Sync>>);

impl Blocked {
    pub(super) fn contains(&self, address: SocketAddr) -> bool {
        self.0.as_ref().is_some_and(|is_blocked| is_blocked(address))
    }
}

impl fmt::Debug for Blocked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Blocked").finish_non_exhaustive()
    }
}

/// Builder of a member of a swarm: it collects the options and starts the member.
///
/// `S` is the result of starting in the adapter.
#[must_use = "nothing happens before `start`"]
pub struct Builder<S> {
    settings: Settings,
    start: Box<dyn FnOnce(Settings) -> S + Send + Sync>,
}

impl<S: 'static> Builder<S> {
    /// Creates a builder of a member that is bound to `address` and started by `start`. For adapters.
    pub fn new(address: impl ToString, start: fn(Options) -> S) -> Self {
        let bind = address.to_string();
        Self::started_by(move |settings| start(Options { bind, time: Instant::now, settings }))
    }

    pub(super) fn started_by(start: impl FnOnce(Settings) -> S + Send + Sync + 'static) -> Self {
        // As many messages as the core's queue holds, because they may come at once.
        let backlog = Config::default().queues.max_events / 2;
        Self { settings: Settings { backlog, ..Settings::default() }, start: Box::new(start) }
    }

    /// Sets the name of the swarm, empty by default. Members of different swarms ignore each other.
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.settings.name = name.into();
        self
    }

    /// Sets the member's id, which must be unique in the swarm. Defaults to a random one.
    pub fn id(mut self, id: NodeId) -> Self {
        self.settings.id = Some(id);
        self
    }

    /// Sets the members through which this one finds the swarm, at the start and after a split. They are written
    /// as the [seeds of a node](crate::Builder::seeds) are.
    ///
    /// Names are resolved in the background: every [`Config::reconnect_interval`] while the member has no peer or
    /// the name no address, and otherwise after eight intervals. The member gives a [`Warning`](crate::Warning) if
    /// a name does not resolve, or if it has no peer after one interval.
    pub fn seeds<T: ToString>(mut self, seeds: impl IntoIterator<Item = T>) -> Self {
        self.settings.seeds = seeds.into_iter().map(|seed| seed.to_string()).collect();
        self
    }

    /// Sets the secret keys of the swarm. The member then encrypts and authenticates all that it sends, and reads
    /// nothing that was made without one of them. Without keys, anybody with the name of the swarm can speak in it.
    pub fn key_ring(mut self, keys: impl Into<KeyRing>) -> Self {
        self.settings.key_ring = keys.into();
        self
    }

    /// Sets the secret key with which the member signs its messages. It refuses messages that their origin has not
    /// signed, and its [`id`](Self::id) follows from the key. All members of a swarm sign, or none.
    #[cfg(feature = "signed")]
    pub fn identity(mut self, identity: Identity) -> Self {
        self.settings.identity = Some(identity);
        self
    }

    /// Sets the protocol's configuration. All members of a swarm should share one.
    pub fn config(mut self, config: Config) -> Self {
        self.settings.config = config;
        self
    }

    /// Sets the number of updates by which a reader of [`events`](super::Swarm::events) may lag: at least one, and
    /// 80,000 by default. Their payloads take at most 16 MiB, unless a single one is larger.
    pub fn backlog(mut self, updates: usize) -> Self {
        self.settings.backlog = updates.max(1);
        self
    }

    /// Drops all datagrams from and to the addresses for which `is_blocked` returns `true`, as a firewall would.
    /// Messages of a member at such an address still arrive through others.
    ///
    /// The driver calls it for each datagram, so it must be brief, and its answer may change at any time.
    pub fn block(
        mut self,
        is_blocked: impl Fn(SocketAddr) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.settings.blocked = Blocked(Some(Box::new(is_blocked)));
        self
    }

    /// Starts the member. It looks for its seeds in the background.
    ///
    /// # Errors
    ///
    /// See [`Error`]: an address or seed without a valid port, an address that does not resolve, a port
    /// that is taken, no runtime for the adapter, or an option out of its bounds. For a
    /// [`sibling`](super::Swarm::sibling) also a name that is taken, or a socket that is closed.
    pub fn start(self) -> S {
        (self.start)(self.settings)
    }
}

impl<S> fmt::Debug for Builder<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Builder").field("settings", &self.settings).finish_non_exhaustive()
    }
}
