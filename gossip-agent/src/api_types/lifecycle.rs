//! The JSON of readiness and reloads.

use std::fmt::{self, Display};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The longest time for which a request waits until the agent is ready, however long `join.timeout` is.
pub(crate) const MAX_READINESS_WAIT: Duration = Duration::from_secs(25);

/// The response of an agent that is ready.
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct Ready {
    /// Always true.
    pub(crate) ready: bool,
}

/// The result of a reload, with one human-readable line per change.
#[derive(Default, Serialize, Deserialize, ToSchema)]
pub(crate) struct Reloaded {
    /// The changes that were applied.
    pub(crate) applied: Vec<String>,
    /// The changes that were not applied, with reasons. The next reload retries them.
    pub(crate) not_applied: Vec<String>,
    /// Warnings that are new with this configuration, and keys about which the key file and the keyring disagree.
    pub(crate) warnings: Vec<String>,
}

impl Display for Reloaded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let applied = self.applied.join("; ");
        let applied = if applied.is_empty() { "nothing" } else { &applied };
        write!(f, "reloaded the settings; changed: {applied}")?;
        if !self.not_applied.is_empty() {
            write!(f, "; not changed: {}", self.not_applied.join("; "))?;
        }
        Ok(())
    }
}
