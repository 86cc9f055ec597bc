//! The options of `gossip agent`.

use std::path::PathBuf;

use clap::builder::BoolishValueParser;
use clap::{Arg, Args, Command, ValueEnum};
use gossip_tokio::lease::Seat;

/// Options of a node. Flags win over `GOSSIP_*` variables, and those over the file.
#[derive(Args, Clone, Debug)]
pub(crate) struct AgentOptions {
    /// TOML file with these settings, as in `join = ["10.0.0.1"]`; `[tags]` is a table, and `handlers` a list
    #[arg(long, env = "GOSSIP_CONFIG", value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Check the settings and print them, without starting an agent
    #[arg(long)]
    pub(crate) check: bool,
    /// Name of this node [default: the host name]
    #[arg(long, env = "GOSSIP_NAME", alias = "node")]
    pub(crate) name: Option<String>,
    /// Address to listen on for other nodes, in UDP and TCP [default: 0.0.0.0:7946]
    #[arg(long, env = "GOSSIP_BIND", value_name = "HOST:PORT")]
    pub(crate) bind: Option<String>,
    /// Address at which other nodes reach this one. Only needed behind a NAT or a proxy
    #[arg(long, env = "GOSSIP_ADVERTISE", value_name = "HOST:PORT")]
    pub(crate) advertise: Option<String>,
    /// Address of another node, or a DNS name for several. Repeatable; retried until one answers
    #[arg(
        long,
        alias = "retry-join",
        env = "GOSSIP_JOIN",
        value_name = "HOST:PORT",
        value_delimiter = ','
    )]
    pub(crate) join: Vec<String>,
    /// Name of the cluster. Nodes ignore traffic from other clusters
    #[arg(long, env = "GOSSIP_CLUSTER")]
    pub(crate) cluster: Option<String>,
    /// Tag of this node, visible to all members. Repeatable, or a list: `zone=a,roles=web,db` is two tags
    #[arg(long = "tag", env = "GOSSIP_TAGS", value_name = "KEY=VALUE")]
    pub(crate) tags: Vec<String>,
    /// Withdraw a tag while its check fails: `api=tcp:127.0.0.1:8080`, `api=http://…` or `api=exec:COMMAND`. Repeatable
    #[arg(long, env = "GOSSIP_HEALTH", hide_env_values = true, value_name = "TAG=CHECK")]
    pub(crate) health: Vec<String>,
    /// Time between two runs of a health check. Two results in a row change its status [default: 1s]
    #[arg(long, env = "GOSSIP_HEALTH_INTERVAL", value_name = "TIME")]
    pub(crate) health_interval: Option<humantime::Duration>,
    /// Time after which a run of a health check fails [default: 2s]
    #[arg(long, env = "GOSSIP_HEALTH_TIMEOUT", value_name = "TIME")]
    pub(crate) health_timeout: Option<humantime::Duration>,
    /// Timeouts to suit the network [default: lan]
    #[arg(long, env = "GOSSIP_PROFILE")]
    pub(crate) profile: Option<Profile>,
    /// Longest pause of a member, up to 1h, that is not taken for a crash. Crashes are noticed that much later. Set it
    /// on all agents [default: about 2s with the profile lan]
    #[arg(long, env = "GOSSIP_MAX_PAUSE", value_name = "TIME")]
    pub(crate) max_pause: Option<humantime::Duration>,
    /// Largest UDP payload to send, 256 to 65000. Lower it on all agents if the path MTU is below 1248 [default: 1200]
    #[arg(long, env = "GOSSIP_DATAGRAM_BUDGET", value_name = "BYTES")]
    pub(crate) datagram_budget: Option<usize>,
    /// File with the secret keys of the cluster, one per line. The first one encrypts
    #[arg(long, env = "GOSSIP_KEY_FILE", value_name = "FILE")]
    pub(crate) key_file: Option<PathBuf>,
    /// Accept keys that other members pass on after `gossip seal add --shareable`
    #[arg(
        long,
        env = "GOSSIP_LEARN_KEYS",
        value_name = "yes|no",
        value_parser = BoolishValueParser::new(),
        hide_possible_values = true,
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "yes"
    )]
    pub(crate) learn_keys: Option<bool>,
    /// Whether to encrypt: never, where the other side can, or always [default: require]
    #[arg(long, env = "GOSSIP_SEAL", value_name = "plain|prefer|require")]
    pub(crate) seal: Option<String>,
    /// Gossip over TCP streams instead of UDP, for up to about 500 members
    #[arg(
        long,
        env = "GOSSIP_TCP",
        value_name = "yes|no",
        value_parser = BoolishValueParser::new(),
        hide_possible_values = true,
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "yes"
    )]
    pub(crate) tcp: Option<bool>,
    /// PEM file with the CAs that sign the members' certificates. The four --tls-* options enable mutual TLS streams
    #[arg(long, env = "GOSSIP_TLS_CA", value_name = "FILE")]
    pub(crate) tls_ca: Option<PathBuf>,
    /// PEM file with this agent's certificate, then any intermediates. The TLS files are reloaded when they change
    #[arg(long, env = "GOSSIP_TLS_CERT", value_name = "FILE")]
    pub(crate) tls_cert: Option<PathBuf>,
    /// PEM file with the certificate's private key, not encrypted
    #[arg(long, env = "GOSSIP_TLS_KEY", value_name = "FILE")]
    pub(crate) tls_key: Option<PathBuf>,
    /// DNS name that every member's certificate must be valid for, such as orders.internal. It is never resolved
    #[arg(long, env = "GOSSIP_TLS_NAME", value_name = "NAME")]
    pub(crate) tls_name: Option<String>,
    /// Use of UDP with --tcp or TLS. To migrate, restart all agents with send, then receive, then off [default: off]
    #[arg(long, env = "GOSSIP_UDP", value_name = "MODE")]
    pub(crate) udp: Option<Udp>,
    /// With --tcp or TLS: a sidecar or proxy hides the source addresses of incoming connections
    #[arg(
        long,
        env = "GOSSIP_BEHIND_PROXY",
        value_name = "yes|no",
        value_parser = BoolishValueParser::new(),
        hide_possible_values = true,
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "yes"
    )]
    pub(crate) behind_proxy: Option<bool>,
    /// Directory for the node's id, its last members and the shared keys, so that they survive a restart
    #[arg(long, env = "GOSSIP_DATA_DIR", value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Seat among the 3 or 5 agents whose majority grants leases: 0/3, 1/3 or 2/3. No two agents may have the same one
    #[arg(long, env = "GOSSIP_SEAT", value_name = "ORDINAL/COUNT")]
    pub(crate) seat: Option<Seat>,
    /// Duration of leases, 100ms to 1h, equal on all agents. A crashed holder blocks its lease that long [default: 4s]
    #[arg(long, env = "GOSSIP_LEASE_DURATION", value_name = "TIME")]
    pub(crate) lease_duration: Option<humantime::Duration>,
    /// Path of the control socket
    #[arg(long, env = "GOSSIP_SOCKET", value_name = "PATH")]
    pub(crate) socket: Option<PathBuf>,
    /// Address of the HTTP API and the live page, off by default. Needs --token unless it is a loopback address
    #[arg(long, env = "GOSSIP_HTTP", value_name = "HOST:PORT")]
    pub(crate) http: Option<String>,
    /// Token that HTTP requests must carry
    #[arg(long, env = "GOSSIP_TOKEN", hide_env_values = true)]
    pub(crate) token: Option<String>,
    /// Address of the DNS server, off by default. It serves `NAME.member.CLUSTER.gossip` and `_TAG._tcp.CLUSTER.gossip`
    #[arg(long, env = "GOSSIP_DNS", value_name = "HOST:PORT")]
    pub(crate) dns: Option<String>,
    /// Command to run on an event or a query: `member-failed=./page.sh`, `query:uptime=uptime`. Repeatable
    #[arg(long = "handler", value_name = "WHEN=COMMAND")]
    pub(crate) handlers: Vec<String>,
    /// Log format [default: text]
    #[arg(long, env = "GOSSIP_LOG_FORMAT")]
    pub(crate) log_format: Option<LogFormat>,
    /// Minimum log level: error, warn, info, debug or trace [default: info]
    #[arg(long, env = "GOSSIP_LOG_LEVEL", value_name = "LEVEL")]
    pub(crate) log_level: Option<String>,
}

impl AgentOptions {
    /// Returns whether a text names a setting, as a file, a flag or a variable spells it.
    pub(crate) fn has_setting(text: &str) -> bool {
        let text = text.to_lowercase().replace('_', "-");
        let text = text.trim_start_matches('-');
        let name = text.strip_prefix("gossip-").unwrap_or(text);
        // The fields above have the names that stand in a file.
        let is_name = |option: &Arg| {
            option.get_long() == Some(name) || option.get_id().as_str().replace('_', "-") == name
        };
        let options = Self::augment_args(Command::default());
        !["config", "check"].contains(&name) && options.get_arguments().any(is_name)
    }
}

/// A preset of the protocol's configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Profile {
    /// From one rack to several continents
    Lan,
    /// Thin links, or round trips of seconds
    Wan,
    /// One machine
    Local,
}

/// The use of UDP by an agent that has streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Udp {
    /// Send UDP, and accept both UDP and streams
    Send,
    /// Send on streams, and accept both
    Receive,
    /// Use only streams
    Off,
}

/// The form of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum LogFormat {
    /// Lines for people
    Text,
    /// A JSON object per line
    Json,
}
