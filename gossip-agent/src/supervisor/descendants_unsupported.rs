//! Outside Linux, descendants are not tracked, so a job is only its process group.

use rustix::process::{Pid, Signal};

use super::scope::Scope;

pub(super) fn adopt() -> bool {
    false
}

pub(super) struct Bystanders;

impl Bystanders {
    pub(super) fn list() -> Self {
        Self
    }
}

/// A snapshot that is always empty.
pub(super) struct Descendants;

impl Descendants {
    pub(super) fn list(
        _root: Pid,
        _leader: Pid,
        _scope: Scope,
        _except: Option<&Bystanders>,
    ) -> Self {
        Self
    }

    pub(super) fn names(&self) -> Vec<String> {
        Vec::new()
    }

    pub(super) fn is_empty(&self) -> bool {
        true
    }

    pub(super) fn signal_other_groups(&self, _signal: Signal) {}
}
