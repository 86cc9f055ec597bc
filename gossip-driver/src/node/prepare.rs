//! Preparation of a node and its sockets from options.

use std::io;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::SystemTime;

use gossip_core::lease::{Clocks, Leases, Seat};
use gossip_core::{Epoch, Local, NodeId, Tags};
use parking_lot::Mutex;

use crate::clock::Clock;
use crate::connections::budget::IdleBudget;
use crate::engine::driven::{Driven, DriverGuard};
use crate::engine::{LastRun, State};
use crate::entropy::Randomness;
use crate::error::{AddressError, PlaintextCause, TransportError};
use crate::files::keys_writer::KeysWriter;
use crate::files::snapshot::Standing;
use crate::files::snapshot_writer::SnapshotWriter;
use crate::files::{KeysFile, Snapshot};
use crate::node::options::UdpMode;
use crate::resolver::{
    DEFAULT_PORT, RESOLVER_THREAD, parse_literal, parse_seeds, resolve, spawn_thread,
    with_default_port,
};
use crate::sockets::address::{LocalAddress, advertisable};
use crate::sockets::exposure;
use crate::wait::Notifier;
use crate::{Engine, Error, Gossip, Node, Options, Pending, clock, sockets, trace};

/// An engine and its sockets, ready for an adapter to drive.
#[derive(Debug)]
#[must_use = "dropping it stops the node"]
pub struct Prepared<H = Gossip, E: Driven = Engine> {
    /// The handle for the application.
    pub handle: H,
    /// The guard for the driver.
    pub guard: DriverGuard<E>,
    /// The UDP socket, in blocking mode.
    pub udp: UdpSocket,
    /// The TCP listener on the same port, in blocking mode.
    ///
    /// This is `None` for a swarm, and if [`RequestsConfig::enabled`](gossip_core::config::RequestsConfig::enabled) is
    /// off.
    pub tcp: Option<TcpListener>,
}

/// Like [`Prepared`], but for a node with a [transport](crate::Builder::over).
#[derive(Debug)]
#[must_use = "dropping it stops the node"]
#[non_exhaustive]
pub struct PreparedStreams {
    /// The handle for the application.
    pub handle: Gossip,
    /// The guard for the driver.
    pub guard: DriverGuard,
    /// How the node uses UDP.
    pub mode: UdpMode,
    /// The UDP socket, in blocking mode, unless the mode is [`Off`](UdpMode::Off).
    pub udp: Option<UdpSocket>,
    /// The TCP listener, in blocking mode, unless the node is unbound.
    pub tcp: Option<TcpListener>,
}

/// The resolved addresses from the options.
struct Addresses {
    bind: Vec<SocketAddr>,
    advertise: Option<Vec<SocketAddr>>,
    /// As `host:port`.
    seeds: Vec<String>,
}

impl Options {
    /// Resolves the addresses, binds the sockets, loads the files and creates the node.
    ///
    /// Steps that may block run on a separate thread.
    ///
    /// # Errors
    ///
    /// Resolves to an [`Error`] for the reasons listed under [`Builder::start`](crate::Builder::start).
    pub fn prepare(self) -> Pending<Result<Prepared, Error>> {
        if !self.is_bound || self.needs_transport() {
            return Pending::ready(Err(TransportError::Missing.into()));
        }
        self.prepare_by(Self::prepare_at)
    }

    /// Like [`prepare`](Self::prepare), but for a node with a [transport](crate::Builder::over).
    ///
    /// # Errors
    ///
    /// Resolves to an [`Error`] for the reasons listed under [`Builder::start`](crate::Builder::start).
    pub fn prepare_streams(self) -> Pending<Result<PreparedStreams, Error>> {
        self.prepare_by(Self::prepare_streams_at)
    }

    /// Like [`prepare`](Self::prepare), but opens no socket, because the adapter simulates UDP and TCP.
    ///
    /// The adapter must also take over the seed probes. Not part of the public API.
    #[doc(hidden)]
    #[cfg(feature = "test-util")]
    pub fn prepare_in_memory(self) -> Pending<Result<(Gossip, DriverGuard), Error>> {
        if self.needs_transport() {
            return Pending::ready(Err(TransportError::Missing.into()));
        }
        self.prepare_by(|options, addresses| {
            options.create(addresses.bind[0], UdpMode::Send, addresses)
        })
    }

    fn needs_transport(&self) -> bool {
        self.udp.is_some_and(|mode| mode != UdpMode::Send)
    }

    /// Returns `true` unless the node is [unbound](crate::Builder::unbound).
    #[must_use]
    pub fn is_bound(&self) -> bool {
        self.is_bound
    }

    fn prepare_by<P: Send + 'static>(
        self,
        prepare_at: fn(Self, Addresses) -> Result<P, Error>,
    ) -> Pending<Result<P, Error>> {
        let is_literal = |address: &String| parse_literal(address).is_some();
        let literal = is_literal(&self.bind) && self.advertise.as_ref().is_none_or(is_literal);
        let may_block = !literal || self.snapshot.is_some() || self.keys_file.is_some();
        let needs_thread = may_block && !(self.is_paused)();
        resolve_and_prepare(self, needs_thread, Self::resolve, prepare_at)
    }

    /// Resolves and checks the bind and advertise addresses, and adds the default port to the seeds.
    fn resolve(&self) -> Result<Addresses, Error> {
        let seeds = parse_seeds(&self.seeds)?;
        let bind = resolve_named(&self.bind, DEFAULT_PORT)?;
        // Port 0 means the bound port.
        let advertise = self.advertise.as_ref().map(|name| resolve_named(name, 0)).transpose()?;
        let is_anywhere =
            |address: &SocketAddr| address.ip().is_unspecified() && address.port() == 0;
        let is_alone = advertise.is_none()
            && self.seeds.is_empty()
            && self.snapshot.is_none()
            && !self.discovers;
        if let Some(address) = bind.iter().find(|address| is_alone && is_anywhere(address)) {
            // Such a node could neither be found nor find a peer.
            return Err(Error::Address(AddressError::Unspecified(*address)));
        }
        exposure::check(self.plaintext_cause(), bind.iter().chain(advertise.iter().flatten()))?;
        Ok(Addresses { bind, advertise, seeds })
    }

    /// Returns why the node accepts plaintext, unless it does not or the application has permitted it.
    fn plaintext_cause(&self) -> Option<PlaintextCause> {
        // An unbound node has no socket: the application's transport decides who connects.
        if self.is_insecure || !self.is_bound || self.key_ring.rejects_plaintext() {
            None
        } else if self.has_tls {
            (self.udp.unwrap_or_default() != UdpMode::Off).then_some(PlaintextCause::UdpMode)
        } else if self.key_ring.keys().is_empty() {
            Some(PlaintextCause::NoKeyring)
        } else {
            Some(PlaintextCause::SealMode)
        }
    }

    /// Returns the configured id, or the id derived from the signing key.
    fn chosen_id(&self) -> Option<NodeId> {
        #[cfg(feature = "signed")]
        if let Some(identity) = &self.identity {
            return Some(identity.id());
        }
        self.id
    }

    fn meta_with_name(&self) -> Result<Vec<u8>, Error> {
        let Some(name) = &self.name else { return Ok(self.meta.clone()) };
        let mut tags = Tags::from_meta(&self.meta).ok_or(Error::NameWithMeta)?;
        tags.insert("name", name);
        Ok(tags.to_meta())
    }

    /// Returns the address detection state and the initial address to advertise.
    fn local_address(
        &self,
        bound: SocketAddr,
        advertise: Option<&[SocketAddr]>,
        seeds: &[String],
    ) -> (LocalAddress, SocketAddr) {
        let literal = |text: &String| {
            with_default_port(text, 0).is_ok_and(|text| parse_literal(&text).is_some())
        };
        let is_named = !self.advertise.as_ref().is_some_and(literal);
        // Many hosts resolve their own name to loopback, which is of no use to other machines.
        let is_useful = |address: &SocketAddr| {
            !is_named || !address.ip().is_loopback() || bound.ip().is_loopback()
        };
        let given =
            advertise.map(|addresses| choose_advertised(addresses, bound)).filter(is_useful);
        let given = given.or_else(|| (!bound.ip().is_unspecified()).then_some(bound));
        let own = LocalAddress::new(bound, given.is_some());
        let seeds: Vec<_> = seeds.iter().filter_map(|seed| seed.parse().ok()).collect();
        let address = given.unwrap_or_else(|| own.initial_address(&seeds));
        (own, address)
    }

    fn prepare_at(self, addresses: Addresses) -> Result<Prepared, Error> {
        let (udp, tcp) = sockets::bind_any(&addresses.bind, self.config.requests.enabled)?;
        let local_addr = udp.local_addr().map_err(Error::System)?;
        let (handle, guard) = self.create(local_addr, UdpMode::Send, addresses)?;
        Ok(Prepared { handle, guard, udp, tcp })
    }

    fn prepare_streams_at(self, addresses: Addresses) -> Result<PreparedStreams, Error> {
        let mode = self.udp.unwrap_or_default();
        let bind = &addresses.bind;
        let (udp, tcp) = match (self.is_bound, mode) {
            (false, UdpMode::Off) => (None, None),
            (false, _) => return Err(TransportError::UnboundUdp.into()),
            (true, UdpMode::Off) => (None, Some(sockets::listen_any(bind)?)),
            (true, _) => sockets::bind_any(bind, true).map(|(udp, tcp)| (Some(udp), tcp))?,
        };
        let local_addr = tcp.as_ref().map_or(Ok(bind[0]), TcpListener::local_addr);
        let (handle, guard) = self.create(local_addr.map_err(Error::System)?, mode, addresses)?;
        Ok(PreparedStreams { handle, guard, mode, udp, tcp })
    }

    /// Reads the files, and creates the node at this local address.
    fn create(
        self,
        local_addr: SocketAddr,
        mode: UdpMode,
        addresses: Addresses,
    ) -> Result<(Gossip, DriverGuard), Error> {
        let Addresses { bind, advertise, seeds } = addresses;
        let meta = self.meta_with_name()?;
        let (mut local_address, address) =
            self.local_address(local_addr, advertise.as_deref(), &seeds);
        local_address.sends_udp = mode == UdpMode::Send;
        local_address.plaintext = self.plaintext_cause();
        let address = advertisable(address).map_err(Error::Address)?;
        let (before, error) = match &self.snapshot {
            Some(path) => Snapshot::recover(path)?,
            None => (None, None),
        };
        // An operator has assigned a chosen id or a seat to one process, so a second one is a mistake.
        let allows_new_id = self.chosen_id().is_none() && self.seat.is_none();
        let id = self.chosen_id().or(before.as_ref().map(|before| before.id));
        let mut randomness = Randomness::new(self.rng_seed);
        let id = id.map_or_else(|| random_id(&mut randomness), Ok)?;
        let stored = before.as_ref().map(|before| before.epoch);
        let wall = clock::epoch_at(self.wall_clock.unwrap_or_else(SystemTime::now));
        let epoch = next_epoch(id, wall, self.epoch, stored);
        if self.cluster.is_empty() && (!seeds.is_empty() || self.discovers) {
            trace::unnamed_cluster(id);
        }
        let local = Local::new(id, epoch, address).cluster(&*self.cluster).meta(meta);
        let local = local.key_ring(self.key_ring);
        #[cfg(feature = "signed")]
        let local = match self.identity {
            Some(identity) => local.signed(identity),
            None => local,
        };
        let clock = match self.wall_clock {
            Some(wall) => Clock::starting_at(self.time, wall),
            None => Clock::new(self.time),
        };
        let mut node =
            Node::new(clock.now(), local, self.config, randomness.draw().map_err(Error::System)?)?;
        if allows_new_id {
            node.allow_new_id();
        }
        if self.has_tls && mode == UdpMode::Off {
            node.trust_senders();
        }
        if self.rng_seed.is_some() {
            // Otherwise each run would repeat the nonces of the previous one.
            randomness.reseed(&mut node).map_err(Error::System)?;
        }
        if let Some(wall) = clock.wall() {
            node.set_wall_clock(clock.now(), wall);
        }
        let mut leases =
            Leases::new(&node, self.lease_duration, &randomness.draw().map_err(Error::System)?)?;
        if let Some((ordinal, count)) = self.seat {
            let now = Clocks::new(clock.now(), clock.wall().unwrap_or(0));
            leases.take_seat(&mut node, now, Seat::new(ordinal, count)?)?;
        }
        trace::started(&node, local_addr, &self.cluster, &seeds);
        let had_snapshot = before.is_some();
        let mut restored =
            Snapshot { id, epoch, ..before.unwrap_or(Snapshot::new(id, epoch, Vec::new())) };
        // The next start will pick a greater epoch even if the file is stale, unless the epoch came from the file.
        let may_reuse_epoch = self.epoch != Some(epoch)
            && stored.is_some_and(|stored| stored.get() + 1 == epoch.get());
        // This goes before the snapshot, which must not change if the files belong to another cluster.
        let keys_file = self.keys_file.map(|path| KeysFile::new(path, &*self.cluster));
        let keys_writer =
            keys_file.map(|file| KeysWriter::start(&clock, &mut node, file)).transpose()?;
        if !had_snapshot {
            // Such a node cannot know whether it has had peers.
            restored.standing = Standing::Unready;
        }
        restored.review_standing(keys_writer.as_ref().map(|it| it.restored).unwrap_or_default());
        let last_run = LastRun { standing: restored.standing, was_last: restored.was_last };
        // No other node can have a random port as its seed, so no cluster will call.
        let is_bootstrapped = bind[0].port() == 0
            && seeds.is_empty()
            && !self.discovers
            && restored.members.is_empty()
            && restored.standing != Standing::LacksKeys;
        let snapshot_writer = self
            .snapshot
            .map(|path| {
                SnapshotWriter::start(clock.now(), path, restored.clone(), error, may_reuse_epoch)
            })
            .transpose()?;
        let mut state =
            State::new(&clock, node, leases, randomness, local_address, seeds, restored);
        state.attach_files(clock.now(), snapshot_writer, keys_writer);
        // A node without sockets whose wall clock a test has set is on an in-memory network.
        let is_in_memory = !self.is_bound && self.wall_clock.is_some();
        let budget = if is_in_memory { IdleBudget::isolated() } else { IdleBudget::of_process() };
        let engine = Arc::new(Engine::new(clock.pausable(self.is_paused), state, budget));
        #[cfg(feature = "mdns")]
        if self.discovers && self.is_bound {
            engine.discover(self.cluster).map_err(Error::System)?;
        }
        engine.start(&last_run, is_bootstrapped);
        Ok((Gossip::new(Arc::clone(&engine)), DriverGuard(engine)))
    }
}

/// Runs `resolve` and then `prepare_at`, on a new thread if `needs_thread` is set, because both may block.
pub(crate) fn resolve_and_prepare<O: Send + 'static, A: 'static, P: Send + 'static>(
    options: O,
    needs_thread: bool,
    resolve: fn(&O) -> Result<A, Error>,
    prepare_at: fn(O, A) -> Result<P, Error>,
) -> Pending<Result<P, Error>> {
    if !needs_thread {
        return Pending::ready(
            resolve(&options).and_then(|addresses| prepare_at(options, addresses)),
        );
    }
    let prepared = Arc::new(Mutex::new(None));
    let changed = Notifier::default();
    let slot = Arc::downgrade(&prepared);
    let done = changed.clone();
    let preparing = spawn_thread(RESOLVER_THREAD, move || {
        let addresses = resolve(&options);
        // A caller that cancelled may need the port for its next attempt.
        let Some(slot) = slot.upgrade() else { return };
        let prepare = || addresses.and_then(|addresses| prepare_at(options, addresses));
        let panicked = |_| Err(Error::System(io::Error::other("the node panicked during startup")));
        let result = catch_unwind(AssertUnwindSafe(prepare)).unwrap_or_else(panicked);
        *slot.lock() = Some(result);
        done.notify();
    });
    if let Err(error) = preparing {
        return Pending::ready(Err(Error::System(error)));
    }
    Pending::new(&changed, move || prepared.lock().take())
}

/// Returns the epoch of the generation after `before`, the epoch in the snapshot.
fn next_epoch(id: NodeId, wall: Epoch, given: Option<Epoch>, before: Option<Epoch>) -> Epoch {
    let plausible = |stored| match clock::clamp_epoch(wall, given, stored) {
        Some(to) => {
            trace::epoch_reduced(id, stored, to);
            to
        }
        None => stored,
    };
    clock::choose_epoch(wall, given, before.map(plausible))
}

pub(crate) fn resolve_named(name: &str, default_port: u16) -> Result<Vec<SocketAddr>, Error> {
    let addresses = resolve(&with_default_port(name, default_port)?);
    addresses.map_err(|source| Error::Resolve { name: name.to_owned(), source })
}

/// Picks the address to advertise, preferring one that the socket listens on and that is not loopback.
fn choose_advertised(addresses: &[SocketAddr], bound: SocketAddr) -> SocketAddr {
    let is_bound_to = |address: &SocketAddr| {
        address.is_ipv4() == bound.is_ipv4() || (bound.is_ipv6() && bound.ip().is_unspecified())
    };
    let flaws = |address: &&SocketAddr| (!is_bound_to(address), address.ip().is_loopback());
    let best = addresses.iter().min_by_key(flaws);
    let mut best = *best.expect("a name resolves to at least one address");
    if best.port() == 0 {
        best.set_port(bound.port());
    }
    best
}

/// Returns a random UUID (version 4).
pub(crate) fn random_id(randomness: &mut Randomness) -> Result<NodeId, Error> {
    let mut id = [0; 16];
    id.copy_from_slice(&randomness.draw().map_err(Error::System)?[..16]);
    id[6] = (id[6] & 0x0f) | 0x40; // version
    id[8] = (id[8] & 0x3f) | 0x80; // variant
    Ok(NodeId(id))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Builder;
    use crate::testing::logged::capture_warnings;

    /// Starts a node on a free port with these options, and stops it. Returns its epoch, and what
    /// the start warned of.
    fn start(set: impl FnOnce(Builder<Options>) -> Builder<Options>) -> (Epoch, Vec<String>) {
        let options = set(Builder::new("127.0.0.1:0", |options| options)).start();
        // On this thread, whose log is captured.
        let addresses = options.resolve().unwrap();
        let (prepared, warnings) = capture_warnings(|| options.prepare_at(addresses).unwrap());
        let handle = prepared.handle.clone();
        drop(prepared);
        handle.shutdown().wait();
        (handle.local().epoch(), warnings)
    }

    #[test]
    fn advertised_port_zero_is_the_bound_port() {
        let address = |text: &str| text.parse::<SocketAddr>().unwrap();
        let bound = address("0.0.0.0:7946");
        assert_eq!(choose_advertised(&[address("10.0.0.1:0")], bound), address("10.0.0.1:7946"));
        assert_eq!(choose_advertised(&[address("10.0.0.1:1")], bound), address("10.0.0.1:1"));
    }

    #[test]
    fn advertised_address_matches_the_socket_family() {
        let addresses = ["[::1]:1", "[fd00::1]:1", "127.0.1.1:1", "10.0.0.1:1"];
        let addresses = addresses.map(|text| text.parse().unwrap());
        for (bound, best) in [
            ("0.0.0.0:1", "10.0.0.1:1"),
            ("127.0.0.1:1", "10.0.0.1:1"),
            ("[fd00::1]:1", "[fd00::1]:1"),
            ("[::]:1", "[fd00::1]:1"),
        ] {
            let advertised = choose_advertised(&addresses, bound.parse().unwrap());
            assert_eq!(advertised.to_string(), best, "bound to {bound}");
        }
        let none = choose_advertised(&addresses[..2], "0.0.0.0:1".parse().unwrap());
        assert_eq!(none, addresses[1], "a translation may lead to the socket");
    }

    #[test]
    fn host_name_that_resolves_to_loopback_is_not_advertised() {
        let builder =
            Builder::new("0.0.0.0:0", |options| options).insecure().advertise("localhost");
        let prepared = builder.start().prepare().wait().unwrap();
        let default_route =
            LocalAddress::new(prepared.udp.local_addr().unwrap(), false).initial_address(&[]);
        assert_eq!(*prepared.handle.local().address(), default_route);
    }

    #[test]
    fn plaintext_node_on_loopback_dials_another_machine_only_if_insecure() {
        let builder = || Builder::new("127.0.0.1:0", |options| options);
        for (builder, is_permitted) in [(builder(), false), (builder().insecure(), true)] {
            let prepared = builder.start().prepare().wait().unwrap();
            let engine = prepared.guard.engine();
            // These sockets are never connected.
            for open in [Engine::request_socket, Engine::stream_socket] {
                assert!(open(engine, "127.0.0.1:1".parse().unwrap()).is_ok());
                assert_eq!(open(engine, "192.0.2.1:1".parse().unwrap()).is_ok(), is_permitted);
            }
        }
    }

    #[test]
    fn start_warns_of_implausible_epoch() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("snapshot");
        let year = 365 * 86_400_000;
        let now = clock::epoch_at(SystemTime::now()).get();
        let epoch_after = |before: u64| {
            let before = Epoch::new(before).unwrap();
            Snapshot::new(NodeId::from_u128(1), before, Vec::new()).save(&file).unwrap();
            let (epoch, warnings) = start(|builder| builder.snapshot(&file));
            assert_eq!(Snapshot::load(&file).unwrap().unwrap().epoch, epoch);
            (epoch.get(), warnings)
        };
        assert_eq!(epoch_after(now + year), (now + year + 1, Vec::new()));
        let (epoch, warnings) = epoch_after(now + 3 * year);
        assert!((now..now + year).contains(&epoch), "{epoch}");
        assert_eq!(warnings, ["the epoch in the snapshot is years ahead of the wall clock"]);
    }

    #[test]
    fn start_warns_of_seeds_without_cluster_name() {
        let (_, warnings) = start(|builder| builder);
        assert_eq!(warnings, [""; 0]);
        let (_, warnings) = start(|builder| builder.seeds(["127.0.0.1:1"]));
        assert_eq!(
            warnings,
            ["no cluster name is set, so this cluster may merge with another unnamed one"]
        );
        let (_, warnings) = start(|builder| builder.seeds(["127.0.0.1:1"]).cluster("named"));
        assert_eq!(warnings, [""; 0]);
    }

    #[cfg(feature = "signed")]
    #[test]
    fn id_follows_from_identity() {
        let identity = gossip_core::Identity::new([7; 32]);
        let builder = Builder::new("127.0.0.1:0", |options: Options| options);
        let options = builder.identity(identity.clone()).id(NodeId([1; 16])).start();
        let prepared = options.prepare().wait().unwrap();
        assert_eq!(prepared.handle.local().id(), identity.id());
    }

    #[test]
    fn default_id_is_random() {
        let [one, other] = [(); 2].map(|()| random_id(&mut Randomness::default()).unwrap());
        assert_ne!(one, other);
        assert_eq!((one.0[6] >> 4, one.0[8] >> 6), (4, 2));
    }
}
