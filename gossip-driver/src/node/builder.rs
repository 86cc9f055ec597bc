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

/// Builder of a node: it collects the options and starts the node.
///
/// `S` is the result of starting in the adapter.
#[derive(Debug)]
#[must_use = "nothing happens before `start`"]
pub struct Builder<S> {
    options: Options,
    start: Start<S>,
}

impl<S> Builder<S> {
    /// Creates a builder of a node that is bound to `address` and started by `start`. For adapters.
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
            #[cfg(feature = "signed")]
            identity: None,
            config: Config::default(),
            seeds: Vec::new(),
            snapshot: None,
            keys_file: None,
            seat: None,
            lease_duration: Leases::DURATION,
            time: Instant::now,
        };
        Self { options, start: Start::Plain(start) }
    }

    /// Creates a builder of a node that opens no socket, and which others dial at `address`. For adapters.
    pub fn unbound(address: impl ToString, start: fn(Options) -> S) -> Self {
        let mut builder = Self::new(address, start);
        builder.options.is_bound = false;
        builder
    }

    /// Carries all traffic over connections instead of UDP. Only `gossip-tokio` can: its `Tcp`, its `Tls`, or a
    /// `Transport` of the application. All members need the same transport, and there should be at most about 500.
    ///
    /// To move a running cluster there, see [`udp`](Self::udp).
    pub fn over<Adapter, T: Send + Sync + 'static>(mut self, transport: T) -> Self
    where
        S: StartOver<Adapter, T>,
    {
        let start = move |options| S::start_over(options, transport);
        self.start = Start::Over(AssertUnwindSafe(Box::new(start)));
        self
    }

    /// Sets how a node with a [transport](Self::over) still uses UDP: by default, not at all. Until the mode is
    /// [`Off`](UdpMode::Off), the node accepts traffic that TLS does not protect.
    pub fn udp(mut self, mode: UdpMode) -> Self {
        self.options.udp = Some(mode);
        self
    }

    /// Sets the node's id, which must be unique in the cluster and the same after each restart.
    ///
    /// Defaults to the id in the [`snapshot`](Self::snapshot), or else to a random one. With a random
    /// id, a restarted node is a new member. [`NodeId::from_name`] derives an id from a unique name.
    pub fn id(mut self, id: NodeId) -> Self {
        self.options.id = Some(id);
        self
    }

    /// Sets the node's name, by which logs, the CLI and DNS show it. It is the tag `name`, in addition to the other
    /// [`tags`](Self::tags), so it cannot be combined with [`meta`](Self::meta).
    ///
    /// A name does not identify a member. If yours are unique and stable, also set the [`id`](Self::id) to
    /// [`NodeId::from_name`]: a restarted node is then the same member without a snapshot.
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.options.name = Some(name.into());
        self
    }

    /// Sets the node's epoch, which must be larger after each restart.
    ///
    /// Defaults to the wall clock, in milliseconds since 1970. Where the clock is unreliable, keep a
    /// [`snapshot`](Self::snapshot): the node exceeds the epoch stored there. An epoch there that is
    /// more than two years ahead of the wall clock is wrong: the node warns, and exceeds the wall
    /// clock instead.
    pub fn epoch(mut self, epoch: Epoch) -> Self {
        self.options.epoch = Some(epoch);
        self
    }

    /// Sets the address at which others reach the node, as `host:port`. Without a port, or with port 0, it has
    /// the bound one. A name is resolved once, at the start, to an address of the socket's family if it has one.
    ///
    /// Defaults to the bound address. If that is `0.0.0.0` or `::`, the node advertises the address of this
    /// host from which it reaches its members and seeds, and follows it when it changes. Required behind a NAT,
    /// for a link-local address, and with any port of all addresses if there are no seeds: nobody finds such a
    /// node. [`AddressError`](crate::AddressError) lists the addresses that are refused.
    pub fn advertise(mut self, address: impl ToString) -> Self {
        self.options.advertise = Some(address.to_string());
        self
    }

    /// Sets the name of the cluster, empty by default. Nodes of different clusters ignore each
    /// other.
    ///
    /// Give each cluster a name of its own. Two clusters of one name merge as soon as a node of one
    /// has the address of a member of the other, for instance after its host took over that address.
    /// The node logs a warning if it has [`seeds`](Self::seeds) and no name.
    pub fn cluster(mut self, name: impl Into<String>) -> Self {
        self.options.cluster = name.into();
        self
    }

    /// Sets the secret keys of the cluster. The node then encrypts and authenticates all that it sends,
    /// and reads nothing that was made without one of them. Without keys, anybody with the name of the
    /// cluster can speak in it.
    ///
    /// ```no_run
    /// use gossip_driver::api::KeyRing;
    /// # fn run<S>(builder: gossip_driver::Builder<S>) -> Result<(), Box<dyn std::error::Error>> {
    /// // A key per line, the primary one first.
    /// let ring: KeyRing = std::fs::read_to_string("/etc/orders.keys")?.parse()?;
    /// let builder = builder.key_ring(ring);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// Give the keys at each start: the node writes them to no file. [`generate_key`](crate::generate_key)
    /// makes one, and [`Gossip::seal`](crate::Gossip::seal) changes them while the node runs.
    pub fn key_ring(mut self, keys: impl Into<KeyRing>) -> Self {
        self.options.key_ring = keys.into();
        self
    }

    /// Sets the secret key with which the node signs what it claims. It refuses what other members have not
    /// signed, and its [`id`](Self::id) follows from the key. All nodes of a cluster sign, or none.
    ///
    /// Give the same key at each start: the node writes it to no file.
    #[cfg(feature = "signed")]
    pub fn identity(mut self, identity: Identity) -> Self {
        self.options.identity = Some(identity);
        self
    }

    /// Sets the metadata that all members see with this one: at most
    /// [`MAX_META`](gossip_core::MAX_META) bytes, empty by default. For pairs of strings, use
    /// [`tags`](Self::tags) instead.
    pub fn meta(mut self, meta: impl Into<Vec<u8>>) -> Self {
        self.options.meta = meta.into();
        self
    }

    /// Sets [`Tags`] that all members see with this node: `.tags([("zone", "a"), ("port", "8080")])`.
    ///
    /// They take the place of [`meta`](Self::meta), and share its limit: each takes two bytes more
    /// than its key and value, and all together four. Others read them with
    /// [`Member::tag`](gossip_core::Member::tag).
    pub fn tags<K: Into<String>, V: Into<String>>(
        mut self,
        tags: impl IntoIterator<Item = (K, V)>,
    ) -> Self {
        self.options.meta = Tags::from_iter(tags).to_meta();
        self
    }

    /// Sets the protocol's configuration, [`Config::lan`] by default. All nodes of a cluster should
    /// share one.
    pub fn config(mut self, config: Config) -> Self {
        self.options.config = config;
        self
    }

    /// Sets seeds, as `host:port`, with which the node keeps in touch. A host alone has port 7946. With the
    /// feature `srv`, the name of a service, as in `_gossip._udp.example.org`, stands for the hosts and ports of
    /// its SRV records, except on Windows.
    ///
    /// The node joins through them in the background from the start. While one is absent, the node
    /// contacts it again every
    /// [`JoinConfig::reconnect_interval`](gossip_core::JoinConfig::reconnect_interval) and resolves
    /// its name anew. It resolves the other names again after eight intervals, and joins through
    /// each new address without a live member. So a name may stand for one node, for some nodes or
    /// for the whole cluster, this node included.
    ///
    /// The node warns once if none of them answers in
    /// [`JoinConfig::timeout`](gossip_core::JoinConfig::timeout), or if a name does not resolve; see
    /// [`Warning`](crate::Warning). To learn the outcome, call [`Gossip::join`](crate::Gossip::join)
    /// as well. [`Gossip::set_seeds`](crate::Gossip::set_seeds) replaces the seeds.
    pub fn seeds<T: ToString>(mut self, seeds: impl IntoIterator<Item = T>) -> Self {
        self.options.seeds = seeds.into_iter().map(|seed| seed.to_string()).collect();
        self
    }

    /// Sets the file of the node's [`Snapshot`](crate::Snapshot): its id, its epoch, and some live and
    /// dead members to rejoin through. A restarted node is then the same member in a later epoch, and finds its
    /// cluster without seeds. No file by default.
    ///
    /// The node writes the file at the start, once per
    /// [`Snapshot::PERIOD`](crate::Snapshot::PERIOD) if it has changed, and at the end. Each node
    /// needs a file of its own. A node that stopped because another process has the better claim to
    /// its id writes the file no more.
    ///
    /// The node moves a damaged file aside, to the same name with `.damaged` added, and starts clean.
    /// [`Gossip::snapshot_error`](crate::Gossip::snapshot_error) and a log line report it.
    pub fn snapshot(mut self, file: impl Into<PathBuf>) -> Self {
        self.options.snapshot = Some(file.into());
        self
    }

    /// Sets the file that carries the shared keys and their tombstones over a restart. No file by
    /// default: a node that returns learns the keys from the other members. A file is for keys that must
    /// outlive a restart of all members at once.
    ///
    /// The node writes the file at the start, at most once per 5 s while it runs, and at the end. It
    /// rests for twenty times as long as a write took. The file is replaced as the
    /// [`snapshot`](Self::snapshot) is, so it is whole even after a crash. Each node needs a file of
    /// its own.
    ///
    /// The node uses the file whatever its age. TTLs run on by the wall clock, if that is later than the file. A
    /// damaged file, or one of another cluster, is moved aside, to the same name with `.unused` added.
    /// [`Keys::file_error`](crate::Keys::file_error) and a log line report it.
    ///
    /// The keys of an old file without a history stay local until the node has compared them with the cluster: see
    /// [`Node::quarantine_shared_keys`](gossip_core::Node::quarantine_shared_keys). A copy of that file is kept with
    /// `.quarantined` added to its name, and with `.old` afterwards.
    ///
    /// Own keys are not stored: the application sets them again at each start. They tell what holds in
    /// a life, such as a port that is open, and a restored lie is worse than a short absence.
    pub fn keys_file(mut self, file: impl Into<PathBuf>) -> Self {
        self.options.keys_file = Some(file.into());
        self
    }

    /// Gives the node one of `count` seats, whose majority grants [leases](crate::Gossip::lease). `ordinal` counts from
    /// 0. Three seats tolerate the failure of one, and five that of two; there may be up to 15. No seat by default: any
    /// member can hold a lease without one.
    ///
    /// **No two processes may have the same ordinal**, so take it from the host's configuration or a StatefulSet. To
    /// change `count`, change it by one and restart the seats one by one.
    pub fn seat(mut self, ordinal: usize, count: usize) -> Self {
        self.options.seat = Some((ordinal, count));
        self
    }

    /// Sets the duration of [leases](crate::Gossip::lease): 100 ms to 1 h, and 4 s by default. A crashed holder blocks
    /// its lease for that long, and a seat grants nothing for that long after its start.
    ///
    /// It must be at least eight RTTs, and equal on all members. To lengthen it, restart the seats first. To shorten
    /// it, restart the other members first, and then stop all seats for the old duration.
    pub fn lease_duration(mut self, duration: Duration) -> Self {
        self.options.lease_duration = duration;
        self
    }

    /// Binds the sockets and starts the node.
    ///
    /// # Errors
    ///
    /// See [`Error`](crate::Error): an address or seed without a port, an address that does not
    /// resolve, a port that is taken, no runtime for the adapter, an advertised address that others
    /// cannot reach, an option out of its bounds or unfit for the transport, or a snapshot or keys file that can be
    /// neither read nor written.
    pub fn start(self) -> S {
        self.start.call(self.options)
    }
}
