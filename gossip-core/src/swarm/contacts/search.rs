//! How a member finds contacts: by seeds, referrals and walks.
//!
//! An ack refers to contacts of its sender that the receiver lacks. A *walk* follows these referrals to ever closer
//! relatives, in log4 n steps. Members that start together can miss their relatives, so walks are repeated, at growing
//! intervals and from other places.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::time::Duration;

use smallvec::SmallVec;

use super::table::{NEEDED, WANTED};
use crate::swarm::Swarm;
use crate::swarm::output::{Draft, Errand};
use crate::swarm::subtree::{Name, Subtree};
use crate::swarm::wire::{Interest, Peer, REFERRAL};
use crate::wire::Writer;
use crate::{Address, Instant};

/// Numbers of referrals in an ack, and in that of a walk.
const REFERRALS: usize = 8;
const WALK_REFERRALS: usize = 24;

/// Number of relatives that hear of a new contact.
const INTRODUCTIONS: usize = 24;

/// Number of pings to a member that was referred to.
const TRIES: u8 = 3;

/// Number of attempts that are open or have failed lately. It bounds what false referrals make a member send.
const MAX_ATTEMPTS: usize = 64;

/// Number of pings in a round that others can ask for.
const MAX_PUNCHES: u8 = 32;

/// Time for which a failed attempt is not repeated.
const REST: Duration = Duration::from_secs(1);

/// Number of seeds that a member without contacts pings at once.
const SEEDS_AT_ONCE: usize = 3;

/// Number of rounds in which a member asks its relatives after a change.
const RESTLESS_ROUNDS: u8 = 6;

/// Bounds of the rounds between two walks of a member at rest. Between them there are two for each contact: the larger
/// the swarm, the more members there are to walk.
const MIN_PAUSE: u32 = 8;
const MAX_PAUSE: u32 = 128;

/// A member that was referred to, and is no contact yet.
#[derive(Clone, Debug)]
struct Attempt<A> {
    peer: Peer<A>,
    /// The member that referred to it, and can reach it.
    referrer: Peer<A>,
    errand: Errand,
    /// The pings sent. More than `TRIES` say that the attempt has failed.
    tries: u8,
    due: Instant,
}

#[derive(Clone, Debug)]
pub(crate) struct Search<A> {
    seeds: Box<[A]>,
    attempts: Vec<Attempt<A>>,
    next_walk: Instant,
    /// The number of walks since they last began anew.
    walks: u32,
    /// The number of rounds in which the member still asks its relatives.
    restless: u8,
    /// The pings of this round that others asked for.
    punches: u8,
}

impl<A> Attempt<A> {
    fn is_open(&self) -> bool {
        self.tries <= TRIES
    }
}

impl<A: Address> Search<A> {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            seeds: Box::default(),
            attempts: Vec::new(),
            next_walk: now,
            walks: 0,
            restless: 0,
            punches: 0,
        }
    }

    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        self.attempts.iter().filter(|attempt| attempt.is_open()).map(|attempt| attempt.due).min()
    }

    /// Ends the attempt to reach a member that has answered, unless a walk still waits for its referrals.
    pub(super) fn on_answer(&mut self, peer: &Peer<A>, is_walk: bool, is_contact: bool) {
        let is_answered = |attempt: &Attempt<A>| {
            attempt.peer.address == peer.address && (is_walk || attempt.errand != Errand::Walk)
        };
        match self.attempts.iter().position(is_answered) {
            Some(place) if (is_contact || is_walk) && self.attempts[place].peer == *peer => {
                self.attempts.swap_remove(place);
            }
            Some(place) => self.attempts[place].tries = u8::MAX,
            None => {}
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
        self.search.attempts.retain(|attempt| attempt.is_open() || attempt.due + REST > now);
        // The room of a join is given back. That for a few stays, since some members never have all that they want.
        if self.search.restless > 0 || self.search.attempts.capacity() > REFERRALS {
            self.search.attempts.shrink_to_fit();
        }
        self.search.punches = 0;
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
    fn walk(&mut self) {
        let pause = (2 * self.table.all().len() as u32).clamp(MIN_PAUSE, MAX_PAUSE);
        let pause = pause.min(2_u32.saturating_pow(self.search.walks / 2));
        self.search.next_walk = self.state.now + self.state.config.ping_interval * pause;
        self.search.walks = self.search.walks.saturating_add(1);
        match self.table.draw(&mut self.rng, 0) {
            None => self.walk_from_seeds(SEEDS_AT_ONCE, &[]),
            Some(_) if !self.search.seeds.is_empty() && self.rng.below(4) == 0 => {
                self.walk_from_seeds(1, &[]);
            }
            Some(contact) => self.send(contact, Draft::Ping(Errand::Walk)),
        }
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
        let name = self.table.at(&address);
        self.enqueue(address, name, Draft::Ping(Errand::Walk));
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
        if self.table.below(subtree.level()).is_empty() {
            (self.search.walks, self.search.next_walk) = (0, self.state.now);
        }
    }

    /// Tells relatives of the first contact in a subtree, which probably is empty to them as well. To a newcomer all
    /// subtrees are new, so it tells nobody.
    pub(super) fn introduce(&mut self, name: Name) {
        let subtree = self.name.subtree_of(name);
        if self.table.within(subtree).len() > 1 {
            return;
        }
        self.search.restless = RESTLESS_ROUNDS;
        if self.state.now < self.journal.started + 2 * self.state.config.ping_interval {
            return;
        }
        let relatives = self.table.below(subtree.level()).iter().map(|contact| contact.name);
        let others = relatives.filter(|relative| *relative != name).take(INTRODUCTIONS);
        for relative in others.collect::<SmallVec<[Name; INTRODUCTIONS]>>() {
            self.send(relative, Draft::Referral(name));
        }
    }

    /// Pings a member that another one refers to, if it is wanted or the next step of a walk.
    pub(crate) fn on_referral(&mut self, peer: Peer<A>, referrer: Peer<A>, is_walk: bool) {
        let is_step = is_walk && self.name.kinship(peer.name) > self.name.kinship(referrer.name);
        if self.table.get(peer.name).is_some() {
            if is_step {
                self.send(peer.name, Draft::Ping(Errand::Walk));
            }
            return;
        }
        let is_tried =
            || self.search.attempts.iter().any(|attempt| attempt.peer.address == peer.address);
        if peer.name == self.name
            || !(is_step || self.wants(&peer))
            || is_tried()
            || !self.may_meet(&peer.address)
        {
            return;
        }
        // A quarter of the room is for what the table cannot do without.
        let is_urgent = is_step || self.table.within(self.name.subtree_of(peer.name)).is_empty();
        if self.search.attempts.len() >= if is_urgent { MAX_ATTEMPTS } else { MAX_ATTEMPTS / 4 * 3 }
        {
            self.state.stats.contacts.not_tried += 1;
            return;
        }
        // The few members of a subtree may all be full. At rest one refusal must not lead to the next.
        let errand = match self.search.restless {
            _ if is_step => Errand::Walk,
            0 => Errand::Probe,
            _ => Errand::Search,
        };
        self.send_to(peer.clone(), Draft::Ping(errand));
        let due = self.state.now + 2 * self.state.patience;
        // A walk at rest needs room for one.
        self.search.attempts.reserve_exact(usize::from(self.search.attempts.is_empty()));
        self.search.attempts.push(Attempt { peer, referrer, errand, tries: 1, due });
    }

    /// Returns whether a member is wanted, beside those of its subtree that have yet to answer.
    fn wants(&self, peer: &Peer<A>) -> bool {
        let subtree = self.name.subtree_of(peer.name);
        let open = self.search.attempts.iter().filter(|attempt| attempt.is_open());
        let rivals = open.filter(|attempt| self.name.subtree_of(attempt.peer.name) == subtree);
        let room = WANTED.saturating_sub(self.table.within(subtree).len()).max(1);
        self.table.interest(peer) >= Interest::Wants && rivals.count() < room
    }

    /// Pings again the members that have not answered. They may be behind an address translation, so their referrers
    /// ask them to ping as well.
    pub(crate) fn repeat_attempts(&mut self) {
        let now = self.state.now;
        for place in 0..self.search.attempts.len() {
            let attempt = &mut self.search.attempts[place];
            if !attempt.is_open() || attempt.due > now {
                continue;
            }
            attempt.tries += 1;
            if attempt.is_open() {
                attempt.due = now + 2 * self.state.patience;
                let Attempt { peer, referrer, errand, .. } = attempt.clone();
                self.send_to(referrer, Draft::PunchRequest(peer.name));
                self.send_to(peer, Draft::Ping(errand));
            }
        }
    }

    pub(crate) fn on_punch_request(&mut self, caller: Peer<A>, to: Name) {
        self.send(to, Draft::Punch(Box::new(caller)));
    }

    pub(crate) fn on_punch(&mut self, caller: Peer<A>) {
        if self.search.punches == MAX_PUNCHES {
            self.state.stats.contacts.not_tried += 1;
        } else if self.may_meet(&caller.address) {
            self.search.punches += 1;
            self.send_to(caller, Draft::Ping(Errand::Probe));
        }
    }

    /// Refers a member to contacts in its subtrees that are not `filled`: one in each, the deepest first, then a second
    /// one, and so on. For a walk its closest relative comes first in any case.
    pub(super) fn write_referrals(
        &mut self,
        writer: &mut Writer<'_>,
        to: Name,
        filled: u64,
        is_walk: bool,
    ) {
        let contacts = self.table.all();
        let others =
            || contacts.iter().filter(|contact| contact.name != to && contact.debts() == 0);
        let closest = is_walk
            .then(|| others().min_by_key(|contact| contact.position() ^ to.position()))
            .flatten();
        let lacked = others().filter(|contact| {
            to.subtree_of(contact.name).bit() & filled == 0 && Some(*contact) != closest
        });
        let mut ranked: SmallVec<[_; 128]> =
            lacked.map(|contact| (0, Reverse(to.subtree_of(contact.name)), contact)).collect();
        for group in ranked.chunk_by_mut(|one, other| one.1 == other.1) {
            for place in 0..group.len() {
                group.swap(place, place + self.rng.below(group.len() - place));
                group[place].0 = place;
            }
        }
        ranked.retain(|(rank, ..)| *rank < WANTED);
        ranked.sort_unstable_by_key(|&(rank, subtree, _)| (rank, subtree));
        let chosen = closest.into_iter().chain(ranked.iter().map(|&(.., contact)| contact));
        for contact in chosen.take(if is_walk { WALK_REFERRALS } else { REFERRALS }) {
            if !writer.put(REFERRAL, &contact.peer()) {
                return;
            }
        }
    }
}
