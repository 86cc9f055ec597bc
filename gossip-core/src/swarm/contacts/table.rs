//! The contacts by position, and the room for more.

use alloc::vec::Vec;
use core::ops::RangeInclusive;

use smallvec::SmallVec;

use super::contact::Contact;
use crate::Address;
use crate::id::ShortId;
use crate::rng::Rng;
use crate::swarm::subtree::{Name, Subtree};
use crate::swarm::wire::{Interest, Peer};

/// Numbers of contacts in a subtree that a member needs, wants and accepts.
pub(super) const NEEDED: usize = 2;
pub(crate) const WANTED: usize = 4;
const ACCEPTED: usize = 6;

/// Number of contacts in a subtree that may share a subnet, where there are others.
const PER_SUBNET: usize = 2;

/// Number of guests in a subtree. The only member of a subtree is needed by all in the next one, which has this many
/// less than once in a million.
const MAX_GUESTS: usize = 24;

/// Number of contacts from which on a member takes no guest.
const CROWDED: usize = 256;

/// Number of contacts by which the memory grows.
const STEP: usize = 4;

#[derive(Clone, Debug)]
pub(crate) struct Table<A> {
    own: Name,
    contacts: Vec<Contact<A>>,
}

impl<A: Address> Table<A> {
    pub(crate) fn new(own: Name) -> Self {
        Self { own, contacts: Vec::new() }
    }

    pub(crate) fn all(&self) -> &[Contact<A>] {
        &self.contacts
    }

    pub(super) fn all_mut(&mut self) -> &mut [Contact<A>] {
        &mut self.contacts
    }

    fn place(&self, name: Name) -> Result<usize, usize> {
        self.contacts.binary_search_by_key(&name.position(), Contact::position)
    }

    pub(crate) fn get(&self, name: Name) -> Option<&Contact<A>> {
        self.place(name).ok().map(|place| &self.contacts[place])
    }

    pub(crate) fn get_mut(&mut self, name: Name) -> Option<&mut Contact<A>> {
        self.place(name).ok().map(|place| &mut self.contacts[place])
    }

    /// Returns the name of the contact at an address.
    pub(super) fn at(&self, address: &A) -> Option<Name> {
        self.contacts
            .iter()
            .find(|contact| contact.address() == address)
            .map(|contact| contact.name)
    }

    /// Returns the contact that sent a datagram.
    pub(crate) fn sender(&mut self, short: ShortId, address: &A) -> Option<&mut Contact<A>> {
        let first = self.contacts.partition_point(|contact| contact.name.short < short);
        let mut namesakes =
            self.contacts[first..].iter_mut().take_while(|contact| contact.name.short == short);
        namesakes.find(|contact| contact.address() == address)
    }

    fn between(&self, span: RangeInclusive<u64>) -> &[Contact<A>] {
        let first = self.contacts.partition_point(|contact| contact.position() < *span.start());
        let rest = &self.contacts[first..];
        &rest[..rest.partition_point(|contact| contact.position() <= *span.end())]
    }

    pub(crate) fn within(&self, subtree: Subtree) -> &[Contact<A>] {
        self.between(self.own.span(subtree))
    }

    /// Returns the contacts in all subtrees from a level on.
    pub(crate) fn below(&self, level: u8) -> &[Contact<A>] {
        self.between(self.own.below(level))
    }

    /// Returns the subtrees with contacts from a level on, the largest first.
    pub(crate) fn subtrees(&self, level: u8) -> impl Iterator<Item = Subtree> + use<A> {
        let bit = |contact: &Contact<A>| 1 << self.own.subtree_of(contact.name).0;
        let mut rest = self.below(level).iter().fold(0_u128, |set, contact| set | bit(contact));
        core::iter::from_fn(move || {
            let first = Subtree(rest.trailing_zeros() as u8);
            rest &= rest.checked_sub(1)?;
            Some(first)
        })
    }

    /// Returns the set of subtrees with at least so many contacts that are not silent.
    pub(super) fn filled(&self, least: usize) -> u64 {
        let (mut filled, mut last, mut count) = (0, Subtree::ALL, 0);
        for contact in self.contacts.iter().filter(|contact| !contact.is_silent()) {
            let subtree = self.own.subtree_of(contact.name);
            (last, count) = (subtree, if subtree == last { count + 1 } else { 1 });
            filled |= if count == least { subtree.bit() } else { 0 };
        }
        filled
    }

    /// Returns a random contact from a level on: one that owes no answer, if there is any.
    pub(crate) fn draw(&self, rng: &mut Rng, level: u8) -> Option<Name> {
        let contacts = self.below(level);
        let (before, behind) = contacts.split_at(rng.below(contacts.len()));
        let reliable = behind.iter().chain(before).find(|contact| contact.debts() == 0);
        reliable.or(behind.first()).map(|contact| contact.name)
    }

    /// Returns how much this member wants another one, by the other contacts in its subtree.
    pub(super) fn interest(&self, peer: &Peer<A>) -> Interest {
        let contacts = self.within(self.own.subtree_of(peer.name));
        let (mut guests, mut regulars) = (0, 0);
        // The subnets of the contacts that count as independent.
        let mut subnets = SmallVec::<[Option<u64>; 16]>::new();
        let has_room = |subnets: &[_], address: &A| {
            let subnet = address.subnet();
            subnet.is_none()
                || subnets.iter().filter(|known| **known == subnet).count() < PER_SUBNET
        };
        for contact in contacts {
            if contact.name == peer.name {
                // Anybody can claim a name. If the member has moved, its old address falls silent first.
                if *contact.address() != peer.address {
                    return Interest::Refuses;
                }
            } else if contact.is_guest {
                guests += 1;
            } else {
                regulars += 1;
                subnets.extend(
                    has_room(&subnets, contact.address()).then(|| contact.address().subnet()),
                );
            }
        }
        let count = match has_room(&subnets, &peer.address) {
            true => subnets.len(),
            false if subnets.len() < WANTED => regulars,
            false => ACCEPTED,
        };
        match count {
            ..NEEDED => Interest::Needs,
            NEEDED..WANTED => Interest::Wants,
            WANTED..ACCEPTED => Interest::Accepts,
            _ if guests < MAX_GUESTS && self.contacts.len() < CROWDED => Interest::Tolerates,
            _ => Interest::Refuses,
        }
    }

    pub(super) fn insert(&mut self, peer: Peer<A>) {
        let Err(place) = self.place(peer.name) else { return };
        if self.contacts.len() == self.contacts.capacity() {
            self.contacts.reserve_exact(STEP);
        }
        self.contacts.insert(place, Contact::new(peer));
    }

    pub(super) fn remove(&mut self, name: Name) -> Option<Contact<A>> {
        let contact = self.contacts.remove(self.place(name).ok()?);
        if self.contacts.capacity() > self.contacts.len() + STEP {
            self.contacts.shrink_to_fit();
        }
        Some(contact)
    }

    pub(crate) fn pop(&mut self) -> Option<Contact<A>> {
        self.contacts.pop()
    }
}
