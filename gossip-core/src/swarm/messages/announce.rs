//! Announcements (haves), which find a subtree that delegation missed long before anti-entropy would.

use core::time::Duration;

use super::delegate::Delegation;
use crate::journal::Host;
use crate::journal::message::Have;
use crate::swarm::Swarm;
use crate::swarm::output::Draft;
use crate::swarm::subtree::{Name, Subtree};
use crate::util::deadline::Deadlines;
use crate::{Address, Instant};

/// Number of scheduled announcements, which bounds their memory. Anti-entropy covers any excess, but more slowly.
const MAX_ANNOUNCEMENTS: usize = 1 << 14;

/// A scheduled have for a subtree. It covers all earlier messages of its origin.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Announcement {
    sequence: u64,
    /// The peer that has already been sent the message or a have.
    informed: Option<Name>,
    /// The last message that has arrived since, and its informed peer. It gets an announcement of its own.
    next: Option<(u64, Option<Name>)>,
}

pub(crate) type Announcements = Deadlines<(Name, Subtree), Announcement>;

impl<A: Address> Swarm<A> {
    /// Returns the time in which a message passes through the swarm at its present load.
    pub(super) fn reorder_delay(&self) -> Duration {
        self.state.reorder_delay() + self.journal.lag.get(self.state.now)
    }

    pub(super) fn schedule_announcement(
        &mut self,
        delegation: Delegation,
        informed: Option<Name>,
        at: Instant,
    ) {
        let Delegation { origin, sequence, subtree } = delegation;
        if let Some(announcement) = self.announcements.get_mut(&(origin, subtree)) {
            announcement.next = announcement.next.max(Some((sequence, informed)));
        } else if self.announcements.len() < MAX_ANNOUNCEMENTS {
            self.announcements.set(
                (origin, subtree),
                at,
                Announcement { sequence, informed, next: None },
            );
        }
    }

    /// Announces a message to another peer of a subtree, once the `informed` peer has had time to forward it.
    pub(super) fn announce_later(&mut self, delegation: Delegation, informed: Name) {
        let has_other_peers = self.table.in_subtree(delegation.subtree).len() > 1;
        if has_other_peers {
            self.schedule_announcement(
                delegation,
                Some(informed),
                self.state.now + self.reorder_delay(),
            );
        }
    }

    /// Announces a fetched message to the subtrees from `level` on, so that repairs also spread along a tree.
    pub(super) fn announce_below(&mut self, origin: Name, sequence: u64, level: u8) {
        for subtree in self.table.subtrees(level) {
            self.schedule_announcement(
                Delegation { origin, sequence, subtree },
                None,
                self.state.now,
            );
        }
    }

    /// Sends the haves that are due. Haves are not acknowledged, so a subtree that was sent no copy gets two.
    pub(crate) fn send_announcements(&mut self) {
        let now = self.state.now;
        let later = now + self.reorder_delay();
        while let Some(((origin, subtree), announcement)) = self.announcements.pop(now) {
            let Announcement { sequence, informed, next } = announcement;
            let delegation = Delegation { origin, sequence, subtree };
            let mut repeat = None;
            if subtree == Subtree::LEAVES {
                self.announce_to_leaves(origin, sequence);
            } else {
                // Any large bound will do, because the turn is taken modulo the number of peers.
                let turn = self.rng.below(1 << 16) as u64;
                let Some(to) = self.choose_delegate(delegation, turn, false, informed) else {
                    continue;
                };
                self.send(to, Draft::Have { origin, sequence, level: subtree.depth() });
                repeat = informed.is_none().then_some((sequence, Some(to)));
            }
            if let Some((sequence, informed)) = next.or(repeat) {
                // An informed peer gets time to spread the message first. `LEAVES` is always scheduled with
                // `Some(from)`, so the hub that pushes to a leaf gets that time too.
                let at = if informed.is_some() { later } else { now };
                self.schedule_announcement(Delegation { sequence, ..delegation }, informed, at);
            }
        }
    }

    /// Handles a peer's announcement of a message.
    pub(crate) fn on_have(&mut self, from: Name, level: u8, have: Have) {
        if have.origin != self.name {
            let request = self.journal.on_have(&mut self.state, have, from, Duration::ZERO);
            self.send_repair(from, request);
            self.mark_missing_below(have.origin, level);
        }
    }

    /// Records that the subtrees from `level` on probably lack the same messages of an origin as this member.
    pub(super) fn mark_missing_below(&mut self, origin: Name, level: u8) {
        if let Some(want) = self.journal.wants.get_mut(&origin) {
            want.level = want.level.min(level);
        }
    }
}
