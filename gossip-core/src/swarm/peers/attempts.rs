//! Connection attempts to referred members, with hole punching.
//!
//! A member pings a referred member directly first. Before each retry it sends the referrer a *punch request*. The
//! referrer passes that on as a *punch*, upon which the referred member pings back and thereby opens its own NAT.
//!
//! A failed attempt stays in the list for a backoff, during which further referrals to its address are ignored.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

use super::referrals::MAX_REFERRALS;
use super::table::WANTED;
use crate::swarm::Swarm;
use crate::swarm::output::{Draft, PingKind};
use crate::swarm::subtree::Name;
use crate::swarm::wire::{Interest, PeerInfo};
use crate::util::backoff::Backoff;
use crate::{Address, Instant};

/// Number of pings to a referred member. Only the retries punch holes, so a single ping would open no
/// NAT. Each further one multiplies what a false referral makes a member send.
const MAX_TRIES: u8 = 3;

/// Number of attempts that are pending or in backoff.
///
/// It bounds what false referrals make a member send. With fewer, failed attempts fill the list sooner, and leave
/// subtrees without a peer.
const MAX_ATTEMPTS: usize = 64;

/// Maximum number of hole punching pings per round. It bounds what false punches make a member send, and the excess
/// attempts of honest members must retry.
const MAX_PUNCHES: u8 = 32;

/// Backoff of a failed attempt. It doubles with every few failures, up to about four minutes, and falls to a quarter
/// with each success.
///
/// A shorter backoff makes a member that can reach nobody send more pings. A longer one delays the formation of a swarm
/// whose members start together, because many early attempts fail.
const MIN_BACKOFF: Duration = Duration::from_secs(1);
const FAILURES_PER_DOUBLING: u8 = 4;
const MAX_DOUBLINGS: u8 = 8;

/// Number of members that a leaf tries concurrently. It can reach only the public ones, so with fewer it finds its hubs
/// later.
const MAX_PENDING_HUBS: usize = 8;

/// A referred member that is not yet a peer.
#[derive(Clone, Debug)]
struct Attempt<A> {
    peer: PeerInfo<A>,
    /// The member that referred to it, and can reach it.
    referrer: PeerInfo<A>,
    kind: PingKind,
    /// The pings sent. More than `MAX_TRIES` means that the attempt has failed.
    tries: u8,
    /// When the next ping is due, or when the backoff ends.
    due: Instant,
}

impl<A> Attempt<A> {
    fn is_pending(&self) -> bool {
        self.tries <= MAX_TRIES
    }

    fn back_off_until(&mut self, until: Instant) {
        self.tries = u8::MAX;
        self.due = until;
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Attempts<A> {
    list: Vec<Attempt<A>>,
    /// The number of hole punching pings in this round.
    punches: u8,
    /// A failure score, which determines the backoff. Successes reduce it.
    failures: u8,
}

impl<A: Address> Attempts<A> {
    pub(crate) fn new() -> Self {
        Self { list: Vec::new(), punches: 0, failures: 0 }
    }

    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        self.list.iter().filter(|attempt| attempt.is_pending()).map(|attempt| attempt.due).min()
    }

    fn backoff(&self) -> Duration {
        Backoff::new(self.failures / FAILURES_PER_DOUBLING).delay(MIN_BACKOFF)
    }

    /// Shortens the backoff, including that of failed attempts: until it ends, they count towards `MAX_ATTEMPTS`.
    pub(super) fn on_success(&mut self, now: Instant) {
        self.failures = self.failures.saturating_sub(2 * FAILURES_PER_DOUBLING);
        let latest = now + self.backoff();
        for failed in self.list.iter_mut().filter(|attempt| !attempt.is_pending()) {
            failed.due = failed.due.min(latest);
        }
    }

    fn on_failure(&mut self, now: Instant, index: usize) {
        let until = now + self.backoff();
        self.list[index].back_off_until(until);
        self.failures = (self.failures + 1).min(MAX_DOUBLINGS * FAILURES_PER_DOUBLING);
    }

    /// Forgets all failures, because this member may be on another network now.
    pub(super) fn reset(&mut self) {
        self.list.retain(Attempt::is_pending);
        self.failures = 0;
    }

    /// Drops the attempts whose backoff has ended, and resets the hole punching limit.
    pub(super) fn start_round(&mut self, now: Instant, is_eager: bool) {
        self.list.retain(|attempt| attempt.is_pending() || attempt.due > now);
        // Frees the capacity that joining needed. A little stays, since some members never have all peers they want.
        if is_eager || self.list.capacity() > MAX_REFERRALS {
            self.list.shrink_to_fit();
        }
        self.punches = 0;
    }
}

impl<A: Address> Swarm<A> {
    /// Ends the attempt to reach a member that has answered, unless a walk still waits for its referrals.
    pub(super) fn end_attempt(&mut self, peer: &PeerInfo<A>, is_walk: bool, is_useful: bool) {
        let now = self.state.now;
        let attempts = &mut self.attempts;
        let is_answered = |attempt: &Attempt<A>| {
            attempt.peer.address == peer.address && (is_walk || attempt.kind != PingKind::Walk)
        };
        match attempts.list.iter().position(is_answered) {
            Some(index) if is_useful && attempts.list[index].peer == *peer => {
                attempts.list.swap_remove(index);
            }
            // A late answer does not restart the backoff.
            Some(index) if !attempts.list[index].is_pending() => {}
            // A full hub may stay full, so a leaf backs off as if it had got no answer.
            Some(index) if self.table.is_leaf => attempts.on_failure(now, index),
            // Retry soon, because a refusal in the tree lasts only until either side loses a peer.
            Some(index) => attempts.list[index].back_off_until(now + MIN_BACKOFF),
            None => {}
        }
    }

    /// Pings a referred member, if it is wanted or the next step of a walk.
    pub(crate) fn on_referral(&mut self, peer: PeerInfo<A>, referrer: PeerInfo<A>, is_walk: bool) {
        // A walk continues only with a longer common prefix, so it ends.
        let is_step = is_walk
            && self.name.common_prefix_len(peer.name) > self.name.common_prefix_len(referrer.name);
        let is_stale = match self.table.get(peer.name) {
            // This member may have moved, and then needs hole punching to reach its peer again.
            Some(known) if known.is_stale => true,
            // An idle member sends no extra pings to its peers.
            Some(_) if is_step && self.is_active() => {
                return self.send(peer.name, Draft::Ping(PingKind::Walk));
            }
            Some(_) => return,
            None => false,
        };
        let is_tried = self.attempts.list.iter().any(|it| it.peer.address == peer.address);
        if peer.name == self.name || is_tried || !self.is_allowed_address(&peer.address) {
            return;
        }
        if !(is_step || is_stale || self.wants_peer(&peer)) {
            // A ping from the referred member would prove that this member is public.
            if !self.table.is_leaf && self.nat.take_dial_back(self.state.now, &peer.address) {
                self.send_to(referrer, Draft::PunchRequest(peer.name));
            }
            return;
        }
        // A quarter of the slots is reserved for walks and empty subtrees.
        let is_urgent =
            is_step || self.table.in_subtree(self.name.subtree_of(peer.name)).is_empty();
        let limit = if is_urgent { MAX_ATTEMPTS } else { MAX_ATTEMPTS / 4 * 3 };
        if self.attempts.list.len() >= limit {
            self.state.stats.contacts.not_tried += 1;
            return;
        }
        // The few members of a subtree may all be full. While idle, one refusal must not trigger the next.
        let kind = if is_step || self.table.is_leaf {
            PingKind::Walk
        } else if self.discovery.eager_rounds == 0 {
            PingKind::Probe
        } else {
            PingKind::Discover
        };
        self.send_to(peer.clone(), Draft::Ping(kind));
        let due = self.state.now + 2 * self.state.ack_timeout;
        // The walk of an idle member needs only one slot.
        if self.attempts.list.is_empty() {
            self.attempts.list.reserve_exact(1);
        }
        self.attempts.list.push(Attempt { peer, referrer, kind, tries: 1, due });
        debug_assert!(self.attempts.list.len() <= MAX_ATTEMPTS, "attempts are bounded");
    }

    /// Returns whether a member is wanted as a peer, given the pending attempts in its subtree.
    fn wants_peer(&self, peer: &PeerInfo<A>) -> bool {
        let pending = self.attempts.list.iter().filter(|attempt| attempt.is_pending());
        let has_room = if self.table.is_leaf {
            pending.count() < MAX_PENDING_HUBS
        } else {
            let subtree = self.name.subtree_of(peer.name);
            let competing =
                pending.filter(|attempt| self.name.subtree_of(attempt.peer.name) == subtree);
            competing.count() < WANTED.saturating_sub(self.table.in_subtree(subtree).len()).max(1)
        };
        has_room && self.table.interest(peer, false) >= Interest::Wants
    }

    /// Retries the members that have not answered. They may be behind a NAT, so this also requests hole punching
    /// through their referrers.
    pub(crate) fn retry_attempts(&mut self) {
        let now = self.state.now;
        let mut has_failed = false;
        for index in 0..self.attempts.list.len() {
            let attempt = &mut self.attempts.list[index];
            if !attempt.is_pending() || attempt.due > now {
                continue;
            }
            attempt.tries += 1;
            if attempt.is_pending() {
                attempt.due = now + 2 * self.state.ack_timeout;
                let Attempt { peer, referrer, kind, .. } = attempt.clone();
                self.send_to(referrer, Draft::PunchRequest(peer.name));
                self.send_to(peer, Draft::Ping(kind));
            } else {
                self.attempts.on_failure(now, index);
                has_failed = true;
            }
        }
        // The failure may be due to this member's own NAT.
        if has_failed {
            self.update_leaf_status(true);
        }
    }

    pub(crate) fn on_punch_request(&mut self, requester: PeerInfo<A>, to: Name) {
        self.send(to, Draft::Punch(Box::new(requester)));
    }

    /// Pings a member that cannot reach this one. If this member's own NAT may be the cause, it also starts an attempt.
    pub(crate) fn on_punch(&mut self, requester: PeerInfo<A>, referrer: PeerInfo<A>) {
        if self.attempts.punches == MAX_PUNCHES {
            self.state.stats.contacts.not_tried += 1;
        } else if self.is_allowed_address(&requester.address) {
            self.attempts.punches += 1;
            self.send_to(requester.clone(), Draft::Ping(PingKind::Probe));
            if !self.table.is_leaf && self.reachability() != Some(true) {
                self.on_referral(requester, referrer, false);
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
        let now = Instant::ORIGIN;
        let mut attempts = Attempts::new();
        for address in 0..40 {
            let peer =
                PeerInfo { name: Name { short: ShortId(address), generation_tag: 0 }, address };
            let referrer = peer.clone();
            let kind = PingKind::Probe;
            attempts.list.push(Attempt { peer, referrer, kind, tries: 1, due: now });
            attempts.on_failure(now, address as usize);
        }
        let latest = |attempts: &Attempts<u32>| attempts.list.iter().map(|it| it.due).max();
        assert_eq!(latest(&attempts), Some(now + 256 * MIN_BACKOFF));
        attempts.on_success(now);
        assert_eq!(latest(&attempts), Some(now + 64 * MIN_BACKOFF));
    }
}
