//! The JSON of reachability and RTTs.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The report of one member about the others.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Reach {
    pub(crate) member: String,
    pub(crate) name: String,
    /// Whether the member answered. The lists are empty if it did not.
    pub(crate) answered: bool,
    /// Names of the members that it holds suspect or dead, except for those that all hold dead.
    pub(crate) unreachable: Vec<String>,
}

/// The round trip to a member.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct RoundTrip {
    pub(crate) member: String,
    pub(crate) name: String,
    /// Milliseconds until the answer came, if one did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) rtt_ms: Option<f64>,
}
