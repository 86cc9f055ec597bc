//! No scenarios: this system has no signals between processes.

use crate::{Adapter, Scenario};

pub(crate) const ALL: &[(&str, Scenario)] = &[];

/// Returns `false`, since this process is never a child.
pub(crate) fn run_other(_: Adapter) -> bool {
    false
}
