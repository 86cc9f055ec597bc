//! Errors of input, of commands and of the configuration.

use core::fmt::{self, Debug, Display};

use crate::id::SealKeyId;

/// Reason why a node refused bytes from the network. Only a counter in [`Stats`](crate::Stats)
/// changed, and perhaps the outcome of a join.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Reject {
    /// Shorter than an envelope.
    TooShort,
    /// Longer than [`RequestsConfig::max_frame`](crate::RequestsConfig::max_frame) or, for a datagram, than any
    /// datagram can be.
    TooLong,
    /// A major version of the wire that this build does not support.
    Version(u8),
    /// Flags in the envelope that this build does not know.
    Flags(u8),
    /// From a node of another cluster, by its tag.
    Cluster,
    /// Changed on its way, or by a sender that does not know the cluster's name: the check at its end
    /// is wrong.
    Damaged,
    /// Without a seal, though this node requires one, or has heard its sender seal.
    Unsealed,
    /// Sealed with a key that this node does not have.
    UnknownKey(SealKeyId),
    /// Sealed with a key of this id and not authentic: changed on its way, or made without the key.
    Forged(SealKeyId),
    /// Sealed, and received before; or so late that this node cannot tell.
    Replayed,
    /// A message of a known kind with a body that cannot be decoded.
    Malformed {
        /// The kind of the message, or 0xff if the framing itself is broken.
        kind: u8,
    },
    /// A reply to a request that is not in flight.
    Unexpected,
    /// This node has left, was shut down, or stopped after a conflict.
    Stopped,
}

impl Display for Reject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooShort => f.write_str("shorter than an envelope"),
            Self::TooLong => {
                f.write_str("longer than any datagram, or than `requests.max_frame` (preset 1 MiB)")
            }
            Self::Version(version) => write!(f, "wire version {version} is not supported"),
            Self::Flags(flags) => write!(f, "unknown envelope flags {flags:#06b}"),
            Self::Cluster => f.write_str("from another cluster"),
            Self::Damaged => f.write_str("damaged: the check is wrong"),
            Self::Unsealed => f.write_str("not sealed"),
            Self::UnknownKey(id) => {
                write!(f, "sealed with key {id}, which this node does not have")
            }
            Self::Forged(id) => write!(f, "the seal of key {id} is wrong"),
            Self::Replayed => f.write_str("received before"),
            Self::Malformed { kind } => write!(f, "malformed message of kind {kind:#04x}"),
            Self::Unexpected => f.write_str("a reply to no request in flight"),
            Self::Stopped => f.write_str("this node has stopped"),
        }
    }
}

impl core::error::Error for Reject {}

/// Reason why a node refused a command. Nothing changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum CommandError {
    /// The payload, the metadata or the encoded address does not fit.
    TooLarge {
        /// The largest size that fits, in bytes.
        limit: usize,
    },
    /// This node knows no such member.
    UnknownMember,
    /// No node can have the address; see [`Address::is_assignable`](crate::Address::is_assignable).
    NotAssignable,
    /// The member is dead or has left.
    NotLive,
    /// The member is this node itself. Skip its id, [`Node::local`](crate::Node::local), when you send
    /// to all members.
    Ourselves,
    /// The member is live; only departed members can be forgotten.
    Live,
    /// The metadata of this node is no [`Tags`](crate::Tags). [`Node::set_meta`](crate::Node::set_meta)
    /// with empty metadata makes room for tags.
    NotTags,
    /// The command needs requests, and [`RequestsConfig::enabled`](crate::RequestsConfig::enabled) is off.
    RequestsDisabled,
    /// A key must have 1 to [`MAX_KEY`](crate::MAX_KEY) bytes.
    KeyLength,
    /// Nodes use this key themselves.
    KeyReserved,
    /// There is no room for another key, or a larger value: this member has as much as one may, or all together
    /// have as much as they may. [`Keys::exceeded_limit`](crate::Keys::exceeded_limit) tells which limit of
    /// [`KeysConfig`](crate::KeysConfig) it is.
    StoreFull,
    /// The asker of the question waits no longer, or this node has answered it.
    QuestionOver,
    /// The bytes hold no exported keys: see
    /// [`Node::export_shared_keys`](crate::Node::export_shared_keys).
    Malformed,
    /// Too much is in progress. The command tells the limit:
    ///
    /// - A send: [`RequestsConfig::max_in_flight`](crate::RequestsConfig::max_in_flight) requests are open, so send
    ///   again after a [`MessageEvent::Delivered`](crate::MessageEvent::Delivered) or
    ///   [`Failed`](crate::MessageEvent::Failed). Or
    ///   [`QueuesConfig::max_transmits`](crate::QueuesConfig::max_transmits) datagrams wait to be drained.
    /// - A query: 64 are open, so ask again when one has finished.
    /// - An answer: the 4 MiB for answers are taken by those that their askers may still need.
    /// - A message on a topic: earlier ones fill the congestion window or
    ///   [`BroadcastConfig::window_bytes`](crate::BroadcastConfig::window_bytes), or a large one is still being sent.
    Busy,
    /// This node has left, was shut down, or stopped after a conflict.
    Stopped,
    /// The command belongs to a protocol that the node was [built](crate::NodeBuilder) without.
    NotAttached,
}

impl Display for CommandError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooLarge { limit } => write!(f, "larger than the limit of {limit} bytes"),
            Self::UnknownMember => f.write_str("no such member is known"),
            Self::NotAssignable => f.write_str(NOT_ASSIGNABLE),
            Self::NotLive => f.write_str("the member is dead or has left"),
            Self::Ourselves => f.write_str("the member is this node itself; send to others only"),
            Self::Live => f.write_str("the member is live"),
            Self::NotTags => {
                f.write_str("the metadata holds something else than tags; empty it first")
            }
            Self::RequestsDisabled => f.write_str("requests are disabled by the configuration"),
            Self::KeyReserved => f.write_str("nodes use this key themselves"),
            Self::KeyLength => f.write_str("a key must have 1 to 255 bytes"),
            Self::StoreFull => f.write_str(
                "key limit reached: `keys.max_per_member` (preset 1,024) or `keys.max_bytes_per_member` (4 MiB) for \
                 this member, or `keys.max` (131,072) or `keys.max_bytes` (256 MiB) for the cluster",
            ),
            Self::QuestionOver => {
                f.write_str("the asker waits no longer, or the question was answered")
            }
            Self::NotAttached => f.write_str(
                "the protocol is not attached: keys need `.keys()` on the builder, messages and queries `.topics()`",
            ),
            Self::Malformed => f.write_str("the bytes hold no exported keys"),
            Self::Busy => f.write_str(
                "busy, retry once earlier operations have finished: the limits are 64 open queries, 4 MiB of kept \
                 answers, `requests.max_in_flight` (preset 64) or `queues.max_transmits` (16,384) for sends, and the \
                 congestion window or `broadcast.window_bytes` (8 MiB) for topics",
            ),
            Self::Stopped => f.write_str("this node has stopped"),
        }
    }
}

impl core::error::Error for CommandError {}

/// Reason why a node could not be created.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ConfigError {
    /// A field of [`Config`](crate::Config) is out of its bounds.
    OutOfBounds {
        /// The field.
        field: &'static str,
        /// The bounds, as text.
        bounds: &'static str,
    },
    /// The metadata of [`Local`](crate::Local) is too long.
    Meta {
        /// The largest size that fits, in bytes.
        limit: usize,
    },
    /// The address of [`Local`](crate::Local) is too long when encoded.
    Address {
        /// The largest size that fits, in bytes.
        limit: usize,
    },
    /// No node can have the address of [`Local`](crate::Local), such as `0.0.0.0:7946`; see
    /// [`Address::is_assignable`](crate::Address::is_assignable).
    NotAssignable,
    /// The identity of [`Local`](crate::Local) does not admit itself: it is not on its list, or lacks a
    /// certificate for this cluster.
    NotAdmitted,
    /// [`Local`](crate::Local) has an encryption key, but the node is built without
    /// [`seal`](crate::NodeBuilder::seal), so it would send in plaintext.
    SealNotAttached,
}

const NOT_ASSIGNABLE: &str =
    "no node can have this address; give the one at which others reach this node";

// Derived code would escape the strings, which takes a firmware that unwraps this error 4 KiB of Unicode tables.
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

impl Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OutOfBounds { field, bounds } => write!(f, "`{field}` must be {bounds}"),
            Self::Meta { limit } => write!(f, "metadata is longer than {limit} bytes"),
            Self::Address { limit } => write!(f, "the encoded address exceeds {limit} bytes"),
            Self::NotAssignable => f.write_str(NOT_ASSIGNABLE),
            Self::SealNotAttached => f.write_str(
                "the node has an encryption key but no encryption: add `.seal()` to its builder",
            ),
            Self::NotAdmitted => f.write_str(
                "the node is not on its own list, or lacks a certificate for this cluster",
            ),
        }
    }
}

impl core::error::Error for ConfigError {}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use super::*;
    use crate::Config;

    #[test]
    fn texts_have_the_values_of_the_presets() {
        for Config { keys, requests, queues, broadcast, .. } in
            [Config::lan(), Config::wan(), Config::local()]
        {
            let (full, busy) =
                (CommandError::StoreFull.to_string(), CommandError::Busy.to_string());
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
                let plain = text.replace(',', "").replace("preset ", "");
                assert!(
                    plain.contains(&alloc::format!("`{setting}` ({value}{unit})")),
                    "{setting}: {text}"
                );
            }
        }
    }
}
