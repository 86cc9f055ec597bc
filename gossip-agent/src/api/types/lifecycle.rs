//! The JSON of readiness and reloads.

use std::fmt::{self, Display};

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The answer of an agent that is ready.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Ready {
    /// Always true.
    pub(crate) ready: bool,
}

/// The outcome of a reload, with a line for each change.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Reloaded {
    pub(crate) applied: Vec<String>,
    /// The changes that the agent did not make, with the reasons. The next reload tries them again.
    pub(crate) not_applied: Vec<String>,
    /// The warnings about the new settings that the old ones did not cause.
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
