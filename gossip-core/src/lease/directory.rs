//! The node-owned keys in which members announce their seats and leases.
//!
//! Safety depends on neither, provided that the seats are configured correctly. Voters use the seat keys to detect a
//! conflict, but only as a best effort, because a key may not have arrived.

use alloc::collections::BTreeSet;
use alloc::string::ToString;
use core::str::FromStr;

use smallvec::SmallVec;

use super::Seat;
use crate::keys::store::reserved::HOLDER_PREFIX;
use crate::{Address, CommandError, Instant, KeyEvent, Member, Node, NodeId, Scope};

/// The key of a seat. Its value is like `0/3`.
const SEAT_KEY: &[u8] = b"gossip/seat";

/// The members that have announced a seat. It saves a scan of all members for each request.
#[derive(Clone, Debug)]
pub(super) struct Directory(BTreeSet<NodeId>);

impl Directory {
    pub(super) fn new<A: Address>(node: &Node<A>) -> Self {
        let ids = node.members().map(Member::id);
        Self(ids.filter(|id| seat_of(node, id).is_some()).collect())
    }

    pub(super) fn on_key<A: Address>(&mut self, node: &Node<A>, event: &KeyEvent) {
        let owner = match event {
            KeyEvent::Changed { owner: Some(owner), key }
            | KeyEvent::Removed { owner: Some(owner), key }
                if **key == *SEAT_KEY =>
            {
                owner
            }
            KeyEvent::Voided { owner } => owner,
            _ => return,
        };
        if seat_of(node, owner).is_some() {
            self.0.insert(*owner);
        } else {
            self.0.remove(owner);
        }
    }

    /// Iterates over the live members with a seat.
    pub(super) fn seats<A: Address>(&self, node: &Node<A>) -> impl Iterator<Item = (NodeId, Seat)> {
        let is_live = |id: &&NodeId| node.member(id).is_some_and(|it| it.status().is_live());
        self.0.iter().filter(is_live).filter_map(|id| Some((*id, seat_of(node, id)?)))
    }

    /// Returns the greatest count that any known member has announced, dead ones included.
    pub(super) fn count<A: Address>(&self, node: &Node<A>) -> usize {
        self.0.iter().filter_map(|id| seat_of(node, id)).map(Seat::count).max().unwrap_or(0)
    }
}

/// Announces this node's seat, unless its key is already correct.
pub(super) fn announce_seat<A: Address>(
    node: &mut Node<A>,
    now: Instant,
    seat: Seat,
) -> Result<(), CommandError> {
    if seat_of(node, &node.local().id()) == Some(seat) {
        return Ok(());
    }
    node.set_key(now, Scope::Own, SEAT_KEY, seat.to_string().as_bytes(), None)
}

/// Sets this node's holder key, or deletes it if `term` is `None`. Errors are ignored, because the key is only a hint.
pub(super) fn announce_holder<A: Address>(
    node: &mut Node<A>,
    now: Instant,
    name: &str,
    term: Option<u64>,
) {
    let key = holder_key(name);
    _ = match term {
        Some(term) => node.set_key(now, Scope::Own, &key, term.to_string().as_bytes(), None),
        None => node.remove_key(now, Scope::Own, &key).map(drop),
    };
}

/// Returns whether this node has a holder key for a lease.
pub(super) fn is_announced<A: Address>(node: &Node<A>, name: &str) -> bool {
    node.keys().get(&node.local().id(), &holder_key(name)).is_some()
}

pub(super) fn holder<A: Address>(node: &Node<A>, name: &str) -> Option<(NodeId, u64)> {
    let key = holder_key(name);
    let ids = node.live_members().map(Member::id);
    // A former holder's key may still be there, but has a smaller term.
    ids.filter_map(|id| Some((id, parse(node, &id, &key)?))).max_by_key(|&(_, term)| term)
}

/// Returns the name of the lease that a key announces.
pub(super) fn lease_of(key: &[u8]) -> Option<&str> {
    str::from_utf8(key.strip_prefix(HOLDER_PREFIX)?).ok()
}

fn holder_key(name: &str) -> SmallVec<u8, 128> {
    HOLDER_PREFIX.iter().copied().chain(name.bytes()).collect()
}

fn seat_of<A: Address>(node: &Node<A>, member: &NodeId) -> Option<Seat> {
    parse(node, member, SEAT_KEY)
}

fn parse<A: Address, T: FromStr>(node: &Node<A>, owner: &NodeId, key: &[u8]) -> Option<T> {
    str::from_utf8(node.keys().get(owner, key)?.value).ok()?.parse().ok()
}
