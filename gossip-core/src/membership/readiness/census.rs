//! A census: a founder polls all live members, and then fetches the keys of those that have any.
//!
//! The last step is always an [exchange](super::exchange), which reveals the members that the founder has overlooked.
//! If there are any, it polls them too.

use alloc::vec::Vec;

use super::exchange::{Exchange, is_present};
use crate::membership::context::Context;
use crate::membership::join::Seeds;
use crate::membership::join::message::Welcome;
use crate::wire::keys::ClockReading;
use crate::{Address, NodeId};

/// Maximum number of polls in flight. Each reply can fill a datagram.
const WINDOW: usize = 16;

/// A census in progress.
#[derive(Clone, Debug, Default)]
pub(super) struct Census {
    /// All members that the census includes, sorted.
    listed: Vec<NodeId>,
    unpolled: Vec<NodeId>,
    unanswered: Vec<NodeId>,
    /// The members that are due an exchange, the last one first.
    partners: Vec<(NodeId, ClockReading)>,
}

/// What a census waits for.
pub(super) enum Step {
    Answer(NodeId),
    Exchange(Exchange),
    Done,
}

impl Census {
    /// Takes the next step. It must not be called during an exchange.
    pub(super) fn advance<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        seeds: &Seeds<A>,
    ) -> Step {
        self.unanswered.retain(|id| is_present(cx.table, id));
        self.poll(cx, seeds);
        if self.unanswered.is_empty() {
            while let Some((with, stamp)) = self.partners.pop() {
                if is_present(cx.table, &with) {
                    let mut exchange = Exchange::begin(cx, with, stamp);
                    exchange.compare_digests(cx);
                    return Step::Exchange(exchange);
                }
            }
            self.list_new_members(cx);
            self.poll(cx, seeds);
        }
        self.unanswered.first().map_or(Step::Done, |id| Step::Answer(*id))
    }

    fn list_new_members<A: Address>(&mut self, cx: &Context<'_, A>) {
        for id in cx.table.live().map(|slot| slot.member.id) {
            if let Err(index) = self.listed.binary_search(&id) {
                self.listed.insert(index, id);
                self.unpolled.push(id);
            }
        }
    }

    /// Fills the window.
    fn poll<A: Address>(&mut self, cx: &mut Context<'_, A>, seeds: &Seeds<A>) {
        while self.unanswered.len() < WINDOW
            && let Some(id) = self.unpolled.pop()
        {
            if is_present(cx.table, &id) {
                seeds.poll(cx, id);
                self.unanswered.push(id);
            }
        }
    }

    pub(super) fn retry<A: Address>(&self, cx: &mut Context<'_, A>, seeds: &Seeds<A>) {
        for id in &self.unanswered {
            seeds.poll(cx, *id);
        }
    }

    /// Handles a welcome without an objection. Returns whether the census was waiting for it.
    pub(super) fn on_welcome<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        &Welcome { id, stamp, .. }: &Welcome,
    ) -> bool {
        let Some(index) = self.unanswered.iter().position(|other| *other == id) else {
            return false;
        };
        self.unanswered.swap_remove(index);
        if stamp.0.is_some() {
            // A member without keys was only needed for its member list.
            self.partners.pop_if(|(_, stamp)| stamp.0.is_none());
            cx.compare_digests(id);
        }
        if stamp.0.is_some() || self.partners.is_empty() {
            self.partners.push((id, stamp));
        }
        true
    }

    /// Skips the exchange with a member that has the same keys, except for the last one, which brings the history.
    pub(super) fn on_equal_keys(&mut self, peer: NodeId) {
        if let Some(index @ 1..) = self.partners.iter().rposition(|(id, _)| *id == peer) {
            self.partners.remove(index);
        }
    }
}
