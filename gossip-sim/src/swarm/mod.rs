//! Simulation of a [`Swarm`], including NATs and members that drop messages.
//!
//! [`SwarmSim`] checks that every member reports each message once and in order, or reports a gap for it.
//!
//! # Examples
//!
//! ```
//! use std::time::Duration;
//!
//! use gossip_core::swarm::Config;
//! use gossip_sim::swarm::{Machine, SwarmSim};
//! use gossip_sim::Network;
//!
//! let mut sim = SwarmSim::new(7, Network::lan().loss(0.05), Config::default());
//! for _ in 0..100 {
//!     sim.start(Machine::default());
//! }
//! sim.run_for(Duration::from_secs(10));
//!
//! for member in 50..100 {
//!     sim.crash(member);
//! }
//! sim.publish(3, b"is anybody left?")?;
//! sim.run_for(Duration::from_secs(5));
//! assert_eq!(sim.reach().delays.len(), 49);
//! # Ok::<(), gossip_core::swarm::PublishError>(())
//! ```

mod deliveries;
mod event_loop;
mod machine;
mod nat;
mod random_deliveries;

use std::time::Duration;

use deliveries::Deliveries;
pub use deliveries::Reach;
use event_loop::Entry;
use gossip_core::swarm::{Config, Event, Local, Message, PublishError, Verdict};
use gossip_core::{Instant, NodeId, Order, Swarm};
pub use machine::Machine;
use machine::{Process, Suspension};
use nat::Interface;
pub use nat::{Nat, member_at};
pub use random_deliveries::random_deliveries;

use crate::network::{
    Access, AccessStats, Link, Links, Network, SharedLink, SharedLinkStats, micros,
};
use crate::random::Random;
use crate::timeline::Timeline;

/// The number of seeds. The first members to start are the seeds of all members.
pub const SEEDS: usize = 3;

/// The random stream of the members' entropy. The links use the first two streams.
const ENTROPY: u64 = 2;

type Listener = Box<dyn FnMut(usize, &Event<u32>) + Send>;
type Validator = Box<dyn FnMut(usize, &Message) -> Verdict + Send>;

/// A deterministic simulation of a swarm and its network.
///
/// Members are identified by their index, in the order in which they started. The index is also a member's address,
/// until a NAT or a network change gives it [another one](member_at).
///
/// The simulation panics, with the seed in the message, if a member reports a message twice or out of order, or skips
/// one without a gap. Keep `broadcast.max_origins` above the number of publishers, because duplicates are possible
/// beyond that limit.
pub struct SwarmSim {
    seed: u64,
    config: Config,
    /// Microseconds.
    now: u64,
    /// `None` after a crash.
    members: Vec<Option<Box<Process>>>,
    interfaces: Vec<Interface>,
    links: Links,
    timeline: Timeline<Entry>,
    entropy: Random,
    deliveries: Deliveries,
    listener: Listener,
    validator: Validator,
    buffer: Vec<u8>,
}

impl SwarmSim {
    /// Creates a simulation with no members. The same seed and the same calls always produce an identical run.
    #[must_use]
    pub fn new(seed: u64, network: Network, config: Config) -> Self {
        Self {
            seed,
            now: 0,
            members: Vec::new(),
            interfaces: Vec::new(),
            links: Links::new(network, seed),
            timeline: Timeline::default(),
            entropy: Random::new(seed, ENTROPY),
            deliveries: Deliveries::default(),
            listener: Box::new(|_, _| ()),
            validator: Box::new(|_, _| Verdict::Accept),
            buffer: vec![0; config.datagram_budget],
            config,
        }
    }

    /// Starts a member, which joins through the [seeds](SEEDS). Returns its index, which is also its id.
    ///
    /// # Panics
    ///
    /// Panics if the configuration is invalid.
    pub fn start(&mut self, machine: Machine) -> usize {
        self.start_as(local(self.members.len()), machine)
    }

    /// Like [`start`](Self::start), but with a custom id, keyring or signing identity.
    pub fn start_as(&mut self, local: Local, machine: Machine) -> usize {
        self.add(local, machine, machine.is_behind_nat.then_some(Nat::CONE))
    }

    /// Like [`start`](Self::start), but behind the given NAT.
    pub fn start_behind(&mut self, nat: Nat, machine: Machine) -> usize {
        self.add(local(self.members.len()), machine, Some(nat))
    }

    fn add(&mut self, local: Local, machine: Machine, nat: Option<Nat>) -> usize {
        let member = self.members.len();
        self.members.push(None);
        self.interfaces.push(Interface::new(member, nat));
        self.spawn(member, local, machine);
        member
    }

    fn spawn(&mut self, member: usize, local: Local, machine: Machine) {
        // A member that never validates acknowledges every message and forwards none.
        let config = self.config.clone().with(|config| config.judge |= machine.is_hostile);
        let swarm = Swarm::new(self.now(), local.clone(), config, self.entropy.bytes());
        let swarm = swarm.unwrap_or_else(|error| panic!("failed to start a member: {error}"));
        self.members[member] = Some(Box::new(Process::new(swarm, local, machine, self.now)));
        self.command(member, |swarm, now| swarm.set_seeds(now, 0..SEEDS as u32));
    }

    /// Kills a member and restarts it with the same id, address and [`Machine`].
    ///
    /// # Panics
    ///
    /// Panics if the member has crashed. So do [`pause`](Self::pause), [`sleep`](Self::sleep) and
    /// [`resume`](Self::resume).
    pub fn restart(&mut self, member: usize) {
        let process = self.process_mut(member);
        let local = process.local.clone();
        let machine = process.machine;
        self.deliveries.on_restart(member);
        self.spawn(member, local, machine);
    }

    /// Suspends a member's process. No timers fire, and up to 128 datagrams are queued in its socket.
    pub fn pause(&mut self, member: usize) {
        self.process_mut(member).suspend(Suspension::Pause(Vec::new()));
    }

    /// Puts a member's host to sleep. No timers fire, and datagrams sent to it are lost. Its clock keeps running, as
    /// [`Swarm`] requires.
    pub fn sleep(&mut self, member: usize) {
        self.process_mut(member).suspend(Suspension::Sleep);
    }

    /// Resumes a paused or sleeping member.
    pub fn resume(&mut self, member: usize) {
        if let Some(Suspension::Pause(waiting)) = self.process_mut(member).suspension.take() {
            for (from, mut bytes) in waiting {
                _ = self
                    .command(member, |swarm, now| swarm.handle_datagram(now, &from, &mut bytes));
            }
        }
        self.drain(member);
    }

    /// Moves a member to another network, optionally behind a NAT. The member gets a new address and is not notified.
    ///
    /// # Panics
    ///
    /// Panics if the member does not exist.
    pub fn change_network(&mut self, member: usize, nat: Option<Nat>) {
        self.interfaces.get_mut(member).expect("the member has started").change(nat);
    }

    /// Crashes a member permanently.
    ///
    /// # Panics
    ///
    /// Panics if the member does not exist.
    pub fn crash(&mut self, member: usize) {
        *self.members.get_mut(member).expect("the member has started") = None;
    }

    /// Partitions the members for which `side` returns `true` from the rest, until you call [`heal`](Self::heal).
    pub fn split(&mut self, side: impl Fn(usize) -> bool + Send + 'static) {
        self.links.add_cut(Box::new(move |from, to, _| side(from) != side(to)));
    }

    /// Removes all partitions. The members are not notified.
    pub fn heal(&mut self) {
        self.links.end_cuts();
    }

    /// Sets the configuration for members that start or restart from now on.
    pub fn set_config(&mut self, config: Config) {
        self.buffer.resize(self.buffer.len().max(config.datagram_budget), 0);
        self.config = config;
    }

    /// Replaces the network conditions.
    pub fn set_network(&mut self, network: Network) {
        self.links.set_network(network);
    }

    /// Sets the bandwidth, path MTU and send buffer of a member's host.
    ///
    /// The limits persist across restarts. Datagrams that are already queued keep their departure times.
    ///
    /// # Panics
    ///
    /// Panics if the member does not exist.
    pub fn set_access(&mut self, member: usize, access: Access) {
        assert!(member < self.members.len(), "member {member} has not started");
        self.links.accesses.set(self.now, member, access);
    }

    /// Returns a host's link counters, which start at the first [`set_access`](Self::set_access) for that host.
    #[must_use]
    pub fn access_stats(&self, member: usize) -> AccessStats {
        self.links.accesses.stats(self.now, member)
    }

    /// Limits a link that several members share, or lifts the limit with `None`.
    pub fn set_shared_link(&mut self, place: &SharedLink, link: Option<Link>) {
        self.links.shared.set(self.now, place, link);
    }

    /// Returns a shared link's counters, which start at the first [`set_shared_link`](Self::set_shared_link) for it.
    #[must_use]
    pub fn shared_link_stats(&self, place: &SharedLink) -> SharedLinkStats {
        self.links.shared.stats(self.now, place)
    }

    /// Sets a listener that is called with the member's index and the event, for every event from now on.
    pub fn on_event(&mut self, listener: impl FnMut(usize, &Event<u32>) + Send + 'static) {
        self.listener = Box::new(listener);
    }

    /// Sets the function with which all members validate messages, if validation (`judge`) is enabled in the
    /// configuration. The default accepts every message.
    pub fn judge_with(&mut self, judge: impl FnMut(usize, &Message) -> Verdict + Send + 'static) {
        self.validator = Box::new(judge);
    }

    /// Publishes a message from `member` with [`Order::Fifo`], and tracks its delivery.
    ///
    /// # Errors
    ///
    /// Returns the errors of [`Swarm::publish`].
    ///
    /// # Panics
    ///
    /// Panics if the member is paused or asleep.
    pub fn publish(&mut self, member: usize, payload: &[u8]) -> Result<u64, PublishError> {
        let now = self.now();
        let process = self.members[member].as_mut().ok_or(PublishError::Stopped)?;
        assert!(process.suspension.is_none(), "member {member} is suspended");
        let published = process.swarm.publish(now, payload, Order::Fifo);
        if let Ok(sequence) = published {
            self.deliveries.on_published(
                self.now,
                member,
                (process.swarm.id(), process.swarm.life()),
                sequence,
                payload,
            );
        }
        self.drain(member);
        published
    }

    /// Calls `command` with a member's [`Swarm`] and the current time, and then processes its output.
    ///
    /// Messages published this way are not tracked or checked.
    ///
    /// # Panics
    ///
    /// Panics if the member has crashed, is paused or is asleep.
    pub fn command<T>(
        &mut self,
        member: usize,
        command: impl FnOnce(&mut Swarm<u32>, Instant) -> T,
    ) -> T {
        let now = self.now();
        let process = self.process_mut(member);
        assert!(process.suspension.is_none(), "member {member} is suspended");
        let result = command(&mut process.swarm, now);
        self.drain(member);
        result
    }

    /// Runs the simulation for the given virtual time.
    pub fn run_for(&mut self, time: Duration) {
        self.run_to(self.now.saturating_add(micros(time)));
    }

    /// Runs the simulation until `condition` returns `true`, checking it every 250 ms. Returns the elapsed virtual
    /// time, or `None` if `limit` was reached first.
    pub fn run_until(
        &mut self,
        limit: Duration,
        mut condition: impl FnMut(&Self) -> bool,
    ) -> Option<Duration> {
        const STEP: Duration = Duration::from_millis(250);
        let mut remaining = limit;
        while !condition(self) {
            if remaining.is_zero() {
                return None;
            }
            let step = remaining.min(STEP);
            self.run_for(step);
            remaining -= step;
        }
        Some(limit - remaining)
    }

    /// Returns the current virtual time.
    #[must_use]
    pub fn now(&self) -> Instant {
        Instant::from_micros(self.now)
    }

    /// Returns an iterator over the members that have neither crashed nor left, with their indices.
    pub fn members(&self) -> impl Iterator<Item = (usize, &Swarm<u32>)> {
        self.processes().map(|(index, process)| (index, &process.swarm))
    }

    /// Returns delivery statistics for all messages [published](Self::publish) so far.
    #[must_use]
    pub fn reach(&self) -> Reach {
        self.reach_among(|_| true)
    }

    /// Like [`reach`](Self::reach), but counts only the members for whose [`Machine`] `counts` returns `true`.
    pub fn reach_among(&self, counts: impl Fn(Machine) -> bool) -> Reach {
        let counted = self
            .processes()
            .filter(|(_, process)| !process.machine.is_hostile && counts(process.machine));
        let subscribers: Vec<_> =
            counted.map(|(index, process)| (index, process.started)).collect();
        self.deliveries.reach(&subscribers)
    }

    /// Returns the number of missing links in the overlay.
    ///
    /// For each member, this counts the non-empty subtrees in which it has no live peer. A [leaf](Swarm::is_leaf)
    /// counts once if it has no live hub. If the result is zero, a message reaches every member without anti-entropy.
    #[must_use]
    pub fn blind_spots(&self) -> usize {
        let tree = || self.members().filter(|(_, swarm)| !swarm.is_leaf());
        let mut positions: Vec<u64> = tree().map(|(_, swarm)| swarm.position()).collect();
        positions.sort_unstable();
        let mut is_in_tree = vec![false; self.members.len()];
        for (index, _) in tree() {
            is_in_tree[index] = true;
        }
        let missing_links = |(_, swarm): (usize, &Swarm<u32>)| {
            let live =
                swarm.contacts().filter(|it| is_in_tree[member_at(*it.address())] && !it.is_leaf());
            let known: Vec<u64> = live.map(|peer| peer.position()).collect();
            if swarm.is_leaf() {
                return usize::from(known.is_empty());
            }
            count_subtrees(swarm.position(), &positions) - count_subtrees(swarm.position(), &known)
        };
        self.members().map(missing_links).sum()
    }

    fn process_mut(&mut self, member: usize) -> &mut Process {
        self.members[member].as_mut().expect("the member has not crashed")
    }

    fn processes(&self) -> impl Iterator<Item = (usize, &Process)> {
        let members = self.members.iter().enumerate();
        let present = members.filter_map(|(index, process)| Some((index, process.as_deref()?)));
        present.filter(|(_, process)| !process.swarm.is_stopped())
    }
}

/// Returns the [`Local`] that [`SwarmSim::start`] uses for the member with this index.
#[must_use]
pub fn local(member: usize) -> Local {
    Local::new(NodeId::from_u128(member as u128))
}

/// Returns how many of a member's subtrees contain at least one of the sorted `positions`.
fn count_subtrees(own: u64, mut positions: &[u64]) -> usize {
    let mut count = 0;
    while let Some(&first) = positions.first() {
        let free_bits = (first ^ own).checked_ilog2().unwrap_or(0) & !1;
        let in_subtree = positions.partition_point(|other| (other ^ first) >> free_bits == 0);
        positions = &positions[in_subtree..];
        if first != own {
            count += 1;
        }
    }
    count
}
