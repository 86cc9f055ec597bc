//! The agent's own tags. A tag is advertised unless its health check withholds it.

use std::collections::BTreeMap;

use gossip_tokio::Tags;

use super::health::CheckState;
use crate::api_types::HealthCheck;

/// The tags from the settings and the API, and the states of their checks.
pub(crate) struct OwnTags {
    pub(crate) all: Tags,
    checks: BTreeMap<String, CheckState>,
}

impl OwnTags {
    pub(crate) fn new(all: Tags) -> Self {
        Self { all, checks: BTreeMap::new() }
    }

    /// Iterates over the tags that the members should see.
    pub(crate) fn advertised(&self) -> impl Iterator<Item = (&str, &str)> {
        self.all
            .iter()
            .filter(|(key, _)| !self.checks.get(*key).is_some_and(CheckState::withholds_tag))
    }

    /// Adds a check, unless the tag has one. A tag that is not advertised yet waits for the first result.
    pub(crate) fn add_check(&mut self, tag: &str) {
        let is_new = self.all.get(tag).is_none();
        self.checks.entry(tag.into()).or_insert_with(|| CheckState::pending(is_new));
    }

    pub(crate) fn remove_check(&mut self, tag: &str) {
        self.checks.remove(tag);
    }

    pub(crate) fn check(&mut self, tag: &str) -> Option<&mut CheckState> {
        self.checks.get_mut(tag)
    }

    /// Describes the checks for the API.
    pub(crate) fn checks(&self) -> Vec<HealthCheck> {
        self.checks.iter().map(|(tag, state)| state.describe(tag)).collect()
    }
}
