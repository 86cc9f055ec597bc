//! The reasons why settings are invalid.

use std::path::PathBuf;
use std::time::Duration;

use gossip_tokio::{ParseKeyRingError, ParseSealModeError};

use crate::agent::handlers::handler::ParseHandlerError;
use crate::agent::health::check::ParseCheckError;

/// An error in the settings.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SettingsError {
    #[error("cannot read {}", file.display())]
    Unreadable { file: PathBuf, source: std::io::Error },
    #[error("{}, line {line}: {message}", file.display())]
    File { file: PathBuf, line: usize, message: String },
    #[error("the tag `{0}` has no key or no value: write it as KEY=VALUE")]
    Tag(String),
    #[error("wrong `datagram-budget`: {bytes} is out of range; choose {bounds} bytes")]
    DatagramBudget { bytes: usize, bounds: &'static str },
    #[error("wrong `{setting}`: {} is out of range; choose {bounds}", humantime::format_duration(*time))]
    Duration { setting: &'static str, time: Duration, bounds: String },
    #[error("wrong handler")]
    Handler(#[from] ParseHandlerError),
    #[error("wrong `health`")]
    Check(#[from] ParseCheckError),
    #[error("wrong `health`: the tag `{0}` has two checks; combine them in one exec: check")]
    DuplicateCheck(String),
    #[error("wrong `health`: an agent runs at most {limit} checks")]
    TooManyChecks { limit: usize },
    #[error("wrong key file {}", file.display())]
    Keys { file: PathBuf, source: ParseKeyRingError },
    #[error("wrong `seal`")]
    Seal(#[from] ParseSealModeError),
    #[error("`seal` has no effect without keys: set `key-file` as well")]
    NoKeys,
    #[error("`{0}` has no effect without streams: set `tcp` or the TLS settings as well")]
    NoStreams(&'static str),
    #[error("the TLS settings are incomplete: set {} as well", .0.join(", "))]
    IncompleteTls(Vec<&'static str>),
    #[error(
        "wrong `log-level`: `{0}` is not a log level; choose error, warn, info, debug or trace"
    )]
    LogLevel(String),
}
