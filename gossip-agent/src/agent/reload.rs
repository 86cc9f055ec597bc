//! Reloading the configuration of a running agent.

use std::collections::BTreeMap;
use std::sync::Arc;

use gossip_tokio::{Error, Report};
use humantime::format_duration;

use super::guard::Guard;
use super::handlers::Handlers;
use super::health::Health;
use super::logs::LogLevel;
use super::node;
use super::tls::Certificates;
use crate::api_types::Reloaded;
use crate::settings::Settings;
use crate::settings::error::SettingsError;
use crate::settings::health::HealthSettings;
use crate::settings::options::AgentOptions;
use crate::settings::tags_file::TagChanges;
use crate::settings::transport::TlsSettings;
use crate::state::Agent;
use crate::state::reload_requests::{Outcome, ReloadResult};
use crate::util::text::sanitize;

/// The parts of an agent that a reload can change.
pub(super) struct Reloader {
    pub(super) agent: Arc<Agent>,
    pub(super) options: AgentOptions,
    pub(super) settings: Settings,
    pub(super) level: LogLevel,
    pub(super) handlers: Handlers,
    pub(super) health: Health,
    pub(super) certificates: Option<Certificates>,
    pub(super) guard: Option<Guard>,
}

/// Reports a save if it fails, or if it succeeds after a failure.
fn outcome_of_save(what: &str, result: Result<(), String>, is_retry: bool) -> Option<Outcome> {
    (result.is_err() || is_retry).then(|| result.map(|()| format!("{what} saved")))
}

impl Reloader {
    /// Reads the settings again, and returns and logs what changed. An error in them changes nothing.
    pub(super) fn reload(&mut self) -> ReloadResult {
        let (new, changes) = self
            .read()
            .map_err(|error| {
                format!("cannot reload the settings, so nothing changed: {}", Report(&error))
            })
            .inspect_err(|text| tracing::error!("{text}"))?;
        let known = self.settings.warnings(&self.agent.own_tags().changes);
        let mut reloaded = Reloaded { warnings: new.warnings(&changes), ..Reloaded::default() };
        reloaded.warnings.retain(|warning| !known.contains(warning));
        for outcome in self.apply(new, changes) {
            match outcome {
                Ok(change) => reloaded.applied.push(change),
                Err(reason) => reloaded.not_applied.push(reason),
            }
        }
        // These are repeated, because the operator may believe that the key file is the whole keyring.
        reloaded.warnings.extend(self.agent.keyring().warnings());
        for warning in &reloaded.warnings {
            tracing::warn!("{warning}");
        }
        let summary = sanitize(&reloaded.to_string());
        if reloaded.not_applied.is_empty() {
            tracing::info!("{summary}");
        } else {
            tracing::warn!("{summary}");
        }
        Ok(reloaded)
    }

    /// Returns the new settings, and the tag changes that apply to them.
    fn read(&self) -> Result<(Settings, TagChanges), SettingsError> {
        let mut new = Settings::read(&self.options)?;
        new.keep_address(&self.settings);
        // Its lock waits for a save in progress.
        let file = self.agent.tags_file();
        let saved = file.as_deref().map(TagChanges::read).transpose()?;
        let own = self.agent.own_tags();
        let mut changes = own.changes.clone();
        match saved {
            // As at a restart, the file takes precedence, so that a drained member stays drained.
            Some(saved) => {
                changes = saved;
                changes.copy_from(&own.changes, &own.unsaved);
            }
            // As at a restart, the settings take precedence, but only for the tags that they change.
            None => changes.retain(|key| own.configured.get(key) == new.tags.get(key)),
        }
        Ok((new, changes))
    }

    /// Applies the new settings. A rejected setting keeps its old value, so the next reload retries it.
    fn apply(&mut self, new: Settings, changes: TagChanges) -> Vec<Outcome> {
        let mut outcomes = Vec::new();
        for name in self.settings.needing_restart(&new) {
            outcomes.push(Err(format!("`{name}` needs a restart")));
        }
        outcomes.extend(new.tls().and_then(|tls| self.change_certificates(tls)));
        outcomes.extend(self.change_services(new.tags, changes, new.health));
        let is_retry = self.agent.observed().unsaved_tags.is_some();
        outcomes.extend(outcome_of_save("tags", self.agent.save_tags(), is_retry));
        self.settings.ambiguous_tags = new.ambiguous_tags;
        if self.settings.join != new.join {
            outcomes.push(self.change_seeds(new.join));
        }
        if let Some(mode) = new.seal {
            outcomes.extend(self.agent.keyring().reload(&self.agent, &new.keys, mode));
            self.settings.key_file = new.key_file;
            self.settings.keys = new.keys;
        }
        let is_retry = self.guard.as_ref().is_some_and(|guard| !guard.is_saved());
        self.update_guard();
        outcomes.extend(outcome_of_save("`cluster` file", self.save_guard(), is_retry));
        let is_retry = self.agent.observed().unsaved_keyring.is_some();
        outcomes.extend(outcome_of_save("keyring", self.agent.save_keyring(), is_retry));
        if self.settings.handlers != new.handlers {
            self.handlers.replace(&self.agent, &new.handlers);
            outcomes.push(Ok(format!("handlers replaced ({})", new.handlers.len())));
            self.settings.handlers = new.handlers;
        }
        if self.settings.log_level != new.log_level {
            self.level.set(&new.log_level);
            outcomes.push(Ok(format!("log level set to {}", new.log_level)));
            self.settings.log_level = new.log_level;
        }
        outcomes
    }

    /// Reloads TLS files that have changed, and shows the expiry of the certificate in use in the API.
    pub(super) fn poll_certificates(&mut self) {
        let Some(certificates) = &mut self.certificates else { return };
        certificates.poll();
        certificates.report(&mut self.agent.observed());
        if let Some(transport) = &mut *self.agent.transport() {
            transport.certificate_expiry = Some(certificates.expiry());
        }
        if self.update_guard()
            && let Err(text) = self.save_guard()
        {
            tracing::warn!("{text}");
        }
    }

    /// Passes the settings in effect to the guard, and returns whether its record has changed.
    fn update_guard(&mut self) -> bool {
        let Some(guard) = &mut self.guard else { return false };
        let keys = self.agent.gossip.seal().keys();
        let primary = keys.first().map(|status| &status.key);
        guard.follow(&self.settings, self.certificates.as_ref(), primary)
    }

    fn save_guard(&mut self) -> Result<(), String> {
        let saved = self.guard.as_mut().map_or(Ok(()), Guard::save);
        saved.map_err(|error| format!("{}; run `gossip reload` to try again", Report(&error)))
    }

    /// Reads the TLS files again, if the agent started with TLS.
    fn change_certificates(&mut self, new: &TlsSettings) -> Option<Outcome> {
        let certificates = self.certificates.as_mut()?;
        match certificates.reload(new) {
            Ok(false) => None,
            Ok(true) => Some(Ok(certificates.summary())),
            Err(reason) => Some(Err(reason)),
        }
    }

    /// Changes the tags and their checks. A tag that comes or goes together with its check is never advertised
    /// unchecked.
    fn change_services(
        &mut self,
        tags: BTreeMap<String, String>,
        changes: TagChanges,
        mut health: HealthSettings,
    ) -> Vec<Outcome> {
        if self.settings.health != health {
            self.health.start(&self.agent, &health);
        }
        let mut removed = self.settings.tags.clone();
        removed.retain(|tag, _| !tags.contains_key(tag));
        let wanted = changes.apply(&tags);
        let mut outcomes = self.change_tags(tags, changes);
        for (tag, probe) in &self.settings.health.probes {
            let is_removed = removed.contains_key(tag) || !wanted.contains_key(tag);
            let has_stayed = is_removed && self.agent.own_tags().all.get(tag).is_some();
            if has_stayed && !health.probes.contains_key(tag) {
                health.probes.insert(tag.clone(), probe.clone());
                outcomes.push(Err(format!(
                    "health check of {tag} kept, because its tag was not removed"
                )));
            }
        }
        self.health.retain(&self.agent, &health);
        outcomes.extend(health_changes(&self.settings.health, &health).into_iter().map(Ok));
        self.settings.health = health;
        outcomes
    }

    /// Changes the tags that differ between the old and the new settings, each with their changes.
    fn change_tags(
        &mut self,
        configured: BTreeMap<String, String>,
        changes: TagChanges,
    ) -> Vec<Outcome> {
        let old = self.agent.own_tags().changes.apply(&self.settings.tags);
        let new = changes.apply(&configured);
        let gone = old.keys().filter(|key| !new.contains_key(*key));
        let set = new.iter().filter(|(key, value)| old.get(*key) != Some(value));
        if let Err(error) = self.agent.change_tags(gone.clone(), set.clone()) {
            return vec![Err(format!("tags: {error}"))];
        }
        let mut outcomes = Vec::from_iter(gone.map(|key| Ok(format!("tag {key} removed"))));
        outcomes.extend(set.map(|(key, value)| Ok(format!("tag {key} set to {value}"))));
        for key in changes.overridden(&configured) {
            if let Some(file) = &self.settings.tags_file
                && self.settings.tags.get(key) != configured.get(key)
            {
                let file = file.display();
                outcomes.push(Err(format!(
                    "tag {key} is overridden by {file}: change it with `gossip tags`"
                )));
            }
        }
        let mut own = self.agent.own_tags();
        own.configured = configured.clone();
        own.changes = changes;
        self.settings.tags = configured;
        outcomes
    }

    fn change_seeds(&mut self, new: Vec<String>) -> Outcome {
        let mut seeds = new.clone();
        while let Err(error) = self.agent.gossip.set_seeds(&seeds) {
            match error {
                Error::NoPort { name } if node::remove_invalid_seed(&mut seeds, &name) => {}
                error => return Err(format!("seeds: {}", Report(&error))),
            }
        }
        self.settings.join = new;
        Ok(format!("seeds set to {}", seeds.join(", ")))
    }
}

/// Describes each change to the health checks.
fn health_changes(old: &HealthSettings, new: &HealthSettings) -> Vec<String> {
    let mut changes = Vec::new();
    for tag in old.probes.keys() {
        if !new.probes.contains_key(tag) {
            changes.push(format!("health check of {tag} removed"));
        }
    }
    for (tag, probe) in &new.probes {
        if old.probes.get(tag) != Some(probe) {
            changes.push(format!("health check of {tag} set ({})", probe.kind()));
        }
    }
    if old.interval != new.interval {
        changes.push(format!("health interval set to {}", format_duration(new.interval)));
    }
    if old.timeout != new.timeout {
        changes.push(format!("health timeout set to {}", format_duration(new.timeout)));
    }
    changes
}
