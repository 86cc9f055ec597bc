//! Checks: the names of messages, which find a subtree that delegation missed long before anti-entropy would.

use core::time::Duration;

use super::delegate::Delegation;
use crate::journal::Host;
use crate::journal::message::Have;
use crate::swarm::Swarm;
use crate::swarm::output::Draft;
use crate::swarm::subtree::{Name, Subtree};
use crate::util::deadline::Deadlines;
use crate::{Address, Instant};

/// Number of checks that wait. Anti-entropy stands in for more.
const MAX_CHECKS: usize = 1 << 14;

/// A name that a subtree is to hear. One stands for all earlier messages of its origin.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Check {
    sequence: u64,
    /// The contact that has had the message or its name.
    told: Option<Name>,
    /// The last message that has come since, and its contact. It gets a check of its own.
    next: Option<(u64, Option<Name>)>,
}

pub(crate) type Checks = Deadlines<(Name, Subtree), Check>;

impl<A: Address> Swarm<A> {
    /// Returns the time in which a message passes through the swarm at its present load.
    pub(super) fn reorder_delay(&self) -> Duration {
        self.state.reorder_delay() + self.journal.lag.get(self.state.now)
    }

    pub(super) fn plan(&mut self, delegation: Delegation, told: Option<Name>, at: Instant) {
        let Delegation { origin, sequence, subtree } = delegation;
        if let Some(check) = self.checks.get_mut(&(origin, subtree)) {
            check.next = check.next.max(Some((sequence, told)));
        } else if self.checks.len() < MAX_CHECKS {
            self.checks.set((origin, subtree), at, Check { sequence, told, next: None });
        }
    }

    /// Names a message to another contact of a subtree, once the one that was `told` has had its time.
    pub(super) fn check_later(&mut self, delegation: Delegation, told: Name) {
        if self.table.within(delegation.subtree).len() > 1 {
            self.plan(delegation, Some(told), self.state.now + self.reorder_delay());
        }
    }

    /// Names a message that came by repair to the subtrees from a level on. So a lost subtree is repaired by a tree.
    pub(super) fn name_below(&mut self, origin: Name, sequence: u64, level: u8) {
        for subtree in self.table.subtrees(level) {
            self.plan(Delegation { origin, sequence, subtree }, None, self.state.now);
        }
    }

    /// Sends the names that are due. Nobody acknowledges them, so a subtree that has had no copy hears two.
    pub(crate) fn send_names(&mut self) {
        let (now, later) = (self.state.now, self.state.now + self.reorder_delay());
        while let Some(((origin, subtree), check)) = self.checks.pop(now) {
            let Check { sequence, told, next } = check;
            let delegation = Delegation { origin, sequence, subtree };
            if subtree == Subtree::LEAVES {
                self.announce_to_leaves(origin, sequence);
                if let Some((sequence, told)) = next {
                    self.plan(Delegation { sequence, ..delegation }, told, later);
                }
                continue;
            }
            let turn = self.rng.below(1 << 16) as u64;
            let Some(to) = self.choose(delegation, (turn, false), told).map(|contact| contact.name)
            else {
                continue;
            };
            self.send(to, Draft::Have { origin, sequence, level: subtree.depth() });
            if let Some((sequence, told)) = next.or(told.is_none().then_some((sequence, Some(to))))
            {
                let at = if told.is_some() { later } else { now };
                self.plan(Delegation { sequence, ..delegation }, told, at);
            }
        }
    }

    /// Handles the name of a message that a contact has.
    pub(crate) fn on_have(&mut self, from: Name, level: u8, have: Have) {
        if have.origin != self.name {
            let request = self.journal.on_name(&mut self.state, have, from, Duration::ZERO);
            self.send_repair(from, request);
            self.note_level(have.origin, level);
        }
    }

    /// Notes that the subtrees from a level on probably lack what this member lacks of an origin.
    pub(super) fn note_level(&mut self, origin: Name, level: u8) {
        if let Some(want) = self.journal.wants.get_mut(&origin) {
            want.level = want.level.min(level);
        }
    }
}
