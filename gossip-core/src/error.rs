//! Error types for network input, commands and configuration.

use core::fmt::{self, Debug};

use crate::id::SealKeyId;

/// The reason why a node rejected a datagram or frame.
///
/// A driver can ignore this error. The rejected input has no effect, except that it is counted in
/// [`Stats::rejected`](crate::Stats::rejected) and may determine the outcome of a join.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, thiserror::Error)]
#[non_exhaustive]
pub enum Reject {
    /// The packet is shorter than the packet header (the *envelope*).
    #[error("packet too short")]
    TooShort,
    /// The frame exceeds the limit set by [`RequestsConfig::max_frame`](crate::RequestsConfig::max_frame), or the
    /// datagram exceeds 65,535 bytes.
    #[error("packet exceeds 65,535 bytes or `requests.max_frame` (default 1 MiB)")]
    TooLong,
    /// The packet uses an unsupported major version of the wire protocol.
    #[error("unsupported protocol version {0}")]
    Version(u8),
    /// The packet header has unknown flags.
    #[error("unknown header flags {0:#06b}")]
    Flags(u8),
    /// The packet belongs to another cluster.
    #[error("packet from another cluster")]
    Cluster,
    /// The checksum is wrong: the packet was corrupted, or its sender does not know the cluster name.
    #[error("checksum mismatch")]
    Damaged,
    /// The packet is plaintext, but this node requires encryption or has already received encrypted packets from the
    /// sender.
    #[error("packet is not encrypted")]
    Unsealed,
    /// The packet is encrypted with a key that is not in this node's keyring.
    #[error("encrypted with unknown key {0}")]
    UnknownKey(SealKeyId),
    /// The packet names this encryption key but failed authentication: it was modified, or created without the key.
    #[error("decryption with key {0} failed")]
    Forged(SealKeyId),
    /// The encrypted packet is a replay, or is too old for replay protection to check.
    #[error("replayed packet")]
    Replayed,
    /// The packet contains a message of a known kind that cannot be decoded.
    #[error("malformed message of kind {kind:#04x}")]
    Malformed {
        /// The message kind, or 0xff if the framing itself is invalid.
        kind: u8,
    },
    /// The frame replies to a request that is not in flight.
    #[error("reply to an unknown request")]
    Unexpected,
    /// This node has left, was shut down, or stopped after an id conflict.
    #[error("this node has stopped")]
    Stopped,
}

/// The reason why a command failed. A failed command has no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, thiserror::Error)]
#[non_exhaustive]
pub enum CommandError {
    /// The payload, value, metadata or encoded address is too large.
    #[error("larger than the limit of {limit} bytes")]
    TooLarge {
        /// The maximum size, in bytes.
        limit: usize,
    },
    /// The member is not in this node's member list.
    #[error("unknown member")]
    UnknownMember,
    /// The address cannot identify a node; see [`Address::is_assignable`](crate::Address::is_assignable).
    #[error("{NOT_ASSIGNABLE}")]
    NotAssignable,
    /// The member is dead or has left.
    #[error("the member is dead or has left")]
    NotLive,
    /// The recipient is this node. When you send to all members, skip [`Node::local`](crate::Node::local).
    #[error("cannot send to the local node")]
    Ourselves,
    /// The member is live. Only an [isolated](crate::Node::is_isolated) node can forget a live peer.
    #[error("the member is still live")]
    Live,
    /// This node's metadata is not in the [`Tags`](crate::Tags) format. Clear it with
    /// [`Node::set_meta`](crate::Node::set_meta) before you set tags.
    #[error("metadata is not in tag format; clear it first")]
    NotTags,
    /// The command needs a stream transport, but [`RequestsConfig::enabled`](crate::RequestsConfig::enabled) is
    /// `false`.
    #[error("streams are disabled (`requests.enabled`)")]
    RequestsDisabled,
    /// The key is empty, is longer than [`MAX_KEY`](crate::MAX_KEY) bytes, or does not fit in a datagram.
    #[error(
        "a key must have 1 to 255 bytes, and without streams at most `datagram_budget` minus 106"
    )]
    KeyLength,
    /// The key is reserved for internal use.
    #[error("key is reserved for internal use")]
    KeyReserved,
    /// The write would exceed this member's quota or the cluster-wide limit in [`KeysConfig`](crate::KeysConfig).
    /// [`Keys::exceeded_limit`](crate::Keys::exceeded_limit) returns the specific limit.
    #[error(
        "key limit reached: `keys.max_per_member` (default 1,024) or `keys.max_bytes_per_member` (4 MiB) for \
         node-owned keys, or `keys.max` (131,072) or `keys.max_bytes` (256 MiB) for the cluster"
    )]
    StoreFull,
    /// The query has ended, or this node has already responded to it.
    #[error("the query has ended or was already answered")]
    QuestionOver,
    /// The bytes are not a valid result of [`Node::export_shared_keys`](crate::Node::export_shared_keys).
    #[error("invalid export of shared keys")]
    Malformed,
    /// Too many operations are in progress. The limit depends on the command:
    ///
    /// - [`send`](crate::Node::send): [`RequestsConfig::max_in_flight`](crate::RequestsConfig::max_in_flight) similar
    ///   sends to that member are unfinished, or [`QueuesConfig::max_transmits`](crate::QueuesConfig::max_transmits)
    ///   datagrams are queued. Retry after [`MessageEvent::Delivered`](crate::MessageEvent::Delivered) or
    ///   [`Failed`](crate::MessageEvent::Failed), or after you have drained the queue.
    /// - [`query`](crate::Node::query): 64 queries, or `queues.max_pending`, are open. Retry when one finishes.
    /// - [`call`](crate::Node::call), [`answer`](crate::Node::answer) and any reliable send: their queue is
    ///   [full](crate::Node::lift_queue_limit). Retry when one ends.
    /// - [`publish`](crate::Node::publish): the send buffer or the [retransmit
    ///   buffer](crate::BroadcastConfig::window_bytes) is full. Retry after
    ///   [`TopicEvent::Ready`](crate::TopicEvent::Ready), and also after [`Event::Lagged`](crate::Event::Lagged),
    ///   because a full event queue drops `Ready`.
    #[error(
        "busy, retry once earlier operations have finished: the default limits are 64 open queries, 4 MiB of \
         buffered responses, `requests.max_in_flight` (64) or `queues.max_transmits` (16,384) for sends, \
         and the congestion window or `broadcast.window_bytes` (8 MiB) for topics"
    )]
    Busy,
    /// This node has left, was shut down, or stopped after an id conflict.
    #[error("this node has stopped")]
    Stopped,
    /// The command needs a protocol that was not attached with [`NodeBuilder`](crate::NodeBuilder).
    #[error("protocol not attached: call `.keys()` or `.topics()` on the node builder")]
    NotAttached,
    /// The shared key has the highest possible timestamp, which is forged or corrupt, so no write can replace it.
    #[error("key has the highest possible timestamp and cannot be changed")]
    KeyFrozen,
}

/// The reason why a node could not be created.
#[derive(Clone, Copy, PartialEq, Eq, Hash, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// A setting in [`Config`](crate::Config) is outside its valid range.
    #[error("`{field}` must be {bounds}")]
    OutOfBounds {
        /// The name of the setting.
        field: &'static str,
        /// A description of the valid range.
        bounds: &'static str,
    },
    /// The metadata in [`Local`](crate::Local) is too large.
    #[error("metadata exceeds {limit} bytes")]
    Meta {
        /// The maximum size, in bytes.
        limit: usize,
    },
    /// The address in [`Local`](crate::Local) is too large when encoded.
    #[error("the encoded address exceeds {limit} bytes")]
    Address {
        /// The maximum size, in bytes.
        limit: usize,
    },
    /// The address in [`Local`](crate::Local) cannot identify a node, for example `0.0.0.0:7946`; see
    /// [`Address::is_assignable`](crate::Address::is_assignable).
    #[error("{NOT_ASSIGNABLE}")]
    NotAssignable,
    /// In signed mode, the node fails its own admission policy: it is not on its allowlist, or has no certificate for
    /// this cluster.
    #[error("this node is not on its own allowlist, or has no certificate for this cluster")]
    NotAdmitted,
    /// [`Local`](crate::Local) has an encryption key, but the node was built without [`seal`](crate::NodeBuilder::seal)
    /// and would send plaintext.
    #[error("encryption key set but encryption not attached: call `.seal()` on the builder")]
    SealNotAttached,
}

const NOT_ASSIGNABLE: &str =
    "cannot advertise this address; use one at which peers can reach this node";

// A derived impl would escape the strings, which adds 4 KiB of Unicode tables to any firmware that unwraps this error.
impl Debug for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OutOfBounds { field, bounds } => {
                write!(f, r#"OutOfBounds {{ field: "{field}", bounds: "{bounds}" }}"#)
            }
            Self::Meta { limit } => write!(f, "Meta {{ limit: {limit} }}"),
            Self::Address { limit } => write!(f, "Address {{ limit: {limit} }}"),
            Self::NotAssignable => f.write_str("NotAssignable"),
            Self::NotAdmitted => f.write_str("NotAdmitted"),
            Self::SealNotAttached => f.write_str("SealNotAttached"),
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use super::*;
    use crate::Config;

    #[test]
    fn error_messages_quote_the_preset_limits() {
        for Config { keys, requests, queues, broadcast, .. } in
            [Config::lan(), Config::wan(), Config::local()]
        {
            let full = CommandError::StoreFull.to_string();
            let busy = CommandError::Busy.to_string();
            let too_long = Reject::TooLong.to_string();
            for (text, setting, value, unit) in [
                (&full, "keys.max_per_member", keys.max_per_member as usize, ""),
                (&full, "keys.max_bytes_per_member", keys.max_bytes_per_member >> 20, " MiB"),
                (&full, "keys.max", keys.max as usize, ""),
                (&full, "keys.max_bytes", keys.max_bytes >> 20, " MiB"),
                (&busy, "requests.max_in_flight", requests.max_in_flight, ""),
                (&busy, "queues.max_transmits", queues.max_transmits, ""),
                (&busy, "broadcast.window_bytes", broadcast.window_bytes >> 20, " MiB"),
                (&too_long, "requests.max_frame", requests.max_frame >> 20, " MiB"),
            ] {
                let plain = text.replace(',', "").replace("default ", "");
                assert!(
                    plain.contains(&alloc::format!("`{setting}` ({value}{unit})")),
                    "{setting}: {text}"
                );
            }
        }
    }
}
