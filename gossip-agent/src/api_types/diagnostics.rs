//! The JSON of reachability and RTTs.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// One member's reachability report.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
pub(crate) struct Reach {
    /// The member's id.
    pub(crate) member: String,
    /// The member's name.
    pub(crate) name: String,
    /// Whether the member responded to this agent, even if only by declining the query. If not, `unreachable` is empty.
    pub(crate) answered: bool,
    /// The names of the members that did not respond to its probes, or that it marks as suspect or dead and did not
    /// probe. Dead members that no probe reached are omitted, unless no other member responds to this agent.
    pub(crate) unreachable: Vec<String>,
    pub(crate) probing: Probing,
    pub(crate) links: Links,
}

impl Reach {
    /// Returns whether the member was asked and did not answer.
    pub(crate) fn is_silent(&self) -> bool {
        !self.answered && self.probing != Probing::NoTopics
    }
}

/// Whether a member probed the others (`done`), or why not.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Probing {
    Done,
    /// The member has not reported, and runs a release older than 0.1.4.
    OlderVersion,
    /// The member is a node embedded in an application. Agents still probe it.
    NotAnAgent,
    /// The member was built without topics, so it can neither probe nor be probed.
    NoTopics,
    /// The member was not in the random sample of a large cluster.
    NotSampled,
    /// The member's report did not arrive in time.
    #[serde(other)]
    NoReport,
}

/// The state of one member's links, combining the probes from both ends. A faulty link is listed at only one end,
/// chosen so that few members account for all faults.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Links {
    /// The number of links on which all probes succeeded.
    pub(crate) working: usize,
    /// The number of links to live members that neither end probed.
    pub(crate) unprobed: usize,
    /// The names of the members to which the link is down in at least one direction.
    pub(crate) missing: Vec<String>,
    /// The names of the members to which the link carries small datagrams but loses full-size ones.
    pub(crate) small_only: Vec<String>,
}

/// The RTT to a member.
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct RoundTrip {
    /// The member's id.
    pub(crate) member: String,
    /// The member's name.
    pub(crate) name: String,
    /// The RTT in milliseconds. Absent if the member did not respond.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rtt_ms: Option<f64>,
    /// Whether the member was built without topics, and so cannot be probed.
    pub(crate) no_topics: bool,
}
