//! `cargo run --release --manifest-path tools/peers/Cargo.toml -- --help`

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use gossip_peers::Error;
use gossip_peers::broadcast::{self, Broadcast};
use gossip_peers::instructions::{self, Idle, Instructions};
use gossip_peers::keys::{self, Keys};
use gossip_peers::links::{self, Links, Member};
use gossip_peers::swarm::{self, Swarm};
use gossip_peers::topic::{self, Topic};
use peers_calls::Calls;

/// Benchmarks gossip against foca, chitchat, iroh-gossip and gossipsub.
#[derive(Parser)]
#[command(name = "peers", arg_required_else_help = false)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Instruction counts of idle nodes, compared with foca (requires Valgrind)
    ///
    /// Runs an idle cluster with IPv4 addresses under callgrind, in a simulated network with a latency of
    /// 0.5 to 2 ms. The counts do not depend on machine load. A thousand nodes take a few minutes.
    ///
    /// After 20 s of virtual time, one minute is counted: every call into a node for a datagram or timer,
    /// and one copy of its output. The network is excluded. A node sends one datagram for each that it
    /// receives, so the figure per datagram covers both. gossip's nodes join through the first node, and
    /// foca's are given the member list.
    #[command(verbatim_doc_comment)]
    Instructions(Instructions),
    /// Key staleness and traffic on loopback, compared with chitchat
    ///
    /// Both libraries run on tokio with one worker thread. All nodes join through the first node, set their
    /// keys to 64-byte values, and watch all keys.
    ///
    /// Setup:
    /// - gossip uses `Config::lan`, with a 100 ms gossip interval and a 1 s probe interval.
    /// - chitchat leaves its interval to the application. Our default of 1 s is the one that its tests use.
    ///   It runs with its UDP transport, its default failure detector and its newer format with short
    ///   digests.
    ///
    /// Metrics:
    /// - Time from the first node's start until every node has read every key.
    /// - Bytes per node for --seconds while idle, starting 5 s later, and then for --seconds while
    ///   different owners write in turn. gossip's bytes include TCP frames.
    /// - Staleness: the time from a write until another node's application reads it, over all writes and
    ///   nodes.
    #[command(verbatim_doc_comment)]
    Keys(Keys),
    /// Broadcast in a simulated network, compared with foca and iroh-gossip
    ///
    /// Systems:
    /// - gossip with its LAN preset and a subscriber on each node.
    /// - foca with its LAN preset and a `BroadcastHandler` that forwards each message once.
    /// - "foca, at once", which also calls `Foca::broadcast` for each new message.
    /// - iroh-gossip's state machine (HyParView and Plumtree) with its defaults.
    ///
    /// Setup:
    /// - The timeline, latency (0.5 to 2 ms, uniform), loss, seed, publishers and payloads are identical.
    /// - All nodes join together and converge for ten minutes. An idle window follows, and then an equally
    ///   long window in which random nodes publish 64-byte messages. The first message is measured like any
    ///   other.
    /// - A foca node announces itself every second until it has a peer.
    /// - iroh-gossip assumes reliable streams, which are modelled. Each frame is one packet and arrives in
    ///   stream order. A lost packet is retransmitted after 30 ms with exponential backoff, like QUIC's
    ///   probe timeout. Connections open instantly.
    ///
    /// Metrics:
    /// - Payload copies received per message and node, excluding the publisher.
    /// - Packets and bytes sent per message and node, minus those of the idle window. Datagrams, TCP
    ///   requests and replies, frames and retransmissions all count.
    /// - Latency over all messages and nodes. It is "never" if a node missed a message.
    /// - Missed deliveries at the end of the run.
    ///
    /// Interpretation:
    /// - iroh-gossip's real cost is higher, because QUIC adds acks, headers and a 16-byte tag.
    /// - A piggybacked message adds bytes but no packet.
    /// - gossip's pings advertise each publisher's latest message for 30 s. This dominates its bytes when
    ///   messages are rare. Compare with --interval 100.
    /// - Under loss, foca gossips suspicions of healthy members, which can outweigh the messages. Take its
    ///   packets and bytes from a run without loss.
    /// - foca sends a message a fixed number of times, so a node can miss it even without loss.
    #[command(verbatim_doc_comment)]
    Broadcast(Broadcast),
    /// Topic throughput on loopback, compared with plain UDP and iroh-gossip
    ///
    /// One publisher and its subscribers share one tokio worker thread. Each round starts fresh nodes and
    /// checks that every subscriber reads every message exactly once.
    ///
    /// Systems:
    /// - gossip with its LAN preset, and --datagram-budget on every node.
    /// - Plain UDP: one system call per message and subscriber, with an ack every 32 messages (more often
    ///   above 1 KiB). It has no ordering, integrity check or retransmission.
    /// - iroh-gossip's state machine with its defaults, over TCP, with one write per peer for all pending
    ///   data.
    ///
    /// Metrics:
    /// - Messages per second, from the first publish to the last delivery.
    /// - Process CPU time per delivery, and its ratio to plain UDP in the same round.
    /// - gossip's datagrams per delivery, including acks and probes. Each GSO segment counts as a datagram.
    /// - The top-level JSON fields `cpu_ratio`, `messages_per_second` and `datagrams_per_delivery` are
    ///   gossip's medians, each for its worst payload size.
    ///
    /// Interpretation:
    /// - A ratio below 1 shows the gain from batching. A plain UDP loop that also batched would be much
    ///   faster.
    /// - In practice iroh-gossip runs on QUIC, which encrypts and costs more than TCP on loopback. It has
    ///   no flow control, so the harness keeps its publisher at most 128 messages ahead, free of charge.
    /// - Both libraries retain recent messages, so their cost includes touching new memory. To bound that
    ///   memory, rounds above 1 KiB have fewer messages by default.
    #[command(verbatim_doc_comment)]
    Topic(Topic),
    Calls(Calls),
    /// Swarms under crashes and partitions in a simulated network, compared with iroh-gossip
    ///
    /// Setup:
    /// - Both libraries use their defaults and 64-byte messages. The latency, loss, seed, publishers,
    ///   survivors and sides of the partition are identical. iroh-gossip's streams are modelled as in
    ///   `broadcast`.
    /// - Members join through the first three within a minute, then converge for three minutes. The idle
    ///   phase, the messages, each crash and the partition each get a fresh swarm.
    /// - Crashes and the partition affect random members, including seeds. The application does not react
    ///   to them.
    /// - iroh 1.4 sends a keep-alive after 5 s of silence and closes a connection after 30 s. The model
    ///   therefore notifies iroh-gossip --idle-timeout seconds after a connection breaks or a dial fails.
    ///   gossip is never notified. Frames wait until then, and are sent immediately if the partition ends
    ///   first, whereas QUIC would wait for its next retransmission.
    /// - --idle-timeout 0 does not always help iroh-gossip. It tries another candidate when a neighbour
    ///   request times out after 500 ms, but not when the dial fails sooner.
    ///
    /// Metrics ("never", or `null` in JSON, means not within the stated time):
    /// - Idle, for one minute: packets and bytes sent, peers (iroh-gossip's active view), and the heap that
    ///   dropping the state machine frees. Heap figures require the `heap` feature.
    /// - Three series, a minute apart: the swarm's first message, --messages from the same publisher, and
    ///   as many from changing publishers. Each reports payload copies, the maximum hop count, the share of
    ///   members reached, and the time to reach 99% and 100% (0.1 ms resolution).
    /// - Packets per message: for a member until 2 s after the series, and for a publisher during the
    ///   following --interval. Idle traffic is subtracted, so the figure for a single message is rough.
    /// - After 50% or 80% crash, five survivors publish 100 ms apart, both immediately and a minute later.
    ///   After another minute, it reports the share of survivors reached, the time to 99% and the last
    ///   arrival.
    /// - After the partition, one member publishes every second for up to five minutes. The times run from
    ///   the end of the partition until a message reaches 99% and 100%.
    ///
    /// Interpretation:
    /// - iroh-gossip keeps far fewer connections, sends far less when idle, and puts less load on a
    ///   publisher.
    /// - QUIC's handshakes, acks, keep-alives, headers and memory are not counted, while gossip's acks and
    ///   pings are. However, QUIC also encrypts and authenticates, and gossip does neither here.
    /// - Addresses and iroh-gossip's 32-byte IDs are replaced with integers, so both libraries use more
    ///   traffic and heap on real sockets.
    /// - Latency is drawn per packet, so neither library gains from choosing fast links.
    /// - iroh-gossip floods its first message and then prunes to a tree for that publisher. No message
    ///   precedes a crash, so the first one after it is also flooded.
    /// - iroh-gossip does not offer earlier messages to a new neighbour, so an isolated survivor misses
    ///   them, whereas gossip delivers them late. Read the share together with the last arrival.
    /// - iroh-gossip heals a partition only while passive views still contain members of the other half.
    ///   Try a longer --split.
    #[command(verbatim_doc_comment)]
    Swarm(Swarm),
    /// Goodput on rate-limited links, compared with gossipsub and plain TCP (requires Linux and root)
    ///
    /// One of five members publishes 128 KiB payloads as fast as its system accepts them. The command uses
    /// `ip`, `tc`, `unshare` and `nsenter`.
    ///
    /// Systems:
    /// - `node`: gossip's `Node` on tokio with its LAN preset.
    /// - `swarm`: gossip's `Swarm` on tokio, with `bytes_per_second` raised to 4 MiB/s and `window_bytes`
    ///   to match.
    /// - `gossipsub`: rust-libp2p's gossipsub over TCP, Noise and Yamux (requires the `gossipsub` feature).
    ///   It uses its defaults, except that the size limit admits the payload, queued and seen messages
    ///   never expire, messages are unsigned, and the publisher queues one message per peer. If all queues
    ///   are full, it retries after 10 ms. A peer with a full queue gets the payload from other
    ///   subscribers.
    /// - `tcp`: the baseline, with one TCP connection per subscriber and the host's default congestion
    ///   control.
    ///
    /// Setup:
    /// - Each member is a single-threaded process in its own network namespace, attached to a bridge by a
    ///   veth pair. Each measurement gets a fresh network. The namespaces are anonymous, so the host's
    ///   network is untouched and the kernel removes them even if the benchmark is killed.
    /// - `tc tbf` limits uplinks, with a drop-tail queue. Downlinks are unlimited, and no latency is added.
    /// - Publishing starts a second after all members have connected.
    ///
    /// Metrics:
    /// - Expected (owed) and completed (heard) deliveries.
    /// - Goodput: bytes per second of the payloads that every subscriber received, from the first publish
    ///   until the last of them arrives, over at least --seconds.
    /// - Goodput as a share of the uplink rate, which includes Ethernet, IP and transport headers. This is
    ///   the physical limit, because each payload must cross the publisher's uplink once.
    /// - Bytes sent and packets dropped by all limited uplinks. Dropped bytes are estimated from the mean
    ///   packet size.
    ///
    /// Interpretation:
    /// - The baseline sends four copies, so it stays below 25%. Exceeding that requires subscribers to
    ///   relay.
    /// - A missing delivery is either lost or still queued, which a longer --drain distinguishes. gossip
    ///   delivers in order, so one incomplete payload blocks all later ones.
    /// - At 1 Mbit/s, startup dominates a short run. Raise --seconds to see the steady state.
    /// - The queue is in the sender's kernel and counts against the socket's send buffer, so a sender can
    ///   block before it overflows. A modem's queue provides no such backpressure.
    /// - Five members are fewer than gossipsub's default mesh size, so each subscriber forwards to all
    ///   others. A smaller mesh might do better when all uplinks are limited.
    /// - Only gossipsub encrypts.
    /// - Above about 25 Mbit/s, the swarm's rate limit is the bottleneck.
    #[command(verbatim_doc_comment)]
    Links(Links),
    /// One idle cluster, in the process whose instructions are counted.
    #[command(hide = true)]
    Idle(Idle),
    /// One member of `links`, in its network namespace.
    #[command(hide = true)]
    Member(Member),
}

fn main() -> ExitCode {
    let args = match Args::try_parse() {
        Ok(args) => args,
        Err(help) if !help.use_stderr() => help.exit(),
        Err(error) => return fail(error.to_string().lines().next().unwrap_or_default()),
    };
    match run(args.command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => fail(&format!("error: {error}")),
    }
}

fn run(command: Command) -> Result<(), Error> {
    match command {
        Command::Instructions(options) => instructions::measure(options),
        Command::Keys(keys) => keys::measure(keys),
        Command::Broadcast(broadcast) => broadcast::measure(broadcast),
        Command::Topic(topic) => topic::measure(topic),
        Command::Calls(options) => {
            peers_calls::measure(&options).map_err(|error| format!("{error:#}").into())
        }
        Command::Swarm(swarm) => swarm::measure(swarm),
        Command::Links(links) => links::measure(links),
        Command::Idle(idle) => idle.run(),
        Command::Member(member) => member.run(),
    }
}

fn fail(line: &str) -> ExitCode {
    eprintln!("{line}");
    ExitCode::FAILURE
}
