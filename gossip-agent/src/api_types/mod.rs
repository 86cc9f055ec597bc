//! The JSON types of the HTTP API, shared by the server and the client. Their doc comments become the descriptions in
//! `GET /v1/openapi.json`.
//!
//! Streams are server-sent events, each with one `data:` line that holds a JSON object.

mod diagnostics;
mod health;
mod http;
mod keys;
pub(crate) mod lease;
mod lifecycle;
mod messages;
mod seal;
mod transport;

use std::collections::BTreeMap;
use std::time::Duration;

use base64ct::{Base64, Encoding};
use serde::{Deserialize, Serialize};
use utoipa::openapi::schema::{Object, ObjectBuilder, SchemaType};
use utoipa::{ToResponse, ToSchema};

pub(crate) use self::diagnostics::*;
pub(crate) use self::health::{CheckStatus, HealthCheck, Problem};
pub(crate) use self::http::{Http, SOCKET_HEADER};
pub(crate) use self::keys::*;
pub(crate) use self::lifecycle::{MAX_READINESS_WAIT, Ready, Reloaded};
pub(crate) use self::messages::*;
pub(crate) use self::seal::*;
pub(crate) use self::transport::{Encryption, Transport};

/// How long a write to a TCP client may block before the agent closes the connection.
pub(crate) const WRITE_TIMEOUT: Duration = Duration::from_secs(60);

/// Number of past events that an agent keeps for new readers.
pub(crate) const HISTORY_LEN: usize = 100;

/// The statuses of members, in the order in which they are counted.
pub(crate) const STATUSES: [&str; 5] = ["up", "leaving", "suspect", "dead", "left"];

/// The statuses of members that have not departed.
pub(crate) const LIVE_STATUSES: [&str; 3] = ["up", "leaving", "suspect"];

/// Minimum length of an id prefix. A shorter one could be a mistyped name.
pub(crate) const MIN_ID_PREFIX: usize = 4;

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

/// The encryption modes.
const MODES: [&str; 3] = ["plain", "prefer", "require"];

/// The status of an agent.
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct Info {
    /// The agent's version.
    pub(crate) version: String,
    /// The node's id, in hexadecimal.
    pub(crate) id: String,
    /// The node's name.
    pub(crate) name: String,
    /// The cluster name, which may be empty.
    pub(crate) cluster: String,
    /// The advertised address, at which other members reach this node.
    pub(crate) address: String,
    /// The local address that the node is bound to.
    pub(crate) bind: String,
    /// The epoch, which identifies one run of the node and increases with each restart.
    pub(crate) epoch: u64,
    /// The agent's process id.
    pub(crate) pid: u32,
    /// Seconds since the agent started.
    pub(crate) uptime_s: f64,
    /// The number of members in each status, including this node.
    pub(crate) members: BTreeMap<String, usize>,
    /// Whether the member list has converged from this node's point of view, and the key-value store has caught up.
    pub(crate) settled: bool,
    /// Whether `/v1/ready` succeeds.
    pub(crate) ready: bool,
    /// Whether no other member responds. An isolated node can only presume members dead, in its own member list.
    pub(crate) isolated: bool,
    /// The backoff level, from 0 (normal) to 4. Each level doubles the failure detector's timeouts.
    pub(crate) backoff_level: u8,
    /// Lifeguard's local health score: 0 is healthy.
    pub(crate) health: u8,
    /// The encryption mode: plain, prefer or require. It covers only encryption keys; see `transport` for TLS.
    pub(crate) seal: String,
    /// The id of the primary encryption key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) key: Option<String>,
    /// The stream transport. Absent if the agent uses only UDP, which is the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) transport: Option<Transport>,
    /// The agent's seat as a lease voter, such as `0/3`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) seat: Option<String>,
    /// The agent's data directory. Absent if the agent is ephemeral.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) data_dir: Option<String>,
    /// The members whose clocks differ from the local clock by more than a minute.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) clocks: Vec<Clock>,
    /// One error for each file that the agent currently cannot write, for example because the disk is full.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) file_errors: Vec<String>,
    /// The agent's health checks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) checks: Vec<HealthCheck>,
    /// Everything that is currently wrong, at most once per code. Empty if the agent is healthy.
    pub(crate) problems: Vec<Problem>,
}

impl Info {
    /// Returns whether traffic is encrypted, counting both encryption keys and TLS.
    pub(crate) fn encryption(&self) -> Encryption {
        let tls = self.transport.as_ref().filter(|transport| transport.protocol == "tls");
        match (self.seal.as_str(), tls.map(|tls| tls.udp.as_str())) {
            (_, Some("off")) => Encryption::Tls,
            ("plain", None | Some("send")) => Encryption::Off,
            ("plain" | "prefer", _) => Encryption::Optional,
            _ => Encryption::On,
        }
    }
}

/// The clock skew between a member and this agent.
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct Clock {
    /// The member's name.
    pub(crate) name: String,
    /// Seconds by which the member's clock is ahead. Negative if it is behind.
    pub(crate) ahead_s: f64,
}

/// An entry in the member list.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Member {
    /// The member's id, in hexadecimal.
    pub(crate) id: String,
    /// The `name` tag, or the first eight digits of the id if there is none.
    pub(crate) name: String,
    /// The member's advertised gossip address.
    pub(crate) address: String,
    #[schema(schema_with = status)]
    pub(crate) status: String,
    /// The member's tags, except those withdrawn by a failing health check.
    pub(crate) tags: BTreeMap<String, String>,
    /// The epoch, which identifies one run of the node and increases with each restart.
    pub(crate) epoch: u64,
    /// Whether this member is the agent that served the request.
    pub(crate) is_self: bool,
    /// Seconds since the member entered its current status, as seen by this agent.
    pub(crate) since_s: f64,
    /// The smoothed RTT in milliseconds, if the agent has measured it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rtt_ms: Option<f64>,
}

/// Why a member is suspect or dead.
#[derive(Clone, Default, Serialize, Deserialize, ToSchema)]
pub(crate) struct Why {
    pub(crate) member: Member,
    /// A human-readable explanation. Its wording may change.
    pub(crate) text: String,
    /// The names of the members that suspect it.
    pub(crate) accusers: Vec<String>,
    /// Seconds since this agent learned of the suspicion.
    pub(crate) suspected_s: f64,
    /// Seconds since the member was marked as dead. Absent while it is only suspect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) declared_s: Option<f64>,
    /// Whether only this agent presumes the member dead, having lost it while isolated.
    pub(crate) presumed: bool,
    /// The outcome of this agent's TCP connection to the member: `accepted` (the process is stalled), `refused` (the
    /// process is gone), `closed` (by a proxy or another process) or `unanswered` (power loss or a partition). Absent
    /// if no probe by this agent has failed, or `connection-evidence` is off.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) connection: Option<String>,
}

/// How fast a member's latest update propagated.
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct Spread {
    /// The member, in the state whose propagation was measured.
    pub(crate) member: Member,
    /// The number of live members checked, at most 257, not counting the member itself.
    pub(crate) asked: usize,
    /// The number of checked members that have the update.
    pub(crate) known: usize,
    /// Milliseconds between the first and the last member receiving the update, accurate to one RTT. Members that
    /// joined later are excluded. Absent if fewer than two members remain.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) took_ms: Option<f64>,
}

/// A cluster event.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Event {
    /// Unix time in milliseconds.
    pub(crate) time: u64,
    #[schema(schema_with = kind)]
    pub(crate) kind: String,
    /// A human-readable description. Its wording may change.
    pub(crate) text: String,
    /// The member that the event is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) member: Option<Member>,
    /// The id of the removed member, in a `member-forgotten` event.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) id: Option<String>,
    /// The last known state of the removed member, in a `member-forgotten` event.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) forgotten: Option<Member>,
    /// The key that changed, in a `key` event.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) key: Option<Bytes>,
    /// The id of the key's owner. Absent for a shared key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) owner: Option<String>,
}

impl Event {
    /// Returns whether the event is about the agent's own member.
    pub(crate) fn is_about_self(&self) -> bool {
        self.member.as_ref().is_some_and(|member| member.is_self)
    }
}

/// A request to join a cluster.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Join {
    /// The addresses or DNS names of existing members. The default port is 7946.
    pub(crate) seeds: Vec<String>,
}

/// The result of contacting one seed.
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct Joined {
    /// The seed that was contacted.
    pub(crate) seed: String,
    /// The seed's node id, if the join succeeded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) id: Option<String>,
    /// Why the join failed, if it did.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) error: Option<String>,
}

/// The tags of a node.
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct Tags(pub(crate) BTreeMap<String, String>);

/// A change to this node's tags. The `name` tag holds the node's name, and can be changed but not removed.
#[derive(Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct TagChange {
    /// The tags to add or overwrite.
    #[serde(default)]
    pub(crate) set: BTreeMap<String, String>,
    /// The names of the tags to remove.
    #[serde(default)]
    pub(crate) remove: Vec<String>,
}

/// A byte string: `text` if it is valid UTF-8, and `base64` otherwise. Clients must handle both forms.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Bytes {
    Text(String),
    Base64(String),
}

impl Bytes {
    /// Largest value or message that the API accepts, in bytes.
    pub(crate) const MAX_LEN: usize = 1 << 20;

    /// Returns the original bytes.
    pub(crate) fn decode(self) -> Result<Vec<u8>, String> {
        match self {
            Self::Text(text) => Ok(text.into()),
            Self::Base64(text) => Base64::decode_vec(&text)
                .map_err(|_| format!("invalid base64 that begins with `{text:.40}`")),
        }
    }
}

impl From<&[u8]> for Bytes {
    fn from(bytes: &[u8]) -> Self {
        match std::str::from_utf8(bytes) {
            Ok(text) => Self::Text(text.into()),
            Err(_) => Self::Base64(Base64::encode_string(bytes)),
        }
    }
}

/// The request failed.
#[derive(Serialize, Deserialize, ToSchema, ToResponse)]
pub(crate) struct Failure {
    /// What failed, and what to do about it. The wording may change.
    pub(crate) error: String,
}

/// Returns the schema of a string enum.
fn one_of(words: impl IntoIterator<Item = &'static str>) -> Object {
    ObjectBuilder::new().schema_type(SchemaType::AnyValue).enum_values(Some(words)).build()
}

pub(crate) fn status() -> Object {
    one_of(STATUSES)
}

fn kind() -> Object {
    one_of(KINDS)
}

fn mode() -> Object {
    one_of(MODES)
}
