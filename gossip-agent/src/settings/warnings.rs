//! Warnings about a valid but risky configuration.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use axum::http::HeaderValue;
use humantime::format_duration;

use super::Settings;
use super::handler::{Handler, duplicate_queries};
use super::tags_file::TagChanges;

/// The permission bit that makes a file world-readable.
const READABLE: u32 = 0o004;

/// The ratio of the lease duration to the longest pause that a leased command survives. A healthy lease has at least
/// 65% of its duration left, and the command gets SIGTERM at 25%. The time between must also cover a retried renewal
/// and the polling of the CLI.
const LEASE_PER_PAUSE: u32 = 8;

/// The longest `lease-duration`.
const MAX_LEASE: Duration = Duration::from_hours(1);

impl Settings {
    /// Returns a line for each setting with consequences that an operator may not expect.
    pub(crate) fn warnings(&self, changes: &TagChanges) -> Vec<String> {
        let is_empty = self.config.as_deref().is_some_and(|file| {
            file.metadata().is_ok_and(|data| data.is_file() && data.len() == 0)
        });
        let is_readable = |file: Option<&PathBuf>| {
            let data = file.and_then(|file| file.metadata().ok());
            data.is_some_and(|data| data.permissions().mode() & READABLE != 0)
        };
        let rules = [
            (is_empty, "the config file is empty"),
            (
                self.cluster.trim() != self.cluster,
                "`cluster` begins or ends with whitespace, which is part of the name",
            ),
            (
                self.health.probes.contains_key("port"),
                "while the check of `port` fails, SRV records use the gossip port: check a \
                 service's tag instead",
            ),
            (
                self.health.probes.contains_key("zone"),
                "while the check of `zone` fails, the member has no zone: check a service's tag \
                 instead",
            ),
            (
                self.lacks_tags_directory(),
                "the directory of `tags-file` does not exist, so `gossip tags` cannot save a \
                 change: create it",
            ),
            (
                self.keys.is_empty() && self.learn_keys,
                "`learn-keys` has no effect without `key-file`",
            ),
            (
                is_readable(self.key_file.as_ref()),
                "the key file is world-readable: run `chmod o-r` on it",
            ),
            (
                is_readable(self.tls().map(|tls| &tls.key)),
                "`tls-key` is world-readable: run `chmod o-r` on it",
            ),
            (
                self.has_file_token && is_readable(self.config.as_ref()),
                "the config file contains the token and is world-readable: run `chmod o-r` on it",
            ),
            (
                is_readable(self.token.as_ref().and_then(|token| token.file.as_ref())),
                "the token file is world-readable: run `chmod o-r` on it",
            ),
            (
                self.token().is_some_and(|token| !fits_header(token)),
                "`token` is not printable ASCII, so the HTTP API rejects every request: use \
                 letters and digits",
            ),
        ];
        let mut warnings = Vec::new();
        for (applies, text) in rules {
            if applies {
                warnings.push(text.into());
            }
        }
        warnings.extend(self.short_lease_warning());
        for key in &self.ambiguous_tags {
            warnings.push(format!(
                "`{key}` is a tag, visible to all members: if you meant the setting, move it above [tags]"
            ));
        }
        // A tag may be only in the tags file, or be removed there for a while.
        let initial_tags = changes.apply(&self.tags);
        let is_set = |tag: &String| self.tags.contains_key(tag) || initial_tags.contains_key(tag);
        for tag in self.health.probes.keys().filter(|tag| !is_set(tag)) {
            warnings.push(format!(
                "the health check of `{tag}` has no tag to withdraw: set one, as in --tag {tag}=PORT"
            ));
        }
        for name in duplicate_queries(&self.handlers) {
            warnings.push(format!(
                "`query:{name}` has several handlers, but only one response is sent"
            ));
        }
        for handler in &self.handlers {
            if handler.names().any(|name| name == "*") {
                warnings.push(format!(
                    "`{}` is not a wildcard and matches only the name `*`: add a handler for each name",
                    handler.triggers
                ));
            }
        }
        for name in self.handlers.iter().flat_map(Handler::names_with_comma) {
            warnings.push(format!(
                "`{name}` is one name, not a list: for a list, write `topic:` or `query:` before each name"
            ));
        }
        warnings
    }

    fn lacks_tags_directory(&self) -> bool {
        let Some(directory) = self.tags_file.as_deref().and_then(Path::parent) else {
            return false;
        };
        // The agent creates its data directory, with all parents.
        let is_created = self.data_dir.as_ref().is_some_and(|path| path.starts_with(directory));
        // The parent of a bare file name is empty.
        !is_created && Path::new(".").join(directory).try_exists().is_ok_and(|exists| !exists)
    }

    /// Warns if a pause that membership tolerates would cost a lease. Only a voter knows that leases are in use.
    fn short_lease_warning(&self) -> Option<String> {
        let needed = self.max_pause? * LEASE_PER_PAUSE;
        if self.seat.is_none() || self.lease_duration >= needed {
            return None;
        }
        let survived = format_duration(self.lease_duration / LEASE_PER_PAUSE);
        let advice = if needed <= MAX_LEASE {
            format!("set `lease-duration` to {}s on all agents", needed.as_secs_f64().ceil())
        } else {
            "no `lease-duration` is long enough to match it".into()
        };
        Some(format!(
            "despite `max-pause`, a pause above {survived} can stop a command under a lease: {advice}"
        ))
    }
}

/// Returns whether the API can read this text from an HTTP header.
fn fits_header(text: &str) -> bool {
    HeaderValue::from_str(text).is_ok_and(|value| value.to_str().is_ok())
}
