//! Command-line parsing: environment variables, durations, and tips for Serf users.

use std::time::Duration;

use clap::builder::Resettable;
use clap::error::{ContextKind, ContextValue};
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command, CommandFactory, FromArgMatches};

use super::Cli;
use crate::util::env::env_var;
use crate::util::text::print_stderr;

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
        let command = Self::command();
        // The quotes may be the reason why parsing fails.
        warn_of_quoted_variables(&command);
        let matches = with_trimmed_env(command).try_get_matches();
        let cli = matches.and_then(|matches| Self::from_matches(&matches));
        cli.unwrap_or_else(|error| with_tip(error).exit())
    }

    fn from_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut cli = Self::from_arg_matches(matches)?;
        if let (super::Command::Agent(options), Some((_, matches))) =
            (&mut cli.command, matches.subcommand())
        {
            options.has_token_flag =
                matches.value_source("token") == Some(ValueSource::CommandLine);
        }
        Ok(cli)
    }
}

/// Reports the variables of the chosen subcommand that are enclosed in quotes, which `docker run --env-file` keeps.
fn warn_of_quoted_variables(mut command: &Command) {
    for word in std::env::args_os().skip(1) {
        let Some(subcommand) = command.find_subcommand(word) else { break };
        command = subcommand;
    }
    for name in command.get_arguments().filter_map(Arg::get_env) {
        let value = env_var(name).unwrap_or_default();
        if matches!(value.as_encoded_bytes(), [b'"', .., b'"'] | [b'\'', .., b'\'']) {
            print_stderr(format_args!(
                "warning: the quotes around {} are part of its value: remove them where it is set",
                name.display()
            ));
        }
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
