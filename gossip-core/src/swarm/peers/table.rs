//! The routing table: the peers by position, and the limits on their number.
//!
//! Peers are sorted by position, so each subtree is a slice. The table enforces no limit when it inserts. Instead it
//! computes an [`Interest`], and the [handshake](super::handshake) adds and removes peers by the interests of both
//! sides.

use alloc::vec::Vec;
use core::ops::RangeInclusive;

use smallvec::SmallVec;

use super::contact::{Contact, Role};
use crate::Address;
use crate::id::ShortId;
use crate::swarm::subtree::{Name, Subtree};
use crate::swarm::wire::{Interest, PeerInfo};
use crate::util::rng::Rng;

/// Numbers of peers in a subtree that a member needs, wants and accepts.
///
/// With four, a crash of half of all members silences one subtree in sixteen. Each further peer costs memory and
/// keep-alives in every subtree. The places above `WANTED` are those that newcomers find at older members.
pub(super) const NEEDED: usize = 2;
pub(crate) const WANTED: usize = 4;
const ACCEPTED: usize = 6;

/// Number of hubs that a leaf keeps. It gets messages while one of them lives, and takes a place at each.
pub(super) const HUBS: usize = 3;

/// Number of peers in a subtree that may share a subnet, where there are others. With [`WANTED`] or more, an attacker
/// with one subnet could fill a subtree.
const MAX_PER_SUBNET: usize = 2;

/// Maximum number of overflow peers in a subtree. A subtree's only member is needed by every member of the sibling
/// subtree, which is this large less than once in a million.
const MAX_OVERFLOW: usize = 24;

/// Number of peers in the tree at which a member stops taking overflow peers. Anybody can claim to need it, so this
/// bounds the table.
const OVERFLOW_CUTOFF: usize = 256;

/// Number of peers by which the capacity grows. Doubling would waste much of an idle member's few KiB.
const GROWTH_STEP: usize = 4;

#[derive(Clone, Debug)]
pub(crate) struct RoutingTable<A> {
    own: Name,
    /// Whether this member is a leaf. Then its peers in the tree are its hubs.
    pub(crate) is_leaf: bool,
    /// The rounds for which a leaf still trades its hubs for closer ones.
    pub(super) hub_selection_rounds: u8,
    max_leaves: usize,
    /// The first `in_tree` peers are in the tree, and the rest are leaves. Each group is sorted by position.
    peers: Vec<Contact<A>>,
    in_tree: usize,
}

impl<A: Address> RoutingTable<A> {
    pub(crate) fn new(own: Name, max_leaves: usize) -> Self {
        Self {
            own,
            is_leaf: false,
            hub_selection_rounds: 0,
            max_leaves,
            peers: Vec::new(),
            in_tree: 0,
        }
    }

    pub(crate) fn all(&self) -> &[Contact<A>] {
        &self.peers
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.peers.is_empty()
    }

    pub(super) fn all_mut(&mut self) -> &mut [Contact<A>] {
        &mut self.peers
    }

    /// Returns the peers that can be delegates, which are all but the leaves.
    pub(crate) fn tree(&self) -> &[Contact<A>] {
        &self.peers[..self.in_tree]
    }

    pub(crate) fn leaves(&self) -> &[Contact<A>] {
        &self.peers[self.in_tree..]
    }

    pub(crate) fn by_position(&self) -> impl ExactSizeIterator<Item = &Contact<A>> {
        let mut parts = [self.tree(), self.leaves()];
        (0..self.peers.len()).map(move |_| {
            let rests = parts.iter_mut().filter(|part| !part.is_empty());
            let next = rests.min_by_key(|part| part[0].position());
            next.and_then(|part| part.split_off_first()).expect("the parts hold all peers")
        })
    }

    /// Returns the index of the first peer in a span of positions that matches a predicate.
    fn find(
        &self,
        span: RangeInclusive<u64>,
        predicate: impl Fn(&Contact<A>) -> bool,
    ) -> Option<usize> {
        [(0, self.tree()), (self.in_tree, self.leaves())].into_iter().find_map(|(start, part)| {
            let first = part.partition_point(|peer| peer.position() < *span.start());
            let mut within = part[first..].iter().take_while(|it| it.position() <= *span.end());
            Some(start + first + within.position(&predicate)?)
        })
    }

    fn index_of(&self, name: Name) -> Option<usize> {
        self.find(name.position()..=name.position(), |_| true)
    }

    pub(crate) fn get(&self, name: Name) -> Option<&Contact<A>> {
        self.peers.get(self.index_of(name)?)
    }

    pub(crate) fn get_mut(&mut self, name: Name) -> Option<&mut Contact<A>> {
        self.index_of(name).map(|index| &mut self.peers[index])
    }

    /// Returns the name of the peer at an address.
    pub(super) fn name_at(&self, address: &A) -> Option<Name> {
        self.peers.iter().find(|peer| peer.address() == address).map(|peer| peer.name)
    }

    /// Returns a peer with the short id of a datagram: the one at an address, or any.
    pub(crate) fn find_sender(
        &mut self,
        short: ShortId,
        at: Option<&A>,
    ) -> Option<&mut Contact<A>> {
        let [first, last] =
            [0, u32::MAX].map(|generation_tag| Name { short, generation_tag }.position());
        let index = self.find(first..=last, |it| at.is_none_or(|at| it.address() == at))?;
        Some(&mut self.peers[index])
    }

    fn in_span(&self, span: RangeInclusive<u64>) -> &[Contact<A>] {
        let first = self.tree().partition_point(|peer| peer.position() < *span.start());
        let rest = &self.tree()[first..];
        &rest[..rest.partition_point(|peer| peer.position() <= *span.end())]
    }

    pub(crate) fn in_subtree(&self, subtree: Subtree) -> &[Contact<A>] {
        self.in_span(self.own.span(subtree))
    }

    /// Returns the peers in all subtrees from a level on.
    pub(crate) fn below(&self, level: u8) -> &[Contact<A>] {
        self.in_span(self.own.below(level))
    }

    /// Returns the subtrees with peers from a level on, the largest first.
    pub(crate) fn subtrees(&self, level: u8) -> impl Iterator<Item = Subtree> + use<A> {
        let bit = |peer: &Contact<A>| 1 << self.own.subtree_of(peer.name).0;
        let mut rest = self.below(level).iter().fold(0_u128, |set, peer| set | bit(peer));
        core::iter::from_fn(move || {
            let first = Subtree(rest.trailing_zeros() as u8);
            rest &= rest.checked_sub(1)?;
            Some(first)
        })
    }

    /// Returns the bit set of the subtrees with `least` or more peers that are neither silent nor stale.
    pub(super) fn filled_subtrees(&self, least: usize) -> u64 {
        let mut filled = 0;
        let mut last = Subtree::ALL;
        let mut count = 0;
        for peer in self.tree().iter().filter(|peer| !peer.is_silent() && !peer.is_stale) {
            let subtree = self.own.subtree_of(peer.name);
            count = if subtree == last { count + 1 } else { 1 };
            last = subtree;
            if count == least {
                filled |= subtree.bit();
            }
        }
        filled
    }

    /// Returns a random peer from a level on, preferably one that has missed no ack.
    pub(crate) fn choose_random(&self, rng: &mut Rng, level: u8) -> Option<Name> {
        let peers = self.below(level);
        let (before, after) = peers.split_at(rng.below(peers.len()));
        let reliable = after.iter().chain(before).find(|peer| peer.missed_acks() == 0);
        reliable.or(after.first()).map(|peer| peer.name)
    }

    /// Returns the hub that pushes messages to this member, if it is a leaf: the closest one that answers.
    pub(super) fn primary_hub(&self) -> Option<Name> {
        let hubs = self.tree().iter().filter(|hub| !hub.is_silent());
        hubs.map(|hub| hub.name).min_by_key(|hub| self.own.distance(*hub))
    }

    pub(super) fn has_room_for_leaves(&self) -> bool {
        self.leaves().len() < self.max_leaves
    }

    /// Returns how much this member wants another one, which may be a leaf.
    pub(super) fn interest(&self, peer: &PeerInfo<A>, is_leaf: bool) -> Interest {
        match (is_leaf, self.is_leaf) {
            (true, _) => self.interest_in_leaf(peer.name),
            (false, true) => self.interest_in_hub(peer),
            (false, false) => self.interest_in_tree(peer),
        }
    }

    /// Half of the capacity is reserved for leaves that need this member as their primary hub.
    fn interest_in_leaf(&self, name: Name) -> Interest {
        let others =
            self.leaves().len() - usize::from(self.get(name).is_some_and(Contact::is_leaf));
        if others >= self.max_leaves || (self.is_leaf && others >= HUBS) {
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

    /// A new leaf looks for the closest hubs by XOR distance, which spreads the leaves. Later it only fills free slots.
    fn interest_in_hub(&self, peer: &PeerInfo<A>) -> Interest {
        let hubs = self.tree().iter().filter(|hub| !hub.is_silent());
        let distance = self.own.distance(peer.name);
        let closer = hubs.clone().filter(|hub| self.own.distance(hub.name) < distance);
        let is_late = self.hub_selection_rounds == 0 && self.get(peer.name).is_none();
        // An attacker could choose close names to displace the hubs of an established leaf.
        if is_late && count_competing(hubs, &peer.address, HUBS) >= HUBS {
            return Interest::Refuses;
        }
        match count_competing(closer, &peer.address, HUBS) {
            // The closest hub becomes the primary one, which pushes.
            0 => Interest::Needs,
            1..HUBS => Interest::Wants,
            _ => Interest::Refuses,
        }
    }

    /// Depends on the number of other peers in the subtree.
    fn interest_in_tree(&self, peer: &PeerInfo<A>) -> Interest {
        let others = self.in_subtree(self.own.subtree_of(peer.name)).iter();
        let others = others.filter(|other| other.name != peer.name);
        let overflow = others.clone().filter(|peer| peer.role == Role::Overflow).count();
        let regulars = others.filter(|peer| peer.role == Role::Regular);
        match count_competing(regulars, &peer.address, WANTED) {
            ..NEEDED => Interest::Needs,
            NEEDED..WANTED => Interest::Wants,
            WANTED..ACCEPTED => Interest::Accepts,
            _ if overflow < MAX_OVERFLOW && self.in_tree < OVERFLOW_CUTOFF => Interest::Tolerates,
            _ => Interest::Refuses,
        }
    }

    pub(super) fn insert(&mut self, peer: Contact<A>) {
        let (start, part) =
            if peer.is_leaf() { (self.in_tree, self.leaves()) } else { (0, self.tree()) };
        let index = start + part.partition_point(|other| other.position() < peer.position());
        if self.peers.len() == self.peers.capacity() {
            self.peers.reserve_exact(GROWTH_STEP);
        }
        self.in_tree += usize::from(!peer.is_leaf());
        self.peers.insert(index, peer);
    }

    pub(super) fn remove(&mut self, name: Name) -> Option<Contact<A>> {
        let peer = self.peers.remove(self.index_of(name)?);
        self.in_tree -= usize::from(!peer.is_leaf());
        if self.peers.capacity() > self.peers.len() + GROWTH_STEP {
            self.peers.shrink_to_fit();
        }
        Some(peer)
    }

    /// Sets a peer's role, and returns whether the peer has thereby entered or left the tree.
    pub(super) fn set_role(&mut self, name: Name, role: Role) -> bool {
        let Some(index) = self.index_of(name) else { return false };
        self.peers[index].role = role;
        let was_in_tree = index < self.in_tree;
        let has_changed = self.peers[index].is_leaf() == was_in_tree;
        if has_changed {
            let peer = self.peers.remove(index);
            self.in_tree -= usize::from(was_in_tree);
            self.insert(peer);
        }
        has_changed
    }

    pub(crate) fn take_all(&mut self) -> Vec<Contact<A>> {
        self.in_tree = 0;
        core::mem::take(&mut self.peers)
    }
}

/// Returns how many peers compete with a member at an address for `wanted` slots.
///
/// At most [`MAX_PER_SUBNET`] peers per subnet count against a member from another subnet. A member from a full subnet
/// gets a slot only while there are too few independent peers.
fn count_competing<'a, A: Address + 'a>(
    peers: impl Iterator<Item = &'a Contact<A>>,
    address: &A,
    wanted: usize,
) -> usize {
    // The subnets of the peers that count as independent.
    let mut subnets = SmallVec::<Option<u64>, 16>::new();
    let mut all = 0;
    let has_room = |subnets: &[_], subnet: Option<u64>| {
        subnet.is_none()
            || subnets.iter().filter(|known| **known == subnet).count() < MAX_PER_SUBNET
    };
    for subnet in peers.map(|peer| peer.address().subnet()) {
        all += 1;
        if has_room(&subnets, subnet) {
            subnets.push(subnet);
        }
    }
    if has_room(&subnets, address.subnet()) {
        subnets.len()
    } else if subnets.len() < wanted {
        all
    } else {
        usize::MAX
    }
}
