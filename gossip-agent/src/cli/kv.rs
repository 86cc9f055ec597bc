//! The command line of replicated keys.

use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};

use super::{ClientOptions, read};

/// Commands of replicated keys.
#[derive(Debug, Subcommand)]
pub(crate) enum Kv {
    /// Print the value of a key
    ///
    /// If its owner is dead, a note on standard error says so.
    Get(KeyName),
    /// Set a key
    Set(SetKey),
    /// Remove a key
    Rm(RemoveKey),
    /// List keys with their values
    ///
    /// A dead owner is marked as in `web-1(dead)`. The remaining TTLs appear on a terminal, and with --json.
    Ls(Prefix),
    /// Print keys, and then their changes as they happen
    Watch(Prefix),
}

/// The name of a key.
#[derive(Args, Clone, Debug)]
pub(crate) struct KeyName {
    /// The key
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) key: String,
    /// Read a key of this node instead of a shared one, or with `--own=MEMBER` a key of that member
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "", value_name = "MEMBER")]
    pub(crate) own: Option<String>,
    #[command(flatten)]
    pub(crate) ask: ClientOptions,
}

/// A key to remove.
#[derive(Args, Clone, Debug)]
pub(crate) struct RemoveKey {
    /// The key
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) key: String,
    /// Remove a key of this node instead of a shared one
    #[arg(long)]
    pub(crate) own: bool,
    #[command(flatten)]
    pub(crate) ask: ClientOptions,
}

/// A key with its new value.
#[derive(Args, Clone, Debug)]
pub(crate) struct SetKey {
    /// The key
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) key: String,
    /// The value, or `-` to read it from standard input
    pub(crate) value: String,
    /// Set a key of this node instead of a shared one. It disappears when the agent leaves or restarts
    #[arg(long)]
    pub(crate) own: bool,
    /// Remove the key by itself after this time, as in 30s or 5m
    #[arg(long, value_parser = read::ttl)]
    pub(crate) ttl: Option<Duration>,
    #[command(flatten)]
    pub(crate) ask: ClientOptions,
}

/// The beginning of keys.
#[derive(Args, Clone, Debug)]
pub(crate) struct Prefix {
    /// Only keys that start with this text
    pub(crate) prefix: Option<String>,
    #[command(flatten)]
    pub(crate) ask: ClientOptions,
}
