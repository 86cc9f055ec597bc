//! The JSON of problems and health checks.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Something that is currently wrong with the agent.
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct Problem {
    /// A stable identifier, such as `no-quorum`. Later versions may add codes.
    pub(crate) code: String,
    /// What the agent has observed. The wording may change.
    pub(crate) cause: String,
    /// What to do next. The wording may change.
    pub(crate) action: String,
}

/// A health check of the agent.
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct HealthCheck {
    /// The tag that the agent withdraws while the check fails.
    pub(crate) tag: String,
    pub(crate) status: CheckStatus,
    /// Seconds since the check entered this status.
    pub(crate) since_s: f64,
    /// The latest failure reason, if the check is failing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<String>,
}

/// The status of a health check. It is pending until the first result.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum CheckStatus {
    Pending,
    Passing,
    Failing,
}
