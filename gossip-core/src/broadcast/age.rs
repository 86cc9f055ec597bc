//! The ages of messages: a node owes its application nothing from before its own start.

use super::Broadcast;
use super::delegate::Delegations;
use super::draft::Draft;
use super::message::Copy;
use crate::context::Context;
use crate::{Address, NodeId};

impl Broadcast {
    /// Returns whether this node does not believe yet that a copy is older than itself. Then the copy counts as a
    /// name, and the node asks the origin at once.
    ///
    /// No signature covers an age. The origin is believed, and so are two other members that agree: the origin may be
    /// gone. In an open cluster a liar can forge the whole message, so there every age counts.
    pub(super) fn doubts_age<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        id: NodeId,
        copy: &Copy<'_>,
        from: Option<NodeId>,
    ) -> bool {
        if cx.table.proofs.is_none() || from == Some(id) || self.journal.is_young(cx.now, copy.age)
        {
            return false;
        }
        let Some(origin) = self.journal.window.get_mut(&id) else { return false };
        if !origin.dispute(cx.now, copy.sequence, from) {
            return false;
        }
        let floor = origin.seen.floor();
        if origin.questioned.replace(floor) != Some(floor) {
            (origin.asked, origin.asks_origin) = (1, false);
            // An origin behind an address translation is known by its answer to a ping.
            cx.greet(id, None);
            cx.send(id, Draft::Ask { origin: id });
            self.repair.ask_again(id, cx.now + 2 * Delegations::patience(cx));
        }
        true
    }
}
