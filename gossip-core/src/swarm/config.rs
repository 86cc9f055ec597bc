//! The identity and the configuration of a member.

use alloc::string::String;
use core::time::Duration;

use crate::config::check;
use crate::signed::Identity;
use crate::{BroadcastConfig, ConfigError, KeyRing, NodeId, QueuesConfig};

/// The identity with which a member starts: its id, its swarm and its keys.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Local {
    /// The id that other members see as the publisher of this member's messages.
    pub id: NodeId,
    /// The name of the swarm. Members of different swarms ignore each other.
    pub name: String,
    /// The swarm's encryption keys. If the keyring is empty, anyone who knows the swarm's name can join.
    #[doc(alias = "encryption")]
    pub key_ring: KeyRing,
    pub(super) identity: Option<Identity>,
}

impl Local {
    /// Creates the description of a member with this id, an empty swarm name and no encryption.
    #[must_use]
    pub fn new(id: NodeId) -> Self {
        Self { id, name: String::new(), key_ring: KeyRing::default(), identity: None }
    }

    /// Sets the name of the swarm.
    #[must_use]
    pub fn name(self, name: impl Into<String>) -> Self {
        Self { name: name.into(), ..self }
    }

    /// Sets the encryption keys. The primary key encrypts everything that the member sends, and all keys decrypt.
    #[must_use]
    #[doc(alias = "encryption")]
    pub fn key_ring(self, keys: impl Into<KeyRing>) -> Self {
        Self { key_ring: keys.into(), ..self }
    }

    /// Enables signed mode, and replaces the id with the identity's id.
    ///
    /// The member signs its messages, and accepts only messages that are signed by a publisher that the identity
    /// admits. Either all members of a swarm sign, or none do.
    ///
    /// A signature does not cover a message's age, so an attacker can replay an old message to a member that does not
    /// remember its publisher. Put a timestamp into the payload if that matters.
    #[cfg(feature = "signed")]
    #[must_use]
    pub fn signed(self, identity: Identity) -> Self {
        Self { id: identity.id(), identity: Some(identity), ..self }
    }
}

/// The configuration of a swarm member.
///
/// All members should use the same configuration. There are no presets, because timeouts adapt to the measured RTTs.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Config {
    /// The maximum size of an outgoing datagram, in bytes.
    ///
    /// A member cannot forward messages that were published with a larger setting. Range: 512 to 65,000. Default:
    /// 1,200.
    pub datagram_budget: usize,
    /// The interval between pings while the member or its peers may be missing messages.
    ///
    /// These pings detect missed messages. Without a sign of loss, a member that retains messages sends up to four
    /// times fewer. A peer that misses eight pings in a row is dropped. Range: 10 ms to 1 min. Default: 500 ms.
    pub ping_interval: Duration,
    /// The interval between pings to the same peer while the swarm is idle.
    ///
    /// Keep it well below the timeout of NAT mappings. A member with a public address pings at most five peers per
    /// interval. Range: `ping_interval` to 10 min. Default: 20 s.
    pub keep_alive: Duration,
    /// The maximum number of [leaves](super::Swarm::is_leaf) that this member serves as a hub.
    ///
    /// Each leaf costs up to one upload of every message. Range: 0 to 4,096. Default: 1,024.
    pub max_leaves: usize,
    /// The interval between attempts to reach a lost peer, which heal partitions.
    ///
    /// A member retries its last eight lost peers for a day. A peer that may have missed a retained message is retried
    /// sooner. Range: `ping_interval` to 1 h. Default: 10 s.
    pub reconnect_interval: Duration,
    /// The maximum duration of a graceful leave. It restarts while peers acknowledge a burst from the send buffer.
    ///
    /// Allow enough time to send your largest payload at `bytes_per_second`. Range: 0 to 1 h. Default: 5 s.
    pub leave_timeout: Duration,
    /// The rate limit for publishing, in bytes per second. Each datagram counts as its payload plus 256 bytes.
    ///
    /// A publisher gets no backpressure from slow members, so choose a rate that the swarm's slowest member can
    /// sustain. The effective rate is capped at `max_origin_rate`, at `max_peer_rate`, and at a quarter of
    /// `broadcast.window_bytes`, which leaves time for retransmissions. A payload must be sent within half of
    /// `broadcast.window`, so a low rate also lowers the maximum payload size.
    ///
    /// Range: 4 KiB to 1 GiB. Default: 1 MiB, which is about 3,000 small messages.
    pub bytes_per_second: u32,
    /// The rate limit for messages from one publisher, counted like `bytes_per_second`.
    ///
    /// The limit allows a burst of one `broadcast.window`. Excess messages arrive later or become a gap. Minimum: 4
    /// KiB. Default: `None`, which means 4 MiB or half of `broadcast.window_bytes`, whichever is greater.
    pub max_origin_rate: Option<u32>,
    /// The rate limit for all messages received from one peer, counted like `bytes_per_second`.
    ///
    /// The limit allows a burst of one second. A single peer may relay the messages of all publishers. Minimum: 4 KiB.
    /// Default: `None`, which means eight times the default of `max_origin_rate`.
    pub max_peer_rate: Option<u32>,
    /// Whether your application must [validate](super::Swarm::judge) other members' messages before they are delivered
    /// and forwarded.
    ///
    /// A message that is not validated within `broadcast.window` becomes a gap. So does the oldest missing range of
    /// a publisher that has more than 1,024. Default: `false`.
    #[doc(alias = "validate")]
    pub judge: bool,
    /// The message size limit and the retransmit buffer.
    ///
    /// A publisher does not learn who has received its messages, so it retains them just like other members' messages.
    /// A received payload above `max_payload` becomes a gap. Each publisher that a member remembers (`max_origins`)
    /// takes about 600 bytes. Default: the same as for a node.
    pub broadcast: BroadcastConfig,
    /// The limits of the output queues. Default: the same as for a node, but with 160,000 events.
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
            // One arrival or validation result can release a whole window of messages at once.
            queues: QueuesConfig { max_events: 160_000, ..queues },
        }
    }
}

impl Config {
    /// Applies `change` to the configuration and returns it.
    #[must_use]
    pub fn with(mut self, change: impl FnOnce(&mut Self)) -> Self {
        change(&mut self);
        self
    }

    /// Returns the effective rate limit for publishing, in bytes per second.
    pub(super) fn publish_rate(&self) -> u32 {
        // One publisher then takes at least four seconds to fill a retransmit buffer.
        let repairable = self.broadcast.window_bytes as u64 / 4;
        // Receivers with the same configuration would drop anything faster.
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
    /// Returns [`ConfigError::OutOfBounds`] with the name and the bounds of the first invalid field.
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

#[cfg(test)]
mod tests;
