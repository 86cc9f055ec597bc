//! The agent's own tags. A tag is advertised unless its health check withholds it.

use std::collections::{BTreeMap, BTreeSet};

use gossip_tokio::Tags;

use super::health::CheckState;
use crate::api_types::HealthCheck;
use crate::settings::tags_file::TagChanges;

/// The tags from the settings and the API, and the states of their checks.
pub(crate) struct OwnTags {
    pub(crate) all: Tags,
    /// The tags from the settings.
    pub(crate) configured: BTreeMap<String, String>,
    /// The changes that are in effect: those of the tags file when it was last applied, and later requests.
    pub(crate) changes: TagChanges,
    /// The tags whose last request is not in the tags file yet.
    pub(crate) unsaved: BTreeSet<String>,
    checks: BTreeMap<String, CheckState>,
}

impl OwnTags {
    pub(crate) fn new(all: Tags) -> Self {
        Self {
            all,
            configured: BTreeMap::new(),
            changes: TagChanges::default(),
            unsaved: BTreeSet::new(),
            checks: BTreeMap::new(),
        }
    }

    /// Records a request that has been applied, so that it can be saved.
    pub(crate) fn record(&mut self, removed: &[String], set: &BTreeMap<String, String>) {
        // At a start, the name always comes from the settings.
        for key in removed.iter().chain(set.keys()).filter(|key| *key != "name") {
            self.changes.record(key, set.get(key), self.configured.get(key));
            self.unsaved.insert(key.clone());
        }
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
