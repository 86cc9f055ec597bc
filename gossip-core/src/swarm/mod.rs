//! Broadcast over a partial-view overlay, for up to a hundred thousand members at a few KiB of memory each.
//!
//! Use a [`Swarm`] where there are too many members for each to know all others, or where NAT keeps them from reaching
//! each other. A swarm carries messages only. It has no member list, failure detection, key-value store or queries.
//!
//! # How it works
//!
//! Each member has a random 64-bit [position](Swarm::position), read as 32 two-bit digits. The members that share its
//! first digits and have the same different digit after them form a *subtree*. A member keeps about four *peers*
//! ([`Contact`] in the API) in each subtree that has members.
//!
//! To publish, a member sends the message to one peer in each subtree, and that peer does the same for the subtrees
//! below. Each member therefore receives one copy, from the first message on, and there is no tree to learn or repair.
//! A member behind a symmetric NAT stays outside the tree as a [leaf](Swarm::is_leaf), and a public member pushes all
//! messages to it.
//!
//! # Security
//!
//! Encryption ([`Local::key_ring`]) controls who can become a peer and read messages. Signatures control only who can
//! publish, so anyone can read and relay a signed swarm that is not encrypted. Positions cost nothing to generate, so
//! an attacker with addresses in enough subnets can eclipse a member.
//!
//! A malicious peer can also:
//!
//! - make a member ping addresses of its choice, three times per referral and at most 128 addresses per second;
//! - feign overload, which delays requests for missing messages by up to 7.5 s, and stops a member from publishing
//!   while most of its peers do so;
//! - occupy about 160 MB for half a minute, with a thousand holes in each of `broadcast.max_origins` publishers;
//! - without encryption, spoof another peer's address and direct 64 kB at that peer per request.
//!
//! # Examples
//!
//! A [`Swarm`] is driven like a [`Node`](crate::Node), but uses only datagrams:
//!
//! ```
//! use gossip_core::swarm::{Config, Event, Local, Swarm};
//! use gossip_core::{Instant, NodeId, Order};
//!
//! let now = Instant::ORIGIN;
//! let mut members = [0, 1].map(|number: u8| {
//!     let local = Local::new(NodeId::from_u128(number.into())).name("chat");
//!     let entropy = [number; 32]; // fresh for each start of a real process
//!     Swarm::<u8>::new(now, local, Config::default(), entropy).unwrap()
//! });
//! let talk = |members: &mut [Swarm<u8>; 2]| {
//!     for from in [1, 0, 1] {
//!         while let Some(transmit) = members[from].poll_transmit(now, &mut [0; 1_200]) {
//!             let receiver = &mut members[usize::from(transmit.to)];
//!             receiver.handle_datagram(now, &(from as u8), &mut transmit.bytes.to_vec()).unwrap();
//!         }
//!     }
//! };
//!
//! members[1].set_seeds(now, [0]);
//! talk(&mut members);
//! members[1].publish(now, b"hello", Order::Fifo)?;
//! talk(&mut members);
//!
//! let last = std::iter::from_fn(|| members[0].poll_event()).last();
//! assert!(matches!(last, Some(Event::Message(message)) if message.payload == b"hello"));
//! # Ok::<(), gossip_core::swarm::PublishError>(())
//! ```

// `Swarm` holds all state, and each module adds its methods in an `impl` block of its own. A datagram passes through
// these modules in turn:
//
// | Module | Job |
// | --- | --- |
// | `seal`, `wire` | Decrypt and parse it |
// | `input` | Identifies the sender, and dispatches the messages that it may send |
// | `peers` | Handles pings, acks and referrals, which maintain the routing table |
// | `messages` | Handles copies, haves and requests, which spread the application's messages |
// | `output` | Queues the replies as drafts, and encodes them when the driver polls |
//
// `messages` chooses its receivers from the table of `peers`, and reports missed acks back to it. Two parts are shared
// with nodes: the `journal` orders messages and finds losses, and `congestion` decides when a copy may leave.
//
// `subtree` has the arithmetic of positions, `token` validates addresses, and `author` derives a member's name.
mod author;
mod config;
mod event;
mod input;
mod messages;
mod output;
mod peers;
mod seal;
mod state;
mod stats;
mod subtree;
mod token;
pub(crate) mod wire;

use alloc::boxed::Box;
use alloc::collections::VecDeque;

pub use config::{Config, Local};
pub use event::{ContactEvent, Event, Message, Parting, Ticket};
use messages::announce::Announcements;
use messages::delegate::{PinnedPeers, Route};
use messages::limits::PeerRates;
use messages::publish::Flow;
pub use messages::publish::PublishError;
pub use messages::validation::Verdict;
use output::{Draft, Outgoing};
use peers::attempts::Attempts;
use peers::bans::Bans;
pub use peers::contact::Contact;
use peers::discovery::Discovery;
use peers::maintenance::Maintenance;
use peers::nat::Nat;
use peers::table::RoutingTable;
use state::State;
pub use stats::{ContactStats, DatagramStats, ScreeningStats, Stats};
use subtree::Name;

use crate::congestion::{RecentAcks, Sender};
use crate::journal::author::Author;
use crate::journal::publisher::Publisher;
use crate::journal::{Format, Journal};
use crate::seal::Seal;
use crate::signed::Proofs;
use crate::util::hash::{ClusterMark, HashKey};
use crate::util::rng::Rng;
use crate::{Address, ConfigError, Instant, NodeId, time};

/// One member of a swarm, as a sans-IO state machine.
///
/// A `Swarm` follows the same [contract](crate::Node#driver-contract) as a node, but uses no streams. The `now` that
/// you pass must include time during which the machine was asleep. Otherwise the member concludes that messages predate
/// its start, and skips them without reporting a gap.
///
/// A member needs no address of its own, because peers identify it by the source address of its datagrams. A swarm has
/// no topics, so use one swarm per topic.
#[derive(Clone, Debug)]
pub struct Swarm<A = core::net::SocketAddr> {
    state: State<A>,
    /// This member's name, which is also its position.
    name: Name,
    /// Identifies the swarm in each datagram.
    mark: ClusterMark,
    /// The hash key of this member's tokens.
    secret: HashKey,
    rng: Rng,
    seal: Option<Box<Seal>>,
    /// The signing identity, in a signed swarm.
    proofs: Option<Box<Proofs>>,
    table: RoutingTable<A>,
    nat: Nat,
    discovery: Discovery<A>,
    attempts: Attempts<A>,
    maintenance: Maintenance<A>,
    bans: Bans,
    journal: Journal<Name>,
    publisher: Publisher,
    flow: Flow,
    /// Congestion control and loss detection for copies.
    sender: Sender<Name, Route>,
    pinned_peers: PinnedPeers,
    /// The recent acks of bulk copies, which later acks repeat.
    acks: RecentAcks<Name>,
    announcements: Announcements,
    peer_rates: PeerRates,
    outbox: VecDeque<Outgoing<A>>,
    phase: Phase,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Running,
    /// The member waits for acks of its own messages, until this time at most.
    Leaving(Instant),
    Stopped,
}

impl<A: Address> Swarm<A> {
    /// Creates a member that has no peers yet.
    ///
    /// `seed` must be 32 secret bytes from a cryptographic random number generator, fresh each time this id joins this
    /// swarm. A swarm has no epoch, so only the seed distinguishes a restart from the previous run. If you reuse a
    /// seed, peers drop new messages as duplicates. If `now` is also the same, encryption nonces repeat, which reveals
    /// plaintext. Nodes, and swarms with different names, may share a seed.
    ///
    /// # Errors
    ///
    /// Returns an error if a field of `config` is out of bounds, if the keyring's mode is not
    /// [`SealMode::Require`](crate::SealMode::Require), or if the member's own admission rule does not admit it.
    #[inline(never)]
    pub fn new(
        now: Instant,
        local: Local,
        config: Config,
        seed: [u8; 32],
    ) -> Result<Self, ConfigError> {
        config.validate()?;
        let now = now.min(Instant::LAST);
        let mut rng = Rng::new(&seed, "swarm");
        // Others can observe the output of `rng`, so no secret comes from it.
        let mut secrets = Rng::new(&seed, "keys");
        let secret = HashKey::new(secrets.next_u64(), secrets.next_u64());
        let table_key = HashKey::new(secrets.next_u64(), secrets.next_u64());
        let cluster = HashKey::of_signed_cluster(&local.name);
        let proofs =
            local.identity.map(|identity| Proofs::new(identity, cluster, table_key)).map(Box::new);
        if proofs.as_ref().is_some_and(|proofs| !proofs.admits_itself()) {
            return Err(ConfigError::NotAdmitted);
        }
        let author = Author::new(local.id, 0, secrets.next_u32(), proofs.as_deref());
        let name = author::name(author.to_ref());
        let format = Format::new(wire::HEADS, wire::ASK, config.datagram_budget);
        let swarm = HashKey::of_swarm(&local.name, proofs.is_some());
        // Swarms that share their entropy and an encryption key, and a restart with the same entropy, must not repeat
        // nonces.
        let process =
            [&swarm.to_bytes()[..], &author.id.0, &now.as_micros().to_le_bytes()].concat();
        Ok(Self {
            name,
            mark: swarm.mark(),
            secret,
            seal: seal::from_keyring(local.key_ring, &seed, &process, table_key)?,
            proofs,
            table: RoutingTable::new(name, config.max_leaves),
            nat: Nat::new(now),
            discovery: Discovery::new(now),
            attempts: Attempts::new(),
            maintenance: Maintenance::new(now, &config, &mut rng),
            bans: Bans::default(),
            rng,
            journal: Journal::new(
                now,
                name,
                format,
                wire::TOPIC,
                config.broadcast.window,
                config.queues.max_pending,
                table_key,
            ),
            publisher: Publisher::default(),
            flow: Flow::default(),
            sender: Sender::new(
                config.datagram_budget,
                &config.broadcast,
                config.queues.max_pending,
                table_key,
            ),
            pinned_peers: PinnedPeers::new(),
            acks: RecentAcks::new(),
            announcements: Announcements::new(table_key),
            peer_rates: PeerRates::new(table_key),
            outbox: VecDeque::new(),
            phase: Phase::Running,
            state: State::new(now, config, author),
        })
    }

    /// Returns the id that other members see as the publisher of this member's messages.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.state.own.id
    }

    /// Returns this member's current [generation](Message::life).
    #[must_use]
    pub fn life(&self) -> u32 {
        self.state.own.nonce
    }

    /// Returns this member's position in the overlay.
    ///
    /// The position is random, and changes at every start. Its highest two bits are the first digit.
    #[must_use]
    pub fn position(&self) -> u64 {
        self.name.position()
    }

    /// Returns an iterator over this member's peers, ordered by position.
    pub fn contacts(&self) -> impl ExactSizeIterator<Item = &Contact<A>> {
        self.table.by_position()
    }

    /// Returns this member's counters.
    #[must_use]
    pub fn stats(&self) -> &Stats {
        &self.state.stats
    }

    /// Returns this member's configuration.
    #[must_use]
    pub fn config(&self) -> &Config {
        &self.state.config
    }

    /// Returns whether this member has left. A stopped member produces no output beyond what is already queued.
    #[must_use]
    pub fn is_stopped(&self) -> bool {
        self.phase == Phase::Stopped
    }

    /// Starts a graceful leave.
    ///
    /// The member waits up to [`Config::leave_timeout`] for peers to acknowledge its messages. It then notifies its
    /// peers, reports [`Event::Left`] and stops. [`is_heard`](Self::is_heard) reports whether all messages were
    /// acknowledged in time.
    pub fn leave(&mut self, now: Instant) {
        self.advance_clock(now);
        if self.phase == Phase::Running {
            self.phase = Phase::Leaving(self.state.now + self.state.config.leave_timeout);
            self.make_progress();
        }
    }

    /// Runs the timers that are due. Calling this early is harmless.
    #[inline(never)]
    pub fn handle_timeout(&mut self, now: Instant) {
        self.advance_clock(now);
        if self.is_stopped() {
            return;
        }
        self.run_maintenance();
        self.retry_attempts();
        self.retransmit();
        self.send_announcements();
        self.send_requests();
        self.make_progress();
    }

    /// Returns when to call [`handle_timeout`](Self::handle_timeout) next, or `None` if the member has stopped.
    ///
    /// Any other input can change the deadline.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        if self.is_stopped() {
            return None;
        }
        time::earliest([
            self.stops_at(),
            Some(self.maintenance.next_round),
            self.attempts.next_timeout(),
            self.flow.next_timeout,
            self.sender.next_timeout(),
            self.announcements.next(),
            self.journal.wants.next(),
        ])
    }

    /// Removes and returns the oldest queued event.
    #[must_use = "an event is returned once"]
    pub fn poll_event(&mut self) -> Option<Event<A>> {
        self.state.events.pop()
    }

    fn advance_clock(&mut self, now: Instant) {
        self.state.now = now.clamp(self.state.now, Instant::LAST);
    }

    /// Sends what an input may have unblocked, and stops once leaving is complete.
    fn make_progress(&mut self) {
        self.transmit();
        self.resume_publishing();
        if self.stops_at().is_some_and(|end| end <= self.state.now) {
            self.stop();
        }
    }

    /// Returns when this member stops, if it is leaving and nothing else happens.
    fn stops_at(&self) -> Option<Instant> {
        let Phase::Leaving(limit) = self.phase else { return None };
        time::earliest([Some(limit), self.drained_at()])
    }

    fn stop(&mut self) {
        self.phase = Phase::Stopped;
        self.state.stats.broadcast.unsent +=
            self.publisher.count_abandoned(self.journal.window.own());
        for peer in self.table.take_all() {
            self.send_to(peer.info(), Draft::Bye { has_left: true });
        }
        self.state.emit(Event::Left);
    }
}
