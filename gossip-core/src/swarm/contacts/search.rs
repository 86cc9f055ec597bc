//! How a member finds contacts: by seeds, referrals and walks.
//!
//! An ack refers to contacts of its sender that the receiver lacks. A *walk* follows these referrals to ever closer
//! relatives, in log4 n steps. Members that start together can miss their relatives, so walks are repeated, at growing
//! intervals and from other places.

use alloc::boxed::Box;

use smallvec::SmallVec;

use super::table::{NEEDED, WANTED};
use crate::swarm::Swarm;
use crate::swarm::output::{Draft, Errand};
use crate::swarm::subtree::{Name, Subtree};
use crate::{Address, Instant};

/// Number of seeds that a member without contacts pings at once.
const SEEDS_AT_ONCE: usize = 3;

/// Number of rounds in which a member asks its relatives after a change.
pub(super) const RESTLESS_ROUNDS: u8 = 6;

/// Bounds of the rounds between two walks of a member at rest. Between them there are two for each contact: the larger
/// the swarm, the more members there are to walk.
const MIN_PAUSE: u32 = 8;
const MAX_PAUSE: u32 = 128;

/// The rounds between two walks of a leaf at rest, or of one that has found all hubs full.
const LEAF_PAUSE: u32 = 512;

/// Number of pings of a member at rest of which one asks for more contacts.
const SEARCH_EVERY: usize = 16;

#[derive(Clone, Debug)]
pub(crate) struct Search<A> {
    seeds: Box<[A]>,
    next_walk: Instant,
    /// The number of walks since they last began anew.
    walks: u32,
    /// The number of rounds in which the member still asks its relatives.
    pub(super) restless: u8,
    /// Whether the next ping to a contact begins a walk. An idle member sends no extra one for that.
    owes_walk: bool,
    /// Whether a full hub has refused this member since it last had a contact.
    pub(super) is_refused: bool,
}

impl<A: Address> Search<A> {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            seeds: Box::default(),
            next_walk: now,
            walks: 0,
            restless: 0,
            owes_walk: false,
            is_refused: false,
        }
    }
}

impl<A: Address> Swarm<A> {
    /// Sets the addresses of some members, through which this one enters the swarm. It asks them until one answers, and
    /// now and then ever after. Its own address may be among them.
    pub fn set_seeds(&mut self, now: Instant, seeds: impl IntoIterator<Item = A>) {
        self.advance(now);
        let seeds = seeds.into_iter().map(A::canonical).filter(A::is_assignable).collect();
        let former = core::mem::replace(&mut self.search.seeds, seeds);
        if !self.is_stopped() {
            self.walk_from_seeds(SEEDS_AT_ONCE, &former);
        }
    }

    /// Does a round's share of the search.
    pub(super) fn search(&mut self) {
        let now = self.state.now;
        self.attempts.sweep(now, self.search.restless > 0);
        if self.search.next_walk <= now {
            self.walk();
        }
        if self.search.restless > 0 {
            self.search.restless -= 1;
            // Relatives see the same subtrees. The deepest ones are short of members, so each level has its turn.
            let least = 1 + self.rng.below(WANTED);
            let thin = Subtree(self.table.filled(least).trailing_ones() as u8);
            self.ask_relative(thin);
        }
    }

    /// Begins a walk at a random contact, or each fourth time at a seed: the swarm may have grown in two places.
    pub(super) fn walk(&mut self) {
        let contacts = self.table.all().len() as u32;
        let pause = match self.table.is_leaf && (contacts > 0 || self.search.is_refused) {
            true => LEAF_PAUSE,
            false => (2 * contacts).clamp(MIN_PAUSE, MAX_PAUSE),
        };
        let pause = pause.min(2_u32.saturating_pow(self.search.walks / 2));
        self.search.next_walk = self.state.now + self.state.config.ping_interval * pause;
        self.search.walks = self.search.walks.saturating_add(1);
        match self.table.draw(&mut self.rng, 0) {
            None => self.walk_from_seeds(SEEDS_AT_ONCE, &[]),
            Some(_) if !self.search.seeds.is_empty() && self.rng.below(4) == 0 => {
                self.walk_from_seeds(1, &[]);
            }
            Some(contact) => self.walk_from_contact(contact),
        }
    }

    fn walk_from_contact(&mut self, contact: Name) {
        if self.is_active() {
            self.send(contact, Draft::Ping(Errand::Walk));
        } else {
            self.search.owes_walk = true;
        }
    }

    /// Returns what a ping asks for that a contact gets in its turn.
    pub(super) fn next_errand(&mut self) -> Errand {
        if core::mem::take(&mut self.search.owes_walk) {
            Errand::Walk
        } else if !self.table.is_leaf && self.rng.below(SEARCH_EVERY) == 0 {
            Errand::Search
        } else {
            Errand::Probe
        }
    }

    /// Searches as a newcomer does.
    pub(super) fn restart_search(&mut self) {
        (self.search.walks, self.search.next_walk) = (0, self.state.now);
        self.search.restless = RESTLESS_ROUNDS;
    }

    fn walk_from_seeds(&mut self, count: usize, except: &[A]) {
        let (before, behind) = self.search.seeds.split_at(self.rng.below(self.search.seeds.len()));
        let seeds = behind.iter().chain(before).filter(|seed| !except.contains(seed));
        for seed in seeds.take(count).cloned().collect::<SmallVec<[A; SEEDS_AT_ONCE]>>() {
            self.walk_from(seed);
        }
    }

    /// Begins a walk at whoever is at an address.
    pub(super) fn walk_from(&mut self, address: A) {
        match self.table.at(&address) {
            Some(contact) => self.walk_from_contact(contact),
            None => self.enqueue(address, None, Draft::Ping(Errand::Walk)),
        }
    }

    /// Asks for referrals a contact that sees a subtree as well, or is as close to it as any.
    fn ask_relative(&mut self, subtree: Subtree) {
        let relative =
            (0..=subtree.level()).rev().find_map(|level| self.table.draw(&mut self.rng, level));
        if let Some(relative) = relative {
            self.send(relative, Draft::Ping(Errand::Search));
        }
    }

    /// Looks for another contact in a subtree that has lost one.
    pub(super) fn replace(&mut self, subtree: Subtree) {
        let left = self.table.within(subtree).len();
        if left < WANTED {
            self.search.restless =
                self.search.restless.max(if left < NEEDED { RESTLESS_ROUNDS } else { 2 });
        }
        if self.table.is_leaf || self.table.below(subtree.level()).is_empty() {
            (self.search.walks, self.search.next_walk) = (0, self.state.now);
        }
    }
}
