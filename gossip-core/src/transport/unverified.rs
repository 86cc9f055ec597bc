//! The limit on datagrams to addresses that have never responded.
//!
//! A record can name any address. Without this limit, one forged record would direct a whole cluster's pings and pushes
//! at a third party.
//!
//! An address that stays silent gets a few datagrams, and then, with exponential backoff, only those that it would
//! answer. Any packet from it resets the backoff, which spares most members a ping. That packet may be spoofed, so
//! there is also a quota that only the ack to a ping restores.
//!
//! Query responses skip the backoff, and a query in the member's name resets it. Once the quota is spent, a reset
//! allows only one ping. The joins, queries and direct messages that this node originates are exempt.
//!
//! The same table remembers source addresses that no member claims but that have answered a ping, which belong to
//! members behind NAT. Replies to them have no amplification limit, and copies from them are acked.

use alloc::vec::Vec;
use core::time::Duration;

use crate::Instant;
use crate::util::backoff::Backoff;

/// Number of datagrams that an address gets before it has answered.
const INITIAL_ALLOWANCE: u8 = 3;

/// Number of copies of messages that it also gets during a backoff: their receiver acknowledges each.
const EXTRA_COPIES: u8 = 5;

/// Number of pings that it also gets during a backoff to verify a reported death: before and after a restart.
const EXTRA_PINGS: u8 = 2;

/// The backoff after them. Each further backoff is four times as long.
const INITIAL_BACKOFF: Duration = Duration::from_secs(4);
const MAX_BACKOFFS: u8 = 6;

/// Number of datagrams that an address gets until it acks a ping. From then on it gets only pings.
const QUOTA: u8 = 128;

/// Number of datagrams per ping that goes along with them. A genuine member is verified long before its quota is spent.
const DATAGRAMS_PER_PING: u8 = 16;

/// Bounds of the number of addresses that a node tracks.
const MIN_TRACKED: usize = 16;
const MAX_TRACKED: usize = 512;

/// The addresses that have not answered, by a secret hash. A newer address takes the place of another
/// one, which then counts anew.
#[derive(Clone, Debug)]
pub(crate) struct Unverified(Vec<Entry>);

#[derive(Clone, Copy, Debug, Default)]
struct Entry {
    key: u32,
    sent: u8,
    /// The copies during this backoff.
    copies: u8,
    /// The extra pings granted during this backoff, and whether one has yet to be sent.
    pings: u8,
    may_ping: bool,
    /// The datagrams that count against the quota.
    total: u8,
    next: Instant,
    is_validated: bool,
}

impl Entry {
    /// Takes the next datagram that the backoff allows.
    fn back_off(&mut self, now: Instant, is_copy: bool) -> Allowance {
        let may_ping = core::mem::take(&mut self.may_ping);
        if self.sent >= INITIAL_ALLOWANCE && now < self.next {
            if may_ping {
                return Allowance::Ping;
            }
            let is_allowed = is_copy && self.copies < EXTRA_COPIES;
            self.copies += u8::from(is_allowed);
            return if is_allowed { Allowance::AckEliciting } else { Allowance::Nothing };
        }
        self.copies = 0;
        self.pings = 0;
        // The initial allowance ends by eliciting an ack, so an address that answers never reaches the backoff.
        let is_free = self.sent < INITIAL_ALLOWANCE - 1;
        self.sent = self.sent.saturating_add(1);
        let backoffs = self.sent.saturating_sub(INITIAL_ALLOWANCE).min(MAX_BACKOFFS);
        self.next = now + Backoff::new(2 * backoffs).delay(INITIAL_BACKOFF);
        if is_free { Allowance::Anything } else { Allowance::AckEliciting }
    }
}

/// The kinds of datagrams that the backoff tells apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    /// The answer to a query. Only the quota limits these: a requester that broadcasts seems silent.
    Answer,
    /// A copy of a message that its receiver acknowledges.
    Copy,
    Other,
}

/// The datagrams that an address may get now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Allowance {
    Anything,
    /// A datagram that the receiver answers, which resets the backoff.
    AckEliciting,
    /// A ping, whose ack restores the quota.
    Ping,
    Nothing,
}

impl Unverified {
    pub(crate) fn new(max_members: u32) -> Self {
        let tracked = (max_members as usize).clamp(MIN_TRACKED, MAX_TRACKED);
        Self(alloc::vec![Entry::default(); tracked])
    }

    /// Takes the next datagram for the address with this hash, if it may get one.
    pub(crate) fn take(&mut self, now: Instant, hash: u64, class: Class) -> Allowance {
        let (bucket, key) = self.bucket(hash);
        let known = &mut self.0[bucket];
        if known.key != key {
            *known = Entry { key, next: now, ..Entry::default() };
        }
        if known.total == QUOTA {
            known.sent = known.sent.max(INITIAL_ALLOWANCE - 1);
            let may_ping = known.back_off(now, false) != Allowance::Nothing;
            return if may_ping { Allowance::Ping } else { Allowance::Nothing };
        }
        let allowance = match class {
            Class::Answer => Allowance::Anything,
            Class::Copy | Class::Other => known.back_off(now, class == Class::Copy),
        };
        known.total += u8::from(allowance != Allowance::Nothing);
        allowance
    }

    /// Lets one ping pass the backoff of the address with this hash. A member may have restarted there, and a withheld
    /// ping would count as evidence of its death.
    pub(crate) fn grant_ping(&mut self, hash: u64) {
        if let Some(known) = self.get_mut(hash).filter(|known| known.pings < EXTRA_PINGS) {
            known.pings += 1;
            known.may_ping = true;
        }
    }

    /// Returns whether a ping goes along with the datagram that the address with this hash was just allowed.
    pub(crate) fn is_ping_due(&self, hash: u64) -> bool {
        self.0[self.bucket(hash).0].total.is_multiple_of(DATAGRAMS_PER_PING)
    }

    /// Records a packet from the address with this hash, which resets its backoff. Returns whether it is validated.
    pub(crate) fn on_heard(&mut self, hash: u64) -> bool {
        self.get_mut(hash).is_some_and(|known| {
            known.sent = 0;
            known.is_validated
        })
    }

    /// Restores the quota of the address with this hash for its next occupant, now that the current one is verified.
    pub(crate) fn on_verified(&mut self, hash: u64) {
        if let Some(known) = self.get_mut(hash) {
            known.total = 0;
        }
    }

    /// Records that the address with this hash has acked a ping that was sent to it.
    pub(crate) fn validate(&mut self, hash: u64) {
        let (bucket, key) = self.bucket(hash);
        self.0[bucket] = Entry { key, is_validated: true, ..Entry::default() };
    }

    pub(crate) fn is_validated(&self, hash: u64) -> bool {
        let (bucket, key) = self.bucket(hash);
        self.0[bucket].key == key && self.0[bucket].is_validated
    }

    fn get_mut(&mut self, hash: u64) -> Option<&mut Entry> {
        let (bucket, key) = self.bucket(hash);
        Some(&mut self.0[bucket]).filter(|known| known.key == key)
    }

    fn bucket(&self, hash: u64) -> (usize, u32) {
        (hash as usize % self.0.len(), (hash >> 32) as u32)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_granted_pings_pass_each_backoff() {
        let mut unverified = Unverified::new(16);
        while unverified.take(Instant::ORIGIN, 7, Class::Other) != Allowance::Nothing {}
        for expected in [Allowance::Ping, Allowance::Ping, Allowance::Nothing] {
            unverified.grant_ping(7);
            assert_eq!(unverified.take(Instant::ORIGIN, 7, Class::Other), expected);
            assert_eq!(unverified.take(Instant::ORIGIN, 7, Class::Other), Allowance::Nothing);
        }
    }

    #[test]
    fn address_silent_for_months_gets_pings() {
        let mut unverified = Unverified::new(1_000);
        let day = |day| Instant::ORIGIN + Duration::from_secs(86_400 * day);
        let taken: Vec<_> =
            (0..300u64).map(|days| unverified.take(day(days), 7, Class::Other)).collect();
        let (before, after) = taken.split_at(QUOTA.into());
        assert!(before[2..].iter().all(|allowance| *allowance == Allowance::AckEliciting));
        assert!(after.iter().all(|allowance| *allowance == Allowance::Ping));
    }

    #[test]
    fn silent_address_gets_ever_fewer_datagrams() {
        let mut unverified = Unverified::new(1_000);
        let mut taken = Vec::new();
        for second in 0..200 {
            let now = Instant::ORIGIN + Duration::from_secs(second);
            for _ in 0..9 {
                match unverified.take(now, 7 << 32 | 7, Class::Other) {
                    Allowance::Anything => taken.push((second, false)),
                    Allowance::AckEliciting | Allowance::Ping => taken.push((second, true)),
                    Allowance::Nothing => {}
                }
            }
        }
        let (free, pings) = taken.split_at(3);
        assert_eq!(free, [(0, false), (0, false), (0, true)]);
        assert_eq!(pings, [(4, true), (20, true), (84, true)]);
        unverified.on_heard(7 << 32 | 7);
        assert_eq!(
            unverified.take(Instant::ORIGIN, 7 << 32 | 7, Class::Other),
            Allowance::Anything
        );
    }

    #[test]
    fn copies_continue_after_other_datagrams_stop() {
        let mut unverified = Unverified::new(1_000);
        let mut taken = |class| unverified.take(Instant::ORIGIN, 7, class);
        (0..INITIAL_ALLOWANCE).for_each(|_| assert_ne!(taken(Class::Other), Allowance::Nothing));
        assert_eq!(taken(Class::Other), Allowance::Nothing);
        (0..EXTRA_COPIES).for_each(|_| assert_eq!(taken(Class::Copy), Allowance::AckEliciting));
        assert_eq!(taken(Class::Copy), Allowance::Nothing);
    }

    #[test]
    fn packet_allows_one_ping_once_the_quota_is_spent() {
        for class in [Class::Answer, Class::Copy, Class::Other] {
            let mut unverified = Unverified::new(1_000);
            let mut pings = 0;
            for _ in 0..QUOTA {
                assert_eq!(unverified.take(Instant::ORIGIN, 7, class), Allowance::Anything);
                pings += u8::from(unverified.is_ping_due(7));
                unverified.on_heard(7);
            }
            assert_eq!(pings, QUOTA / DATAGRAMS_PER_PING);
            for _ in 0..3 {
                unverified.on_heard(7);
                let taken = [(); 2].map(|()| unverified.take(Instant::ORIGIN, 7, class));
                assert_eq!(taken, [Allowance::Ping, Allowance::Nothing]);
            }
            unverified.on_verified(7);
            unverified.on_heard(7);
            assert_eq!(unverified.take(Instant::ORIGIN, 7, class), Allowance::Anything);
        }
    }
}
