//! The JSON of topics and queries.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Bytes;

/// A message on a topic, or a notice that messages were lost.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(tag = "kind", rename_all = "lowercase")]
pub(crate) enum TopicMessage {
    /// A message from the publisher whose id is `origin`.
    Message {
        origin: String,
        /// The publisher's name.
        #[serde(skip_serializing_if = "Option::is_none")]
        name: Option<String>,
        sequence: Sequence,
        payload: Bytes,
    },
    /// The publisher whose id is `origin` sent messages that this agent will never receive.
    Gap {
        origin: String,
        /// The publisher's name.
        #[serde(skip_serializing_if = "Option::is_none")]
        name: Option<String>,
        messages: u64,
    },
    /// Messages were lost because the client was too slow, or because the agent was overloaded or dropped its state for
    /// some publishers. `messages` is 0 if the number is unknown.
    Lagged { messages: u64 },
}

/// A sequence number that increases with each message from a publisher. A large message advances it by more than one,
/// so rely on `gap` to detect losses.
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct Sequence(pub(crate) u64);

/// The result of publishing a message.
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct Published {
    pub(crate) sequence: Sequence,
}

/// A query to send to members.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Question {
    /// The query name, which selects the `query:NAME` handler on each member.
    pub(crate) name: String,
    /// The input for the handlers. It must fit in one datagram.
    #[serde(default)]
    pub(crate) payload: String,
    /// Maximum time to wait in milliseconds, 1 to 600000. The default is 5000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) timeout_ms: Option<u64>,
    /// The names or ids of the members to query. Empty means all live members.
    #[serde(default)]
    pub(crate) members: Vec<String>,
    /// Query only members that have all of these tags.
    #[serde(default)]
    pub(crate) tags: BTreeMap<String, String>,
}

/// One item in a query's response stream. If the stream closes without an `end`, responses may be missing.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(tag = "kind", rename_all = "lowercase")]
pub(crate) enum Answer {
    /// One member's response, with the member's id and name.
    Answer { member: String, name: String, payload: Bytes },
    /// The summary: how many members responded or declined, and the names of those that timed out.
    End { answered: usize, declined: usize, silent: Vec<String>, took_ms: f64 },
}
