//! The options of a member.

use std::fmt;
use std::net::SocketAddr;
use std::time::Instant;

#[cfg(feature = "signed")]
use gossip_core::Identity;
use gossip_core::swarm::Config;
use gossip_core::{KeyRing, NodeId};

use crate::Error;
use crate::entropy::Randomness;
use crate::error::PlaintextCause;
use crate::node::prepare::random_id;

/// The options that a [`Builder`] passes to an adapter, for a member with its own socket.
#[derive(Debug)]
pub struct Options {
    pub(super) bind: String,
    pub(super) time: fn() -> Instant,
    pub(super) is_paused: fn() -> bool,
    pub(super) settings: Settings,
}

impl Options {
    /// Sets the runtime's clock, which tests may pause or advance. This is for adapters.
    #[must_use]
    pub fn time(mut self, now: fn() -> Instant) -> Self {
        self.time = now;
        self
    }

    /// Like [`adapter::Options::pausable`](crate::adapter::Options::pausable), but for a swarm member.
    #[must_use]
    pub fn pausable(mut self, is_paused: fn() -> bool) -> Self {
        self.is_paused = is_paused;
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
    is_insecure: bool,
    pub(super) config: Config,
    pub(super) seeds: Vec<String>,
    pub(super) backlog: usize,
    pub(super) blocked: Blocked,
}

impl Settings {
    /// Returns the member's id. If none is configured, the first call generates a random id.
    pub(super) fn id(&mut self) -> Result<NodeId, Error> {
        #[cfg(feature = "signed")]
        if let Some(identity) = &self.identity {
            return Ok(identity.id());
        }
        let id = self.id.map_or_else(|| random_id(&mut Randomness::default()), Ok)?;
        Ok(*self.id.insert(id))
    }

    /// Returns why the member accepts plaintext, unless it does not or the application has permitted it.
    pub(super) fn plaintext_cause(&self) -> Option<PlaintextCause> {
        // A signed swarm is public by design.
        #[cfg(feature = "signed")]
        if self.identity.is_some() {
            return None;
        }
        // The core refuses a swarm's keyring in any mode that accepts plaintext.
        let is_plain = self.key_ring.keys().is_empty();
        (is_plain && !self.is_insecure).then_some(PlaintextCause::NoKeyring)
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

/// Configures and starts a swarm member.
///
/// Create a builder with your adapter's `swarm` function or with [`Swarm::sibling`](super::Swarm::sibling). `S` is the
/// type that [`start`](Self::start) returns, which depends on the adapter.
#[must_use = "a builder does nothing until you call `start`"]
pub struct Builder<S> {
    settings: Settings,
    start: Box<dyn FnOnce(Settings) -> S + Send + Sync>,
}

impl<S: 'static> Builder<S> {
    /// Creates a builder for a member that binds to `address` and is started by `start`.
    ///
    /// This is for adapters. Applications call their adapter's `swarm` function.
    pub fn new(address: impl ToString, start: fn(Options) -> S) -> Self {
        let bind = address.to_string();
        Self::started_by(move |settings| {
            start(Options { bind, time: Instant::now, is_paused: || false, settings })
        })
    }

    pub(super) fn started_by(start: impl FnOnce(Settings) -> S + Send + Sync + 'static) -> Self {
        // As many messages as the core's queue holds, because they may come at once.
        let backlog = Config::default().queues.max_events / 2;
        Self { settings: Settings { backlog, ..Settings::default() }, start: Box::new(start) }
    }

    /// Sets the swarm's name, which is empty by default.
    ///
    /// **This names the swarm, not the member**, unlike a node's [`name`](crate::Builder::name). Give all members the
    /// same name: members with different names belong to different swarms, and ignore each other.
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.settings.name = name.into();
        self
    }

    /// Sets the member's id, which must be unique in the swarm. The default is a random id.
    pub fn id(mut self, id: NodeId) -> Self {
        self.settings.id = Some(id);
        self
    }

    /// Sets the seeds through which the member finds the swarm, at startup and after a partition.
    ///
    /// A seed is any member with a public address, in the same format as a [node's seeds](crate::Builder::seeds).
    ///
    /// Names are resolved in the background: every [`Config::reconnect_interval`] while the member has no peer or the
    /// name has no address, and otherwise every eight intervals. The member emits a [`Warning`](crate::Warning) if a
    /// name does not resolve, or if it has no peer after one interval.
    ///
    /// A seed does not respond to a member with the wrong swarm name, keyring or signing mode. The seed's log gives the
    /// reason.
    pub fn seeds<T: ToString>(mut self, seeds: impl IntoIterator<Item = T>) -> Self {
        self.settings.seeds = seeds.into_iter().map(|seed| seed.to_string()).collect();
        self
    }

    /// Enables encryption with the given keyring.
    ///
    /// The member encrypts and authenticates everything it sends, and ignores traffic that none of the keys can
    /// decrypt. A member needs a keyring or an `identity` to bind an address other than loopback.
    #[doc(alias = "encryption")]
    pub fn key_ring(mut self, keys: impl Into<KeyRing>) -> Self {
        self.settings.key_ring = keys.into();
        self
    }

    /// Permits unsigned plaintext on addresses other than loopback, where anyone who knows the swarm's name can read
    /// its messages and publish as any member.
    ///
    /// It only permits, so a member with a keyring or an identity still uses them. A [`sibling`](super::Swarm::sibling)
    /// does not inherit it.
    pub fn insecure(mut self) -> Self {
        self.settings.is_insecure = true;
        self
    }

    /// Enables signed mode with the given signing key, so that members cannot publish in each other's name.
    ///
    /// The member signs its messages and rejects messages that their publisher has not signed. Its [`id`](Self::id) is
    /// derived from the key. Either all members of a swarm use signed mode or none do. Requires the `signed` feature.
    ///
    /// Signatures are very slow in unoptimised builds, so add this to your `Cargo.toml`:
    ///
    /// ```toml
    /// [profile.dev.package]
    /// curve25519-dalek.opt-level = 3
    /// sha2.opt-level = 3
    /// subtle.opt-level = 3
    /// ```
    #[cfg(feature = "signed")]
    pub fn identity(mut self, identity: Identity) -> Self {
        self.settings.identity = Some(identity);
        self
    }

    /// Sets the protocol configuration, which should be the same on all members.
    ///
    /// In a swarm that anyone can join, lower `broadcast.max_payload`, `max_origin_rate` and `max_peer_rate` to what
    /// your application needs. These limits also apply to the member's own messages.
    pub fn config(mut self, config: Config) -> Self {
        self.settings.config = config;
        self
    }

    /// Sets how many updates each [`events`](super::Swarm::events) subscription buffers.
    ///
    /// The default is 80,000, and the minimum is one. Buffered payloads are also limited to 16 MiB, unless a single
    /// payload is larger.
    pub fn backlog(mut self, updates: usize) -> Self {
        self.settings.backlog = updates.max(1);
        self
    }

    /// Drops all datagrams from and to the addresses for which `is_blocked` returns `true`, like a firewall.
    ///
    /// Messages published at a blocked address still arrive through other peers. The driver calls `is_blocked` for
    /// every datagram, so keep it fast. Its result may change at any time.
    pub fn block(
        mut self,
        is_blocked: impl Fn(SocketAddr) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.settings.blocked = Blocked(Some(Box::new(is_blocked)));
        self
    }

    /// Starts the member, which then contacts its seeds in the background.
    ///
    /// # Errors
    ///
    /// Fails with an [`Error`] if an address or seed is malformed, the bind address does not resolve, the port is in
    /// use, a setting is out of range, the member would [accept plaintext](crate::error::Insecure) beyond loopback, or
    /// the adapter's runtime is missing. A [`sibling`](super::Swarm::sibling) also fails if its name is taken or the
    /// socket is closed.
    pub fn start(self) -> S {
        (self.start)(self.settings)
    }
}

impl<S> fmt::Debug for Builder<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Builder").field("settings", &self.settings).finish_non_exhaustive()
    }
}
