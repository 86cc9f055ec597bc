//! Anti-entropy between nodes: who gets the sums and requests of the [journal](crate::journal), and who is trusted.

use core::time::Duration;

use super::delegate::{estimate, packet};
use super::source::is_neighbor;
use super::{Broadcast, Outcome, timeout};
use crate::journal::answer::Disposition;
use crate::journal::author::Author;
use crate::journal::draft::JournalDraft;
use crate::journal::message::heads::Head;
use crate::journal::message::{Asks, Have, OriginName, Part};
use crate::journal::{Host, Sender};
use crate::member::{Group, Table};
use crate::membership::context::Context;
use crate::signed::Signature;
use crate::transport::draft::BroadcastDraft;
use crate::{Address, NodeId};

/// Typical size of a copy, excluding its payload and signature.
const COPY_BYTES: usize = 24;

impl Broadcast {
    /// Handles a member's announcement of a message. Also returns any request to send to that member.
    pub(crate) fn on_have<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        have: Have,
        from: NodeId,
    ) -> (Outcome, Option<JournalDraft>) {
        if self.is_own(cx, have.origin) {
            // A `Have` is not signed.
            let is_accepted = have.is_valid() && cx.table.proofs.is_none();
            let outcome = if is_accepted { self.on_own(cx, have.high) } else { Outcome::Accepted };
            return (outcome, None);
        }
        if self.publisher_of(cx.table, have.origin).is_none() {
            cx.stats.broadcast.unknown_origin += 1;
            return (Outcome::UnknownOrigin, None);
        }
        if !have.is_valid() {
            return (Outcome::Accepted, None);
        }
        let is_late = u128::from(have.age) >= timeout::for_member(cx, &from).as_millis();
        let wait = if is_late && self.may_ask(cx, have.origin, from) {
            Duration::ZERO
        } else {
            cx.reorder_delay()
        };
        (Outcome::Accepted, self.journal.on_have(cx, have, from, wait))
    }

    /// Handles a head, which has been verified if it is new. Also returns the request to send to its sender.
    pub(crate) fn on_head<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        name: OriginName,
        head: &Head<'_>,
        from: Option<NodeId>,
    ) -> (Outcome, Option<JournalDraft>) {
        if self.is_own(cx, name) && head.last.sequence > self.publisher.numbering.last {
            return (self.on_own(cx, head.last.sequence), None);
        }
        // A name covers only 32 bits of a generation and can collide, so the member's own claim takes precedence.
        let is_new = self.journal.window.get(&name).is_none();
        let claimed = if is_new { super::author(cx.table, name) } else { None };
        let head = &Head { author: claimed.as_ref().map_or(head.author, Author::to_ref), ..*head };
        let may_ask = from.is_some_and(|from| self.may_ask(cx, name, from));
        let from = sender(cx.table, from, head.author.id);
        let request = self.journal.on_head(cx, name, head, from, may_ask);
        self.advance_check_if_caught_up(cx, name);
        (Outcome::Accepted, request)
    }

    /// Sends the requests that are due.
    pub(super) fn send_requests<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        while let Some((name, request, want)) = self.journal.poll_request(cx) {
            let Some(to) = self.choose_source(cx, name, want) else { continue };
            if is_neighbor(cx.table, &to) {
                self.journal.on_request_in_zone(cx, name);
            }
            // In signed mode, responses from behind a NAT are attributed only after the member has answered a ping.
            if cx.table.proofs.is_some() && !cx.table.is_verified(&to) {
                cx.ping_once(to, None);
            }
            cx.send(to, BroadcastDraft::Journal(request));
        }
    }

    /// Returns the response to a request, and charges it to `budget`.
    ///
    /// If the requester is verified (`from`), its copies are sent under congestion control instead of inline. If its
    /// acks do not arrive, congestion control would hold the copies back, so they are inline. The first is also
    /// queued, because an ack for it reopens the path.
    pub(crate) fn on_ask<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        asks: Asks<'_>,
        from: Option<NodeId>,
        budget: &mut usize,
    ) -> Option<JournalDraft> {
        let name = asks.iter().next()?.origin;
        let Some(id) = self.publisher_of(cx.table, name) else {
            cx.stats.broadcast.unknown_origin += 1;
            return None;
        };
        if let Some(from) = from {
            self.import(cx, asks, from);
        }
        let overhead = COPY_BYTES + cx.table.proofs.as_ref().map_or(0, |_| size_of::<Signature>());
        let sender = &mut self.sender;
        let rate = cx.config.repair.bytes_per_second;
        let is_silent = from.is_none_or(|from| sender.is_silent(from));
        let mut queue_for = from;
        let answer = self.journal.answer(cx.now, asks, budget, overhead, |kept| {
            let Some(to) = queue_for else { return Disposition::Inline };
            let packet = packet(cx.now, id, name, kept, Part::Answer);
            let is_queued = sender.answer(cx.now, to, packet, rate, || estimate(cx, &to));
            if is_silent {
                queue_for = None;
                return Disposition::Inline;
            }
            if is_queued { Disposition::Queued } else { Disposition::Refused }
        });
        self.transmit(cx);
        answer
    }
}

/// Determines how far the journal may trust the sender of a copy or head.
pub(super) fn sender<A: Address>(
    table: &Table<A>,
    peer: Option<NodeId>,
    origin: NodeId,
) -> Sender<NodeId> {
    let is_origin = peer == Some(origin);
    let is_only = peer.is_some() && table.peer_count(Group::Topics) == 1;
    Sender { peer, is_trusted: table.proofs.is_none() || is_origin || is_only, is_origin }
}
