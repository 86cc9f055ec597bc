//! The JSON of reachability and RTTs.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The report of one member about the others.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Reach {
    pub(crate) member: String,
    pub(crate) name: String,
    /// Whether the member answered this agent. Declining a query is an answer. `unreachable` is empty if it did not.
    pub(crate) answered: bool,
    /// Names of the members that did not answer its probes, or that it marks as suspect or dead and did not probe.
    /// Dead members that no probe reached are omitted, unless no other member answers this agent.
    pub(crate) unreachable: Vec<String>,
    #[serde(default)]
    pub(crate) probing: Probing,
    /// Absent if this agent is of a version that does not probe.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) links: Option<Links>,
}

impl Reach {
    /// Returns whether the member was asked and did not answer.
    pub(crate) fn is_silent(&self) -> bool {
        !self.answered && self.probing != Probing::NoTopics
    }
}

/// Whether a member probed the others (`done`), or why not.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema,
)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Probing {
    Done,
    /// It is an agent of a version that cannot probe.
    #[default]
    OlderVersion,
    /// It is a node in another program. Agents probe it.
    NotAnAgent,
    /// It is a node without topics, which can neither probe nor be probed.
    NoTopics,
    /// The cluster is too large to ask every member.
    NotSampled,
    /// Its report did not arrive.
    #[serde(other)]
    NoReport,
}

/// The links of one member, as the probes from both ends found them. A faulty link is listed at one end only, which is
/// chosen so that few members account for all faults.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Links {
    /// Number of its links on which all probes were answered.
    pub(crate) working: usize,
    /// Number of live members to which neither end probed the link.
    pub(crate) unprobed: usize,
    /// Names of the members to which it has no link, in one direction or both.
    pub(crate) missing: Vec<String>,
    /// Names of the members to which its link carries small datagrams, but loses full-size ones.
    pub(crate) small_only: Vec<String>,
}

/// The RTT to a member.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct RoundTrip {
    pub(crate) member: String,
    pub(crate) name: String,
    /// Milliseconds until the answer came, if one did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) rtt_ms: Option<f64>,
    /// Whether the member is a node without topics, which cannot be probed.
    #[serde(default)]
    pub(crate) no_topics: bool,
}
