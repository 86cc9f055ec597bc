//! Attempts to reach the members that others refer to, with hole punching.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

use super::referrals::REFERRALS;
use super::table::WANTED;
use crate::swarm::Swarm;
use crate::swarm::output::{Draft, Errand};
use crate::swarm::subtree::Name;
use crate::swarm::wire::{Interest, Peer};
use crate::{Address, Instant};

/// Number of pings to a member that was referred to.
const TRIES: u8 = 3;

/// Number of attempts that are open or have failed lately. It bounds what false referrals make a member send.
const MAX_ATTEMPTS: usize = 64;

/// Number of pings in a round that others can ask for.
const MAX_PUNCHES: u8 = 32;

/// Time for which a failed attempt is not repeated.
const REST: Duration = Duration::from_secs(1);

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

impl<A> Attempt<A> {
    fn is_open(&self) -> bool {
        self.tries <= TRIES
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Attempts<A> {
    list: Vec<Attempt<A>>,
    /// The pings of this round that others asked for.
    punches: u8,
}

impl<A: Address> Attempts<A> {
    pub(crate) fn new() -> Self {
        Self { list: Vec::new(), punches: 0 }
    }

    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        self.list.iter().filter(|attempt| attempt.is_open()).map(|attempt| attempt.due).min()
    }

    /// Ends the attempt to reach a member that has answered, unless a walk still waits for its referrals.
    pub(super) fn on_answer(&mut self, peer: &Peer<A>, is_walk: bool, is_contact: bool) {
        let is_answered = |attempt: &Attempt<A>| {
            attempt.peer.address == peer.address && (is_walk || attempt.errand != Errand::Walk)
        };
        match self.list.iter().position(is_answered) {
            Some(place) if (is_contact || is_walk) && self.list[place].peer == *peer => {
                self.list.swap_remove(place);
            }
            Some(place) => self.list[place].tries = u8::MAX,
            None => {}
        }
    }

    /// Begins a round.
    pub(super) fn sweep(&mut self, now: Instant, is_restless: bool) {
        self.list.retain(|attempt| attempt.is_open() || attempt.due + REST > now);
        // The room of a join is given back. That for a few stays, since some members never have all that they want.
        if is_restless || self.list.capacity() > REFERRALS {
            self.list.shrink_to_fit();
        }
        self.punches = 0;
    }
}

impl<A: Address> Swarm<A> {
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
            || self.attempts.list.iter().any(|attempt| attempt.peer.address == peer.address);
        if peer.name == self.name
            || !(is_step || self.wants(&peer))
            || is_tried()
            || !self.may_meet(&peer.address)
        {
            return;
        }
        // A quarter of the room is for what the table cannot do without.
        let is_urgent = is_step || self.table.within(self.name.subtree_of(peer.name)).is_empty();
        if self.attempts.list.len() >= if is_urgent { MAX_ATTEMPTS } else { MAX_ATTEMPTS / 4 * 3 } {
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
        self.attempts.list.reserve_exact(usize::from(self.attempts.list.is_empty()));
        self.attempts.list.push(Attempt { peer, referrer, errand, tries: 1, due });
    }

    /// Returns whether a member is wanted, beside those of its subtree that have yet to answer.
    fn wants(&self, peer: &Peer<A>) -> bool {
        let subtree = self.name.subtree_of(peer.name);
        let open = self.attempts.list.iter().filter(|attempt| attempt.is_open());
        let rivals = open.filter(|attempt| self.name.subtree_of(attempt.peer.name) == subtree);
        let room = WANTED.saturating_sub(self.table.within(subtree).len()).max(1);
        self.table.interest(peer) >= Interest::Wants && rivals.count() < room
    }

    /// Pings again the members that have not answered. They may be behind an address translation, so their referrers
    /// ask them to ping as well.
    pub(crate) fn repeat_attempts(&mut self) {
        let now = self.state.now;
        for place in 0..self.attempts.list.len() {
            let attempt = &mut self.attempts.list[place];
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
        if self.attempts.punches == MAX_PUNCHES {
            self.state.stats.contacts.not_tried += 1;
        } else if self.may_meet(&caller.address) {
            self.attempts.punches += 1;
            self.send_to(caller, Draft::Ping(Errand::Probe));
        }
    }
}
