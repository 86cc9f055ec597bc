//! NAT detection, which decides whether a member is a leaf.
//!
//! Each ping and ack reports a fingerprint of the address at which its sender sees the receiver, as STUN does.
//!
//! - A member is *public* once a non-peer pings it from an address that it has not pinged. To provoke that, it sends
//!   punch requests for up to three referrals that it does not want. A public member needs no keep-alive.
//! - A member is *reachable* by hole punching if three peers in the tree report the same fingerprint, or if there are
//!   at most half as many fingerprints as peers.
//! - Otherwise it becomes a *leaf* after three different fingerprints, or after a failed connection attempt unless it
//!   is public.
//!
//! Hole punching fails behind a symmetric NAT, so such a member would cut off every subtree that was delegated to
//! it. A leaf therefore stays outside the tree and keeps three *hubs*, one of which pushes all messages to it. It
//! picks the closest members by XOR distance that accept it, which spreads leaves without coordination. After 64 rounds
//! it replaces only the hubs that it loses.
//!
//! A relay for each pair of members would cost the public members more, and add a hop on every level.

use core::time::Duration;

use smallvec::SmallVec;

use super::contact::Contact;
use super::maintenance::MAX_UNANSWERED_PINGS;
use crate::swarm::event::Parting;
use crate::swarm::output::{Draft, PingKind};
use crate::swarm::subtree::Name;
use crate::swarm::wire::{Fingerprint, Interest, NatInfo};
use crate::swarm::{Swarm, token};
use crate::{Address, Instant};

/// Number of peers that show that a member is reachable if they agree on its address, and that it is not if they all
/// differ. Two prove neither: a symmetric NAT may choose a port twice, and a host may have IPv4 and IPv6.
const ADDRESS_QUORUM: usize = 3;

/// Number of rounds in which a new leaf trades hubs for closer ones. Later an attacker could displace honest ones.
/// With fewer, leaves stay with the first hubs that they find, and spread less evenly.
const HUB_SELECTION_ROUNDS: u8 = 64;

/// Number of members that a member asks to ping it, to find out whether it is public. With fewer, a loss more often
/// leaves a public member sending keep-alives. A member behind a NAT wastes all of them.
const MAX_DIAL_BACKS: u8 = 3;

/// Time for which a member does not count as public after two peers could not reach it. Its evidence may have been a
/// mapping of an earlier process, or of another swarm on the same socket. It sends keep-alives in that time.
const PUBLIC_HOLD_DOWN: Duration = Duration::from_mins(30);

#[derive(Clone, Debug)]
pub(crate) struct Nat {
    /// The address at which this member is public.
    public_address: Option<Fingerprint>,
    public_hold_down_until: Instant,
    /// A Bloom filter of the addresses that it has pinged, for which a NAT may be open.
    pinged: [u64; 8],
    dial_backs_left: u8,
    /// The remaining rounds for which a former leaf must stay in the tree. Each change pings all peers, whose acks must
    /// not trigger the next change.
    leaf_hold_down_rounds: u8,
    /// The hub that a leaf has last asked to push.
    primary_hub: Option<Name>,
    /// The earliest time at which a peer may trigger another revalidation.
    pub(super) next_revalidation: Instant,
    /// The peer that caused the last revalidation, if it had dropped this member.
    pub(super) dropped_by: Option<Name>,
}

impl Nat {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            public_address: None,
            public_hold_down_until: now,
            pinged: [0; 8],
            dial_backs_left: MAX_DIAL_BACKS,
            leaf_hold_down_rounds: 0,
            primary_hub: None,
            next_revalidation: now,
            dropped_by: None,
        }
    }

    fn filter_bit(&self, Fingerprint(address): Fingerprint) -> (usize, u64) {
        (usize::from(address / 64) % self.pinged.len(), 1 << (address % 64))
    }

    pub(super) fn on_pinged(&mut self, address: Fingerprint) {
        let (word, bit) = self.filter_bit(address);
        self.pinged[word] |= bit;
    }

    /// Returns whether a ping from an address would show that this member is public.
    fn would_prove_public(&self, now: Instant, address: &impl Address) -> bool {
        let (word, bit) = self.filter_bit(Fingerprint::of(address));
        self.public_hold_down_until <= now && self.pinged[word] & bit == 0
    }

    /// Handles a ping from a non-peer. It proves nothing if the sender considers this member a peer, because an earlier
    /// process may have opened the NAT mapping.
    pub(super) fn on_unsolicited_ping(&mut self, now: Instant, from: &impl Address, nat: NatInfo) {
        if self.public_address.is_none() && !nat.is_peer && self.would_prove_public(now, from) {
            self.public_address = Some(nat.observed);
        }
    }

    /// Returns whether to request a dial-back from an address, and counts it if so.
    pub(super) fn take_dial_back(&mut self, now: Instant, from: &impl Address) -> bool {
        let is_due = self.public_address.is_none()
            && self.dial_backs_left > 0
            && self.would_prove_public(now, from);
        self.dial_backs_left -= u8::from(is_due);
        is_due
    }

    pub(super) fn is_public_to<A>(&self, peer: &Contact<A>) -> bool {
        self.public_address == Some(peer.nat.observed)
    }

    /// Records that this member was unreachable, although it considered itself public.
    pub(super) fn revoke_public_address(&mut self, now: Instant) {
        if self.public_address.is_some() {
            self.public_hold_down_until = now + PUBLIC_HOLD_DOWN;
            self.reset();
        }
    }

    fn reset(&mut self) {
        self.public_address = None;
        self.restart_detection();
    }

    /// Prepares to find out whether this member is public, as it may be on another network.
    pub(super) fn restart_detection(&mut self) {
        self.dial_backs_left = MAX_DIAL_BACKS;
        // A filter that is three quarters full matches most addresses.
        if self.pinged.iter().map(|word| word.count_ones()).sum::<u32>() > 8 * 48 {
            self.pinged = [0; 8];
        }
    }
}

impl<A: Address> Swarm<A> {
    /// Returns whether this member is a *leaf*, which can exchange datagrams only with public members.
    ///
    /// This is typically the case behind a symmetric NAT. A leaf relays nothing. It keeps about three public members as
    /// its *hubs*, which forward its messages and push all other messages to it. It also catches up from its hubs, so
    /// it gets a gap for messages that were published before all of them last started.
    #[must_use]
    pub fn is_leaf(&self) -> bool {
        self.table.is_leaf
    }

    /// Returns the NAT info for a ping or ack to an address.
    pub(super) fn nat_info(&self, to: &A, is_peer: bool) -> NatInfo {
        let is_leaf = self.table.is_leaf;
        let is_hub =
            !is_leaf && self.nat.public_address.is_some() && self.table.has_room_for_leaves();
        // The cookie is valid only towards this address, so a non-peer may have it.
        let cookie = (token::hash(self.secret, token::MIGRATION_DOMAIN, to) as u32).to_le_bytes();
        NatInfo { is_leaf, is_hub, is_peer, observed: Fingerprint::of(to), cookie }
    }

    /// Returns whether a member that is referred to this one can reach it, or `None` if too few peers have answered.
    /// Anybody can pose as many leaves, so a hub ignores the reports of its leaves.
    pub(super) fn reachability(&self) -> Option<bool> {
        let observers = if self.table.is_leaf { self.table.all() } else { self.table.tree() };
        let fresh = observers.iter().filter(|peer| !peer.is_stale);
        let mut addresses: SmallVec<u16, 256> = fresh.map(|peer| peer.nat.observed.0).collect();
        addresses.sort_unstable();
        let groups = || addresses.chunk_by(u16::eq);
        let distinct = groups().count();
        // Three honest peers that agree outweigh any number of liars.
        let has_quorum = groups().any(|group| group.len() >= ADDRESS_QUORUM);
        let do_addresses_repeat = addresses.len() >= 2 * distinct.max(1);
        if has_quorum || do_addresses_repeat {
            Some(true)
        } else if distinct >= ADDRESS_QUORUM {
            Some(false)
        } else {
            self.nat.public_address.map(|_| true)
        }
    }

    /// Runs once per round, and forgets a public address that no peer reports any more.
    pub(super) fn update_nat(&mut self) {
        let peers = self.table.all();
        if self.nat.public_address.is_some()
            && !peers.is_empty()
            && !peers.iter().any(|peer| self.nat.is_public_to(peer))
        {
            self.nat.reset();
        }
        self.nat.leaf_hold_down_rounds = self.nat.leaf_hold_down_rounds.saturating_sub(1);
        self.table.hub_selection_rounds = self.table.hub_selection_rounds.saturating_sub(1);
        self.update_leaf_status(false);
    }

    /// Enters or leaves the tree, after a report of a peer or after an attempt that `has_failed`.
    ///
    /// A member leaves only once all peers have reported.
    pub(super) fn update_leaf_status(&mut self, has_failed: bool) {
        let was_leaf = self.table.is_leaf;
        let tree = self.table.tree();
        let is_unreachable = match self.reachability() {
            Some(is_reachable) => !is_reachable,
            // Without evidence, a leaf stays one, and a failed attempt counts only for a member that serves no leaves.
            None => was_leaf || (has_failed && self.table.leaves().is_empty()),
        };
        self.table.is_leaf = is_unreachable
            && self.nat.leaf_hold_down_rounds == 0
            && (was_leaf || tree.iter().all(|peer| !peer.is_stale));
        match (was_leaf, self.table.is_leaf) {
            (false, true) => self.table.hub_selection_rounds = HUB_SELECTION_ROUNDS,
            (true, false) => self.nat.leaf_hold_down_rounds = MAX_UNANSWERED_PINGS,
            _ => {}
        }
        if self.table.is_leaf {
            self.drop_spare_hubs();
        }
        let primary_hub = if self.table.is_leaf { self.table.primary_hub() } else { None };
        let former = core::mem::replace(&mut self.nat.primary_hub, primary_hub);
        let has_changed = self.table.is_leaf != was_leaf;
        // Pings carry the new status, and ask the new primary hub to push and the former one to stop.
        if has_changed || former != primary_hub {
            for index in 0..self.table.all().len() {
                if has_changed
                    || [former, primary_hub].contains(&Some(self.table.all()[index].name))
                {
                    self.ping_now(index, PingKind::Probe);
                }
            }
        }
        if has_changed {
            self.restart_discovery();
            self.start_walk();
        }
    }

    /// Drops the peers that a leaf does not want as hubs.
    fn drop_spare_hubs(&mut self) {
        for index in (0..self.table.tree().len()).rev() {
            let hub = self.table.tree()[index].info();
            if self.table.interest(&hub, false) == Interest::Refuses {
                self.send(hub.name, Draft::Bye { has_left: false });
                self.remove_peer(hub.name, Parting::Spare);
            }
        }
    }
}
