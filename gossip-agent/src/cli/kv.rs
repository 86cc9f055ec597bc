//! The options of `gossip kv`.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};

use super::{ClientOptions, Stale, read};

/// The subcommands of `gossip kv`.
#[derive(Subcommand)]
pub(crate) enum Kv {
    /// Print the value of a key
    ///
    /// The value is printed unchanged, followed by a newline only on a terminal. If the key's owner is dead, a note is
    /// printed on standard error. The exit status is 1 if the key does not exist.
    Get(KeyName),
    /// Set a key
    ///
    /// For a shared key, the command succeeds once the agent has synced it to disk or, if the agent is ephemeral, once
    /// a peer has it. A write that fails may still take effect. Replication continues in the background. A key can be
    /// up to 255 bytes, and a value slightly less than 1 MiB.
    Set(SetKey),
    /// Remove a key
    ///
    /// Like `set`, the command waits until the change is safe. The exit status is 1 if the key does not exist.
    Rm(RemoveKey),
    /// List keys and their values
    ///
    /// A dead owner is shown as `web-1(dead)`. Remaining TTLs are shown only on a terminal and with --json.
    Ls(Prefix),
    /// Print keys, then stream their changes
    ///
    /// A change in the owner's status is not reported, nor is a TTL renewal with the same value.
    Watch(Prefix),
    /// Save the shared keys to a file
    ///
    /// The file holds each key's value and remaining TTL. Node-owned keys are not exported. The command fails on an
    /// agent that is not ready, is isolated or refuses keys, unless you pass --stale.
    Export {
        /// File to write, or `-` for standard output
        file: PathBuf,
        /// Export only keys with this prefix
        #[arg(long, default_value = "", hide_default_value = true)]
        prefix: String,
        #[command(flatten)]
        stale: Stale,
        #[command(flatten)]
        common: ClientOptions,
    },
    /// Restore shared keys from an export of gossip or Consul
    ///
    /// Nothing is written unless the whole file is valid and fits within the agent's limits. Keys in the file overwrite
    /// existing ones, and other keys remain. Each key gets the TTL that it had left at the export.
    ///
    /// The command returns once the local agent has stored the keys, and replication continues in the background. It is
    /// safe to run an interrupted import again.
    Import {
        /// File from `gossip kv export`, or `-` for standard input
        file: PathBuf,
        #[command(flatten)]
        stale: Stale,
        #[command(flatten)]
        common: ClientOptions,
    },
}

/// The options of `gossip kv get`.
#[derive(Args)]
pub(crate) struct KeyName {
    /// Key to read
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) key: String,
    /// Read a key owned by this node, or by MEMBER, instead of a shared key
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "", value_name = "MEMBER")]
    pub(crate) own: Option<String>,
    #[command(flatten)]
    pub(crate) stale: Stale,
    #[command(flatten)]
    pub(crate) common: ClientOptions,
}

/// The options of `gossip kv rm`.
#[derive(Args)]
pub(crate) struct RemoveKey {
    /// Key to remove
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) key: String,
    /// Remove a key owned by this node instead of a shared key
    #[arg(long)]
    pub(crate) own: bool,
    #[command(flatten)]
    pub(crate) stale: Stale,
    #[command(flatten)]
    pub(crate) common: ClientOptions,
}

/// The options of `gossip kv set`.
#[derive(Args)]
pub(crate) struct SetKey {
    /// Key to set
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) key: String,
    /// Value, or `-` to read it from standard input
    pub(crate) value: String,
    /// Set a key owned by this node instead of a shared key. It disappears when the agent leaves or restarts
    #[arg(long)]
    pub(crate) own: bool,
    /// Expire the key after this time, such as 30s or 5m
    #[arg(long, value_parser = read::ttl)]
    pub(crate) ttl: Option<Duration>,
    /// Set a shared key without a TTL only if it is absent. Any write that this agent has yet to receive wins
    #[arg(long, conflicts_with_all = ["own", "ttl"])]
    pub(crate) default: bool,
    #[command(flatten)]
    pub(crate) stale: Stale,
    #[command(flatten)]
    pub(crate) common: ClientOptions,
}

/// The options of `gossip kv ls` and `gossip kv watch`.
#[derive(Args)]
pub(crate) struct Prefix {
    /// Show only keys with this prefix
    #[arg(default_value = "", hide_default_value = true)]
    pub(crate) prefix: String,
    #[command(flatten)]
    pub(crate) stale: Stale,
    #[command(flatten)]
    pub(crate) common: ClientOptions,
}
