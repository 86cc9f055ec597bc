//! The configuration of a node, grouped by module, and three presets.

use core::time::Duration;

use crate::ConfigError;

const MILLI: Duration = Duration::from_millis(1);
const CENTI: Duration = Duration::from_millis(10);
const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3_600);

/// The configuration of a node. All nodes of a cluster should share one.
///
/// Each field states its unit or bounds, and its values in the presets [`lan`](Self::lan),
/// [`wan`](Self::wan) and [`local`](Self::local). Start from a preset and change fields:
///
/// ```
/// use gossip_core::Config;
///
/// let config = Config::lan().with(|config| config.requests.enabled = false);
/// assert_eq!(config.validate(), Ok(()));
/// ```
///
/// Semantic versioning covers only this use: the struct and its groups are `#[non_exhaustive]`, and a
/// new field is no breaking change. A minor release may change the values of a preset, and the
/// changelog names each change.
///
/// The presets use the probe times of HashiCorp memberlist, which have proven themselves, and a
/// detector that reaches a verdict sooner. [`Config::lifeguard`] and [`Config::swim`] select
/// memberlist's detector and plain SWIM, for comparison.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Config {
    /// Largest datagram to send, in bytes; 256 to 65,000. Keep it below the path's MTU: a
    /// fragmented datagram is lost if any fragment is. A node leaves 44 of these bytes unused,
    /// reserved for encryption. Presets: 1,200.
    pub datagram_budget: usize,
    /// Longest time that leaving may take; 0 to 1 h. A node waits for up to 92 % of it until peers have its
    /// messages and shared keys. Presets: LAN 5 s, WAN 15 s, local 2 s.
    pub leave_timeout: Duration,
    /// Reaction to another process with this node's id. Presets: `Report`.
    pub on_conflict: OnConflict,
    /// Member table.
    pub members: MembersConfig,
    /// Replicated keys.
    pub keys: KeysConfig,
    /// Messages to all members.
    pub broadcast: BroadcastConfig,
    /// Failure detection.
    pub detector: DetectorConfig,
    /// Rumours.
    pub rumors: RumorsConfig,
    /// Repair of what rumours missed.
    pub repair: RepairConfig,
    /// Joining and reconnecting.
    pub join: JoinConfig,
    /// Requests.
    pub requests: RequestsConfig,
    /// Bounds of the output queues.
    pub queues: QueuesConfig,
}

/// Reaction to another process that claims this node's id, answers at another address, and has the
/// better claim.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum OnConflict {
    /// Report the conflict and go on. Both processes surpass each other's claim, after pauses that
    /// grow to about a minute. The right choice where nothing authenticates peers, because anybody
    /// can claim an id.
    #[default]
    Report,
    /// Report the conflict and stop. The right choice where only trusted nodes can send.
    Stop,
}

/// Bounds of the member table.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MembersConfig {
    /// Capacity of the table, departed members included; 2 to 2^24. A full table drops departed
    /// members, and suspects that have never answered, for live newcomers. It refuses newcomers if
    /// it finds none to drop. Bounds the memory. Presets: 2^17.
    pub max: u32,
    /// Time for which a node remembers departed members (dead or left); 1 s to 30 days. Choose it
    /// longer than any partition that should heal without a trace. Costs memory. Presets: 1 h.
    pub retention: Duration,
}

/// Replicated keys. All nodes of a cluster should have the same values here.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeysConfig {
    /// Number of keys of all members together; 0 to 2^24. Beyond it, this node's application can set no new one, and
    /// the node takes an eighth more from others. Removed keys do not count. Presets: 2^17.
    pub max: u32,
    /// Bytes of all keys and values; 0 to 2^40. Presets: 2^28.
    pub max_bytes: usize,
    /// Number of keys that one member may own, and as many shared keys that it may create; 1 to 2^20. Removed keys do
    /// not count. Presets: 2^10.
    pub max_per_member: u32,
    /// Bytes of these keys and values; 1 KiB to 2^40. Presets: 2^22.
    pub max_bytes_per_member: usize,
    /// Largest value in bytes; 1 to 16 MiB. A value must also fit into a frame
    /// ([`RequestsConfig::max_frame`]) or, without requests, into a datagram.
    /// Presets: 2^20.
    pub max_value: usize,
    /// Time for which a tombstone spreads the news that a key was removed; 1 s to 30 days. The key stays away for ever.
    /// Presets: 1 h.
    pub grace: Duration,
    /// Time by which the wall clocks of members may differ without a report; 0 to 30 days. Presets: 60 s.
    pub max_clock_drift: Duration,
}

/// Messages to all members.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BroadcastConfig {
    /// Largest payload of a published message, in bytes; 1 KiB to a quarter of `window_bytes`.
    /// Presets: 1 MiB.
    pub max_payload: usize,
    /// Time for which a node keeps messages for members that lack them; 1 s to 1 h. A member that was
    /// away for longer sees a gap. Presets: 30 s.
    pub window: Duration,
    /// Bytes of the own messages that a node keeps, and as many of others', 112 for each besides its payload;
    /// 4 KiB to 2^40. If they come faster, it keeps them for less time, but its own ones until all members
    /// have them: this bounds how much it publishes at once. Presets: 8 MiB.
    pub window_bytes: usize,
    /// Number of publishers that a node remembers, each start counted apart; 2 to 2^20. Beyond it, all members forget
    /// those that were silent for a window, and report a gap from 0 to 0. So all should have the same value. If more
    /// publish within a window, a node may report a message twice. Presets: 2^12.
    pub max_origins: u32,
    /// Longest time for which a message waits for those before it; 10 ms to 1 h, of which `window` counts at
    /// most. A shorter one trades missing messages for a bounded delay. Presets: 30 s.
    pub hold: Duration,
}

/// Failure detection: the schedule of probes, their effort and the evidence for a verdict.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DetectorConfig {
    /// Algorithm of the detector. Presets: `Rings`.
    pub kind: DetectorKind,
    /// Time between two probes; 2 ms to 1 h. The main trade-off between detection time and traffic.
    /// Presets: LAN 1 s, WAN 5 s, local 1 s.
    pub probe_interval: Duration,
    /// Time that a probe waits for a direct ack before it goes through relays; 1 ms to 4/5 of
    /// `probe_interval`. With [`DetectorKind::Rings`] it is half as long for a near member, and longer
    /// for a far one, whose round trip may take up to 4/3 of it. Presets: LAN 500 ms, WAN 3 s, local
    /// 200 ms.
    pub probe_timeout: Duration,
    /// Number of relays per indirect probe; 0 to 16. Presets: LAN 3, WAN 3, local 1.
    pub indirect_probes: u8,
    /// Minimum suspicion timeout in a cluster of ten; 1 ms to 1 h. It grows with log10 of the
    /// cluster's size. Larger values give fewer false verdicts and later ones. In Lifeguard's terms
    /// it is alpha times `probe_interval`. A suspicion lasts for three probes at least: three times
    /// `probe_timeout`, and with [`DetectorKind::Rings`] up to six times at long round trips. A member
    /// survives a pause that is as long.
    /// Presets: LAN 750 ms, WAN 7.5 s, local 1 s.
    pub suspicion_timeout: Duration,
    /// Factor by which the timeout of an unconfirmed suspicion exceeds the minimum; 1 to 100
    /// (Lifeguard's beta). With 1, confirmations do not shorten a suspicion. Presets: 6.
    pub suspicion_max_mult: u8,
    /// Worst local health score; 0 to 32. A node at score s multiplies its timeouts by s + 1. With
    /// 0, Lifeguard's local health is off. Presets: 8.
    pub max_local_health: u8,
    /// Whether a ping tells a suspect about the suspicion (Lifeguard's buddy system), which adds at
    /// least 12 bytes to such a ping. Without it, suspects hear later and more of them die falsely.
    /// A watcher of [`DetectorKind::Rings`] always tells its suspect. Presets: `true`.
    pub buddy_system: bool,
}

/// Algorithm of failure detection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum DetectorKind {
    /// SWIM (Das, Gupta, Motivala, DSN 2002), optionally with Lifeguard's extensions.
    ///
    /// - Each interval, a node probes the next member of a shuffled list with one ping, then
    ///   through relays.
    /// - Any node whose suspicion timeout expires declares the suspect dead.
    Swim,
    /// Eight fixed watchers per member, on eight rings. It costs as many probes as SWIM.
    ///
    /// - *Schedule*: watchers have appointments, so a crash meets its first ping after half an
    ///   interval on average and after one interval at most.
    /// - *Escalation*: a probe sends three to five pings, then three rounds of indirect probes.
    /// - *Confirmation*: the other watchers of a suspect probe it at once.
    /// - *Verdict*: a watcher may declare a suspect dead after its own probe failed twice,
    ///   another member accused the suspect, and this watcher heard from other members in the
    ///   same period.
    /// - *Flapping*: a member that refuted an accusation in the last ten minutes is pinged longer
    ///   before the next accusation. The addition is twice `probe_timeout`, or a third of the
    ///   minimum suspicion timeout if that is longer, and grows threefold after a second
    ///   refutation. A crash of such a member is detected later by the same time.
    #[default]
    Rings,
}

/// Spreading of changed records.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RumorsConfig {
    /// Time between two rounds of a rumour; 1 ms to 1 min. Presets: LAN 100 ms, WAN 500 ms, local
    /// 100 ms.
    pub interval: Duration,
    /// Number of random members that receive a rumour per round; 1 to 16. Presets: LAN 3, WAN 4,
    /// local 3.
    pub fanout: u8,
    /// Time for which a new rumour waits for others before the node forwards them together; 0 to
    /// `interval`. Larger values give fewer datagrams and later ones. Presets: LAN 2 ms, WAN 10 ms,
    /// local 1 ms.
    pub coalesce_delay: Duration,
}

/// Comparison of tables and exchange of the records that differ.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RepairConfig {
    /// Time between two comparisons with random members while a node catches up after a join, and
    /// the minimum time between two repairs; 10 ms to 1 h. Presets: LAN 200 ms, WAN 1 s, local 100
    /// ms.
    pub interval: Duration,
    /// Pace of repair by datagrams, in bytes per second; 64 KiB to 1 GiB.
    ///
    /// The node drops what does not leave in time, and the receiver requests it again. Larger
    /// values serve nodes that lack much, and joins of thousands of nodes, sooner. Smaller values
    /// lose less on slow paths and in small socket buffers. Requests follow the pace of their
    /// carrier instead. Presets: LAN 4 MiB, WAN 1 MiB, local 4 MiB.
    pub bytes_per_second: u32,
}

/// Joining and reconnecting.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct JoinConfig {
    /// Time for which a join waits for its seeds; 10 ms to 1 h. Presets: LAN 10 s, WAN 30 s, local
    /// 3 s.
    pub timeout: Duration,
    /// Time between two attempts to reach a dead member or an absent seed; 10 ms to 1 h. These
    /// attempts heal partitions. Presets: LAN 10 s, WAN 30 s, local 2 s.
    pub reconnect_interval: Duration,
}

/// Requests: a frame there and a frame back over a reliable carrier such as TCP.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RequestsConfig {
    /// Whether the driver can carry requests. Without them everything works by datagrams, and bulk
    /// takes longer. Presets: `true`.
    pub enabled: bool,
    /// Time after which a request fails; 10 ms to 10 min. Presets: LAN 10 s, WAN 30 s, local 1 s.
    pub timeout: Duration,
    /// Largest request or reply frame, in bytes; 4 KiB to 16 MiB. Larger exchanges are split into
    /// pages. A call and its answer may have as many bytes of payload, so drivers accept frames of up to
    /// [`frame_limit`](Self::frame_limit). Presets: 1 MiB.
    pub max_frame: usize,
    /// Number of own requests in flight; 1 to 4,096. Presets: 64.
    pub max_in_flight: usize,
}

impl RequestsConfig {
    /// Returns the length of the longest frame: [`max_frame`](Self::max_frame), and 128 bytes for the headers of a
    /// call.
    #[must_use]
    pub const fn frame_limit(&self) -> usize {
        self.max_frame.saturating_add(128)
    }
}

/// Bounds of the output queues.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueuesConfig {
    /// Number of queued events without payloads; 16 to 2^24. Half as many payloads may wait
    /// besides, of at most two frames or `broadcast.window_bytes` in all, and always a whole window of messages to
    /// all members. The node drops and counts further ones. Presets: 2^16.
    pub max_events: usize,
    /// Number of queued messages and replies; 16 to 2^20. Each leaves in one or several datagrams.
    /// As many again may wait for the pace of repair. The node drops and counts further ones.
    /// Presets: 2^14.
    pub max_transmits: usize,
}

impl Config {
    /// Returns the preset for all networks from a rack to five continents. It is the default. Its times
    /// follow the round trips that a node measures, up to 650 ms.
    ///
    /// Time until all members know of a crash, of 100 simulated crashes with 0.5 to 2 ms one way:
    ///
    /// - in a cluster of 5: median 2.7 s, worst 5.5 s;
    /// - in a cluster of 20: median 2.6 s, worst 3.9 s.
    ///
    /// With 20 to 150 ms it takes 5 s. Above 100 members the time grows with the logarithm of their number.
    #[must_use]
    pub const fn lan() -> Self {
        Self {
            datagram_budget: 1_200,
            leave_timeout: Duration::from_secs(5),
            on_conflict: OnConflict::Report,
            members: MembersConfig { max: 1 << 17, retention: Duration::from_secs(3_600) },
            keys: KeysConfig {
                max: 1 << 17,
                max_bytes: 256 << 20,
                max_per_member: 1_024,
                max_bytes_per_member: 4 << 20,
                max_value: 1 << 20,
                grace: Duration::from_secs(3_600),
                max_clock_drift: Duration::from_secs(60),
            },
            broadcast: BroadcastConfig {
                max_payload: 1 << 20,
                window: Duration::from_secs(30),
                window_bytes: 8 << 20,
                max_origins: 1 << 12,
                hold: Duration::from_secs(30),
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
            queues: QueuesConfig { max_events: 1 << 16, max_transmits: 1 << 14 },
        }
    }

    /// Returns the preset for thin or slow links: it sends a fifth of the probes, and bears round trips
    /// of seconds and long pauses.
    ///
    /// Time until all members know of a crash, of 100 simulated crashes with 20 to 150 ms one way:
    ///
    /// - in a cluster of 5: median 18.7 s, worst 32.6 s;
    /// - in a cluster of 20: median 17.4 s, worst 28.6 s.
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

    /// Returns the preset for several nodes on one host, over loopback, as in tests and on the machine
    /// of a developer.
    ///
    /// Time until all members know of a crash, of 100 simulated crashes with 0.02 to 0.1 ms one way:
    ///
    /// - in a cluster of 5: median 1.9 s, worst 4.1 s;
    /// - in a cluster of 20: median 2.0 s, worst 3.0 s.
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

    /// Selects SWIM with Lifeguard's three extensions, as in memberlist: alpha is 5, beta 6
    /// (Dadgar et al., arXiv 1707.00788).
    #[must_use]
    pub const fn lifeguard(mut self) -> Self {
        self.detector.kind = DetectorKind::Swim;
        self.detector.suspicion_timeout = self.detector.probe_interval.saturating_mul(5);
        self.detector.suspicion_max_mult = 6;
        self
    }

    /// Selects plain SWIM: alpha is 5, beta 1, without local health and the buddy system.
    #[must_use]
    pub const fn swim(self) -> Self {
        let mut config = self.lifeguard();
        config.detector.suspicion_max_mult = 1;
        config.detector.max_local_health = 0;
        config.detector.buddy_system = false;
        config
    }

    /// Applies `change` and returns the result.
    #[must_use]
    pub fn with(mut self, change: impl FnOnce(&mut Self)) -> Self {
        change(&mut self);
        self
    }

    /// Returns the last part of a retention, which no peer can cut short, so that this node can spread the record.
    pub(crate) fn min_spread_time(&self, retention: Duration) -> Duration {
        (retention / 8).min(Duration::from_secs(60)).max(10 * self.rumors.interval)
    }

    /// Checks that every field is within its bounds.
    ///
    /// # Errors
    ///
    /// [`ConfigError::OutOfBounds`] names the first field that is not, and its bounds.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let Self {
            members, keys, broadcast, detector, rumors, repair, join, requests, queues, ..
        } = self;
        check(self.datagram_budget, 256..=65_000, "datagram_budget", "256 to 65,000")?;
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
        check(rumors.interval, MILLI..=MINUTE, "rumors.interval", "1 ms to 1 min")?;
        check(rumors.fanout, 1..=16, "rumors.fanout", "1 to 16")?;
        check(
            rumors.coalesce_delay,
            Duration::ZERO..=rumors.interval,
            "rumors.coalesce_delay",
            "0 to rumors.interval",
        )?;
        check(repair.interval, CENTI..=HOUR, "repair.interval", "10 ms to 1 h")?;
        check(
            repair.bytes_per_second,
            1 << 16..=1 << 30,
            "repair.bytes_per_second",
            "64 KiB to 1 GiB",
        )?;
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
        check(self.hold, CENTI..=HOUR, "broadcast.hold", "10 ms to 1 h")
    }
}

impl QueuesConfig {
    pub(crate) fn validate(&self) -> Result<(), ConfigError> {
        check(self.max_events, 16..=1 << 24, "queues.max_events", "16 to 2^24")?;
        check(self.max_transmits, 16..=1 << 20, "queues.max_transmits", "16 to 2^20")
    }
}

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
        assert_eq!(lan.len(), 38, "all fields are found");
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
        for preset in [Config::local(), Config::lan(), Config::wan()] {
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
