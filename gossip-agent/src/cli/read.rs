//! Command-line parsing: environment variables, durations, and tips for Serf users.

use std::time::Duration;

use clap::builder::Resettable;
use clap::error::{ContextKind, ContextValue};
use clap::{Arg, Command, CommandFactory, FromArgMatches};

use super::Cli;
use crate::util::env::env_var;

/// Commands of Serf and Consul that have another name here, each with a tip.
const RENAMED: [(&str, &str); 5] = [
    ("keygen", "`gossip seal generate` prints a new encryption key"),
    ("monitor", "`gossip events` streams cluster events"),
    ("put", "`gossip kv set` writes a key"),
    ("delete", "`gossip kv rm` removes a key"),
    ("version", "`gossip --version` prints the version"),
];

/// Maximum query timeout.
const MAX_QUERY_TIMEOUT: Duration = Duration::from_mins(10);

impl Cli {
    /// Parses this process's command line, and exits if it is invalid.
    pub(crate) fn read() -> Self {
        let mut command = with_trimmed_env(Self::command());
        let matches = command.try_get_matches_from_mut(std::env::args_os());
        let cli = matches.and_then(|matches| Self::from_arg_matches(&matches));
        cli.unwrap_or_else(|error| with_tip(error).exit())
    }
}

/// Makes all options read their environment variables as [`env_var`] does.
fn with_trimmed_env(command: Command) -> Command {
    let trim = |arg: Arg| {
        let Some(name) = arg.get_env() else { return arg };
        match env_var(name) {
            value if value == std::env::var_os(name) => arg,
            None => arg.env(Resettable::Reset),
            // The help would show a default. Secrets are trimmed where they are used.
            Some(_) if arg.is_hide_env_values_set() => arg,
            Some(value) => {
                arg.env(Resettable::Reset).default_value(&*Box::leak(value.into_boxed_os_str()))
            }
        }
    };
    command.mut_args(trim).mut_subcommands(with_trimmed_env)
}

/// Adds a tip with the equivalent command if the unknown subcommand is one of Serf's or Consul's.
fn with_tip(mut error: clap::Error) -> clap::Error {
    let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidSubcommand) else {
        return error;
    };
    if let Some((_, tip)) = RENAMED.iter().find(|(name, _)| name == word) {
        error.remove(ContextKind::SuggestedSubcommand);
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![(*tip).into()]));
    }
    error
}

/// Parses a key's TTL.
pub(super) fn ttl(text: &str) -> Result<Duration, String> {
    parse_duration(text, Duration::from_millis(u64::MAX))
}

/// Parses a lease timeout.
pub(super) fn lease_timeout(text: &str) -> Result<Duration, String> {
    parse_duration(text, Duration::MAX)
}

/// Parses a query timeout.
pub(super) fn timeout(text: &str) -> Result<Duration, String> {
    parse_duration(text, MAX_QUERY_TIMEOUT)
}

/// Parses a duration of at least one millisecond.
fn parse_duration(text: &str, longest: Duration) -> Result<Duration, String> {
    match humantime::parse_duration(text).map_err(|error| error.to_string())? {
        span if span < Duration::from_millis(1) => Err("the minimum is 1ms".to_owned()),
        span if span > longest => {
            Err(format!("the maximum is {}", humantime::format_duration(longest)))
        }
        span => Ok(span),
    }
}

#[cfg(test)]
mod tests {
    use clap::error::ErrorKind;

    use super::*;

    #[test]
    fn durations_have_limits() {
        assert_eq!(timeout("10m"), Ok(MAX_QUERY_TIMEOUT));
        assert_eq!(timeout("20m"), Err("the maximum is 10m".to_owned()));
        assert_eq!(ttl("500us"), Err("the minimum is 1ms".to_owned()));
        assert!(ttl("5").unwrap_err().contains("unit"));
    }

    #[test]
    fn serf_and_consul_commands_get_a_tip() {
        for (word, tip) in RENAMED {
            for line in [&["gossip", word][..], &["gossip", "kv", word]] {
                let error = Cli::command().try_get_matches_from(line).unwrap_err();
                assert_eq!(error.kind(), ErrorKind::InvalidSubcommand);
                assert!(with_tip(error).to_string().contains(tip), "{line:?}");
            }
        }
    }
}
