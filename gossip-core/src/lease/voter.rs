//! The voter's side of the exchange: it answers requests unless it must abstain, and sends offers.
//!
//! [`Grants`] makes the decisions. The voter declines a request if a decision could be unsafe:
//!
//! - It may have forgotten grants that are still valid.
//! - The candidate's lease duration is longer than its own, which [`Grants::decide`] checks.
//! - Another member's seat allows a disjoint quorum. This is a best-effort check for a misconfiguration, because it
//!   sees only the seats that live members have announced.

use alloc::collections::BTreeSet;
use alloc::vec;
use alloc::vec::Vec;
use core::mem;

use super::directory::Directory;
use super::grants::Grants;
use super::message::{self, Action, Item, Reply, Request};
use super::timing::Timing;
use super::{Clocks, Context, LeaseEvent, LeaseWarning, Seat};
use crate::util::log::{Seconds, debug};
use crate::{Address, Node, NodeId, QueryId, Targets, Topic};

/// Maximum number of unacknowledged offers, so that they leave query slots for renewals. A waiter that gets no offer
/// retries by itself.
const MAX_OPEN_OFFERS: usize = 256;

#[derive(Clone, Debug)]
pub(super) struct Voter {
    pub(super) seat: Seat,
    pub(super) grants: Grants,
    pub(super) open_offers: BTreeSet<QueryId>,
    timing: Timing,
    /// The member whose conflicting seat has been reported, so that each conflict causes one warning.
    reported_conflict: Option<NodeId>,
}

impl Voter {
    pub(super) fn new(now: Clocks, seat: Seat, timing: Timing) -> Self {
        Self {
            seat,
            grants: Grants::new(now, timing),
            open_offers: BTreeSet::new(),
            timing,
            reported_conflict: None,
        }
    }

    /// Returns a live member whose seat conflicts with this one.
    pub(super) fn conflict<A: Address>(
        &self,
        node: &Node<A>,
        directory: &Directory,
    ) -> Option<(NodeId, Seat)> {
        let own = node.local().id();
        directory
            .seats(node)
            .find(|&(member, other)| member != own && self.seat.conflicts_with(other))
    }

    /// Returns the answer to a request, or `None` to decline it.
    pub(super) fn on_request<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        from: NodeId,
        request: &Request,
        items: &[Item],
    ) -> Option<Vec<u8>> {
        if cx.now.monotonic < self.grants.abstain_until() {
            debug!(
                cx,
                "declining a lease request from {from:.8}: this voter abstains until {}",
                Seconds(self.grants.abstain_until())
            );
            self.learn_from(cx.now, from, request, items);
            return None;
        }
        let seat = self.seat;
        if let Some((member, other)) = self.conflict(cx.node, cx.directory) {
            debug!(
                cx,
                "declining a lease request from {from:.8}: the seat of {member:.8} conflicts"
            );
            if self.reported_conflict.replace(member) != Some(member) {
                let warning = LeaseWarning::SeatConflict { seat, member, other };
                cx.events.push_back(LeaseEvent::Warning(warning));
            }
            return None;
        }
        self.reported_conflict = None;
        // This node's own request carries the same clock, and so confirms nothing.
        if from != cx.node.local().id() {
            self.grants.compare_clocks(cx.now, items);
        }
        let decisions = self.grants.decide(cx.now, from, request, items);
        self.send_offers(cx);
        let reply = Reply { ordinal: seat.ordinal() as u8, count: seat.count() as u8 };
        Some(message::encode(&reply, &decisions?))
    }

    /// Applies a request without answering it, so that an abstaining voter learns the holders and the queues. Otherwise
    /// a waiter could take this vote from the holder, just as the next voter restarts.
    fn learn_from(&mut self, now: Clocks, from: NodeId, request: &Request, items: &[Item]) {
        let mut known = items.to_vec();
        // A candidate without a ticket has no place yet that could be learnt.
        known.retain(|(_, action)| !matches!(action, Action::Enqueue { ticket: None, .. }));
        self.grants.decide(now, from, request, &known);
        self.grants.offers.clear();
    }

    /// Handles a member that has died or left.
    pub(super) fn on_member_departed<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        member: NodeId,
    ) {
        self.grants.on_member_departed(cx.now.monotonic, member);
        self.send_offers(cx);
    }

    pub(super) fn cancel_offers<A: Address>(&mut self, node: &mut Node<A>) {
        for query in mem::take(&mut self.open_offers) {
            node.cancel_query(query);
        }
    }

    fn send_offers<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        let now = cx.now.monotonic;
        let timeout = self.timing.reservation();
        for (member, items) in mem::take(&mut self.grants.offers) {
            debug!(cx, "offering {member:.8} a lease that it waits for");
            let target = Targets::Members(vec![member]);
            let room = MAX_OPEN_OFFERS - self.open_offers.len();
            for items in message::batches(&items, cx.node.config()).take(room) {
                let offer = message::encode(&Request::default(), items);
                let query = cx.node.query(now, Topic::LEASES, &offer, &target, timeout);
                self.open_offers.extend(query.ok());
            }
        }
    }
}
