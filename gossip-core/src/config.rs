//! Node configuration and its presets.

use core::time::Duration;

use crate::ConfigError;

const MILLI: Duration = Duration::from_millis(1);
const CENTI: Duration = Duration::from_millis(10);
const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_hours(1);

/// The configuration of a node.
///
/// Start from one of the presets, [`lan`](Self::lan), [`wan`](Self::wan) or [`local`](Self::local), and change
/// individual settings with [`with`](Self::with). Each field documents its valid range and its value in these three.
/// For microcontrollers, start from [`embedded`](Self::embedded). Give all nodes of a cluster the same limits. Their
/// timeouts and intervals may differ.
///
/// The presets use the probe timings of HashiCorp memberlist, with a failure detector that marks members as dead
/// sooner. For comparison, [`Config::lifeguard`] selects memberlist's detector and [`Config::swim`] selects plain SWIM.
///
/// # Examples
///
/// ```
/// use gossip_core::Config;
///
/// let config = Config::lan().with(|config| config.requests.enabled = false);
/// assert_eq!(config.validate(), Ok(()));
/// ```
///
/// # Stability
///
/// Semantic versioning covers only the usage shown above. This struct and its sections are `#[non_exhaustive]`, so any
/// release may add fields. A minor release may change the values of a preset, and the changelog lists every such
/// change.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Config {
    /// The maximum size of an outgoing datagram in bytes, excluding IP and UDP headers. Range: 116 to 65,000.
    ///
    /// The minimum depends on the [attached protocols](crate::NodeBuilder): 116 for membership, 156 with encryption, 244
    /// with keys or topics, and 640 in signed mode.
    ///
    /// Keep it below the path MTU, because a fragmented datagram is lost if any fragment is lost. If the path drops
    /// full-size datagrams, large messages become gaps and the sender reports
    /// [`LargeDatagramsLost`](crate::DetectorEvent::LargeDatagramsLost). A budget that allows encryption reserves 44
    /// bytes for it, even in plaintext.
    ///
    /// With jumbo frames or a stream transport, 8,900 cuts the CPU time of large messages to about a third. Set it on
    /// all members, because a relay cannot forward a fragment that exceeds its own budget.
    ///
    /// Presets: 1,200.
    pub datagram_budget: usize,
    /// The maximum duration of a graceful [leave](crate::Node::leave). Range: 0 to 1 h.
    ///
    /// The node spends up to 92% of this time finishing its calls and reliable sends, and handing over its messages and
    /// shared keys. The time restarts while members acknowledge a burst that waited in the send buffer.
    ///
    /// Presets: LAN 5 s, WAN 15 s, local 2 s.
    pub leave_timeout: Duration,
    /// What to do when another process keeps this node's id. Presets: `Report`.
    pub on_conflict: OnConflict,
    /// Limits of the member list.
    pub members: MembersConfig,
    /// Limits of the key-value store.
    pub keys: KeysConfig,
    /// Publish/subscribe settings.
    pub broadcast: BroadcastConfig,
    /// Failure detector settings.
    pub detector: DetectorConfig,
    /// Settings for pushing updates as rumours.
    pub rumors: RumorsConfig,
    /// Anti-entropy settings.
    pub repair: RepairConfig,
    /// Settings for joining and reconnecting.
    pub join: JoinConfig,
    /// Settings for reliable delivery over streams.
    pub requests: RequestsConfig,
    /// Limits of the output queues.
    pub queues: QueuesConfig,
}

/// What a node does when it loses an [id conflict](crate::LocalEvent::Conflict) to another process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum OnConflict {
    /// Report the conflict, and draw a new id if the node [may](crate::Node::allow_new_id). Otherwise stop.
    ///
    /// Without encryption or signatures, anyone can claim an id. Such a node therefore stops only in its first 60 probe
    /// intervals, and keeps its id while members have answered it for that long. Two such nodes keep overriding each
    /// other, with a backoff that grows to about a minute.
    #[default]
    Report,
    /// Report the conflict and stop, however long the node has been in its cluster. Use this only if no untrusted node
    /// can send to the cluster.
    Stop,
}

/// Limits of the member list.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MembersConfig {
    /// The capacity of the member list, including departed (dead or left) members. Range: 2 to 2^24.
    ///
    /// When the list is full, a new live member replaces a departed member or a suspect that has never responded. If
    /// there is neither, the node rejects the new member and reports [`TableFull`](crate::MemberEvent::TableFull).
    ///
    /// Presets: 2^17.
    pub max: u32,
    /// How long a node remembers departed (dead or left) members. Range: 1 s to 30 days.
    ///
    /// A member that returns after this time is treated as new, so choose a value longer than any partition you expect.
    /// Longer values use more memory. All nodes forget a member within seconds of the first node whose retention
    /// expires, which can be earlier than their own record of the departure implies.
    ///
    /// Presets: 1 h.
    pub retention: Duration,
}

/// Limits of the key-value store. Use the same values on all nodes of a cluster.
///
/// A local write beyond a limit fails with [`StoreFull`](crate::CommandError::StoreFull). Removed keys do not count
/// towards the limits. Each node keeps 12.5% headroom for replicated keys, so a write that succeeds locally normally
/// fits on every node. The exception is when many members, or both sides of a partition, use up the remaining capacity
/// at the same time. Some nodes then report [`KeyEvent::StoreFull`](crate::KeyEvent::StoreFull) and fetch the key once
/// they have capacity. Membership is unaffected.
///
/// An [import](crate::Node::import_key) may use the headroom, because the cluster that made the backup may have.
///
/// *System keys* are the node-owned keys that announce seats, leases, health checks and keyrings, and any others with
/// the prefix `gossip/`. `max` and `max_bytes` apply to them separately, so a full store still accepts them.
///
/// Raise a limit on all nodes before you use the extra room, and remove keys before you lower it. Otherwise the nodes
/// with the lower limit report [`KeyEvent::Refused`](crate::KeyEvent::Refused).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeysConfig {
    /// The maximum number of keys in the whole cluster. Range: 0 to 2^24.
    ///
    /// This also limits the version history that keeps removed keys from reappearing. A node remembers the versions of
    /// this many writers, with twice as many gaps in total. Beyond that, it forgets the writers that have been inactive
    /// longest, and the oldest versions of the writers with the most gaps.
    ///
    /// Presets: 2^17.
    pub max: u32,
    /// The maximum total size of all keys and values in the cluster, in bytes. Range: 0 to 2^40. Presets: 2^28.
    pub max_bytes: usize,
    /// The maximum number of keys that one member may own. Shared keys do not count. The keys that announce its
    /// [leases](crate::lease::Leases::holder) may take a third more.
    ///
    /// Range: 1 to 2^20. Presets: 2^10.
    pub max_per_member: u32,
    /// The maximum total size in bytes of the keys and values counted by `max_per_member`. Range: 1 KiB to 2^40.
    /// Presets: 2^22.
    pub max_bytes_per_member: usize,
    /// The maximum size of a value that this node writes. It accepts larger ones from peers. Range: 1 byte to 16 MiB.
    ///
    /// A value must also fit in a frame ([`RequestsConfig::max_frame`]). If requests are disabled, the node still
    /// receives such values, but its own must fit in a datagram.
    ///
    /// Presets: 2^20.
    pub max_value: usize,
    /// How long the tombstone of a removed key is replicated. Range: 1 s to 30 days.
    ///
    /// The key stays removed afterwards, because every node remembers which versions it has seen. A removal also
    /// overrides an earlier write that its side of a partition never saw. That holds for this period, and then for as
    /// long as it is among the most recent `max / 9` removals (about 14,000 by default).
    ///
    /// An expired shared key has no tombstone. It overrides earlier writes for as long as it is among the `max / 9`
    /// expired keys that were written last. These do not count as removals.
    ///
    /// Presets: 1 h.
    #[doc(alias = "tombstone")]
    pub grace: Duration,
    /// The wall clock skew between two members above which they report
    /// [`ClockDiffers`](crate::DetectorEvent::ClockDiffers). Range: 0 to 30 days. Presets: 60 s.
    pub max_clock_drift: Duration,
}

/// Publish/subscribe settings.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BroadcastConfig {
    /// The maximum payload size of a published message, in bytes. Range: 1 KiB to a quarter of `window_bytes`. Presets:
    /// 1 MiB.
    pub max_payload: usize,
    /// How long a node keeps messages for retransmission. Range: 1 s to 1 h.
    ///
    /// A member that is unreachable for longer gets a [gap](crate::TopicEvent::Gap).
    ///
    /// Presets: 30 s.
    #[doc(alias = "retention")]
    pub window: Duration,
    /// The size of the retransmit buffer in bytes. Range: 4 KiB to 2^40.
    ///
    /// A node keeps this much of its own messages, and as much again of other members' messages. Each message counts as
    /// its payload plus 112 bytes. When the buffer is full, other members' messages are evicted before `window` has
    /// elapsed. Before the node evicts its own messages, it waits for all members to get them, so a slow member causes
    /// backpressure.
    ///
    /// The wait ends after five probe intervals, and a member that is too slow then gets gaps. Large payloads may fill
    /// half of the buffer meanwhile, so the `lan` preset can throttle them to about 0.8 MB/s (4 MiB in 5 s). The rate
    /// can be lower for tiny messages, for concurrent publishers of large payloads, or if the slow member is the only
    /// peer.
    ///
    /// Presets: 8 MiB.
    pub window_bytes: usize,
    /// The maximum number of publishers that a node tracks, counting each restart separately. Range: 2 to 2^20.
    ///
    /// The smallest value in the cluster applies. Beyond it, all members forget the publishers that have been inactive
    /// for about one `window`, and report a [gap](crate::TopicEvent::Gap) from 0 to 0 on each topic. A later gap may
    /// then include messages that did arrive. If this many publishers are active within one `window`, or while a member
    /// is suspended, any member may deliver a message twice.
    ///
    /// Presets: 2^12.
    pub max_origins: u32,
    /// How long an out-of-order message waits for its predecessors. Range: 10 ms to 1 h, effectively capped at
    /// `window`.
    ///
    /// A shorter time bounds head-of-line blocking at the cost of more gaps.
    ///
    /// Presets: 30 s.
    pub hold: Duration,
    /// The minimum retransmission timeout (RTO), which otherwise follows the measured RTT. Range: 10 ms to 1 h.
    ///
    /// On a slow shared link, the RTT grows a hundredfold when all members send at once. Set this to the queueing delay
    /// of such a burst, or spurious retransmissions can keep the link full.
    ///
    /// Presets: 10 ms.
    pub min_rto: Duration,
}

/// Failure detector settings.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DetectorConfig {
    /// The failure detection algorithm. Presets: `Rings`.
    pub kind: DetectorKind,
    /// The time between two probes. Range: 2 ms to 1 h.
    ///
    /// This is the main trade-off between detection time and traffic.
    ///
    /// Presets: LAN 1 s, WAN 5 s, local 1 s.
    pub probe_interval: Duration,
    /// How long a probe waits for a direct ack before it falls back to indirect probes. Range: 1 ms to 4/5 of
    /// `probe_interval`.
    ///
    /// [`DetectorKind::Rings`] waits this long, but at most 500 ms, before it retries. It adapts the retries to the
    /// measured RTT, which may be up to 4/3 of this value.
    ///
    /// Presets: LAN 500 ms, WAN 3 s, local 200 ms.
    pub probe_timeout: Duration,
    /// The number of relays per indirect probe. Range: 0 to 16. Presets: LAN 3, WAN 3, local 1.
    pub indirect_probes: u8,
    /// The minimum time that a suspect has to refute a suspicion, in a cluster of ten. Range: 1 ms to 1 h.
    ///
    /// The timeout grows with log10 of the cluster size. Larger values mean fewer false positives and slower detection.
    /// In Lifeguard's terms, this is alpha times `probe_interval`. A suspicion always lasts at least three times
    /// `probe_timeout`, and with [`DetectorKind::Rings`] up to six times on high-latency paths.
    ///
    /// A member survives a pause as long as a suspicion lasts. If your processes can stall for longer, set this to the
    /// longest expected pause on all members.
    ///
    /// Presets: LAN 750 ms, WAN 7.5 s, local 1 s.
    pub suspicion_timeout: Duration,
    /// The ratio between the timeout of an unconfirmed suspicion and the minimum timeout (Lifeguard's beta). Range: 1
    /// to 100.
    ///
    /// With 1, confirmations from other members do not shorten a suspicion.
    ///
    /// Presets: 6.
    pub suspicion_max_mult: u8,
    /// The highest (worst) [local health score](crate::Node::health). Range: 0 to 32.
    ///
    /// A node with score `s` multiplies its probe timeouts by up to `s + 1`. Setting this to 0 disables Lifeguard's
    /// local health awareness.
    ///
    /// Presets: 8.
    pub max_local_health: u8,
    /// Whether a ping to a suspect notifies it of the suspicion (Lifeguard's buddy system).
    ///
    /// This adds at least 12 bytes to such a ping. Without it, suspects refute later and false positives are more
    /// frequent. With [`DetectorKind::Rings`], a monitor always notifies its suspect.
    ///
    /// Presets: `true`.
    pub buddy_system: bool,
    /// Whether [`DetectorKind::Rings`] uses the [outcome](crate::ConnectionOutcome) of a probe's connection.
    ///
    /// - A member whose host accepts the connection is stalled. It is marked as dead no sooner than 6 s after the first
    ///   unanswered ping, or six probe intervals if that is shorter.
    /// - An [isolated](crate::Node::is_isolated) node presumes a member dead whose host refuses the connection.
    ///
    /// Turn this off if a proxy accepts connections for dead hosts, or a firewall refuses them for live ones.
    ///
    /// Presets: `true`.
    pub connection_evidence: bool,
    /// How long a node stays [isolated](crate::Node::is_isolated) before it presumes all its peers dead. Range: 0 to 30
    /// days.
    ///
    /// Set this if a lone survivor must take over from hosts that lost power, or from peers behind a sidecar, which
    /// hides their refusals. The price is that a node that was only cut off also lists no peer and
    /// [owns](crate::Node::owner_of) every shard, until it reconnects. The node first pings every member twice, at
    /// eight per probe interval, even if that takes longer than this timeout.
    ///
    /// With `None`, silent peers stay listed.
    ///
    /// Presets: `None`.
    pub isolation_timeout: Option<Duration>,
}

/// A failure detection algorithm.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum DetectorKind {
    /// SWIM (Das, Gupta, Motivala, DSN 2002), optionally with Lifeguard's extensions.
    ///
    /// - In each interval, a node probes the next member of a shuffled list, first with one ping and then through
    ///   relays.
    /// - Any node whose suspicion timeout expires marks the suspect as dead.
    Swim,
    /// Each member is probed by eight fixed monitors, its neighbours on eight hash rings. The probe rate is the same as
    /// SWIM's.
    ///
    /// - *Schedule*: the monitors take turns, so a crashed member is first pinged after half an interval on average,
    ///   and after one interval at most.
    /// - *Escalation*: a probe sends three to five pings, followed by three rounds of indirect probes.
    /// - *Confirmation*: as soon as a member is suspected, its other monitors probe it too. In a cluster of up to nine,
    ///   all members are a suspect's monitors, unless the network is congested.
    /// - *Decision*: a monitor may mark a suspect as dead once its own probe has failed twice, a second member also
    ///   suspects it, and the monitor has received packets from other members during that time.
    /// - *Overload*: a monitor that still receives a suspect's datagrams waits as long as for a
    ///   [stalled](DetectorConfig::connection_evidence) one, whatever that setting. One that receives none does not.
    /// - *Flap damping*: a member that refuted a suspicion in the last ten minutes is probed for longer before it is
    ///   suspected again. The extra time is twice `probe_timeout` or a third of the minimum suspicion timeout,
    ///   whichever is longer, and triples after a second refutation. Detecting a real crash of that member takes
    ///   correspondingly longer. For a minute after this node has refuted a suspicion of itself, one of the member's
    ///   refutations does not count.
    #[default]
    Rings,
}

/// Settings for spreading updates as rumours.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RumorsConfig {
    /// The time between two gossip rounds. Range: 1 ms to 1 h. Presets: LAN 100 ms, WAN 500 ms, local 100 ms.
    pub interval: Duration,
    /// Scales the number of random members to which a node advertises a rumour, in case they have missed its push.
    /// Range: 1 to 16.
    ///
    /// The first round reaches half as many members, or four times as many after a loss. Each further round halves that.
    /// This is also the number of random pushes per hop where no tree applies, as between many zones.
    ///
    /// Presets: LAN 3, WAN 4, local 3.
    pub fanout: u8,
    /// How long a node delays a new rumour in order to batch it with others. Range: 0 to `interval`.
    ///
    /// Larger values mean fewer datagrams and higher latency.
    ///
    /// Presets: LAN 2 ms, WAN 10 ms, local 1 ms.
    pub coalesce_delay: Duration,
}

/// Settings for anti-entropy, in which two nodes compare digests and exchange the records that differ.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RepairConfig {
    /// The minimum time between two anti-entropy exchanges. Range: 10 ms to 1 h.
    ///
    /// While a node catches up after a join, it syncs with a random member at this interval.
    ///
    /// Presets: LAN 200 ms, WAN 1 s, local 100 ms.
    pub interval: Duration,
    /// The rate limit for anti-entropy over datagrams, in bytes per second. Range: 16 B to 1 GiB.
    ///
    /// Data that cannot be sent in time is dropped, and the receiver requests it again. A higher limit helps nodes that
    /// are far behind, and speeds up joins in clusters of thousands. A lower limit causes less loss on slow paths and
    /// with small socket buffers. The limit does not apply to streams, which have their own congestion control.
    ///
    /// A limit below 1 MiB indicates a low-bandwidth link. It then also paces the fragments of topic messages, and a
    /// publisher with a retransmit buffer of up to 64 KiB has a quarter of it, or 3.5 KiB, in flight as small messages.
    ///
    /// Presets: LAN 4 MiB, WAN 1 MiB, local 4 MiB.
    pub bytes_per_second: u32,
}

/// Settings for joining and reconnecting.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct JoinConfig {
    /// How long a [join](crate::Node::join) waits for its seeds to respond. Range: 10 ms to 1 h.
    ///
    /// Half of it is the delay before nodes [found a cluster](crate::Readiness). In that time, an existing cluster must
    /// suspect a seed that was replaced, and call it, so keep it above six probe intervals.
    ///
    /// Presets: LAN 10 s, WAN 30 s, local 3 s.
    pub timeout: Duration,
    /// The time between two attempts to contact a dead member or an unreachable seed. Range: 10 ms to 1 h.
    ///
    /// These attempts are what heals a partition.
    ///
    /// Presets: LAN 10 s, WAN 30 s, local 2 s.
    pub reconnect_interval: Duration,
}

/// Settings for reliable delivery over streams.
///
/// A *request* is an exchange of one frame in each direction over a reliable stream, such as a TCP connection.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RequestsConfig {
    /// Whether the driver supports requests; see [`Node::poll_request`](crate::Node::poll_request).
    ///
    /// Without them, the node uses only datagrams. Bulk transfers are then slower,
    /// [`Delivery::Request`](crate::Delivery::Request) is unavailable, and values, calls and responses must each fit in
    /// one datagram.
    ///
    /// Presets: `true`.
    pub enabled: bool,
    /// How long a request may take, unless its caller [waits longer](Self::max_timeout).
    /// Range: 10 ms to 10 min. Presets: LAN 10 s, WAN 30 s, local 1 s.
    pub timeout: Duration,
    /// The maximum size of a request or reply frame, in bytes. Range: 4 KiB to 16 MiB.
    ///
    /// Larger exchanges are split into pages. A call and its response may each carry a payload of this size in addition
    /// to their headers, so a driver must accept frames of up to [`frame_limit`](Self::frame_limit) bytes.
    ///
    /// Presets: 1 MiB.
    pub max_frame: usize,
    /// The maximum number of outgoing requests in flight, including those for anti-entropy and probes. Range: 1 to
    /// 4,096. Unless you lower it, members with few requests get a reserve of another 192.
    ///
    /// Presets: 64.
    pub max_in_flight: usize,
}

impl RequestsConfig {
    /// Returns the largest frame that a driver must accept: [`max_frame`](Self::max_frame) plus 128 bytes for the
    /// headers of a call.
    #[must_use]
    pub const fn frame_limit(&self) -> usize {
        self.max_frame.saturating_add(128)
    }

    /// Returns how long a request may last if its caller waits longer than [`timeout`](Self::timeout): six times as
    /// long.
    #[must_use]
    pub const fn max_timeout(&self) -> Duration {
        self.timeout.saturating_mul(6)
    }
}

/// Limits of the output queues. A node drops and counts whatever does not fit.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueuesConfig {
    /// The maximum number of queued events without a payload. Range: 16 to 2^24.
    ///
    /// Events with a payload are limited separately, to half this number and to a total size of two frames or
    /// `broadcast.window_bytes`. A full retransmit buffer of topic messages always fits. Dropped events are reported as
    /// [`Event::Lagged`](crate::Event::Lagged).
    ///
    /// Presets: 2^16.
    pub max_events: usize,
    /// The maximum number of queued outgoing messages and replies. Range: 16 to 2^20.
    ///
    /// Each entry is sent as one or more datagrams. Rate-limited anti-entropy has a separate queue of the same size.
    ///
    /// Presets: 2^14.
    pub max_transmits: usize,
    /// The maximum number of pending operations of each kind. Range: 16 to 1,024.
    ///
    /// This bounds open queries and calls in each direction, cached responses, relayed probes, downloads and
    /// retransmission requests. Beyond it, commands fail with [`Busy`](crate::CommandError::Busy) and peers retry.
    ///
    /// Lower it only to save memory on a slow link. Fewer packets are then in flight, and the node remembers fewer
    /// verdicts, finished queries and encryption sessions, which protect against duplicates and replays.
    ///
    /// Presets: 2^10.
    pub max_pending: usize,
}

impl Config {
    /// Returns the default preset, which suits anything from a single rack to a cluster across continents.
    ///
    /// Its timeouts adapt to measured RTTs of up to 650 ms. A process can pause for up to five seconds without being
    /// marked as dead, or for two without [connection evidence](DetectorConfig::connection_evidence).
    ///
    /// Time until all members have detected a crash, over 100 simulated crashes with a one-way latency of 0.5 to 2 ms:
    ///
    /// - in a cluster of 5: median 3.1 s, worst 4.6 s;
    /// - in a cluster of 20: median 3.0 s, worst 4.4 s.
    ///
    /// With a one-way latency of 20 to 150 ms, detection takes about 5 s. Above 100 members, the time grows
    /// logarithmically with the cluster size.
    #[must_use]
    pub const fn lan() -> Self {
        Self {
            datagram_budget: 1_200,
            leave_timeout: Duration::from_secs(5),
            on_conflict: OnConflict::Report,
            members: MembersConfig { max: 1 << 17, retention: HOUR },
            keys: KeysConfig {
                max: 1 << 17,
                max_bytes: 256 << 20,
                max_per_member: 1_024,
                max_bytes_per_member: 4 << 20,
                max_value: 1 << 20,
                grace: HOUR,
                max_clock_drift: MINUTE,
            },
            broadcast: BroadcastConfig {
                max_payload: 1 << 20,
                window: Duration::from_secs(30),
                window_bytes: 8 << 20,
                max_origins: 1 << 12,
                hold: Duration::from_secs(30),
                min_rto: CENTI,
            },
            detector: DetectorConfig {
                kind: DetectorKind::Rings,
                probe_interval: Duration::from_secs(1),
                probe_timeout: Duration::from_millis(500),
                indirect_probes: 3,
                suspicion_timeout: Duration::from_millis(750),
                suspicion_max_mult: 6,
                max_local_health: 8,
                buddy_system: true,
                connection_evidence: true,
                isolation_timeout: None,
            },
            rumors: RumorsConfig {
                interval: Duration::from_millis(100),
                fanout: 3,
                coalesce_delay: Duration::from_millis(2),
            },
            repair: RepairConfig {
                interval: Duration::from_millis(200),
                bytes_per_second: 4 << 20,
            },
            join: JoinConfig {
                timeout: Duration::from_secs(10),
                reconnect_interval: Duration::from_secs(10),
            },
            requests: RequestsConfig {
                enabled: true,
                timeout: Duration::from_secs(10),
                max_frame: 1 << 20,
                max_in_flight: 64,
            },
            queues: QueuesConfig {
                max_events: 1 << 16,
                max_transmits: 1 << 14,
                max_pending: 1 << 10,
            },
        }
    }

    /// Returns the preset for low-bandwidth or very high-latency links.
    ///
    /// It sends a fifth as many probes as [`lan`](Self::lan), and tolerates long pauses and RTTs of several seconds.
    ///
    /// Time until all members have detected a crash, over 100 simulated crashes with a one-way latency of 20 to 150 ms:
    ///
    /// - in a cluster of 5: median 17.6 s, worst 28.9 s;
    /// - in a cluster of 20: median 17.1 s, worst 26.4 s.
    #[must_use]
    pub const fn wan() -> Self {
        let mut config = Self::lan();
        config.leave_timeout = Duration::from_secs(15);
        config.detector.probe_interval = Duration::from_secs(5);
        config.detector.probe_timeout = Duration::from_secs(3);
        config.detector.suspicion_timeout = Duration::from_millis(7_500);
        config.rumors.interval = Duration::from_millis(500);
        config.rumors.fanout = 4;
        config.rumors.coalesce_delay = Duration::from_millis(10);
        config.repair.interval = Duration::from_secs(1);
        config.repair.bytes_per_second = 1 << 20;
        config.join.timeout = Duration::from_secs(30);
        config.join.reconnect_interval = Duration::from_secs(30);
        config.requests.timeout = Duration::from_secs(30);
        config
    }

    /// Returns the preset for several nodes on one host, for tests and development.
    ///
    /// Time until all members have detected a crash, over 100 simulated crashes with a one-way latency of 0.02 to
    /// 0.1 ms:
    ///
    /// - in a cluster of 5: median 1.9 s, worst 3.1 s;
    /// - in a cluster of 20: median 2.2 s, worst 3.7 s.
    #[must_use]
    pub const fn local() -> Self {
        let mut config = Self::lan();
        config.leave_timeout = Duration::from_secs(2);
        config.detector.probe_timeout = Duration::from_millis(200);
        config.detector.indirect_probes = 1;
        config.detector.suspicion_timeout = Duration::from_secs(1);
        config.rumors.coalesce_delay = Duration::from_millis(1);
        config.repair.interval = Duration::from_millis(100);
        config.join.timeout = Duration::from_secs(3);
        config.join.reconnect_interval = Duration::from_secs(2);
        config.requests.timeout = Duration::from_secs(1);
        config
    }

    /// Returns the preset for up to 16 microcontrollers on a slow shared link with frames of `mtu` bytes.
    ///
    /// The [minimum MTU](Self::datagram_budget) depends on the attached protocols. The node uses no streams, so each
    /// value, call and response must fit in a frame. It differs from [`wan`](Self::wan) as follows:
    ///
    /// | | Limits | Times and rates |
    /// | --- | --- | --- |
    /// | Membership | 16 members | a probe every 20 s, a round of adverts every 10 s |
    /// | Keys | 64 keys, 4 KiB in total, 4 owned and 4 shared per member | tombstones for 10 min |
    /// | Topics | 1 KiB per message, a 12 KiB retransmit buffer, 32 publishers | retransmission after 12 s, for 170 s |
    /// | Queues | 64 events, 16 transmits, 16 pending operations | anti-entropy at 256 B/s |
    ///
    /// At most four messages of the largest size, or 32 of up to 32 bytes, may be in transit in the whole cluster.
    /// Beyond that, subscribers can get gaps.
    ///
    /// The times suit a bus of 38,400 baud. On a slower one, lengthen them in proportion or use fewer nodes.
    #[must_use]
    pub const fn embedded(mtu: usize) -> Self {
        let mut config = Self::wan();
        config.datagram_budget = mtu;
        config.leave_timeout = Duration::from_mins(2);
        config.members.max = 16;
        config.keys.max = 64;
        config.keys.max_bytes = 4 << 10;
        config.keys.max_per_member = 4;
        config.keys.max_bytes_per_member = 1 << 10;
        config.keys.max_value = 1 << 10;
        config.keys.grace = Duration::from_mins(10);
        config.broadcast = BroadcastConfig {
            max_payload: 1 << 10,
            window: Duration::from_secs(170),
            // At the minimum MTU, the largest message is charged 2,256 bytes. Four must fit into the three quarters
            // that incomplete messages may fill.
            window_bytes: 12 << 10,
            max_origins: 32,
            hold: Duration::from_secs(170),
            min_rto: Duration::from_secs(12),
        };
        config.detector.probe_interval = Duration::from_secs(20);
        config.detector.probe_timeout = Duration::from_secs(15);
        config.detector.indirect_probes = 2;
        config.detector.suspicion_timeout = Duration::from_secs(45);
        config.rumors = RumorsConfig {
            interval: Duration::from_secs(10),
            fanout: 2,
            coalesce_delay: Duration::from_secs(5),
        };
        config.repair = RepairConfig { interval: Duration::from_secs(20), bytes_per_second: 256 };
        config.join = JoinConfig { timeout: Duration::from_mins(2), reconnect_interval: MINUTE };
        config.requests.enabled = false;
        config.requests.max_frame = 4 << 10;
        config.requests.max_in_flight = 1;
        config.queues = QueuesConfig { max_events: 64, max_transmits: 16, max_pending: 16 };
        config
    }

    /// Selects SWIM with Lifeguard's three extensions, as in memberlist, with alpha = 5 and beta = 6 (Dadgar et al.,
    /// arXiv 1707.00788).
    #[must_use]
    pub const fn lifeguard(mut self) -> Self {
        self.detector.kind = DetectorKind::Swim;
        self.detector.suspicion_timeout = self.detector.probe_interval.saturating_mul(5);
        self.detector.suspicion_max_mult = 6;
        self
    }

    /// Selects plain SWIM, with alpha = 5, beta = 1, and neither local health awareness nor the buddy system.
    #[must_use]
    pub const fn swim(self) -> Self {
        let mut config = self.lifeguard();
        config.detector.suspicion_max_mult = 1;
        config.detector.max_local_health = 0;
        config.detector.buddy_system = false;
        config
    }

    /// Applies `change` to this configuration and returns the result.
    #[must_use]
    pub fn with(mut self, change: impl FnOnce(&mut Self)) -> Self {
        change(&mut self);
        self
    }

    /// Returns the final part of a retention period, which no peer can shorten, so that this node has time to spread
    /// the record.
    pub(crate) fn min_spread_time(&self, retention: Duration) -> Duration {
        (retention / 8).min(MINUTE).max(10 * self.rumors.interval)
    }

    /// Checks that every setting is within its valid range.
    ///
    /// # Errors
    ///
    /// Returns [`ConfigError::OutOfBounds`] for the first invalid setting.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let Self {
            members, keys, broadcast, detector, rumors, repair, join, requests, queues, ..
        } = self;
        check(self.datagram_budget, 116..=65_000, "datagram_budget", "116 to 65,000")?;
        check(self.leave_timeout, Duration::ZERO..=HOUR, "leave_timeout", "0 to 1 h")?;
        check(members.max, 2..=1 << 24, "members.max", "2 to 2^24")?;
        check(members.retention, SECOND..=720 * HOUR, "members.retention", "1 s to 30 days")?;
        check(keys.max, 0..=1 << 24, "keys.max", "0 to 2^24")?;
        check(keys.max_bytes as u64, 0..=1 << 40, "keys.max_bytes", "0 to 2^40")?;
        check(keys.max_per_member, 1..=1 << 20, "keys.max_per_member", "1 to 2^20")?;
        check(
            keys.max_bytes_per_member as u64,
            1_024..=1 << 40,
            "keys.max_bytes_per_member",
            "1 KiB to 2^40",
        )?;
        check(keys.max_value, 1..=1 << 24, "keys.max_value", "1 to 16 MiB")?;
        check(keys.grace, SECOND..=720 * HOUR, "keys.grace", "1 s to 30 days")?;
        check(
            keys.max_clock_drift,
            Duration::ZERO..=720 * HOUR,
            "keys.max_clock_drift",
            "0 to 30 days",
        )?;
        broadcast.validate()?;
        check(detector.probe_interval, 2 * MILLI..=HOUR, "detector.probe_interval", "2 ms to 1 h")?;
        check(
            detector.probe_timeout,
            MILLI..=detector.probe_interval * 4 / 5,
            "detector.probe_timeout",
            "1 ms to 4/5 of detector.probe_interval",
        )?;
        check(detector.indirect_probes, 0..=16, "detector.indirect_probes", "0 to 16")?;
        check(
            detector.suspicion_timeout,
            MILLI..=HOUR,
            "detector.suspicion_timeout",
            "1 ms to 1 h",
        )?;
        check(detector.suspicion_max_mult, 1..=100, "detector.suspicion_max_mult", "1 to 100")?;
        check(detector.max_local_health, 0..=32, "detector.max_local_health", "0 to 32")?;
        check(
            detector.isolation_timeout.unwrap_or_default(),
            Duration::ZERO..=720 * HOUR,
            "detector.isolation_timeout",
            "0 to 30 days",
        )?;
        check(rumors.interval, MILLI..=HOUR, "rumors.interval", "1 ms to 1 h")?;
        check(rumors.fanout, 1..=16, "rumors.fanout", "1 to 16")?;
        check(
            rumors.coalesce_delay,
            Duration::ZERO..=rumors.interval,
            "rumors.coalesce_delay",
            "0 to rumors.interval",
        )?;
        check(repair.interval, CENTI..=HOUR, "repair.interval", "10 ms to 1 h")?;
        check(repair.bytes_per_second, 16..=1 << 30, "repair.bytes_per_second", "16 B to 1 GiB")?;
        check(join.timeout, CENTI..=HOUR, "join.timeout", "10 ms to 1 h")?;
        check(join.reconnect_interval, CENTI..=HOUR, "join.reconnect_interval", "10 ms to 1 h")?;
        check(requests.timeout, CENTI..=10 * MINUTE, "requests.timeout", "10 ms to 10 min")?;
        check(requests.max_frame, 4_096..=1 << 24, "requests.max_frame", "4 KiB to 16 MiB")?;
        check(requests.max_in_flight, 1..=4_096, "requests.max_in_flight", "1 to 4,096")?;
        queues.validate()
    }
}

impl Default for Config {
    /// Returns [`Config::lan`].
    fn default() -> Self {
        Self::lan()
    }
}

impl BroadcastConfig {
    pub(crate) fn validate(&self) -> Result<(), ConfigError> {
        check(
            self.max_payload,
            1_024..=self.window_bytes / 4,
            "broadcast.max_payload",
            "1 KiB to a quarter of broadcast.window_bytes",
        )?;
        check(self.window, SECOND..=HOUR, "broadcast.window", "1 s to 1 h")?;
        check(
            self.window_bytes as u64,
            4_096..=1 << 40,
            "broadcast.window_bytes",
            "4 KiB to 2^40",
        )?;
        check(self.max_origins, 2..=1 << 20, "broadcast.max_origins", "2 to 2^20")?;
        check(self.hold, CENTI..=HOUR, "broadcast.hold", "10 ms to 1 h")?;
        check(self.min_rto, CENTI..=HOUR, "broadcast.min_rto", "10 ms to 1 h")
    }
}

impl QueuesConfig {
    pub(crate) fn validate(&self) -> Result<(), ConfigError> {
        check(self.max_events, 16..=1 << 24, "queues.max_events", "16 to 2^24")?;
        check(self.max_transmits, 16..=1 << 20, "queues.max_transmits", "16 to 2^20")?;
        check(self.max_pending, 16..=1_024, "queues.max_pending", "16 to 1,024")
    }
}

// Inlined, the ranges become constants, which is less code than passing them.
#[inline(always)]
pub(crate) fn check<T: PartialOrd>(
    value: T,
    range: core::ops::RangeInclusive<T>,
    field: &'static str,
    bounds: &'static str,
) -> Result<(), ConfigError> {
    if range.contains(&value) { Ok(()) } else { Err(ConfigError::OutOfBounds { field, bounds }) }
}

#[cfg(test)]
mod tests {
    use alloc::borrow::ToOwned;
    use alloc::collections::BTreeMap;
    use alloc::format;
    use alloc::string::{String, ToString};
    use alloc::vec::Vec;

    use super::*;

    /// The struct and the name of a field.
    type Field = (String, String);

    /// Returns the values of all fields as their `Debug` shows them.
    fn values(config: &Config) -> BTreeMap<Field, String> {
        let mut structs = Vec::new();
        let mut values = BTreeMap::new();
        for line in format!("{config:#?}").lines() {
            let line = line.trim().trim_end_matches(',');
            if let Some(opening) = line.strip_suffix(" {") {
                structs.push(opening.rsplit(' ').next().expect("a name").to_owned());
            } else if let Some((name, value)) = line.split_once(": ") {
                let group = structs.last().expect("a field stands in a struct").clone();
                values.insert((group, name.to_owned()), value.to_owned());
            } else {
                structs.pop();
            }
        }
        values
    }

    /// Returns the documentation of all fields, from the source.
    fn documentation() -> BTreeMap<Field, String> {
        let mut group = "";
        let mut text = String::new();
        let mut documentation = BTreeMap::new();
        for line in include_str!("config.rs").lines() {
            let line = line.trim();
            if let Some(more) = line.strip_prefix("///") {
                text += more;
            } else if let Some(rest) = line.strip_prefix("pub struct ") {
                group = rest.split(' ').next().expect("a name");
                text.clear();
            } else if let Some((name, _)) =
                line.strip_prefix("pub ").and_then(|rest| rest.split_once(": "))
            {
                let text = core::mem::take(&mut text);
                documentation.insert((group.to_owned(), name.to_owned()), text);
            }
        }
        documentation
    }

    /// Converts a value from its `Debug` form to that of the documentation.
    fn prose(name: &str, value: &str) -> String {
        let unit = value.find(|char: char| char.is_ascii_alphabetic()).unwrap_or(value.len());
        match (&value[..unit], &value[unit..]) {
            ("", word) => format!("`{word}`"),
            ("3600", "s") => "1 h".to_owned(),
            (number, "") => count(name, number.parse().expect("a number")),
            (number, unit) => format!("{number} {unit}"),
        }
    }

    fn count(name: &str, number: u32) -> String {
        match number {
            _ if ["bytes_per_second", "max_frame", "max_payload", "window_bytes"]
                .contains(&name) =>
            {
                format!("{} MiB", number >> 20)
            }
            0..1_000 => number.to_string(),
            _ if number.is_power_of_two() => format!("2^{}", number.ilog2()),
            _ => format!("{},{:03}", number / 1_000, number % 1_000),
        }
    }

    #[test]
    fn documentation_of_fields_states_preset_values() {
        let documentation = documentation();
        let [lan, wan, local] = [Config::lan(), Config::wan(), Config::local()].map(|c| values(&c));
        assert_eq!(lan.len(), 42, "all fields are found");
        for (field, lan) in &lan {
            let [lan, wan, local] =
                [lan, &wan[field], &local[field]].map(|value| prose(&field.1, value));
            let expected = if lan == wan && wan == local {
                format!(" Presets: {lan}.")
            } else {
                format!(" Presets: LAN {lan}, WAN {wan}, local {local}.")
            };
            let found = &documentation[field];
            assert!(found.ends_with(&expected), "{field:?} should say{expected} It says:{found}");
        }
    }

    #[test]
    fn presets_are_valid() {
        for preset in [Config::local(), Config::lan(), Config::wan(), Config::embedded(116)] {
            assert_eq!(preset.validate(), Ok(()));
            assert_eq!(preset.clone().lifeguard().validate(), Ok(()));
            assert_eq!(preset.swim().validate(), Ok(()));
        }
    }

    #[test]
    fn validate_names_field_out_of_bounds() {
        let long = Duration::from_secs(2);
        let config = Config::lan().with(|config| config.detector.probe_timeout = long);
        assert_eq!(
            config.validate(),
            Err(ConfigError::OutOfBounds {
                field: "detector.probe_timeout",
                bounds: "1 ms to 4/5 of detector.probe_interval"
            })
        );
    }
}
