//! Peer discovery, by seeds, referrals and walks.
//!
//! A ping lists the subtrees in which its sender has enough peers, and the ack refers it to members of the other
//! subtrees. A *walk* is Kademlia's lookup of the member's own name: it follows these referrals to ever closer members,
//! in log4 n steps.
//!
//! Members that start together can miss their *neighbours*, which share a long prefix with them. Walks are therefore
//! repeated at growing intervals, from seeds, peers and lost peers. A walk from a lost peer also heals a partition.

use alloc::boxed::Box;

use smallvec::SmallVec;

use super::table::{NEEDED, WANTED};
use crate::swarm::Swarm;
use crate::swarm::output::{Draft, PingKind};
use crate::swarm::subtree::{Name, Subtree};
use crate::util::backoff::Backoff;
use crate::{Address, Instant};

/// Number of seeds that a member without peers pings concurrently. With fewer, dead seeds delay a join for longer. With
/// more, each join loads more seeds.
const CONCURRENT_SEEDS: usize = 3;

/// Number of rounds after a change in which a member asks its neighbours for referrals. Each costs a ping. With fewer,
/// more subtrees wait for the much rarer routine requests.
pub(super) const EAGER_ROUNDS: u8 = 6;

/// The same after losing a peer in a subtree that still has the [`NEEDED`] ones.
const REFILL_ROUNDS: u8 = 2;

/// Bounds on the rounds between an idle member's walks. The interval is two rounds per peer, because a larger swarm has
/// more members that walk. Longer intervals leave separate groups apart for longer.
const MIN_WALK_INTERVAL: u32 = 8;
const MAX_WALK_INTERVAL: u32 = 128;

/// The rounds between two walks of an idle leaf, or of one that has found all hubs full. Only public members
/// can answer these walks, so a shorter interval adds to their load.
const LEAF_WALK_INTERVAL: u32 = 512;

/// One in this many routine pings asks for more peers.
///
/// Members beside a small subtree never have all the peers that they want. If every ping asked, their refused attempts
/// could add half to the idle traffic.
const DISCOVER_EVERY: usize = 16;

/// One in this many walks starts at a seed, in case the swarm has formed two separate groups. More of them would join
/// such groups sooner, but all members share the same few seeds.
const SEED_WALK_EVERY: usize = 4;

#[derive(Clone, Debug)]
pub(crate) struct Discovery<A> {
    seeds: Box<[A]>,
    next_walk: Instant,
    /// The number of walks since discovery last restarted.
    walks: u32,
    /// The remaining rounds in which the member asks its neighbours for referrals.
    pub(super) eager_rounds: u8,
    /// Whether the next routine ping starts a walk, which saves an idle member an extra ping.
    is_walk_pending: bool,
    /// Whether a full hub has refused this member since it last had a peer.
    pub(super) is_refused: bool,
}

impl<A: Address> Discovery<A> {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            seeds: Box::default(),
            next_walk: now,
            walks: 0,
            eager_rounds: 0,
            is_walk_pending: false,
            is_refused: false,
        }
    }

    fn restart_walks(&mut self, now: Instant) {
        self.walks = 0;
        self.next_walk = now;
    }
}

impl<A: Address> Swarm<A> {
    /// Sets the addresses through which this member joins the swarm.
    ///
    /// The member pings the seeds until one responds, and occasionally afterwards to heal partitions. The list may
    /// include the member's own address.
    pub fn set_seeds(&mut self, now: Instant, seeds: impl IntoIterator<Item = A>) {
        self.advance_clock(now);
        let seeds = seeds.into_iter().map(A::canonical).filter(A::is_assignable).collect();
        let former = core::mem::replace(&mut self.discovery.seeds, seeds);
        if !self.is_stopped() {
            self.walk_from_seeds(CONCURRENT_SEEDS, &former);
        }
    }

    /// Runs one round of discovery.
    pub(super) fn discover_peers(&mut self) {
        let now = self.state.now;
        self.attempts.start_round(now, self.discovery.eager_rounds > 0);
        if self.discovery.next_walk <= now {
            self.start_walk();
        }
        if self.discovery.eager_rounds > 0 {
            self.discovery.eager_rounds -= 1;
            // Neighbours see the same subtrees. The deepest subtrees never fill up, so a random threshold varies the
            // level.
            let least = 1 + self.rng.below(WANTED);
            let sparse = Subtree(self.table.filled_subtrees(least).trailing_ones() as u8);
            self.request_referrals(sparse);
        }
    }

    /// Starts a walk at a random peer or at a seed, and schedules the next one.
    pub(super) fn start_walk(&mut self) {
        let peers = self.table.all().len() as u32;
        let max_rounds = if self.table.is_leaf && (peers > 0 || self.discovery.is_refused) {
            LEAF_WALK_INTERVAL
        } else {
            (2 * peers).clamp(MIN_WALK_INTERVAL, MAX_WALK_INTERVAL)
        };
        // The interval doubles with every second walk.
        let doublings = (self.discovery.walks / 2).min(LEAF_WALK_INTERVAL.ilog2());
        let rounds = Backoff::new(doublings as u8).factor().min(max_rounds);
        self.discovery.next_walk = self.state.now + self.state.config.ping_interval * rounds;
        self.discovery.walks = self.discovery.walks.saturating_add(1);
        match self.table.choose_random(&mut self.rng, 0) {
            None => self.walk_from_seeds(CONCURRENT_SEEDS, &[]),
            Some(_) if !self.discovery.seeds.is_empty() && self.rng.below(SEED_WALK_EVERY) == 0 => {
                self.walk_from_seeds(1, &[]);
            }
            Some(peer) => self.walk_from_peer(peer),
        }
    }

    fn walk_from_peer(&mut self, peer: Name) {
        if self.is_active() {
            self.send(peer, Draft::Ping(PingKind::Walk));
        } else {
            self.discovery.is_walk_pending = true;
        }
    }

    /// Returns the kind of the next routine ping to a peer.
    pub(super) fn next_ping_kind(&mut self) -> PingKind {
        if core::mem::take(&mut self.discovery.is_walk_pending) {
            PingKind::Walk
        } else if !self.table.is_leaf && self.rng.below(DISCOVER_EVERY) == 0 {
            PingKind::Discover
        } else {
            PingKind::Probe
        }
    }

    /// Restarts discovery, as after joining.
    pub(super) fn restart_discovery(&mut self) {
        self.discovery.restart_walks(self.state.now);
        self.discovery.eager_rounds = EAGER_ROUNDS;
    }

    fn walk_from_seeds(&mut self, count: usize, except: &[A]) {
        let (before, after) =
            self.discovery.seeds.split_at(self.rng.below(self.discovery.seeds.len()));
        let seeds = after.iter().chain(before).filter(|seed| !except.contains(seed));
        for seed in seeds.take(count).cloned().collect::<SmallVec<A, CONCURRENT_SEEDS>>() {
            self.walk_from(seed);
        }
    }

    /// Begins a walk at the member with this address.
    pub(super) fn walk_from(&mut self, address: A) {
        match self.table.name_at(&address) {
            Some(peer) => self.walk_from_peer(peer),
            None => self.enqueue(address, None, Draft::Ping(PingKind::Walk)),
        }
    }

    /// Requests referrals from a peer that also sees a subtree, or else from one of the closest.
    fn request_referrals(&mut self, subtree: Subtree) {
        let neighbor = (0..=subtree.level())
            .rev()
            .find_map(|level| self.table.choose_random(&mut self.rng, level));
        if let Some(neighbor) = neighbor {
            self.send(neighbor, Draft::Ping(PingKind::Discover));
        }
    }

    /// Looks for another peer in a subtree that has lost one.
    pub(super) fn refill_subtree(&mut self, subtree: Subtree) {
        let left = self.table.in_subtree(subtree).len();
        if left < WANTED {
            let rounds = if left < NEEDED { EAGER_ROUNDS } else { REFILL_ROUNDS };
            self.discovery.eager_rounds = self.discovery.eager_rounds.max(rounds);
        }
        // A leaf finds its hubs by walks, and a member without neighbours has nobody to ask for that subtree.
        if self.table.is_leaf || self.table.below(subtree.level()).is_empty() {
            self.discovery.restart_walks(self.state.now);
        }
    }
}
