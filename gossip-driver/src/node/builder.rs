//! The builder of a node.

use std::panic::AssertUnwindSafe;
use std::path::PathBuf;
use std::time::{Duration, Instant};

#[cfg(feature = "signed")]
use gossip_core::Identity;
use gossip_core::lease::Leases;
use gossip_core::{Config, Epoch, KeyRing, NodeId, Tags};

use super::options::{Options, UdpMode};
use super::start::{Start, StartOver};

/// Configures and starts a node.
///
/// Create a builder with your adapter's `bind` function, chain the options you need, and call [`start`](Self::start).
/// Most applications set [`cluster`](Self::cluster), [`seeds`](Self::seeds) and [`key_ring`](Self::key_ring). Without a
/// keyring or TLS, a node starts only on loopback, unless it is [`insecure`](Self::insecure).
///
/// `S` is the type that `start` returns, which depends on the adapter.
///
/// # Examples
///
/// ```no_run
/// # fn run<S>(builder: gossip_driver::Builder<S>, ring: gossip_driver::KeyRing) {
/// // `builder` is the result of `gossip_tokio::bind("0.0.0.0")`, for example.
/// let starting = builder
///     .cluster("orders")
///     .key_ring(ring)
///     .name("web-1")
///     .tags([("zone", "eu-west/a")])
///     .seeds(["seed.example.org"])
///     .start();
/// # }
/// ```
#[derive(Debug)]
#[must_use = "a builder does nothing until you call `start`"]
pub struct Builder<S> {
    options: Options,
    start: Start<S>,
}

/// **Start**: the options that most nodes set, and starting the node.
impl<S> Builder<S> {
    /// Sets the cluster name, which is empty by default.
    ///
    /// Nodes with different cluster names ignore each other. Give every cluster a unique name: two clusters with the
    /// same name merge as soon as a node in one contacts a member of the other, for example after an IP address is
    /// reused. The node logs a warning if it has [`seeds`](Self::seeds) but no cluster name.
    pub fn cluster(mut self, name: impl Into<String>) -> Self {
        self.options.cluster = name.into();
        self
    }

    /// Sets the seeds through which the node joins the cluster, each as `host:port`.
    ///
    /// The port defaults to 7946. A host name may resolve to one node, several nodes or the whole cluster, including
    /// this node. With the `srv` feature, a service name such as `_gossip._udp.example.org` expands to the hosts and
    /// ports of its SRV records (except on Windows).
    ///
    /// The node joins in the background, and one reachable seed is enough. Use [`Gossip::ready`](crate::Gossip::ready)
    /// to wait for the join, or [`Gossip::join`](crate::Gossip::join) to get the outcome for each seed.
    ///
    /// While a seed is not a healthy member, the node resolves its name again and retries it every second or two (a
    /// tenth of [`JoinConfig::timeout`](gossip_core::config::JoinConfig::timeout)). In a large cluster, only a few
    /// members do so at a time. The node resolves the other names after eight times
    /// [`JoinConfig::reconnect_interval`](gossip_core::config::JoinConfig::reconnect_interval), and joins through any
    /// new address that has no live member.
    /// [`Gossip::set_seeds`](crate::Gossip::set_seeds) replaces the seeds at run time.
    ///
    /// The node emits a [`Warning`](crate::Warning) once if a name does not resolve, or if no seed responds within
    /// [`JoinConfig::timeout`](gossip_core::config::JoinConfig::timeout).
    pub fn seeds<T: ToString>(mut self, seeds: impl IntoIterator<Item = T>) -> Self {
        self.options.seeds = seeds.into_iter().map(|seed| seed.to_string()).collect();
        self
    }

    /// Finds seeds on the LAN with mDNS, in addition to any [`seeds`](Self::seeds).
    ///
    /// The node announces its bound address as an instance of `_gossip._udp.local`, and searches for nodes with its
    /// cluster name. It uses the interface of that address, or all but loopback if the address is a wildcard. If mDNS
    /// does not work, it emits [`Warning::DiscoveryFailed`](crate::Warning::DiscoveryFailed) and retries. An
    /// [unbound](Self::unbound) node ignores this option.
    ///
    /// An answer is only an untrusted seed: encryption still decides who joins. A search takes 1.25 s, and yields at
    /// most 16 seeds, all on the node's own links. A node that is not [ready](crate::Gossip::ready) searches every few
    /// seconds. Afterwards, the members share about two searches per [`JoinConfig::reconnect_interval`], so that
    /// partitions heal.
    ///
    /// The node founds a cluster only after a search has succeeded, and only if every node that it found has become a
    /// member.
    ///
    /// Requires the `mdns` feature.
    ///
    /// [`JoinConfig::reconnect_interval`]: gossip_core::config::JoinConfig::reconnect_interval
    #[cfg(feature = "mdns")]
    pub fn discover(mut self) -> Self {
        self.options.discovers = true;
        self
    }

    /// Sets the protocol configuration, which is [`Config::lan`] by default.
    ///
    /// Use the same limits on all nodes of a cluster. Timeouts and intervals may differ.
    pub fn config(mut self, config: Config) -> Self {
        self.options.config = config;
        self
    }

    /// Binds the sockets and starts the node.
    ///
    /// The node joins its seeds in the background. Use [`Gossip::ready`](crate::Gossip::ready) to wait until it has.
    ///
    /// # Errors
    ///
    /// Fails with an [`Error`](crate::Error) if:
    ///
    /// - an address or seed is malformed, or the bind or advertise address does not resolve;
    /// - the node would [accept plaintext](crate::error::Insecure) on an address other than loopback;
    /// - the port is in use, or the advertised address is one that peers could never reach;
    /// - an option is out of range or incompatible with the transport;
    /// - the snapshot or keys file cannot be read or written;
    /// - the adapter needs a runtime and none is running.
    pub fn start(self) -> S {
        self.start.call(self.options)
    }
}

/// **Identity**: the node's id, name and epoch, and the metadata that other members see.
impl<S> Builder<S> {
    /// Sets the node's id, which must be unique in the cluster.
    ///
    /// A node that restarts with the same id is the same member. The default is the id in the
    /// [`snapshot`](Self::snapshot), or a random id if there is none, in which case a restarted node is a new member.
    /// [`NodeId::from_name`] derives an id from a unique name.
    ///
    /// If two processes use the same id, the one that the cluster lists as live keeps it. The other reports a
    /// [`LocalEvent::Conflict`](gossip_core::events::LocalEvent::Conflict), and stops if its id is set here or signed,
    /// or if it has a [`seat`](Self::seat). Otherwise it draws a new id. So start the replacement of a node with a set
    /// id only after the old process has begun to leave, or has stopped.
    pub fn id(mut self, id: NodeId) -> Self {
        self.options.id = Some(id);
        self
    }

    /// Sets the name that identifies the node in logs, the CLI and DNS.
    ///
    /// The name is stored as the tag `name`, alongside the other [`tags`](Self::tags), so it cannot be combined with
    /// [`meta`](Self::meta).
    ///
    /// Names need not be unique, because members are identified by id. If your names are unique and stable, also set
    /// [`id`](Self::id) to [`NodeId::from_name`]. A restarted node is then the same member even without a snapshot.
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.options.name = Some(name.into());
        self
    }

    /// Sets the node's epoch (its generation number), which must increase with every restart.
    ///
    /// The default is the wall clock, in milliseconds since 1970. If the clock is unreliable, use a
    /// [`snapshot`](Self::snapshot): the node always picks an epoch greater than the stored one. A stored epoch more
    /// than two years ahead of the wall clock is considered corrupt, so the node logs a warning and uses the wall clock
    /// instead.
    pub fn epoch(mut self, epoch: Epoch) -> Self {
        self.options.epoch = Some(epoch);
        self
    }

    /// Sets the node's [`Tags`], for example `.tags([("zone", "a"), ("port", "8080")])`.
    ///
    /// Other members read them with [`Member::tag`](gossip_core::Member::tag). Tags are stored in the metadata, so they
    /// replace [`meta`](Self::meta) and share its 512-byte limit. The encoding adds two bytes per tag and four bytes in
    /// total. For more data, use [node-owned keys](crate::Keys).
    pub fn tags<K: Into<String>, V: Into<String>>(
        mut self,
        tags: impl IntoIterator<Item = (K, V)>,
    ) -> Self {
        self.options.meta = Tags::from_iter(tags).to_meta();
        self
    }

    /// Sets the node's metadata as raw bytes, which all members can read.
    ///
    /// The metadata is empty by default and limited to [`MAX_META`](gossip_core::MAX_META) bytes. For string pairs, use
    /// [`tags`](Self::tags) instead.
    pub fn meta(mut self, meta: impl Into<Vec<u8>>) -> Self {
        self.options.meta = meta.into();
        self
    }
}

/// **Network**: the advertised address and the transport.
impl<S> Builder<S> {
    /// Sets the address that peers use to reach this node, as `host:port`.
    ///
    /// If the port is missing or 0, the bound port is used. A host name is resolved once, at startup, preferring an
    /// address in the socket's IP family.
    ///
    /// The default is the bound address. If that is `0.0.0.0` or `::`, the node advertises the local address that
    /// routes to its peers and seeds, and updates it when the route changes.
    ///
    /// You must set this option behind a NAT, when binding to a link-local address, and when binding to port 0 of a
    /// wildcard address without seeds. [`AddressError`](crate::error::AddressError) lists the addresses that cannot be
    /// advertised.
    pub fn advertise(mut self, address: impl ToString) -> Self {
        self.options.advertise = Some(address.to_string());
        self
    }

    /// Sends all traffic over a stream transport instead of UDP.
    ///
    /// Only `gossip-tokio` supports this. It accepts `Tcp`, `Tls` or your own `Transport`. All members must use the
    /// same transport. To migrate a running cluster, see [`udp`](Self::udp).
    ///
    /// The protocol gives the same guarantees as over UDP. A closed connection does not make a member suspect: the node
    /// reconnects, and only failed probes count.
    ///
    /// # Limits
    ///
    /// - **The cluster should have at most about 500 members.** Adverts go to random members, so a busy node soon has a
    ///   stream to and from each one. It keeps 512 streams in each direction, and beyond that it constantly evicts and
    ///   redials. Raise the open file limit to 4,096.
    /// - **Peers must be able to dial the advertised address.** A node replies on a stream that it dials itself, so a
    ///   node with a wrong address cannot join. It reports [`Warning::NotDialed`](crate::Warning::NotDialed).
    /// - **The RTT must be below one second**, because a dial including its handshake, and the ack of a keepalive, each
    ///   time out after 3 s.
    /// - **Datagrams can still be dropped.** Each stream queues up to 256 KiB for at most one second, so that a slow
    ///   member does not delay the rest. The protocol retransmits as it does over UDP.
    /// - **Packet loss adds latency**, because of TCP's head-of-line blocking. Below about 1 Mbit/s, streams use a link
    ///   less efficiently than UDP, and large messages may become gaps.
    #[doc(alias = "transport")]
    pub fn over<Adapter, T: Send + Sync + 'static>(mut self, transport: T) -> Self
    where
        S: StartOver<Adapter, T>,
    {
        let start = move |options| S::start_over(options, transport);
        self.start = Start::Over(AssertUnwindSafe(Box::new(start)));
        self
    }

    /// Sets how a node with a [transport](Self::over) uses UDP during a migration.
    ///
    /// The default is [`UdpMode::Off`]. See [`UdpMode`] for the migration steps.
    pub fn udp(mut self, mode: UdpMode) -> Self {
        self.options.udp = Some(mode);
        self
    }
}

/// **Security**: encryption and signatures.
impl<S> Builder<S> {
    /// Enables encryption with the given keyring.
    ///
    /// The node encrypts and authenticates everything it sends, and ignores traffic that none of the keys can decrypt.
    /// A node needs a keyring or TLS to bind or advertise an address other than loopback.
    ///
    /// The node never writes encryption keys to disk, so pass them at every start. Use
    /// [`generate_key`](crate::seal::generate_key) to create a key and [`Gossip::seal`](crate::Gossip::seal) to rotate
    /// keys at run time.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// use gossip_driver::KeyRing;
    /// # fn run<S>(builder: gossip_driver::Builder<S>) -> Result<(), Box<dyn std::error::Error>> {
    /// // Created with `(umask 077; openssl rand -base64 32 > gossip.key)`. One key per line, the primary key first.
    /// let builder = builder.key_ring(std::fs::read_to_string("gossip.key")?.parse::<KeyRing>()?);
    /// # Ok(())
    /// # }
    /// ```
    #[doc(alias = "encryption")]
    pub fn key_ring(mut self, keys: impl Into<KeyRing>) -> Self {
        self.options.key_ring = keys.into();
        self
    }

    /// Permits plaintext on addresses other than loopback, where anyone who can connect can join, read and write.
    ///
    /// Use this on a network that you trust, or during a migration: with a [`SealMode`](crate::seal::SealMode) other
    /// than `Require`, or with TLS and a [`UdpMode`] other than `Off`. It only permits, so a node with a keyring or TLS
    /// still uses them. An [unbound](Self::unbound) node does not need it.
    pub fn insecure(mut self) -> Self {
        self.options.is_insecure = true;
        self
    }

    /// Enables signed mode with the given signing key.
    ///
    /// The node signs its membership updates, node-owned keys and topic messages, and rejects unsigned ones from other
    /// members. Shared keys, direct sends and responses are not signed. The node's [`id`](Self::id) is derived from the
    /// key. Either all nodes in a cluster use signed mode or none do.
    ///
    /// The node never writes the key to disk, so pass the same key at every start. Requires the `signed` feature.
    #[cfg(feature = "signed")]
    pub fn identity(mut self, identity: Identity) -> Self {
        self.options.identity = Some(identity);
        self
    }
}

/// **Files**: the state that survives a restart.
impl<S> Builder<S> {
    /// Sets the file in which the node stores its [`Snapshot`](crate::files::Snapshot).
    ///
    /// The snapshot holds the node's id, its epoch and the addresses of some live and dead members. With it, a
    /// restarted node is the same member in a later epoch, and rejoins without seeds. By default there is no snapshot.
    /// Each node needs its own file.
    ///
    /// The node writes the file atomically: at startup, every [`Snapshot::PERIOD`](crate::files::Snapshot::PERIOD) if
    /// the contents have changed, and when it stops. A node that stops after losing an id conflict leaves the file to
    /// the other process, and one that draws a new id stores it.
    ///
    /// A damaged file is renamed with the suffix `.damaged`, and the node starts without it. The node logs this and
    /// reports it in [`Gossip::snapshot_error`](crate::Gossip::snapshot_error). See the [`files`](crate::files) module
    /// for what happens on a full disk.
    pub fn snapshot(mut self, file: impl Into<PathBuf>) -> Self {
        self.options.snapshot = Some(file.into());
        self
    }

    /// Sets the file in which the node persists shared keys and their tombstones.
    ///
    /// You need this only if shared keys must survive a restart of the whole cluster, because a restarted node
    /// otherwise fetches them from its peers. By default there is no keys file. Each node needs its own file.
    ///
    /// Node-owned keys are not persisted. They describe the running process, such as a port it listens on, so set them
    /// again after each start.
    ///
    /// The node appends each change to the file within about 20 ms, on a separate thread, and when it stops or its last
    /// handle is dropped. [`Keys::flush`](crate::Keys::flush) and [`Keys::settled`](crate::Keys::settled) wait for
    /// that. It replaces the file with a checkpoint at startup, and when the log is twice as large as the last
    /// checkpoint. So allow disk space for four times the size of the keys.
    ///
    /// The file is loaded regardless of its age. TTLs keep running by the wall clock while the node is down, so a clock
    /// that jumps ahead during a restart can expire a key early on all members.
    ///
    /// A file of another cluster fails the start. A write that a crash has torn is dropped. A file with other damage is
    /// renamed with the suffix `.unused`, or `.unused.2` and so on if that name is taken. The node then starts with the
    /// changes before the damage, or without keys if the checkpoint is damaged. It logs that, and reports it in
    /// [`Keys::file_error`](crate::Keys::file_error). See the [`files`](crate::files) module for what happens on a full
    /// disk.
    ///
    /// If the file exceeds the node's limits, the node loads the keys that fit and keeps the file with the suffix
    /// `.overflow`, numbered in the same way. Each start merges such a file, and deletes it once all its keys fit.
    /// Until then the node logs and reports [`KeysFileError::Overflow`](crate::error::KeysFileError::Overflow).
    ///
    /// The oldest files have no history of versions, so keys that were removed before the cluster kept one may return.
    /// The node logs that, and keeps a copy of such a file with the suffix `.old`.
    pub fn keys_file(mut self, file: impl Into<PathBuf>) -> Self {
        self.options.keys_file = Some(file.into());
        self
    }
}

/// **Leases**: voting, and the duration of a lease.
impl<S> Builder<S> {
    /// Makes this node a voter for [leases](crate::lease), occupying seat `ordinal` of `count`.
    ///
    /// Ordinals start at 0, and `count` is at most 15. A majority of the voters grants each lease, so three voters
    /// tolerate one failure and five tolerate two. By default a node is not a voter. It does not need to be one to hold
    /// a lease.
    ///
    /// **No two processes may have the same ordinal.** Take it from the host's configuration or a StatefulSet, never
    /// from the member list. The [`lease`](crate::lease) module explains how to add and remove voters.
    #[doc(alias = "voter")]
    pub fn seat(mut self, ordinal: usize, count: usize) -> Self {
        self.options.seat = Some((ordinal, count));
        self
    }

    /// Sets the duration of [leases](crate::lease), from 100 ms to 1 h. The default is 4 s.
    ///
    /// A crashed holder blocks its lease for this long, and a voter grants nothing for this long after it starts.
    ///
    /// The duration must be at least eight RTTs and the same on all members. Voters reject requests for a longer
    /// duration than their own. To increase it, restart the voters first. To decrease it, restart the other members
    /// first, then stop all voters for the old duration.
    pub fn lease_duration(mut self, duration: Duration) -> Self {
        self.options.lease_duration = duration;
        self
    }
}

/// **Tests**: repeatable randomness and time.
#[cfg(feature = "test-util")]
impl<S> Builder<S> {
    /// Derives the default [`id`](Self::id) and the protocol's random choices from `seed`, for repeatable tests.
    ///
    /// Give each node, and each restart, its own seed. Encryption nonces and generated keys still come from system
    /// entropy. Never use this option in production, because it makes hash keys and challenges predictable.
    ///
    /// Requires the `test-util` feature.
    pub fn rng_seed(mut self, seed: u64) -> Self {
        self.options.rng_seed = Some(seed);
        self
    }

    /// Sets the wall clock at the node's start, for repeatable tests.
    ///
    /// The clock then advances with the runtime's, and supplies the default [`epoch`](Self::epoch). The node ignores
    /// the system clock and suspends. As on a real host, a time before 2026 counts as a clock that is not set.
    ///
    /// Requires the `test-util` feature.
    pub fn wall_clock(mut self, start: std::time::SystemTime) -> Self {
        self.options.wall_clock = Some(start);
        self
    }
}

/// **Adapters**: the constructors behind the `bind` and `unbound` functions of an adapter.
impl<S> Builder<S> {
    /// Creates a builder for a node that binds to `address` and is started by `start`.
    ///
    /// This is for adapters. Applications call their adapter's `bind` function.
    pub fn new(address: impl ToString, start: fn(Options) -> S) -> Self {
        let options = Options {
            bind: address.to_string(),
            is_bound: true,
            udp: None,
            id: None,
            epoch: None,
            advertise: None,
            cluster: String::new(),
            name: None,
            meta: Vec::new(),
            key_ring: KeyRing::default(),
            has_tls: false,
            is_insecure: false,
            #[cfg(feature = "signed")]
            identity: None,
            config: Config::default(),
            seeds: Vec::new(),
            discovers: false,
            snapshot: None,
            keys_file: None,
            seat: None,
            lease_duration: Leases::DURATION,
            time: Instant::now,
            is_paused: || false,
            rng_seed: None,
            wall_clock: None,
        };
        Self { options, start: Start::Plain(start) }
    }

    /// Creates a builder for a node that opens no socket and is dialed at `address`.
    ///
    /// This is for adapters. Applications call `gossip_tokio::unbound`.
    pub fn unbound(address: impl ToString, start: fn(Options) -> S) -> Self {
        let mut builder = Self::new(address, start);
        builder.options.is_bound = false;
        builder
    }
}
