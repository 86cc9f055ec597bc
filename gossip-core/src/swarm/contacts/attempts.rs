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

/// Time for which a failed attempt is not repeated. It doubles with each few failures, up to about four minutes, and
/// falls to a quarter with each success.
const MIN_BACKOFF: Duration = Duration::from_secs(1);
const FAILURES_PER_DOUBLING: u8 = 4;
const MAX_DOUBLINGS: u8 = 8;

/// Number of members that a leaf tries at once.
const HUBS_AT_ONCE: usize = 8;

/// A member that was referred to, and is no contact yet.
#[derive(Clone, Debug)]
struct Attempt<A> {
    peer: Peer<A>,
    /// The member that referred to it, and can reach it.
    referrer: Peer<A>,
    errand: Errand,
    /// The pings sent. More than `TRIES` say that the attempt has failed.
    tries: u8,
    /// When the next ping is due, or when the backoff ends.
    due: Instant,
}

impl<A> Attempt<A> {
    fn is_open(&self) -> bool {
        self.tries <= TRIES
    }

    fn close(&mut self, until: Instant) {
        (self.tries, self.due) = (u8::MAX, until);
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Attempts<A> {
    list: Vec<Attempt<A>>,
    /// The pings of this round that others asked for.
    punches: u8,
    /// The failures that no success has made up for.
    failures: u8,
}

impl<A: Address> Attempts<A> {
    pub(crate) fn new() -> Self {
        Self { list: Vec::new(), punches: 0, failures: 0 }
    }

    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        self.list.iter().filter(|attempt| attempt.is_open()).map(|attempt| attempt.due).min()
    }

    fn backoff(&self) -> Duration {
        MIN_BACKOFF * (1 << (self.failures / FAILURES_PER_DOUBLING))
    }

    /// Shortens the backoff, including that of failed attempts: until it ends, they count towards `MAX_ATTEMPTS`.
    pub(super) fn on_success(&mut self, now: Instant) {
        self.failures = self.failures.saturating_sub(2 * FAILURES_PER_DOUBLING);
        let latest = now + self.backoff();
        for failed in self.list.iter_mut().filter(|attempt| !attempt.is_open()) {
            failed.due = failed.due.min(latest);
        }
    }

    fn fail(&mut self, now: Instant, place: usize) {
        let until = now + self.backoff();
        self.list[place].close(until);
        self.failures = (self.failures + 1).min(MAX_DOUBLINGS * FAILURES_PER_DOUBLING);
    }

    /// Forgets all failures, which say nothing about another network.
    pub(super) fn reset(&mut self) {
        self.list.retain(Attempt::is_open);
        self.failures = 0;
    }

    /// Begins a round.
    pub(super) fn sweep(&mut self, now: Instant, is_restless: bool) {
        self.list.retain(|attempt| attempt.is_open() || attempt.due > now);
        // The room of a join is given back. That for a few stays, since some members never have all that they want.
        if is_restless || self.list.capacity() > REFERRALS {
            self.list.shrink_to_fit();
        }
        self.punches = 0;
    }
}

impl<A: Address> Swarm<A> {
    /// Ends the attempt to reach a member that has answered, unless a walk still waits for its referrals.
    pub(super) fn end_attempt(&mut self, peer: &Peer<A>, is_walk: bool, is_of_use: bool) {
        let (now, attempts) = (self.state.now, &mut self.attempts);
        let is_answered = |attempt: &Attempt<A>| {
            attempt.peer.address == peer.address && (is_walk || attempt.errand != Errand::Walk)
        };
        match attempts.list.iter().position(is_answered) {
            Some(place) if is_of_use && attempts.list[place].peer == *peer => {
                attempts.list.swap_remove(place);
            }
            Some(place) if !attempts.list[place].is_open() => {}
            Some(place) if self.table.is_leaf => attempts.fail(now, place),
            // A refusal in the tree ends as soon as either of the two loses a contact.
            Some(place) => attempts.list[place].close(now + MIN_BACKOFF),
            None => {}
        }
    }

    /// Pings a member that another one refers to, if it is wanted or the next step of a walk.
    pub(crate) fn on_referral(&mut self, peer: Peer<A>, referrer: Peer<A>, is_walk: bool) {
        let is_step = is_walk && self.name.kinship(peer.name) > self.name.kinship(referrer.name);
        let is_stale = match self.table.get(peer.name) {
            Some(contact) if contact.is_stale => true,
            // An idle member hears from its contacts in their turn.
            Some(_) if is_step && self.is_active() => {
                return self.send(peer.name, Draft::Ping(Errand::Walk));
            }
            Some(_) => return,
            None => false,
        };
        let is_tried = self.attempts.list.iter().any(|it| it.peer.address == peer.address);
        if peer.name == self.name || is_tried || !self.may_meet(&peer.address) {
            return;
        }
        if !(is_step || is_stale || self.wants(&peer)) {
            // Its ping would show that this member is public.
            if !self.table.is_leaf && self.nat.take_dial_back(self.state.now, &peer.address) {
                self.send_to(referrer, Draft::PunchRequest(peer.name));
            }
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
            _ if is_step || self.table.is_leaf => Errand::Walk,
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
        let open = self.attempts.list.iter().filter(|attempt| attempt.is_open());
        let has_room = if self.table.is_leaf {
            open.count() < HUBS_AT_ONCE
        } else {
            let subtree = self.name.subtree_of(peer.name);
            let rivals = open.filter(|attempt| self.name.subtree_of(attempt.peer.name) == subtree);
            rivals.count() < WANTED.saturating_sub(self.table.within(subtree).len()).max(1)
        };
        has_room && self.table.interest(peer, false) >= Interest::Wants
    }

    /// Pings again the members that have not answered. They may be behind a NAT, so their referrers
    /// ask them to ping as well.
    pub(crate) fn repeat_attempts(&mut self) {
        let (now, mut has_failed) = (self.state.now, false);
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
            } else {
                self.attempts.fail(now, place);
                has_failed = true;
            }
        }
        if has_failed {
            self.update_leaf_status(true);
        }
    }

    pub(crate) fn on_punch_request(&mut self, caller: Peer<A>, to: Name) {
        self.send(to, Draft::Punch(Box::new(caller)));
    }

    /// Pings a member that cannot reach this one. While this one may be the obstacle, it sees whether an answer comes.
    pub(crate) fn on_punch(&mut self, caller: Peer<A>, referrer: Peer<A>) {
        if self.attempts.punches == MAX_PUNCHES {
            self.state.stats.contacts.not_tried += 1;
        } else if self.may_meet(&caller.address) {
            self.attempts.punches += 1;
            self.send_to(caller.clone(), Draft::Ping(Errand::Probe));
            if !self.table.is_leaf && self.reachability() != Some(true) {
                self.on_referral(caller, referrer, false);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::ShortId;

    #[test]
    fn success_shortens_the_backoff_of_earlier_failures() {
        let (now, mut attempts) = (Instant::ORIGIN, Attempts::new());
        for address in 0..40 {
            let peer = Peer { name: Name { short: ShortId(address), generation_tag: 0 }, address };
            let (referrer, errand) = (peer.clone(), Errand::Probe);
            attempts.list.push(Attempt { peer, referrer, errand, tries: 1, due: now });
            attempts.fail(now, address as usize);
        }
        let latest = |attempts: &Attempts<u32>| attempts.list.iter().map(|it| it.due).max();
        assert_eq!(latest(&attempts), Some(now + 256 * MIN_BACKOFF));
        attempts.on_success(now);
        assert_eq!(latest(&attempts), Some(now + 64 * MIN_BACKOFF));
    }
}
