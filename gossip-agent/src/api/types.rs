//! The JSON of the control API. Server and client share these types, and the description of the API follows from
//! them: `GET /v1/openapi.json`.
//!
//! A stream is sent as server-sent events: each has one line `data:` with a JSON object.

mod diagnostics;
mod health;
mod keys;
pub(crate) mod lease;
mod lifecycle;
mod transport;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::openapi::schema::{Object, ObjectBuilder, SchemaType};
use utoipa::{ToResponse, ToSchema};

pub(crate) use self::diagnostics::*;
pub(crate) use self::health::{CheckStatus, HealthCheck};
pub(crate) use self::keys::*;
pub(crate) use self::lifecycle::{Ready, Reloaded};
pub(crate) use self::transport::Transport;

/// The statuses of members, in the order in which they are counted.
pub(crate) const STATUSES: [&str; 5] = ["up", "leaving", "suspect", "dead", "left"];

/// The kinds of events.
pub(crate) const KINDS: [&str; 16] = [
    "member-up",
    "member-updated",
    "member-suspected",
    "member-refuted",
    "member-failed",
    "member-left",
    "member-forgotten",
    "isolated",
    "reconnected",
    "conflict",
    "accused",
    "warning",
    "key",
    "seal",
    "lagged",
    "other",
];

/// The modes of the seal.
const MODES: [&str; 3] = ["plain", "prefer", "require"];

/// The state of an agent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Info {
    /// Version of the program.
    pub(crate) version: String,
    pub(crate) id: String,
    pub(crate) name: String,
    pub(crate) cluster: String,
    /// The address at which others reach the node, and the one to which it is bound.
    pub(crate) address: String,
    pub(crate) bind: String,
    pub(crate) epoch: u64,
    pub(crate) pid: u32,
    pub(crate) uptime_s: f64,
    /// Number of members by status, this node included.
    pub(crate) members: BTreeMap<String, usize>,
    /// Whether the members have converged as far as the node can see, and its keys have arrived.
    pub(crate) settled: bool,
    /// Whether `/v1/ready` succeeds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) ready: Option<bool>,
    pub(crate) isolated: bool,
    /// Lifeguard's local health score: 0 is healthy.
    pub(crate) health: u8,
    /// Use of the secret keys: plain, prefer or require.
    pub(crate) seal: String,
    /// Id of the primary key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) key: Option<String>,
    /// The streams that carry the gossip. Absent if the agent has only the default transport, UDP.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) transport: Option<Transport>,
    /// The agent's seat among those that grant leases, as in `0/3`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) seat: Option<String>,
    /// The members with clocks that differ from that of this machine.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) clocks: Vec<Clock>,
    /// The errors of the files that the agent cannot write at present, as on a full disk.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) file_errors: Vec<String>,
    /// The agent's health checks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) checks: Vec<HealthCheck>,
}

/// A clock that differs from that of the agent's machine.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Clock {
    /// The name of the member.
    pub(crate) name: String,
    /// Seconds by which its clock is ahead; negative if it is behind.
    pub(crate) ahead_s: f64,
}

/// A member.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Member {
    pub(crate) id: String,
    /// The tag `name`, or the first digits of the id.
    pub(crate) name: String,
    pub(crate) address: String,
    #[schema(schema_with = status)]
    pub(crate) status: String,
    pub(crate) tags: BTreeMap<String, String>,
    pub(crate) epoch: u64,
    /// Whether this is the agent that answers.
    pub(crate) is_self: bool,
    /// Seconds since the member came into its present status, as far as the agent knows.
    pub(crate) since_s: f64,
    /// Smoothed round trip in milliseconds, if the agent has measured one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) rtt_ms: Option<f64>,
}

/// Why a member is suspect or dead.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Why {
    pub(crate) member: Member,
    /// One line in words.
    pub(crate) text: String,
    /// Names of the accusers.
    pub(crate) accusers: Vec<String>,
    /// Seconds since the agent heard of the suspicion, and since the verdict.
    pub(crate) suspected_s: f64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) declared_s: Option<f64>,
}

/// How fast the last change of a member reached the others.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Spread {
    /// The member with its present state, which is the news.
    pub(crate) member: Member,
    /// Number of other live members that were asked, at most 257.
    pub(crate) asked: usize,
    /// Number of them that know the news.
    pub(crate) known: usize,
    /// Milliseconds between the first and the last of them that learned it, exact to one round trip. Members
    /// that joined later do not count. It is missing if fewer than two are left.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) took_ms: Option<f64>,
}

/// An event.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Event {
    /// Milliseconds since 1970.
    pub(crate) time: u64,
    #[schema(schema_with = kind)]
    pub(crate) kind: String,
    /// One line in words.
    pub(crate) text: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) member: Option<Member>,
    /// Id of the member that the agent has forgotten, in an event of this kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) id: Option<String>,
    /// The same member, as the agent last knew it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) forgotten: Option<Member>,
    /// The key that an event is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) key: Option<Bytes>,
    /// The id of its owner; absent for a shared key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) owner: Option<String>,
}

/// Seeds to join through.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Join {
    pub(crate) seeds: Vec<String>,
}

/// The outcome of one seed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Joined {
    pub(crate) seed: String,
    /// The id of the node there, or the reason why none answered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) id: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) error: Option<String>,
}

/// The tags of a node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Tags(pub(crate) BTreeMap<String, String>);

/// A change of tags. The tag `name` is the name of the node: it can change, and it cannot be removed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct TagChange {
    #[serde(default)]
    pub(crate) set: BTreeMap<String, String>,
    #[serde(default)]
    pub(crate) remove: Vec<String>,
}

/// Bytes as text, or in base64 if they are no UTF-8.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Bytes {
    Text(String),
    Base64(String),
}

/// A message to all members, or a sign that some are missing.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "kind", rename_all = "lowercase")]
pub(crate) enum TopicMessage {
    Message {
        origin: String,
        /// Name of the origin.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(nullable = false)]
        name: Option<String>,
        sequence: Sequence,
        payload: Bytes,
    },
    Gap {
        origin: String,
        /// Name of the origin.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(nullable = false)]
        name: Option<String>,
        messages: u64,
    },
    /// The reader was too slow, or the agent was too busy or has forgotten publishers. The number is 0 if nobody knows
    /// it.
    Lagged { messages: u64 },
}

/// The number of a message. It grows with each message of an agent, by more than one for a long message. Gaps are
/// told by themselves.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Sequence(pub(crate) u64);

/// The outcome of a publication.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Published {
    pub(crate) sequence: Sequence,
}

/// A question to members.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Question {
    pub(crate) name: String,
    #[serde(default)]
    pub(crate) payload: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) timeout_ms: Option<u64>,
    /// Names or ids of the members to ask, all if empty.
    #[serde(default)]
    pub(crate) members: Vec<String>,
    /// Tags that a member must have to be asked.
    #[serde(default)]
    pub(crate) tags: BTreeMap<String, String>,
}

/// A line of the answer to a question. A stream that breaks off without an end may lack answers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "kind", rename_all = "lowercase")]
pub(crate) enum Answer {
    Answer { member: String, name: String, payload: Bytes },
    End { answered: usize, declined: usize, silent: Vec<String>, took_ms: f64 },
}

/// A secret key.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct SealKey {
    pub(crate) id: String,
    pub(crate) suite: String,
    pub(crate) primary: bool,
    pub(crate) shareable: bool,
    /// Seconds since something sealed with it last came.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) last_used_s: Option<f64>,
    /// Names of the live members that have not said that they accept it.
    pub(crate) missing: Vec<String>,
}

/// The secret keys of an agent, and their use.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Seal {
    #[schema(schema_with = mode)]
    pub(crate) mode: String,
    pub(crate) keys: Vec<SealKey>,
}

/// A secret key to add.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewSealKey {
    /// The secret in base64 or hexadecimal digits.
    pub(crate) key: String,
    #[serde(default)]
    pub(crate) shareable: bool,
}

/// Use of the secret keys.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SealMode {
    #[schema(schema_with = mode)]
    pub(crate) mode: String,
    #[serde(default)]
    pub(crate) force: bool,
}

/// The request failed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema, ToResponse)]
pub(crate) struct Failure {
    /// The fault, and a way out of it.
    pub(crate) error: String,
}

/// Returns the schema of a text that is one of some words.
fn one_of(words: impl IntoIterator<Item = &'static str>) -> Object {
    ObjectBuilder::new().schema_type(SchemaType::AnyValue).enum_values(Some(words)).build()
}

pub(super) fn status() -> Object {
    one_of(STATUSES)
}

fn kind() -> Object {
    one_of(KINDS)
}

fn mode() -> Object {
    one_of(MODES)
}
