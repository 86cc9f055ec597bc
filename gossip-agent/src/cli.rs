//! The command line.

mod agent;
mod kv;
mod lease;
mod read;

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Parser, Subcommand, value_parser};

pub(crate) use self::agent::{AgentOptions, LogFormat, Profile, Udp};
pub(crate) use self::kv::{KeyName, Kv, Prefix, RemoveKey, SetKey};
pub(crate) use self::lease::Lease;
pub(crate) use self::read::{env_var, expand_tilde};
use crate::agent::members::events::HISTORY_LEN;

/// Run a node of a gossip cluster, and query and control it.
#[derive(Debug, Parser)]
#[command(name = "gossip", version, propagate_version = true, arg_required_else_help = true)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// All commands. All but `agent`, `demo`, `seal generate`, `decode`, `completions` and `man` ask a running
/// agent.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run an agent: one node of a cluster
    Agent(Box<AgentOptions>),
    /// Run a demo: five agents with a live page, killed and restarted in turn
    Demo(Demo),
    /// List the members of the cluster
    Members(Members),
    /// Show the status of this agent
    Info(ClientOptions),
    /// Explain why a member is suspect or dead
    Why(OneMember),
    /// Print the events of the cluster as they happen, until Ctrl-C
    Events(Events),
    /// Join a cluster through one or more of its members
    Join(Seeds),
    /// Wait until the agent has joined its cluster and received the keys
    Wait(Wait),
    /// Reload the agent's settings, and print what changed. Exits with 1 if a change is not applied
    Reload(ClientOptions),
    /// Leave the cluster and stop the agent
    Leave(ClientOptions),
    /// Remove a dead member from the lists of all members at once
    #[command(alias = "force-leave")]
    Forget(OneMember),
    /// Show or change the tags of this agent
    Tags(Tags),
    /// Read and write replicated keys
    #[command(subcommand)]
    Kv(Kv),
    /// Send a message to all subscribers of a topic
    #[command(alias = "event")]
    Publish(Publish),
    /// Print the messages on a topic as they arrive
    Subscribe(Subscribe),
    /// Ask members a question, and print the answers as they arrive
    Query(Query),
    /// Manage the secret keys that encrypt the cluster's traffic
    #[command(subcommand)]
    Seal(Seal),
    /// Same as `seal`
    #[command(subcommand)]
    Keys(Seal),
    /// Probe the links between all members. Exits with 1 if one is faulty
    Reachability(ClientOptions),
    /// Measure the RTTs to members, or estimate that between two
    Rtt(RoundTrips),
    /// List the members that are up, the nearest first
    Nearest(Nearest),
    /// Show which members own a key: the same ones on every node
    Owners(Owners),
    /// Run a command on only one member at a time, or show who holds the lease
    Lease(Lease),
    /// Watch the cluster live in the terminal
    Top(ClientOptions),
    /// Explain captured datagrams field by field
    Decode(Decode),
    /// Print a completion script for a shell
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Print the manual page
    Man,
}

/// How to reach the agent, and how to print.
#[derive(Args, Clone, Debug)]
pub(crate) struct ClientOptions {
    /// Agent to ask: the path of its socket, or an address such as http://127.0.0.1:7980
    #[arg(long, env = "GOSSIP_AGENT", value_name = "ADDRESS")]
    pub(crate) agent: Option<String>,
    /// Token of the agent's HTTP interface
    #[arg(long, env = "GOSSIP_TOKEN", hide_env_values = true, value_name = "TOKEN")]
    pub(crate) token: Option<String>,
    /// Print JSON: a single object, or one per line for a stream
    #[arg(long)]
    pub(crate) json: bool,
}

/// Options of the demonstration.
#[derive(Args, Clone, Debug)]
pub(crate) struct Demo {
    /// Number of agents
    #[arg(long, default_value_t = 5, value_parser = value_parser!(u8).range(3..=50))]
    pub(crate) agents: u8,
    /// Address of the live page
    #[arg(long, default_value = "127.0.0.1:7980", value_name = "HOST:PORT")]
    pub(crate) http: String,
    /// Exit after one round, and print its times as a JSON object
    #[arg(long)]
    pub(crate) json: bool,
}

/// Options of the member list.
#[derive(Args, Clone, Debug)]
pub(crate) struct Members {
    /// Only members with one of these statuses: up, leaving, suspect, dead, left, or live for the first three
    #[arg(long, value_delimiter = ',')]
    pub(crate) status: Vec<String>,
    /// Only members with this tag, or with any value of KEY. Repeatable
    #[arg(long = "tag", value_name = "KEY[=VALUE]")]
    pub(crate) tags: Vec<String>,
    /// Only members whose name contains this text
    #[arg(long)]
    pub(crate) name: Option<String>,
    /// Print the list again whenever it changes
    #[arg(long)]
    pub(crate) watch: bool,
    #[command(flatten)]
    pub(crate) ask: ClientOptions,
}

/// The events to print.
#[derive(Args, Clone, Debug)]
pub(crate) struct Events {
    /// Start with this many past events, up to 100
    #[arg(long, value_name = "NUMBER", value_parser = value_parser!(u64).range(..=HISTORY_LEN as u64))]
    pub(crate) last: Option<u64>,
    #[command(flatten)]
    pub(crate) ask: ClientOptions,
}

/// The members whose round-trip times to measure.
#[derive(Args, Clone, Debug)]
pub(crate) struct RoundTrips {
    /// Name or id of a member, instead of all
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) member: Option<String>,
    /// A second member: tell the round trip between the two without measuring, as their tags `zone` or earlier probes give it
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) other: Option<String>,
    #[command(flatten)]
    pub(crate) ask: ClientOptions,
}

/// The members to list by distance.
#[derive(Args, Clone, Debug)]
pub(crate) struct Nearest {
    /// Only members with this tag, or with any value of KEY. Repeatable
    #[arg(long = "tag", value_name = "KEY[=VALUE]")]
    pub(crate) tags: Vec<String>,
    /// Only this many members
    #[arg(long, value_name = "NUMBER", value_parser = value_parser!(u32).range(1..))]
    pub(crate) count: Option<u32>,
    #[command(flatten)]
    pub(crate) ask: ClientOptions,
}

/// A key, and the members that may own it.
#[derive(Args, Clone, Debug)]
pub(crate) struct Owners {
    /// Any text that names the work or the data
    pub(crate) key: String,
    /// Number of owners, for replicas
    #[arg(long, default_value_t = 1, value_name = "NUMBER", value_parser = value_parser!(u32).range(1..))]
    pub(crate) count: u32,
    /// Only members with this tag, or with any value of KEY. Repeatable
    #[arg(long = "tag", value_name = "KEY[=VALUE]")]
    pub(crate) tags: Vec<String>,
    /// Choose owners that differ in this tag, such as `zone`, as far as there are any
    #[arg(long, value_name = "KEY")]
    pub(crate) apart: Option<String>,
    /// Share keys out by the number in this tag, which is 1 for members without a number there
    #[arg(long, value_name = "KEY")]
    pub(crate) weight: Option<String>,
    #[command(flatten)]
    pub(crate) ask: ClientOptions,
}

/// A command about one member.
#[derive(Args, Clone, Debug)]
pub(crate) struct OneMember {
    /// Name or id of the member. The first digits of the id are enough
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) member: String,
    #[command(flatten)]
    pub(crate) ask: ClientOptions,
}

/// Seeds to join through.
#[derive(Args, Clone, Debug)]
pub(crate) struct Seeds {
    /// Addresses of members. The port is 7946 by default
    #[arg(required = true, value_name = "HOST[:PORT]")]
    pub(crate) seeds: Vec<String>,
    #[command(flatten)]
    pub(crate) ask: ClientOptions,
}

/// Options of the wait for readiness.
#[derive(Args, Clone, Debug)]
pub(crate) struct Wait {
    /// Maximum time to wait, or 0 to ask once. Exits with 1 if the agent is not ready by then, and 3 if none answers
    #[arg(long, default_value = "1m", value_name = "TIME", value_parser = humantime::parse_duration)]
    pub(crate) timeout: Duration,
    #[command(flatten)]
    pub(crate) ask: ClientOptions,
}

/// A change of tags. Without one, the tags are listed.
#[derive(Args, Clone, Debug)]
pub(crate) struct Tags {
    /// Tags to set until the agent restarts. Its settings file stays as it is
    #[arg(value_name = "KEY=VALUE")]
    pub(crate) set: Vec<String>,
    /// Tag to remove. Repeatable. `name` can be changed, but not removed
    #[arg(long, value_name = "KEY")]
    pub(crate) remove: Vec<String>,
    #[command(flatten)]
    pub(crate) ask: ClientOptions,
}

/// A message to publish.
#[derive(Args, Clone, Debug)]
pub(crate) struct Publish {
    /// The topic
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) topic: String,
    /// The message, or `-` to read it from standard input. Empty by default
    pub(crate) message: Option<String>,
    #[command(flatten)]
    pub(crate) ask: ClientOptions,
}

/// A topic to follow.
#[derive(Args, Clone, Debug)]
pub(crate) struct Subscribe {
    /// The topic
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) topic: String,
    #[command(flatten)]
    pub(crate) ask: ClientOptions,
}

/// A question to members.
#[derive(Args, Clone, Debug)]
pub(crate) struct Query {
    /// Name of the query. Members answer it with a handler `query:NAME=COMMAND`
    pub(crate) name: String,
    /// Input for the handlers, or `-` to read it from standard input
    pub(crate) payload: Option<String>,
    /// Ask only this member. Repeatable
    #[arg(long = "member", value_name = "MEMBER")]
    pub(crate) members: Vec<String>,
    /// Ask only members with this tag. Repeatable
    #[arg(long = "tag", value_name = "KEY=VALUE")]
    pub(crate) tags: Vec<String>,
    /// Maximum time to wait, up to 10m. The query ends as soon as all members have answered
    #[arg(long, default_value = "5s", value_parser = read::timeout)]
    pub(crate) timeout: Duration,
    #[command(flatten)]
    pub(crate) ask: ClientOptions,
}

/// Commands of the secret keys.
#[derive(Debug, Subcommand)]
pub(crate) enum Seal {
    /// Generate a new key, and print it
    Generate {
        /// Make a key for AES-256-GCM-SIV, which is faster on most servers
        #[arg(long)]
        aes: bool,
    },
    /// List the keys, when they were last used, and the members without them
    List(ClientOptions),
    /// Add a key from a file
    Add {
        /// File with the key, or `-` for standard input
        file: PathBuf,
        /// Let members pass the key on. Never use this to replace a stolen key
        #[arg(long)]
        shareable: bool,
        #[command(flatten)]
        ask: ClientOptions,
    },
    /// Encrypt with this key from now on
    Promote(KeyChoice),
    /// Remove a key
    Remove(KeyChoice),
    /// Set whether traffic is encrypted
    Mode {
        /// `plain` sends in the clear, `prefer` encrypts to members with keys, `require` refuses clear traffic
        #[arg(value_name = "plain|prefer|require")]
        mode: String,
        /// Change the mode even if this cuts members off
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        ask: ClientOptions,
    },
}

/// One of the keys.
#[derive(Args, Clone, Debug)]
pub(crate) struct KeyChoice {
    /// Id of the key
    pub(crate) id: String,
    /// Go ahead even if this cuts members off
    #[arg(long)]
    pub(crate) force: bool,
    #[command(flatten)]
    pub(crate) ask: ClientOptions,
}

/// A datagram or a capture to explain.
#[derive(Args, Clone, Debug)]
pub(crate) struct Decode {
    /// A capture (pcap or pcapng), or a datagram as bytes or as a hex dump. `-` reads standard input
    pub(crate) file: PathBuf,
    /// Name of the cluster or swarm, to check that datagrams belong to it, and to skip all others in a capture
    #[arg(long, env = "GOSSIP_CLUSTER")]
    pub(crate) cluster: Option<String>,
    /// File with the keys of the cluster, to open encrypted datagrams
    #[arg(long, env = "GOSSIP_KEY_FILE", value_name = "FILE")]
    pub(crate) key_file: Option<PathBuf>,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
}
