//! What a member learns of its own NAT, and the place in the swarm that follows from it.
//!
//! Each ping and ack says at which address its sender sees the receiver, as STUN does.
//!
//! - A member that gets a ping from an address to which it has sent none is *public*. It needs no keep-alive.
//! - If its contacts agree on its address, others reach it there by hole punching.
//! - Else it is behind a symmetric NAT, and would cut off the subtrees for which it took a duty. So it leaves the tree
//!   and becomes a *leaf*: it keeps a few *hubs* that it can reach, of which one pushes all messages to it.

use core::time::Duration;

use smallvec::SmallVec;

use super::contact::Contact;
use crate::swarm::event::Parting;
use crate::swarm::output::{Draft, Errand};
use crate::swarm::subtree::Name;
use crate::swarm::wire::{Fingerprint, Interest, NatInfo};
use crate::swarm::{Swarm, token};
use crate::{Address, Instant};

/// Number of addresses at which contacts see a member, from which on it may be a leaf. Two may be IPv4 and IPv6.
const DISAGREEING: usize = 3;

/// Number of members that a member asks to ping it, to find out whether it is public.
const DIAL_BACKS: u8 = 3;

/// Time for which a member does not count as public after a contact could not reach it. Its evidence may have been a
/// mapping of an earlier process, or of another swarm on the same socket.
const DOUBT: Duration = Duration::from_secs(1_800);

#[derive(Clone, Debug)]
pub(crate) struct Nat {
    /// The address at which this member is public.
    public: Option<Fingerprint>,
    doubted_until: Instant,
    /// A Bloom filter of the addresses that it has pinged, for which a NAT may be open.
    pinged: [u64; 8],
    dial_backs: u8,
    /// The hub that a leaf has last asked to push.
    primary: Option<Name>,
    /// When a contact may next make this member check all others.
    pub(super) next_revalidation: Instant,
}

impl Nat {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            public: None,
            doubted_until: now,
            pinged: [0; 8],
            dial_backs: DIAL_BACKS,
            primary: None,
            next_revalidation: now,
        }
    }

    fn place(&self, Fingerprint(address): Fingerprint) -> (usize, u64) {
        (usize::from(address / 64) % self.pinged.len(), 1 << (address % 64))
    }

    pub(super) fn on_pinged(&mut self, address: Fingerprint) {
        let (word, bit) = self.place(address);
        self.pinged[word] |= bit;
    }

    /// Returns whether a ping from an address would show that this member is public.
    fn is_witness(&self, now: Instant, address: &impl Address) -> bool {
        let (word, bit) = self.place(Fingerprint::of(address));
        self.doubted_until <= now && self.pinged[word] & bit == 0
    }

    /// Notes the ping of a stranger. One that takes this member for a contact has known an earlier process.
    pub(super) fn on_stranger(&mut self, now: Instant, from: &impl Address, nat: NatInfo) {
        if !nat.is_contact && self.is_witness(now, from) {
            self.public = Some(nat.seen);
        }
    }

    /// Returns whether to have a member at an address ping this one.
    pub(super) fn take_dial_back(&mut self, now: Instant, from: &impl Address) -> bool {
        let is_due = self.public.is_none() && self.dial_backs > 0 && self.is_witness(now, from);
        self.dial_backs -= u8::from(is_due);
        is_due
    }

    pub(super) fn is_public_at(&self, address: Fingerprint) -> bool {
        self.public == Some(address)
    }

    pub(super) fn is_public_to<A>(&self, contact: &Contact<A>) -> bool {
        contact.nat.is_some_and(|nat| self.is_public_at(nat.seen))
    }

    /// Forgets that this member is public: it has another address, or was `unreachable` at the same one.
    pub(super) fn reset(&mut self, now: Instant, is_unreachable: bool) {
        if self.public.take().is_some() && is_unreachable {
            self.doubted_until = now + DOUBT;
        }
        self.dial_backs = DIAL_BACKS;
        // A filter that is three quarters full leaves few witnesses.
        if self.pinged.iter().map(|word| word.count_ones()).sum::<u32>() > 8 * 48 {
            self.pinged = [0; 8];
        }
    }
}

impl<A: Address> Swarm<A> {
    /// Returns whether this member is a *leaf*: only public members can talk to it, as behind a symmetric NAT. It then
    /// keeps up to three of them as its *hubs*, which publish for it and push all messages to it.
    #[must_use]
    pub fn is_leaf(&self) -> bool {
        self.table.is_leaf
    }

    /// Returns what a ping or an ack tells the member at an address.
    pub(super) fn nat_info(&self, to: &A, is_contact: bool) -> NatInfo {
        let is_leaf = self.table.is_leaf;
        let is_hub = !is_leaf && self.nat.public.is_some() && self.table.has_room_for_leaves();
        // The cookie is of use only towards this address, so a stranger may have it.
        let cookie = (token::hash(self.secret, token::MIGRATION, to) as u32).to_le_bytes();
        NatInfo { is_leaf, is_hub, is_contact, seen: Fingerprint::of(to), cookie }
    }

    /// Iterates over the addresses at which contacts see this member.
    fn addresses(&self) -> impl Iterator<Item = Fingerprint> {
        let contacts = self.table.all().iter().filter(|contact| !contact.is_stale);
        contacts.filter_map(|contact| Some(contact.nat?.seen))
    }

    fn distinct_addresses(&self) -> usize {
        let mut distinct = SmallVec::<[Fingerprint; 8]>::new();
        for address in self.addresses() {
            distinct.extend((!distinct.contains(&address)).then_some(address));
        }
        distinct.len()
    }

    /// Returns whether a member that hears of this one from a third can reach it. One pair of contacts that agree among
    /// others does not show that: a symmetric NAT may choose a port twice.
    pub(super) fn is_reachable(&self) -> bool {
        self.addresses().any(|address| self.nat.is_public_at(address))
            || self.addresses().count() >= 2 * self.distinct_addresses().max(1)
    }

    /// Enters or leaves the tree, after news of contacts or after an attempt that `has_failed`.
    ///
    /// Older releases serve no leaves, so a member with such a contact stays in the tree.
    pub(super) fn update_leaf_status(&mut self, has_failed: bool) {
        let was_leaf = self.table.is_leaf;
        self.table.is_leaf = !self.is_reachable()
            && (was_leaf || has_failed || self.distinct_addresses() >= DISAGREEING)
            && self.table.all().iter().all(|contact| contact.nat.is_some());
        if self.table.is_leaf {
            self.drop_spare_hubs();
        }
        let primary = self.table.is_leaf.then(|| self.table.primary()).flatten();
        let former = core::mem::replace(&mut self.nat.primary, primary);
        let has_moved = self.table.is_leaf != was_leaf;
        if has_moved || former != primary {
            for place in 0..self.table.all().len() {
                if has_moved || [former, primary].contains(&Some(self.table.all()[place].name)) {
                    self.ping(place, Errand::Probe);
                }
            }
        }
        if has_moved {
            self.restart_search();
            self.walk();
        }
    }

    fn drop_spare_hubs(&mut self) {
        for place in (0..self.table.tree().len()).rev() {
            let hub = self.table.tree()[place].peer();
            if self.table.interest(&hub, false) == Interest::Refuses {
                self.send(hub.name, Draft::Bye { has_left: false });
                self.part(hub.name, Parting::Spare);
            }
        }
    }
}
