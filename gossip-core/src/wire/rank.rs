//! The rank of a process in an id conflict, which drafts carry.

use serde::{Deserialize, Serialize};

/// The reply to a ping from another process with the same id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RankReply {
    /// The nonce of the ping.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) echo: u32,
    pub(crate) rank: Rank,
}

/// The precedence of a process among those with its id. The fields compare in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Rank {
    /// Milliseconds for which members have answered the process at its address.
    pub(crate) tenure: u64,
    /// Milliseconds since its start.
    pub(crate) uptime: u64,
    #[serde(with = "postcard::fixint::le")]
    pub(crate) nonce: u32,
}
