//! Messages for leaves, which are outside the tree. One hub pushes each message to a leaf, and the others announce it
//! a little later, in case that one has failed.

use super::delegate::{Delegation, direct_packet, packet_id};
use crate::Address;
use crate::swarm::Swarm;
use crate::swarm::output::Draft;
use crate::swarm::peers::contact::{Contact, Role};
use crate::swarm::subtree::{LEVELS, Name, Subtree};

/// The level of a copy for a leaf: the deepest level except `LEVELS`, which marks a response to a request.
pub(super) const LEAF_LEVEL: u8 = LEVELS - 1;

impl<A: Address> Swarm<A> {
    /// Forwards a new message to the leaves. `from` is the peer that sent it, or this member.
    pub(super) fn push_to_leaves(&mut self, origin: Name, sequence: u64, from: Name) {
        let now = self.state.now;
        if self.table.leaves().is_empty() {
            return;
        }
        let Some(kept) = self.kept(origin, sequence) else { return };
        let mut packet = direct_packet(now, origin, kept);
        packet.id.level = LEAF_LEVEL;
        let is_served =
            |leaf: &&Contact<A>| leaf.role == Role::Leaf && ![origin, from].contains(&leaf.name);
        // A publisher's backpressure comes from its own copies. Without a tree, those are the copies for its fastest
        // leaf.
        let mut fastest = None;
        if origin == self.name && self.table.tree().is_empty() {
            let leaves = self.table.leaves().iter().filter(is_served).map(|leaf| leaf.name);
            fastest = leaves.min_by_key(|leaf| self.sender.cost(now, *leaf).of(packet.is_bulk()));
        }
        for index in 0..self.table.leaves().len() {
            let leaf = &self.table.leaves()[index];
            if !is_served(&leaf) {
                continue;
            }
            let to = leaf.name;
            packet.is_own = fastest == Some(to);
            // Delegations come first: whole subtrees wait for them, whereas a leaf can request what it lacks.
            let is_queued = !self.sender.is_half_full() && self.push(to, packet);
            self.state.stats.broadcast.not_passed_on += u64::from(!is_queued);
        }
        let delegation = Delegation { origin, sequence, subtree: Subtree::LEAVES };
        self.schedule_announcement(delegation, Some(from), now + self.reorder_delay());
    }

    /// Announces a message to the leaves that should have it from other hubs.
    pub(super) fn announce_to_leaves(&mut self, origin: Name, sequence: u64) {
        for index in 0..self.table.leaves().len() {
            let leaf = &self.table.leaves()[index];
            if leaf.role == Role::Standby && leaf.name != origin {
                self.send_to(leaf.info(), Draft::Have { origin, sequence, level: LEVELS });
            }
        }
    }

    /// Returns whether a leaf has yet to acknowledge a message.
    pub(super) fn awaits_leaf_ack(&self, origin: Name, sequence: u64) -> bool {
        let id = packet_id(origin, sequence, LEAF_LEVEL);
        self.table.leaves().iter().any(|leaf| self.sender.is_outstanding(leaf.name, id))
    }
}
