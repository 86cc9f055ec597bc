//! The facade: bytes, addresses, routing and pacing.
//!
//! A packet takes one way: bytes, [`input`], one machine, its actions, [`run`], drafts, [`output`],
//! bytes. A machine knows no other machine and no byte of the envelope.
//!
//! The part of the node that speaks a protocol stands in the folder of that protocol, in `handle.rs`: its commands,
//! and what a message does that arrives.

/// Returns all machines of a node, in the order in which they act.
///
/// The members and the keys have deadlines as well. They are no machines, since all machines see them. The seal and the
/// survey of zones have none: the node looks at them when another deadline has come.
macro_rules! machines {
    ($node:ident $(, $mut:tt)?) => {{
        let machines: [&$($mut)? dyn $crate::membership::context::Machine<A>; 13] = [
            &$($mut)? $node.claim,
            &$($mut)? $node.seeds,
            &$($mut)? $node.requests,
            &$($mut)? $node.detector,
            &$($mut)? $node.rumors.members,
            &$($mut)? $node.reconcilers.members,
            &$($mut)? $node.background,
            &$($mut)? $node.rumors.keys,
            &$($mut)? $node.reconcilers.keys,
            &$($mut)? $node.convergence,
            &$($mut)? $node.pieces,
            &$($mut)? $node.broadcast,
            &$($mut)? $node.queries,
        ];
        machines
    }};
}

use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

pub use command::Delivery;
pub(crate) use machines;
pub use output::Transmit;

use crate::congestion::Background;
use crate::id::{ShortId, fits};
use crate::journal::message::OriginName;
use crate::keys::convergence::Convergence;
use crate::keys::drift::Clocks;
use crate::keys::pieces::Pieces;
use crate::keys::store::{OwnWriter, Store};
use crate::keys::survey::Survey;
use crate::keys::transfer::Transfer;
use crate::member::{Claim, Phase, Table, VERSIONS};
use crate::membership::claim::OwnClaim;
use crate::membership::context::State;
use crate::membership::detector::FailureDetector;
use crate::membership::detector::rules::Rules;
use crate::membership::direct::limits::Limits;
use crate::membership::direct::recent::Recent;
use crate::membership::dormant::Dormant;
use crate::membership::effect::Effect;
use crate::membership::join::Seeds;
use crate::membership::paths::Paths;
use crate::membership::repair::Reconciler;
use crate::membership::rumor::Rumors;
use crate::replica::PerSet;
use crate::seal::Seal;
use crate::signed::{Identity, Proofs, RECORD_PROOF};
use crate::topics::broadcast::Broadcast;
use crate::topics::query::Queries;
use crate::transport::draft::{Draft, Outgoing};
use crate::transport::requests::Requests;
pub use crate::transport::requests::{Request, RequestId};
use crate::transport::unverified::Unverified;
use crate::util::event_queue::EventQueue;
use crate::util::hash::{Key, Stamp};
use crate::util::rng::Rng;
use crate::{
    Address, Config, ConfigError, Epoch, Event, Incarnation, Instant, KeyRing, MAX_ADDRESS,
    MAX_META, Member, MessageEvent, NodeId, Stats, Tags, Verdict,
};

mod command;
mod encode;
mod input;
pub(crate) mod keys;
pub(crate) mod message;
mod opening;
mod output;
pub(crate) mod owners;
pub(crate) mod zones;

/// Description of a node at its start.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Local<A> {
    /// The node's id, which survives restarts.
    pub id: NodeId,
    /// The node's present life: larger after each restart.
    pub epoch: Epoch,
    /// The address at which others reach the node.
    pub address: A,
    /// The name of the cluster. Nodes of different clusters ignore each other.
    pub cluster: String,
    /// Bytes that all members see with this one: at most [`MAX_META`], fewer with a small
    /// [`Config::datagram_budget`].
    pub meta: Vec<u8>,
    /// The secret keys of the cluster. Without any, nothing authenticates datagrams but the name of the
    /// cluster.
    pub key_ring: KeyRing,
    /// The key with which the node signs, if it does.
    identity: Option<Identity>,
}

impl<A> Local<A> {
    /// Describes a node of the cluster with the empty name, without metadata.
    pub fn new(id: NodeId, epoch: Epoch, address: A) -> Self {
        let (cluster, meta, key_ring) = (String::new(), Vec::new(), KeyRing::default());
        Self { id, epoch, address, cluster, meta, key_ring, identity: None }
    }

    /// Makes the node sign what it claims, and refuse what others have not signed. The id becomes that of
    /// the identity. All nodes of a cluster sign, or none: to each other they are of different clusters.
    #[cfg(feature = "signed")]
    #[must_use]
    pub fn signed(self, identity: Identity) -> Self {
        Self { id: identity.id(), identity: Some(identity), ..self }
    }

    /// Sets the name of the cluster.
    #[must_use]
    pub fn cluster(self, name: impl Into<String>) -> Self {
        Self { cluster: name.into(), ..self }
    }

    /// Sets the secret keys, which seal all that the node sends.
    #[must_use]
    pub fn key_ring(self, keys: impl Into<KeyRing>) -> Self {
        Self { key_ring: keys.into(), ..self }
    }

    /// Sets the metadata.
    #[must_use]
    pub fn meta(self, meta: impl Into<Vec<u8>>) -> Self {
        Self { meta: meta.into(), ..self }
    }

    /// Sets [`Tags`] in the place of metadata: `local.tags([("zone", "a")])`.
    #[must_use]
    pub fn tags<K: Into<String>, V: Into<String>>(
        self,
        tags: impl IntoIterator<Item = (K, V)>,
    ) -> Self {
        self.meta(Tags::from_iter(tags).to_meta())
    }

    /// Returns bytes that distinguish this process from all others with its entropy.
    fn process_name(&self, cluster: Key, start: Instant) -> Vec<u8>
    where
        A: Address,
    {
        let mut name = [cluster.to_bytes(), self.id.0].concat();
        name.extend(start.as_micros().to_le_bytes());
        name.extend(self.epoch.get().to_le_bytes());
        let mut address = [0; MAX_ADDRESS];
        name.extend_from_slice(postcard::to_slice(&self.address, &mut address).unwrap_or(&mut []));
        name
    }
}

/// One node of a cluster: a state machine without clock, socket, thread or entropy of its own.
///
/// # Contract
///
/// The driver calls an *input* (`handle_*`) when bytes arrive or a deadline passes. It calls a
/// *command* when the application wants something. After such calls it drains the *outputs*
/// [`poll_transmit`](Self::poll_transmit), [`poll_request`](Self::poll_request) and
/// [`poll_event`](Self::poll_event) in any order, each until it returns `None`. Then it waits for
/// the next input, or until [`poll_timeout`](Self::poll_timeout). It may batch several inputs and
/// commands before it drains.
///
/// No call blocks, no input panics, and the work of each is bounded.
///
/// `now` need not be exact. A value earlier than the last one is treated as the last one. If a call
/// comes much later than `poll_timeout` asked for, the node assumes that it was itself suspended or
/// overloaded, and gives other members as much more time. Joins, queries, requests and leaving end in
/// time all the same.
///
/// `now` should count the time for which the machine sleeps, as `CLOCK_BOOTTIME` does on Linux.
/// `std::time::Instant` does not on Linux and macOS. With such a clock the node cannot notice a sleep: its TTLs
/// and timeouts last longer by the time slept, and its own keys return after they have expired on other members.
///
/// The same seed and the same calls give the same outputs, byte for byte, on every target. A clone is
/// for tests: it draws the same nonces, and two nodes with one id duel.
#[derive(Clone, Debug)]
pub struct Node<A = core::net::SocketAddr> {
    pub(crate) state: State<A>,
    pub(crate) detector: FailureDetector,
    pub(crate) rumors: PerSet<Rumors>,
    pub(crate) reconcilers: PerSet<Reconciler>,
    pub(crate) broadcast: Dormant<Broadcast>,
    pub(crate) queries: Dormant<Queries>,
    pub(crate) claim: OwnClaim<A>,
    pub(crate) seeds: Seeds<A>,
    pub(crate) requests: Dormant<Requests>,
    /// This node's short id.
    pub(crate) own_id: ShortId,
    /// The marks of the cluster on each datagram and frame.
    pub(crate) stamp: Stamp,
    pub(crate) seal: Seal,
    pub(crate) outbox: VecDeque<Outgoing<A>>,
    /// The messages to all members, questions and answers that wait. All else overtakes them.
    pub(crate) broadcasts: VecDeque<Outgoing<A>>,
    /// When the driver last drained the outbox, or a datagram entered the empty one.
    pub(crate) last_drained: Instant,
    /// The addresses that have never answered.
    pub(crate) unverified: Unverified,
    /// Bulk that left the outbox but not the node.
    pub(crate) background: Background<A, Outgoing<A>>,
    /// Memory for the drafts of a reply frame.
    pub(crate) reply_drafts: Vec<Draft>,
    /// Memory for lists of items before they are written.
    pub(crate) scratch: Vec<u8>,
    pub(crate) payload_limits: Limits,
    pub(crate) recent_payloads: Recent,
    pub(crate) next_deadline: Option<Instant>,
    pub(crate) table_full_reported: bool,
    pub(crate) store_full_reported: bool,
    pub(crate) convergence: Dormant<Convergence>,
    pub(crate) pieces: Dormant<Pieces>,
    pub(crate) transfer: Transfer,
    /// Whether there are live members of minor version 0, and until when this counts.
    pub(crate) old_peers: (Instant, bool),
    pub(crate) clocks: Clocks,
    pub(crate) survey: Survey,
    pub(crate) stopped: bool,
}

impl<A: Address> Node<A> {
    /// Creates a node that knows no other member.
    ///
    /// `seed` is 32 secret bytes from a cryptographic random number generator, fresh for each start of a process. It
    /// determines all random choices, all nonces and the keys of the hash tables. The nodes and swarms of a process may
    /// share a seed: two nodes repeat encryption nonces only if their seed, cluster name, id, epoch, address and `now`
    /// are all equal.
    ///
    /// # Errors
    ///
    /// A field of `config` is out of its bounds; `local` holds an address or metadata that is too
    /// long; no node can have that address; or the node does not admit itself.
    // Its frame holds the node several times over, and must not stay on the stack of a firmware's main loop.
    #[inline(never)]
    pub fn new(
        now: Instant,
        mut local: Local<A>,
        config: Config,
        seed: [u8; 32],
    ) -> Result<Self, ConfigError> {
        config.validate()?;
        let now = now.min(Instant::LAST);
        let identity = local.identity.take();
        if let Some(identity) = &identity {
            local.id = identity.id();
            if config.datagram_budget < MIN_SIGNED_BUDGET {
                let (field, bounds) = ("datagram_budget", "at least 640 for a signed node");
                return Err(ConfigError::OutOfBounds { field, bounds });
            }
        }
        let limit = max_meta(&config, identity.is_some());
        if local.meta.len() > limit {
            return Err(ConfigError::Meta { limit });
        }
        let cluster = match &identity {
            Some(_) => Key::of_signed_cluster(&local.cluster),
            None => Key::of_cluster(&local.cluster),
        };
        let process = local.process_name(cluster, now);
        let address = local.address.canonical();
        if !fits(&address) {
            return Err(ConfigError::Address { limit: MAX_ADDRESS });
        }
        if !address.is_assignable() {
            return Err(ConfigError::NotAssignable);
        }
        let mut keys = Rng::new(&seed, "keys");
        let secret = Key::new(keys.next_u64(), keys.next_u64());
        let proofs = identity.map(|identity| Proofs::new(identity, cluster, secret));
        if proofs.as_ref().is_some_and(|proofs| !proofs.admits_itself()) {
            return Err(ConfigError::NotAdmitted);
        }
        let claim = Claim {
            incarnation: Incarnation { epoch: local.epoch, nonce: keys.next_u32(), number: 0 },
            phase: Phase::Up,
            versions: VERSIONS,
            address,
            meta: local.meta.as_slice().into(),
        };
        let own = Member { id: local.id, claim, accusation: None };
        let writer = OwnWriter {
            id: local.id,
            short: cluster.short(&local.id),
            life: cluster.target_tag(&local.id, own.incarnation()),
            name: ShortId(keys.next_u32()),
        };
        let own_name = OriginName { short: writer.short, life: writer.life };
        let events = EventQueue::new(config.queues.max_events, payload_bytes(&config));
        let mut node = Self {
            detector: FailureDetector::new(now, &config, &seed, secret),
            rumors: PerSet::new(|set| Rumors::new(&seed, set)),
            reconcilers: PerSet::new(|set| Reconciler::new(&seed, set)),
            broadcast: Dormant::new(Broadcast::new(now, own_name, &config, secret)),
            queries: Dormant::new(Queries::new(&seed, secret)),
            claim: OwnClaim::new(&seed),
            seeds: Seeds::new(now, &config, &seed),
            requests: Dormant::new(Requests::new(secret)),
            own_id: writer.short,
            stamp: cluster.stamp(),
            seal: Seal::new(local.key_ring, &seed, &process, secret, config.members.max as usize),
            outbox: VecDeque::with_capacity(QUEUE),
            broadcasts: VecDeque::new(),
            last_drained: now,
            unverified: Unverified::new(config.members.max),
            background: Background::new(
                config.repair.bytes_per_second,
                config.datagram_budget,
                config.queues.max_transmits,
            ),
            reply_drafts: Vec::new(),
            scratch: Vec::with_capacity(config.datagram_budget),
            payload_limits: Limits::new(secret),
            recent_payloads: Recent::default(),
            next_deadline: None,
            table_full_reported: false,
            store_full_reported: false,
            convergence: Dormant::new(Convergence::new(now, &seed)),
            pieces: Dormant::new(Pieces::new(now)),
            transfer: Transfer::new(now),
            old_peers: (now, false),
            clocks: Clocks::new(now, config.keys.max_clock_drift),
            survey: Survey::new(&seed),
            stopped: false,
            state: State {
                now,
                is_blocked: false,
                table: Table::new(own, &config, cluster, secret),
                store: Store::new(&config, writer, cluster, secret),
                rules: Rules::of(&config.detector),
                config,
                paths: Paths::UNKNOWN,
                stats: Stats::default(),
                effects: VecDeque::with_capacity(QUEUE),
                events,
            },
        };
        node.state.table.proofs = proofs;
        node.state.table.sign(now);
        node.announce_keys();
        node.run_effects();
        Ok(node)
    }

    /// Iterates over all known members: this node, the live ones, and **also the dead and those that
    /// left**, for as long as the [retention](crate::MembersConfig::retention). For the live ones
    /// alone see [`live_members`](Self::live_members). The order is reproducible and otherwise
    /// unspecified.
    pub fn members(&self) -> impl Iterator<Item = &Member<A>> {
        self.state.table.records.iter().filter(|slot| !slot.is_hidden()).map(|slot| &slot.member)
    }

    /// Iterates over the live members: up, leaving or suspect. This node is one of them until it has
    /// left. The order is that of [`members`](Self::members).
    pub fn live_members(&self) -> impl Iterator<Item = &Member<A>> {
        self.members().filter(|member| member.status().is_live())
    }

    /// Returns a member, if this node knows it.
    #[must_use]
    pub fn member(&self, id: &NodeId) -> Option<&Member<A>> {
        let shown = self.state.table.visible(id).filter(|slot| !slot.is_hidden());
        shown.map(|slot| &slot.member)
    }

    /// Returns this node as others see it.
    #[must_use]
    pub fn local(&self) -> &Member<A> {
        &self.state.table.local().member
    }

    /// Returns the number of live members, without this node.
    #[must_use]
    pub fn live_peer_count(&self) -> usize {
        self.state.table.live().len()
    }

    /// Returns the counters of this node.
    #[must_use]
    pub fn stats(&self) -> &Stats {
        &self.state.stats
    }

    /// Returns the configuration of this node.
    #[must_use]
    pub fn config(&self) -> &Config {
        &self.state.config
    }

    /// Returns Lifeguard's local health score. 0 is healthy; a higher score means that this node
    /// itself seems slow or cut off, and waits longer before it accuses.
    #[must_use]
    pub fn health(&self) -> u8 {
        self.detector.health()
    }

    /// Returns whether no member answers this node: probes of three members in a row have failed (of both peers, in
    /// a cluster of three), and further pings found nobody. An isolated node suspects no further member and marks
    /// none as dead.
    ///
    /// A node with a single live peer never becomes isolated: it marks that peer as dead. Nor does a node with
    /// [`DetectorKind::Swim`](crate::DetectorKind::Swim).
    #[must_use]
    pub fn is_isolated(&self) -> bool {
        self.detector.is_isolated()
    }

    /// Returns why a member is suspected or dead: the accusers, the probe and the times. Returns
    /// `None` if it is neither, or if at least 256 members died since.
    #[must_use]
    pub fn why(&self, id: &NodeId) -> Option<Verdict> {
        self.detector.why(&self.state.table, id)
    }

    /// Returns for how long a member has been dead or has left, as of the last input. The oldest account of that
    /// counts, so the time may have begun before this node joined. Returns `None` if the member is live or unknown.
    #[must_use]
    pub fn absence(&self, id: &NodeId) -> Option<Duration> {
        let slot = self.state.table.visible(id).filter(|slot| !slot.is_hidden())?;
        (!slot.member.status().is_live()).then(|| slot.age(self.state.now))
    }

    /// Returns a keyed hash of the whole member table without suspicions. Equal tables of one
    /// cluster have equal fingerprints; different tables collide with probability 2^-64.
    #[must_use]
    pub fn fingerprint(&self) -> u64 {
        self.state.table.records.fingerprint()
    }

    /// Returns whether the last few members that this node heard from had the same table, and no join, rumour or
    /// catch-up is in progress here. A node without members and joins is settled. The wall clock plays no part:
    /// see [`is_clock_wrong`](Self::is_clock_wrong).
    #[must_use]
    pub fn is_settled(&self) -> bool {
        let peers = self.live_peer_count();
        let settled = self.rumors.members.is_idle() && self.reconcilers.members.is_settled(peers);
        settled && self.seeds.is_idle()
    }

    /// Returns whether this node has left, was [shut down](Self::shutdown), or stopped after a conflict. Once its
    /// outputs are drained, it produces no more.
    #[must_use]
    pub fn is_stopped(&self) -> bool {
        self.stopped
    }

    /// Moves the time forward. If the driver comes much later than the deadline, the pause is this
    /// node's own and extends the deadlines of others. Those of the application are the latest end.
    #[inline(never)]
    pub(crate) fn advance(&mut self, now: Instant) {
        let now = now.min(Instant::LAST);
        if now <= self.state.now {
            return;
        }
        let before = core::mem::replace(&mut self.state.now, now);
        let Some(deadline) = self.next_deadline.filter(|deadline| *deadline < now) else { return };
        // A pause counts once.
        let late = now.saturating_duration_since(deadline.max(before));
        if late >= tolerated(&self.state.config) {
            self.state.stats.traffic.pauses += 1;
            for machine in machines!(self, mut) {
                machine.postpone(&self.state, late);
            }
            self.last_drained = self.last_drained + late;
            self.run_effects();
        }
    }

    /// Queues an event and returns whether it was kept.
    pub(crate) fn emit(&mut self, event: Event<A>) -> bool {
        self.state.cx().emit(event)
    }

    /// Stops this node: it handles no input and sends nothing any more.
    pub(crate) fn stop(&mut self) {
        self.stopped = true;
        for effect in core::mem::take(&mut self.state.effects) {
            // The application waits for the outcome of its payloads.
            if let Effect::RequestFailed(request) = effect {
                self.on_request_failed(request);
            }
        }
        self.outbox.clear();
        self.broadcasts.clear();
        self.background.clear();
        for id in self.requests.clear() {
            self.emit(Event::Message(MessageEvent::Failed { id }));
        }
        for end in self.queries.stop() {
            self.emit(Event::Query(end));
        }
        self.seeds.stop(&mut self.state.cx());
    }
}

/// Initial capacity of the queues, sufficient for steady state.
const QUEUE: usize = 16;

/// Returns the bytes of payloads that may wait for the application: all that a hole may hold back, or two
/// frames.
fn payload_bytes(config: &Config) -> usize {
    config.broadcast.window_bytes.max(2 * config.requests.max_frame)
}

/// Returns the delay of a driver from which on it counts as a pause.
fn tolerated(config: &Config) -> Duration {
    config.detector.probe_timeout / 2
}

/// The smallest datagram that holds any signed record without metadata.
const MIN_SIGNED_BUDGET: usize = 640;

/// Returns the number of bytes of metadata that fit into a datagram with the rest of a record.
fn max_meta(config: &Config, is_signed: bool) -> usize {
    use crate::wire::{ENVELOPE, HEADER, SEAL};
    // The largest record without address and metadata.
    const REST: usize = 78;
    let proof = if is_signed { RECORD_PROOF } else { 0 };
    MAX_META.min(config.datagram_budget - SEAL - ENVELOPE - HEADER - REST - MAX_ADDRESS - proof)
}

#[cfg(test)]
mod tests;
