//! The reasons why settings are invalid.

use std::path::PathBuf;
use std::time::Duration;

use super::health_check::ParseCheckError;
use crate::util::key_file::KeyFileError;

/// An error in the settings.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SettingsError {
    #[error("cannot read {}", file.display())]
    Unreadable { file: PathBuf, source: std::io::Error },
    #[error("{}, line {line}: {message}", file.display())]
    File { file: PathBuf, line: usize, message: String },
    #[error("invalid `tags-file` {}: expected a JSON object of strings", file.display())]
    TagsFile { file: PathBuf, source: serde_json::Error },
    #[error(
        "there is no home directory for the agent's data: set --data-dir or an absolute XDG_STATE_HOME, or \
         --ephemeral to keep nothing"
    )]
    NoHome,
    #[error("invalid tag `{0}`: expected KEY=VALUE")]
    Tag(String),
    #[error("invalid `datagram-budget`: {bytes} is out of range; expected 256 to 65,000 bytes")]
    DatagramBudget { bytes: usize },
    #[error("invalid `{setting}`: {} is out of range; expected {bounds}", humantime::format_duration(*time))]
    Duration { setting: &'static str, time: Duration, bounds: String },
    #[error("invalid `{setting}`: {value} is out of range; expected {min} to {max}")]
    Limit { setting: &'static str, value: usize, min: u64, max: u64 },
    #[error(
        "invalid `interface`: no address matches the name or subnet `{0}`, as in eth0 or 10.0.0.0/24; this host has {1}"
    )]
    NoInterface(String, String),
    #[error(
        "`interface` conflicts with `advertise` and with a host in `bind`: for a port, use --bind 0.0.0.0:PORT"
    )]
    InterfaceConflict,
    #[error("invalid `health`")]
    Check(#[from] ParseCheckError),
    #[error("invalid `health`: the tag `{0}` has two checks; combine them in one exec: check")]
    DuplicateCheck(String),
    #[error("invalid `health`: an agent runs at most {limit} checks")]
    TooManyChecks { limit: usize },
    #[error("invalid key file {}", file.display())]
    Keys { file: PathBuf, source: KeyFileError },
    #[error("`{0}` is empty: name a file, or remove the setting")]
    NoFile(&'static str),
    #[error("the token file {} is empty", .0.display())]
    EmptyToken(PathBuf),
    #[error(
        "every local user can see --token with `ps`: use --token-file or GOSSIP_TOKEN instead, or add --insecure"
    )]
    TokenFlag,
    #[error("invalid `http`: expected HOST:PORT, without a user or password; clients send a token")]
    HttpCredentials,
    #[error("`seal` has no effect without encryption keys: set `key-file` as well")]
    NoKeys,
    #[error("`{0}` has no effect without streams: set `tcp` or the TLS settings as well")]
    NoStreams(&'static str),
    #[error("the TLS settings are incomplete: set {} as well", .0.join(", "))]
    IncompleteTls(Vec<&'static str>),
    #[error(
        "invalid `log-level`: `{0}` is not a log level; expected error, warn, info, debug or trace"
    )]
    LogLevel(String),
}
