//! The table of settings that `--check` prints and a reload compares.

use std::fmt::{self, Display};
use std::iter::zip;
use std::path::Path;

use clap::ValueEnum;
use humantime::format_duration;

use super::{Settings, TAGS_FILE};
use crate::util::text::sanitize;

/// What a running agent needs to apply a changed setting.
pub(crate) enum Needs {
    Reload,
    Restart,
    /// A reload can set or change the value, but not remove it.
    RestartToUnset,
    /// A restart, which another row reports if the value appears or disappears.
    RestartWhileSet,
}

/// The effective value of a setting.
#[derive(PartialEq)]
pub(crate) enum Value<'a> {
    Unset,
    Text(String),
    Path(&'a Path),
    /// A path that follows from other settings, whose rows report a change. Printed, but compared as unset.
    Derived(&'a Path),
    /// Compared, but never printed.
    Secret(&'a str),
}

impl Settings {
    /// Returns a row for each setting, and the row `transport`, which summarizes several.
    pub(crate) fn table(&self) -> Vec<(&'static str, Needs, Value<'_>)> {
        use Needs::*;
        use Value::*;

        let Self { health, limits, .. } = self;
        let tags = self.tags.iter().map(|(key, value)| sanitize(&format!("{key}={value}")));
        let checks = health.probes.iter().map(|(tag, probe)| format!("{tag} ({})", probe.kind()));
        let streams = self.transport.as_ref();
        let tls = self.tls();
        let token_file = self.token.as_ref().and_then(|token| token.file.as_deref());
        let usual_tags_file = self.data_dir.as_ref().map(|directory| directory.join(TAGS_FILE));
        vec![
            ("cluster", Restart, text(&self.cluster)),
            ("name", Reload, Text(sanitize(&self.tags["name"]))),
            ("tags", Reload, list(tags)),
            (
                "tags-file",
                Restart,
                path(self.tags_file.as_deref(), self.tags_file == usual_tags_file),
            ),
            ("health", Reload, list(checks)),
            ("health-interval", Reload, text(format_duration(health.interval))),
            ("health-timeout", Reload, text(format_duration(health.timeout))),
            ("bind", Restart, text(&self.bind)),
            ("advertise", Restart, optional(self.advertise.as_ref())),
            ("interface", Restart, optional(self.interface.as_ref())),
            ("join", Reload, Text(self.join.join(", "))),
            ("discover", Restart, yes_or_no(self.discover)),
            ("profile", Restart, choice(&self.profile)),
            ("max-pause", Restart, optional(self.max_pause.map(format_duration))),
            ("key-file", RestartToUnset, self.key_file.as_deref().map_or(Unset, Path)),
            ("learn-keys", Restart, yes_or_no(self.learn_keys)),
            ("seal", Reload, optional(self.seal)),
            ("insecure", Restart, yes_or_no(self.insecure)),
            ("transport", Reload, streams.map_or(text("UDP"), |it| text(it.describe()))),
            ("tcp", Restart, yes_or_no(streams.is_some() && tls.is_none())),
            ("tls-ca", Reload, tls.map_or(Unset, |tls| Path(&tls.ca))),
            ("tls-cert", Reload, tls.map_or(Unset, |tls| Path(&tls.cert))),
            ("tls-key", Reload, tls.map_or(Unset, |tls| Path(&tls.key))),
            ("tls-name", Restart, tls.map_or(Unset, |tls| text(&tls.name))),
            ("udp", RestartWhileSet, streams.map_or(Unset, |it| choice(&it.udp))),
            (
                "behind-proxy",
                RestartWhileSet,
                streams.map_or(Unset, |it| yes_or_no(it.behind_proxy)),
            ),
            ("data-dir", Restart, path(self.data_dir.as_deref(), !self.has_given_data_dir)),
            ("ephemeral", Restart, yes_or_no(self.data_dir.is_none())),
            ("seat", Restart, optional(self.seat)),
            ("lease-duration", Restart, text(format_duration(self.lease_duration))),
            ("socket", Restart, Path(&self.socket)),
            ("http", Restart, optional(self.http.as_ref())),
            ("token-file", Restart, token_file.map_or(Unset, Path)),
            ("token", Restart, self.token().map_or(Unset, Secret)),
            ("dns", Restart, optional(self.dns.as_ref())),
            ("handlers", Reload, list(self.handlers.iter().map(|it| it.triggers.clone()))),
            ("isolation-timeout", Restart, optional(self.isolation_timeout.map(format_duration))),
            ("connection-evidence", Restart, yes_or_no(self.connection_evidence)),
            ("datagram-budget", Restart, text(self.datagram_budget)),
            ("keys-max", Restart, text(limits.max)),
            ("keys-max-bytes", Restart, text(limits.max_bytes)),
            ("keys-max-per-member", Restart, text(limits.max_per_member)),
            ("keys-max-bytes-per-member", Restart, text(limits.max_bytes_per_member)),
            ("keys-max-value", Restart, text(limits.max_value)),
            ("log-format", Restart, choice(&self.log_format)),
            ("log-level", Reload, text(&self.log_level)),
        ]
    }

    /// Names the settings that a reload cannot change to their values in `new`.
    pub(crate) fn needing_restart(&self, new: &Self) -> impl Iterator<Item = &'static str> {
        zip(self.table(), new.table()).filter_map(|((name, needs, old), (.., new))| {
            let [old, new] = [old, new].map(|value| match value {
                Value::Derived(_) => Value::Unset,
                value => value,
            });
            let needs_restart = match needs {
                Needs::Reload => false,
                Needs::Restart => true,
                Needs::RestartToUnset => new == Value::Unset,
                Needs::RestartWhileSet => old != Value::Unset && new != Value::Unset,
            };
            (old != new && needs_restart).then_some(name)
        })
    }
}

impl Display for Value<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) if !text.is_empty() => text.fmt(f),
            Self::Text(_) | Self::Unset => f.write_str("-"),
            Self::Path(path) | Self::Derived(path) => path.display().fmt(f),
            Self::Secret(_) => f.write_str("set"),
        }
    }
}

fn text(value: impl Display) -> Value<'static> {
    Value::Text(value.to_string())
}

fn optional(value: Option<impl Display>) -> Value<'static> {
    value.map_or(Value::Unset, text)
}

fn path(path: Option<&Path>, is_derived: bool) -> Value<'_> {
    path.map_or(Value::Unset, if is_derived { Value::Derived } else { Value::Path })
}

fn list(items: impl Iterator<Item = String>) -> Value<'static> {
    Value::Text(Vec::from_iter(items).join(", "))
}

fn choice(value: &impl ValueEnum) -> Value<'static> {
    text(value.to_possible_value().unwrap_or_default().get_name())
}

fn yes_or_no(is_on: bool) -> Value<'static> {
    text(if is_on { "yes" } else { "no" })
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use clap::{Args, Command};

    use super::super::tests::read;
    use super::*;
    use crate::settings::options::AgentOptions;

    /// Returns the flag of each setting, by its name in the config file.
    fn flags() -> BTreeMap<String, String> {
        let command = AgentOptions::augment_args(Command::default());
        let flags = command.get_arguments().map(|arg| {
            (arg.get_id().as_str().replace('_', "-"), format!("--{}", arg.get_long().unwrap()))
        });
        flags.filter(|(name, _)| AgentOptions::has_setting(name)).collect()
    }

    /// Returns two values of a setting in TOML. The first is not the default.
    fn examples(name: &str) -> [&'static str; 2] {
        match name {
            "tags" => ["{a='1'}", "{a='2'}"],
            "interface" => ["'127.0.0.1/32'", "'127.0.0.0/31'"],
            "join" => ["['a']", "['b']"],
            "health" => ["['a=exec:true']", "['a=tcp:a:1']"],
            "handlers" => ["['isolated=true']", "['warning=true']"],
            "profile" => ["'wan'", "'local'"],
            "key-file" | "token-file" => ["'DIR/a'", "'DIR/b'"],
            "seal" => ["'plain'", "'prefer'"],
            "udp" => ["'send'", "'receive'"],
            "seat" => ["'0/3'", "'1/3'"],
            "log-format" => ["'json'", "'text'"],
            "log-level" => ["'warn'", "'debug'"],
            "tcp" | "discover" | "insecure" | "learn-keys" | "behind-proxy" => ["true", "false"],
            "ephemeral" => ["true", "false"],
            "connection-evidence" => ["false", "true"],
            _ if name == "datagram-budget" || name.starts_with("keys-") => ["2000", "3000"],
            _ => ["'7s'", "'8s'"],
        }
    }

    #[test]
    fn every_setting_has_a_row_and_a_sample_entry() {
        let settings = read(&[], "").unwrap();
        let mut rows: BTreeSet<_> = settings.table().iter().map(|row| row.0.to_owned()).collect();
        rows.remove("transport");
        assert_eq!(rows, flags().into_keys().collect());

        let sample = include_str!("../../packaging/agent.toml").replace("\n# ", "\n");
        for name in rows {
            let entries = [format!("\n{name} = "), format!("\n[{name}]")];
            assert!(entries.iter().any(|entry| sample.contains(entry)), "{name}");
        }
    }

    #[test]
    fn every_entry_reaches_its_row_and_its_flag_overrides_it() {
        let dir = tempfile::tempdir().unwrap();
        for file in ["a", "b"] {
            let key = "BwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwc=";
            std::fs::write(dir.path().join(file), key).unwrap();
        }
        let examples =
            |name: &str| examples(name).map(|it| it.replace("DIR", dir.path().to_str().unwrap()));
        for (name, flag) in flags() {
            let prerequisites = match &*name {
                "tcp" => &[][..],
                _ => &["key-file", "tls-ca", "tls-cert", "tls-key", "tls-name"],
            };
            let others = prerequisites.iter().filter(|other| **other != name);
            let others = Vec::from_iter(others.map(|it| format!("{it} = {}\n", examples(it)[0])));
            let file = |value| format!("{}{name} = {value}", others.concat());
            let [first, second] = examples(&name);
            let old = read(&[], &file(&first)).unwrap();
            let new = read(&[], &file(&second)).unwrap();

            let mut rows = zip(old.table(), new.table());
            let ((_, needs, before), (.., after)) = rows.find(|(row, _)| row.0 == name).unwrap();
            assert!(before != after, "{name}");
            let refused = Vec::from_iter(old.needing_restart(&new));
            match needs {
                Needs::Reload | Needs::RestartToUnset => assert!(refused.is_empty(), "{name}"),
                Needs::Restart | Needs::RestartWhileSet => assert_eq!(refused, [&name]),
            }

            let flag = format!("{flag}={}", second.replace(['\'', '[', ']', '{', '}'], ""));
            let overridden = read(&[&flag], &file(&first)).unwrap();
            assert_eq!(Settings { config: new.config.clone(), ..overridden }, new, "{name}");
        }
    }
}
