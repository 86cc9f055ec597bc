//! The command line.

mod after_help;
mod kv;
mod lease;
mod read;

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Parser, Subcommand, value_parser};

pub(crate) use self::kv::{KeyName, Kv, Prefix, RemoveKey, SetKey};
pub(crate) use self::lease::Lease;
use crate::api_types::HISTORY_LEN;
use crate::settings::options::AgentOptions;

/// Run and manage a gossip cluster: membership, failure detection, key-value store and messaging
///
/// Run `gossip agent` on each machine. The other commands talk to the local agent over its Unix socket, which only the
/// agent's user and root can open. To use another agent, set --agent or GOSSIP_AGENT to its socket path or HTTP
/// address. Over HTTP, set GOSSIP_TOKEN to its token, unless it is your own agent on this machine.
///
/// Run `gossip COMMAND -h` for a summary of a command, or `gossip COMMAND --help` for its full reference.
#[derive(Parser)]
#[command(name = "gossip", version, propagate_version = true, arg_required_else_help = true)]
#[command(after_long_help = after_help::GOSSIP)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// The subcommands. All except `agent`, `demo`, `seal generate`, `decode`, `completions` and `man` need a running
/// agent.
#[derive(Subcommand)]
pub(crate) enum Command {
    /// Run an agent, which is one node of a cluster
    ///
    /// Each setting is available as a flag, an environment variable (except --handler) and an entry in the config file.
    /// Flags override environment variables, which override the file. Whitespace around an environment variable's value
    /// is ignored, and an empty variable counts as unset.
    ///
    /// To run several agents on one machine, give each its own --name, --bind and --socket.
    ///
    /// SIGTERM or SIGINT starts a graceful leave, and a second signal stops the agent immediately. SIGHUP reloads the
    /// configuration, like `gossip reload`. The agent logs to standard error. It exits with status 2 if the
    /// configuration is invalid, with 4 if it has a seat and another agent has its id, and with 1 on any other error.
    #[command(after_long_help = after_help::AGENT)]
    Agent(Box<AgentOptions>),
    /// Run a local demo cluster with a web UI
    ///
    /// The demo starts several agents in one process, then kills and restarts them in turn until you press Ctrl-C. It
    /// prints a GOSSIP_AGENT value that points the other commands at the demo cluster.
    Demo(Demo),
    /// List the members of the cluster
    ///
    /// A member is up, leaving, suspect, dead or left. A suspect member has failed a probe, and is marked as dead
    /// unless it refutes the suspicion in time. Dead and left members stay in the list for an hour.
    ///
    /// SINCE is the time in the current status, and `*` marks this agent. A member must match all filters to be listed.
    ///
    /// If the agent is isolated or backing off, a note on standard error says so. The JSON has `isolated` and
    /// `backoff_level`.
    #[command(after_long_help = after_help::MEMBERS)]
    Members(Members),
    /// Show the status of this agent
    ///
    /// The output covers the agent's identity and addresses, member counts, convergence (`settled` in JSON), readiness,
    /// encryption and health checks. It ends with the agent's current problems, each with a stable code, its cause and
    /// the next step. They do not affect the exit status.
    Info(ClientOptions),
    /// Explain why a member is suspect or dead
    ///
    /// The output names the members that suspect it, and shows how this agent's own probe failed. Its connection was
    /// accepted (the process is stalled), refused (the process is gone), closed (by a proxy or another process) or
    /// unanswered (power loss or a partition). A member that is presumed dead is dead only in this agent's list.
    ///
    /// The exit status is also 0 for a member that is up, in which case the JSON has an empty `accusers` and a
    /// `suspected_s` of 0. Scripts should test `member.status`.
    Why(OneMember),
    /// Stream cluster events
    ///
    /// Prints one line per event until you press Ctrl-C. The event kinds are member-up, member-updated,
    /// member-suspected, member-refuted, member-failed, member-left, member-forgotten, isolated (no other member
    /// responds), reconnected, conflict (another process uses this node's id), accused (another member suspects this
    /// node), warning, key, seal (an encryption change), lagged (events were dropped) and other.
    Events(Events),
    /// Join a cluster through one or more of its members
    ///
    /// Contacts each seed and prints its result. The exit status is 1 if every seed fails. To keep retrying, and to
    /// rejoin after a restart, use `gossip agent --join` instead. An agent that has never had a seed or a
    /// peer is not ready while it joins.
    Join(Seeds),
    /// Wait until the agent is ready
    ///
    /// An agent is ready once it has joined or founded its cluster, and has received the key-value store. The agent
    /// does not have to be running when you start waiting.
    ///
    /// An agent with a --seat and other seeds must also have begun to vote, which takes one --lease-duration. If only
    /// that is missing at the timeout, this command prints a warning and succeeds.
    ///
    /// An agent stays ready while members and keys change, and when it is isolated or loses its last peer. It stops
    /// being ready when it leaves. Health checks do not affect readiness.
    ///
    /// One ready member is enough, whatever the other seeds do. If there is none, the agents found a cluster 5s (in the
    /// lan profile) after the last of their seeds has responded. A seed that never responds blocks that until
    /// `gossip bootstrap`. After a restart with their data directories, a majority of the seeds is enough.
    ///
    /// On timeout, the exit status is 1 if the agent is not ready, and 3 if it is unreachable. The agent's current
    /// problems are printed on standard error, even if it is ready.
    #[command(after_long_help = after_help::WAIT)]
    Wait(Wait),
    /// Start a new cluster, although a seed does not respond
    ///
    /// An agent that finds no ready member waits for all its seeds, because a silent one may lead to an existing
    /// cluster. Run this on one agent if you know that none does. It becomes ready with the keys of the agents that it
    /// can reach, and those then join it. It changes nothing on an agent that is ready.
    ///
    /// If a cluster does exist, the two merge later, and what was written meanwhile overrides its values. So do not run
    /// this from a startup script. Also remove a dead seed from --join, or it can block the next restart.
    Bootstrap(ClientOptions),
    /// Reload the agent's configuration
    ///
    /// The agent rereads its config file, key file, tags file and TLS files. It applies changes to seeds, tags, health
    /// checks, handlers, encryption keys, the encryption mode, certificates and the log level. All other settings need
    /// a restart. An encryption key that the key file no longer lists is retired, unless that would cut off a live
    /// member.
    ///
    /// Flags and environment variables still override the config file, and so do changes from `gossip tags`. If the
    /// agent has no tags file, such a change ends when the config file changes that tag.
    ///
    /// The exit status is 1 if a change was not applied, and the next reload retries it. An invalid file changes
    /// nothing. SIGHUP also triggers a reload, but reports the result only to the log and to systemd.
    Reload(ClientOptions),
    /// Gracefully leave the cluster and stop the agent
    ///
    /// Other members mark the agent as left rather than dead. Before it leaves, the agent waits for its clients to
    /// release their leases. It waits briefly for members to receive its published messages, and for a peer to confirm
    /// that it has the shared keys.
    ///
    /// The agent stops in any case, but the exit status is 1 if it had shared keys that neither a peer nor its data
    /// directory has received.
    Leave(ClientOptions),
    /// Remove a dead or left member from every member list
    ///
    /// Departed members are otherwise removed after an hour. The command fails for a live member, unless the agent is
    /// isolated. An isolated agent removes a peer that is live or presumed dead only from its own list, until that peer
    /// responds. `gossip force-leave` is an alias.
    #[command(alias = "force-leave")]
    Forget(OneMember),
    /// Show or change this agent's tags
    ///
    /// Prints all tags after applying any changes, including tags that a failing health check has withdrawn. An agent's
    /// tags are limited to 512 bytes in total, withdrawn tags included. Changes other than to `name` are saved in the
    /// agent's data directory or --tags-file. To undo one, set the tag to its configured value.
    #[command(after_long_help = after_help::TAGS)]
    Tags(Tags),
    /// Read and write the replicated key-value store
    ///
    /// Every agent holds a full copy of the store, and reads are local and eventually consistent. Any member can write
    /// a shared key, and the last write wins. There is no check-and-set. A node-owned key (--own) can be written only
    /// by its owner, and disappears when that agent leaves or restarts. The keys of a dead owner remain until the
    /// member is forgotten.
    ///
    /// Each agent can own 1,024 keys, of 4 MiB in total. The whole store is limited to 131,072 keys and 256 MiB. The
    /// --keys-* flags of `gossip agent` change these limits.
    #[command(subcommand, after_long_help = after_help::KV)]
    Kv(Kv),
    /// Publish a message to all subscribers of a topic
    ///
    /// Subscribers receive each publisher's messages in order and at most once, and are notified of any gap. Messages
    /// are not stored for later subscribers. A message can be up to 1 MiB. `gossip event` is an alias.
    #[command(alias = "event", after_long_help = after_help::PUBLISH)]
    Publish(Publish),
    /// Stream the messages published to a topic
    ///
    /// Prints each message after its publisher's name until you press Ctrl-C. Binary messages are printed as
    /// `base64:...`, and lost messages are reported on standard error.
    Subscribe(Subscribe),
    /// Send a query to members and print their responses
    ///
    /// Each member responds with the output of its `query:NAME` handler. A member declines if it has no such handler or
    /// the handler fails. A summary on standard error names the members that did not respond in time.
    ///
    /// The exit status is 1 if there is no response.
    #[command(after_long_help = after_help::QUERY)]
    Query(Query),
    /// Manage gossip encryption keys
    ///
    /// An agent encrypts with its primary key, and decrypts with any key in its keyring, which holds up to eight keys.
    /// These commands change one agent, which saves the changes in its data directory and never writes the key file.
    /// Unless you pass --force, the agent rejects a change that would cut off a live member.
    #[command(subcommand, after_long_help = after_help::SEAL)]
    Seal(Seal),
    /// Alias for `seal`
    #[command(subcommand)]
    Keys(Seal),
    /// Probe the links between all members
    ///
    /// Each agent probes every other live member directly, without relays or a TCP fallback. The first probe is
    /// full-size: its response fills the datagram budget to within 2 bytes, which reveals a path MTU that is too small.
    /// If there is no prompt response, up to 8 small probes follow within 3s, so ordinary packet loss is not reported
    /// as a fault. Agents that gossip over TCP or TLS probe those streams. Agents that use UDP do not check their TCP
    /// port.
    ///
    /// Each faulty link is listed once, under the member with more faults, so a firewalled member takes one line. Dead
    /// members are only counted, unless another agent reaches them or no other member responds, in which case their
    /// links are reported as missing.
    ///
    /// This agent and up to 100 others each probe up to 100 members, which covers every link in a cluster of up to 101
    /// members. Larger clusters are sampled at random on each run. Links outside the sample count as not probed, as do
    /// failed probes from an agent that is too overloaded to trust its timeouts. An agent probes one member every 30ms
    /// for at most 7s, and a healthy link costs about 5 kB. Concurrent requests share one run, and nothing runs in the
    /// background.
    ///
    /// The exit status is 1 if a link is missing or loses full-size datagrams, or if a member does not respond, with or
    /// without --json. Links that were not probed do not affect it.
    #[command(after_long_help = after_help::REACHABILITY)]
    Reachability(Reachability),
    /// Measure the RTT to members, or estimate it between two members
    ///
    /// Probes all live members and lists them by round-trip time, with `(no answer)` for those that do not respond.
    /// Given two members, it sends no probes and estimates their RTT from their `zone` tags or from earlier probes.
    Rtt(RoundTrips),
    /// List the members that are up, nearest first
    ///
    /// This agent comes first, followed by the members in its zone, those in its region, and the rest. Each group is
    /// sorted by RTT. The exit status is 1 if no member matches.
    Nearest(Nearest),
    /// Show which members own a shard key
    ///
    /// Every node with the same member list computes the same owners, so you can distribute work without coordination.
    /// Nodes can disagree while membership changes, so use `gossip lease` for mutual exclusion. The exit status is 1 if
    /// no member matches.
    #[command(after_long_help = after_help::OWNERS)]
    Owners(Owners),
    /// Run a command on one member at a time, or show who holds a lease
    ///
    /// Waits for the lease, runs the command, and releases the lease once the command's process group has exited. A
    /// quorum of voters grants leases, so start three or five agents with --seat. Any agent can hold a lease. After
    /// waiting for 5s, the CLI prints the reason.
    ///
    /// Without a command, it prints the current holder and term, or exits with status 1 if there is no holder. This
    /// information can be stale. Without a name either, it lists all holders, the voters and the quorum.
    ///
    /// The command runs in its own process group, without a shell. GOSSIP_LEASE_NAME holds the lease name, and
    /// GOSSIP_LEASE_TERM holds a fencing token that increases with each holder. The CLI forwards SIGTERM to all of the
    /// command's descendants, SIGINT and SIGQUIT to those in its session, SIGHUP to its process group, and SIGUSR1 and
    /// SIGUSR2 to the command alone. It also hands over the terminal.
    ///
    /// Mutual exclusion requires unique seats, clocks that run at nearly the same rate, and a SIGKILL that arrives in
    /// time. The SIGKILL misses processes that run as another user. It also misses those that left the process group
    /// (daemons, or children of setsid or timeout) if the command has exited normally, or the system is not Linux. It
    /// comes late if the CLI and its watchdog process are both killed or suspended, or the watchdog is starved of CPU
    /// for 1/16 of the lease duration. After the machine resumes from suspension or its wall clock jumps ahead, the
    /// command can run for another 50ms. If these cases matter, pass the fencing token to the protected resource, and
    /// have it reject any token lower than the highest it has seen.
    #[command(after_long_help = after_help::LEASE)]
    Lease(Lease),
    /// Show a live view of the cluster in the terminal
    ///
    /// Shows members, events and traffic. Press `?` for the key bindings and `q` to quit. With --json, it prints one
    /// snapshot per second and needs no terminal.
    Top(ClientOptions),
    /// Print the link to the agent's web UI
    ///
    /// The agent must run with --http. The link contains the token, so an output file is made private.
    Ui(ClientOptions),
    /// Print the token of the agent's HTTP API
    ///
    /// An output file is made private. The exit status is 1 if the agent has no token, because it runs without --http
    /// or with --insecure.
    #[command(after_long_help = after_help::TOKEN)]
    Token(Token),
    /// Decode captured datagrams field by field
    ///
    /// Reads the UDP datagrams in a packet capture, or a single datagram or sequence of stream frames as raw bytes or a
    /// hex dump. TCP packets in a capture are skipped. No agent is needed.
    ///
    /// The exit status is 1 if the bytes are invalid or cannot be decrypted, or if a capture contains no datagrams from
    /// the cluster.
    #[command(after_long_help = after_help::DECODE)]
    Decode(Decode),
    /// Print a shell completion script
    Completions {
        /// Shell to generate the script for
        shell: clap_complete::Shell,
    },
    /// Print the man page
    Man,
}

/// The options shared by all commands that talk to an agent.
#[derive(Args)]
pub(crate) struct ClientOptions {
    /// Socket path or HTTP address of the agent, such as http://127.0.0.1:7980
    #[arg(long, env = "GOSSIP_AGENT", value_name = "ADDRESS")]
    pub(crate) agent: Option<String>,
    /// Token for the agent's HTTP API
    #[arg(long, env = "GOSSIP_TOKEN", hide_env_values = true, value_name = "TOKEN")]
    pub(crate) token: Option<String>,
    /// Print JSON: one object, or one object per line for a stream
    #[arg(long)]
    pub(crate) json: bool,
}

/// The option of the commands that wait until the agent is ready.
#[derive(Args, Clone, Copy)]
pub(crate) struct Stale {
    /// Do not wait until the agent is ready, although members and keys may be missing
    #[arg(long)]
    pub(crate) stale: bool,
}

/// The options of `gossip demo`.
#[derive(Args)]
pub(crate) struct Demo {
    /// Number of agents, 3 to 50
    #[arg(long, default_value_t = 5, value_parser = value_parser!(u8).range(3..=50))]
    pub(crate) agents: u8,
    /// Address of the web UI, which must be a loopback address
    #[arg(long, default_value = "127.0.0.1:7980", value_name = "HOST:PORT")]
    pub(crate) http: String,
    /// Run one failure and restart, print the timings as JSON, and exit
    #[arg(long)]
    pub(crate) json: bool,
}

/// The options of `gossip members`.
#[derive(Args)]
pub(crate) struct Members {
    /// Filter by status: a comma-separated list of up, leaving, suspect, dead, left or live
    ///
    /// `live` means up, leaving or suspect. Serf's `alive` and `failed` are accepted for up and dead.
    #[arg(long, value_delimiter = ',')]
    pub(crate) status: Vec<String>,
    /// Filter by tag. KEY alone matches any value. Can be repeated
    #[arg(long = "tag", value_name = "KEY[=VALUE]")]
    pub(crate) tags: Vec<String>,
    /// Filter by a substring of the name
    #[arg(long)]
    pub(crate) name: Option<String>,
    /// Print the list again whenever it changes
    #[arg(long)]
    pub(crate) watch: bool,
    #[command(flatten)]
    pub(crate) common: ClientOptions,
}

/// The options of `gossip events`.
#[derive(Args)]
pub(crate) struct Events {
    /// Start with this many past events, up to 100
    #[arg(long, value_name = "NUMBER", value_parser = value_parser!(u64).range(..=HISTORY_LEN as u64))]
    pub(crate) last: Option<u64>,
    #[command(flatten)]
    pub(crate) common: ClientOptions,
}

/// The options of `gossip reachability`.
#[derive(Args)]
pub(crate) struct Reachability {
    #[command(flatten)]
    pub(crate) stale: Stale,
    #[command(flatten)]
    pub(crate) common: ClientOptions,
}

/// The options of `gossip rtt`.
#[derive(Args)]
pub(crate) struct RoundTrips {
    /// Name or id of one member to show
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) member: Option<String>,
    /// Name or id of a second member, to estimate the RTT between the two
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) other: Option<String>,
    #[command(flatten)]
    pub(crate) stale: Stale,
    #[command(flatten)]
    pub(crate) common: ClientOptions,
}

/// The options of `gossip nearest`.
#[derive(Args)]
pub(crate) struct Nearest {
    /// Filter by tag. KEY alone matches any value. Can be repeated
    #[arg(long = "tag", value_name = "KEY[=VALUE]")]
    pub(crate) tags: Vec<String>,
    /// Maximum number of members to list
    #[arg(long, value_name = "NUMBER", value_parser = value_parser!(u32).range(1..))]
    pub(crate) count: Option<u32>,
    #[command(flatten)]
    pub(crate) stale: Stale,
    #[command(flatten)]
    pub(crate) common: ClientOptions,
}

/// The options of `gossip owners`.
#[derive(Args)]
pub(crate) struct Owners {
    /// Shard key: any string that identifies the work or data
    pub(crate) key: String,
    /// Number of owners to list, for replication
    #[arg(long, default_value_t = 1, value_name = "NUMBER", value_parser = value_parser!(u32).range(1..))]
    pub(crate) count: u32,
    /// Consider only members with this tag. KEY alone matches any value. Can be repeated
    #[arg(long = "tag", value_name = "KEY[=VALUE]")]
    pub(crate) tags: Vec<String>,
    /// Spread the owners across different values of this tag, such as `zone`, where possible
    #[arg(long, value_name = "KEY")]
    pub(crate) apart: Option<String>,
    /// Weight each member by the number in this tag. A missing or invalid weight counts as 1
    #[arg(long, value_name = "KEY")]
    pub(crate) weight: Option<String>,
    #[command(flatten)]
    pub(crate) stale: Stale,
    #[command(flatten)]
    pub(crate) common: ClientOptions,
}

/// The options of a command that targets one member.
#[derive(Args)]
pub(crate) struct OneMember {
    /// Member name, id, or id prefix of at least four digits
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) member: String,
    #[command(flatten)]
    pub(crate) common: ClientOptions,
}

/// The options of `gossip join`.
#[derive(Args)]
pub(crate) struct Seeds {
    /// Addresses of existing members. The default port is 7946
    #[arg(required = true, value_name = "HOST[:PORT]")]
    pub(crate) seeds: Vec<String>,
    #[command(flatten)]
    pub(crate) common: ClientOptions,
}

/// The options of `gossip wait`.
#[derive(Args)]
pub(crate) struct Wait {
    /// Maximum time to wait, or 0 to check once
    #[arg(long, default_value = "1m", value_name = "TIME", value_parser = humantime::parse_duration)]
    pub(crate) timeout: Duration,
    #[command(flatten)]
    pub(crate) common: ClientOptions,
}

/// The options of `gossip tags`.
#[derive(Args)]
pub(crate) struct Tags {
    /// Tags to set. The config file is not changed
    #[arg(value_name = "KEY=VALUE")]
    pub(crate) set: Vec<String>,
    /// Tag to remove. Can be repeated. The `name` tag cannot be removed
    #[arg(long, value_name = "KEY")]
    pub(crate) remove: Vec<String>,
    #[command(flatten)]
    pub(crate) common: ClientOptions,
}

/// The options of `gossip publish`.
#[derive(Args)]
pub(crate) struct Publish {
    /// Topic to publish to
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) topic: String,
    /// Message, or `-` to read it from standard input. Empty by default
    pub(crate) message: Option<String>,
    #[command(flatten)]
    pub(crate) stale: Stale,
    #[command(flatten)]
    pub(crate) common: ClientOptions,
}

/// The options of `gossip subscribe`.
#[derive(Args)]
pub(crate) struct Subscribe {
    /// Topic to subscribe to
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) topic: String,
    #[command(flatten)]
    pub(crate) stale: Stale,
    #[command(flatten)]
    pub(crate) common: ClientOptions,
}

/// The options of `gossip query`.
#[derive(Args)]
pub(crate) struct Query {
    /// Query name, which selects the `query:NAME` handler on each member
    pub(crate) name: String,
    /// Input for the handlers, or `-` to read it from standard input
    ///
    /// It must be UTF-8, and fit in one datagram.
    pub(crate) payload: Option<String>,
    /// Query only this member. Can be repeated
    #[arg(long = "member", value_name = "MEMBER")]
    pub(crate) members: Vec<String>,
    /// Query only members with this tag. Can be repeated
    #[arg(long = "tag", value_name = "KEY=VALUE")]
    pub(crate) tags: Vec<String>,
    /// Maximum time to wait, up to 10m. The query finishes early once all members have responded
    #[arg(long, default_value = "5s", value_parser = read::timeout)]
    pub(crate) timeout: Duration,
    #[command(flatten)]
    pub(crate) stale: Stale,
    #[command(flatten)]
    pub(crate) common: ClientOptions,
}

/// The subcommands of `gossip seal`.
#[derive(Subcommand)]
pub(crate) enum Seal {
    /// Generate an encryption key and print it
    ///
    /// If the output is a file, the command makes it private. A group other than your own keeps its read access.
    ///
    /// No agent is needed. Keys from `openssl rand -base64 32` and from `serf keygen` (0.8.4 or later) also work.
    Generate {
        /// Generate an AES-256-GCM-SIV key, which is faster on most servers
        #[arg(long)]
        aes: bool,
    },
    /// List the keys that any live member accepts, with their last use and the members that have or lack them
    ///
    /// A rotation has finished once the old key is no longer listed.
    ///
    /// While a cluster has only one key, members do not advertise it, and the list assumes that they all have it.
    List(ClientOptions),
    /// Add a key to the keyring
    Add {
        /// File that contains exactly one key, or `-` for standard input
        file: PathBuf,
        /// Distribute the key to agents started with --learn-keys
        ///
        /// The key travels encrypted with the current key, so never use this to replace a stolen key.
        #[arg(long)]
        shareable: bool,
        #[command(flatten)]
        common: ClientOptions,
    },
    /// Make a key the primary key, which encrypts outgoing traffic
    ///
    /// Fails while a live member is missing the key.
    Promote(KeyChoice),
    /// Remove a key from the keyring
    ///
    /// Fails for the primary key, and for a key that may be the only one shared with a live member. The key stays
    /// removed even if the key file lists it, until `gossip seal add` restores it.
    Remove(KeyChoice),
    /// Set the encryption mode
    ///
    /// To encrypt a running cluster, add a key on every agent, then set `prefer` on every agent, then `require`. The
    /// mode lasts until the setting `seal` changes. Going back to an earlier mode needs that and a restart.
    Mode {
        /// `plain` sends plaintext, `prefer` encrypts to members that have a key, `require` also rejects plaintext
        #[arg(value_name = "plain|prefer|require")]
        mode: String,
        /// Change the mode even if this cuts off live members
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        common: ClientOptions,
    },
}

/// The options of a command that targets one encryption key.
#[derive(Args)]
pub(crate) struct KeyChoice {
    /// Key id, as shown by `gossip seal list`
    pub(crate) id: String,
    /// Proceed even if this cuts off live members, such as one that you want to exclude
    #[arg(long)]
    pub(crate) force: bool,
    #[command(flatten)]
    pub(crate) common: ClientOptions,
}

/// The options of `gossip token`.
#[derive(Args)]
pub(crate) struct Token {
    /// Print the token that opens only /metrics, /v1/targets and /v1/ready
    ///
    /// It is derived from the agent's token, so agents that share one also share the other.
    #[arg(long)]
    pub(crate) monitoring: bool,
    #[command(flatten)]
    pub(crate) common: ClientOptions,
}

/// The options of `gossip decode`.
#[derive(Args)]
pub(crate) struct Decode {
    /// Capture (pcap or pcapng), raw datagram or hex dump, or `-` for standard input
    pub(crate) file: PathBuf,
    /// Cluster or swarm name. Other datagrams are reported as errors, or skipped in a capture
    #[arg(long, env = "GOSSIP_CLUSTER")]
    pub(crate) cluster: Option<String>,
    /// Key file for decrypting datagrams
    #[arg(long, env = "GOSSIP_KEY_FILE", value_name = "FILE")]
    pub(crate) key_file: Option<PathBuf>,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
}
