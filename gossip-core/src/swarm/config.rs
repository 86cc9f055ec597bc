//! The identity and the configuration of a member.

use alloc::string::String;
use core::time::Duration;

use crate::config::check;
use crate::signed::Identity;
use crate::{BroadcastConfig, ConfigError, KeyRing, NodeId, QueuesConfig};

/// Description of a member of a swarm at its start.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Local {
    /// The id that others see as the origin of the member's messages.
    pub id: NodeId,
    /// The name of the swarm. Members of different swarms ignore each other.
    pub name: String,
    /// The encryption keys of the swarm. Without any, everybody who knows its name can join.
    pub key_ring: KeyRing,
    pub(super) identity: Option<Identity>,
}

impl Local {
    /// Describes a member of the swarm with the empty name.
    #[must_use]
    pub fn new(id: NodeId) -> Self {
        Self { id, name: String::new(), key_ring: KeyRing::default(), identity: None }
    }

    /// Sets the name of the swarm.
    #[must_use]
    pub fn name(self, name: impl Into<String>) -> Self {
        Self { name: name.into(), ..self }
    }

    /// Sets the encryption keys. The primary key encrypts all that the member sends, and any of them decrypts.
    #[must_use]
    pub fn key_ring(self, keys: impl Into<KeyRing>) -> Self {
        Self { key_ring: keys.into(), ..self }
    }

    /// Makes the member sign its messages, and refuse those that no origin has signed which the identity admits. The id
    /// becomes that of the identity. All members of a swarm sign, or none.
    #[cfg(feature = "signed")]
    #[must_use]
    pub fn signed(self, identity: Identity) -> Self {
        Self { id: identity.id(), identity: Some(identity), ..self }
    }
}

/// The configuration of a member of a swarm. All members should share one.
///
/// There are no presets, because timeouts follow the RTTs that a member measures.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Config {
    /// Largest datagram to send, in bytes; 512 to 65,000. A member cannot pass on what others published with a larger
    /// one. Default: 1,200.
    pub datagram_budget: usize,
    /// Time between two pings while a member keeps messages; 10 ms to 1 min. These pings find the messages that it has
    /// missed. A peer that leaves eight in a row unanswered is dropped. Default: 500 ms.
    pub ping_interval: Duration,
    /// Time between two pings to the same peer while the swarm is idle; `ping_interval` to 10 min. Keep it well below
    /// the timeout of NAT mappings. Of the peers that see it at a public address, a member pings only five in this
    /// time. Default: 20 s.
    pub keep_alive: Duration,
    /// Number of [leaves](super::Swarm::is_leaf) that this member serves as a hub; 0 to 4,096. It uploads each message
    /// once for each of them. Default: 1,024.
    pub max_leaves: usize,
    /// Time between two attempts to reach a lost peer; `ping_interval` to 1 h. These attempts heal partitions. A peer
    /// that may have missed a kept message is retried sooner. Default: 10 s.
    pub reconnect_interval: Duration,
    /// Longest time that leaving may take; 0 to 1 h. A large payload must be able to leave within it, at the rate of
    /// `bytes_per_second`. Default: 5 s.
    pub leave_timeout: Duration,
    /// Rate at which this member publishes, with 256 bytes for each datagram besides its payload; 4 KiB to 1 GiB.
    /// Nobody knows the slowest member of a swarm, so choose what that one can take. A quarter of
    /// `broadcast.window_bytes` counts at most, so that there is time for repair, and no more than `max_origin_rate` or
    /// `max_peer_rate`. A payload must leave within half of `broadcast.window`, so a low rate lowers its limit.
    /// Default: 1 MiB.
    pub bytes_per_second: u32,
    /// Bytes per second that this member accepts of one origin, counted as `bytes_per_second` is, after a burst of one
    /// `broadcast.window`; at least 4 KiB. The excess arrives later, or becomes a gap. Default: `None`, which is 4 MiB
    /// or half of `broadcast.window_bytes`, whichever is more.
    pub max_origin_rate: Option<u32>,
    /// The same for all copies from one peer, after a burst of one second. One peer may bring the messages of all
    /// origins. Default: `None`, which is eight times the default for an origin.
    pub max_peer_rate: Option<u32>,
    /// Whether the messages of others wait for the application to [validate](super::Swarm::judge) them before they are
    /// forwarded. Default: `false`.
    pub judge: bool,
    /// Sizes of messages, and the window in which they are kept. An origin does not learn who has its messages, so it
    /// keeps them as it keeps those of others. A payload of another member above `max_payload` becomes a gap. Default:
    /// as for a node.
    pub broadcast: BroadcastConfig,
    /// Bounds of the output queues. Default: as for a node, but 160,000 events.
    pub queues: QueuesConfig,
}

impl Default for Config {
    fn default() -> Self {
        let crate::Config { datagram_budget, leave_timeout, broadcast, queues, .. } =
            crate::Config::lan();
        Self {
            datagram_budget,
            ping_interval: Duration::from_millis(500),
            keep_alive: Duration::from_secs(20),
            max_leaves: 1_024,
            reconnect_interval: Duration::from_secs(10),
            leave_timeout,
            bytes_per_second: 1 << 20,
            max_origin_rate: None,
            max_peer_rate: None,
            judge: false,
            broadcast,
            queues: QueuesConfig { max_events: 160_000, ..queues },
        }
    }
}

impl Config {
    /// Applies `change` and returns the result.
    #[must_use]
    pub fn with(mut self, change: impl FnOnce(&mut Self)) -> Self {
        change(&mut self);
        self
    }

    /// Returns the bytes per second that a member publishes at most.
    pub(super) fn publish_rate(&self) -> u32 {
        let repairable = self.broadcast.window_bytes as u64 / 4;
        let accepted = self.origin_rate().min(self.peer_rate());
        u64::from(self.bytes_per_second).min(repairable).min(accepted) as u32
    }

    pub(super) fn origin_rate(&self) -> u64 {
        self.max_origin_rate.map_or(self.default_origin_rate(), u64::from)
    }

    pub(super) fn peer_rate(&self) -> u64 {
        self.max_peer_rate.map_or(8 * self.default_origin_rate(), u64::from)
    }

    /// Returns at least twice what a member with this window, or the default one, can publish.
    fn default_origin_rate(&self) -> u64 {
        (self.broadcast.window_bytes as u64 / 2).max(4 << 20)
    }

    /// Checks that every field is within its bounds.
    ///
    /// # Errors
    ///
    /// [`ConfigError::OutOfBounds`] names the first field that is not, and its bounds.
    pub fn validate(&self) -> Result<(), ConfigError> {
        const MINUTE: Duration = Duration::from_secs(60);
        let ping = self.ping_interval;
        check(self.datagram_budget, 512..=65_000, "datagram_budget", "512 to 65,000")?;
        check(ping, Duration::from_millis(10)..=MINUTE, "ping_interval", "10 ms to 1 min")?;
        check(self.keep_alive, ping..=10 * MINUTE, "keep_alive", "ping_interval to 10 min")?;
        check(
            self.reconnect_interval,
            ping..=60 * MINUTE,
            "reconnect_interval",
            "ping_interval to 1 h",
        )?;
        check(self.max_leaves, 0..=4_096, "max_leaves", "0 to 4,096")?;
        check(self.leave_timeout, Duration::ZERO..=60 * MINUTE, "leave_timeout", "0 to 1 h")?;
        check(self.bytes_per_second, 1 << 12..=1 << 30, "bytes_per_second", "4 KiB to 1 GiB")?;
        check(self.origin_rate(), 1 << 12..=u64::MAX, "max_origin_rate", "at least 4 KiB")?;
        check(self.peer_rate(), 1 << 12..=u64::MAX, "max_peer_rate", "at least 4 KiB")?;
        self.broadcast.validate()?;
        self.queues.validate()
    }
}
