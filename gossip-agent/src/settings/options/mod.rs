//! The agent's settings. Each field declares a flag, its environment variable and its entry in the config file.

mod de;
mod handler_parser;

use std::any::TypeId;
use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::builder::BoolishValueParser;
use clap::{Arg, Args, Command, ValueEnum};
use gossip_tokio::lease::Seat;
use gossip_tokio::seal::SealMode;
use serde::Deserialize;
use toml::Spanned;

use self::handler_parser::HandlerParser;
use super::handler::Handler;
use super::health_check::Check;

/// The options of `gossip agent`. Flags override `GOSSIP_*` environment variables, which override the config file.
#[derive(Args, Clone, Debug, Default, Deserialize)]
#[command(mut_args = allow_yes_or_no)]
#[serde(deny_unknown_fields, rename_all = "kebab-case", default)]
pub(crate) struct AgentOptions {
    /// TOML config file
    ///
    /// Entries are named like the flags, as in `join = ["10.0.0.1"]`, except that --handler is the list `handlers` and
    /// --tag is the table `[tags]`. Keep that table last, because every entry below it is a tag that all members can
    /// see. The agent warns about a tag that is named like a setting, and rejects one named `token`.
    #[arg(long, env = "GOSSIP_CONFIG", value_name = "FILE")]
    #[serde(skip)]
    pub(crate) config: Option<PathBuf>,
    /// Validate the configuration, print it without secrets, and exit
    ///
    /// The exit status is 2 if the configuration is invalid.
    #[arg(long)]
    #[serde(skip)]
    pub(crate) check: bool,
    /// Name of this node, published as the tag `name` [default: the host name]
    #[arg(long, env = "GOSSIP_NAME", alias = "node")]
    pub(crate) name: Option<String>,
    /// Address to listen on for other nodes, over UDP and TCP [default: 0.0.0.0:7946]
    ///
    /// The default is IPv4 only. Use `[::]` to serve both IPv4 and IPv6. Any address but loopback needs --key-file, TLS
    /// or --insecure.
    #[arg(long, env = "GOSSIP_BIND", value_name = "HOST:PORT")]
    pub(crate) bind: Option<String>,
    /// Address that other nodes use to reach this node. Only needed behind a NAT or proxy
    ///
    /// By default, the agent detects its address and follows changes to it.
    #[arg(long, env = "GOSSIP_ADVERTISE", value_name = "HOST:PORT")]
    pub(crate) advertise: Option<String>,
    /// Network interface whose address to bind and advertise: a name such as eth1, or a subnet such as 10.0.0.0/24
    ///
    /// If several addresses match, the agent takes the kernel's source address, and prefers IPv4. It restarts itself if
    /// that address is replaced. The port comes from --bind, which must be a wildcard such as 0.0.0.0:7946. Cannot be
    /// combined with --advertise.
    #[arg(long, env = "GOSSIP_INTERFACE", value_name = "NAME|SUBNET")]
    pub(crate) interface: Option<String>,
    /// Seed to join through: an address or DNS name. Can be repeated or comma-separated
    ///
    /// Seeds are retried indefinitely, so agents can start in any order. The default port is 7946, and a DNS name can
    /// resolve to several seeds.
    ///
    /// A name whose first two labels start with an underscore, such as `_gossip._udp.example.org`, is resolved through
    /// SRV records. It must be fully qualified. The agent queries the name servers in /etc/resolv.conf in order, and
    /// resolves up to 16 hosts at a time.
    ///
    /// Numeric hosts that the system would misread are rejected, such as `7946`, `192.168.001.010` and `192.168.1`. The
    /// short forms `0` and `127.1` are accepted.
    #[arg(
        long,
        alias = "retry-join",
        env = "GOSSIP_JOIN",
        value_name = "HOST:PORT",
        value_delimiter = ','
    )]
    pub(crate) join: Vec<String>,
    /// Find seeds with the same --cluster on the LAN, by mDNS
    ///
    /// mDNS uses UDP port 5353, on the interfaces that --bind or --interface selects. An agent founds the cluster
    /// only after a search has succeeded, and only if every agent that it found has become a member.
    #[arg(long, env = "GOSSIP_DISCOVER")]
    pub(crate) discover: Option<bool>,
    /// Cluster name, empty by default. Nodes ignore traffic from other clusters
    #[arg(long, env = "GOSSIP_CLUSTER")]
    pub(crate) cluster: Option<String>,
    /// Tag for this node, visible to all members. Can be repeated or comma-separated
    ///
    /// A piece without `=` continues the previous value, so `zone=a,roles=web,db` sets `roles` to `web,db`. Put a value
    /// that contains both `,` and `=` in the config file. Tags are limited to 512 bytes in total.
    #[arg(long = "tag", env = "GOSSIP_TAGS", value_name = "KEY=VALUE")]
    #[serde(skip)]
    pub(crate) tags: Vec<String>,
    /// The file's form of `tags`, whose values are taken literally.
    #[arg(skip)]
    #[serde(rename = "tags")]
    pub(crate) file_tags: BTreeMap<Spanned<String>, String>,
    /// File that keeps changes from `gossip tags` across restarts [default: tags.json in the data directory]
    ///
    /// At startup and on a reload, its entries override the configured tags, except `name`. It is a JSON object like
    /// Serf's, in which `null` removes a tag. A tag that a health check has withdrawn is not saved as removed.
    #[arg(long, env = "GOSSIP_TAGS_FILE", value_name = "FILE")]
    pub(crate) tags_file: Option<PathBuf>,
    /// Health check that withdraws a tag while it fails, such as `api=tcp:127.0.0.1:8080`. Can be repeated
    ///
    /// `tcp:HOST:PORT` passes if the port accepts a connection, which a hung process may still do.
    ///
    /// `http://HOST:PORT/PATH` passes if a GET returns a status from 200 to 399. Redirects are not followed. For TLS or
    /// credentials, use `exec:curl --fail`.
    ///
    /// `exec:COMMAND` passes if the command exits with status 0. It runs with `sh -c` as the agent's user. A
    /// background process that keeps its output open causes a timeout.
    ///
    /// The tag is withdrawn from startup until the check's first result, and whenever it is failing. The member stays
    /// up with its other tags. The failure reason, up to 200 characters, is published to all members in the key
    /// `gossip/health/TAG`, and refreshed at most every 10s.
    ///
    /// An agent runs up to 64 checks, one per tag. This flag overrides the config file's check for the same tag. The
    /// environment variable holds a single check.
    #[arg(long, env = "GOSSIP_HEALTH", hide_env_values = true, value_name = "TAG=CHECK")]
    #[serde(skip)]
    pub(crate) health: Vec<String>,
    /// The file's form of `health`. The flags stay unparsed, because clap would quote their secrets in an error.
    #[arg(skip)]
    #[serde(rename = "health", deserialize_with = "de::checks")]
    pub(crate) file_health: Vec<Check>,
    /// Time between runs of a health check, 10ms to 1h [default: 1s]
    ///
    /// The first result sets the status. After that, it takes two consecutive results to change it.
    #[arg(long, env = "GOSSIP_HEALTH_INTERVAL", value_name = "TIME")]
    #[serde(deserialize_with = "de::parse_some")]
    pub(crate) health_interval: Option<humantime::Duration>,
    /// Timeout for one run of a health check, 10ms to 1h [default: 2s]
    #[arg(long, env = "GOSSIP_HEALTH_TIMEOUT", value_name = "TIME")]
    #[serde(deserialize_with = "de::parse_some")]
    pub(crate) health_timeout: Option<humantime::Duration>,
    /// Timing profile for the network [default: lan]
    #[arg(long, env = "GOSSIP_PROFILE")]
    pub(crate) profile: Option<Profile>,
    /// Longest pause to tolerate before marking a member as dead, up to 1h
    ///
    /// By default, the lan profile tolerates about 5s for a stalled process, and 2s if its whole machine is paused.
    ///
    /// Raise it on all agents if live migration or heavy swapping causes false positives. Crashes are detected that
    /// much later. Detection can take six times this setting when no third member confirms the suspicion, and it grows
    /// with the logarithm of the cluster size.
    #[arg(long, env = "GOSSIP_MAX_PAUSE", value_name = "TIME")]
    #[serde(deserialize_with = "de::parse_some")]
    pub(crate) max_pause: Option<humantime::Duration>,
    /// Time in isolation after which the agent presumes all its peers dead, up to 30 days. Disabled by default or by 0
    ///
    /// An agent that reaches no member cannot tell whether they lost power or its own network is down, so by default it
    /// keeps them listed. Set this if a lone survivor must take over from hosts that lost power, or from peers behind a
    /// sidecar. The price is that an agent that is only cut off also drops its peers from DNS, runs its member-failed
    /// handlers and owns every shard, until it reconnects.
    #[arg(long, env = "GOSSIP_ISOLATION_TIMEOUT", value_name = "TIME")]
    #[serde(deserialize_with = "de::parse_some")]
    pub(crate) isolation_timeout: Option<humantime::Duration>,
    /// Use TCP connections to tell a stalled member from a crashed one [default: yes]
    ///
    /// A silent member whose host accepts connections gets 6s to respond. An isolated agent presumes a member dead
    /// whose host refuses them. Turn this off if a proxy accepts connections for dead hosts, or a firewall refuses them
    /// for live ones.
    #[arg(long, env = "GOSSIP_CONNECTION_EVIDENCE")]
    pub(crate) connection_evidence: Option<bool>,
    /// Maximum UDP payload size, 256 to 65000 [default: 1200]
    ///
    /// The default needs a path MTU of 1248 bytes with IPv6, or 1228 with IPv4. On a smaller path, members stay up but
    /// large messages are lost, and `gossip reachability` reports the affected links. In that case, set this to the
    /// path MTU minus 48 on all agents.
    ///
    /// Large messages are slower until all agents use the same value. Tags and queries must fit in one datagram, so a
    /// small value lowers their limits. Tags keep their full 512 bytes if this is at least 711.
    #[arg(long, env = "GOSSIP_DATAGRAM_BUDGET", value_name = "BYTES")]
    pub(crate) datagram_budget: Option<usize>,
    /// Maximum number of keys in the cluster, 0 to 16777216 [default: 131072]
    ///
    /// Give the --keys-* limits the same values on all agents, and raise them everywhere before you use the extra room.
    /// An agent with lower limits refuses the excess keys and logs a warning. Sizes are in bytes without a unit, and 0
    /// does not mean unlimited. From peers, an agent accepts 12.5% more in total, and twice the per-member limits.
    ///
    /// Saved keys that exceed the limits stay in the data directory. Raise the limits and restart to restore them.
    #[arg(long, env = "GOSSIP_KEYS_MAX", value_name = "KEYS")]
    pub(crate) keys_max: Option<usize>,
    /// Maximum total size of all keys and values in the cluster, 0 to 2^40 [default: 268435456]
    #[arg(long, env = "GOSSIP_KEYS_MAX_BYTES", value_name = "BYTES")]
    pub(crate) keys_max_bytes: Option<usize>,
    /// Maximum number of keys that one member owns, 1 to 1048576 [default: 1024]
    #[arg(long, env = "GOSSIP_KEYS_MAX_PER_MEMBER", value_name = "KEYS")]
    pub(crate) keys_max_per_member: Option<usize>,
    /// Maximum total size of the keys and values that --keys-max-per-member counts, 1024 to 2^40 [default: 4194304]
    #[arg(long, env = "GOSSIP_KEYS_MAX_BYTES_PER_MEMBER", value_name = "BYTES")]
    pub(crate) keys_max_bytes_per_member: Option<usize>,
    /// Maximum size of a value that this agent writes, 1 to 1048576 [default: 1048576]
    #[arg(long, env = "GOSSIP_KEYS_MAX_VALUE", value_name = "BYTES")]
    pub(crate) keys_max_value: Option<usize>,
    /// File with the cluster's encryption keys, one per line
    ///
    /// The first key encrypts, and all keys decrypt. Lines that start with `#` are comments. Create a key with `gossip
    /// seal generate`. Serf's keyring file, a JSON array, also works if its keys have 32 bytes.
    #[arg(long, env = "GOSSIP_KEY_FILE", value_name = "FILE")]
    pub(crate) key_file: Option<PathBuf>,
    /// Permit plaintext beyond loopback, HTTP without a token on loopback, and the --token flag
    ///
    /// Without encryption, anyone who can reach the agent can join, read and write keys, and run handlers. Use this on
    /// a network that you trust, or during a migration with --seal or --udp. It only permits: a key file, TLS or a
    /// token still applies.
    #[arg(long, env = "GOSSIP_INSECURE")]
    pub(crate) insecure: Option<bool>,
    /// Accept encryption keys distributed with `gossip seal add --shareable`
    ///
    /// This also lets anyone who steals one key install others.
    #[arg(long, env = "GOSSIP_LEARN_KEYS")]
    pub(crate) learn_keys: Option<bool>,
    /// Encryption mode, if there is a key file [default: require]
    ///
    /// `plain` sends plaintext but can decrypt. `prefer` encrypts to members that have a key, and still accepts
    /// plaintext from the rest. `require` sends and accepts only encrypted traffic. The first two are for migrations,
    /// and need --insecure.
    #[arg(long, env = "GOSSIP_SEAL", value_name = "plain|prefer|require")]
    #[serde(deserialize_with = "de::parse_some")]
    pub(crate) seal: Option<SealMode>,
    /// Gossip over TCP streams instead of UDP, for up to about 500 members
    ///
    /// The streams use the same port, and are encrypted only with --key-file. TLS does not need this flag. An agent
    /// with streams can hold 1,900 sockets, and warns if its open-file limit is below 4,096.
    #[arg(long, env = "GOSSIP_TCP")]
    pub(crate) tcp: Option<bool>,
    /// PEM file with the trusted CA certificates. Set all four --tls-* flags to gossip over mutual TLS
    ///
    /// Any certificate that these CAs sign for --tls-name can join, so use a CA dedicated to the cluster. Agents use
    /// TLS 1.3 with X25519 or P-256 key exchange. They do not read revocation lists, and they ignore a CA's expiry
    /// date.
    #[arg(long, env = "GOSSIP_TLS_CA", value_name = "FILE")]
    pub(crate) tls_ca: Option<PathBuf>,
    /// PEM file with this agent's certificate, followed by any intermediates
    ///
    /// The subjectAltName must include --tls-name, because the common name is ignored. The extendedKeyUsage must be
    /// absent, or include both serverAuth and clientAuth. The certificate must not be a CA. The agent verifies it at
    /// startup and with --check.
    ///
    /// The agent rereads the three TLS files every second, and switches to them once they are valid together. Open
    /// streams keep their old certificates for up to about an hour.
    #[arg(long, env = "GOSSIP_TLS_CERT", value_name = "FILE")]
    pub(crate) tls_cert: Option<PathBuf>,
    /// PEM file with the certificate's unencrypted private key
    ///
    /// The key must be RSA with 2048 to 4096 bits, ECDSA with P-256 or P-384, or Ed25519, in PKCS#1, PKCS#8 or SEC1
    /// format. It can be in the same file as the certificate.
    #[arg(long, env = "GOSSIP_TLS_KEY", value_name = "FILE")]
    pub(crate) tls_key: Option<PathBuf>,
    /// DNS name that every member's certificate must be valid for, such as orders.internal. It is never resolved
    #[arg(long, env = "GOSSIP_TLS_NAME", value_name = "NAME")]
    pub(crate) tls_name: Option<String>,
    /// How to use UDP alongside --tcp or TLS [default: off]
    ///
    /// To move a running cluster to streams, do three rolling restarts: with `send`, then `receive`, then `off`. The
    /// first two accept traffic without TLS, so they need --key-file or --insecure.
    #[arg(long, env = "GOSSIP_UDP", value_name = "MODE")]
    pub(crate) udp: Option<Udp>,
    /// With --tcp or TLS, expect a proxy or sidecar that hides the source address of incoming connections
    ///
    /// The agent drops its per-source connection limit, and trusts the address that each peer claims. Advertise the
    /// proxy's address. The proxy must pass TCP through unchanged, without the PROXY protocol.
    #[arg(long, env = "GOSSIP_BEHIND_PROXY")]
    pub(crate) behind_proxy: Option<bool>,
    /// Directory that persists the node's id, known peers, shared keys, token, and tag and keyring changes
    ///
    /// The default is a directory for this host, cluster name and bind address, in $XDG_STATE_HOME/gossip or
    /// ~/.local/state/gossip. The agent does not start if that directory is not writable, or if it was used with
    /// wholly other encryption keys or CAs, or in plaintext with wholly other seeds and peers.
    ///
    /// An agent that starts from a copy draws a new id once it meets the original, or stops if it has a seat.
    #[arg(long, env = "GOSSIP_DATA_DIR", value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Run without the default data directory, and join as a new member on every start
    ///
    /// Shared keys then survive only on other members. Port 0 in --bind implies this, and --data-dir overrides it.
    #[arg(long, env = "GOSSIP_EPHEMERAL")]
    pub(crate) ephemeral: Option<bool>,
    /// Make this agent a voter for leases, in a numbered seat such as 0/3
    ///
    /// Use three or five voters, and at most 15. Ordinals start at 0, and no two agents may have the same one. `gossip
    /// lease` lists the voters.
    #[arg(long, env = "GOSSIP_SEAT", value_name = "ORDINAL/COUNT")]
    #[serde(deserialize_with = "de::parse_some")]
    pub(crate) seat: Option<Seat>,
    /// Lease duration, 100ms to 1h. Must be the same on all agents [default: 4s]
    ///
    /// A crashed holder blocks its lease for about this long, and a voter grants nothing for this long after it starts.
    /// A command under a lease survives a pause of an eighth of this time, so use eight times --max-pause.
    #[arg(long, env = "GOSSIP_LEASE_DURATION", value_name = "TIME")]
    #[serde(deserialize_with = "de::parse_some")]
    pub(crate) lease_duration: Option<humantime::Duration>,
    /// Path of the control socket
    ///
    /// The default is /run/gossip.sock for root. For other users it is gossip.sock in XDG_RUNTIME_DIR, or
    /// gossip-UID.sock in the temporary directory if that variable is unset.
    #[arg(long, env = "GOSSIP_SOCKET", value_name = "PATH")]
    pub(crate) socket: Option<PathBuf>,
    /// Address for the HTTP API, metrics and web UI. Disabled by default
    ///
    /// The default port is 7980, and /v1/openapi.json describes the API. There is no TLS, so prefer a loopback address
    /// with an SSH tunnel or a proxy.
    ///
    /// Requests need a token. Unless you configure one, the agent generates it, and keeps it in its data directory.
    /// `gossip token` prints it, and `gossip ui` prints a link to the web UI.
    #[arg(long, env = "GOSSIP_HTTP", value_name = "HOST:PORT")]
    pub(crate) http: Option<String>,
    /// File with the bearer token for the HTTP API, in printable ASCII. Overrides GOSSIP_TOKEN
    #[arg(long, env = "GOSSIP_TOKEN_FILE", value_name = "FILE")]
    pub(crate) token_file: Option<PathBuf>,
    /// Bearer token for the HTTP API, in printable ASCII
    ///
    /// Set it in the environment or the config file. The flag needs --insecure, because every local user can see it.
    /// Handlers and health checks do not inherit the variable.
    #[arg(long, env = "GOSSIP_TOKEN", hide_env_values = true)]
    pub(crate) token: Option<String>,
    /// Whether `token` came from the command line.
    #[arg(skip)]
    #[serde(skip)]
    pub(crate) has_token_flag: bool,
    /// Address for the DNS server. Disabled by default
    ///
    /// The default port is 8600. The server has A, AAAA and SRV records, with a TTL of 1s, for members that are up or
    /// suspect. It serves `NAME.member`, `TAG.tag`, `VALUE.TAG.tag`, `_TAG._tcp` and `_TAG._udp` under
    /// `CLUSTER.gossip`. It has no authentication. On a machine with several addresses, use a specific one rather than
    /// 0.0.0.0.
    #[arg(long, env = "GOSSIP_DNS", value_name = "HOST:PORT")]
    pub(crate) dns: Option<String>,
    /// Command to run on an event, message or query, such as `member-failed=./page.sh`. Can be repeated
    ///
    /// WHEN is a comma-separated list of triggers: `topic:NAME`, `query:NAME`, an event, or `*` for all events. The
    /// events are member-up, member-updated, member-suspected, member-refuted, member-failed, member-left,
    /// member-forgotten, isolated, reconnected, conflict, accused and warning. NAME is matched literally, and each name
    /// needs its own prefix.
    ///
    /// The command runs with `sh -c`, and reads the event as JSON, or the payload, from standard input. A query
    /// handler's output is the response. Events and non-empty UTF-8 messages get a trailing newline if they have none,
    /// so use `head -c "$GOSSIP_PAYLOAD_BYTES"` to read the exact payload.
    ///
    /// The environment contains GOSSIP_EVENT (such as `topic:deploy`), GOSSIP_AGENT (the control socket) and, for
    /// payloads, GOSSIP_PAYLOAD_BYTES. The member concerned is described by GOSSIP_MEMBER_NAME, GOSSIP_MEMBER_ID,
    /// GOSSIP_MEMBER_ADDRESS, GOSSIP_MEMBER_STATUS and one variable per tag, such as GOSSIP_TAG_ZONE.
    ///
    /// Each handler processes events and messages one at a time, and up to four queries concurrently. A run is killed
    /// after 30s, or when its output for a query exceeds 64 KiB. A slow handler never blocks the node: up to 16,384
    /// events and 16 MiB of messages are queued, and any overflow is logged. A reload keeps the queue. On shutdown, the
    /// agent waits up to 15s for its handlers.
    ///
    /// Prefix WHEN with `serf:` to run a Serf handler unchanged, with Serf's event names, variables and input, as in
    /// `serf:member-join,user:deploy=./handler.sh`. `serf:*` matches all member events, but user events and queries
    /// must be named. The script runs once per member, and a name's joins and departures alternate.
    /// Its response to a query is its standard output and standard error, and empty output declines the
    /// query. SERF_TAG_* holds this agent's own tags. SERF_USER_LTIME and SERF_QUERY_LTIME are Unix times in
    /// milliseconds, so they differ between members.
    #[arg(long = "handler", value_name = "WHEN=COMMAND", value_parser = HandlerParser)]
    #[serde(deserialize_with = "de::parse_all")]
    pub(crate) handlers: Vec<Handler>,
    /// Log format [default: text]
    #[arg(long, env = "GOSSIP_LOG_FORMAT")]
    pub(crate) log_format: Option<LogFormat>,
    /// Minimum log level: error, warn, info, debug or trace [default: info]
    #[arg(long, env = "GOSSIP_LOG_LEVEL", value_name = "LEVEL")]
    pub(crate) log_level: Option<String>,
}

impl AgentOptions {
    /// Returns whether `text` names a setting, spelled as a file entry, a flag or an environment variable.
    pub(crate) fn has_setting(text: &str) -> bool {
        let text = text.to_lowercase().replace('_', "-");
        let text = text.trim_start_matches('-');
        let name = text.trim_prefix("gossip-");
        // The field names are those of the config file.
        let is_name = |option: &Arg| {
            option.get_long() == Some(name) || option.get_id().as_str().replace('_', "-") == name
        };
        let options = Self::augment_args(Command::default());
        !["config", "check"].contains(&name) && options.get_arguments().any(is_name)
    }
}

/// Lets a boolean setting be given as `--flag`, or as `--flag=no` to override the config file.
fn allow_yes_or_no(arg: Arg) -> Arg {
    let is_boolean = arg.get_value_parser().type_id() == TypeId::of::<bool>();
    if !is_boolean || !arg.get_action().takes_values() {
        return arg;
    }
    arg.value_name("yes|no")
        .value_parser(BoolishValueParser::new())
        .hide_possible_values(true)
        .num_args(0..=1)
        .require_equals(true)
        .default_missing_value("yes")
}

/// A preset for the protocol configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Profile {
    /// Most networks, from one rack to several continents
    Lan,
    /// Low-bandwidth links, or RTTs of several seconds
    Wan,
    /// All agents on one machine
    Local,
}

/// How an agent with streams uses UDP.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Udp {
    /// Send over UDP, and accept both UDP and streams
    Send,
    /// Send over streams, and accept both
    Receive,
    /// Use only streams
    Off,
}

/// The log format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum LogFormat {
    /// Human-readable lines
    Text,
    /// One JSON object per line
    Json,
}
