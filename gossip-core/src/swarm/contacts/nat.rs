//! What a member learns of its own NAT, and whether it is a leaf.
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
use super::upkeep::MAX_PINGS;
use crate::swarm::event::Parting;
use crate::swarm::output::{Draft, Errand};
use crate::swarm::subtree::Name;
use crate::swarm::wire::{Fingerprint, Interest, NatInfo};
use crate::swarm::{Swarm, token};
use crate::{Address, Instant};

/// Number of contacts that show that a member is reachable if they agree on its address, and that it is not if they all
/// differ. Two prove neither: a symmetric NAT may choose a port twice, and a host may have IPv4 and IPv6.
const QUORUM: usize = 3;

/// Number of rounds in which a new leaf trades hubs for closer ones. Later a stranger could displace honest ones.
const CHOOSING_ROUNDS: u8 = 64;

/// Number of members that a member asks to ping it, to find out whether it is public.
const DIAL_BACKS: u8 = 3;

/// Time for which a member does not count as public after two contacts could not reach it. Its evidence may have been a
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
    /// The rounds for which a former leaf stays in the tree in any case. Each change pings all contacts, whose acks
    /// must not bring the next one.
    hold_off: u8,
    /// The hub that a leaf has last asked to push.
    primary: Option<Name>,
    /// When a contact may next make this member check all others.
    pub(super) next_revalidation: Instant,
    /// The contact that caused the last revalidation, if it had dropped this member.
    pub(super) dropped_by: Option<Name>,
}

impl Nat {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            public: None,
            doubted_until: now,
            pinged: [0; 8],
            dial_backs: DIAL_BACKS,
            hold_off: 0,
            primary: None,
            next_revalidation: now,
            dropped_by: None,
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
        if self.public.is_none() && !nat.is_contact && self.is_witness(now, from) {
            self.public = Some(nat.seen);
        }
    }

    /// Returns whether to have a member at an address ping this one.
    pub(super) fn take_dial_back(&mut self, now: Instant, from: &impl Address) -> bool {
        let is_due = self.public.is_none() && self.dial_backs > 0 && self.is_witness(now, from);
        self.dial_backs -= u8::from(is_due);
        is_due
    }

    pub(super) fn is_public_to<A>(&self, contact: &Contact<A>) -> bool {
        contact.nat.is_some_and(|nat| self.public == Some(nat.seen))
    }

    /// Notes that this member was unreachable, although it took itself for public.
    pub(super) fn doubt(&mut self, now: Instant) {
        if self.public.is_some() {
            self.doubted_until = now + DOUBT;
            self.reset();
        }
    }

    fn reset(&mut self) {
        self.public = None;
        self.ask_anew();
    }

    /// Prepares to find out whether this member is public, as it may be on another network.
    pub(super) fn ask_anew(&mut self) {
        self.dial_backs = DIAL_BACKS;
        // A filter that is three quarters full leaves few witnesses.
        if self.pinged.iter().map(|word| word.count_ones()).sum::<u32>() > 8 * 48 {
            self.pinged = [0; 8];
        }
    }
}

impl<A: Address> Swarm<A> {
    /// Returns whether this member is a *leaf*: only public members can talk to it, as behind a symmetric NAT. It then
    /// keeps about three of them as its *hubs*, which publish for it and push all messages to it.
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

    /// Returns whether a member that hears of this one from a third can reach it, or `None` if the contacts that have
    /// answered are too few to tell. Anybody can be a leaf many times over, so a hub does not ask its leaves.
    pub(super) fn reachability(&self) -> Option<bool> {
        let witnesses = if self.table.is_leaf { self.table.all() } else { self.table.tree() };
        let fresh = witnesses.iter().filter(|contact| !contact.is_stale);
        let mut addresses: SmallVec<[u16; 256]> =
            fresh.filter_map(|contact| Some(contact.nat?.seen.0)).collect();
        addresses.sort_unstable();
        let groups = || addresses.chunk_by(u16::eq);
        let distinct = groups().count();
        if groups().any(|group| group.len() >= QUORUM) || addresses.len() >= 2 * distinct.max(1) {
            Some(true)
        } else if distinct >= QUORUM {
            Some(false)
        } else {
            self.nat.public.map(|_| true)
        }
    }

    /// Does a round's share: a public address that no contact reports any more is forgotten.
    pub(super) fn review_nat(&mut self) {
        let contacts = self.table.all();
        if self.nat.public.is_some()
            && !contacts.is_empty()
            && !contacts.iter().any(|contact| self.nat.is_public_to(contact))
        {
            self.nat.reset();
        }
        self.nat.hold_off = self.nat.hold_off.saturating_sub(1);
        self.table.choosing_rounds = self.table.choosing_rounds.saturating_sub(1);
        self.update_leaf_status(false);
    }

    /// Enters or leaves the tree, after a report of a contact or after an attempt that `has_failed`.
    ///
    /// A member leaves only once all contacts have had their say. Older releases serve no leaves, so a member with such
    /// a contact stays in the tree.
    pub(super) fn update_leaf_status(&mut self, has_failed: bool) {
        let (was_leaf, tree) = (self.table.is_leaf, self.table.tree());
        let is_unreachable = match self.reachability() {
            Some(is_reachable) => !is_reachable,
            None => was_leaf || has_failed && self.table.leaves().is_empty(),
        };
        self.table.is_leaf = is_unreachable
            && self.nat.hold_off == 0
            && tree.iter().all(|contact| contact.nat.is_some() && (was_leaf || !contact.is_stale));
        match (was_leaf, self.table.is_leaf) {
            (false, true) => self.table.choosing_rounds = CHOOSING_ROUNDS,
            (true, false) => self.nat.hold_off = MAX_PINGS,
            _ => {}
        }
        if self.table.is_leaf {
            self.drop_spare_hubs();
        }
        let primary = self.table.is_leaf.then(|| self.table.primary()).flatten();
        let former = core::mem::replace(&mut self.nat.primary, primary);
        let has_moved = self.table.is_leaf != was_leaf;
        if has_moved || former != primary {
            for place in 0..self.table.all().len() {
                if has_moved || [former, primary].contains(&Some(self.table.all()[place].name)) {
                    self.ping_out_of_turn(place, Errand::Probe);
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
