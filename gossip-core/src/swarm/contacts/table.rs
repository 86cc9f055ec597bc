//! The contacts by position, and the room for more.

use alloc::vec::Vec;
use core::ops::RangeInclusive;

use smallvec::SmallVec;

use super::contact::{Contact, Role};
use crate::Address;
use crate::id::ShortId;
use crate::swarm::subtree::{Name, Subtree};
use crate::swarm::wire::{Interest, Peer};
use crate::util::rng::Rng;

/// Numbers of contacts in a subtree that a member needs, wants and accepts.
pub(super) const NEEDED: usize = 2;
pub(crate) const WANTED: usize = 4;
const ACCEPTED: usize = 6;

/// Number of hubs that a leaf keeps.
pub(super) const HUBS: usize = 3;

/// Number of contacts in a subtree that may share a subnet, where there are others.
const PER_SUBNET: usize = 2;

/// Number of guests in a subtree. The only member of a subtree is needed by all in the next one, which has this many
/// less than once in a million.
const MAX_GUESTS: usize = 24;

/// Number of contacts in the tree from which on a member takes no guest.
const CROWDED: usize = 256;

/// Number of contacts by which the memory grows.
const STEP: usize = 4;

#[derive(Clone, Debug)]
pub(crate) struct Table<A> {
    own: Name,
    /// Whether this member is a leaf. Then its contacts in the tree are its hubs.
    pub(crate) is_leaf: bool,
    /// The rounds for which a leaf still trades its hubs for closer ones.
    pub(super) choosing_rounds: u8,
    max_leaves: usize,
    /// Those in the tree by position, and then the leaves by position.
    contacts: Vec<Contact<A>>,
    in_tree: usize,
}

impl<A: Address> Table<A> {
    pub(crate) fn new(own: Name, max_leaves: usize) -> Self {
        Self {
            own,
            is_leaf: false,
            choosing_rounds: 0,
            max_leaves,
            contacts: Vec::new(),
            in_tree: 0,
        }
    }

    pub(crate) fn all(&self) -> &[Contact<A>] {
        &self.contacts
    }

    pub(super) fn all_mut(&mut self) -> &mut [Contact<A>] {
        &mut self.contacts
    }

    /// Returns the contacts that take duties.
    pub(crate) fn tree(&self) -> &[Contact<A>] {
        &self.contacts[..self.in_tree]
    }

    pub(crate) fn leaves(&self) -> &[Contact<A>] {
        &self.contacts[self.in_tree..]
    }

    pub(crate) fn by_position(&self) -> impl ExactSizeIterator<Item = &Contact<A>> {
        let mut parts = [self.tree(), self.leaves()];
        (0..self.contacts.len()).map(move |_| {
            let rests = parts.iter_mut().filter(|part| !part.is_empty());
            let next = rests.min_by_key(|part| part[0].position());
            next.and_then(|part| part.split_off_first()).expect("the parts hold all contacts")
        })
    }

    /// Returns the place of the first contact in a span of positions that is the right one.
    fn find(
        &self,
        span: RangeInclusive<u64>,
        is_right: impl Fn(&Contact<A>) -> bool,
    ) -> Option<usize> {
        [(0, self.tree()), (self.in_tree, self.leaves())].into_iter().find_map(|(start, part)| {
            let first = part.partition_point(|contact| contact.position() < *span.start());
            let mut within = part[first..].iter().take_while(|it| it.position() <= *span.end());
            Some(start + first + within.position(&is_right)?)
        })
    }

    fn place(&self, name: Name) -> Option<usize> {
        self.find(name.position()..=name.position(), |_| true)
    }

    pub(crate) fn get(&self, name: Name) -> Option<&Contact<A>> {
        self.place(name).map(|place| &self.contacts[place])
    }

    pub(crate) fn get_mut(&mut self, name: Name) -> Option<&mut Contact<A>> {
        self.place(name).map(|place| &mut self.contacts[place])
    }

    /// Returns the name of the contact at an address.
    pub(super) fn at(&self, address: &A) -> Option<Name> {
        self.contacts
            .iter()
            .find(|contact| contact.address() == address)
            .map(|contact| contact.name)
    }

    /// Returns a contact with the short id of a datagram: the one at an address, or any.
    pub(crate) fn sender(&mut self, short: ShortId, at: Option<&A>) -> Option<&mut Contact<A>> {
        let [first, last] =
            [0, u32::MAX].map(|generation_tag| Name { short, generation_tag }.position());
        let place = self.find(first..=last, |it| at.is_none_or(|at| it.address() == at))?;
        Some(&mut self.contacts[place])
    }

    fn between(&self, span: RangeInclusive<u64>) -> &[Contact<A>] {
        let first = self.tree().partition_point(|contact| contact.position() < *span.start());
        let rest = &self.tree()[first..];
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

    /// Returns the set of subtrees with at least so many contacts that are neither silent nor stale.
    pub(super) fn filled(&self, least: usize) -> u64 {
        let (mut filled, mut last, mut count) = (0, Subtree::ALL, 0);
        for contact in
            self.tree().iter().filter(|contact| !contact.is_silent() && !contact.is_stale)
        {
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

    /// Returns the hub that pushes messages to this member, if it is a leaf: its closest relative that answers.
    pub(super) fn primary(&self) -> Option<Name> {
        let hubs = self.tree().iter().filter(|hub| !hub.is_silent());
        hubs.map(|hub| hub.name).min_by_key(|hub| self.own.distance(*hub))
    }

    pub(super) fn has_room_for_leaves(&self) -> bool {
        self.leaves().len() < self.max_leaves
    }

    /// Returns how much this member wants another one, which may be a leaf.
    pub(super) fn interest(&self, peer: &Peer<A>, is_leaf: bool) -> Interest {
        match (is_leaf, self.is_leaf) {
            (true, _) => self.interest_in_leaf(peer.name),
            (false, true) => self.interest_in_hub(peer),
            (false, false) => self.interest_in_tree(peer),
        }
    }

    /// Half of the room is for leaves that have no other hub to push to them.
    fn interest_in_leaf(&self, name: Name) -> Interest {
        let others =
            self.leaves().len() - usize::from(self.get(name).is_some_and(Contact::is_leaf));
        if others >= self.max_leaves || self.is_leaf && others >= HUBS {
            Interest::Refuses
        } else if self.is_leaf {
            // Leaves that reach each other are about to learn that they need not be leaves.
            Interest::Needs
        } else if others >= self.max_leaves / 2 {
            Interest::Tolerates
        } else {
            Interest::Accepts
        }
    }

    /// A new leaf looks for the closest hubs by XOR distance, which spreads the leaves. Later it only fills free
    /// places.
    fn interest_in_hub(&self, peer: &Peer<A>) -> Interest {
        let hubs = self.tree().iter().filter(|hub| !hub.is_silent());
        let distance = self.own.distance(peer.name);
        let closer = hubs.clone().filter(|hub| self.own.distance(hub.name) < distance);
        let is_late = self.choosing_rounds == 0 && self.get(peer.name).is_none();
        match count_rivals(closer, &peer.address, HUBS) {
            _ if is_late && count_rivals(hubs, &peer.address, HUBS) >= HUBS => Interest::Refuses,
            0 => Interest::Needs,
            1..HUBS => Interest::Wants,
            _ => Interest::Refuses,
        }
    }

    /// Goes by the other contacts in the subtree.
    fn interest_in_tree(&self, peer: &Peer<A>) -> Interest {
        let others = self.within(self.own.subtree_of(peer.name)).iter();
        let others = others.filter(|contact| contact.name != peer.name);
        let guests = others.clone().filter(|contact| contact.role == Role::Guest).count();
        let regulars = others.filter(|contact| contact.role == Role::Regular);
        match count_rivals(regulars, &peer.address, WANTED) {
            ..NEEDED => Interest::Needs,
            NEEDED..WANTED => Interest::Wants,
            WANTED..ACCEPTED => Interest::Accepts,
            _ if guests < MAX_GUESTS && self.in_tree < CROWDED => Interest::Tolerates,
            _ => Interest::Refuses,
        }
    }

    pub(super) fn insert(&mut self, contact: Contact<A>) {
        let (start, part) =
            if contact.is_leaf() { (self.in_tree, self.leaves()) } else { (0, self.tree()) };
        let place = start + part.partition_point(|other| other.position() < contact.position());
        if self.contacts.len() == self.contacts.capacity() {
            self.contacts.reserve_exact(STEP);
        }
        self.in_tree += usize::from(!contact.is_leaf());
        self.contacts.insert(place, contact);
    }

    pub(super) fn remove(&mut self, name: Name) -> Option<Contact<A>> {
        let contact = self.contacts.remove(self.place(name)?);
        self.in_tree -= usize::from(!contact.is_leaf());
        if self.contacts.capacity() > self.contacts.len() + STEP {
            self.contacts.shrink_to_fit();
        }
        Some(contact)
    }

    /// Gives a contact a role. Returns whether it has entered or left the tree by that.
    pub(super) fn set_role(&mut self, name: Name, role: Role) -> bool {
        let Some(place) = self.place(name) else { return false };
        self.contacts[place].role = role;
        let was_in_tree = place < self.in_tree;
        let has_changed = self.contacts[place].is_leaf() == was_in_tree;
        if has_changed {
            let contact = self.contacts.remove(place);
            self.in_tree -= usize::from(was_in_tree);
            self.insert(contact);
        }
        has_changed
    }

    pub(crate) fn take_all(&mut self) -> Vec<Contact<A>> {
        self.in_tree = 0;
        core::mem::take(&mut self.contacts)
    }
}

/// Returns how many contacts compete with a member at an address for some `wanted` places.
///
/// Of each subnet only a few count against a member from elsewhere. One from a full subnet gets a place only while the
/// others are too few.
fn count_rivals<'a, A: Address + 'a>(
    contacts: impl Iterator<Item = &'a Contact<A>>,
    address: &A,
    wanted: usize,
) -> usize {
    // The subnets of the contacts that count as independent.
    let (mut subnets, mut all) = (SmallVec::<[Option<u64>; 16]>::new(), 0);
    let has_room = |subnets: &[_], subnet: Option<u64>| {
        subnet.is_none() || subnets.iter().filter(|known| **known == subnet).count() < PER_SUBNET
    };
    for subnet in contacts.map(|contact| contact.address().subnet()) {
        all += 1;
        subnets.extend(has_room(&subnets, subnet).then_some(subnet));
    }
    match has_room(&subnets, address.subnet()) {
        true => subnets.len(),
        false if subnets.len() < wanted => all,
        false => usize::MAX,
    }
}
